//! Uploads in chunks that fit under a reverse proxy's 1 MB body limit.

use bytes::Bytes;
use futures_util::stream;
use media_store::{MediaStore, VIDEO_BYTES_MAX};
use object_store::{memory::InMemory, path::Path};
use std::{convert::Infallible, sync::Arc};

#[tokio::test]
async fn a_file_of_the_maximum_size_is_stored_in_256_kib_chunks() {
    let store = MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, true);
    // Every stored chunk shares this buffer.
    let chunk = Bytes::from(vec![0_u8; 256 << 10]);
    let mut offset = 0;
    while offset < VIDEO_BYTES_MAX {
        let body = stream::iter([Ok::<_, Infallible>(chunk.clone())]);
        let end = store
            .append("video", offset, VIDEO_BYTES_MAX - offset, body)
            .await
            .unwrap();
        assert_eq!(end, offset + chunk.len() as u64);
        offset = end;
    }
    assert_eq!(store.offset("video").await.unwrap(), VIDEO_BYTES_MAX);
}
