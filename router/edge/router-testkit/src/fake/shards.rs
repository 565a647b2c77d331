//! The fake cluster's shard ports.

use super::Fake;
use auction::{
    AuctionId, AuctionView, BidderList, Command, Event, FeedItem, FeedPosition, Id, Reply, Standing, Verdict,
    rules::phase::Access,
};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use marketplace::{
    account::{AccountCommand, AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    order::{self, Order, OrderResult},
    outbox,
    record::{DueJobs, KeyScan, Record, RecordReply, RecordRequest, ScanKey},
    topic::Topic,
};
use placement::{NodeId, ShardId};
use router::ports::{
    Accounts, AuctionHead, Auctions, ClockEstimate, ClusterMapSource as _, Freshness, MediaJobs, Orders,
    OutgoingCommand, PortError, Records, ShardClocks, Subscribed,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::{UnboundedReceiverStream, WatchStream};

#[erased::boxed]
impl Auctions for Fake {
    async fn standing(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        bidder: &Id,
    ) -> Result<Standing, PortError> {
        let inner = self.inner.lock();
        inner.leads(node)?;
        self.traffic.count_quorum_read();
        Ok(inner.shard.auctions.standing(auction, bidder))
    }

    async fn bidder_list(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        after: u64,
    ) -> Result<BidderList, PortError> {
        let inner = self.inner.lock();
        inner.leads(node)?;
        self.traffic.count();
        Ok(inner.shard.auctions.bidder_list(auction, after))
    }

    async fn active_bids(&self, node: NodeId, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, PortError> {
        let inner = self.inner.lock();
        inner.leads(node)?;
        self.traffic.count_quorum_read();
        let (map, mut ids) = (self.cluster_map(), inner.shard.auctions.active_bids(bidder));
        ids.retain(|id| map.shard_of(id.as_str()) == shard);
        Ok(ids)
    }

    fn encode(&self, _: &Command) -> Bytes {
        self.inner.lock().encode_count += 1;
        Bytes::new()
    }

    async fn submit(&self, node: NodeId, _: ShardId, epoch: u64, command: OutgoingCommand) -> Reply {
        let (command, _) = command.into_parts();
        self.traffic.count_in_chain().await;
        // `stall` holds this lock to block commands.
        let _slow = self.slow.clone().lock_owned().await;
        let mut inner = self.inner.lock();
        inner.received.push((node.0, command.id.clone()));
        inner.sent.push(command.first_sent.map(|stamp| stamp.0));
        if inner.down.contains(&node.0) {
            return Reply::Unknown;
        }
        if let Some(own) = inner.map_epochs.get(&node.0).filter(|own| **own != epoch) {
            return Reply::WrongEpoch { epoch: *own };
        }
        if let Some((reply, after)) = inner.scripted.pop_front() {
            // A scripted reply takes time too.
            inner.now = inner.now.plus(1);
            if after {
                inner.apply_command(command);
            }
            return reply;
        }
        if node.0 != inner.leader {
            let hint = inner.hint().map(|n| n.0);
            return Reply::NotLeader { hint, term: 1 };
        }
        Reply::Verdict(inner.apply_command(command))
    }

    fn local_verdict(&self, _: ShardId, command: &Command) -> Option<Verdict> {
        let inner = self.inner.lock();
        inner
            .replica_here
            .then(|| inner.shard.auctions.final_verdict(command))?
    }

    fn admission_credit(&self, _: ShardId) -> Option<u32> {
        self.inner.lock().admission_credit
    }

    async fn read(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        fresh: Freshness,
    ) -> Result<AuctionView, PortError> {
        self.count_read();
        self.traffic.count_in_chain().await;
        let mut blocked = self.blocks_reads.subscribe();
        let unblocked = blocked.wait_for(|blocked| !blocked).await.map(drop);
        unblocked.map_err(|_| PortError::Unreachable(node.0))?;
        let mut inner = self.inner.lock();
        match fresh {
            Freshness::Linearizable => {
                inner.leads(node)?;
                self.traffic.count_quorum_read();
            }
            Freshness::AtLeast(least) => {
                inner.reach(node)?;
                inner.max_version_read = least.max(inner.max_version_read);
            }
        }
        if inner.unreadable.contains(auction) {
            return Err(PortError::Unreachable(node.0));
        }
        if let (Freshness::AtLeast(least), Some(old)) = (fresh, inner.stale_views.get(&(node.0, auction.clone())))
            && old.seq >= least
        {
            return Ok(old.clone());
        }
        inner.shard.auctions.view(auction).ok_or(PortError::NotFound)
    }

    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        self.count_read();
        let inner = self.inner.lock();
        inner.reach(node)?;
        let map = self.map.borrow().clone();
        Ok(inner
            .shard
            .auctions
            .unclosed_views()
            .filter(|v| map.shard_of(v.id.as_str()) == shard)
            .collect())
    }

    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        self.closed_page_requests
            .send_modify(|asked| asked.push(after.cloned()));
        let mut held = self.blocked_cursor.subscribe();
        let held = held.wait_for(|held| held.is_none() || held.as_ref() != after).await;
        held.map_err(|_| PortError::Unreachable(node.0))?;
        let inner = self.inner.lock();
        inner.reach(node)?;
        let map = self.map.borrow().clone();
        let over = inner
            .shard
            .auctions
            .closed_ids_of(seller, after, usize::MAX)
            .into_iter();
        let own = over.filter(|id| map.shard_of(id.as_str()) == shard);
        Ok(self.traffic.count_rows(own.take(limit).collect()))
    }

    async fn follow(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        let mut inner = self.inner.lock();
        inner.reach(node)?;
        let old = inner.stale_views.get(&(node.0, auction.clone())).cloned();
        let view = old
            .or_else(|| inner.shard.auctions.view(auction))
            .ok_or(PortError::NotFound)?;
        let epoch = inner.epoch;
        let first: Vec<FeedItem> = match from {
            Some(from) if from.epoch == epoch && from.offset <= view.seq => {
                let events = inner
                    .shard
                    .auctions
                    .events(auction, from.offset, usize::MAX)
                    .unwrap_or_default();
                events.iter().cloned().map(FeedItem::Event).collect()
            }
            _ => vec![FeedItem::Snapshot {
                position: FeedPosition {
                    epoch,
                    offset: view.seq,
                },
                view: Box::new(view),
            }],
        };
        let (tx, rx) = mpsc::unbounded_channel();
        inner.followers.entry(auction.clone()).or_default().push((node.0, tx));
        Ok(stream::iter(first).chain(UnboundedReceiverStream::new(rx)).boxed())
    }

    async fn watch(
        &self,
        node: NodeId,
        _: ShardId,
        topic: &Topic,
    ) -> Result<Option<BoxStream<'static, ()>>, PortError> {
        let mut inner = self.inner.lock();
        inner.reach(node)?;
        self.traffic.count_watch();
        let changes = WatchStream::new(self.topics.subscribe());
        let Topic::Auction(auction) = topic else {
            return Ok(Some(changes.boxed()));
        };
        let own = inner.auction_watches.entry(auction.clone()).or_default().subscribe();
        Ok(Some(stream::select(changes, WatchStream::from_changes(own)).boxed()))
    }

    async fn follow_head(&self, node: NodeId, _: ShardId, auction: &AuctionId) -> Subscribed<AuctionHead> {
        let mut inner = self.inner.lock();
        inner.reach(node)?;
        let changes = inner.auction_watches.entry(auction.clone()).or_default().subscribe();
        let (fake, auction) = (self.clone(), auction.clone());
        // A real node's updates lag behind its feed too, by up to a second.
        let heads = WatchStream::new(changes).filter_map(move |()| {
            let (fake, auction) = (fake.clone(), auction.clone());
            async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                fake.view(auction.as_str()).as_ref().map(AuctionHead::from)
            }
        });
        Ok(Some(heads.boxed()))
    }

    async fn events(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        let inner = self.inner.lock();
        inner.reach(node)?;
        let events = inner
            .shard
            .auctions
            .events(auction, after, limit)
            .ok_or(PortError::NotFound)?;
        let upto = inner.lags.get(&node.0).copied().unwrap_or(u64::MAX);
        Ok(events.iter().filter(|e| e.seq <= upto).cloned().collect())
    }
}

