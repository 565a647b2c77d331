//! Search across the archive and the shards.

use archive::{Archive, AuctionState, Cursor, ListEntry, Phase, project};
use auction::{Action, AuctionId};
use futures_util::stream::BoxStream;
use placement::NodeId;
use router::{
    Options, Ports,
    ports::{ChatMessage, Chats, PortError},
};
use router_testkit::wait::wait_up_to;
use router_testkit::{
    fake::archives::seen,
    harness::{TestEdge, options, send_json},
    service::Service,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// An edge with these auctions archived, and the archive's directory.
async fn archived(all: impl IntoIterator<Item = AuctionState>) -> (TestEdge, tempfile::TempDir) {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(home.path()).unwrap();
    let writes = all.into_iter().filter_map(|seen| project(None, seen, 0)).collect();
    archive.put(writes).await.unwrap();
    let archive = Some(archive);
    (
        TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await,
        home,
    )
}

/// Asserts that the first page has exactly these auctions, in order.
async fn check(kit: &TestEdge, params: &str, wanted: &str) {
    let (status, page) = kit.get(&format!("/api/v1/search?{params}")).await;
    assert_eq!(status, 200, "{params}: {page}");
    let items = page["items"].as_array().unwrap().iter();
    let ids: Vec<&str> = items.map(|item| item["auction"]["id"].as_str().unwrap()).collect();
    assert_eq!(ids.join(" "), wanted, "{params}: {page}");
}

#[tokio::test]
async fn the_scan_continues_until_it_finds_a_match() {
    let pots = (2..=801).map(|n| seen(&format!("pot{n}"), Phase::Closed, "Tea pot", 100, n));
    let bowl = seen("bowl", Phase::Closed, "Tea bowl", 100, 1);
    let (kit, _home) = archived(pots.chain([bowl])).await;
    check(&kit, "q=tea+bowl", "bowl").await;
}

#[tokio::test]
async fn titles_are_found_however_they_are_spelled() {
    let (kit, _home) = archived([
        seen("pods", Phase::Closed, "에어팟 프로 AirPods", 100, 1),
        seen("card", Phase::Closed, "Pokémon card", 100, 2),
    ])
    .await;
    for (search, wanted) in [
        ("에어팟프로를", "pods"),
        ("air+pods", "pods"),
        ("pokemon", "card"),
        ("🍵", ""),
        ("!", ""),
    ] {
        check(&kit, &format!("q={search}"), wanted).await;
    }
}

#[tokio::test]
async fn titles_are_found_by_initial_consonants_or_with_a_typo() {
    let (kit, _home) = archived([
        seen("jar", Phase::Closed, "백자 달항아리", 100, 1),
        seen("bowl", Phase::Closed, "Porcelain bowl", 100, 2),
        seen("cup", Phase::Closed, "Porcelain cup", 100, 3),
    ])
    .await;
    for (params, wanted) in [
        ("q=ㄷㅎㅇㄹ", "jar"),
        ("q=ㄷㅎㅇㄹ&state=closed", "jar"),
        ("q=ㄷㅎㅇㄹ&min=101", ""),
        ("q=porcelian", ""),
        ("q=porcelian&fuzzy=true", "cup bowl"),
        ("q=porcelian&fuzzy=true&limit=1", "cup"),
        ("q=달향아리&fuzzy=true", "jar"),
        ("q=stoneware&fuzzy=true", ""),
    ] {
        check(&kit, params, wanted).await;
    }
}

#[tokio::test]
async fn auctions_are_found_by_title_or_seller_name() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(home.path()).unwrap();
    let all = [
        ("cup", "Cup", "m-1"),
        ("poster", "Sora poster", "m-2"),
        ("print", "Sora print", "m-1"),
        ("pot", "Pot", "m-2"),
    ];
    let writes = (1..).zip(all).filter_map(|(minute, (id, title, seller))| {
        let seller = seller.to_owned();
        project(
            None,
            AuctionState {
                seller,
                ..seen(id, Phase::Closed, title, 100 * minute, minute)
            },
            0,
        )
    });
    archive.put(writes.collect()).await.unwrap();
    archive.enable_index().await.unwrap();
    archive.update_index().await.unwrap();
    archive.sellers().replace(1, [(Arc::from("m-1"), "Sora".to_owned())]);
    let archive = Some(archive);
    let kit = TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await;
    for (params, wanted) in [
        ("q=sora", "print poster cup"),
        ("q=sora&limit=2", "print poster"),
        ("q=sora&max=100", "cup"),
        ("q=sora&seller=m-2", "poster"),
        ("q=sorbet", ""),
        ("q=sora+cup", "cup"),
        ("q=cup+sora", "cup"),
        ("q=sora+poster", "poster"),
        ("q=sora+pot", ""),
        ("q=sora+pirnt&fuzzy=true", "print"),
    ] {
        check(&kit, params, wanted).await;
    }
}

