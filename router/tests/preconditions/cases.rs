//! For each conditional write, a record that a form shows, and another write that changes it in the meantime.

use auction::Rights;
use commerce::{balance_policy::BalancePolicy, options::BankFileOptions};
use reqwest::Method;
use router_testkit::{
    harness::{TestUser, site_options},
    shop::{Shop, address, jeju_address, korean_shipping},
};
use serde_json::{Value, json};

pub(super) struct Write {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) who: TestUser,
    pub(super) body: Value,
}

pub(super) struct Case {
    /// The id of the operation that `write` calls.
    pub(super) operation: &'static str,
    /// The path that the form reads, and the JSON pointer to its tag.
    pub(super) etag_at: (String, &'static str),
    pub(super) reader: TestUser,
    pub(super) meanwhile: Write,
    pub(super) write: Write,
    /// What the audit entry of `write` must say.
    pub(super) audit_text: Option<&'static str>,
}

impl Case {
    /// One user puts two bodies to the path that they read, as from two tabs.
    fn put(operation: &'static str, path: &str, who: &TestUser, [meanwhile, write]: [Value; 2]) -> Case {
        let put = |body| Write {
            method: Method::PUT,
            path: path.into(),
            who: who.clone(),
            body,
        };
        Case {
            operation,
            etag_at: (path.into(), "/etag"),
            reader: who.clone(),
            meanwhile: put(meanwhile),
            write: put(write),
            audit_text: None,
        }
    }

    fn post(operation: &'static str, path: &str, who: &TestUser, bodies: [Value; 2]) -> Case {
        let mut case = Case::put(operation, path, who, bodies);
        (case.meanwhile.method, case.write.method) = (Method::POST, Method::POST);
        case
    }

    fn delete(operation: &'static str, path: &str, who: &TestUser, meanwhile: Value) -> Case {
        let mut case = Case::put(operation, path, who, [meanwhile, json!({})]);
        case.write.method = Method::DELETE;
        case
    }

    fn read_at(self, path: &str, pointer: &'static str) -> Case {
        let etag_at = (path.into(), pointer);
        Case { etag_at, ..self }
    }

    /// Another user makes the first write.
    fn raced_by(mut self, who: &TestUser, path: &str) -> Case {
        (self.meanwhile.who, self.meanwhile.path) = (who.clone(), path.into());
        self
    }

