//! All that an account holds, to take along: who somebody is here, which auctions have to do with them, what they sold, bought, bid and said.
//!
//! However much that is, nothing is left out: lists are read page by page while the file is sent, as fast as it is taken. If one can't be read,
//! the answer breaks off, and what came until then is no JSON.

use super::profile;
use crate::{
    edge::State,
    history::{
        self,
        records::{OwnLineBody, SoldBody},
    },
    http::{Signed, problem::Problem},
    ports::Freshness,
    routing::GiveUp,
    search::{handlers::away, scatter_gather::Lists},
};
use auction::{
    EventKind, Id,
    people::{Lot, Person, Ties, Wish},
};
use axum::{
    body::{Body, Bytes},
    extract::State as FromState,
    http::header,
    response::IntoResponse,
};
use futures_util::{StreamExt, stream};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeSet, io, mem, sync::Arc};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use utoipa::ToSchema;

/// Rows of a list that are read at a time.
const PAGE: u32 = 100;
/// Events of an auction that are looked through at a time.
const EVENTS: usize = 500;

/// An account with all that belongs to it.
#[derive(ToSchema)]
#[schema(as = AccountExport)]
#[expect(dead_code, reason = "a description: `File` writes it piece by piece")]
pub(crate) struct ExportBody {
    #[serde(flatten)]
    account: profile::AccountBody,
    auctions: Vec<TieBody>,
    /// The newest first.
    orders: Vec<SoldBody>,
    /// Auction by auction, in each as they came.
    bids: Vec<BidBody>,
    /// Their lines in chats, the newest first.
    said: Vec<OwnLineBody>,
}

/// An auction that has to do with somebody. What happened in it: `GET /api/v1/auctions/{id}/events`.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountTie)]
pub(crate) struct TieBody {
    auction: String,
    /// Unix ms.
    since_ms: u64,
    watching: bool,
    bids: bool,
    sells: bool,
}

impl TieBody {
    fn of(auction: &Id, lot: Lot) -> TieBody {
        TieBody {
            auction: auction.into(),
            since_ms: lot.since_ms,
            watching: lot.ties.any(Ties::WATCHES),
            bids: lot.ties.any(Ties::BIDS),
            sells: lot.ties.any(Ties::SELLS),
        }
    }
}

/// A bid of somebody's own.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountBid)]
pub(crate) struct BidBody {
    auction: String,
    /// Its event there.
    seq: u64,
    /// Unix ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
    /// Minor units. Of a maximum: the price that it made.
    amount: u64,
    /// That maximum, once the auction is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<u64>,
}

/// All that the account holds, as a file.
#[utoipa::path(get, path = "/api/v1/me/export",
    responses((status = 200, body = ExportBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 503, body = Problem)))]
pub(crate) async fn export(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
) -> Result<impl IntoResponse, Problem> {
    let person = profile::ask(&state, &user, Wish::Look).await?;
    let (out, mut pieces) = mpsc::channel(1);
    tokio::spawn(write(state, person, out));
    // What fails before the first piece is a problem like any other.
    let first = pieces.recv().await.transpose()?;
    let rest = ReceiverStream::new(pieces).map(|piece| piece.map_err(|why| io::Error::other(why.code)));
    let whole = stream::iter(first.map(Ok)).chain(rest);
    let attachment = "attachment; filename=\"rushroom-account.json\"";
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::CONTENT_DISPOSITION, attachment),
    ];
    Ok((headers, Body::from_stream(whole)))
}

/// Sends the file, for as long as somebody takes it.
async fn write(state: Arc<State>, person: Arc<Person>, out: mpsc::Sender<Result<Bytes, Problem>>) {
    let mut file = File {
        state,
        person,
        out: out.clone(),
        text: String::new(),
        between: "",
    };
    let written = tokio::select! {
        written = file.write() => written,
        () = out.closed() => return,
    };
    if let Err(why) = written {
        // Whoever has gone meanwhile needs no reason.
        let _ = out.send(Err(why)).await;
    }
}

/// The file while it is written.
struct File {
    state: Arc<State>,
    person: Arc<Person>,
    out: mpsc::Sender<Result<Bytes, Problem>>,
    /// What isn't sent yet.
    text: String,
    /// What stands before the next row of a list.
    between: &'static str,
}

impl File {
    async fn write(&mut self) -> Result<(), Problem> {
        let account = profile::AccountBody::from(&*self.person);
        let account = serde_json::to_string(&account).unwrap_or_default();
        self.text.push_str(account.strip_suffix('}').unwrap_or_default());
        let who = self.person.id.clone();
        let bid_on = self.auctions().await?;
        self.notes("orders", &format!("orders/{who}"), SoldBody::is_of).await?;
        self.begin("bids");
        for auction in bid_on {
            self.bids(&auction).await?;
        }
        self.text.push(']');
        self.notes::<OwnLineBody>("said", &format!("said/{who}"), |_, _| true)
            .await?;
        self.text.push('}');
        self.send().await;
        Ok(())
    }

