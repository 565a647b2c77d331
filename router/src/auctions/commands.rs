//! What changes an auction: each call is one command, submitted until there is a verdict.

use crate::{
    accounts::guest::base32,
    auth::User,
    dto::{Amount, AuctionBody, RushBody, SoftCloseBody, VerdictBody},
    edge::State,
    http::{
        AuctionPath, Json, Key, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
};
use auction::{
    Action, AuctionId, Command, Currency, Definition, Id, Reason, Reserve, Rights, Stamp, Terms, TimeRule, Verdict,
    money::{MONEY_MAX, Money},
    people::Ties,
    terms::{Rush, SoftClose},
};
use axum::{
    extract::State as FromState,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// An auction as its seller writes it.
#[derive(Deserialize, ToSchema)]
#[schema(as = NewAuction)]
pub(crate) struct AuctionInput {
    /// Made by the server if missing.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    id: Option<String>,
    /// One line.
    #[schema(
        min_length = 1,
        max_length = 120,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
    )]
    title: String,
    #[serde(default)]
    #[schema(max_length = 4000, pattern = r"^[^\x00-\x08\x0b-\x1f\x7f-\x9f]*$")]
    description: String,
    /// ISO 4217.
    #[schema(pattern = "^[A-Z]{3}$")]
    currency: String,
    #[schema(value_type = u64, maximum = 1_000_000_000_000_000_u64)]
    start_price: Amount,
    /// `[from, step]` rows, the first from 0. Default: one row, about 1 % of the start price.
    #[schema(value_type = Option<Vec<(u64, u64)>>, min_items = 1, max_items = 32)]
    increments: Option<Vec<(Amount, Amount)>>,
    #[schema(value_type = Option<u64>, maximum = 1_000_000_000_000_000_u64)]
    reserve: Option<Amount>,
    /// One second to thirty days.
    #[schema(minimum = 1_000, maximum = 2_592_000_000_u64)]
    duration_ms: u64,
    rush: Option<RushBody>,
    soft_close: Option<SoftCloseBody>,
    #[serde(default)]
    guests: bool,
    #[serde(default)]
    pause_without_stream: bool,
    /// Whoever names as much has the item at once, at this price: at least the start price and the reserve.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 1_000_000_000_000_000_u64)]
    buy_now: Option<Amount>,
    /// Only whom the seller has let in may bid.
    #[serde(default)]
    approval: bool,
    /// An earlier auction of the same item and seller, which this one repeats.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    again_of: Option<String>,
}

/// The same, for a version that the seller saw.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AuctionEdit {
    /// Missing: `If-Match` names it.
    version: Option<u32>,
    #[serde(flatten)]
    auction: AuctionInput,
}

fn money(amount: Amount) -> Result<Money, Problem> {
    match amount {
        Amount::Is(amount) => Ok(amount),
        Amount::TooBig => Err(Problem::reason(Reason::TooBig)),
    }
}

/// A reserve under a salt of its own, so that its published seal gives nothing away (`auction::bound`).
fn sealed(amount: Amount) -> Result<Reserve, Problem> {
    let (amount, salt) = (money(amount)?, rand::random());
    Ok(Reserve { amount, salt })
}

