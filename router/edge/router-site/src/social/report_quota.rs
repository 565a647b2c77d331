//! Limits the open cases that one reporter has opened, so that nobody can fill the staff's queue alone.
//!
//! A reporter has a fixed number of slots. The commit that opens a case takes one, and the commit that closes it frees
//! it, so concurrent requests cannot exceed the quota.

use auction::{Id, Reason};
use commerce_core::records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, put_at, write};
use marketplace::record::{Change, RecordWrite};
use router_core::{http::problem::Problem, util::ids::is_guest};
use serde::{Deserialize, Serialize};

pub(super) const ACCOUNT_SLOTS: usize = 20;
const GUEST_SLOTS: usize = 5;

/// In the partition of the open cases, named `{reporter}/{number}`.
#[derive(Serialize, Deserialize)]
pub(super) struct ReportSlot {
    case: String,
}

impl RecordKind for ReportSlot {
    const KIND: &'static str = "report-slot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only the id of a case, which is for staff");
    const ERASURE: Erasure = Erasure::Keep("it holds only ids, and signing in again must not reset the quota");
    const RETENTION: Retention = Retention::Until("its case is closed");
}

/// The write that takes a free slot for `case`. Its commit fails if another request takes the slot first.
pub(super) async fn take(records: &RecordStore, open: &Id, reporter: &Id, case: &str) -> Result<RecordWrite, Problem> {
    let slots = if is_guest(reporter) { GUEST_SLOTS } else { ACCOUNT_SLOTS };
    let prefix = format!("{reporter}/");
    let page = Page {
        after: Some(&prefix),
        ..Page::first(slots)
    };
    let taken = records.list::<ReportSlot>(open, page).await?;
    let mut names = (0..slots).map(|number| format!("{prefix}{number}"));
    let Some(free) = names.find(|name| taken.iter().all(|slot| slot.name != *name)) else {
        let detail = format!("you have opened {slots} cases that staff have not reviewed yet; try again later");
        return Err(Problem::reason(Reason::Rate).with_detail(detail));
    };
    Ok(put_at(&free, &ReportSlot { case: case.into() }, 0)?)
}

/// The write that frees the slot of `case`. A case that release 0.2.0 opened has none.
pub(super) async fn free(records: &RecordStore, open: &Id, case: &str) -> Result<Option<RecordWrite>, Problem> {
    let slots = records.list::<ReportSlot>(open, Page::first(usize::MAX)).await?;
    let slot = slots.iter().find(|slot| slot.value.case == case);
    Ok(slot.map(|slot| write(ReportSlot::KIND, &slot.name, None, Change::Delete)))
}
