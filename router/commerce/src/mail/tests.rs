//! The mail job through slow replies, crashes and leader changes, in virtual time.

use super::{SendResult, feedback, send_code};
use auction::Id;
use commerce_core::{
    context::Context,
    inbox::{
        self, Activity, ActivityKind,
        contact::{Contact, DeliveryProblem},
    },
    jobs::JobRunner,
    options::Options,
    ports::{
        Notifier, Ports,
        mail::{Mail, MailError, Mailer, Transmission},
        payments::Direct,
    },
    registry::Registry,
    testing::{CommitFault, MemoryCluster},
};
use commerce_types::{error::Result, ids::fixed_id};
use marketplace::outbox::JOB_KIND;
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const USER: &str = "m-ann";
const ADDRESS: &str = "ann@example.com";

async fn minutes(count: u64) {
    tokio::time::sleep(Duration::from_secs(60 * count)).await;
}

/// Replies to each message after ten minutes.
struct SlowServer {
    copies: Arc<Mutex<usize>>,
    reply: SendResult,
}

#[erased::boxed]
impl Mailer for SlowServer {
    fn delay_ms(&self) -> u64 {
        1_000
    }

    async fn prepare(&self, _: &Mail) -> std::result::Result<Transmission, MailError> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let copies = self.copies.clone();
        let reply = self.reply.clone();
        let transmission: Transmission = Box::pin(async move {
            *copies.lock() += 1;
            minutes(10).await;
            reply
        });
        Ok(transmission)
    }
}

#[erased::boxed]
impl Notifier for SlowServer {
    async fn notify(&self, _: &Id, _: &Activity) -> Result<()> {
        Ok(())
    }

    fn mailer(&self) -> Option<&dyn Mailer> {
        Some(self)
    }
}

struct Site {
    cluster: Arc<MemoryCluster>,
    server: Arc<SlowServer>,
}

impl Site {
    /// One notice awaits its e-mail.
    async fn new(reply: SendResult) -> Site {
        let copies = Arc::default();
        let site = Site {
            cluster: MemoryCluster::new(),
            server: Arc::new(SlowServer { copies, reply }),
        };
        let adopt = |contact: &mut Contact| {
            contact.adopt(ADDRESS);
            Ok(())
        };
        Contact::update(&site.node(), &fixed_id(USER), adopt).await.unwrap();
        site.tell("first").await;
        site
    }

    fn node(&self) -> Arc<Context> {
        let ports = Ports {
            cluster: self.cluster.clone(),
            payments: Arc::new(Direct),
            webhooks: self.cluster.clone(),
            notifier: self.server.clone(),
        };
        Arc::new(Context::new(Options::default(), ports, Vec::new(), Vec::new(), None))
    }

    fn start_leader(&self) -> JoinHandle<()> {
        let mut registry = Registry::default();
        super::register(&mut registry);
        let runner = JobRunner::new(self.node(), registry.jobs);
        tokio::spawn(runner.run(admission::Controller::new(1_000)))
    }

    async fn tell(&self, key: &str) {
        let cx = self.node();
        let activity = Activity::new(ActivityKind::DisputeOpened, key, cx.now_ms());
        inbox::deliver(&cx, &fixed_id(USER), activity).await.unwrap();
    }

    async fn copies_after(&self, wait_minutes: u64) -> usize {
        minutes(wait_minutes).await;
        *self.server.copies.lock()
    }

    fn stores(&self, kind: &str, text: &str) -> bool {
        let records = self.cluster.records(kind);
        records
            .iter()
            .any(|record| String::from_utf8_lossy(&record.value).contains(text))
    }
}

#[tokio::test(start_paused = true)]
async fn a_ten_minute_wait_survives_other_leaders_and_a_lost_commit() {
    let site = Site::new(Ok(())).await;
    let _rivals = [site.start_leader(), site.start_leader()];
    assert_eq!(site.copies_after(1).await, 1);
    let _successor = site.start_leader();
    assert_eq!(site.copies_after(1).await, 1);
    site.cluster.fail_commit(0, CommitFault::Lost);
    assert_eq!(site.copies_after(60).await, 1);
    assert!(!site.stores("inbox", "mail_lease") && !site.stores("inbox_entry", "unanswered_mails"));
}

#[tokio::test(start_paused = true)]
async fn crashes_during_the_wait_repeat_an_e_mail_once_and_spare_the_next() {
    let site = Site::new(Ok(())).await;
    for _ in 0..12 {
        let leader = site.start_leader();
        minutes(4).await;
        leader.abort();
    }
    let _leader = site.start_leader();
    assert_eq!(site.copies_after(60).await, 2);
    site.tell("second").await;
    assert_eq!(site.copies_after(60).await, 3);
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_e_mail_is_repeated_once() {
    let site = Site::new(Err(MailError::Unanswered(String::new()))).await;
    let _leader = site.start_leader();
    assert_eq!(site.copies_after(1).await, 1);
    // These are stored formats.
    for (kind, text) in [
        ("inbox", r#""mail_lease":{"transmission":"#),
        ("inbox", r#","until_ms":"#),
        ("inbox_entry", r#""unanswered_mails":["#),
        ("mail_recipient", r#"{"until_ms":"#),
        (JOB_KIND, r#""data":{"user":"m-ann"}"#),
    ] {
        assert!(site.stores(kind, text), "{text}");
    }
    assert_eq!(site.copies_after(120).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_code_stays_valid_if_the_server_is_slow() {
    let site = Site::new(Err(MailError::BadRecipient)).await;
    let cx = site.node();
    let contact = send_code(&cx, &fixed_id(USER), "new@example.com").await.unwrap();
    assert_eq!(contact.unverified_address(cx.now_ms()), Some("new@example.com"));
}

#[tokio::test(start_paused = true)]
async fn a_complaint_during_the_wait_outlasts_the_acceptance() {
    let site = Site::new(Ok(())).await;
    let _leader = site.start_leader();
    minutes(1).await;
    let accounts = feedback::recipients(&site.node(), ADDRESS).await.unwrap();
    assert_eq!(accounts, [fixed_id(USER)]);
    let complaint = Some(DeliveryProblem::Complaint);
    let recorded = feedback::record_outcome(&site.node(), &accounts[0], ADDRESS, complaint).await;
    assert!(recorded.unwrap());
    minutes(20).await;
    site.tell("second").await;
    assert_eq!(site.copies_after(60).await, 1);
    assert!(site.stores("contact", r#""is_refused":true,"problem":"complaint""#));
}