impl AuctionInput {
    /// As a definition. Only what can't be expressed is refused here; the rules' bounds are the core's.
    fn definition(self, seller: &User) -> Result<Definition, Problem> {
        let wrong = |what: &str| Problem::reason(Reason::Invalid).because(what);
        let start_price = money(self.start_price)?;
        let increments = match self.increments {
            Some(rows) => rows
                .into_iter()
                .map(|(from, step)| Ok((money(from)?, money(step)?)))
                .collect::<Result<_, Problem>>()?,
            None => vec![(0, step_for(start_price))],
        };
        Ok(Definition {
            seller: seller.id.clone(),
            title: self.title,
            description: self.description,
            terms: Terms {
                currency: Currency::parse(&self.currency).ok_or_else(|| wrong("currency: three letters, ISO 4217"))?,
                start_price,
                increments,
                reserve: self.reserve.map(sealed).transpose()?,
                duration_ms: self.duration_ms,
                time: TimeRule {
                    rush: self.rush.map(|r| Rush {
                        cut_ppm_max: r.cut_ppm_max,
                        cut_per_raise_ppm: r.cut_per_raise_ppm,
                        floor_ms: r.floor_ms,
                    }),
                    soft_close: self.soft_close.map(|s| SoftClose {
                        window_ms: s.window_ms,
                        reset_to_ms: s.reset_to_ms,
                        extensions_max: s.extensions_max,
                    }),
                },
                guests: self.guests,
                pause_without_stream: self.pause_without_stream,
                buy_now: self.buy_now.map(money).transpose()?,
                approval: self.approval,
            },
            again_of: match self.again_of {
                Some(text) => Some(Id::parse(&text).ok_or_else(|| wrong("again_of: an id"))?),
                None => None,
            },
        })
    }
}

/// About 1 % of a price, rounded down to 1, 2 or 5 and zeros; at least 1.
fn step_for(price: Money) -> Money {
    let percent = (price / 100).max(1);
    let power = 10u64.pow(percent.ilog10());
    [5, 2, 1]
        .into_iter()
        .map(|n| n * power)
        .find(|step| *step <= percent)
        .unwrap_or(1)
}

/// What a seller wrote, as a definition. It repeats nobody else's auction; one that can't be read right now is taken for their own.
async fn defined(state: &State, input: AuctionInput, user: &User) -> Result<Box<Definition>, Problem> {
    let definition = input.definition(user)?;
    if let Some(earlier) = &definition.again_of
        && let Ok(view) = state.routes.read(earlier, Freshness::AtLeast(0)).await
        && view.definition.seller != user.id
    {
        return Err(Problem::reason(Reason::Invalid).because("again_of: one of your own"));
    }
    Ok(Box::new(definition))
}

/// Submits an action; a refusal is a problem.
pub(crate) async fn act(
    state: &Arc<State>,
    user: &User,
    auction: AuctionId,
    key: Key,
    action: Action,
) -> Result<Verdict, Problem> {
    state.limit_command(user)?;
    // A call without a key gets one, so that our own retries can't act twice.
    let id = key
        .0
        .or_else(|| Id::parse(&format!("edge-{}", base32(rand::random(), 12))));
    let verdict = state
        .submit(Command {
            auction,
            actor: user.actor(),
            id,
            first_sent: None,
            action,
        })
        .await?;
    if verdict.outcome.is_err() {
        Err(Problem::from(&verdict))
    } else {
        Ok(verdict)
    }
}

/// The auction as it is now, after a command. The command was accepted: what fails here is no refusal of it, and asking
/// again with the same key shows the auction.
async fn shown(state: &Arc<State>, auction: &AuctionId, verdict: &Verdict) -> Result<AuctionBody, Problem> {
    // Before it is live a version has no number: then only the leader knows the newest.
    let fresh = if verdict.seq > 0 {
        Freshness::AtLeast(verdict.seq)
    } else {
        Freshness::Linear
    };
    let read = state.routes.read(auction, fresh).await;
    let view = read.map_err(|_| Problem::edge(EdgeCode::Timeout))?;
    let shard = state.routes.shard_of(auction);
    Ok(AuctionBody::of(
        &view,
        shard.0,
        state.ports.shards.clock(shard).map(|c| c.now),
    ))
}

async fn act_and_show(
    state: Arc<State>,
    user: User,
    auction: AuctionId,
    key: Key,
    action: Action,
) -> Result<axum::Json<AuctionBody>, Problem> {
    let what = user.rights.has(Rights::OPERATOR).then(|| deed(&action)).flatten();
    let verdict = act(&state, &user, auction.clone(), key, action).await?;
    let shown = shown(&state, &auction, &verdict).await;
    let is_own = shown.as_ref().is_ok_and(|shown| shown.seller == user.id.as_str());
    if let Some((what, why)) = what.filter(|_| !is_own) {
        state.deed(&user, &format!("{what} {auction}"), why.as_deref());
    }
    shown.map(axum::Json)
}

