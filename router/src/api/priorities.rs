//! The priority of each route under overload. A route that is not named here is a read if its method is safe, and
//! otherwise has the priority of a new listing.

use admission::Class;
use axum::http::{Method, Uri};

/// How long a request occupies its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    UntilResponse,
    /// Not at all. The request mostly waits, in a bounded queue of its own or for its client.
    Released,
    /// The handler finds an `Arc<Permit>` in the request's extensions, because most of its work follows the response.
    PassedOn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Priority {
    pub(super) class: Class,
    pub(super) slot: Slot,
    /// Whether a later step may still refuse it. That needs every effect of the handler to be a write to a shard.
    pub(super) is_sheddable: bool,
}

/// `None` exempts the request.
pub(super) fn priority_of(method: &Method, uri: &Uri) -> Option<Priority> {
    let route = uri.path();
    // A load balancer that saw a busy node fail its checks would move the load to the others, and fail them in turn.
    if method == Method::OPTIONS || matches!(route, "/healthz" | "/readyz" | "/metrics") {
        return None;
    }
    let path = route.strip_prefix("/api/v1").unwrap_or(route).trim_start_matches('/');
    let mut parts = path.split('/');
    let [area, id, action, rest] = [(); 4].map(|()| parts.next().unwrap_or(""));
    let is_export = path.ends_with(".csv") || path.ends_with(".xlsx") || path == "me/export" || action == "export";
    let class = match method.is_safe() {
        true if area == "ws" && uri.query() == Some("priority=bid") => Class::Bid,
        true if is_export => Class::Listing,
        true => class_of_read(area, id, action),
        false => class_of_write(area, id, action, rest),
    };
    let slot = match (area, id, rest) {
        ("ws", ..) => Slot::PassedOn,
        ("hls" | "uploads", ..) | ("admin", "shards", "backup" | "image" | "restore" | "unsafe-recover") => {
            Slot::Released
        }
        _ if class == Class::Bid && action == "bids" => Slot::Released,
        _ => Slot::UntilResponse,
    };
    let is_sheddable = match area {
        // A sign-in's code can be exchanged only once.
        "auth" => false,
        "auctions" | "shows" | "orders" if !matches!(action, "media" | "goods") => true,
        _ => method.is_safe(),
    };
    Some(Priority {
        class,
        slot,
        is_sheddable,
    })
}

fn class_of_read(area: &str, id: &str, action: &str) -> Class {
    match (area, id, action) {
        ("admin" | "cluster" | "staff" | "studio", ..) | ("auctions" | "shows", _, "encoder") => Class::Command,
        // The page that needs these was admitted, and would stay blank without them.
        ("assets" | "themes", ..) => Class::Order,
        ("orders", "", _) => Class::Read,
        ("orders" | "checkout", ..) | ("me", "wallet", _) | ("payments", _, "forms") => Class::Order,
        ("ws", ..) => Class::Join,
        _ => Class::Read,
    }
}

fn class_of_write(area: &str, id: &str, action: &str, rest: &str) -> Class {
    match (area, id, action, rest) {
        // A burst of bounces, or a file of 500 transfers, must not overtake bids.
        ("admin", "email" | "bank-files" | "bank-restore", ..) => Class::Listing,
        ("admin" | "whip" | "gateway", ..)
        | ("auctions", _, "start" | "pause" | "resume" | "extend" | "cancel", _)
        | ("sellers", _, "moderation", _)
        | ("shows", _, "next" | "end", _)
        | ("auctions" | "shows", _, "stream" | "stream-key" | "chat", _) => Class::Command,
        // A change to one lot or one bidder.
        ("shows", _, "lots", _) | ("auctions" | "shows", _, "bidders", _) if !rest.is_empty() => Class::Command,
        // A bidder whose token has expired cannot bid until it is refreshed.
        ("auctions", _, "bids" | "pre-bid" | "bidders", _) | ("auth", "refresh", ..) => Class::Bid,
        ("orders" | "payments", ..) | ("me", "wallet" | "guests", ..) => Class::Order,
        ("auth" | "whep" | "media", ..) | ("me", "consents", ..) => Class::Read,
        _ => Class::Listing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_have_the_documented_priorities() {
        let description: serde_json::Value = serde_json::from_str(&super::super::openapi()).unwrap();
        for (request, class) in [
            ("POST /api/v1/admin/changes", Class::Command),
            ("GET /api/v1/cluster/activity", Class::Command),
            ("POST /api/v1/auctions/{id}/pause", Class::Command),
            ("POST /api/v1/auctions/{id}/chat/moderation", Class::Command),
            ("POST /api/v1/shows/{id}/next", Class::Command),
            ("POST /api/v1/shows/{id}/lots/{lot}/skip", Class::Command),
            ("PUT /api/v1/shows/{id}/bidders/{who}", Class::Command),
            ("POST /whip/{id}", Class::Command),
            ("POST /api/v1/auctions/{id}/bids", Class::Bid),
            ("POST /api/v1/auth/refresh", Class::Bid),
            ("GET /api/v1/orders/{id}/quote", Class::Order),
            ("PUT /api/v1/orders/{id}/checkout", Class::Order),
            ("POST /api/v1/payments/stripe/webhook", Class::Order),
            ("POST /api/v1/auth/guest", Class::Read),
            ("POST /whep/{id}", Class::Read),
            ("GET /api/v1/search", Class::Read),
            ("GET /api/v1/orders", Class::Read),
            ("POST /api/v1/auctions", Class::Listing),
            ("POST /api/v1/shows/{id}/lots", Class::Listing),
            ("GET /api/v1/admin/orders.xlsx", Class::Listing),
        ] {
            let (method, route) = request.split_once(' ').unwrap();
            assert!(
                description["paths"][route][method.to_lowercase()].is_object(),
                "{request}"
            );
            let uri = route.replace(['{', '}'], "").parse().unwrap();
            let priority = priority_of(&method.parse().unwrap(), &uri);
            assert_eq!(priority.map(|priority| priority.class), Some(class), "{request}");
        }
    }
}
