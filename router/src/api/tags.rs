//! The OpenAPI tags and their descriptions.
//!
//! Code generators name a class or module after each tag, so renaming one changes regenerated clients. An operation has
//! exactly one tag, because some generators emit it once for each, and the duplicates do not compile.

use serde_json::{Value, json};

/// The name and description of every tag.
#[rustfmt::skip]
const TAGS: &[(&str, &str)] = &[
    ("admin", "Cluster administration: the cluster map, leadership, versions and API tokens."),
    ("after_sale", "An order's messages, disputes and rating, and sellers' reputations."),
    ("auctions", "Create, run and read auctions, and place bids and pre-bids."),
    ("audit", "The audit log of staff actions."),
    ("backups", "Backup, restore and unsafe recovery of a shard."),
    ("balances", "Sellers' balances, the staff's holds and adjustments, monthly statements, and tax documents."),
    ("bidders", "Bidder approval, bidder levels, strikes and bans of guests."),
    ("chat", "An auction's chat messages and their moderation."),
    ("cluster", "The cluster's status and activity, and the nodes of a demo cluster."),
    ("consistency", "Check and repair the consistency of commerce records."),
    ("encoder", "The status of the encoder that publishes an auction's video."),
    ("export", "The export of all data of an account."),
    ("follows", "The sellers that the caller follows."),
    ("gateway", "Authorization of an ingest gateway's clients."),
    ("handles", "Users' unique handles."),
    ("hls", "Live video over HLS."),
    ("home", "The contents of the home page."),
    ("identities", "The sign-in identities that are linked to an account."),
    ("inbox", "The caller's activities and e-mail settings, and the lengths of the staff's queues."),
    ("item_media", "The images and videos of an auction's item."),
    ("me", "The caller's account, users' display names, and account administration."),
    ("media", "Live video over WebRTC: WHIP, WHEP and their sessions."),
    ("media_jobs", "The jobs that process uploaded images and videos."),
    ("notifications", "The caller's notifications."),
    ("orders", "Checkout, shipping, second-chance offers, the ledger and sales reports."),
    ("payments", "Saved cards, payout accounts, reconciliation and the card processor's webhook."),
    ("problems", "The catalog of error codes."),
    ("profiles", "The public profiles of sellers and of the site."),
    ("push", "Web Push subscriptions."),
    ("receipt", "The receipt of a sale."),
    ("recordings", "Recordings of an auction's video."),
    ("reports", "Abuse reports and their resolution."),
    ("search", "Search of auctions and shows, and the caller's history."),
    ("shows", "Shows, their lots, video and chat, and reminders of lots."),
    ("signin", "Guest sessions, sign-in with an identity provider, token refresh and signing keys."),
    ("site", "The site's settings, logo and documents, consent, and the approval of sellers."),
    ("snapshot", "A public snapshot of an auction, which a CDN may cache."),
    ("standing", "The caller's standing in an auction."),
    ("stream_key", "The keys with which an encoder publishes an auction's video."),
    ("uploads", "Resumable uploads of item images and videos (tus)."),
    ("user_directory", "Search of accounts, for staff."),
    ("watchlist", "The auctions that the caller watches, bid on or sells."),
    ("webhook_deliveries", "List and replay the webhook events that an endpoint has not accepted."),
];

/// Lists the tags.
pub(super) fn document(api: &mut Value) {
    let describe = |(name, description): &(&str, &str)| json!({"name": name, "description": description});
    api["tags"] = TAGS.iter().map(describe).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_operation_has_one_listed_tag_and_every_tag_is_used() {
        let api = crate::api::openapi::document();
        let mut used = BTreeSet::new();
        let paths = api["paths"].as_object().unwrap().values();
        for operation in paths.flat_map(|item| item.as_object().unwrap().values()) {
            let tags = operation["tags"].as_array().map(Vec::as_slice).unwrap_or_default();
            assert_eq!(tags.len(), 1, "the tags of {}", operation["operationId"]);
            used.insert(tags[0].as_str().unwrap());
        }
        let listed: BTreeSet<&str> = TAGS.iter().map(|(name, _)| *name).collect();
        let unmatched: Vec<_> = used.symmetric_difference(&listed).collect();
        assert!(unmatched.is_empty(), "unlisted or unused tags: {unmatched:?}");
    }
}
