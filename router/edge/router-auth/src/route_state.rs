//! The state of a feature crate's routes.
//!
//! A handler is compiled in the crate that mounts it, for that crate's state type. Each feature crate therefore mounts
//! its own handlers, and hands out routers whose state type is erased. An edit then recompiles one crate's handlers, at
//! that crate's optimisation level.

use crate::Authorizer;
use router_core::http::extract::ExtractorConfig;
use std::sync::Arc;

/// What the extractors of every route need.
#[derive(Clone)]
pub struct ExtractorState {
    /// Authenticates callers.
    pub authorizer: Arc<Authorizer>,
    /// The trusted proxies and the limit on a body's size.
    pub config: ExtractorConfig,
}

/// Declares a struct with the states of a crate's features, and the private `RouteState` from which its handlers extract
/// `State<Arc<T>>` for each of them. `routes` names the function that returns the crate's `RouteTable<RouteState>`.
#[macro_export]
macro_rules! feature_routes {
    ($(#[$attribute:meta])* pub struct $name:ident { $($field:ident: $state:ty,)+ } routes = $table:ident;) => {
        $(#[$attribute])*
        pub struct $name {
            $(#[doc = concat!("A shared `", stringify!($state), "`.")] pub $field: std::sync::Arc<$state>,)+
        }

        impl $name {
            /// The routes, ready to serve.
            #[must_use]
            pub fn bind(
                self,
                extractors: &$crate::route_state::ExtractorState,
            ) -> router_core::http::route_table::RouteGroups<axum::Router> {
                $table().with_state(&RouteState(std::sync::Arc::new((extractors.clone(), self))))
            }

            /// Adds the routes' operations to an OpenAPI description.
            pub fn describe(description: &mut utoipa::openapi::OpenApi) {
                $table().describe(description);
            }
        }

        #[derive(Clone)]
        struct RouteState(std::sync::Arc<($crate::route_state::ExtractorState, $name)>);

        // The extractors borrow what they need, so they cost no clone.
        impl AsRef<$crate::Authorizer> for RouteState {
            fn as_ref(&self) -> &$crate::Authorizer {
                &self.0.0.authorizer
            }
        }

        impl AsRef<router_core::http::extract::ExtractorConfig> for RouteState {
            fn as_ref(&self) -> &router_core::http::extract::ExtractorConfig {
                &self.0.0.config
            }
        }

        $(impl axum::extract::FromRef<RouteState> for std::sync::Arc<$state> {
            fn from_ref(state: &RouteState) -> Self {
                state.0.1.$field.clone()
            }
        })+
    };
}
