//! Lists the charges that have succeeded or still can, with the lots that each is for. A restore needs them.
//!
//! Stripe's search can filter by metadata, but is eventually consistent, so this uses the list endpoints. Sessions come
//! first: a page that is paid before the caller has closed it is then among the PaymentIntents.

use crate::{
    api::{
        Endpoint, Result,
        objects::{Metadata, PaymentIntent, Session},
    },
    client::Client,
};
use auction::Id;
use commerce_types::{
    cards::{AttemptPage, ChargeAttempt, ChargedLot},
    platform::ListingPage,
};

const PAGE_SIZE: usize = 100;
/// The cursor of the first page of PaymentIntents. Every other cursor is an object's id.
const FIRST_INTENTS: &str = "intents";
/// A metadata value has at most 500 characters, so the lots are spread over numbered keys. An order's 100 lots need at
/// most 39 of the 50 keys.
const LOTS: &str = "rushroom_lots_";
const MAX_VALUE_LEN: usize = 500;

/// The metadata for a charge's lots: `auction:offer:buyer:price:shipping:base:commission`, separated by commas.
pub(crate) fn lot_tags(lots: &[ChargedLot]) -> Vec<(String, String)> {
    let entry = |lot: &ChargedLot| {
        let (price, fee, base) = (lot.price, lot.shipping_fee, u8::from(lot.has_base_fee));
        let (auction, offer, buyer, commission) = (&lot.auction, lot.offer, &lot.buyer, lot.commission_bps);
        format!("{auction}:{offer}:{buyer}:{price}:{fee}:{base}:{commission}")
    };
    let text = lots.iter().map(entry).collect::<Vec<_>>().join(",");
    // Ids are ASCII, so a chunk cannot split a character.
    let chunks = text.as_bytes().chunks(MAX_VALUE_LEN).map(String::from_utf8_lossy);
    let tags = chunks
        .enumerate()
        .map(|(at, chunk)| (format!("{LOTS}{at}"), chunk.into()));
    tags.collect()
}

/// `None` if the lots are missing, or have been edited in Stripe's Dashboard.
fn lots_of(metadata: &Metadata) -> Option<Vec<ChargedLot>> {
    let text: String = (0..).map_while(|at| metadata.get(&format!("{LOTS}{at}"))).collect();
    let parse = |entry: &str| {
        let mut fields = entry.split(':');
        Some(ChargedLot {
            auction: Id::parse(fields.next()?)?,
            offer: fields.next()?.parse().ok()?,
            buyer: Id::parse(fields.next()?)?,
            price: fields.next()?.parse().ok()?,
            shipping_fee: fields.next()?.parse().ok()?,
            has_base_fee: fields.next()? == "1",
            commission_bps: fields.next()?.parse().ok()?,
        })
    };
    text.split(',').map(parse).collect()
}

/// `None` unless the object is a charge of a Rushroom site.
fn attempt(client: &Client, id: &str, metadata: &Metadata, is_paid: bool) -> Option<ChargeAttempt> {
    Some(ChargeAttempt {
        payment: Client::payment_of_any_site(metadata)?,
        other_site: client.other_site_of(metadata),
        lots: lots_of(metadata).unwrap_or_default(),
        id: id.into(),
        is_paid,
    })
}

pub(crate) async fn page(client: &Client, since_ms: u64, cursor: Option<&str>) -> Result<AttemptPage> {
    let list = |endpoint| client.api.request(endpoint).param("created[gte]", since_ms / 1_000);
    if cursor.is_none_or(|cursor| cursor.starts_with("cs_")) {
        let ListingPage::<Session> { items, next } = list(Endpoint::ListSessions).page(PAGE_SIZE, cursor).await?;
        let open = items.iter().filter(|session| session.status.as_deref() == Some("open"));
        let attempts = open.filter_map(|session| attempt(client, &session.id, &session.metadata, false));
        return Ok(AttemptPage {
            attempts: attempts.collect(),
            next: next.or_else(|| Some(FIRST_INTENTS.into())),
        });
    }
    let after = cursor.filter(|cursor| *cursor != FIRST_INTENTS);
    let ListingPage::<PaymentIntent> { items, next } = list(Endpoint::ListIntents).page(PAGE_SIZE, after).await?;
    // In any other state, an intent needs a new payment method, which only its open page can give it.
    let attempts = items.iter().filter_map(|intent| match intent.status.as_str() {
        "succeeded" => attempt(client, &intent.id, &intent.metadata, true),
        "requires_confirmation" | "processing" => attempt(client, &intent.id, &intent.metadata, false),
        _ => None,
    });
    Ok(AttemptPage {
        attempts: attempts.collect(),
        next,
    })
}