    fn audited(self, text: &'static str) -> Case {
        let audit_text = Some(text);
        Case { audit_text, ..self }
    }
}

pub(super) async fn shop() -> Shop {
    let mut options = site_options();
    options.edge.admin = true;
    options.orders.bank_files = Some(BankFileOptions::default());
    options.orders.balance_policy = Some(BalancePolicy::default());
    let shop = Shop::with(options).await.with_registered_seller();
    shop.save_seller_settings().await;
    shop
}

/// In order: a case may need what an earlier one has set up.
pub(super) async fn all(shop: &Shop) -> Vec<Case> {
    let (operator, buyer) = (shop.edge.staff("otto", Rights::OPERATOR), shop.edge.member("ann"));
    for lot in ["jar", "bowl", "vase"] {
        shop.sell(lot, &buyer).await;
    }
    for lot in ["jar", "bowl"] {
        shop.pay(lot, &buyer).await;
        shop.act(lot, &shop.seller, "ship", "shipped").await;
    }
    shop.act("jar", &buyer, "open_dispute", "disputed").await;
    shop.act("bowl", &buyer, "confirm_delivery", "delivered").await;
    let report = json!({"kind": "auction", "id": "jar", "reason": "spam"});
    shop.ok(Method::POST, "reports", &buyer, report).await;
    let limit = json!({"role": "seller", "currency": "KRW", "limit": 9, "reason": "New"});
    let path = format!("admin/users/{}/exposure-limit", shop.seller.id);
    shop.ok(Method::PUT, &path, &operator, limit).await;
    let mut cases = orders(shop, &operator, &buyer);
    cases.extend(own_records(shop, &buyer));
    cases.extend(site(&operator));
    cases.extend(sellers(shop, &operator));
    cases.extend(moderation(shop, &operator, &buyer));
    cases
}

fn orders(shop: &Shop, operator: &TestUser, buyer: &TestUser) -> Vec<Case> {
    let offer = json!({"action": "offer_refund", "amount": 500});
    let decision = json!({"action": "resolve_dispute", "refund": true});
    let addresses = [jeju_address(), address()].map(|address| json!({"address": address}));
    let (rating, rating_at) = ("orders/bowl/rating", "orders/bowl/after-sale");
    vec![
        Case::post("postOrderActions", "orders/jar/actions", operator, [offer, decision])
            .raced_by(&shop.seller, "orders/jar/actions")
            .read_at("orders/jar", "/etag")
            .audited("[outcome: refund; refunded: 4000 minor units of KRW]"),
        Case::put("putOrderCheckout", "orders/vase/checkout", buyer, addresses).read_at("orders/vase", "/etag"),
        Case::put(
            "putOrderRating",
            rating,
            buyer,
            [json!({"stars": 5}), json!({"stars": 1})],
        )
        .read_at(rating_at, "/rating/etag"),
        Case::delete(
            "deleteAdminOrderRating",
            "admin/orders/bowl/rating",
            operator,
            json!({"stars": 2}),
        )
        .raced_by(buyer, rating)
        .read_at(rating_at, "/rating/etag"),
    ]
}

fn own_records(shop: &Shop, buyer: &TestUser) -> Vec<Case> {
    let seller = &shop.seller;
    let both = |field: &str| ["first", "second"].map(|text| json!({field: text}));
    let settings = ["Bank 1", "Bank 2"].map(|text| json!({"shipping": [], "payment_instructions": text}));
    let accounts =
        ["01012345678", "01087654321"].map(|number| json!({"bank_code": "004", "number": number, "holder": "Sue"}));
    let wallet = "me/wallet/address";
    vec![
        Case::put("putMe", "me", buyer, both("name")),
        Case::put("putMeHandle", "me/handle", buyer, both("handle")).read_at("me", "/etag"),
        Case::put("putMeProfile", "me/profile", buyer, both("bio")).read_at(&format!("sellers/{}", buyer.id), "/etag"),
        Case::put("putMeWalletAddress", wallet, buyer, [jeju_address(), address()]).read_at("me/wallet", "/etag"),
        Case::delete("deleteMeWalletAddress", wallet, buyer, jeju_address()).read_at("me/wallet", "/etag"),
        Case::put("putMeSellerSettings", "me/seller-settings", seller, settings),
        Case::put("putMeBankAccount", "me/bank-account", seller, accounts).audited("Set their bank account"),
    ]
}

fn site(operator: &TestUser) -> Vec<Case> {
    let settings = ["Kiln", "Moon Jar"]
        .map(|name| json!({"name": name, "currencies": [], "categories": [], "selling": "approval"}));
    let returns = [7, 14].map(|days| {
        json!({"withdrawal_days": days, "traders_only": false, "send_days": 14, "transit_days": 3, "refund_days": 3,
            "strikes_cancellations": false})
    });
    let tax = [100_000, 80_000].map(|rate| {
        json!({"enabled": false, "inclusive": true, "liability": "site", "source": "table",
            "rates": [{"country": "KR", "rate_ppm": rate, "taxes_shipping": true}]})
    });
    let identity = [9, 30].map(|days| {
        json!({"sellers": {"require": {"when": "never"}, "disclose": {"when": "never"}, "grace_days": days,
            "needs_verification": true, "trader_fields": [], "private_fields": [], "retention_days": 30}})
    });
    let mut shipping = [korean_shipping(), korean_shipping()];
    shipping[1]["excluded_countries"] = json!(["KP"]);
    let (terms, terms_at) = ("admin/site/documents/terms", "site/documents/terms");
    vec![
        Case::put("putAdminSite", "admin/site", operator, settings).audited(r#"[name: "Kiln" → "Moon Jar"]"#),
        Case::put("putAdminSiteReturns", "admin/site/returns", operator, returns).audited("[withdrawal_days: 7 → 14]"),
        Case::put("putAdminSiteTax", "admin/site/tax", operator, tax).audited(r#""rate_ppm":80000"#),
        Case::put("putAdminSiteIdentity", "admin/site/identity", operator, identity)
            .audited("[sellers.grace_days: 9 → 30]"),
        Case::put("putAdminSiteShipping", "admin/site/shipping", operator, shipping)
            .audited(r#"[excluded_countries: [] → ["KP"]]"#),
        Case::put(
            "putAdminSiteDocument",
            terms,
            operator,
            [json!({"en": "A"}), json!({"en": "B", "minor": true})],
        )
        .read_at(terms_at, "/etag")
        .audited("terms page [minor: true]"),
        Case::delete("deleteAdminSiteDocument", terms, operator, json!({"en": "C"})).read_at(terms_at, "/etag"),
    ]
}

fn sellers(shop: &Shop, operator: &TestUser) -> Vec<Case> {
    let seller = &shop.seller;
    let staff = |path: &str| path.replace("{id}", &seller.id);
    let messages = ["Jars", "Bowls"].map(|text| json!({"message": text}));
    let approval = [json!({"message": "Fakes"}), json!({"approved": true})];
    let limits = [1, 2].map(|limit| json!({"role": "seller", "currency": "KRW", "limit": limit, "reason": "Known"}));
    let adjustments =
        [-100, -200].map(|amount| json!({"action": "adjust", "currency": "KRW", "amount": amount, "reason": "Fee"}));
    let identities =
        ["Sue", "Susan"].map(|name| json!({"kind": "private", "details": {"legal_name": name, "country": "KR"}}));
    let own_application = "me/seller-application";
    vec![
        Case::put("putMeSellerApplication", own_application, seller, messages)
            .read_at(own_application, "/application/etag"),
        Case::put(
            "putAdminSellerApplication",
            &staff("admin/seller-applications/{id}"),
            operator,
            approval,
        )
        .raced_by(seller, own_application)
        .read_at("admin/seller-applications", "/items/0/etag")
        .audited("Approved seller"),
        Case::put("putMeSellerIdentity", "me/seller-identity", seller, identities),
        Case::put(
            "putAdminUserExposureLimit",
            &staff("admin/users/{id}/exposure-limit"),
            operator,
            limits,
        )
        .read_at(&staff("admin/users/{id}/exposures"), "/items/0/etag")
        .audited("to 2 minor units of KRW [previous_limit: 1 minor units of KRW]"),
        Case::post(
            "postAdminUserBalanceActions",
            &staff("admin/users/{id}/balance/actions"),
            operator,
            adjustments,
        )
        .read_at(&staff("balance?seller={id}"), "/etag")
        .audited("by -200 minor units of KRW"),
    ]
}

fn moderation(shop: &Shop, operator: &TestUser, buyer: &TestUser) -> Vec<Case> {
    let roles = [json!({"roles": ["bidder"]}), json!({"roles": ["bidder", "operator"]})];
    let fraud = json!({"kind": "auction", "id": "jar", "reason": "fraud"});
    let resolve = "admin/reports/auction-jar/resolve";
    let dismissal = Case::post(
        "postAdminReportResolve",
        resolve,
        operator,
        [fraud, json!({"outcome": "dismissed"})],
    )
    .raced_by(&shop.edge.member("bob"), "reports")
    .read_at("admin/reports", "/items/0/etag")
    .audited("Dismissed report");
    vec![
        Case::put("putAdminUser", &format!("admin/users/{}", buyer.id), operator, roles)
            .audited("to bidder, operator [previous_roles: bidder]"),
        dismissal,
    ]
}

/// The decision names a revision, which exists only once the seller has submitted it.
pub(super) async fn identity_decision(shop: &Shop) -> Case {
    let operator = shop.edge.staff("otto", Rights::OPERATOR);
    let path = format!("admin/seller-identities/{}", shop.seller.id);
    let revision = shop.get(&path, &operator).await["latest"]["revision"].take();
    let decisions = [false, true].map(|verified| json!({"revision": revision, "verified": verified}));
    Case::put("putAdminSellerIdentitie", &path, &operator, decisions).audited("Verified revision")
}
