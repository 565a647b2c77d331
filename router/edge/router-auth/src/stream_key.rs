//! Stream keys: JWTs that allow an encoder to publish to one auction and nothing else.
//!
//! An encoder keeps its credential in its settings, where a seller's access token would expose all of the seller's
//! rights. A stream key has its own audience, so access token verification rejects it.
//!
//! A JWT can exceed the 512 bytes of an SRT stream ID, and hardware encoders' fields are shorter still. RTMP and SRT
//! encoders therefore get a gateway key with the same rights: `SELLER.EXPIRY.UNTIL.HMAC`, signed for one auction.
//!
//! An encoder cannot fetch a new key, so both kinds last as long as their auction accepts a stream. Their expiry only
//! dates them for revocation. `UNTIL` is a constant.

use super::{TokenError, Tokens, User, VerifiedToken, signer::Signer};
use auction::{AuctionId, Id, Rights};
use router_core::util::time::wall_ms;

pub(super) const AUDIENCE: &str = "rushroom-publish";
/// The longest time from a key's issue to its expiry.
const MAX_LIFETIME_MS: u64 = 12 * 3_600_000;
/// The `UNTIL` of every gateway key, in the year 2286. A signed key with another one is invalid.
const NEVER_MS: u64 = 9_999_999_999_999;

fn gateway_purpose(auction: &AuctionId) -> String {
    format!("gateway key {auction}")
}

/// Issues a gateway key, which consists of `[A-Za-z0-9._-]`.
pub fn gateway_key(signer: &Signer, seller: &Id, auction: &AuctionId, expires_ms: u64) -> String {
    signer.sign(&gateway_purpose(auction), &format!("{seller}.{expires_ms}.{NEVER_MS}"))
}

impl Tokens {
    pub(super) fn key_lifetime_ms(&self) -> u64 {
        self.ttl_ms.min(MAX_LIFETIME_MS)
    }

    /// Verifies a gateway key. Any other text, including another auction's key, fails with `Signature`, and a banned
    /// guest's key with `Denied`. `Authorizer::confirm_gateway_key` checks an account's bans and sessions.
    pub fn verify_gateway_key(
        &self,
        signer: &Signer,
        auction: &AuctionId,
        key: &str,
    ) -> Result<VerifiedToken, TokenError> {
        let signed = signer.verify(&gateway_purpose(auction), key);
        let text = signed.ok_or(TokenError::Signature)?.text;
        let fields = text.strip_suffix(&format!(".{NEVER_MS}"));
        let (seller, expiry) = fields
            .and_then(|text| text.split_once('.'))
            .ok_or(TokenError::Malformed)?;
        let token = VerifiedToken {
            id: Id::parse(seller).ok_or(TokenError::Malformed)?,
            name: String::new(),
            claimed: Rights::SELLER,
            standing: 0,
            ships_to: None,
            expires_at_ms: expiry.parse().map_err(|_| TokenError::Malformed)?,
        };
        if self.revocations.is_banned(&token.id) {
            return Err(TokenError::Denied);
        }
        Ok(token)
    }

    /// Issues a stream key and returns it with its expiry in Unix milliseconds. `None` only if signing fails.
    pub fn mint_stream_key(&self, seller: &User, auction: &AuctionId) -> Option<(String, u64)> {
        let publisher = VerifiedToken {
            id: seller.id.clone(),
            name: seller.name.clone(),
            claimed: Rights::SELLER,
            standing: 0,
            ships_to: None,
            expires_at_ms: wall_ms() + self.key_lifetime_ms(),
        };
        let token = self.sign(&publisher, AUDIENCE, Some(auction))?;
        Some((token, publisher.expires_at_ms))
    }

