//! The operator's settings. These types have no `Debug`, so that a secret cannot reach a log.

/// Whether a key moves real money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A sandbox.
    Test,
    /// Real money.
    Live,
}

impl Mode {
    /// The mode of a secret (`sk_`) or restricted (`rk_`) key. `None` for anything else, such as a publishable key.
    #[must_use]
    pub fn of_key(key: &str) -> Option<Mode> {
        let (mode, token) = key.strip_prefix("sk_").or(key.strip_prefix("rk_"))?.split_once('_')?;
        let is_token = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        match mode {
            "test" if is_token => Some(Mode::Test),
            "live" if is_token => Some(Mode::Live),
            _ => None,
        }
    }
}

/// The secrets, which can be replaced while a node runs.
#[derive(Clone)]
pub struct Secrets {
    /// The secret or restricted API key.
    pub api_key: String,
    /// The signing secrets of the webhook endpoints. A webhook may be signed with any of them.
    pub webhook_secrets: Vec<String>,
}

/// How to reach Stripe, and how Stripe's pages return to the site.
#[derive(Clone)]
pub struct Settings {
    /// The API's base URL, without a path.
    pub url: String,
    /// The secrets.
    pub secrets: Secrets,
    /// The site's public base URL, without a path.
    pub public_url: String,
    /// Marks this site's objects, so that several sites can share a Stripe account.
    pub site: String,
    /// The currencies that lots may use. If empty, those in which the account settles.
    pub currencies: Vec<String>,
    /// The countries in which sellers can be paid. If empty, those to which Stripe transfers from the account's country.
    pub payout_countries: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_secret_and_restricted_keys_have_a_mode() {
        assert_eq!(["sk_test_a", "rk_test_a_b"].map(Mode::of_key), [Some(Mode::Test); 2]);
        assert_eq!(["sk_live_a", "rk_live_test_a"].map(Mode::of_key), [Some(Mode::Live); 2]);
        for key in [
            "",
            "pk_test_a",
            "sk_test_",
            "sk_a",
            "sk_org_a",
            "sk_test_a b",
            "sk_test_é",
            "whsec_a",
        ] {
            assert_eq!(Mode::of_key(key), None, "{key}");
        }
    }
}
