//! The items of `client::bidders` in 0.1.0. Generated: see `main.rs`.

fn fields_of_bidder(value: client::bidders::Bidder) {
    let _: String = value.who;
    let _: client::bidders::Standing = value.standing;
    let _ = client::bidders::Bidder { ..value };
}

fn fields_of_bidders(value: client::bidders::Bidders) {
    let _: Vec<client::bidders::Bidder> = value.items;
    let _ = client::bidders::Bidders { ..value };
}

fn variant_standing_asked() {
    let _ = client::bidders::Standing::Asked;
}

fn variant_standing_admitted(value: client::bidders::Standing) {
    if let client::bidders::Standing::Admitted { up_to, .. } = &value {
        let _: Option<u64> = *up_to;
    }
}

fn variant_standing_barred() {
    let _ = client::bidders::Standing::Barred;
}

fn variant_standing_none() {
    let _ = client::bidders::Standing::None;
}
