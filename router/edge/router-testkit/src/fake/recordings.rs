//! An in-memory store of recordings.

use auction::AuctionId;
use bytes::Bytes;
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use router::ports::{PortError, Recording, Recordings, Refusal};
use std::{io, ops::Range, sync::Arc};

/// The content of every file.
pub const BYTES: &[u8] = b"0123456789";

/// A store of recordings: every file is ten bytes.
#[derive(Clone, Default)]
pub struct FakeRecordings(pub Arc<Mutex<Vec<Recording>>>);

#[erased::boxed]
impl Recordings for FakeRecordings {
    async fn list(&self, auction: &AuctionId) -> Result<Vec<Recording>, PortError> {
        match auction.as_str() {
            "broken" => Err(PortError::Refused(Refusal::Other("the store is away".into()))),
            "tea" => Ok(self.0.lock().clone()),
            _ => Ok(Vec::new()),
        }
    }

    async fn file(
        &self,
        auction: &AuctionId,
        stream: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError> {
        assert_eq!((auction.as_str(), stream), ("tea", "s1"), "asked for {name}");
        let bytes = &BYTES[part.start as usize..part.end as usize];
        Ok(stream::iter([Ok(Bytes::from_static(bytes))]).boxed())
    }

    fn is_shared(&self) -> bool {
        true
    }
}
