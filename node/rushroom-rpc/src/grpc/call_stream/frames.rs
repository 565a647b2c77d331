//! The limits of a call stream's messages, and the wire form of a result.

use bytes::Bytes;
use proto::shard::v1::CallResult;
use tonic::{
    Code, Status,
    metadata::{AsciiMetadataKey, KeyAndValueRef},
};

/// Maximum calls or results per batch.
pub(super) const BATCH_MAX: usize = 128;
/// A batch ends with the frame that takes it past this size.
pub(super) const BATCH_BYTES: usize = 256 << 10;
/// Batches queued for the transport. The queue is short, so that waiting frames form larger batches.
pub(super) const BATCHES_MAX: usize = 4;
/// Maximum size of one response.
pub(super) const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(super) fn encode_result(correlation: u64, result: Result<Bytes, Status>) -> CallResult {
    let mut frame = CallResult {
        correlation,
        ..CallResult::default()
    };
    let status = match result {
        Ok(response) if response.len() <= RESPONSE_BYTES_MAX => return CallResult { response, ..frame },
        Ok(_) => Status::out_of_range("the response is too large"),
        Err(status) => status,
    };
    (frame.code, frame.message) = (status.code() as i32, status.message().into());
    for entry in status.metadata().iter() {
        if let KeyAndValueRef::Ascii(key, value) = entry
            && let Ok(value) = value.to_str()
        {
            frame.metadata.insert(key.as_str().into(), value.into());
        }
    }
    frame
}

pub(super) fn decode_result(frame: CallResult) -> Result<Bytes, Status> {
    let mut status = match Code::from(frame.code) {
        Code::Ok => return Ok(frame.response),
        code => Status::new(code, frame.message),
    };
    for (key, value) in frame.metadata {
        if let (Ok(key), Ok(value)) = (key.parse::<AsciiMetadataKey>(), value.parse()) {
            status.metadata_mut().insert(key, value);
        }
    }
    Err(status)
}
