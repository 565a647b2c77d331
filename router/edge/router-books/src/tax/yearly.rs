//! The yearly report on each seller: their identity, and their proceeds by quarter, as DAC7 (Directive 2021/514) asks.

use super::{
    pages::{ReportReader, require_operator},
    period::YearQuery,
};
use crate::{state::BooksState, statements::paging::CursorQuery};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::{
    identity::{self, Revenue, status::Review},
    statements::{Proceeds, TaxFigures},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    seller_identity::SellerCapacity,
    sentence,
};
use router_orders::spreadsheet::{Cell, RowPage, RowSource};
use router_users::seller_bodies::LegalIdentity;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// A seller's quarter in one currency, in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerQuarter {
    currency: String,
    /// From 1 to 4.
    quarter: u8,
    /// The number of lots that were paid, including those that were refunded later.
    sales: u64,
    /// What buyers paid, with shipping and tax.
    #[schema(value_type = i64)]
    gross: i128,
    /// Refunds and lost chargebacks.
    #[schema(value_type = i64)]
    refunds: i128,
    /// Commission, and processing and dispute fees.
    #[schema(value_type = i64)]
    fees: i128,
    /// The tax that the site withheld.
    #[schema(value_type = i64)]
    taxes: i128,
    /// `gross`, less the other three amounts.
    #[schema(value_type = i64)]
    consideration: i128,
}

fn quarters_of(mut currencies: BTreeMap<String, TaxFigures>) -> Vec<SellerQuarter> {
    currencies.retain(|_, figures| figures.proceeds.iter().any(|one| *one != Proceeds::default()));
    let mut quarters = Vec::new();
    for (currency, figures) in currencies {
        quarters.extend((1..=4).zip(figures.proceeds).map(|(quarter, proceeds)| SellerQuarter {
            currency: currency.clone(),
            quarter,
            sales: proceeds.sales,
            gross: proceeds.gross,
            refunds: proceeds.refunds,
            fees: proceeds.fees,
            taxes: proceeds.taxes,
            consideration: proceeds.consideration(),
        }));
    }
    quarters
}

fn is_reportable(reader: &ReportReader, quarters: &[SellerQuarter]) -> bool {
    let sales: u64 = quarters.iter().map(|one| one.sales).sum();
    let is_earned = |least: &Revenue| {
        let same = quarters.iter().filter(|one| one.currency == least.currency.as_str());
        same.map(|one| one.consideration).sum::<i128>() >= i128::from(least.amount)
    };
    !quarters.is_empty() && reader.threshold.applies(sales, is_earned)
}

/// One seller's year.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerYear {
    /// The seller's id.
    seller: String,
    /// Whether the year reaches `seller_report` of the tax settings.
    reportable: bool,
    /// The current one. An erased account has one while it is retained.
    #[serde(skip_serializing_if = "Option::is_none")]
    identity: Option<LegalIdentity>,
    /// Whether staff have verified it.
    verified: bool,
    /// Four for each currency in which the seller was active.
    quarters: Vec<SellerQuarter>,
    /// In the caller's own report, while a long ledger is being summed. Send it as `cursor` to get the figures.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

impl SellerYear {
    async fn read(reader: &ReportReader, seller: &Id, quarters: Vec<SellerQuarter>) -> Result<SellerYear, Problem> {
        let status = identity::status_of(&reader.cx, seller).await?;
        let mut found = match status.on_file() {
            Some(submission) => identity::revision_of(&reader.cx, seller, submission.revision).await?,
            None => None,
        };
        // The report names the account that is paid, which may differ from the one that the seller once declared.
        if reader.cx.pays_by_bank_file()
            && let Some(declared) = &mut found
            && let Some(account) = commerce::bank::account_of(&reader.cx, seller).await?
        {
            let paid = format!("{} {}", account.details.bank_code, account.details.number);
            declared.bank_account = paid.trim_start().into();
        }
        Ok(SellerYear {
            seller: String::from(seller),
            reportable: is_reportable(reader, &quarters),
            identity: found.map(Into::into),
            verified: status.on_file().is_some_and(|one| one.review == Review::Verified),
            quarters,
            next: None,
        })
    }

    fn row(&self, year: &str, one: &SellerQuarter) -> Vec<Cell> {
        let mut row = vec![Cell::text(year), Cell::text(&self.seller)];
        row.extend([self.reportable, self.verified].map(|flag| Cell::Literal(flag.to_string())));
        row.extend(
            self.identity
                .as_ref()
                .map(identity_texts)
                .unwrap_or_default()
                .map(Cell::text),
        );
        row.extend([one.currency.clone(), one.quarter.to_string(), one.sales.to_string()].map(Cell::Text));
        let amounts = [one.gross, one.refunds, one.fees, one.taxes, one.consideration];
        row.extend(amounts.map(|amount| Cell::amount(amount, &one.currency)));
        row
    }
}

