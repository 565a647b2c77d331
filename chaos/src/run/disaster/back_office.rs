//! The writes that a disaster must keep besides trade: photos, accounts, audit entries, a ban and an erasure.

use super::JITTER_MS;
use crate::run::{
    Recorder,
    marketplace::{CardServices, OrderClient, OrderRequest},
    plan::DisasterSpec,
    testbed::{Testbed, retry},
};
use anyhow::{Context as _, Error, Result, ensure};
use client::{Api, ApiOptions, Role, SeededRng, Session, wire::NewAuction};
use harness::{clock, upload};
use image::{ImageFormat, Rgb, RgbImage};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use std::{io::Cursor, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::sleep};

const PAUSE: Duration = Duration::from_millis(700);
/// An auction holds twelve, and a failed upload may keep its place.
const PHOTOS_PER_LOT: u64 = 6;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// An erasure takes several commits, and starts over when it is repeated.
const STAFF_TIMEOUT: Duration = Duration::from_secs(12);
/// The time from the earlier restore point to the ban and the erasure.
const REVOCATION_DELAY_MS: u64 = 1_000;

/// The running clients.
pub(crate) struct BackOffice {
    /// The moment of the second restore, in Unix milliseconds.
    pub(super) earlier_ms: u64,
    /// An API token that can read and change accounts, and read the audit log.
    pub(super) staff_token: String,
    tasks: JoinSet<Result<()>>,
}

#[derive(Clone)]
struct BackOfficeClient {
    /// One client for each node, which it tries first.
    apis: Vec<Api>,
    client: OrderClient,
    cards: Arc<CardServices>,
    recorder: Arc<Recorder>,
    staff_token: String,
}

impl BackOffice {
    pub(crate) async fn start(
        spec: &DisasterSpec,
        seed: u64,
        testbed: &Testbed,
        cards: &Arc<CardServices>,
        recorder: &Arc<Recorder>,
    ) -> Result<BackOffice> {
        let create = "--json token create staff --scope users:read,users:write,audit:read --expires-in 12h";
        let created = testbed.admin(&create.split(' ').collect::<Vec<_>>()).await?;
        let created: Value = serde_json::from_slice(&created.stdout)?;
        let staff_token = created["token"].as_str().context("no token was printed")?.to_owned();
        let (mut nodes, mut apis) = (testbed.topology.client_nodes(), Vec::new());
        for _ in 0..nodes.len() {
            let options = ApiOptions {
                attempt: ATTEMPT_TIMEOUT,
                patience: Duration::from_secs(90),
                ..ApiOptions::default()
            };
            apis.push(testbed.api(&nodes, options)?);
            nodes.rotate_left(1);
        }
        let writer = BackOfficeClient {
            client: OrderClient::with_timeout(apis[0].nodes(), STAFF_TIMEOUT)?,
            apis,
            cards: cards.clone(),
            recorder: recorder.clone(),
            staff_token: staff_token.clone(),
        };
        let photographer = writer.apis[0].guest("photographer", Role::Seller).await?;
        let banned = cards.sign_in(&writer.apis[0], "banned").await?;
        let erased = cards.sign_in(&writer.apis[0], "erased").await?;
        let mut rng = SeededRng::new(seed).fork(0xbac0);
        let earlier_ms = clock::wall_ms() + spec.earlier_ms + rng.below(JITTER_MS);
        let mut tasks = JoinSet::new();
        tasks.spawn(writer.clone().upload_photos(photographer.token, rng));
        tasks.spawn(writer.clone().admit_members());
        tasks.spawn(writer.revoke(earlier_ms + REVOCATION_DELAY_MS, banned, erased));
        Ok(BackOffice {
            earlier_ms,
            staff_token,
            tasks,
        })
    }

    /// Ends the clients, and reports those that had failed before.
    pub(super) async fn abort(mut self, errors: &mut Vec<Error>) {
        self.tasks.abort_all();
        while let Some(result) = self.tasks.join_next().await {
            errors.extend(result.ok().and_then(Result::err));
        }
    }
}

