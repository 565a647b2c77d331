//! The form in which a feature crate declares its routes. A handler's `#[utoipa::path]` annotation holds its method and
//! path, and its one entry in a [`RouteTable`] both mounts it and puts it in the OpenAPI description.
//!
//! A table needs no application state, so `rushroom openapi` builds it without a node. Each `routes!` names one
//! handler: given several with different paths, utoipa-axum would mount all of them at every one of those paths.

use axum::{Router, routing::MethodRouter};
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

/// Routes, grouped by the middleware that they need.
#[derive(Default)]
pub struct RouteGroups<R> {
    /// Routes that work without the cluster map.
    pub unsharded: R,
    /// Routes that address an auction or an account. They need the cluster map to find its shard.
    pub sharded: R,
    /// Backup and restore routes, which are exempt from the request timeout.
    pub backups: R,
    /// Upload routes, which are exempt from the request timeout.
    pub uploads: R,
    /// HLS routes, which hold requests and have their own timeout.
    pub hls: R,
}

/// Described routes whose handlers take the state `S`.
pub type RouteTable<S> = RouteGroups<OpenApiRouter<S>>;

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    /// Adds every operation, and the schemas that it uses, to `description`.
    pub fn describe(self, description: &mut utoipa::openapi::OpenApi) {
        let RouteGroups {
            unsharded,
            sharded,
            backups,
            uploads,
            hls,
        } = self;
        for group in [unsharded, sharded, backups, uploads, hls] {
            description.merge(group.into_openapi());
        }
    }

    /// Gives the handlers their state, which erases its type.
    pub fn with_state(self, state: &S) -> RouteGroups<Router> {
        let bind = |group: OpenApiRouter<S>| Router::from(group).with_state(state.clone());
        RouteGroups {
            unsharded: bind(self.unsharded),
            sharded: bind(self.sharded),
            backups: bind(self.backups),
            uploads: bind(self.uploads),
            hls: bind(self.hls),
        }
    }
}

impl RouteGroups<Router> {
    /// Adds each of `other`'s groups to the same group of this one.
    #[must_use]
    pub fn merge(self, other: RouteGroups<Router>) -> RouteGroups<Router> {
        RouteGroups {
            unsharded: self.unsharded.merge(other.unsharded),
            sharded: self.sharded.merge(other.sharded),
            backups: self.backups.merge(other.backups),
            uploads: self.uploads.merge(other.uploads),
            hls: self.hls.merge(other.hls),
        }
    }
}

/// Mounts each route at its path.
pub fn mount<S: Clone + Send + Sync + 'static>(list: Vec<UtoipaMethodRouter<S>>) -> OpenApiRouter<S> {
    list.into_iter().fold(OpenApiRouter::default(), OpenApiRouter::routes)
}

/// Adds a protocol's `OPTIONS` handler at a route's path. It is not an operation of the description.
pub fn with_options<S: Clone + Send + Sync + 'static>(
    (schemas, described, methods): UtoipaMethodRouter<S>,
    handler: MethodRouter<S>,
) -> UtoipaMethodRouter<S> {
    (schemas, described, methods.merge(handler))
}
