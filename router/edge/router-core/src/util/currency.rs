//! The currencies that a new auction or shipping rate may use.
//!
//! Only input is checked against this list. Stored data may have any three letters, such as a withdrawn currency's.

/// ISO 4217 List One (current currencies and funds), as published on 2026-01-01.
const ISO_4217: &str = "\
    AED AFN ALL AMD AOA ARS AUD AWG AZN BAM BBD BDT BHD BIF BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD \
    CDF CHE CHF CHW CLF CLP CNY COP COU CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL \
    GHS GIP GMD GNF GTQ GYD HKD HNL HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW \
    KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR MZN NAD \
    NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP \
    SLE SOS SRD SSP STN SVC SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD USN UYI UYU UYW UZS \
    VED VES VND VUV WST XAD XAF XAG XAU XBA XBB XBC XBD XCD XCG XDR XOF XPD XPF XPT XSU XTS XUA XXX YER \
    ZAR ZMW ZWG";

/// Whether `code` is a current ISO 4217 code.
pub fn is_iso_4217(code: &str) -> bool {
    ISO_4217.split(' ').any(|listed| listed == code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_current_codes_are_listed() {
        for code in ["AED", "KRW", "USD", "XCG", "ZWG"] {
            assert!(is_iso_4217(code), "{code}");
        }
        for code in ["ZZZ", "DEM", "krw", "KR", "", "AED AFN"] {
            assert!(!is_iso_4217(code), "{code}");
        }
        assert!(ISO_4217.split(' ').all(|code| auction::Currency::parse(code).is_some()));
    }
}
