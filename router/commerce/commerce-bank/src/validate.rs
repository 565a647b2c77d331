//! The formats of bank accounts, and the comparison of holders' names. Pure.

use crate::banks::BANKS;
use commerce_core::payout_accounts::BankDetails;
use commerce_types::error::{Error, Result};

/// SEPA's limit.
const MAX_HOLDER_CHARS: usize = 70;
/// A bank may have truncated a name of this length.
const TRUNCATED_CHARS: usize = 10;
/// A truncated name must keep this many letters, so that padding cannot make a surname match.
const MIN_KEPT_LETTERS: usize = 5;
/// Banks abbreviate these in different ways.
const LEGAL_FORMS: [&str; 5] = ["주식회사", "유한회사", "(주)", "(유)", "㈜"];

/// Validates what a seller has typed, and removes separators.
pub fn normalize(typed: &BankDetails) -> Result<BankDetails> {
    let bank_code = typed.bank_code.trim().to_owned();
    let number = typed
        .number
        .replace(|c: char| c == '-' || c.is_whitespace(), "")
        .to_ascii_uppercase();
    if bank_code.is_empty() {
        let has_country = number.bytes().take(2).all(|byte| byte.is_ascii_uppercase());
        let is_plain = number.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if !has_country || !is_plain || !commerce_identity::is_iban(&number) {
            return Err(Error::invalid(
                "number",
                "is not a valid IBAN; a Korean account needs its bank",
            ));
        }
    } else if BANKS.iter().all(|bank| bank.code != bank_code) {
        return Err(Error::invalid("bank_code", "is not the code of a supported bank"));
    } else if !(7..=16).contains(&number.len()) || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Error::invalid("number", "must have 7 to 16 digits").outside(number.len() as u64, 7..=16));
    }
    let holder = typed.holder.trim().to_owned();
    if holder.chars().count() > MAX_HOLDER_CHARS || holder.contains(char::is_control) || letters(&holder).is_empty() {
        let why = format!("must be a name on one line, of at most {MAX_HOLDER_CHARS} characters");
        let length = holder.chars().count() as u64;
        return Err(Error::invalid("holder", why).outside(length, 1..=MAX_HOLDER_CHARS as u64));
    }
    if let Some(refused) = holder.chars().find(|c| !is_name_char(*c)) {
        let code = u32::from(refused);
        let why = format!("has a symbol or an invisible character (U+{code:04X}); type the name as the bank has it");
        return Err(Error::invalid("holder", why));
    }
    Ok(BankDetails {
        bank_code,
        number,
        holder,
    })
}

/// [`is_held_by`] compares only letters. An emoji or a bidirectional override would pass it, and then reorder a row for
/// its reader or keep a whole file from being encoded in CP949.
fn is_name_char(c: char) -> bool {
    let is_accent = ('\u{300}'..='\u{36f}').contains(&c);
    let is_full_width = matches!(c, '\u{3000}' | '\u{ff01}'..='\u{ff5e}');
    c.is_ascii() || c.is_alphanumeric() || is_accent || is_full_width || "㈜·‘’“”".contains(c)
}

fn letters(name: &str) -> String {
    let bare = LEGAL_FORMS
        .iter()
        .fold(name.to_owned(), |name, form| name.replace(*form, ""));
    bare.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

/// Whether the name on an account stands for `name`. A sole trader's account has the form `person(business)`.
pub fn is_held_by(on_account: &str, name: &str) -> bool {
    let name = letters(name);
    let whole = letters(on_account);
    if name.is_empty() || whole.is_empty() {
        return false;
    }
    let is_truncated = on_account.trim().chars().count() >= TRUNCATED_CHARS
        && whole.chars().count() >= MIN_KEPT_LETTERS
        && name.starts_with(&whole);
    let is_sole_trader = on_account
        .split_once('(')
        .is_some_and(|(person, _)| letters(person) == name);
    whole == name || is_truncated || is_sole_trader
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(bank_code: &str, number: &str, holder: &str) -> Result<BankDetails> {
        normalize(&BankDetails {
            bank_code: bank_code.into(),
            number: number.into(),
            holder: holder.into(),
        })
    }

    #[test]
    fn numbers_lose_their_separators_and_keep_leading_zeros() {
        let korean = check("088", "010-123-456789", " 홍길동 ").unwrap();
        assert_eq!(korean.number, "010123456789");
        assert_eq!(korean.masked_number(), "****6789");
        let iban = check("", "de89 3704 0044 0532 0130 00", "Sue").unwrap();
        assert_eq!(iban.number, "DE89370400440532013000");
    }

    #[test]
    fn a_name_keeps_its_punctuation_and_accents() {
        for holder in ["㈜찻잔", "홍길동（찻잔）", "O’Neil & Co.", "Nguyễn", "Rene\u{301}e"] {
            assert_eq!(check("088", "1234567890", holder).unwrap().holder, holder);
        }
    }

    #[test]
    fn a_refusal_names_the_field() {
        for (bank_code, number, holder, expected) in [
            ("999", "1234567890", "Sue", "bank_code"),
            ("088", "1.23457E+11", "Sue", "number"),
            ("", "DE88370400440532013000", "Sue", "number"),
            ("", "", "Sue", "number"),
            ("088", "1234567890", "Sue\nBob", "holder"),
            ("088", "1234567890", " ", "holder"),
            ("088", "1234567890", "홍\u{202e}길동", "holder"),
            ("088", "1234567890", "홍길동\u{200b}", "holder"),
            ("088", "1234567890", "홍길동😀", "holder"),
        ] {
            let refusal = check(bank_code, number, holder);
            assert!(
                matches!(refusal, Err(Error::Invalid { field, .. }) if field == expected),
                "{number}"
            );
        }
    }

    #[test]
    fn names_match_as_banks_write_them() {
        assert!(is_held_by("(주)찻잔", "주식회사 찻잔"));
        assert!(is_held_by("홍길동(찻잔가게)", "홍 길동"));
        assert!(is_held_by("주식회사아름다운찻잔", "주식회사 아름다운찻잔가게"));
        assert!(!is_held_by("김도둑(홍길동)", "홍길동"));
        assert!(!is_held_by("홍길", "홍길동"));
        assert!(!is_held_by("홍길          ", "홍길동"));
        assert!(!is_held_by("홍.........", "홍길동"));
        assert!(!is_held_by("(주)찻잔", ""));
    }
}
