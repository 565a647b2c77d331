//! Formats an error with its sources, which `Display` omits.

use std::{error::Error, iter};

/// For example, `error sending request: client error (Connect): tcp connect error: Connection refused`.
pub fn error_chain(error: &(dyn Error + 'static)) -> String {
    let chain = iter::successors(Some(error), |&error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
