//! An edge with every feature enabled, and the auctions, shows and uploads that the matrix's requests address.
//!
//! No stream is published, so the media sessions and recordings that are requested do not exist.

use super::{account, rules::Role};
use archive::Archive;
use auction::{AuctionId, Id, Rights};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::stream::BoxStream;
use marketplace::{
    account::DEFAULT_RIGHTS,
    item_media::JobStatus,
    moderation::{ChatModerations, ModerationResult},
};
use media_store::MediaStore;
use object_store::{memory::InMemory, path::Path};
use placement::NodeId;
use reqwest::Method;
use router::{
    Options, Ports, RedisState,
    chat::{ChatLimits, ChatRegistry, SenderRules},
    ports::{ChatCommand, ChatMessage, Chats, PortError},
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, item, options},
};
use serde_json::{Value, json};
use std::{cell::Cell, sync::Arc};

/// A red 64 × 64 PNG.
const PHOTO: &str = "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC";

/// Chats with default settings, whose moderation commands the real state machine authorizes.
pub(crate) struct ModeratedChats {
    fake: Fake,
    registry: ChatRegistry,
}

impl ModeratedChats {
    pub(crate) fn new(fake: &Fake) -> ModeratedChats {
        ModeratedChats {
            fake: fake.clone(),
            registry: ChatRegistry::new(ChatLimits::default(), RedisState::default()),
        }
    }

    fn seller(&self, auction: &AuctionId) -> Option<Id> {
        self.fake.view(auction.as_str()).map(|view| view.definition.seller)
    }
}

#[erased::boxed]
impl Chats for ModeratedChats {
    async fn post(&self, _: NodeId, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, PortError> {
        Ok(self.registry.post(auction, 1, line, &SenderRules::default())?)
    }

    async fn moderate(&self, _: NodeId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let ChatCommand::Settings(command) = command else {
            return Err(PortError::NotFound);
        };
        let seller = self.seller(&command.auction);
        Ok(ChatModerations::default().apply(&command, |_| seller.as_ref()))
    }

    async fn follow(
        &self,
        _: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let seller = self.seller(auction).ok_or(PortError::NotFound)?;
        let settings = ChatModerations::default().get(auction, &seller);
        Ok(self.registry.follow(auction, 1, after, Some(settings)))
    }
}

/// What one request addresses. Each target has its own users, so that no request affects another target's.
pub(super) struct Target {
    pub(super) auction: String,
    path: String,
}

pub(super) struct Fixture {
    pub(super) edge: TestEdge,
    targets: Cell<usize>,
    _home: tempfile::TempDir,
}

impl Fixture {
    pub(super) async fn new() -> Fixture {
        let (fake, home) = (Fake::new(), tempfile::tempdir().unwrap());
        let chats = Arc::new(ModeratedChats::new(&fake));
        let wire = |ports| Ports {
            chats,
            archive: Some(Archive::embedded(&home.path().join("archive")).unwrap()),
            media_store: Some(MediaStore::new(Arc::new(InMemory::new()), Path::default(), None, false)),
            ..ports
        };
        let options = Options {
            admin: true,
            // Enables Web Push. Nobody subscribes, so nothing is sent.
            push: router::PushOptions::allowing(["http://127.0.0.1"]),
            ..options()
        };
        Fixture {
            edge: TestEdge::over(fake, options, wire).await,
            targets: Cell::new(0),
            _home: home,
        }
    }

    /// The user who has `role` towards an auction. Resets the stored account to that role.
    pub(super) fn user(&self, role: Role, auction: &str) -> Option<TestUser> {
        let member = |name: &str, rights| account(&self.edge, &format!("{name}-{auction}"), rights);
        let guest = |name: &str, rights| self.edge.user_with(&format!("guest-{name}-{auction}"), name, rights);
        Some(match role {
            Role::Anonymous => return None,
            Role::Guest => guest("ann", Rights::BIDDER),
            Role::GuestSeller => guest("bob", Rights::BIDDER.and(Rights::SELLER)),
            Role::Owner => member("sue", DEFAULT_RIGHTS),
            Role::Member => member("mia", DEFAULT_RIGHTS),
            Role::Moderator => member("moe", DEFAULT_RIGHTS.and(Rights::MODERATOR)),
            Role::Operator => member("olga", DEFAULT_RIGHTS.and(Rights::OPERATOR)),
            Role::Auditor => member("abe", DEFAULT_RIGHTS.and(Rights::AUDITOR)),
            Role::Viewer => member("vic", Rights::MEMBER),
            Role::FormerSeller => member("sue", Rights::MEMBER.and(Rights::BIDDER)),
        })
    }

