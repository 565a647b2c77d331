//! Renders sales as CSV (RFC 4180) for spreadsheets, with protection against formula injection (CWE-1236).

use super::details::OrderDetails;
use crate::util::time::rfc3339;

/// Excel reads the file as UTF-8 only if it starts with a byte order mark.
pub(super) const HEADER: &str = "\u{feff}order_number,date,status,title,buyer,currency,price,shipping_fee,total,\
    recipient,phone,country,postal_code,region,city,address_line1,address_line2,delivery_note,payment_note,carrier,\
    tracking_number,auction,combined_with\r\n";

/// Characters that start a formula, with their full-width and small variants.
const FORMULA_PREFIXES: &str = "=+-@＝＋－＠﹦﹢﹣﹫−";

/// The currencies whose ISO 4217 exponent is not 2.
const EXPONENTS: [(u32, &str); 3] = [
    (0, "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF"),
    (3, "BHD IQD JOD KWD LYD OMR TND"),
    (4, "CLF UYW"),
];

pub(super) fn rows(orders: &[OrderDetails]) -> String {
    orders.iter().map(row).collect()
}

fn row(order: &OrderDetails) -> String {
    let address = order.address.clone().unwrap_or_default();
    let status = serde_json::to_value(order.status).unwrap_or_default();
    let others = order.combined.iter().filter(|other| **other != order.auction);
    let others: Vec<&str> = others.map(String::as_str).collect();
    let optional = |value: &Option<String>| text(value.as_deref().unwrap_or_default());
    let cells = [
        text(&order.number),
        rfc3339(order.created_ms),
        text(status.as_str().unwrap_or_default()),
        text(&order.title),
        text(&order.buyer.name),
        text(&order.currency),
        major_units(order.amount, &order.currency),
        major_units(order.shipping_fee, &order.currency),
        major_units(order.total, &order.currency),
        text(&address.name),
        text(&address.phone),
        text(&address.country),
        text(&address.postal_code),
        text(&address.region),
        text(&address.city),
        text(&address.line1),
        text(&address.line2),
        text(&address.note),
        optional(&order.payment_note),
        optional(&order.carrier),
        optional(&order.tracking_number),
        text(&order.auction),
        text(&others.join(" ")),
    ];
    cells.join(",") + "\r\n"
}

/// Quotes user text, with an apostrophe wherever a spreadsheet would otherwise evaluate it or drop digits.
fn text(value: &str) -> String {
    let value = value.replace(char::is_control, " ");
    let is_digits = value.len() > 1 && value.bytes().all(|byte| byte.is_ascii_digit());
    // As a number, a postal code loses its leading zero, and a tracking number is shown in scientific notation.
    if is_digits && (value.starts_with('0') || value.len() > 11) {
        return format!("\"'{value}\"");
    }
    // Where the list separator is a semicolon, Excel starts a new cell after each one, even inside these quotes.
    let guard = |part: &str| format!("{}{part}", if is_formula(part) { "'" } else { "" });
    let parts: Vec<String> = value.split(';').map(guard).collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}

/// Whether a formula prefix comes first, ignoring the characters that an importer may strip.
fn is_formula(text: &str) -> bool {
    let is_ignored =
        |c: char| c.is_whitespace() || matches!(c, '"' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    let visible = text.trim_start_matches(is_ignored);
    visible.starts_with(|c: char| FORMULA_PREFIXES.contains(c))
}

/// Formats minor units as a decimal number, by the currency's ISO 4217 exponent.
fn major_units(amount: u64, currency: &str) -> String {
    let mut exponents = EXPONENTS.into_iter();
    let listed = exponents.find(|(_, codes)| codes.split(' ').any(|code| code == currency));
    match listed.map_or(2, |(exponent, _)| exponent) {
        0 => amount.to_string(),
        exponent => {
            let (unit, width) = (10_u64.pow(exponent), exponent as usize);
            format!("{}.{:0width$}", amount / unit, amount % unit)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_text_never_becomes_a_formula() {
        for (value, expected) in [
            ("달항아리, \"백자\"", "\"달항아리, \"\"백자\"\"\""),
            ("=1+1", "\"'=1+1\""),
            ("+82 10", "\"'+82 10\""),
            ("-2", "\"'-2\""),
            ("@SUM(A1)", "\"'@SUM(A1)\""),
            ("  =1", "\"'  =1\""),
            ("\t=1", "\"' =1\""),
            ("\r\n=1", "\"'  =1\""),
            ("\u{3000}＝1", "\"'\u{3000}＝1\""),
            ("\u{200b}＠a", "\"'\u{200b}＠a\""),
            ("a;=1", "\"a;'=1\""),
            ("a=1", "\"a=1\""),
            ("06236", "\"'06236\""),
            ("123456789012", "\"'123456789012\""),
            ("94103", "\"94103\""),
        ] {
            assert_eq!(text(value), expected, "{value:?}");
        }
    }

    #[test]
    fn the_web_app_has_the_same_exponents() {
        let rows = EXPONENTS.map(|(exponent, codes)| format!("  {exponent}: '{codes}',\n"));
        let table = format!("const MINOR_DIGITS = {{\n{}}};", rows.concat());
        assert!(include_str!("../../web/src/core/money.ts").contains(&table), "{table}");
    }

    #[test]
    fn amounts_are_in_major_units() {
        let amounts = ["KRW", "USD", "KWD"].map(|currency| major_units(12_005, currency));
        assert_eq!(amounts, ["12005", "120.05", "12.005"]);
    }
}