#[tokio::test]
async fn auctions_are_found_by_their_price() {
    let (kit, _home) = archived([
        seen("cheap", Phase::Closed, "Cup", 900, 1),
        seen("fair", Phase::Closed, "Cup", 3_000, 2),
        seen("dear", Phase::Closed, "Cup", 2_000_000, 3),
        seen("lamp", Phase::Live, "Lamp", 0, 9),
    ])
    .await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "lamp").await;
    let (status, verdict) = kit.bid("lamp", &bidder, "k1", 1_500).await;
    assert_eq!(status, 200, "{verdict}");
    for (params, wanted) in [
        ("currency=KRW&min=1000", "lamp dear fair"),
        ("currency=KRW&min=1000&max=999999", "lamp fair"),
        ("currency=KRW&min=1000&limit=1", "lamp"),
        ("currency=KRW&max=2000&state=closed", "cheap"),
        ("currency=KRW&min=1000&state=live", "lamp"),
        ("currency=KRW&min=2000&max=1000&state=closed", ""),
        ("currency=USD&min=1", ""),
        ("min=1000000", "dear"),
    ] {
        check(&kit, params, wanted).await;
    }
}

#[tokio::test]
async fn the_live_list_is_read_from_the_database_once() {
    let home = tempfile::tempdir().unwrap();
    let cassandra = Service::start("cassandra", home.path(), &[("CASSANDRA_DURABLE", "0")]);
    let database = Archive::cql(&format!("cql://{}/rushroom?replicas=1", cassandra.variable("CQL"))).unwrap();
    // The first client creates the schema, which may outlast one request's timeout.
    let has_schema = async || database.checkpoint(0).await.is_ok();
    wait_up_to(Duration::from_secs(120), "the schema exists", has_schema).await;
    let database = database.with_local_index(Archive::embedded(&home.path().join("index")).unwrap());
    let (archive, uncached) = (
        Some(database.clone()),
        Options {
            list_cache_ms: 0,
            ..options()
        },
    );
    let kit = TestEdge::with_ports(uncached, |ports| Ports { archive, ..ports }).await;
    let seller = kit.guest("seller").await;
    // auction | start minute | in the database's list | expected results
    for (id, minute, is_listed, wanted) in [
        ("lamp", 2, true, "lamp"),
        ("jar", 3, false, "jar lamp"),
        ("cup", 1, false, "jar lamp cup"),
    ] {
        kit.live(&seller, id).await;
        let mut write = project(None, seen(id, Phase::Live, id, 0, minute), 0).unwrap();
        write.put.retain(|_| is_listed);
        database.put(vec![write]).await.unwrap();
        check(&kit, "state=live", wanted).await;
    }
    check(&kit, "state=live&to_ms=180000&limit=1", "lamp").await;
    let reason = "broken".into();
    kit.fake.act("lamp", "op", Action::Cancel { reason });
    kit.draft(&seller, "pot").await;
    let start_wall_ms = 4_000_000_000_000;
    kit.fake.act("pot", "op", Action::Schedule { start_wall_ms });
    check(&kit, "currency=KRW&min=1", "pot jar cup").await;
    check_backend(&kit, &database, true).await;

    let index = database.local_index().unwrap();
    index.enable_index().await.unwrap();
    index.set_caught_up(true);
    check_backend(&kit, index, true).await;
    let before = database.rows_read();
    check(&kit, "q=운동하&fuzzy=true", "shoes").await;
    assert_eq!(database.rows_read() - before, 2, "the oldest lot's row and its body");
}

/// Another node's archive, with `many` auctions that are all pots.
struct RemoteArchive {
    many: u64,
    /// The number of lists and the offset of each request.
    asked: watch::Sender<Vec<(usize, u64)>>,
}

/// Requests at or beyond this offset hang.
const FAR: u64 = 500;