#[erased::boxed]
impl Accounts for Fake {
    async fn account_command(
        &self,
        node: NodeId,
        _: ShardId,
        person: &Id,
        command: AccountOp,
    ) -> Result<AccountResult, PortError> {
        self.inner.lock().leads(node)?;
        self.traffic.count();
        if self.accounts.is_unavailable_for(&command) {
            return Err(PortError::Unreachable(node.0));
        }
        if matches!(command, AccountOp::Read) {
            self.traffic.count_quorum_read();
        } else {
            self.topics.send_replace(());
        }
        let result = self.accounts.apply(person, command.clone());
        let (account, op, mut inner) = (person.clone(), command, self.inner.lock());
        outbox::after_account_command(
            &mut inner.shard.records,
            &AccountCommand { account, now_ms: 1, op },
            &result,
        );
        inner.wake_job_runners();
        Ok(result)
    }

    fn push_changes(&self, after: &PushCursors) -> PushChangesByShard {
        self.accounts.push_changes(after)
    }
}

#[erased::boxed]
impl Records for Fake {
    async fn record_request(&self, node: NodeId, _: ShardId, request: RecordRequest) -> Result<RecordReply, PortError> {
        self.traffic.count_in_chain().await;
        if let RecordRequest::Query(query) | RecordRequest::LeaderQuery(query) = &request {
            let mut blocked = self.blocked_partition.subscribe();
            let released = blocked.wait_for(|blocked| blocked.as_ref() != Some(&query.partition));
            released.await.map_err(|_| PortError::Unreachable(node.0))?;
        }
        let mut inner = self.inner.lock();
        inner.leads(node)?;
        if matches!(request, RecordRequest::Query(_)) {
            self.traffic.count_quorum_read();
        }
        Ok(match request {
            RecordRequest::Query(query) | RecordRequest::LeaderQuery(query) => {
                inner.record_reads += 1;
                let reply = inner.shard.records.query(&query);
                self.traffic.count_reply(&reply);
                reply
            }
            RecordRequest::Commit(commit) => {
                self.traffic.count_commit(&commit);
                let committed = inner.shard.commit(&commit);
                inner.wake_job_runners();
                self.topics.send_replace(());
                RecordReply {
                    committed,
                    ..RecordReply::default()
                }
            }
        })
    }

