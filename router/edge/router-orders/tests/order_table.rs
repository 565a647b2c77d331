//! Every action, by every role, in every state of a directly paid order.

use auction::Rights;
use reqwest::Method;
use router_testkit::{
    harness::TestUser,
    shop::{Shop, address},
};
use serde_json::{Value, json};

/// A state's letter, its name, and the actions that lead to it after the checkout. `b` is the buyer and `s` the seller.
#[rustfmt::skip]
const STATES: [(char, &str, &[(char, &str)]); 10] = [
    ('C', "awaiting_checkout", &[]),
    ('A', "awaiting_payment", &[]),
    ('R', "payment_reported", &[('b', "report_payment")]),
    ('P', "paid", &[('s', "confirm_payment")]),
    ('S', "shipped", &[('s', "confirm_payment"), ('s', "ship")]),
    ('D', "delivered", &[('s', "confirm_payment"), ('s', "ship"), ('b', "confirm_delivery")]),
    ('X', "canceled", &[('s', "cancel")]),
    ('F', "refund_due", &[('s', "confirm_payment"), ('s', "cancel")]),
    ('U', "refunded", &[('s', "confirm_payment"), ('s', "cancel"), ('s', "confirm_refund")]),
    ('Q', "disputed", &[('s', "confirm_payment"), ('b', "open_dispute")]),
];

/// request | roles (`o` is an operator) | the state that follows each of [`STATES`], or `-` for 409
///
/// A party without a row gets 403, and a stranger 404.
#[rustfmt::skip]
const RULES: &[(&str, &str, &str)] = &[
    //                              CARPSDXFUQ
    ("checkout",          "b",   "AA--------"),
    ("pay",               "b",   "--RPSD----"),
    ("report_payment",    "b",   "-RRPSD----"),
    ("confirm_payment",   "so",  "-PPPSD----"),
    ("reject_payment",    "so",  "CAA-------"),
    ("set_deadline",      "so",  "CAR-------"),
    ("mark-paid",         "o",   "PPP-------"),
    ("correct_address",   "bo",  "--RP------"),
    ("ship",              "so",  "---SS-----"),
    ("confirm_delivery",  "bso", "----DD----"),
    ("cancel",            "b",   "XX----XFU-"),
    ("cancel",            "so",  "XX-FF-XFU-"),
    ("confirm_refund",    "so",  "-------UU-"),
    ("open_dispute",      "bo",  "---QQQQ--Q"),
    ("open_dispute",      "s",   "---QQQ---Q"),
    ("withdraw_dispute",  "bo",  "CARPSDX--P"),
    ("uphold_dispute",    "o",   "-------FUF"),
    ("offers",            "so",  "------XFU-"),
];

fn request(name: &str, lot: &str) -> (Method, String, Value) {
    let action = |body| (Method::POST, format!("orders/{lot}/actions"), body);
    match name {
        "checkout" => (
            Method::PUT,
            format!("orders/{lot}/checkout"),
            json!({"address": address()}),
        ),
        "mark-paid" => (
            Method::POST,
            format!("admin/orders/{lot}/mark-paid"),
            json!({"reference": "tx"}),
        ),
        "offers" => (Method::POST, format!("orders/{lot}/offers"), json!({"offer": 2})),
        "ship" => action(json!({"action": name, "carrier": "Post"})),
        "correct_address" => action(json!({"action": name, "address": address()})),
        "withdraw_dispute" | "uphold_dispute" => {
            action(json!({"action": "resolve_dispute", "refund": name == "uphold_dispute"}))
        }
        "set_deadline" => action(json!({"action": name, "hours": 5})),
        _ => action(json!({"action": name})),
    }
}

struct Parties {
    shop: Shop,
    buyer: TestUser,
    stranger: TestUser,
    operator: TestUser,
    sales: usize,
}

impl Parties {
    fn user(&self, role: char) -> &TestUser {
        match role {
            'b' => &self.buyer,
            's' => &self.shop.seller,
            'o' => &self.operator,
            _ => &self.stranger,
        }
    }

    async fn send(&self, name: &str, lot: &str, role: char) -> u16 {
        let (method, path, body) = request(name, lot);
        self.shop.send(method, &path, self.user(role), body).await.0
    }

    /// Sells a new lot, of which the stranger is the runner-up, and takes it to a state.
    async fn order_in(&mut self, state: usize) -> String {
        self.sales += 1;
        let lot = format!("lot{}", self.sales);
        self.shop.sell_over(&lot, &self.buyer, &self.stranger).await;
        let checkout = (state > 0).then_some(&('b', "checkout"));
        for (role, name) in checkout.into_iter().chain(STATES[state].2) {
            assert_eq!(self.send(name, &lot, *role).await, 200, "{name}");
        }
        lot
    }

    async fn state_of(&self, lot: &str) -> char {
        let order = self.shop.get(&format!("orders/{lot}"), &self.buyer).await;
        STATES.iter().find(|state| order["state"] == state.1).unwrap().0
    }
}

#[tokio::test]
async fn every_action_follows_the_table() {
    let shop = Shop::new().await;
    let mut parties = Parties {
        buyer: shop.edge.member("ann"),
        stranger: shop.edge.member("bob"),
        operator: shop.staff(Rights::OPERATOR),
        shop,
        sales: 0,
    };
    let mut names: Vec<&str> = RULES.iter().map(|rule| rule.0).collect();
    names.dedup();
    let mut wrong = Vec::new();
    for (state, (letter, state_name, _)) in STATES.iter().enumerate() {
        let mut lot = parties.order_in(state).await;
        for (name, role) in names
            .iter()
            .flat_map(|name| "bsox".chars().map(move |role| (*name, role)))
        {
            let rule = RULES.iter().find(|rule| rule.0 == name && rule.1.contains(role));
            let expected = match rule.map(|rule| rule.2.chars().nth(state).unwrap()) {
                Some('-') => (409, *letter),
                Some(next) => (200, next),
                None if role == 'x' && name != "mark-paid" => (404, *letter),
                None => (403, *letter),
            };
            let actual = (parties.send(name, &lot, role).await, parties.state_of(&lot).await);
            if actual != expected {
                wrong.push(format!(
                    "{name} by {role} when {state_name}: {actual:?}, not {expected:?}"
                ));
            }
            let is_staff_dispute = (name, role, actual.0) == ("open_dispute", 'o', 200);
            if is_staff_dispute {
                assert_eq!(parties.send("withdraw_dispute", &lot, 'b').await, 403, "{state_name}");
            }
            if is_staff_dispute || actual.1 != *letter || (actual.0 == 200 && name == "offers") {
                lot = parties.order_in(state).await;
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
