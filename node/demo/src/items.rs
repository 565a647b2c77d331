//! The demo's items, with the photos and video loops that `assets/render.sh` makes from the drawings beside it.

use anyhow::{Context as _, Result};
use client::Api;
use client::wire::NewAuction;
use std::time::Duration;

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Something to sell.
pub(crate) struct Item {
    pub(crate) title: &'static str,
    description: &'static str,
    pub(crate) start_price: u64,
    increment: u64,
    photo: &'static [u8],
}

/// The first show's lots, each with the video that the seller streams for it.
pub(crate) static CRAFTS: [(Item, &[u8]); 4] = [
    (
        Item {
            title: "백자 달항아리 · White porcelain moon jar",
            description: "Thrown in two halves and wood-fired. 38 cm tall.",
            start_price: 100_000,
            increment: 5_000,
            photo: include_bytes!("../assets/moon-jar.jpg"),
        },
        include_bytes!("../assets/moon-jar.ivf"),
    ),
    (
        Item {
            title: "청자 운학문 매병 · Celadon vase with cranes",
            description: "Inlaid cranes under a jade-green glaze. 41 cm tall.",
            start_price: 80_000,
            increment: 5_000,
            photo: include_bytes!("../assets/celadon-vase.jpg"),
        },
        include_bytes!("../assets/celadon-vase.ivf"),
    ),
    (
        Item {
            title: "나전칠기 보석함 · Mother-of-pearl lacquer box",
            description: "Plum blossoms in abalone shell on black lacquer, with a brass clasp.",
            start_price: 60_000,
            increment: 2_000,
            photo: include_bytes!("../assets/lacquer-box.jpg"),
        },
        include_bytes!("../assets/lacquer-box.ivf"),
    ),
    (
        Item {
            title: "청화백자 다관 · Blue and white teapot",
            description: "Cobalt flowers and a bamboo handle. Holds 600 ml.",
            start_price: 30_000,
            increment: 1_000,
            photo: include_bytes!("../assets/teapot.jpg"),
        },
        include_bytes!("../assets/teapot.ivf"),
    ),
];

const FILM_CAMERA: Item = Item {
    title: "필름 카메라 · Film camera, 1974",
    description: "A mechanical SLR with a 50 mm lens and new light seals.",
    start_price: 50_000,
    increment: 1_000,
    photo: include_bytes!("../assets/film-camera.jpg"),
};

const FOUNTAIN_PEN: Item = Item {
    title: "만년필 · Fountain pen, gold nib",
    description: "Green resin with a medium nib. Comes with a bottle of ink.",
    start_price: 30_000,
    increment: 1_000,
    photo: include_bytes!("../assets/fountain-pen.jpg"),
};

/// The second show's lots.
pub(crate) static VINTAGE: [(Item, &[u8]); 2] = [
    (FILM_CAMERA, include_bytes!("../assets/film-camera.ivf")),
    (FOUNTAIN_PEN, include_bytes!("../assets/fountain-pen.ivf")),
];

pub(crate) const WRISTWATCH: Item = Item {
    title: "손목시계 · Hand-wound wristwatch, 1968",
    description: "A steel case and a new leather strap. Serviced last year.",
    start_price: 50_000,
    increment: 1_000,
    photo: include_bytes!("../assets/wristwatch.jpg"),
};

pub(crate) const RECORD: Item = Item {
    title: "재즈 LP · Jazz record, first pressing",
    description: "Plays without a skip. The sleeve has light wear.",
    start_price: 30_000,
    increment: 1_000,
    photo: include_bytes!("../assets/record.jpg"),
};

pub(crate) const MICROPHONE: Item = Item {
    title: "Your stream from OBS",
    description: "A studio microphone on a desk stand.",
    start_price: 50_000,
    increment: 1_000,
    photo: include_bytes!("../assets/microphone.jpg"),
};

impl Item {
    /// An auction of this item with a fixed deadline.
    pub(crate) fn auction(&self, id: &str, duration_ms: u64) -> NewAuction {
        let notice = "데모 상품입니다. This is a demo: nothing is really sold.";
        NewAuction {
            id: Some(id.to_owned()),
            title: self.title.to_owned(),
            description: Some(format!("{}\n{notice}", self.description)),
            currency: "KRW".into(),
            start_price: self.start_price,
            increments: Some(vec![[0, self.increment], [self.start_price * 5, self.increment * 5]]),
            duration_ms,
            guests: Some(true),
            ..NewAuction::default()
        }
    }

    /// Adds the photo to an auction, through the first node that accepts it. The auction can run without it.
    pub(crate) async fn upload_photo(&self, api: &Api, token: &str, auction: &str) {
        for node in api.nodes() {
            match self.upload_to(node, token, auction).await {
                Ok(()) => return,
                Err(error) => tracing::warn!(node, auction, error = %format!("{error:#}"), "failed to upload a photo"),
            }
        }
    }

    /// A tus upload in one chunk.
    async fn upload_to(&self, node: &str, token: &str, auction: &str) -> Result<()> {
        let http = client::tls::http().timeout(UPLOAD_TIMEOUT).build()?;
        let create = http.post(format!("{node}/api/v1/auctions/{auction}/media"));
        let create = create.bearer_auth(token).header("upload-length", self.photo.len());
        let created = create.send().await?.error_for_status()?;
        let location = created.headers().get("location").context("no upload URL")?;
        http.patch(created.url().join(location.to_str()?)?)
            .bearer_auth(token)
            .header("upload-offset", 0)
            .header("content-type", "application/offset+octet-stream")
            .body(self.photo)
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }
}
