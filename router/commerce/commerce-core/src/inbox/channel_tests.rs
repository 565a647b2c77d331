//! The preferences, transient notices, and the fan-out.

use super::{
    fan_out::{Audience, Batch},
    preferences::Preferences,
    *,
};
use crate::{
    follows::{Follower, Following},
    testing::{CommitFault, MemoryCluster},
};
use commerce_types::ids::fixed_id;
use serde_json::json;

async fn turn_off(cx: &Context, user: &Id, topic: NoticeTopic, channel: Channel) {
    let change = |contact: &mut Contact| {
        contact.preferences.set(topic, channel, false);
        Ok(())
    };
    Contact::update(cx, user, change).await.unwrap();
}

fn scheduled(seller: &Id, starts_ms: u64, at_ms: u64) -> Activity {
    Activity::of_show(
        ActivityKind::ShowScheduled,
        &fixed_id("tea"),
        seller,
        Some(starts_ms),
        at_ms,
    )
}

#[tokio::test(start_paused = true)]
async fn a_transient_notice_is_pushed_without_a_commit_until_its_topic_is_off() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    let ann = fixed_id("m-ann");
    let outbid = Activity::new(ActivityKind::Outbid, "jar", 0);
    deliver(&cx, &ann, outbid.clone()).await.unwrap();
    assert_eq!(cluster.records("head").len(), 0);
    turn_off(&cx, &ann, NoticeTopic::Bids, Channel::Push).await;
    deliver(&cx, &ann, outbid).await.unwrap();
    assert_eq!(cluster.pushed(), [ann]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_is_off_in_the_app_is_listed_without_a_badge() {
    let cx = MemoryCluster::new().context();
    let ann = fixed_id("m-ann");
    turn_off(&cx, &ann, NoticeTopic::Purchases, Channel::Inbox).await;
    for kind in [ActivityKind::Shipped, ActivityKind::PaymentDeclined] {
        deliver(&cx, &ann, Activity::new(kind, "jar", 0)).await.unwrap();
    }
    assert_eq!(list(&cx, &ann).await.unwrap().len(), 2);
    assert_eq!(Inbox::of(&cx, &ann).await.unwrap().unread.purchases, 1);
}

#[tokio::test(start_paused = true)]
async fn a_fan_out_whose_pages_all_repeat_tells_each_follower_once() {
    let cx = MemoryCluster::new().context();
    let sue = fixed_id("m-sue");
    let users: Vec<Id> = (0..250).map(|n| Id::parse(&format!("m-{n}")).unwrap()).collect();
    for user in &users {
        cx.records.put_if(&sue, user.as_str(), &Follower {}, 0).await.unwrap();
    }
    // The first user's unfollow was interrupted.
    for user in &users[1..] {
        cx.records
            .put_if(user, sue.as_str(), &Following { since_ms: 0 }, 0)
            .await
            .unwrap();
    }
    let audience = Audience::followers(&sue);
    let notice = scheduled(&sue, 9, 1);
    let mut batches = vec![Batch::FIRST];
    while let Some(batch) = batches.pop() {
        batch.send(&cx, &audience, None, &notice).await.unwrap();
        batches.extend(batch.send(&cx, &audience, None, &notice).await.unwrap());
    }
    for (index, user) in users.iter().enumerate() {
        assert_eq!(
            Inbox::of(&cx, user).await.unwrap().latest,
            u64::from(index > 0),
            "{user}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_show_is_announced_again_only_with_a_new_start() {
    let cx = MemoryCluster::new().context();
    let ann = fixed_id("m-ann");
    for (starts_ms, at_ms, announced) in [(9, 1, 1), (9, 2, 1), (8, 3, 2), (9, 1, 2)] {
        deliver(&cx, &ann, scheduled(&fixed_id("m-sue"), starts_ms, at_ms))
            .await
            .unwrap();
        assert_eq!(Inbox::of(&cx, &ann).await.unwrap().latest, announced);
    }
}

#[test]
fn unsubscribing_from_everything_stores_only_what_release_0_4_0_reads() {
    let mut preferences = Preferences::default();
    for topic in NoticeTopic::ALL {
        preferences.set(topic, Channel::Email, false);
    }
    assert!(!preferences.is_on(NoticeTopic::Staff, Channel::Email));
    assert_eq!(
        json!(preferences),
        json!({"muted": ["payments", "purchases", "sales", "messages", "disputes"]})
    );
}

#[test]
fn the_stored_forms_of_choices_and_of_the_push_job_are_stable() {
    let stored = json!({"muted": [], "choices": {"following": {"inbox": false, "push": false, "email": true}}});
    assert_eq!(json!(Preferences::deserialize(&stored).unwrap()), stored);
    assert_eq!(json!(push::PushEntry { id: "a".into() }), json!({"id": "a"}));
}

#[tokio::test(start_paused = true)]
async fn a_fan_out_retries_only_the_users_who_failed() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    let sue = fixed_id("m-sue");
    let users = ["m-ann", "m-bob", "m-cyd"].map(fixed_id);
    for user in &users {
        cx.records.put_if(&sue, user.as_str(), &Follower {}, 0).await.unwrap();
        let following = Following { since_ms: 0 };
        cx.records.put_if(user, sue.as_str(), &following, 0).await.unwrap();
    }
    let audience = Audience::followers(&sue);
    let notice = scheduled(&sue, 9, 1);
    cluster.fail_commit(0, CommitFault::Lost);
    let remaining = Batch::FIRST.send(&cx, &audience, None, &notice).await.unwrap();
    assert!(matches!(&remaining[..], [Batch::Failed(failed)] if failed.len() == 1));
    assert_eq!(cluster.records("inbox_entry").len(), 2);

    // A retry without progress fails, so that its job backs off.
    let retry = &remaining[0];
    cluster.fail_commit(0, CommitFault::Lost);
    assert!(retry.send(&cx, &audience, None, &notice).await.is_err());
    assert!(retry.send(&cx, &audience, None, &notice).await.unwrap().is_empty());
    for user in &users {
        assert_eq!(Inbox::of(&cx, user).await.unwrap().latest, 1, "{user}");
    }
}
