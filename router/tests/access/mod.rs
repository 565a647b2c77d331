//! Authorization: the rule of every operation, and the effect of a demotion, a ban or an erasure.

mod demotion;
mod erasure;
pub(crate) mod fixture;
mod matrix;
mod revocation;
mod rules;

use auction::{Id, Rights};
use marketplace::account::AccountOp;
use router_testkit::{
    fake::accounts::sign_in,
    harness::{TestEdge, TestUser},
};

/// Stores an account with these rights and no ban, and issues a token that claims them. The id has the form that
/// sign-in gives it.
pub(crate) fn account(edge: &TestEdge, name: &str, rights: Rights) -> TestUser {
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let id = Id::parse(&format!("m-{}", hex::encode(&digest.as_ref()[..16]))).unwrap();
    let user = edge.user_with(id.as_str(), name, rights);
    // The ban is lifted first, because it would refuse the sign-in. The account may not exist yet.
    let _ = edge.fake.accounts.apply(&id, AccountOp::Ban { reason: None });
    change(edge, &user, sign_in(name));
    change(edge, &user, AccountOp::SetRights { rights });
    user
}

/// Changes an account in its shard, as a request to another edge would.
fn change(edge: &TestEdge, user: &TestUser, command: AccountOp) {
    edge.fake
        .accounts
        .apply(&Id::parse(&user.id).unwrap(), command)
        .unwrap();
}

fn ban() -> AccountOp {
    AccountOp::Ban {
        reason: Some("fraud".into()),
    }
}
