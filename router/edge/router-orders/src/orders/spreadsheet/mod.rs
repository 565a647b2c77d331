//! Writes tables as CSV or XLSX, a few rows at a time, so that memory use does not grow with the table.

pub(super) mod csv;
pub(super) mod sales;
pub(super) mod site_orders;
mod stream;
pub(super) mod xlsx;

pub use csv::{CsvWriter, text as csv_text};
pub use stream::{RowPage, RowSource, download};
pub use xlsx::XlsxWriter;

use std::{fmt, io};

/// The currencies whose ISO 4217 exponent is not 2.
const EXPONENTS: [(u32, &str); 3] = [
    (0, "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF"),
    (3, "BHD IQD JOD KWD LYD OMR TND"),
    (4, "CLF UYW"),
];

/// The number of decimals of a currency.
pub fn currency_exponent(currency: &str) -> u32 {
    let mut exponents = EXPONENTS.into_iter();
    let listed = exponents.find(|(_, codes)| codes.split(' ').any(|code| code == currency));
    listed.map_or(2, |(exponent, _)| exponent)
}

/// A typed value in a table.
pub enum Cell {
    Text(String),
    /// A value that the site has written, such as a month or `true`. CSV has it as it is.
    Literal(String),
    Time {
        unix_ms: u64,
    },
    Amount(Amount),
}

impl Cell {
    pub fn text(value: &str) -> Cell {
        Cell::Text(value.to_owned())
    }

    pub fn amount(minor_units: i128, currency: &str) -> Cell {
        Cell::Amount(Amount::new(minor_units, currency))
    }
}

/// An amount of money, displayed as a decimal number in major units.
pub struct Amount {
    minor_units: i128,
    exponent: u32,
}

impl Amount {
    pub fn new(minor_units: impl Into<i128>, currency: &str) -> Amount {
        let minor_units = minor_units.into();
        let exponent = currency_exponent(currency);
        Amount { minor_units, exponent }
    }

    fn major_units(&self) -> f64 {
        self.minor_units as f64 / f64::from(10_u32.pow(self.exponent))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, width) = (10_u128.pow(self.exponent), self.exponent as usize);
        let (sign, size) = (
            if self.minor_units < 0 { "-" } else { "" },
            self.minor_units.unsigned_abs(),
        );
        match width {
            0 => write!(f, "{}", self.minor_units),
            _ => write!(f, "{sign}{}.{:0width$}", size / unit, size % unit),
        }
    }
}

/// Encodes a table in one file format. It does no I/O: the caller takes the bytes.
pub trait SheetWriter: Sized + Send + 'static {
    const MEDIA_TYPE: &'static str;
    const EXTENSION: &'static str;

    /// Starts a file whose first row has these column names.
    fn new(header: &[&str]) -> io::Result<Self>;

    fn write_row(&mut self, cells: &[Cell]) -> io::Result<()>;

    /// The bytes produced since the last call.
    fn take_output(&mut self) -> io::Result<Vec<u8>>;

    /// Ends the file and returns its remaining bytes.
    fn finish(self) -> io::Result<Vec<u8>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_web_app_has_the_same_exponents() {
        let rows = EXPONENTS.map(|(exponent, codes)| format!("  {exponent}: '{codes}',\n"));
        let table = format!("const MINOR_DIGITS = {{\n{}}};", rows.concat());
        assert!(
            include_str!("../../../../../web/src/core/money.ts").contains(&table),
            "{table}"
        );
    }

    #[test]
    fn amounts_are_in_major_units() {
        let amounts = ["KRW", "USD", "KWD"].map(|currency| Amount::new(12_005, currency).to_string());
        assert_eq!(amounts, ["12005", "120.05", "12.005"]);
        assert_eq!(Amount::new(-5, "USD").to_string(), "-0.05");
    }
}
