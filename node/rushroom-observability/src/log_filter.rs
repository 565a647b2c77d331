//! Parses the operator's log filter, and keeps it working for modules that have moved since a release.
//!
//! A log target is a module path, and an `EnvFilter` directive selects every target that starts with its own.

use tracing_subscriber::filter::{EnvFilter, ParseError};

/// A released path, and a path under which its code logs now.
#[rustfmt::skip]
const MOVED_MODULES: &[(&str, &str)] = &[
    ("commerce_orders::migration::cut", "commerce_orders::restores::cut"),
    ("commerce_settlement", "commerce_orders"),
    ("router_orders::orders::legacy::settlement", "commerce_orders::migration::payouts"),
    ("router_orders::orders::legacy::webhooks", "commerce_orders::migration::webhooks"),
    ("router_services::account_store", "router_users::account_store"),
    ("router_services::audit", "router_audit"),
    ("router_services::chat", "router_ephemeral::chat"),
    ("router_services::history", "router_history"),
    ("router_services::push", "router_outbound::push"),
    ("router_services::redis_state", "router_ephemeral::redis_state"),
    ("router_services::revocations", "router_users::revocations"),
    ("router_services::vetting", "router_users::vetting"),
    ("router_services::webhooks", "commerce_orders::migration::webhooks"),
    ("router_services::webhooks::sender", "router_outbound::webhook_sender"),
    ("router_socket::live_updates::alerts", "router_site::social::alerts"),
    ("router_socket::live_updates::room_topics", "router_orders::topics::terms"),
    ("router_socket::live_updates::source", "router_watch::shard_topic"),
];

pub(crate) fn parse(filter: &str) -> Result<EnvFilter, ParseError> {
    // Of two directives with one target, the later wins. So the aliases of longer targets follow those of shorter ones,
    // and the operator's own directives come last.
    let mut released: Vec<&str> = filter.split(',').map(str::trim).collect();
    released.sort_by_key(|directive| target_of(directive).len());
    let mut directives: Vec<String> = released.into_iter().flat_map(aliases).collect();
    directives.push(filter.to_owned());
    EnvFilter::try_new(directives.join(","))
}

fn target_of(directive: &str) -> &str {
    directive.split(['[', '=']).next().unwrap_or(directive)
}

/// The directive again for each moved module that it selected in a release, and no longer does.
fn aliases(directive: &str) -> impl Iterator<Item = String> {
    let target = target_of(directive);
    MOVED_MODULES.iter().filter_map(move |(old, new)| {
        if let Some(rest) = directive.strip_prefix(old) {
            return Some(format!("{new}{rest}"));
        }
        let has_left_target = old.starts_with(target) && !new.starts_with(target);
        has_left_target.then(|| directive.replacen(target, new, 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::Level;
    use tracing_subscriber::{Registry, layer::SubscriberExt as _};

    #[test]
    fn a_released_filter_selects_the_modules_that_moved() {
        let table = [
            ("info", [false, false]),
            ("info,router=debug", [true, true]),
            ("info,router_services=debug", [true, true]),
            ("router_services", [true, true]),
            ("info,router_services::chat=debug", [true, false]),
            ("info,router_services::audit::log=debug", [false, true]),
            ("router_services::ch=warn,router_services=debug", [false, true]),
            ("router=debug,router_services=off", [false, false]),
            ("router_audit=warn,router_services=debug", [true, false]),
        ];
        for (filter, expected) in table {
            let subscriber = Registry::default().with(parse(filter).unwrap());
            let enabled = tracing::subscriber::with_default(subscriber, || {
                [
                    tracing::enabled!(target: "router_ephemeral::chat", Level::DEBUG),
                    tracing::enabled!(target: "router_audit::log", Level::DEBUG),
                ]
            });
            assert_eq!(enabled, expected, "{filter}");
        }
    }
}