/// What operators may do to others' auctions, for the audit.
fn deed(action: &Action) -> Option<(&'static str, Option<String>)> {
    Some(match action {
        Action::Pause { .. } => ("stop", None),
        Action::Resume => ("resume", None),
        Action::Extend { .. } => ("extend", None),
        Action::Cancel { reason } => ("call off", Some(reason.clone())),
        _ => return None,
    })
}

/// Who may no longer sell begins nothing. What goes on stays theirs, to be stopped and called off.
fn sells(user: &User) -> Result<(), Problem> {
    let may = user.rights.has(Rights::SELLER) || user.rights.has(Rights::OPERATOR);
    let refused = || Problem::reason(Reason::Auth).because("only sellers start auctions");
    may.then_some(()).ok_or_else(refused)
}

/// A new draft.
#[utoipa::path(post, path = "/api/v1/auctions", request_body = AuctionInput,
    responses((status = 201, body = AuctionBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn create(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    key: Key,
    Json(input): Json<AuctionInput>,
) -> Result<Response, Problem> {
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).because("only sellers create auctions"));
    }
    let auction = match &input.id {
        Some(text) => Id::parse(text),
        None => Id::parse(&new_id(&user, &key)),
    };
    let auction = auction.ok_or_else(|| Problem::reason(Reason::Invalid).because("id: 1 to 64 of A-Z a-z 0-9 _ -"))?;
    let definition = defined(&state, input, &user).await?;
    let verdict = act(&state, &user, auction.clone(), key, Action::Create(definition)).await?;
    state.tie(&user.id, &auction, Ties::SELLS);
    let body = shown(&state, &auction, &verdict).await?;
    let location = format!("/api/v1/auctions/{auction}");
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], axum::Json(body)).into_response())
}

/// Ten letters and digits. From the key if there is one: the same call again must name the same auction.
fn new_id(user: &User, Key(key): &Key) -> String {
    let bits = match key {
        None => rand::random(),
        Some(key) => {
            let text = format!("auction of {} {}", user.id, key);
            let digest = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
            digest
                .as_ref()
                .iter()
                .take(8)
                .fold(0u64, |all, byte| all << 8 | u64::from(*byte))
        }
    };
    base32(bits, 10)
}

/// Another definition, before it is live.
#[utoipa::path(put, path = "/api/v1/auctions/{id}", request_body = AuctionEdit,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem),
        (status = 412, body = Problem), (status = 428, body = Problem)))]
pub(crate) async fn edit(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    headers: HeaderMap,
    Json(edit): Json<AuctionEdit>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    let unnamed = || Problem {
        status: StatusCode::PRECONDITION_REQUIRED.as_u16(),
        ..Problem::edge(EdgeCode::BadRequest).because("say which version you saw: If-Match, or version")
    };
    let tag = seen(&headers);
    let action = Action::Edit {
        version: tag.or(edit.version).ok_or_else(unnamed)?,
        definition: defined(&state, edit.auction, &user).await?,
    };
    let edited = act_and_show(state, user, auction, key, action).await;
    edited.map_err(|problem| unmatched(tag, problem))
}

/// The version of a definition that `If-Match` names.
fn seen(headers: &HeaderMap) -> Option<u32> {
    let tag = headers.get(header::IF_MATCH)?.to_str().ok()?;
    tag.trim_matches('"').split('.').next()?.parse().ok()
}

/// Who named a version by `If-Match` is told in the words of HTTP that there is a newer one.
fn unmatched(tag: Option<u32>, problem: Problem) -> Problem {
    if tag.is_none() || problem.code != Reason::Stale.code() {
        return problem;
    }
    let status = StatusCode::PRECONDITION_FAILED.as_u16();
    Problem { status, ..problem }
}

