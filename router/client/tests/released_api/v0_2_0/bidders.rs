//! The items of `client::bidders` in 0.2.0. Generated: see `main.rs`.

fn fields_of_bidder(value: client::bidders::Bidder) {
    let _: String = value.who;
    let _: client::bidders::BidderStatus = value.standing;
    let _ = client::bidders::Bidder { ..value };
}

fn variant_bidder_status_asked() {
    let _ = client::bidders::BidderStatus::Asked;
}

fn variant_bidder_status_admitted(value: client::bidders::BidderStatus) {
    if let client::bidders::BidderStatus::Admitted { up_to, .. } = &value {
        let _: Option<u64> = *up_to;
    }
}

fn variant_bidder_status_barred() {
    let _ = client::bidders::BidderStatus::Barred;
}

fn variant_bidder_status_none() {
    let _ = client::bidders::BidderStatus::None;
}
