//! The site's settings, documents, consent and applications, with lost and repeated commits.

use super::{
    applications::{self, ApplicationStatus, SellerApplication},
    consents::{self, Consents},
    *,
};
use crate::{
    records::RecordKind,
    testing::{CommitFault, MemoryCluster},
};
use std::time::Duration;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

async fn set(cx: &Context, settings: Settings, if_revision: Option<u64>) -> Result<Arc<Site>> {
    let change = SiteEdit::Settings {
        settings,
        fees: None,
        if_revision,
    };
    edit(cx, change).await
}

fn with_commission(commission_bps: Option<u32>) -> Settings {
    Settings {
        commission_bps,
        ..Settings::default()
    }
}

async fn publish_terms(cx: &Context, en: &str, is_minor: bool) -> u64 {
    let publish = SiteEdit::Publish {
        document: Document::Terms,
        text: DocumentText {
            en: en.into(),
            ko: String::new(),
        },
        is_minor,
    };
    edit(cx, publish).await.unwrap().documents[&Document::Terms].version
}

async fn require_approval(cx: &Context) {
    let settings = Settings {
        selling: Selling::Approval,
        ..Settings::default()
    };
    set(cx, settings, None).await.unwrap();
}

async fn listed(cx: &Context, status: ApplicationStatus) -> Vec<Id> {
    let page = applications::list(cx, status, None).await.unwrap();
    page.items.into_iter().map(|(user, _)| user).collect()
}

#[tokio::test(start_paused = true)]
async fn a_node_uses_its_copy_until_it_refreshes() {
    let cluster = MemoryCluster::new();
    let (here, there) = (cluster.context(), cluster.context());
    current(&there).await.unwrap();
    set(&here, with_commission(Some(800)), None).await.unwrap();
    let requests = cluster.requests();
    assert_eq!(commission_bps(&here, u64::MAX).await, Ok(800));
    assert_eq!(commission_bps(&there, u64::MAX).await, Ok(0));
    assert_eq!(cluster.requests(), requests);
    refresh(&there, Consistency::Leader).await.unwrap();
    assert_eq!(commission_bps(&there, u64::MAX).await, Ok(800));
}

#[tokio::test(start_paused = true)]
async fn a_slow_read_does_not_undo_an_edit() {
    let cx = MemoryCluster::new().context();
    let edit_count = cx.site.edit_count();
    set(&cx, with_commission(Some(800)), None).await.unwrap();
    cx.site.store_read(Arc::default(), edit_count);
    assert_eq!(commission_bps(&cx, u64::MAX).await, Ok(800));
}

