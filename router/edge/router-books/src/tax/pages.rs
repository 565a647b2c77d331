//! Who may read a report, and how its sellers are divided into pages.

use super::period::Period;
use crate::{
    state::BooksState,
    statements::paging::{self, CursorQuery, PAGE_ROWS, PAGE_TIME},
};
use auction::{Id, Reason, Rights};
use commerce::{
    Context,
    identity::Trigger,
    site,
    statements::{SellerCursor, TaxFigures, TaxProgress, TaxSums},
};
use router_auth::User;
use router_core::http::problem::{EdgeCode, Problem};
use std::{collections::BTreeMap, sync::Arc, time::Instant};

/// Sellers' private details are not for auditors.
pub(super) fn require_operator(user: &User) -> Result<(), Problem> {
    let refused = || Problem::reason(Reason::Auth).with_detail("requires the operator role");
    user.rights.has(Rights::OPERATOR).then_some(()).ok_or_else(refused)
}

/// The result of reading a part of one seller's ledger.
pub(super) struct LedgerPart {
    pub(super) seller: Id,
    /// The tax of this part alone, and the proceeds of all parts so far.
    pub(super) currencies: BTreeMap<String, TaxFigures>,
    pub(super) is_last: bool,
}

pub(super) struct ReportReader {
    pub(super) cx: Arc<Context>,
    pub(super) period: Period,
    pub(super) threshold: Trigger,
    /// `None` after the last seller.
    cursor: Option<SellerCursor>,
    /// A long ledger continues on the next page.
    unfinished: Option<(Id, TaxProgress)>,
    page_started: Instant,
    page_sellers: usize,
}

impl ReportReader {
    /// The caller must have been admitted.
    pub(super) async fn open(state: &BooksState, period: &str) -> Result<ReportReader, Problem> {
        let site = site::current(&state.commerce).await?;
        Ok(ReportReader {
            cx: state.commerce.clone(),
            period: Period::parse(period, site.tax.utc_offset_minutes)?,
            threshold: site.tax.seller_report.clone(),
            cursor: Some(SellerCursor::default()),
            unfinished: None,
            page_started: Instant::now(),
            page_sellers: 0,
        })
    }

    fn scope(&self) -> String {
        format!("{} {}", self.period.name, self.period.to_ms)
    }

    pub(super) fn resume(&mut self, query: &CursorQuery) -> Result<(), Problem> {
        if let Some((cursor, unfinished)) = query.decode(&self.scope())? {
            self.cursor = cursor;
            self.unfinished = unfinished;
        }
        if self
            .unfinished
            .as_ref()
            .is_some_and(|(_, progress)| !progress.is_resumable())
        {
            return Err(Problem::edge(EdgeCode::BadRequest).with_field("cursor", "must be the next of a previous page"));
        }
        Ok(())
    }

    /// Leaves out all other sellers, whichever a cursor has named. Call it after `resume`.
    pub(super) fn restrict_to(&mut self, seller: &Id) {
        let own = self.unfinished.take().filter(|(named, _)| named == seller);
        self.unfinished = own.or_else(|| Some((seller.clone(), TaxProgress::default())));
        self.cursor = None;
    }

    /// `None` after the last page.
    pub(super) fn next_cursor(&self) -> Option<String> {
        let has_more = self.cursor.is_some() || self.unfinished.is_some();
        has_more.then(|| paging::encode(&self.scope(), &(&self.cursor, &self.unfinished)))
    }

    /// `None` at the end of a page. The next call starts another.
    pub(super) async fn next_part(&mut self, bounds_ms: &[u64]) -> Result<Option<LedgerPart>, Problem> {
        let Some(seller) = self.next_seller().await? else {
            return Ok(None);
        };
        let mut progress = self.unfinished.take().map(|(_, progress)| progress).unwrap_or_default();
        progress.advance(&self.cx, &seller, bounds_ms).await?;
        let part = LedgerPart {
            seller: seller.clone(),
            currencies: progress.currencies.clone(),
            is_last: progress.is_done,
        };
        // A row for each jurisdiction would not fit in a cursor.
        for figures in progress.currencies.values_mut() {
            figures.tax = TaxSums::default();
        }
        self.unfinished = (!part.is_last).then_some((seller, progress));
        Ok(Some(part))
    }

    /// `None` at the end of a page. The next call starts another.
    pub(super) async fn next_seller(&mut self) -> Result<Option<Id>, Problem> {
        if self.page_sellers == 0 {
            self.page_started = Instant::now();
        } else if self.page_sellers >= PAGE_ROWS || self.page_started.elapsed() >= PAGE_TIME {
            self.page_sellers = 0;
            return Ok(None);
        }
        if let Some((seller, _)) = &self.unfinished {
            self.page_sellers += 1;
            return Ok(Some(seller.clone()));
        }
        let Some(cursor) = &mut self.cursor else {
            return Ok(None);
        };
        let seller = cursor.advance(&self.cx, self.period.start_ms()).await?;
        self.page_sellers += 1;
        if seller.is_none() {
            self.cursor = None;
        }
        Ok(seller)
    }
}
