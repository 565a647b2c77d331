//! The table that staff upload to their bank, and its CSV form (RFC 4180).

use crate::batch::{Batch, Transfer};
use encoding_rs::EUC_KR;
use std::fmt;

/// The columns of a file. Korean banks read them by position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Hana Bank's form for bulk transfers (대량이체). Several other banks' forms start with the same three columns.
    Korean,
    /// Shinhan Bank's form, which has the name before the amount.
    Shinhan,
    /// For banks that let the customer map columns.
    English,
}

/// The character encoding of a CSV file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// With a byte order mark, without which Excel assumes the system's code page.
    Utf8,
    /// The Korean code page of Windows, a superset of EUC-KR.
    Cp949,
}

/// A cell of a [`Sheet`].
pub enum Field<'a> {
    /// ASCII that must reach the bank unchanged, with its leading zeros.
    Code(&'a str),
    /// A user's text, which a spreadsheet must not evaluate.
    Name(&'a str),
    /// In minor units.
    Amount(u64),
}

#[derive(Clone, Copy)]
enum Content {
    BankCode,
    AccountNumber,
    Amount,
    Currency,
    Holder,
    Reference,
    RecoveryCode,
    Blank,
}

impl Layout {
    /// The reference is in every memo, because banks differ in which one their results repeat.
    fn columns(self) -> &'static [(&'static str, Content)] {
        match self {
            Layout::Korean => &[
                ("입금은행", Content::BankCode),
                ("입금계좌번호", Content::AccountNumber),
                ("입금액", Content::Amount),
                ("예상예금주", Content::Holder),
                ("입금통장표시", Content::Reference),
                ("출금통장표시", Content::Reference),
                ("메모", Content::Reference),
                ("CMS코드", Content::Blank),
                ("받는분 휴대폰번호", Content::Blank),
                ("복구코드", Content::RecoveryCode),
            ],
            Layout::Shinhan => &[
                ("*입금은행", Content::BankCode),
                ("*입금계좌", Content::AccountNumber),
                ("고객관리성명", Content::Holder),
                ("*입금액", Content::Amount),
                ("출금통장표시내용", Content::Reference),
                ("입금통장표시내용", Content::Reference),
                ("입금인코드", Content::Blank),
                ("비고", Content::Reference),
                ("업체사용key", Content::Blank),
                ("복구코드", Content::RecoveryCode),
            ],
            Layout::English => &[
                ("bank_code", Content::BankCode),
                ("account_number", Content::AccountNumber),
                ("amount", Content::Amount),
                ("currency", Content::Currency),
                ("holder", Content::Holder),
                ("reference", Content::Reference),
                ("recovery_code", Content::RecoveryCode),
            ],
        }
    }
}

/// A holder's name has a character that CP949 lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnencodableName {
    /// The transfer's reference.
    pub reference: String,
}

impl fmt::Display for UnencodableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reference = &self.reference;
        write!(
            f,
            "the holder of {reference} has a character that CP949 lacks; download the file in UTF-8 or as XLSX"
        )
    }
}

impl std::error::Error for UnencodableName {}

/// A batch in a layout.
pub struct Sheet<'a> {
    batch: &'a Batch,
    columns: Vec<(&'static str, Content)>,
}

impl<'a> Sheet<'a> {
    /// The recovery codes are in the last column.
    #[must_use]
    pub fn new(batch: &'a Batch, layout: Layout) -> Sheet<'a> {
        Sheet {
            batch,
            columns: layout.columns().to_vec(),
        }
    }

    /// For a bank that refuses an additional column.
    #[must_use]
    pub fn without_recovery_codes(mut self) -> Sheet<'a> {
        self.columns
            .retain(|(_, content)| !matches!(content, Content::RecoveryCode));
        self
    }

    /// The names of the columns.
    #[must_use]
    pub fn header(&self) -> Vec<&'static str> {
        self.columns.iter().map(|(name, _)| *name).collect()
    }

    /// One row for each transfer.
    #[must_use]
    pub fn rows(&self) -> Vec<Vec<Field<'a>>> {
        self.batch.transfers.iter().map(|transfer| self.row(transfer)).collect()
    }

    fn row(&self, transfer: &'a Transfer) -> Vec<Field<'a>> {
        let fields = self.columns.iter().map(|(_, content)| match content {
            Content::BankCode => Field::Code(&transfer.bank_code),
            Content::AccountNumber => Field::Code(&transfer.account_number),
            Content::Amount => Field::Amount(transfer.amount),
            Content::Currency => Field::Code(&self.batch.currency.code),
            Content::Holder => Field::Name(&transfer.holder),
            Content::Reference => Field::Code(&transfer.reference),
            Content::RecoveryCode => Field::Code(&transfer.recovery_code),
            Content::Blank => Field::Code(""),
        });
        fields.collect()
    }

    /// `guard_name` makes a user's text safe in a spreadsheet.
    ///
    /// Banks import this exact form, in which names are always quoted and codes never. The `csv` crate cannot write
    /// it, because it has one quoting rule for all columns.
    ///
    /// # Errors
    /// If the encoding cannot hold a name.
    pub fn to_csv(&self, encoding: Encoding, guard_name: fn(&str) -> String) -> Result<Vec<u8>, UnencodableName> {
        let mut text = self.header().join(",") + "\r\n";
        for transfer in &self.batch.transfers {
            if encoding == Encoding::Cp949 && !fits_cp949(&transfer.holder) {
                return Err(UnencodableName {
                    reference: transfer.reference.clone(),
                });
            }
            let fields = self.row(transfer).into_iter().map(|field| match field {
                Field::Code(code) => code.to_owned(),
                Field::Name(name) => format!("\"{}\"", guard_name(name).replace('"', "\"\"")),
                Field::Amount(amount) => self.batch.currency.format(amount),
            });
            text += &fields.collect::<Vec<_>>().join(",");
            text += "\r\n";
        }
        Ok(match encoding {
            Encoding::Utf8 => format!("\u{feff}{text}").into_bytes(),
            Encoding::Cp949 => EUC_KR.encode(&text).0.into_owned(),
        })
    }
}

fn fits_cp949(text: &str) -> bool {
    let (_, _, has_replacements) = EUC_KR.encode(text);
    !has_replacements
}
