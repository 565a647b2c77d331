//! WHIP (RFC 9725) and WHEP endpoints. They authorize each request and pass it to an SFU.
//!
//! Only an auction's seller may publish. The seller may publish to and watch a draft, to test the camera, and others
//! may watch only once it is public. A closed auction allows neither.
//! A show's id addresses its stage, which anyone may watch until the show ends.
//!
//! A spectator who can play HLS is refused when the SFUs near capacity, which reserves the rest for bidders.

use super::{
    VideoState,
    broadcasts::Source,
    ice_session,
    ingest_report::{IngestReport, report_refused_key},
    reserve::Client,
    takeover::Admission,
};
use auction::{
    AuctionId, AuctionView, Reason, Rights,
    rules::phase::{Access, check_access},
};
use axum::{
    extract::{FromRef, FromRequestParts, Path, Query, Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use commerce_types::ids::RoomId;
use placement::NodeId;
use router_auctions::show_rules;
use router_auth::{
    Caller, TokenError, User, VerifiedToken,
    extract::{bearer, missing_token},
    invalid_token,
    visibility::authorize_read,
};
use router_core::{
    http::{
        AuctionPath, Peer, RenamedJson,
        extract::{body, has_content_type, query, trace_parent},
        problem::{Cause, EdgeCode, Problem, Problems},
    },
    metrics,
    ports::{Freshness, LayerLimit, MediaAnswer, MediaRefusal, PortError, Refusal},
    util::{ids::is_guest, time::wall_ms},
};
use std::{net::IpAddr, sync::Arc};
use tokio::sync::OwnedMutexGuard;
use tracing::{Instrument as _, field::Empty};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// A publisher to the auction in the path, authenticated by an access token, or by its stream key or gateway key.
pub(crate) struct Publisher {
    seller: User,
    source: Source,
    gateway_key: Option<VerifiedToken>,
}

impl<S: Send + Sync> FromRequestParts<S> for Publisher
where
    Arc<VideoState>: FromRef<S>,
{
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Publisher, Problem> {
        let AuctionPath(auction) = AuctionPath::from_request_parts(parts, state).await?;
        let state = Arc::<VideoState>::from_ref(state);
        let publisher = Publisher::authenticate(&state, auction.clone(), parts).await;
        if matches!(&publisher, Err(problem) if matches!(problem.status, 401 | 403)) {
            report_refused_key(&state, &auction).await;
        }
        publisher
    }
}

impl Publisher {
    async fn authenticate(state: &VideoState, auction: AuctionId, parts: &Parts) -> Result<Publisher, Problem> {
        let token = bearer(&parts.headers)?.ok_or_else(missing_token)?;
        let gateway_key = state.tokens.verify_gateway_key(&state.signer, &auction, token);
        if gateway_key != Err(TokenError::Signature) {
            let key = gateway_key.map_err(invalid_token)?;
            let seller = state.authorizer.confirm_gateway_key(key.clone()).await?;
            return Publisher::confirmed(seller, Source::Gateway(key.expires_at_ms), Some(key));
        }
        let (token, scope) = state.tokens.verify_publisher(token).map_err(invalid_token)?;
        if scope.as_ref().is_some_and(|scope| *scope != auction) {
            return Err(Problem::reason(Reason::Auth).with_detail("this stream key is for another auction"));
        }
        let key = Source::Whip(token.expires_at_ms);
        match scope {
            Some(_) => Publisher::confirmed(state.authorizer.confirm_gateway_key(token).await?, key, None),
            None => Publisher::confirmed(state.authorizer.confirm_signed_in(token).await?, Source::Unnamed, None),
        }
    }

    fn confirmed(
        seller: Option<User>,
        source: Source,
        gateway_key: Option<VerifiedToken>,
    ) -> Result<Publisher, Problem> {
        let seller = seller.ok_or_else(|| invalid_token(TokenError::Denied))?;
        Ok(Publisher {
            seller,
            source,
            gateway_key,
        })
    }

    /// All sellers share a gateway's address, so its offers are limited per seller instead.
    fn check_rate(&self, state: &VideoState, peer: IpAddr) -> Result<(), Problem> {
        let Some(mut key) = self.gateway_key.clone() else {
            return state.limits.check_offer(peer);
        };
        // A quota belongs to a seller and an expiry. With a fixed expiry, further keys buy no further offers, and
        // offers take nothing from the quota of a key's polls.
        key.expires_at_ms = u64::MAX;
        state.limits.check_gateway_key(&key)
    }
}

/// Checks that the caller may watch or publish.
pub fn authorize(view: &AuctionView, user: Option<&User>, action: Access) -> Result<(), Problem> {
    let owner = user.filter(|user| user.id == view.definition.seller);
    let access = match RoomId::of(&view.id) {
        RoomId::Auction(_) if owner.is_none() => action,
        RoomId::Auction(_) | RoomId::Show(_) => Access::Publish,
    };
    check_access(view.phase, access).map_err(Problem::reason)?;
    if action == Access::Publish {
        authorize_seller(view, user)?;
    }
    Ok(())
}

pub(super) fn authorize_seller(view: &AuctionView, user: Option<&User>) -> Result<(), Problem> {
    if !user.is_some_and(|user| user.id == view.definition.seller && user.rights.has(Rights::SELLER)) {
        return Err(Problem::reason(Reason::Auth).with_detail("only the auction's seller publishes"));
    }
    Ok(())
}

/// The query of an offer.
#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct OfferQuery {
    /// The client's media region. An SFU there is preferred if it has room. The default is the edge's region.
    region: Option<String>,
}

/// The part of an offer's query that only publishers send.
#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct PublisherQuery {
    /// A random number that the client chooses when the seller goes live, and repeats when it reconnects. Once the
    /// broadcast has been replaced or stopped, its offers get `replaced`. Ignored with a stream key.
    broadcast: Option<u32>,
    /// The time since the seller went live. Send it with every offer of a broadcast but the first.
    age_ms: Option<u64>,
}