    /// Verifies a stream key or an access token. Returns the token and, for a stream key, its auction.
    pub fn verify_publisher(&self, token: &str) -> Result<(VerifiedToken, Option<AuctionId>), TokenError> {
        let mut claims = self.ring.load().claims(token)?;
        let scope = match claims.auction.take() {
            Some(auction) => Some(Id::parse(&auction).ok_or(TokenError::Malformed)?),
            // A stream key without an auction must not grant access to all of them.
            None if claims.aud == AUDIENCE => return Err(TokenError::Malformed),
            None => None,
        };
        let user = claims.user()?;
        if self.revocations.contains(&user.id, user.expires_at_ms) {
            return Err(TokenError::Denied);
        }
        Ok((user, scope))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use router_core::options::{Options, Secret};

    #[test]
    fn a_guest_token_outlasts_the_payment_window_and_a_stream_keys_expiry_is_near() {
        let tokens = Tokens::new(&Options::default());
        let id = |text| Id::parse(text).unwrap();
        let (_, guest) = tokens.mint(&id("ann"), "Ann", Rights::SELLER).unwrap();
        let (_, key_expiry_ms) = tokens
            .mint_stream_key(&User::for_test(id("ann"), Rights::SELLER), &id("tea"))
            .unwrap();
        assert!(guest.expires_at_ms > wall_ms() + 29 * 86_400_000);
        assert!(key_expiry_ms <= wall_ms() + 12 * 3_600_000);
    }

    #[test]
    fn a_gateway_key_is_valid_for_one_auction_until_its_guest_is_banned() {
        let options = Options::default();
        let (tokens, signer) = (Tokens::new(&options), Signer::new(&options));
        let [ann, tea, cup] = ["ann", "tea", "cup"].map(|text| Id::parse(text).unwrap());
        let verify = |auction: &Id, key: &str| tokens.verify_gateway_key(&signer, auction, key);
        let expires_ms = wall_ms() + 3_600_000;
        let key = gateway_key(&signer, &ann, &tea, expires_ms);
        let token = verify(&tea, &key).unwrap();
        assert_eq!((&token.id, token.claimed), (&ann, Rights::SELLER));
        assert_eq!(verify(&cup, &key), Err(TokenError::Signature));
        assert_eq!(verify(&tea, &key.replacen("ann", "bob", 1)), Err(TokenError::Signature));
        assert!(tokens.verify(&key).is_err(), "it is no access token");
        tokens.set_banned_guests(vec![ann]);
        assert_eq!(verify(&tea, &key), Err(TokenError::Denied));
    }

    #[test]
    fn a_key_outlasts_its_expiry() {
        let options = Options::default();
        let (tokens, signer) = (Tokens::new(&options), Signer::new(&options));
        let [ann, tea] = ["ann", "tea"].map(|text| Id::parse(text).unwrap());
        let verify = |key: &str| tokens.verify_gateway_key(&signer, &tea, key);
        let past_ms = wall_ms() - 1_000;
        let token = verify(&gateway_key(&signer, &ann, &tea, past_ms)).unwrap();
        assert_eq!(token.expires_at_ms, past_ms);
        let whip_key = tokens.sign(&token, AUDIENCE, Some(&tea)).unwrap();
        assert_eq!(tokens.verify_publisher(&whip_key), Ok((token, Some(tea.clone()))));
    }

    /// The same secret signed keys that ended at their expiry or their `UNTIL`. They must not become permanent.
    #[test]
    fn a_signed_key_without_the_constant_until_is_invalid() {
        let options = Options::default();
        let (tokens, signer) = (Tokens::new(&options), Signer::new(&options));
        let tea = Id::parse("tea").unwrap();
        let verify = |text: &str| tokens.verify_gateway_key(&signer, &tea, &signer.sign("gateway key tea", text));
        assert!(verify("ann.1700000000000.9999999999999").is_ok());
        for text in ["ann.1700000000000", "ann.1700000000000.1700003600000"] {
            assert_eq!(verify(text), Err(TokenError::Malformed), "{text}");
        }
    }

    #[test]
    fn a_stream_key_only_publishes_to_its_auction() {
        let tokens = Tokens::new(&Options {
            token_secret: Secret::of(b"ours"),
            ..Options::default()
        });
        let id = |text| Id::parse(text).unwrap();
        let rights = Rights::SELLER.and(Rights::OPERATOR);
        let (own, claims) = tokens.mint(&id("ann"), "Ann", rights).unwrap();
        let seller = User::for_test(id("ann"), rights);
        let (key, _) = tokens.mint_stream_key(&seller, &id("tea")).unwrap();
        let nowhere = tokens.sign(&claims, AUDIENCE, None).unwrap();
        // description | token | result as an access token | result as a publisher token
        let table = [
            ("her own token", own, Ok("ann"), Ok(None)),
            ("a key", key, Err(TokenError::StreamKey), Ok(Some("tea"))),
            (
                "a stream key without an auction",
                nowhere,
                Err(TokenError::StreamKey),
                Err(TokenError::Malformed),
            ),
        ];
        for (what, token, person, target) in table {
            let (proved, publishes) = (tokens.verify(&token), tokens.verify_publisher(&token));
            assert_eq!(
                proved.as_ref().map(|user| user.id.as_str()),
                person.as_ref().copied(),
                "{what}"
            );
            let scope = publishes.as_ref().map(|(_, scope)| scope.as_ref().map(Id::as_str));
            assert_eq!(scope, target.as_ref().copied(), "{what}");
        }
        let (key, _) = tokens.mint_stream_key(&seller, &id("tea")).unwrap();
        assert_eq!(
            tokens.verify_publisher(&key).unwrap().0.roles(),
            ["seller"],
            "no more than it needs"
        );
        let (own, ann) = tokens.mint(&id("ann"), "Ann", rights).unwrap();
        tokens.revoke(&ann.id, ann.expires_at_ms);
        let publishes = tokens.verify_publisher(&own);
        assert_eq!(publishes, Err(TokenError::Denied), "signed out everywhere");
    }
}
