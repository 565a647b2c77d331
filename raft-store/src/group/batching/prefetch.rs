//! Reads the records, accounts and orders of a write before its entry is applied.
//!
//! Entries apply in order, so a read during the apply would delay every bid behind it. The leader therefore proposes
//! a write only once its keys are pinned. A follower starts the same reads when it appends the entry.

use crate::{
    group::{Group, WRITE_TIMEOUT, proposal_queue::UNTIMED_WINDOW},
    state::{records::PageIn, replicated_log::ProposeError},
    types::{LogEntry, LogPayload, Payload},
};
use block_tree::BlockSource;
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

/// The pins of a proposal. If its caller gives up, the entry can still commit, so they stay for another timeout.
pub(super) struct ProposalPins(Option<PageIn>);

impl ProposalPins {
    pub(super) fn release(mut self) {
        self.0 = None;
    }
}

impl Drop for ProposalPins {
    fn drop(&mut self) {
        if let Some(pins) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                sleep(WRITE_TIMEOUT).await;
                drop(pins);
            });
        }
    }
}

impl Group {
    /// After an error, the payload must not be proposed: applying it would stall the replica, which may be the only one.
    pub(super) async fn prefetch(&self, payload: &Payload) -> Result<ProposalPins, ProposeError> {
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::PrefetchSkipped) {
            return Ok(ProposalPins(None));
        }
        match PageIn::prefetch(&self.replica.state, payload).await {
            Ok(pins) => Ok(ProposalPins(Some(pins))),
            Err(error) => {
                self.replica.report_damage(&error);
                Err(ProposeError::Unknown)
            }
        }
    }

    /// Starts the reads of a leader's entries, so that they overlap each other and the commit. It never waits, and
    /// leaves errors for the apply to report.
    pub(crate) fn prefetch_appended(&self, entries: &[LogEntry]) {
        for entry in entries {
            let Some(mut page_in) = self.begin_page_in(entry) else {
                continue;
            };
            if page_in.load(BlockSource::Cache).is_ok() {
                continue;
            }
            let index = entry.log_id.index;
            let replica = self.replica.clone();
            tokio::spawn(timeout(WRITE_TIMEOUT, async move {
                let _pins = page_in.finish(&replica.state).await;
                let mut applied = replica.applied.subscribe();
                drop(replica);
                let _ = applied.wait_for(|applied| *applied >= index).await;
            }));
        }
    }

    fn begin_page_in(&self, entry: &LogEntry) -> Option<PageIn> {
        let LogPayload::Normal(logged) = &entry.payload else {
            return None;
        };
        let payload = Some(logged.payload()).filter(|payload| payload.parts().iter().any(Payload::is_batchable))?;
        let state = self.replica.state.try_read()?;
        let distance = entry.log_id.index.checked_sub(state.applied + 1)?;
        (distance < UNTIMED_WINDOW as u64).then(|| PageIn::begin(&state, payload))
    }
}