#[tokio::test(start_paused = true)]
async fn a_lot_gets_the_fee_rules_of_its_opening() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    let set_fees = |processing_bps| {
        let currencies = Vec::new();
        let change = SiteEdit::Settings {
            settings: with_commission(Some(500)),
            fees: Some(FeeRules {
                processing_bps,
                currencies,
            }),
            if_revision: None,
        };
        edit(&cx, change)
    };
    assert_eq!(set_fees(0).await.unwrap().format(), 1);
    let mut openings = Vec::new();
    for bps in [290, 290, 350] {
        openings.push(cx.now_ms());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(set_fees(bps).await.unwrap().format(), 2);
    }
    // A client that does not know the rules keeps them.
    set(&cx, with_commission(Some(800)), None).await.unwrap();
    openings.push(cx.now_ms());
    for (at_ms, expected) in openings.into_iter().zip([0, 290, 290, 350]) {
        assert_eq!(fee_rules(&cx, at_ms).await.unwrap().processing_bps, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lot_gets_the_commission_of_its_opening() {
    let cx = MemoryCluster::new().context();
    let mut openings = Vec::new();
    for bps in [Some(500), Some(800), None] {
        openings.push(cx.now_ms());
        tokio::time::advance(Duration::from_secs(1)).await;
        set(&cx, with_commission(bps), None).await.unwrap();
    }
    openings.push(cx.now_ms());
    for (at_ms, expected) in openings.into_iter().zip([0, 500, 800, 0]) {
        assert_eq!(commission_bps(&cx, at_ms).await, Ok(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn an_outdated_edit_is_refused_but_a_repeat_is_not() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    cluster.fail_commit(0, CommitFault::Repeated);
    let first = set(&cx, with_commission(Some(500)), Some(0)).await.unwrap();
    assert_eq!(first.revision, 1);
    let outdated = set(&cx, with_commission(Some(900)), Some(0)).await;
    assert!(matches!(outdated, Err(Error::Stale(_))), "{outdated:?}");
}

#[tokio::test(start_paused = true)]
async fn only_the_current_logo_is_stored() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    for name in ["a", "b", "b"] {
        let reference = LogoRef {
            id: name.into(),
            size_px: 192,
        };
        let image = Logo { png: name.into() };
        edit(&cx, SiteEdit::Logo(Some((reference, image)))).await.unwrap();
        assert_eq!(logo(&cx, &id(name)).await.unwrap().unwrap().png, name);
        assert_eq!(cluster.records(Logo::KIND).len(), 1);
    }
    assert_eq!(edit(&cx, SiteEdit::Logo(None)).await.unwrap().logo, None);
    assert!(cluster.records(Logo::KIND).is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_a_major_version_needs_new_consent() {
    let cluster = MemoryCluster::new();
    let (cx, lagging, ann) = (cluster.context(), cluster.context(), id("m-ann"));
    current(&lagging).await.unwrap();
    let first = publish_terms(&cx, "Be kidn.", false).await;
    assert_eq!(publish_terms(&cx, "Be kidn.", false).await, first, "a repeat");
    let given = consents::accept(&lagging, &ann, &[(Document::Terms, first)])
        .await
        .unwrap();

    publish_terms(&cx, "Be kind.", true).await;
    assert!(given.pending(&current(&cx).await.unwrap()).is_empty());
    let major = publish_terms(&cx, "Pay on time.", false).await;
    assert_eq!(given.pending(&current(&cx).await.unwrap()), [(Document::Terms, major)]);

    let outdated = consents::accept(&cx, &ann, &[(Document::Terms, first)]).await;
    assert!(matches!(outdated, Err(Error::Stale(_))), "{outdated:?}");
    let accepted = document(&cx, Document::Terms, first).await.unwrap().unwrap();
    assert_eq!(accepted.text.en, "Be kidn.");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_decision_leaves_the_application_in_exactly_one_list() {
    use ApplicationStatus::{Approved, Pending};
    for fault in [CommitFault::Lost, CommitFault::ResponseLost, CommitFault::Repeated] {
        for commits_before in 0..3 {
            let cluster = MemoryCluster::new();
            let (cx, ann) = (cluster.context(), id("m-ann"));
            require_approval(&cx).await;
            applications::submit(&cx, &ann, "Ann", "Pottery").await.unwrap();
            cluster.fail_commit(commits_before, fault);
            let decided = applications::decide(&cx, &ann, None, Approved, "").await;
            let status = applications::of(&cx, &ann).await.unwrap().unwrap().status;
            assert!(decided.is_err() || status == Approved, "{fault:?} {commits_before}");

            tokio::time::advance(Duration::from_secs(7_200)).await;
            for list in [Pending, Approved] {
                let expected = Vec::from_iter((list == status).then(|| ann.clone()));
                assert_eq!(listed(&cx, list).await, expected, "{fault:?} {commits_before}");
            }
            assert_eq!(cluster.records("seller_application_entry").len(), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_queue_is_paged_oldest_first() {
    let cx = MemoryCluster::new().context();
    require_approval(&cx).await;
    let users: Vec<Id> = (0..120).rev().map(|number| id(&format!("m-{number}"))).collect();
    for user in &users {
        tokio::time::advance(Duration::from_millis(1)).await;
        applications::submit(&cx, user, "Ann", "Pottery").await.unwrap();
    }
    let (mut found, mut after) = (Vec::new(), None::<String>);
    for is_last in [false, false, true] {
        let page = applications::list(&cx, ApplicationStatus::Pending, after.as_deref())
            .await
            .unwrap();
        assert_eq!(page.next.is_none(), is_last);
        found.extend(page.items.into_iter().map(|(user, _)| user));
        after = page.next;
    }
    assert_eq!(found, users);
}

#[track_caller]
fn assert_format<T: RecordKind>(json: &str) {
    let value: T = serde_json::from_str(json).unwrap();
    assert_eq!(serde_json::to_string(&value).unwrap(), json);
}

#[test]
fn stored_formats_do_not_change() {
    assert_format::<Site>(concat!(
        r##"{"revision":1,"settings":{"name":"n","accent":"#0a8048","currencies":["KRW"],"commission_bps":5,"##,
        r#""categories":[{"id":"i","name":"n","name_ko":"k"}],"selling":"approval"},"logo":{"id":"l","size_px":192},"#,
        r#""documents":{"terms":{"version":3,"consent_version":2}},"earlier_commissions":[{"until_ms":1,"bps":null}]}"#
    ));
    assert_format::<Site>(concat!(
        r#"{"revision":1,"settings":{"name":"n","accent":null,"currencies":[],"commission_bps":null,"categories":[],"#,
        r#""selling":"open"},"logo":null,"documents":{},"earlier_commissions":[],"fees":{"processing_bps":290,"#,
        r#""currencies":[{"currency":"USD","min_commission":50,"processing_fixed":30,"max_shipping":5000}]},"#,
        r#""earlier_fees":[{"until_ms":1,"fees":{"processing_bps":0,"currencies":[]}}]}"#
    ));
    assert_format::<Logo>(r#"{"png":"AA=="}"#);
    assert_format::<DocumentVersion>(r#"{"text":{"en":"e","ko":"k"},"published_ms":1}"#);
    assert_format::<Consents>(r#"{"accepted":[{"document":"privacy","version":2,"accepted_ms":1}]}"#);
    assert_format::<SellerApplication>(r#"{"status":"pending","name":"n","message":"m","note":"o","changed_ms":1}"#);
}