/// Forgets a draft, with its pictures and films. 404: there is none, or not any more.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}", params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 409, body = Problem), (status = 412, body = Problem)))]
pub(crate) async fn forget(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    headers: HeaderMap,
) -> Result<StatusCode, Problem> {
    // A tag that is none of ours matches nothing: there is no version 0.
    let named = headers.get(header::IF_MATCH).is_some_and(|tag| tag.as_bytes() != b"*");
    let version = seen(&headers).or(named.then_some(0));
    let deleted = act(&state, &user, auction.clone(), key, Action::Delete { version }).await;
    deleted.map_err(|problem| unmatched(version, problem))?;
    // Whoever looks at the list next is its seller.
    *state.listed.lock().await = None;
    // What is left of it names its seller, also to who asks again because the first answer was lost.
    let left = state.routes.find(&auction, Freshness::AtLeast(0)).await;
    let seller = left.map_err(|_| Problem::edge(EdgeCode::Timeout))?.definition.seller;
    if seller != user.id {
        state.deed(&user, &format!("delete {auction}"), None);
    }
    state.untie(seller, auction);
    Ok(StatusCode::NO_CONTENT)
}

/// The end of the year 9999, unix ms. Everybody's front page shows a start, and browsers throw on a number that is no date.
const START_MAX_MS: u64 = 253_402_300_799_999;

/// When it starts by itself.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ScheduleInput {
    /// Unix ms.
    #[schema(maximum = 253402300799999_u64)]
    start_at_ms: u64,
}

/// To start by itself.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/schedule", params(("id" = String, Path)), request_body = ScheduleInput,
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn schedule(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    Json(input): Json<ScheduleInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    sells(&user)?;
    if input.start_at_ms > START_MAX_MS {
        return Err(Problem::reason(Reason::Invalid).because("start_at_ms: unix ms, before the year 10000"));
    }
    act_and_show(
        state,
        user,
        auction,
        key,
        Action::Schedule {
            start_wall_ms: input.start_at_ms,
        },
    )
    .await
}

/// Go live now.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/start", params(("id" = String, Path)),
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn start(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
) -> Result<axum::Json<AuctionBody>, Problem> {
    sells(&user)?;
    act_and_show(state, user, auction, key, Action::Start { schedule_version: None }).await
}

/// End a pause.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/resume", params(("id" = String, Path)),
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn resume(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
) -> Result<axum::Json<AuctionBody>, Problem> {
    act_and_show(state, user, auction, key, Action::Resume).await
}

/// For how long.
#[derive(Deserialize, ToSchema)]
pub(crate) struct PauseInput {
    /// Until resumed if missing.
    #[schema(minimum = 1_000, maximum = 86_400_000)]
    for_ms: Option<u64>,
}

/// Stop the countdown.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/pause", params(("id" = String, Path)), request_body = PauseInput,
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn pause(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    Json(input): Json<PauseInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    act_and_show(state, user, auction, key, Action::Pause { for_ms: input.for_ms }).await
}

/// How much time.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ExtendInput {
    /// At most a day.
    #[schema(minimum = 1, maximum = 86_400_000)]
    ms: u64,
}

/// Give more time.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/extend", params(("id" = String, Path)), request_body = ExtendInput,
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn extend(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    Json(input): Json<ExtendInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    act_and_show(state, user, auction, key, Action::Extend { ms: input.ms }).await
}

/// Why.
#[derive(Deserialize, ToSchema)]
pub(crate) struct CancelInput {
    /// Shown to bidders.
    #[schema(max_length = 300, pattern = r"^[^\x00-\x1f\x7f-\x9f]*$")]
    reason: String,
}

/// Call it off.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/cancel", params(("id" = String, Path)), request_body = CancelInput,
    responses((status = 200, body = AuctionBody), (status = 401, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn cancel(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    Json(input): Json<CancelInput>,
) -> Result<axum::Json<AuctionBody>, Problem> {
    act_and_show(state, user, auction, key, Action::Cancel { reason: input.reason }).await
}

/// How much.
#[derive(Deserialize, ToSchema)]
pub(crate) struct BidInput {
    /// Minor units.
    #[schema(value_type = u64, maximum = 1_000_000_000_000_000_u64)]
    amount: Amount,
    /// A stamp of the auction's clock that was told (`now`) no later than this key was first sent; the same whenever it is
    /// sent again. A key that was sent ten minutes ago is then refused (`expired`) unless its verdict is known.
    sent: Option<u64>,
    /// The amount is a maximum, which nobody sees: as much of it is bid as it takes to lead, now and whenever somebody bids more.
    #[serde(default)]
    max: bool,
}

/// A bid. The same key asks for the same bid's verdict.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/bids", request_body = BidInput,
    params(("id" = String, Path), ("Idempotency-Key" = String, Header)),
    responses((status = 200, body = VerdictBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem),
        (status = 429, body = Problem), (status = 504, body = Problem)))]