/// Whether an offer is to publish or to watch.
#[derive(Clone, Copy)]
enum Purpose {
    Publish(Source),
    Watch,
}

/// A protocol that a viewer can play instead of WebRTC.
#[derive(serde::Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
enum Fallback {
    Hls,
}

/// The part of an offer's query that only viewers send.
#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct ViewerQuery {
    /// Marks a spectator who can play HLS, and who gets `busy` when the SFUs near capacity. Bidders omit it.
    #[param(inline)]
    fallback: Option<Fallback>,
    /// Marks a spectator for whom HLS does not work, and who gets `busy` once half of the bidders' reserve is in use.
    spectator: Option<bool>,
}

/// Handles a WHIP or WHEP offer, given the result of its rate limit. Starts a trace, or continues the caller's.
async fn offer(
    state: &VideoState,
    auction: &AuctionId,
    user: Option<&User>,
    peer: IpAddr,
    quota: Result<(), Problem>,
    (purpose, request): (Purpose, Request),
) -> Result<Response, Problem> {
    let span = match purpose {
        Purpose::Publish(_) => tracing::info_span!("edge.whip", %auction, outcome = Empty),
        Purpose::Watch => tracing::info_span!("edge.whep", %auction, outcome = Empty),
    };
    if let Some(parent) = trace_parent(request.headers()) {
        // Fails only if no tracing layer is installed, and then there is no trace to continue.
        let _ = span.set_parent(parent);
    }
    let negotiation = negotiate(state, auction, user, peer, (purpose, request));
    let response = match quota {
        Ok(()) => negotiation.instrument(span.clone()).await,
        Err(limited) => Err(limited),
    };
    span.record(
        "outcome",
        response.as_ref().err().map_or("accepted", |problem| problem.code),
    );
    response
}