    fn begin(&mut self, list: &str) {
        self.text.push_str(&format!(",\"{list}\":["));
        self.between = "";
    }

    fn row(&mut self, row: &impl Serialize) {
        self.text.push_str(mem::replace(&mut self.between, ","));
        self.text.push_str(&serde_json::to_string(row).unwrap_or_default());
    }

    async fn send(&mut self) {
        if !self.text.is_empty() {
            let text = mem::take(&mut self.text);
            // If nobody takes it any more, nobody waits for the rest.
            let _ = self.out.send(Ok(text.into())).await;
        }
    }

    /// Auctions that the account remembers, and older ones that the archive has; in which of them somebody bid.
    async fn auctions(&mut self) -> Result<BTreeSet<Id>, Problem> {
        let (state, person) = (self.state.clone(), self.person.clone());
        self.begin("auctions");
        let mut bid_on = BTreeSet::new();
        for (id, lot) in &person.lots {
            self.row(&TieBody::of(id, *lot));
            if lot.ties.any(Ties::BIDS) {
                bid_on.insert(id.clone());
            }
        }
        for (kind, ties) in [("seller", Ties::SELLS), ("bidder", Ties::BIDS)] {
            let (list, mut lists, mut after) = ([format!("{kind}/{}", person.id)], Lists::of(&state)?, None);
            loop {
                let piece = lists.piece(&list, after.as_ref(), PAGE as usize).await?;
                if !lists.missing.is_empty() {
                    return Err(away());
                }
                for row in piece.rows {
                    let Some(id) = Id::parse(&row.auction) else { continue };
                    let since_ms = row.at_ms;
                    if !person.lots.contains_key(&id) {
                        self.row(&TieBody::of(&id, Lot { ties, since_ms }));
                    }
                    if ties == Ties::BIDS {
                        bid_on.insert(id);
                    }
                }
                self.send().await;
                after = piece.next;
                if after.is_none() {
                    break;
                }
            }
        }
        self.text.push(']');
        Ok(bid_on)
    }

    /// A list of notes: those that are the account's own by now.
    async fn notes<T: Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
        list: &str,
        is_of: fn(&T, &Id) -> bool,
    ) -> Result<(), Problem> {
        let person = self.person.clone();
        self.begin(name);
        let mut next: Option<String> = None;
        loop {
            let (rows, more) =
                history::handlers::page::<T>(&self.state, list, Some(PAGE), next.as_deref(), true).await?;
            rows.iter()
                .filter(|row| is_of(row, &person.id))
                .for_each(|row| self.row(row));
            self.send().await;
            next = more;
            if next.is_none() {
                break;
            }
        }
        self.text.push(']');
        Ok(())
    }

    /// What they bid in an auction.
    async fn bids(&mut self, auction: &Id) -> Result<(), Problem> {
        let state = self.state.clone();
        let view = match state.routes.read(auction, Freshness::AtLeast(0)).await {
            // Nobody has its record any more.
            Err(GiveUp::NotFound | GiveUp::Lost) => return Ok(()),
            read => read?,
        };
        let (mut seen, mut epoch_ms) = (0, None);
        while seen < view.seq {
            // Whoever looks at lists has their turn, too.
            let turn = state.gatherings.acquire().await.ok();
            let events = state.routes.events(auction, seen, EVENTS, view.seq).await?;
            drop(turn);
            for event in &events {
                let amount = match &event.kind {
                    EventKind::Bid { amount, .. } => *amount,
                    EventKind::Raise { .. } => event.price,
                    EventKind::Open(_) => {
                        epoch_ms = event.at_ms.map(|at_ms| at_ms.saturating_sub(event.ct.0));
                        continue;
                    }
                    EventKind::Held { dms } => {
                        epoch_ms = epoch_ms.map(|epoch_ms| epoch_ms + dms);
                        continue;
                    }
                    _ => continue,
                };
                if event.actor.as_ref() != Some(&self.person.id) {
                    continue;
                }
                let max = view.maxima.iter().find(|maximum| maximum.seq == event.seq);
                self.row(&BidBody {
                    auction: auction.into(),
                    seq: event.seq,
                    at_ms: epoch_ms.map(|epoch_ms| epoch_ms + event.ct.0),
                    amount,
                    max: max.map(|maximum| maximum.amount),
                });
            }
            self.send().await;
            seen = events.last().map_or(u64::MAX, |event| event.seq);
        }
        Ok(())
    }
}
