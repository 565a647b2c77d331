//! The blocks of a receipt and of a shipping notice.

use super::{Block, Style};
use crate::mail::{
    format::{money, timestamp},
    texts::Text,
};
use auction::Money;
use commerce::{
    bill::{BillCharge, ParcelSummary},
    identity::{BusinessDetails, SellerKind},
    ports::mail::{Language, Locale},
};
use router_core::util::ids::name_in_guest_id;
use router_site::site::shell::escape;

const SELLER: Text = Text("Seller: {}", "판매자: {}");
const NUMBER: Text = Text("Order number: {}", "주문번호: {}");
const CARRIER: Text = Text("Carrier: {}", "택배사: {}");
const TRACKING_NUMBER: Text = Text("Tracking number: {}", "운송장 번호: {}");
const WITHDRAWAL: Text = Text(
    "You can withdraw until {} days after delivery.",
    "배송 완료 후 {}일까지 청약철회할 수 있습니다.",
);

fn row_html(cells: &str, amount: &str, style: &str) -> String {
    format!(
        "<table role=\"presentation\" style=\"width:100%;border-spacing:0;{style}\"><tr>{cells}\
         <td align=\"right\" style=\"padding-left:12px;white-space:nowrap\">{}</td></tr></table>\n",
        escape(amount)
    )
}

/// The image has no height, so that a lot without a photo leaves a blank instead of a broken image.
pub(super) fn item_html(photo_url: &str, escaped_title: &str, price: &str) -> String {
    let cells = format!(
        "<td width=\"68\"><img src=\"{}\" alt=\"\" width=\"56\" style=\"border-radius:8px;vertical-align:middle\"></td>\
         <td>{escaped_title}</td>",
        escape(photo_url)
    );
    row_html(&cells, price, "margin:12px 0")
}

pub(super) fn amount_html(escaped_label: &str, amount: &str, is_total: bool) -> String {
    let style = if is_total {
        "margin:4px 0;font-size:18px;font-weight:700"
    } else {
        ""
    };
    row_html(&format!("<td>{escaped_label}</td>"), amount, style)
}

/// Leaves out the empty values.
fn facts(rows: &[(Text, &String)], language: Language) -> Vec<Block> {
    let given = rows.iter().filter(|(_, value)| !value.is_empty());
    given
        .map(|(label, value)| Block(Style::Fact, label.with(language, value)))
        .collect()
}

fn seller_and_number(parcel: &ParcelSummary, language: Language) -> Vec<Block> {
    let name = Some(parcel.seller_name.clone()).filter(|name| !name.is_empty());
    let name = name.or_else(|| name_in_guest_id(parcel.seller.as_str()));
    let name = name.unwrap_or_else(|| String::from(&parcel.seller));
    facts(&[(SELLER, &name), (NUMBER, &parcel.number)], language)
}

/// A withdrawal period is stated once if all lots share it, and otherwise under each lot that has one.
fn items(parcel: &ParcelSummary, language: Language, site_url: &str) -> Vec<Block> {
    let lots = &parcel.lots;
    let is_shared = lots.iter().all(|lot| lot.withdrawal_days == lots[0].withdrawal_days);
    let mut blocks = Vec::new();
    for (at, lot) in lots.iter().enumerate() {
        let style = Style::Item {
            // Outlook does not show WebP.
            photo_url: format!("{site_url}/item-media/{}/cover?format=jpg", lot.auction),
            price: money(lot.price, parcel.currency),
        };
        blocks.push(Block(style, lot.title.clone()));
        let days = lot.withdrawal_days.filter(|_| !is_shared || at + 1 == lots.len());
        blocks.extend(days.map(|days| Block(Style::Footnote, WITHDRAWAL.with(language, days))));
    }
    blocks
}

fn totals(parcel: &ParcelSummary, language: Language) -> Vec<Block> {
    let bill = &parcel.bill;
    let if_any = |amount: Money| (amount > 0).then_some(amount);
    let rows = [
        (Text("Items", "상품 금액"), Some(bill.subtotal), false),
        (Text("Shipping", "배송비"), bill.shipping_fee, false),
        (Text("Tax", "세금"), if_any(bill.added_tax), false),
        (Text("Total", "합계"), Some(bill.total), true),
        (Text("Included tax", "포함된 세금"), if_any(bill.included_tax), false),
        (Text("Still to pay", "남은 결제 금액"), if_any(bill.due), false),
        (Text("Refunds", "환불 금액"), if_any(bill.refunded), false),
    ];
    let block = |(label, amount, is_total): (Text, Option<Money>, bool)| {
        let amount = money(amount?, parcel.currency);
        Some(Block(Style::Amount { amount, is_total }, label.get(language).into()))
    };
    rows.into_iter().filter_map(block).collect()
}

