//! A seller's balance shows the signed amount that the ledger has, and no erasure is allowed unless it is zero.

use super::ledger::Books;
use crate::world::{State, World};
use auction::Id;
use commerce::{
    Commerce,
    orders::{balances::ReadBalance, debts::CheckSettled, model::Order},
};
use std::sync::Arc;

/// What the nodes have reported about a seller at the end of a run.
pub(crate) struct ReportedBalance {
    seller: Id,
    net: i128,
    is_erasable: bool,
}

/// Asks the nodes about each seller. The cluster must be idle.
pub(crate) async fn read_balances(world: &World) {
    let sellers = Vec::from_iter(world.state().of_kind("ledger_balance").map(|own| own.partition.clone()));
    for seller in sellers {
        let read = |commerce: Arc<Commerce>| {
            let seller = seller.clone();
            async move {
                let balance = commerce.call(&ReadBalance(seller.clone())).await?;
                let is_erasable = commerce.call(&CheckSettled(seller.clone())).await.is_ok();
                let net = balance.currencies.values().map(|own| own.net()).sum();
                Ok(ReportedBalance {
                    seller,
                    net,
                    is_erasable,
                })
            }
        };
        let reported = world.until_answered(read).await.unwrap();
        world.state().reported_balances.push(reported);
    }
}

pub(super) fn check(state: &State, _: &[Order], found: &mut Vec<String>) {
    let books = Books::stored(state);
    for reported in &state.reported_balances {
        let seller = &reported.seller;
        // `Closure` reports money that is still in escrow.
        if books.of(seller, "escrow") != 0 {
            continue;
        }
        let owed = i128::from(books.of(seller, "debt") + books.of(seller, "commission_owed"));
        if reported.net != owed {
            found.push(format!("the balance of {seller} shows {}, not {owed}", reported.net));
        }
        if reported.is_erasable && owed != 0 {
            found.push(format!("{seller} can be erased with a balance of {owed}"));
        }
    }
}
