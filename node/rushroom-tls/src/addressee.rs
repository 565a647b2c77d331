//! Names the intended node in every call of a channel, so that another node at its address can refuse the call.
//!
//! The id is a product token in `user-agent`, such as `rushroom-to/3`. tonic sends that header with every call anyway,
//! and proxies do not route by it, unlike `:authority`. It guards against mistakes; only TLS authenticates a node.

use tonic::codegen::http::{HeaderMap, header::USER_AGENT};
use tonic::transport::Endpoint;

const PREFIX: &str = "rushroom-to/";

/// A copy of `endpoint` whose calls are for `node`, or for any node if that is `None`.
pub(super) fn addressed_to(node: Option<u64>, endpoint: &Endpoint) -> Endpoint {
    // The prefix and a number are always a valid header value.
    let addressed = node.and_then(|node| endpoint.clone().user_agent(format!("{PREFIX}{node}")).ok());
    addressed.unwrap_or_else(|| endpoint.clone())
}

/// The node that a call is for. Operators and nodes that dial a seed address name none.
pub fn intended_node(headers: &HeaderMap) -> Option<u64> {
    let mut products = headers.get(USER_AGENT)?.to_str().ok()?.split(' ');
    products.find_map(|product| product.strip_prefix(PREFIX))?.parse().ok()
}
