//! The OpenAPI description of an operation's error responses.

use std::collections::BTreeMap;
use utoipa::{
    IntoResponses,
    openapi::{Content, Ref, RefOr, Response},
};

/// In `responses(…)` of a `#[utoipa::path]`, the statuses with which the operation returns a `Problem`:
/// `Problems<401, 403, 404>`. An annotation for each status would compile its own copy of the builder code.
#[rustfmt::skip]
pub struct Problems<
    const A: u16, const B: u16 = 0, const C: u16 = 0, const D: u16 = 0, const E: u16 = 0,
    const F: u16 = 0, const G: u16 = 0, const H: u16 = 0, const I: u16 = 0, const J: u16 = 0,
>;

#[rustfmt::skip]
impl<
    const A: u16, const B: u16, const C: u16, const D: u16, const E: u16,
    const F: u16, const G: u16, const H: u16, const I: u16, const J: u16,
> IntoResponses for Problems<A, B, C, D, E, F, G, H, I, J> {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        describe(&[A, B, C, D, E, F, G, H, I, J])
    }
}

fn describe(statuses: &[u16]) -> BTreeMap<String, RefOr<Response>> {
    let mut response = Response::default();
    let content = Content::new(Some(Ref::from_schema_name("Problem")));
    response
        .content
        .insert("application/problem+json".into(), content.into());
    let mut responses = BTreeMap::new();
    for status in statuses.iter().filter(|status| **status != 0) {
        responses.insert(status.to_string(), response.clone().into());
    }
    responses
}
