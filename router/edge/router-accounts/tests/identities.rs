//! Unlinking an identity cannot be used to evade a ban or a restriction.

use auction::{Id, Rights};
use marketplace::account::{AccountOp, LinkOp};
use reqwest::Method;
use router_testkit::harness::TestEdge;
use serde_json::json;

#[tokio::test]
async fn a_restricted_account_cannot_unlink_an_identity() {
    let grant = |rights| AccountOp::SetRights { rights };
    let bidder = Rights::BIDDER;
    let reason = Some("shill bids".to_owned());
    // operator's action | status of the unlink request
    for (action, status) in [
        (AccountOp::Read, 200),
        (grant(bidder.and(Rights::SELLER)), 200),
        (grant(bidder), 403),
        (AccountOp::Ban { reason }, 403),
    ] {
        let kit = TestEdge::new().await;
        let ann = kit.member("ann");
        let [id, other] = ["m-ann", "m-ann2"].map(|id| Id::parse(id).unwrap());
        let (to, from) = (Some(id.clone()), None);
        let add = LinkOp::Add {
            identity: other.clone(),
            issuer: "https://other.example".into(),
            subject: "ann2".into(),
        };
        for (who, command) in [
            (&other, AccountOp::Link(LinkOp::SetAlias { to, from })),
            (&id, AccountOp::Link(add)),
            (&id, action.clone()),
        ] {
            kit.fake.accounts.apply(who, command).unwrap();
        }
        let path = "/api/v1/me/identities/m-ann2";
        let (got, response) = kit.call(Method::DELETE, path, Some(&ann), json!({})).await;
        assert_eq!(got.as_u16(), status, "{action:?}: {response}");
        // Deleting the account does not evade it either.
        let (got, response) = kit.call(Method::DELETE, "/api/v1/me", Some(&ann), json!({})).await;
        assert_eq!(got.as_u16(), 204, "{action:?}: {response}");
        let other = kit.fake.accounts.apply(&other, AccountOp::Read);
        let leads_to_her = other.is_ok_and(|other| other.alias_of == Some(id));
        assert_eq!(leads_to_her, status == 403, "{action:?}");
    }
}
