//! Keeps the in-memory index of sellers' names in step with the accounts of the local replicas.

use archive::Archive;
use marketplace::account::SellerNames;
use placement::ShardId;
use raft_store::Host;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The longest that a rename or an erasure waits for the index.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reindexes each shard whose sellers have changed. Never returns.
pub(super) async fn index_sellers(host: Host, archive: Archive) {
    let mut indexed: BTreeMap<ShardId, Arc<SellerNames>> = BTreeMap::new();
    loop {
        let current = host.seller_names();
        let is_indexed = |shard: &ShardId, names: &Arc<SellerNames>| {
            indexed.get(shard).is_some_and(|known| Arc::ptr_eq(known, names))
        };
        let changed = current.iter().filter(|(shard, names)| !is_indexed(shard, names));
        let changed = changed.map(|(shard, names)| (*shard, names.clone()));
        let removed = indexed.keys().filter(|shard| !current.contains_key(*shard));
        let updates: Vec<_> = changed.chain(removed.map(|shard| (*shard, Arc::default()))).collect();
        if !updates.is_empty() {
            let archive = archive.clone();
            let reindex = move || {
                for (shard, names) in updates {
                    let sellers = names.iter().map(|(id, name)| (Arc::from(id.as_str()), name.clone()));
                    archive.sellers().replace(shard.0, sellers);
                }
            };
            // Fails only at shutdown.
            let _ = erased::spawn_blocking(reindex).await;
        }
        indexed = current;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