/// Authorizes the offer, and passes it to an SFU.
async fn negotiate(
    state: &VideoState,
    auction: &AuctionId,
    user: Option<&User>,
    peer: IpAddr,
    (purpose, request): (Purpose, Request),
) -> Result<Response, Problem> {
    let uri = request.uri().clone();
    let OfferQuery { region } = query(Query::try_from_uri(&uri))?;
    let sdp = text(state, request, "application/sdp").await?;
    let tag = ice_session::tag(&sdp);
    let streams = &state.streams;
    let result = if let Purpose::Publish(source) = purpose {
        let PublisherQuery { broadcast, age_ms } = query(Query::try_from_uri(&uri))?;
        let check = |view: &AuctionView| authorize(view, user, Access::Publish);
        let view = authorize_read(&state.routes, auction, Freshness::AtLeast(0), check).await?;
        show_rules::check_stream(&state.commerce, &state.options, &view).await?;
        let (source, age_ms) = match (source, broadcast) {
            (Source::Unnamed, Some(number)) => (Source::Studio(number), age_ms),
            _ => (source, None),
        };
        let admission = Admission::check(state, &view, source, age_ms).await?;
        let answer = streams.publish(auction, region.as_deref(), sdp).await;
        if let Ok(answer) = &answer {
            admission.commit(state, auction, &answer.session).await?;
        }
        IngestReport::of_offer(&answer).store(&**streams, auction).await;
        answer
    } else {
        let ViewerQuery { fallback, spectator } = query(Query::try_from_uri(&uri))?;
        let check = |view: &AuctionView| authorize(view, user, Access::Watch);
        let view = state.rooms.authorize_shared(auction, check).await?;
        let origin = view.stream.as_ref().map(|(node, _)| NodeId(*node));
        let is_seller = user.is_some_and(|user| user.id == view.definition.seller);
        let mut reserved = None;
        if !is_seller && !streams.has_spare_capacity(region.as_deref()) {
            let can_play_hls = fallback.is_some() && origin.is_some();
            let is_spectator = fallback.is_some() || spectator == Some(true);
            let must_yield = can_play_hls || (is_spectator && !streams.can_lend_reserve(region.as_deref()));
            reserved = enter_reserve(state, user, peer, must_yield).await?;
        }
        let answer = streams.watch(auction, origin, region.as_deref(), sdp).await;
        if let (Ok(answer), Some(mut sessions)) = (&answer, reserved) {
            sessions.push(answer.session.clone());
        }
        answer
    };
    let who = user.map_or("anyone", |user| user.id.as_str());
    let links = state.ice_servers.load().links(who, wall_ms() / 1_000);
    let mut response = answer(result.map_err(to_problem)?, links);
    response.headers_mut().extend(tag.map(|tag| (header::ETAG, tag)));
    Ok(response)
}

/// Decides whether a viewer may use the reserve. Returns their sessions in it, unless their address is exempt.
async fn enter_reserve(
    state: &VideoState,
    user: Option<&User>,
    peer: IpAddr,
    must_yield: bool,
) -> Result<Option<OwnedMutexGuard<Vec<String>>>, Problem> {
    let refusal = || {
        metrics::hls_overflow();
        Problem {
            retry_after_s: Some(1),
            cause: Some(Cause::ReservedForBidders),
            ..Problem::edge(EdgeCode::Busy).with_detail("the remaining capacity is reserved for bidders; play HLS")
        }
    };
    if must_yield {
        return Err(refusal());
    }
    let Some(address) = state.limits.rate_limit_key(peer) else {
        return Ok(None);
    };
    let account = user.filter(|user| !is_guest(&user.id));
    let client = account.map_or(Client::Address(address), |user| Client::Account(user.id.clone()));
    let is_open = |session: String| async move {
        let probe = state.streams.patch(&session, ice_session::probe_fragment("none")).await;
        matches!(probe, Ok(_) | Err(PortError::Refused(_)))
    };
    state
        .reserve
        .claim(&client, is_open)
        .await
        .map(Some)
        .ok_or_else(refusal)
}

/// Reads a non-empty, size-limited text body of the given content type.
async fn text(state: &VideoState, request: Request, kind: &str) -> Result<String, Problem> {
    if !has_content_type(request.headers(), kind) {
        return Err(Problem::edge(EdgeCode::Unsupported).with_detail(format!("send {kind}")));
    }
    let bytes = body(request, state.options.sdp_max).await?;
    let read = String::from_utf8(bytes.into()).ok().filter(|t| !t.trim().is_empty());
    read.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_detail("the body must be non-empty UTF-8 text"))
}

fn answer(answer: MediaAnswer, links: Vec<String>) -> Response {
    let location = format!("/media/{}", answer.session);
    let headers = [
        (header::LOCATION, location),
        (header::CONTENT_TYPE, "application/sdp".to_owned()),
    ];
    let mut response = (StatusCode::CREATED, headers, answer.sdp).into_response();
    for link in links {
        if let Ok(mut link) = HeaderValue::try_from(link) {
            // It contains a TURN credential.
            link.set_sensitive(true);
            response.headers_mut().append(header::LINK, link);
        }
    }
    response
}