#[erased::boxed]
impl Chats for RemoteArchive {
    async fn archive_lists(
        &self,
        _node: NodeId,
        lists: &[String],
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        if lists.iter().any(|list| list.starts_with(archive::NAME_LIST_PREFIX)) {
            return Ok(vec![Vec::new()]);
        }
        let left = after.map_or(self.many, |(at_ms, _)| at_ms);
        let behind = self.many - left;
        self.asked.send_modify(|asked| asked.push((lists.len(), behind)));
        if behind >= FAR {
            std::future::pending::<()>().await;
        }
        let entry = |at_ms| ListEntry {
            at_ms,
            auction: format!("pot{at_ms}").into(),
            search_fields: r#"{"title":"tea pot","seller":"sue","currency":"KRW","price":1000}"#.into(),
        };
        let rows: Vec<ListEntry> = (0..left).rev().take(limit).map(entry).collect();
        Ok(vec![rows; lists.len()])
    }

    async fn post(&self, _node: NodeId, _auction: &AuctionId, _line: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::NotFound)
    }

    async fn follow(
        &self,
        _node: NodeId,
        _auction: &AuctionId,
        _after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        Err(PortError::NotFound)
    }
}

/// An edge without local shards, and the remote archive.
async fn with_remote_archive(many: u64, list_cache_ms: u64) -> (TestEdge, Arc<RemoteArchive>, tempfile::TempDir) {
    let home = tempfile::tempdir().unwrap();
    let archive = Some(Archive::embedded(home.path()).unwrap());
    let asked = watch::Sender::default();
    let other = Arc::new(RemoteArchive { many, asked });
    let options = Options {
        list_cache_ms,
        ..options()
    };
    let chats = other.clone();
    let wire = |ports| Ports {
        archive,
        chats,
        ..ports
    };
    let kit = TestEdge::with_ports(options, wire).await;
    kit.fake.elsewhere(2);
    (kit, other, home)
}

#[tokio::test]
async fn long_scans_run_one_at_a_time() {
    let (kit, other, _home) = with_remote_archive(1_000_000, 0).await;
    let far = |asked: &Vec<(usize, u64)>| asked.iter().filter(|(_, behind)| *behind >= FAR).count();
    let first = tokio::spawn(send_json(kit.http.get(kit.url("/api/v1/search?q=bowl"))));
    let mut asked = other.asked.subscribe();
    asked.wait_for(|asked| far(asked) > 0).await.unwrap();
    // A search that gets no permit returns a cursor at its position.
    let (status, page) = kit.get("/api/v1/search?q=cup").await;
    assert_eq!(status, 200, "{page}");
    assert_eq!(page["items"], serde_json::json!([]));
    assert!(page["next"].is_string(), "{page}");
    assert_eq!(far(&asked.borrow()), 1);
    first.abort();
}

#[tokio::test]
async fn cached_searches_query_other_nodes_once() {
    // cache TTL in ms | remote requests for two searches
    for (list_cache_ms, wanted) in [(0, 2), (3_600_000, 1)] {
        let (kit, other, _home) = with_remote_archive(1, list_cache_ms).await;
        let seller = kit.guest("seller").await;
        kit.live(&seller, "pot0").await;
        let reason = "broken".into();
        kit.fake.act("pot0", "op", Action::Cancel { reason });
        check(&kit, "currency=KRW&min=1", "pot0").await;
        // A closed auction is cached, so its shard is not read again.
        kit.fake.make_unreadable(Some("pot0"));
        check(&kit, "currency=KRW&min=1", "pot0").await;
        let asked = other.asked.borrow();
        assert_eq!(asked.len(), wanted, "{list_cache_ms}");
        assert!(asked.iter().all(|(lists, _)| *lists > 2), "for all lists at once");
    }
}

#[tokio::test]
async fn korean_and_japanese_are_found_as_shoppers_type_them() {
    let (kit, _home) = archived([
        seen("shoes", Phase::Closed, "나이키 에어 운동화", 100, 1),
        seen("card", Phase::Closed, "ポケモンカード", 100, 2),
        seen("phone", Phase::Closed, "아이폰 15", 100, 3),
    ])
    .await;
    check(&kit, "q=나이키운동화", "shoes").await;
    check(&kit, "q=ぽけもん", "card").await;
    check(&kit, "q=dkdlvhs&fuzzy=true", "phone").await;
}