impl BackOfficeClient {
    /// An upload cannot move to another node, so one that meets a fault is given up.
    async fn upload_photos(self, token: String, mut rng: SeededRng) -> Result<()> {
        let http = client::tls::http().timeout(ATTEMPT_TIMEOUT).build()?;
        for (n, api) in (0..).zip(self.apis.iter().cycle()) {
            let (api, a) = (api.with_token(&token), format!("photos-{}", n / PHOTOS_PER_LOT));
            if n % PHOTOS_PER_LOT == 0 {
                self.open_lot(&api, &token, &a).await?;
            }
            let (photo, began) = (random_photo(&mut rng)?, clock::now());
            let uploaded = async {
                let id = upload(&http, &api, &token, &a, &photo, photo.len()).await?;
                self.recorder.acknowledge(began, format!("photo {a} {id}"));
                self.wait_until_ready(&a, &id, &token).await?;
                self.recorder.observe(format!("photo_ready {a} {id}"));
                anyhow::Ok(())
            };
            if let Err(error) = uploaded.await {
                tracing::info!("giving up a photo of {a}: {error:#}");
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn open_lot(&self, api: &Api, token: &str, a: &str) -> Result<()> {
        let lot = NewAuction {
            id: Some(a.into()),
            title: "A lot with photos".into(),
            currency: "KRW".into(),
            start_price: 1_000,
            duration_ms: 3_600_000,
            ..NewAuction::default()
        };
        let began = clock::now();
        api.create(&lot).await.with_context(|| format!("creating {a}"))?;
        self.recorder.acknowledge_lot(began, a, token);
        let began = clock::now();
        api.start(a).await.with_context(|| format!("starting {a}"))?;
        self.recorder.acknowledge(began, format!("opened {a}"));
        Ok(())
    }

    async fn wait_until_ready(&self, a: &str, id: &str, token: &str) -> Result<()> {
        let request = OrderRequest::get(format!("auctions/{a}/media"), token);
        let is_ready = || async {
            let gallery = self.client.call(&request, 0).await?;
            let mut items = gallery["items"].as_array().into_iter().flatten();
            let is_ready = items.any(|item| item["id"] == id && item["work"] == "ready");
            ensure!(is_ready, "{id} is not ready");
            Ok(())
        };
        retry(Duration::from_secs(8), Duration::from_millis(200), is_ready).await
    }

    /// Each grant of a role writes an audit entry that names the account. A restore would repeat a removal.
    async fn admit_members(self) -> Result<()> {
        for (n, api) in self.apis.iter().cycle().enumerate() {
            sleep(PAUSE).await;
            let (name, began) = (format!("member{n}"), clock::now());
            // A login cannot move to another node either.
            let Ok(member) = self.cards.sign_in(api, &name).await else {
                continue;
            };
            let id = &member.user.id;
            self.recorder.acknowledge(began, format!("account {id}"));
            let began = clock::now();
            self.administer(id, json!({ "roles": ["bidder", "seller", "auditor"] }), n)
                .await?;
            self.recorder.acknowledge(began, format!("audit {id}"));
        }
        Ok(())
    }

    async fn revoke(self, at_ms: u64, banned: Session, erased: Session) -> Result<()> {
        sleep(Duration::from_millis(at_ms.saturating_sub(clock::wall_ms()))).await;
        let (id, began) = (&banned.user.id, clock::now());
        self.administer(id, json!({ "blocked": "fraud" }), 0).await?;
        self.recorder.acknowledge(began, format!("banned {id}"));
        let request = OrderRequest {
            method: Method::DELETE,
            ..OrderRequest::get("me".into(), &erased.token)
        };
        let began = clock::now();
        let (status, body) = self.client.send(&request, 0).await?;
        // After a lost response, the repeat finds no account.
        let is_erased = status.is_success() || [StatusCode::UNAUTHORIZED, StatusCode::NOT_FOUND].contains(&status);
        ensure!(is_erased, "the erasure was refused: {body}");
        self.recorder.acknowledge(began, format!("erased {}", erased.user.id));
        Ok(())
    }

    async fn administer(&self, id: &str, change: Value, node: usize) -> Result<()> {
        let request = OrderRequest {
            method: Method::PUT,
            body: Some(change),
            ..OrderRequest::get(format!("admin/users/{id}"), &self.staff_token)
        };
        self.client.call(&request, node).await.map(drop)
    }
}

fn random_photo(rng: &mut SeededRng) -> Result<bytes::Bytes> {
    let blue = rng.below(256) as u8;
    let image = RgbImage::from_fn(96, 64, |x, y| Rgb([x as u8 * 2, y as u8 * 3, blue]));
    let mut file = Cursor::new(Vec::new());
    image.write_to(&mut file, ImageFormat::Png)?;
    Ok(file.into_inner().into())
}