pub(super) fn to_problem(error: PortError) -> Problem {
    match error {
        PortError::NotFound => Problem::reason(Reason::NotFound),
        PortError::Refused(Refusal::Reason(reason)) => Problem::reason(reason),
        PortError::Refused(ref refusal @ Refusal::Media { kind, .. }) => {
            let code = match kind {
                MediaRefusal::BadRequest => EdgeCode::BadRequest,
                MediaRefusal::TooLarge => EdgeCode::TooLarge,
                MediaRefusal::Unsupported => EdgeCode::Unsupported,
                MediaRefusal::Busy => EdgeCode::Busy,
                MediaRefusal::Unavailable => EdgeCode::Unavailable,
            };
            Problem {
                retry_after_s: matches!(code, EdgeCode::Busy | EdgeCode::Unavailable).then_some(1),
                ..Problem::edge(code).with_detail(refusal.to_string())
            }
        }
        PortError::Unreachable(_) | PortError::NotLeader { .. } | PortError::Refused(Refusal::Overloaded) => Problem {
            retry_after_s: Some(1),
            ..Problem::edge(EdgeCode::Unavailable)
        },
        PortError::Refused(refusal) => Problem::edge(EdgeCode::BadRequest).with_detail(refusal.to_string()),
    }
}

/// Publish the seller's stream (WHIP).
///
/// A new broadcast or stream key replaces the current one, whose offers then get 409 `replaced`.
#[utoipa::path(post, path = "/whip/{id}", tag = "media", params(("id" = String, Path), OfferQuery, PublisherQuery),
    request_body(content = String, content_type = "application/sdp"),
    responses((status = 201, body = String, content_type = "application/sdp"), Problems<401, 403, 409, 415>))]
pub(crate) async fn publish(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    publisher: Publisher,
    Peer(peer): Peer,
    request: Request,
) -> Result<Response, Problem> {
    let quota = publisher.check_rate(&state, peer);
    let seller = Some(&publisher.seller);
    let purpose = Purpose::Publish(publisher.source);
    offer(&state, &auction, seller, peer, quota, (purpose, request)).await
}

/// Watch a stream (WHEP).
///
/// Returns 503 with `Retry-After` if all SFUs are full. Through one edge, an account may hold three sessions of the
/// bidders' reserve, and the other viewers at one address eight. The seller is exempt from the reserve.
#[utoipa::path(post, path = "/whep/{id}", tag = "media", params(("id" = String, Path), OfferQuery, ViewerQuery),
    request_body(content = String, content_type = "application/sdp"),
    responses((status = 201, body = String, content_type = "application/sdp"), Problems<409, 415, 503>))]
pub(crate) async fn watch(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
    Peer(peer): Peer,
    request: Request,
) -> Result<Response, Problem> {
    let quota = state.limits.check_offer(peer);
    offer(&state, &auction, user.as_ref(), peer, quota, (Purpose::Watch, request)).await
}

/// Check the WHIP endpoint. It has no representation (RFC 9725, section 4.1).
#[utoipa::path(get, path = "/whip/{id}", tag = "media", params(("id" = String, Path)), responses((status = 204)))]
pub(crate) async fn get_whip(_: AuctionPath) -> StatusCode {
    StatusCode::NO_CONTENT
}

/// Check the WHEP endpoint. It has no representation.
#[utoipa::path(get, path = "/whep/{id}", tag = "media", params(("id" = String, Path)), responses((status = 204)))]
pub(crate) async fn get_whep(_: AuctionPath) -> StatusCode {
    StatusCode::NO_CONTENT
}

/// Check a session URL. It has no representation, and the response does not reveal whether the session exists.
#[utoipa::path(get, path = "/media/{session}", tag = "media",
    params(("session" = String, Path)), responses((status = 204)))]
pub(crate) async fn get_session() -> StatusCode {
    StatusCode::NO_CONTENT
}

/// Responds to an `OPTIONS` request that is not a CORS preflight.
pub(crate) async fn options() -> StatusCode {
    StatusCode::OK
}

/// The `Accept-Post` header for any `OPTIONS` request to an endpoint, preflights included (RFC 9725, section 4.2).
pub fn accept_post(request: &Request) -> Option<(HeaderName, HeaderValue)> {
    let is_endpoint = |prefix: &&str| request.uri().path().starts_with(prefix);
    let applies = request.method() == Method::OPTIONS && ["/whip/", "/whep/"].iter().any(is_endpoint);
    applies.then(|| {
        (
            HeaderName::from_static("accept-post"),
            HeaderValue::from_static("application/sdp"),
        )
    })
}

