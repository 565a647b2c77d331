//! Files as banks and spreadsheets save them. `fixtures/make.sh` made the fixtures with LibreOffice.
#![allow(clippy::unwrap_used)]

use bank_file::{
    Batch, Cause, Currency, Encoding, Layout, MAX_FILE_BYTES, Matching, Outcome, Sheet, Transfer, read_recovery_codes,
    read_results,
};

const ID: &str = "B0007K3QXZ";
const HEADER: &str = "reference,account,amount,status,reason\n";

fn batch() -> Batch {
    let transfer = |number: u32, account: &str, holder: &str, amount: u64| Transfer {
        reference: format!("{ID}{number:03}"),
        bank_code: "088".into(),
        account_number: account.into(),
        holder: holder.into(),
        amount,
        recovery_code: format!("R{number}"),
    };
    Batch {
        id: ID.into(),
        currency: Currency {
            code: "KRW".into(),
            exponent: 0,
        },
        transfers: vec![
            transfer(1, "110123456789", "김똠방", 1_250_000),
            transfer(2, "01012345678", "달, 항아리", 3_900),
            transfer(3, "3333012345678", "이서연", 3_900),
            transfer(4, "3333012399999", "박민준", 3_900),
        ],
    }
}

fn fixture(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/fixtures/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Replaces `#` with the batch's id.
fn file(text: &str) -> Vec<u8> {
    text.replace('#', ID).into_bytes()
}

fn with_header(rows: &str) -> Vec<u8> {
    file(&format!("{HEADER}{rows}\n"))
}

/// Each result's row, transfer and outcome.
fn read(bytes: &[u8], matching: Matching) -> Vec<(u32, usize, Outcome)> {
    let rows = read_results(bytes, &batch(), matching).unwrap();
    rows.into_iter()
        .map(|row| (row.row, row.transfer, row.outcome))
        .collect()
}

fn refusals(bytes: &[u8], matching: Matching) -> Vec<(Option<u32>, Cause)> {
    let errors = read_results(bytes, &batch(), matching).unwrap_err();
    errors.iter().map(|error| (error.row, error.cause)).collect()
}

fn unguarded(name: &str) -> String {
    name.to_owned()
}

fn cp949(text: &str) -> Vec<u8> {
    encoding_rs::EUC_KR.encode(&text.replace('#', ID)).0.into_owned()
}

#[test]
fn a_result_file_reads_the_same_after_a_spreadsheet_has_saved_it() {
    let expected = [
        (5, 0, Outcome::Paid),
        (6, 1, Outcome::Failed("해지계좌".into())),
        (7, 2, Outcome::Pending),
    ];
    for name in [
        "source.csv",
        "calc-cp949.csv",
        "calc-utf16-tabs.csv",
        "calc-utf8-semicolons.csv",
    ] {
        assert_eq!(read(&fixture(name), Matching::ByReference), expected, "{name}");
    }
    let text = String::from_utf8(fixture("source.csv")).unwrap();
    let marked = format!("\u{feff}{text}");
    let variants: [Vec<u8>; 5] = [
        cp949(&text.replace('\n', "\r\n")),
        marked.replace('\n', "\r\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for bytes in variants {
        assert_eq!(read(&bytes, Matching::ByReference), expected);
    }
}

#[test]
fn one_korean_name_is_enough_to_read_a_file_as_cp949() {
    for syllable in ('가'..='힣').step_by(7) {
        let name = format!("김{syllable}수");
        let bytes = cp949(&format!("{HEADER}#001,,1250000,failed,{name}\r\n"));
        assert_eq!(read(&bytes, Matching::ByReference), [(2, 0, Outcome::Failed(name))]);
    }
}

#[test]
fn columns_are_found_in_any_order_and_notation() {
    for (text, row) in [
        (
            "sep=;\nStatus;Amount (KRW);Payment Reference\nCompleted;3.900,00;Payout #002",
            3,
        ),
        (
            "<이체 결과>\n상태|금액|적요\n완료|₩3,900|Ｂ０００７Ｋ３ＱＸＺ００２\n상태|금액|적요\n총 1건|3,900",
            3,
        ),
        (
            "ref,account no.,amount,result,error code\nb0007k3qxz002,=\"01012345678\",3900,OK,0000",
            2,
        ),
        ("name,memo,ref,amount,status\n\"#003\nTotal\",#0,'#002,3900,paid", 2),
    ] {
        assert_eq!(
            read(&file(text), Matching::ByReference),
            [(row, 1, Outcome::Paid)],
            "{text}"
        );
    }
}

#[test]
fn a_truncated_reference_is_completed_by_the_account_and_amount() {
    let bytes = with_header("#,1.1E+11,1250000,paid\n#00,1012345678,3900,실패(해지계좌)");
    let expected = [(2, 0, Outcome::Paid), (3, 1, Outcome::Failed("해지계좌".into()))];
    assert_eq!(read(&bytes, Matching::ByReference), expected);
}

#[test]
fn a_row_without_the_files_id_is_matched_only_on_request() {
    for reference in ["", "B0007K3"] {
        let bytes = with_header(&format!("{reference},010-1234-5678,3900,paid"));
        assert_eq!(refusals(&bytes, Matching::ByReference), [(Some(2), Cause::NoReference)]);
        assert_eq!(read(&bytes, Matching::ByAccount), [(2, 1, Outcome::Paid)]);
    }
}

#[test]
fn one_doubtful_row_refuses_the_file_with_its_line_and_cause() {
    for (row, cause) in [
        ("#001,,1250000,paid", Cause::Duplicate),
        ("#001,,1250000,failed", Cause::Conflict),
        ("#002,,3900,완료,해지계좌", Cause::Conflict),
        ("#002 #003,,3900,paid", Cause::Conflict),
        ("#002,,3400,paid", Cause::AmountDiffers),
        ("#002,,-3900,paid", Cause::InvalidAmount),
        ("#002", Cause::InvalidAmount),
        ("#002,3333012345678,3900,paid", Cause::AccountDiffers),
        ("#002,,3900,unpaid", Cause::UnknownStatus),
        ("#002,,3900,미완료", Cause::UnknownStatus),
        ("#002,,3900,", Cause::UnknownStatus),
        ("#002,,3900,오류,응답 시간 초과", Cause::UnknownStatus),
        ("B0006AAAAA002,01012345678,3900,failed", Cause::WrongFile),
        ("B0006AA,01012345678,3900,failed", Cause::WrongFile),
        ("#009,01012345678,3900,paid", Cause::NoMatch),
        ("#,3.33301E+12,3900,paid", Cause::AmbiguousRow),
        (",1.01E+09,3900,paid", Cause::AmbiguousRow),
        ("#002,,3,900,failed,closed", Cause::MalformedRow),
        ("#002,,3900,failed,\"closed\n#003,,3900,failed,", Cause::MalformedRow),
    ] {
        let bytes = with_header(&format!("#001,,1250000,paid\n\n{row}"));
        assert_eq!(refusals(&bytes, Matching::ByAccount), [(Some(4), cause)], "{row}");
    }
    let dollars = file("ref,amount,currency,status\n#002,3900,USD,paid");
    assert_eq!(
        refusals(&dollars, Matching::ByAccount),
        [(Some(2), Cause::AmountDiffers)]
    );
    let two_statuses = file("적요,금액,처리상태,처리결과\n#002,3900,완료,오류");
    assert_eq!(
        refusals(&two_statuses, Matching::ByAccount),
        [(Some(1), Cause::AmbiguousColumn)]
    );
}

#[test]
fn other_files_are_refused_with_their_cause() {
    let exported = Sheet::new(&batch(), Layout::Korean)
        .to_csv(Encoding::Utf8, unguarded)
        .unwrap();
    for (bytes, cause) in [
        (fixture("calc.xls"), Cause::Workbook),
        (fixture("calc.xlsx"), Cause::Workbook),
        (fixture("calc-html.xls"), Cause::NotATable),
        (file("%PDF-1.7"), Cause::NotATable),
        (b"status,amount\nRen\xe9,1".to_vec(), Cause::Encoding),
        (
            HEADER.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Cause::Encoding,
        ),
        // A memo that the bank has cut off inside a character.
        (
            [cp949(&format!("{HEADER}#001,,1250000,failed,해지")), b"\xb0\n".to_vec()].concat(),
            Cause::Encoding,
        ),
        (Vec::new(), Cause::Empty),
        (file(HEADER), Cause::Empty),
        (exported, Cause::NoHeader),
        (vec![b','; MAX_FILE_BYTES + 1], Cause::TooLarge),
        (with_header(&"x\n".repeat(2_001)), Cause::TooLarge),
    ] {
        assert_eq!(refusals(&bytes, Matching::ByReference), [(None, cause)]);
    }
}

#[test]
fn every_layout_keeps_leading_zeros_and_its_recovery_codes() {
    let batch = batch();
    for (layout, row) in [
        (
            Layout::Korean,
            "088,01012345678,3900,\"달, 항아리\",#002,#002,#002,,,R2",
        ),
        (
            Layout::Shinhan,
            "088,01012345678,\"달, 항아리\",3900,#002,#002,,#002,,R2",
        ),
        (Layout::English, "088,01012345678,3900,KRW,\"달, 항아리\",#002,R2"),
    ] {
        for encoding in [Encoding::Utf8, Encoding::Cp949] {
            let sheet = Sheet::new(&batch, layout);
            let bytes = sheet.to_csv(encoding, unguarded).unwrap();
            // A byte order mark overrides the decoder's encoding.
            let (text, ..) = encoding_rs::EUC_KR.decode(&bytes);
            assert_eq!(text.lines().nth(2).unwrap(), row.replace('#', ID));
            assert_eq!(read_recovery_codes(&bytes).unwrap(), ["R1", "R2", "R3", "R4"]);
            let plain = sheet.without_recovery_codes().to_csv(encoding, unguarded).unwrap();
            assert_eq!(read_recovery_codes(&plain).unwrap_err().cause, Cause::NoHeader);
        }
    }
}

#[test]
fn a_name_that_cp949_lacks_is_an_error() {
    let mut batch = batch();
    batch.currency = Currency {
        code: "EUR".into(),
        exponent: 2,
    };
    batch.transfers[2].holder = "Nguyễn".into();
    let sheet = Sheet::new(&batch, Layout::English);
    assert_eq!(
        sheet.to_csv(Encoding::Cp949, unguarded).unwrap_err().reference,
        format!("{ID}003")
    );
    let text = String::from_utf8(sheet.to_csv(Encoding::Utf8, unguarded).unwrap()).unwrap();
    assert!(text.contains(",39.00,EUR,\"Nguyễn\","), "{text}");
}

#[test]
fn a_timeout_in_any_column_keeps_a_failure_out_of_the_balance() {
    for column in ["비고", "응답메시지"] {
        let bytes = file(&format!(
            "적요,이체금액,처리결과,{column}\n#002,3900,오류,응답 시간 초과\n"
        ));
        assert_eq!(
            refusals(&bytes, Matching::ByReference),
            [(Some(2), Cause::UnknownStatus)]
        );
    }
}