fn identity_texts(identity: &LegalIdentity) -> [&str; 10] {
    [
        match identity.kind {
            SellerCapacity::Private => "private",
            SellerCapacity::Trader => "trader",
        },
        &identity.details.legal_name,
        &identity.details.address,
        &identity.details.country,
        &identity.details.register_number,
        &identity.details.vat_number,
        &identity.tax_number,
        &identity.tax_country,
        &identity.birth_date,
        &identity.bank_account,
    ]
}

async fn read_page(reader: &mut ReportReader) -> Result<Vec<SellerYear>, Problem> {
    let mut years = Vec::new();
    let bounds_ms = reader.period.quarter_bounds_ms();
    while let Some(part) = reader.next_part(&bounds_ms).await? {
        let quarters = quarters_of(part.currencies);
        if part.is_last && !quarters.is_empty() {
            years.push(SellerYear::read(reader, &part.seller, quarters).await?);
        }
    }
    Ok(years)
}

/// A row for each seller, currency and quarter.
pub(super) struct YearSheet {
    reader: ReportReader,
}

impl YearSheet {
    /// Without a seller, it has all of them.
    pub(super) fn new(mut reader: ReportReader, seller: Option<&Id>) -> YearSheet {
        if let Some(seller) = seller {
            reader.restrict_to(seller);
        }
        YearSheet { reader }
    }

    pub(super) fn header() -> Vec<&'static str> {
        let mut header = vec!["year", "seller", "reportable", "verified"];
        header.extend(["kind", "legal_name", "address", "country", "register_number"]);
        header.extend(["vat_number", "tax_number", "tax_country", "birth_date", "bank_account"]);
        header.extend(["currency", "quarter", "sales"]);
        header.extend(["gross", "refunds", "fees", "taxes", "consideration"]);
        header
    }
}

#[erased::boxed]
impl RowSource for YearSheet {
    async fn next_page(&mut self) -> Result<RowPage, Problem> {
        let years = read_page(&mut self.reader).await?;
        let mut rows = Vec::new();
        for year in &years {
            rows.extend(year.quarters.iter().map(|one| year.row(&self.reader.period.name, one)));
        }
        let is_last = self.reader.next_cursor().is_none();
        Ok(RowPage { rows, is_last })
    }
}

/// A page of the yearly report. It can be empty even if more follow.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerYearPage {
    /// In no particular order.
    items: Vec<SellerYear>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List every seller who was active in a year, with their identity and their proceeds by quarter. For operators.
/// Recorded in the audit log. It fails if a shard is unavailable.
#[utoipa::path(get, path = "/api/v1/admin/seller-report", tag = "balances", params(YearQuery, CursorQuery),
    responses((status = 200, body = SellerYearPage), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    year: Result<Query<YearQuery>, QueryRejection>,
    cursor: Result<Query<CursorQuery>, QueryRejection>,
) -> Result<axum::Json<SellerYearPage>, Problem> {
    require_operator(&user)?;
    state.limits.check_command(&user)?;
    let mut reader = ReportReader::open(&state, &query(year)?.name()?).await?;
    reader.resume(&query(cursor)?)?;
    let what = sentence!("Read a page of the seller report for {}", reader.period.name);
    state.audit.record_ahead(user.id.as_str(), what).await?;
    let items = read_page(&mut reader).await?;
    let next = reader.next_cursor();
    Ok(axum::Json(SellerYearPage { items, next }))
}

/// Get what the yearly report says about the caller.
#[utoipa::path(get, path = "/api/v1/seller-report", tag = "balances", params(YearQuery, CursorQuery),
    responses((status = 200, body = SellerYear), Problems<400, 401, 422, 503>))]
pub(crate) async fn own(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    year: Result<Query<YearQuery>, QueryRejection>,
    cursor: Result<Query<CursorQuery>, QueryRejection>,
) -> Result<axum::Json<SellerYear>, Problem> {
    state.limits.check_command(&user)?;
    let mut reader = ReportReader::open(&state, &query(year)?.name()?).await?;
    reader.resume(&query(cursor)?)?;
    reader.restrict_to(&user.id);
    let mut years = read_page(&mut reader).await?;
    let mut report = match years.pop() {
        Some(report) => report,
        None => SellerYear::read(&reader, &user.id, Vec::new()).await?,
    };
    report.next = reader.next_cursor();
    Ok(axum::Json(report))
}