fn charge(parcel: &ParcelSummary, charge: &BillCharge, locale: Locale) -> Vec<Block> {
    let language = locale.language;
    let method = match &charge.card {
        Some(card) => card.to_string(),
        None if charge.is_direct => Text("Transfer to the seller", "판매자 계좌로 입금")
            .get(language)
            .into(),
        None => Text("Online payment", "온라인 결제").get(language).into(),
    };
    let style = Style::Amount {
        amount: money(charge.amount, parcel.currency),
        is_total: false,
    };
    let time = charge.at_ms.and_then(|at_ms| timestamp(at_ms, locale));
    let notes = time.map(|note| Block(Style::Footnote, note));
    std::iter::once(Block(style, method)).chain(notes).collect()
}

fn business(details: &BusinessDetails, language: Language) -> Vec<Block> {
    let rows = [
        (Text("Business name: {}", "상호: {}"), &details.legal_name),
        (Text("Representative: {}", "대표자: {}"), &details.representative),
        (Text("Address: {}", "주소: {}"), &details.address),
        (Text("Country: {}", "국가: {}"), &details.country),
        (Text("Phone: {}", "전화번호: {}"), &details.phone),
        (Text("Email: {}", "이메일: {}"), &details.email),
        (
            Text("Registration number: {}", "사업자등록번호: {}"),
            &details.register_number,
        ),
        (
            Text("Permit number: {}", "통신판매업 신고번호: {}"),
            &details.permit_number,
        ),
        (Text("VAT number: {}", "VAT 번호: {}"), &details.vat_number),
    ];
    facts(&rows, language)
}

pub(super) fn receipt(parcel: &ParcelSummary, locale: Locale, site_url: &str) -> Vec<Block> {
    let language = locale.language;
    let mut blocks = seller_and_number(parcel, language);
    blocks.extend(items(parcel, language, site_url));
    blocks.extend(totals(parcel, language));
    blocks.push(Block(
        Style::Section,
        Text("Payments", "결제 내역").get(language).into(),
    ));
    blocks.extend(parcel.charges.iter().flat_map(|one| charge(parcel, one, locale)));
    for (kind, details) in &parcel.identities {
        let capacity = match kind {
            SellerKind::Private => Text("Private seller", "개인 판매자"),
            SellerKind::Trader => Text("Business seller", "사업자 판매자"),
        };
        blocks.push(Block(Style::Section, capacity.get(language).into()));
        blocks.extend(details.iter().flat_map(|details| business(details, language)));
    }
    blocks
}

pub(super) fn shipment(parcel: &ParcelSummary, language: Language, site_url: &str) -> Vec<Block> {
    let tracking = [(CARRIER, &parcel.carrier), (TRACKING_NUMBER, &parcel.tracking_number)];
    let mut blocks = seller_and_number(parcel, language);
    blocks.extend(facts(&tracking, language));
    blocks.extend(items(parcel, language, site_url));
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Currency;
    use commerce::{
        bill::{Bill, CardLabel, SummaryLot},
        ids::fixed_id,
    };

    #[test]
    fn a_receipt_has_the_card_the_tax_the_trader_and_the_withdrawal_period() {
        let trader = BusinessDetails {
            legal_name: "Kiln Ltd".into(),
            ..BusinessDetails::default()
        };
        let card = CardLabel {
            brand: "visa".into(),
            last4: "4242".into(),
        };
        let parcel = ParcelSummary {
            number: "A1".into(),
            seller: fixed_id("m-sue"),
            seller_name: "Sue".into(),
            identities: vec![(SellerKind::Trader, Some(trader))],
            lots: vec![SummaryLot {
                auction: fixed_id("jar"),
                title: "Jar".into(),
                price: 1_000,
                withdrawal_days: Some(14),
            }],
            currency: Currency::parse("EUR").unwrap(),
            bill: Bill {
                subtotal: 1_000,
                added_tax: 190,
                total: 1_190,
                ..Bill::default()
            },
            charges: vec![BillCharge {
                at_ms: None,
                amount: 1_190,
                is_direct: false,
                card: Some(card),
            }],
            carrier: String::new(),
            tracking_number: String::new(),
        };
        let text: String = receipt(&parcel, Locale::default(), "")
            .iter()
            .map(Block::text)
            .collect();
        for part in [
            "Tax: €1.90",
            "VISA •••• 4242: €11.90",
            "Business name: Kiln Ltd",
            "until 14 days",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
