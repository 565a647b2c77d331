//! Starts Debian's aiosmtpd with TLS and authentication. See `smtp_server.py`.

use router::{MailOptions, SecretString, SmtpLogin, SmtpTls};
use std::{collections::BTreeMap, fs, process::Stdio};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

pub(crate) const DELAY_MS: u64 = 60_000;

/// The decoded headers, and `plain`, `html` and `recipients`.
pub(crate) type Received = BTreeMap<String, String>;

pub(crate) struct SmtpServer {
    pub(crate) options: MailOptions,
    dir: tempfile::TempDir,
    _process: Child,
}

pub(crate) fn login(password: &str) -> SmtpLogin {
    SmtpLogin {
        user: "site".into(),
        password: SecretString(password.into()),
    }
}

impl SmtpServer {
    pub(crate) async fn start(mode: &str) -> SmtpServer {
        let dir = tempfile::tempdir().unwrap();
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(dir.path().join("cert.pem"), identity.cert.pem()).unwrap();
        fs::write(dir.path().join("key.pem"), identity.signing_key.serialize_pem()).unwrap();
        fs::write(dir.path().join("password"), "first").unwrap();
        let mut command = Command::new("/usr/bin/python3");
        command.kill_on_drop(true);
        command
            .args(["-c", include_str!("smtp_server.py")])
            .arg(dir.path())
            .arg(mode);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let port = BufReader::new(process.stdout.take().unwrap()).lines().next_line().await;
        SmtpServer {
            options: MailOptions {
                from: "orders@shop.example".into(),
                delay_ms: DELAY_MS,
                directory: None,
                host: "127.0.0.1".into(),
                port: port.unwrap().expect("install python3-aiosmtpd").parse().unwrap(),
                tls: if mode == "tls" {
                    SmtpTls::Implicit
                } else {
                    SmtpTls::StartTls
                },
                ca_certificates: vec![identity.cert.der().to_vec()],
                login: login("first"),
            },
            dir,
            _process: process,
        }
    }

    /// Sets `password` or `reply`.
    pub(crate) fn set(&self, name: &str, value: Option<&str>) {
        let path = self.dir.path().join(name);
        value
            .map_or_else(|| fs::remove_file(&path), |value| fs::write(&path, value))
            .unwrap();
    }

    /// The messages since the last call, of which there must be `N`.
    #[track_caller]
    pub(crate) fn take<const N: usize>(&self) -> [Received; N] {
        let path = self.dir.path().join("received.jsonl");
        let text = fs::read_to_string(&path).unwrap_or_default();
        fs::write(path, "").unwrap();
        let messages: Vec<Received> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        messages.try_into().expect("another number of messages")
    }
}