/// The searches that must have the same results on every backend, read in pages of one.
async fn check_backend(kit: &TestEdge, archive: &Archive, updates_index: bool) {
    let lots = [
        ("shoes", "나이키 에어 운동화"),
        ("card", "ポケモンカード"),
        ("doll", "ぽけもん doll"),
        ("phone", "아이폰 15"),
        ("knife", "Porcelain knife"),
        ("bowl", "Porcelain bowl"),
        ("one", "Jordan 1 retro"),
        ("thirteen", "Jordan 13 retro"),
        ("ring", "Ring 1.5 ct"),
        ("cat", "置物 招き猫"),
    ];
    let writes = (1..).zip(lots).filter_map(|(minute, (id, title))| {
        let lot = AuctionState {
            currency: "USD".into(),
            ..seen(id, Phase::Closed, title, 100 * minute, minute)
        };
        project(None, lot, 0)
    });
    archive.put(writes.collect()).await.unwrap();
    if updates_index {
        archive.update_index().await.unwrap();
    }
    for (params, wanted) in [
        ("q=porc", "bowl knife"),
        ("q=porcelain+knives", "knife"),
        ("q=porcelain&max=500", "knife"),
        ("q=porcelain&state=live", ""),
        ("q=porcelain&from_ms=360000", "bowl"),
        ("q=porcelain&to_ms=360000", "knife"),
        ("q=porcelian&fuzzy=true&state=closed", "bowl knife"),
        ("q=나이키운동화를", "shoes"),
        ("q=나이키가방", ""),
        ("q=ㅇㄷㅎ", "shoes"),
        ("q=ぽけもん", "doll card"),
        ("q=ポケモン", "doll card"),
        ("q=jordan+1+retro", "one"),
        ("q=jordna+1&fuzzy=true", "one"),
        ("q=1.5", "ring"),
        ("q=15", "phone"),
        ("q=猫の置物", "cat"),
        ("q=dkdlvhs", ""),
        ("q=dkdlvhs15&fuzzy=true", "phone"),
        ("currency=USD&min=200&max=300&state=closed", "doll card"),
        ("seller=sue&currency=USD&max=100", "shoes"),
    ] {
        let mut ids = Vec::new();
        let mut next = Some(String::new());
        while let Some(cursor) = next {
            let (status, page) = kit.get(&format!("/api/v1/search?{params}&limit=1{cursor}")).await;
            assert_eq!(status, 200, "{params}: {page}");
            ids.extend(page["items"][0]["auction"]["id"].as_str().map(String::from));
            next = page["next"].as_str().map(|next| format!("&cursor={next}"));
        }
        assert_eq!(ids.join(" "), wanted, "{params}");
    }
}

#[tokio::test]
async fn an_embedded_archive_has_the_results_of_every_backend() {
    let home = tempfile::tempdir().unwrap();
    let embedded = Archive::embedded(home.path()).unwrap();
    let archive = Some(embedded.clone());
    let kit = TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await;
    check_backend(&kit, &embedded, false).await;
    check_backend(&kit, &embedded, true).await;
}

#[tokio::test]
async fn searches_keep_their_released_order() {
    for has_index in [false, true] {
        let home = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(home.path()).unwrap();
        // It starts first and ends last.
        let long = AuctionState {
            shard_time_ms: 600_000,
            ..seen("long", Phase::Closed, "Porcelain 항아리", 100, 1)
        };
        let short = seen("short", Phase::Closed, "Porcelain 항아리", 100, 2);
        let writes = [long, short].map(|lot| project(None, lot, 0).unwrap());
        archive.put(writes.into()).await.unwrap();
        if has_index {
            archive.update_index().await.unwrap();
        }
        let archive = Some(archive);
        let kit = TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await;
        for filter in ["state=closed", "currency=KRW"] {
            check(&kit, &format!("q=porcelain&{filter}"), "short long").await;
            for text in ["q=", "q=p", "q=ㅎㅇㄹ", "q=porcelian&fuzzy=true"] {
                check(&kit, text, "short long").await;
                check(&kit, &format!("{text}&{filter}"), "long short").await;
                check(&kit, &format!("{text}&{filter}&seller=sue"), "short long").await;
            }
        }
    }
}

#[tokio::test]
async fn a_result_that_no_replica_can_read_is_reported_as_missing() {
    let (kit, _other, _home) = with_remote_archive(1, 0).await;
    kit.fake.make_unreadable(Some("pot0"));
    let (status, page) = kit.get("/api/v1/search?q=pot").await;
    assert_eq!(status, 200, "{page}");
    assert_eq!(page["missing"].as_array().map(Vec::len), Some(1), "{page}");
}
