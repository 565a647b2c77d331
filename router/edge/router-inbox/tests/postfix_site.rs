//! A site that sends through Postfix (see `postfix.cf`), behind a proxy that records its replies and can lose them.

use crate::smtp_server::DELAY_MS;
use parking_lot::Mutex;
use router::{MailOptions, Options, SmtpLogin, SmtpTls};
use router_testkit::wait::wait_up_to;
use router_testkit::{
    harness::{TestUser, options},
    service::Service,
    shop::Shop,
};
use serde_json::json;
use std::{fs, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
};

/// In Postfix's reply to a message that it has accepted.
const ACCEPTED: &str = "queued as";

#[derive(Default)]
pub(crate) struct Proxy {
    replies: Vec<String>,
    /// Closes the connection instead of passing an acceptance on.
    pub(crate) loses_acceptances: bool,
}

async fn forward(mut client: TcpStream, port: u16, proxy: Arc<Mutex<Proxy>>) {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let (mut from_client, mut to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let replies = async {
        let mut lines = BufReader::new(from_server).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            proxy.lock().replies.push(line.clone());
            let is_lost = line.contains(ACCEPTED) && proxy.lock().loses_acceptances;
            if is_lost || to_client.write_all((line + "\r\n").as_bytes()).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = replies => {}
        _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
    }
}

pub(crate) struct PostfixSite {
    pub(crate) shop: Shop,
    pub(crate) proxy: Arc<Mutex<Proxy>>,
    postfix: Service,
    _dir: tempfile::TempDir,
}

impl PostfixSite {
    pub(crate) async fn start(sender: &str) -> PostfixSite {
        let dir = tempfile::tempdir().unwrap();
        let postfix = Service::start("postfix", dir.path(), &[("POSTFIX_CONFIG", include_str!("postfix.cf"))]);
        let port: u16 = postfix.variable("POSTFIX_PORT").parse().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mail = MailOptions {
            from: format!("{sender}@shop.example"),
            delay_ms: DELAY_MS,
            directory: None,
            host: "127.0.0.1".into(),
            port: listener.local_addr().unwrap().port(),
            tls: SmtpTls::None,
            ca_certificates: Vec::new(),
            login: SmtpLogin::default(),
        };
        let proxy = Arc::new(Mutex::new(Proxy::default()));
        let shared = proxy.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, port, shared.clone()));
            }
        });
        let options = Options {
            mail: Some(mail),
            public_url: "https://shop.example".into(),
            ..options()
        };
        PostfixSite {
            shop: Shop::with(options).await,
            proxy,
            postfix,
            _dir: dir,
        }
    }

    /// Sells a lot to `name`@example.com.
    pub(crate) async fn sell_to(&self, name: &str) -> TestUser {
        self.sell_to_address(name, &format!("{name}@example.com")).await
    }

    /// The address is stored as release 0.4.0 did.
    pub(crate) async fn sell_to_address(&self, name: &str, address: &str) -> TestUser {
        let user = self.shop.edge.member(name);
        let mailbox = json!({"address": address, "is_refused": false, "key": "k"});
        let contact = json!({"mailbox": mailbox, "muted": [], "is_chosen": true, "codes_ms": []});
        self.shop.edge.fake.put_record("contact", &user.id, "", &contact);
        self.shop.sell(&format!("lot-{name}"), &user).await;
        user
    }

    /// Gives each mail job four chances to run.
    pub(crate) async fn run_retries(&self) {
        for _ in 0..4 {
            self.shop.skip(3_600_000).await;
        }
    }

    pub(crate) fn count_replies(&self, text: &str) -> usize {
        let proxy = self.proxy.lock();
        proxy.replies.iter().filter(|line| line.contains(text)).count()
    }

    /// Whether `/readyz` warns of e-mail.
    pub(crate) fn warns(&self) -> bool {
        let warnings = self.shop.edge.edge.warnings();
        warnings
            .iter()
            .any(|line| line.contains("queue mail") || line.contains("SMTP"))
    }

    /// Every message that Postfix has accepted, once it is in the Maildir.
    pub(crate) async fn delivered(&self) -> Vec<String> {
        let read_maildir = || -> Vec<String> {
            let files = fs::read_dir(format!("{}/new", self.postfix.variable("POSTFIX_MAILDIR"))).unwrap();
            files
                .map(|file| fs::read_to_string(file.unwrap().path()).unwrap())
                .collect()
        };
        let is_delivered = async || read_maildir().len() >= self.count_replies(ACCEPTED);
        // A test that the runner kills would leave Postfix running.
        wait_up_to(
            Duration::from_secs(180),
            "Postfix has delivered what it accepted",
            is_delivered,
        )
        .await;
        read_maildir()
    }
}
