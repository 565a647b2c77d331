//! Advertises STUN and TURN servers in WHIP and WHEP responses, for clients that cannot reach a node directly.
//!
//! ```text
//!   Link: <turn:turn.example.com:3478?transport=tcp>; rel="ice-server"; username="EXPIRY:WHO"; credential="HMAC"; credential-type="password"
//! ```
//!
//! The header format is from RFC 9725, section 4.6. TURN credentials are time-limited and derived from a secret shared
//! with the TURN servers (coturn's `use-auth-secret`), so those need no user list. The browser decides whether to use a
//! relay.

use super::IceServers;
use base64::{Engine, engine::general_purpose::STANDARD};
use ring::hmac;

impl IceServers {
    /// Builds one `Link` header per server. TURN servers use the user name to group one user's relays. It is a digest,
    /// because guest ids contain display names.
    pub fn links(&self, who: &str, now_s: u64) -> Vec<String> {
        let digest = ring::digest::digest(&ring::digest::SHA256, who.as_bytes());
        let username = format!(
            "{}:{}",
            now_s.saturating_add(self.ttl_s),
            hex::encode(&digest.as_ref()[..8])
        );
        let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, self.secret.as_bytes());
        let password = STANDARD.encode(hmac::sign(&key, username.as_bytes()));
        let link = |url: &String| {
            let mut link = format!("<{url}>; rel=\"ice-server\"");
            if url.starts_with("turn") {
                link += &format!("; username=\"{username}\"; credential=\"{password}\"; credential-type=\"password\"");
            }
            link
        };
        self.urls.iter().map(link).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(urls: &[&str]) -> IceServers {
        IceServers {
            urls: urls.iter().map(ToString::to_string).collect(),
            secret: "north".into(),
            ttl_s: 3_600,
        }
    }

    #[test]
    fn a_password_is_what_the_turn_server_computes() {
        let links =
            servers(&["stun:a.example", "turns:a.example:443?transport=tcp"]).links("guest-mina-x7", 1_700_000_000);
        // printf %s 1700003600:ebbd8bb194e18dba | openssl dgst -sha1 -hmac north -binary | base64
        let expect = [
            "<stun:a.example>; rel=\"ice-server\"",
            "<turns:a.example:443?transport=tcp>; rel=\"ice-server\"; username=\"1700003600:ebbd8bb194e18dba\"; \
             credential=\"k9pS5a45F1s7+JZrvqdUSgGpi8w=\"; credential-type=\"password\"",
        ];
        assert_eq!(links, expect);
    }

    #[test]
    fn the_secret_is_never_shown() {
        assert!(!format!("{:?}", servers(&["turn:a.example"])).contains("north"));
    }
}
