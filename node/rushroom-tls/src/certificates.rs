//! All certificates that a node uses: reloads them, and reports their expiry to `/metrics` and `/readyz`.

use super::{HttpsCertificate, Tls, TlsError};
use rushroom_storage::wall_clock::unix_time;
use std::sync::Arc;

const DAY_S: i64 = 86_400;
/// The same threshold as in the alert `RushroomCertExpires`.
const WARN_WITHIN_S: i64 = 14 * DAY_S;

/// Cheap to clone.
#[derive(Clone)]
pub struct Certificates {
    pub cluster: Option<Tls>,
    pub https: Option<Arc<HttpsCertificate>>,
}

struct Expiry {
    /// The value of the metric's `what` label.
    label: &'static str,
    setting: &'static str,
    left_s: i64,
}

impl Expiry {
    fn warning(&self) -> Option<String> {
        let when = match self.left_s {
            ..0 => "has expired".to_owned(),
            0..DAY_S => "expires within a day".to_owned(),
            DAY_S..WARN_WITHIN_S => format!("expires within {} days", self.left_s / DAY_S + 1),
            _ => return None,
        };
        Some(format!("{}: the certificate {when}; renew it", self.setting))
    }
}

impl Certificates {
    /// Reloads the files that have changed. Returns the errors, each with the settings that name the invalid files.
    pub fn reload(&self) -> Vec<(&'static str, TlsError)> {
        let cluster = self.cluster.iter().map(|tls| ("tls.*", tls.reload()));
        let https = self.https.iter().map(|https| ("http.tls_*", https.reload()));
        let results = cluster.chain(https);
        results
            .filter_map(|(settings, result)| Some((settings, result.err()?)))
            .collect()
    }

    pub fn update_gauges(&self) {
        for expiry in self.expiries() {
            rushroom_metrics::tls_expiry(expiry.label, expiry.left_s);
        }
    }

    /// One warning for each certificate that has expired or expires soon.
    pub fn warnings(&self) -> Vec<String> {
        self.expiries().iter().filter_map(Expiry::warning).collect()
    }

    fn expiries(&self) -> Vec<Expiry> {
        let now = unix_time().as_secs() as i64;
        let expiry = |label, setting, not_after: i64| Expiry {
            label,
            setting,
            left_s: not_after - now,
        };
        let mut expiries = Vec::new();
        if let Some(loaded) = self.cluster.as_ref().map(Tls::current) {
            expiries.push(expiry("certificate", "tls.cert", loaded.not_after));
            expiries.push(expiry("authority", "tls.ca", loaded.ca_not_after));
        }
        if let Some(https) = &self.https {
            expiries.push(expiry("https", "http.tls_cert", https.not_after()));
        }
        expiries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_starts_two_weeks_before_expiry_and_stays_after_it() {
        for (left_s, when) in [
            (14 * DAY_S, None),
            (14 * DAY_S - 1, Some("expires within 14 days")),
            (DAY_S, Some("expires within 2 days")),
            (0, Some("expires within a day")),
            (-1, Some("has expired")),
        ] {
            let (label, setting) = ("certificate", "tls.cert");
            let expected = when.map(|when| format!("tls.cert: the certificate {when}; renew it"));
            assert_eq!(Expiry { label, setting, left_s }.warning(), expected);
        }
    }
}