    async fn scan_keys(&self, shard: ShardId, scan: KeyScan) -> Result<Vec<ScanKey>, PortError> {
        let (inner, map, limit) = (self.inner.lock(), self.map.borrow().clone(), scan.limit);
        let all = KeyScan {
            limit: usize::MAX,
            ..scan
        };
        let keys = inner.shard.scan_keys(&all).into_iter();
        let own = keys.filter(|(partition, _)| map.shard_of(partition.as_str()) == shard);
        Ok(self.traffic.count_rows(own.take(limit).collect()))
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        let inner = self.inner.lock();
        let records = inner.shard.records.of_kind(kind).filter(|_| inner.leads_records);
        self.traffic.count_rows(records.cloned().collect())
    }

    /// The edge runs the operation in the leader's place.
    async fn forward_operation(&self, node: NodeId, _: ShardId, _: Bytes) -> Result<Option<Bytes>, PortError> {
        self.traffic.count_operation();
        self.inner.lock().leads(node).map(|()| None)
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        let inner = self.inner.lock();
        match inner.runs_jobs && inner.leads_records {
            true => inner.shard.records.due_jobs(now_ms, limit),
            false => DueJobs::default(),
        }
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.inner.lock().job_changes.subscribe()
    }

    fn wall_ms(&self) -> u64 {
        self.inner.lock().wall_ms()
    }
}

#[erased::boxed]
impl Orders for Fake {
    async fn order_command(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        request: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        let mut inner = self.inner.lock();
        inner.leads(node)?;
        let now_ms = inner.now.0;
        let Some(request) = request else {
            return Ok(inner.shard.stored_order(auction));
        };
        let request = order::OrderCommand { now_ms, ..request };
        self.topics.send_replace(());
        let shard = &mut inner.shard;
        let allowed = outbox::check_order_command(&shard.records, &request.action);
        Ok(allowed.and_then(|()| shard.orders.apply(&request, |auction| shard.auctions.sale(auction))))
    }

    fn uncleared_orders(&self) -> Vec<(AuctionId, Arc<Order>)> {
        self.inner.lock().shard.orders.uncleared().collect()
    }
}

#[erased::boxed]
impl MediaJobs for Fake {
    async fn media_command(
        &self,
        node: NodeId,
        _: ShardId,
        auction: &AuctionId,
        request: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        let inner = self.inner.lock();
        let Some(request) = request else {
            inner.reach(node)?;
            self.count_read();
            return Ok(self.media.of(auction));
        };
        inner.leads(node)?;
        self.topics.send_replace(());
        Ok(self.media.apply(request, |auction| {
            inner.shard.auctions.seller(auction, Access::ItemMedia)
        }))
    }

    fn local_galleries(&self, shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)> {
        let mut galleries = self.media.all();
        galleries.retain(|(auction, _)| self.map.borrow().shard_of(auction.as_str()) == shard);
        galleries
    }

    fn pending_jobs(&self) -> Vec<MediaJob> {
        let map = self.map.borrow().clone();
        let is_here = |job: &MediaJob| map.replica_on(map.shard_of(job.auction.as_str()), self.me()).is_some();
        let mut jobs = self.media.jobs(&JobFilter::Claimable, usize::MAX);
        jobs.retain(is_here);
        jobs
    }

    async fn jobs(&self, node: NodeId, sought: &JobFilter, limit: usize) -> Result<Vec<MediaJob>, PortError> {
        self.media.record_query(node.0, sought);
        match self.inner.lock().leads(node) {
            Err(PortError::NotLeader { .. }) => Ok(Vec::new()),
            leads => leads.map(|()| self.media.jobs(sought, limit)),
        }
    }
}

impl ShardClocks for Fake {
    fn clock(&self, _: ShardId) -> Option<ClockEstimate> {
        let inner = self.inner.lock();
        Some(ClockEstimate {
            now: inner.now,
            err_ms: 3,
            delay_ms: 0,
            stalled: inner.clock_stalled,
            stalls_in_ms: None,
        })
    }

    fn clock_changes(&self, _: ShardId) -> watch::Receiver<u64> {
        self.clock_changes.subscribe()
    }

    fn leader(&self, _: ShardId) -> Option<NodeId> {
        let inner = self.inner.lock();
        inner.reported_leader.map(NodeId).or(inner.hint())
    }
}