/// Validates a session id, which is also the credential for its session. A malformed id is a 404.
fn session(text: &str) -> Result<&str, Problem> {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || b == b'-';
    let fits = (1..=128).contains(&text.len()) && text.bytes().all(plain);
    if fits {
        Ok(text)
    } else {
        Err(Problem::reason(Reason::NotFound))
    }
}

/// Trickle ICE candidates or restart ICE, for the ICE session that `If-Match` names.
#[utoipa::path(patch, path = "/media/{session}", tag = "media",
    params(("session" = String, Path), ("If-Match" = String, Header)),
    request_body(content = String, content_type = "application/trickle-ice-sdpfrag"),
    responses((status = 200, body = String), (status = 204), Problems<404, 412, 428>))]
pub(crate) async fn patch(
    State(state): State<Arc<VideoState>>,
    Path(id): Path<String>,
    request: Request,
) -> Result<Response, Problem> {
    const KIND: &str = "application/trickle-ice-sdpfrag";
    let condition = request.headers().get(header::IF_MATCH).cloned();
    let mut fragment = text(&state, request, KIND).await?;
    let (session, streams) = (session(&id)?, &state.streams);
    if let Some(name) = ice_session::required_ufrag(condition.as_ref())? {
        match streams.patch(session, ice_session::probe_fragment(&name)).await {
            Ok(_) => fragment = ice_session::without_restart(fragment, &name),
            Err(PortError::Refused(_)) => return Err(ice_session::stale_session()),
            Err(error) => return Err(to_problem(error)),
        }
    }
    let tag = ice_session::tag(&fragment);
    let Some(answer) = streams.patch(session, fragment).await.map_err(to_problem)? else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    let mut response = ([(header::CONTENT_TYPE, KIND)], answer).into_response();
    response.headers_mut().extend(tag.map(|tag| (header::ETAG, tag)));
    Ok(response)
}

/// An upper bound on the simulcast layer. Without either field, the viewer gets the best layer that the connection can
/// carry.
#[derive(serde::Deserialize, utoipa::ToSchema)]
pub(crate) struct LayerChoice {
    /// The display height in device pixels. Selects the smallest layer that is at least this high.
    #[schema(maximum = 65_535)]
    max_height: Option<u16>,
    /// A layer's RID. Mutually exclusive with `max_height`.
    name: Option<String>,
}

/// Select a simulcast layer.
#[utoipa::path(put, path = "/media/{session}/layer", tag = "media",
    params(("session" = String, Path)), request_body = LayerChoice,
    responses((status = 204), Problems<400, 404>))]
pub(crate) async fn select_layer(
    State(state): State<Arc<VideoState>>,
    Path(id): Path<String>,
    RenamedJson(request): RenamedJson<LayerChoice>,
) -> Result<StatusCode, Problem> {
    let choice = match (request.max_height, request.name) {
        (None, None) => LayerLimit::Best,
        (Some(height), None) => LayerLimit::MaxHeight(height),
        (None, Some(name)) => LayerLimit::Layer(name),
        (Some(_), Some(_)) => {
            return Err(Problem::edge(EdgeCode::BadRequest).with_detail("max_height or name, not both"));
        }
    };
    let streams = &state.streams;
    streams.select_layer(session(&id)?, choice).await.map_err(to_problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// End a media session.
#[utoipa::path(delete, path = "/media/{session}", tag = "media", params(("session" = String, Path)),
    responses((status = 200), Problems<404>))]
pub(crate) async fn end(State(state): State<Arc<VideoState>>, Path(id): Path<String>) -> Result<StatusCode, Problem> {
    state.streams.end(session(&id)?).await.map_err(to_problem)?;
    Ok(StatusCode::OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sfu_errors_map_to_problems() {
        // SFU error | status | code
        let table = [
            ("busy: this node is full: viewers", 503, "busy"),
            ("unavailable: media is unavailable: it stops", 503, "unavailable"),
            ("too_large: the SDP is longer than 9 bytes", 413, "too_large"),
            ("bad_request: the SDP can't be used: no ICE", 400, "bad_request"),
            ("not an offer", 400, "bad_request"),
        ];
        for (why, status, code) in table {
            let problem = to_problem(PortError::Refused(Refusal::decode(why)));
            assert_eq!((problem.status, problem.code), (status, code), "{why}");
        }
    }
}