pub(crate) async fn bid(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    Key(key): Key,
    headers: HeaderMap,
    Json(input): Json<BidInput>,
) -> Result<axum::Json<VerdictBody>, Problem> {
    let missing = || Problem::edge(EdgeCode::BadRequest).because("Idempotency-Key is required");
    let id = Some(key.ok_or_else(missing)?);
    let amount = money(input.amount)?;
    debug_assert!(amount <= MONEY_MAX);
    state.limit_bid(&user)?;
    let command = Command {
        auction,
        actor: user.actor(),
        id,
        first_sent: input.sent.map(Stamp),
        action: if input.max {
            crate::edge::max_bid(amount)
        } else {
            Action::Bid { amount }
        },
    };
    let verdict = match state.settled(&command) {
        Some(verdict) => verdict,
        None => state.bid(command, parent(&headers)).await?,
    };
    if verdict.outcome.is_err() {
        Err(Problem::from(&verdict))
    } else {
        Ok(axum::Json((&verdict).into()))
    }
}

/// The trace that the caller is in (W3C `traceparent`), if a propagator is installed.
fn parent(headers: &HeaderMap) -> Option<opentelemetry::Context> {
    struct Carrier<'a>(&'a HeaderMap);
    impl opentelemetry::propagation::Extractor for Carrier<'_> {
        fn get(&self, key: &str) -> Option<&str> {
            self.0.get(key)?.to_str().ok()
        }
        fn keys(&self) -> Vec<&str> {
            self.0.keys().map(|k| k.as_str()).collect()
        }
    }
    headers
        .contains_key("traceparent")
        .then(|| opentelemetry::global::get_text_map_propagator(|propagator| propagator.extract(&Carrier(headers))))
}

/// Whether an auction that is sound but for one value, at a place as in `/rush/floor_ms`, may be created.
#[cfg(test)]
pub(crate) fn bounds(place: &str, value: serde_json::Value) -> Result<(), String> {
    let mut body = serde_json::json!({
        "title": "t", "description": "", "increments": [[0, 1]],
        "currency": "KRW", "start_price": 1, "duration_ms": 60_000, "reserve": 1, "buy_now": 1_000_000_000_000_000_u64,
        "rush": {"cut_ppm_max": 1, "cut_per_raise_ppm": 1, "floor_ms": 3_000},
        "soft_close": {"window_ms": 1_000, "reset_to_ms": 3_600_000, "extensions_max": 1},
    });
    if place == "/buy_now" {
        body["reserve"] = serde_json::Value::Null;
    }
    *body.pointer_mut(place).ok_or("no such place")? = value;
    let input: AuctionInput = serde_json::from_value(body).map_err(|error| error.to_string())?;
    let seller = User {
        id: Id::parse("sel").ok_or("id")?,
        name: String::new(),
        rights: Rights::SELLER,
        expires_at_ms: 0,
    };
    let definition = input.definition(&seller).map_err(|problem| problem.code.to_owned())?;
    definition.validate().map_err(|wrong| wrong.field.to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    #[test]
    fn a_default_step_is_about_one_percent() {
        let table = [
            (0, 1),
            (99, 1),
            (100, 1),
            (1_000, 10),
            (5_500, 50),
            (10_000, 100),
            (39_999, 200),
            (123_456, 1_000),
        ];
        for (price, step) in table {
            assert_eq!(step_for(price), step, "{price}");
        }
        assert_eq!(step_for(MONEY_MAX), MONEY_MAX / 100);
    }
}
