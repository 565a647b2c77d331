//! The validation rules of the `mail` keys.

use super::Rule;
use crate::Config;
use commerce_core::inbox::contact::is_address;
use router_core::options::SmtpTls;
use std::net::IpAddr;

impl Config {
    /// Whether e-mail is configured.
    #[must_use]
    pub fn sends_mail(&self) -> bool {
        !self.mail_smtp_host.is_empty() || !self.mail_directory.is_empty()
    }
}

fn is_host(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok() || text.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_".contains(&b))
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["mail.smtp_host"],
        is_valid: |c| is_host(&c.mail_smtp_host),
        message: "must be a host name or an IP address, without a scheme or a port",
    },
    Rule {
        keys: &["mail.directory", "mail.smtp_host"],
        is_valid: |c| c.mail_directory.is_empty() || c.mail_smtp_host.is_empty(),
        message: "must be empty when mail.smtp_host is set, or no e-mail would be sent",
    },
    Rule {
        keys: &["mail.from"],
        is_valid: |c| !c.sends_mail() || is_address(&c.mail_from),
        message: "must be one address without a name, such as orders@example.com",
    },
    Rule {
        keys: &["auth.url", "mail.smtp_host"],
        is_valid: |c| !c.sends_mail() || !c.auth_url.is_empty(),
        message: "must be set when the site sends e-mail, because its links lead there",
    },
    Rule {
        keys: &["mail.smtp_password", "mail.smtp_user"],
        is_valid: |c| c.mail_smtp_user.is_empty() == c.mail_smtp_password.is_empty(),
        message: "must be set together with mail.smtp_user",
    },
    Rule {
        keys: &["mail.smtp_tls", "mail.smtp_password"],
        is_valid: |c| c.mail_smtp_tls != SmtpTls::None || c.mail_smtp_password.is_empty(),
        message: "must be starttls or tls, so that the password is not sent in plaintext",
    },
    Rule {
        keys: &["mail.smtp_tls", "mail.smtp_port"],
        is_valid: |c| c.mail_smtp_port != 465 || c.mail_smtp_tls == SmtpTls::Implicit,
        message: "must be tls on port 465",
    },
    Rule {
        keys: &["mail.delay_s"],
        is_valid: |c| c.mail_delay_s <= 600,
        message: "must be at most 600",
    },
];

#[cfg(test)]
mod tests {
    use crate::{Flags, read};

    #[test]
    fn an_incomplete_or_unsafe_setup_is_refused_under_the_key_to_fix() {
        let valid = "auth.url=https://shop.example;mail.smtp_host=smtp.example;mail.from=a@shop.example;\
            mail.smtp_user=u;mail.smtp_password=hidden";
        let load = |text: &str| read(&[&Flags::parse(&Vec::from_iter(text.split(';').map(String::from)))]);
        assert!(load(valid).unwrap().sends_mail());
        for change in [
            "mail.smtp_host=smtp.example:587",
            "mail.directory=mail",
            "mail.from=Shop <a@shop.example>",
            "auth.url=",
            "mail.smtp_password=",
            "mail.smtp_tls=none",
            "mail.smtp_port=465",
        ] {
            let errors = format!("{:?}", load(&format!("{valid};{change}")).err().unwrap());
            let key = change.split('=').next().unwrap();
            assert!(errors.contains(key) && !errors.contains("hidden"), "{change}: {errors}");
        }
    }
}