    /// Creates an auction in `phase` unless that is empty, and the show, upload or image that `path` refers to.
    pub(super) async fn target(&self, path: &str, phase: &str) -> Target {
        let auction = format!("lot{}", self.targets.replace(self.targets.get() + 1));
        let is_admin = path.contains("/admin/");
        let mut path = path.to_owned();
        if !phase.is_empty() {
            let owner = self.user(Role::Owner, &auction).unwrap();
            self.create_auction(&owner, &auction, phase).await;
            if path.starts_with("/api/v1/shows/") {
                path = path.replace("{id}", &self.create_show(&owner, &auction).await);
            }
            if path.contains("{upload}") {
                path = path.replace("{upload}", &self.start_upload(&owner, &auction).await);
            }
            if path.contains("{media}") || path.ends_with("/cover") {
                let image = self.upload_image(&owner, &auction).await;
                path = path.replace("{media}", &image).replace("{file}", "w64.webp");
            }
        }
        let path = path
            .replace("{id}", if is_admin { "1" } else { &auction })
            .replace("{lot}", &auction)
            .replace("{who}", "guest-ann-1")
            .replace("{image}", "photo")
            .replace("{photo}", "1")
            .replace("{stream}", "s")
            .replace("{generation}", "g")
            .replace("{file}", "all.mp4");
        Target { auction, path }
    }

    async fn post(&self, user: &TestUser, path: &str, body: Value) -> Value {
        self.edge.ok(Method::POST, path, user, body).await
    }

    async fn create_auction(&self, owner: &TestUser, id: &str, phase: &str) {
        let mut body = item(id);
        body["buy_now"] = json!(5_000);
        self.post(owner, "auctions", body).await;
        if phase != "draft" {
            self.post(owner, &format!("auctions/{id}/start"), json!({})).await;
        }
        match phase {
            "draft" | "live" => {}
            "paused" => drop(self.post(owner, &format!("auctions/{id}/pause"), json!({})).await),
            "sold" => {
                let buyer = self.user(Role::Guest, id).unwrap();
                assert_eq!(self.edge.bid(id, &buyer, "buy", 5_000).await.0, 200);
            }
            other => panic!("no phase {other}"),
        }
    }

    /// Creates a show whose queue holds the draft `lot`, and returns its id.
    async fn create_show(&self, owner: &TestUser, lot: &str) -> String {
        let show = self.post(owner, "shows", json!({"title": "Tea"})).await;
        let id = show["id"].as_str().unwrap();
        self.post(owner, &format!("shows/{id}/lots"), json!({"auction": lot}))
            .await;
        id.to_owned()
    }

    async fn start_upload(&self, owner: &TestUser, auction: &str) -> String {
        let url = self.edge.url(&format!("/api/v1/auctions/{auction}/media"));
        let request = self.edge.http.post(url).bearer_auth(&owner.token);
        let bytes = STANDARD.decode(PHOTO).unwrap().len();
        let response = request.header("upload-length", bytes).send().await.unwrap();
        let location = response.headers()["location"].to_str().unwrap();
        location.rsplit('/').next().unwrap().to_owned()
    }

    /// Uploads an image, waits until it is processed, and returns its id.
    async fn upload_image(&self, owner: &TestUser, auction: &str) -> String {
        let id = self.start_upload(owner, auction).await;
        let request = self.edge.http.patch(self.edge.url(&format!("/api/v1/uploads/{id}")));
        let request = request
            .bearer_auth(&owner.token)
            .header("upload-offset", 0)
            .header("content-type", "application/offset+octet-stream");
        let response = request.body(STANDARD.decode(PHOTO).unwrap()).send().await.unwrap();
        assert_eq!(response.status(), 204, "{:?}", response.text().await);
        self.edge.fake.media.until(auction, JobStatus::Ready).await;
        id
    }

    /// Sends a request and returns its outcome. `!` is an overload or a server error, which no rule expects.
    pub(super) async fn request(&self, method: &str, target: &Target, body: &str, token: Option<&str>) -> char {
        let content_type = match &target.path {
            path if path.starts_with("/wh") => "application/sdp",
            path if path.ends_with("restore") => "application/octet-stream",
            _ => "application/json",
        };
        let method = method.to_uppercase().parse().unwrap();
        let mut request = (self.edge.http.request(method, self.edge.url(&target.path)))
            .header("content-type", content_type)
            .header("idempotency-key", "k")
            .header("upload-length", 9)
            .header("x-http-method-override", "HEAD")
            .body(body.replace("{lot}", &target.auction));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        let response = request.send().await.unwrap();
        match response.status().as_u16() {
            401 => '1',
            403 => '3',
            404 => '4',
            409 if response.text().await.unwrap().contains("\"not_open\"") => '-',
            429 | 500.. => '!',
            _ => '+',
        }
    }
}
