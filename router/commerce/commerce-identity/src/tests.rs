//! The pure rules, and submissions whose commits fail.

use crate::{
    IdentityField, IdentityRules, IdentitySettings, Revenue, SellerIdentity, SellerKind, Threshold, Trigger, changes,
    reads::public_part,
    status::{DAY_MS, Duty, IdentityStatus, Review, Standing, Submission},
    validate,
    volume::SalesVolume,
};
use auction::{Currency, Id};
use commerce_core::{
    site::{self, SiteEdit},
    testing::{CommitFault, MemoryCluster, START_MS},
};
use commerce_types::error::Error;

fn trader() -> SellerIdentity {
    SellerIdentity {
        kind: SellerKind::Trader,
        legal_name: "Kiln".into(),
        country: "KR".into(),
        register_number: "124-81-00998".into(),
        tax_number: "1248100998".into(),
        tax_country: "KR".into(),
        ..SellerIdentity::default()
    }
}

fn submission(revision: u64) -> Submission {
    Submission {
        revision,
        kind: SellerKind::Trader,
        fields: [IdentityField::Address].into(),
        review: Review::Pending,
        changed_ms: 0,
    }
}

#[test]
fn a_threshold_covers_a_year_and_keeps_currencies_apart() {
    let currency = Currency(*b"USD");
    let mut volume = SalesVolume::default();
    volume.add_lot(currency, 60, START_MS);
    volume.add_lot(currency, 40, START_MS);
    volume.add_lot(Currency(*b"KRW"), 9_000, START_MS);
    for (sales, amount, needs_both, days, expected) in [
        (Some(3), 100, true, 366, true),
        (Some(3), 100, false, 378, false),
        (Some(3), 101, true, 0, false),
        (Some(3), 101, false, 0, true),
        (Some(4), 100, true, 0, false),
        (None, 100, true, 0, true),
        (None, 101, false, 0, false),
    ] {
        let revenue = vec![Revenue { currency, amount }];
        let trigger = Trigger::From(Threshold {
            sales,
            revenue,
            needs_both,
        });
        assert_eq!(
            volume.triggers(&trigger, START_MS + days * DAY_MS),
            expected,
            "{trigger:?}"
        );
    }
}

#[test]
fn a_rejected_seller_cannot_lift_a_suspension_by_submitting_again() {
    let mut rules = IdentityRules {
        grace_days: 1,
        ..IdentityRules::default()
    };
    let mut status = IdentityStatus {
        due_ms: Some(10),
        ..IdentityStatus::default()
    };
    assert_eq!(status.standing(&rules, Duty::AnyIdentity, 9), Standing::Due);
    status.submit(submission(1));
    assert_eq!(status.standing(&rules, Duty::AnyIdentity, 10), Standing::Complete);
    assert_eq!(status.deadline_ms(&rules, Duty::AnyIdentity, 10), Some(10));
    status.decide(1, Review::Rejected, 10).unwrap();
    assert!(!status.terms(true).unwrap().is_disclosed);
    status.submit(submission(2));
    assert_eq!(status.standing(&rules, Duty::AnyIdentity, 10), Standing::Suspended);
    status.decide(2, Review::Verified, 10).unwrap();
    status.due_ms = status.deadline_ms(&rules, Duty::AnyIdentity, 10);
    assert_eq!(status.standing(&rules, Duty::AnyIdentity, 10), Standing::Complete);

    rules.trader_fields.insert(IdentityField::Phone);
    assert_eq!(status.deadline_ms(&rules, Duty::AnyIdentity, 20), Some(20 + DAY_MS));
}

#[test]
fn a_verified_revision_applies_until_the_next_is_verified_or_it_is_revoked() {
    let mut status = IdentityStatus::default();
    status.submit(submission(1));
    status.decide(1, Review::Verified, 0).unwrap();
    status.submit(submission(2));
    status.submit(submission(3));
    assert!(matches!(status.decide(2, Review::Verified, 0), Err(Error::Stale(_))));
    for (revision, review, in_force) in [
        (3, Review::Rejected, 1),
        (3, Review::Verified, 3),
        (1, Review::Rejected, 3),
    ] {
        let mut decided = status.clone();
        for _ in 0..2 {
            decided.decide(revision, review, 0).unwrap();
            assert_eq!(decided.terms(true).unwrap().revision, in_force);
        }
    }
}

#[test]
fn a_tax_number_is_public_only_as_a_business_registers_number() {
    assert_eq!(public_part(&trader()).unwrap().register_number, "124-81-00998");
    let mut sole_trader = SellerIdentity {
        country: "ES".into(),
        register_number: "54362315-k".into(),
        vat_number: "ES54362315K".into(),
        tax_number: "54362315K".into(),
        ..trader()
    };
    assert!(!format!("{:?}", public_part(&sole_trader).unwrap()).contains("54362315"));
    sole_trader.kind = SellerKind::Private;
    assert_eq!(public_part(&sole_trader), None);
}

#[test]
fn an_invalid_identity_names_its_field() {
    let rules = IdentityRules {
        trader_fields: [IdentityField::TaxNumber].into(),
        ..IdentityRules::default()
    };
    let refuses = |field: &str, change: fn(&mut SellerIdentity)| {
        let mut identity = trader();
        change(&mut identity);
        let error = validate::seller(&identity, &rules, START_MS).unwrap_err();
        assert!(error.to_string().starts_with(field), "{error}");
    };
    assert_eq!(validate::seller(&trader(), &rules, START_MS), Ok(()));
    refuses("tax_number", |it| it.tax_number.clear());
    refuses("tax_country", |it| it.tax_country = "ZZ".into());
    refuses("register_number", |it| it.kind = SellerKind::Private);
    refuses("vat_number", |it| it.vat_number = "DE 136 695 978".into());
    refuses("birth_date", |it| it.birth_date = "1990-02-29".into());
    refuses("birth_date", |it| it.birth_date = "2090-02-28".into());
    refuses("bank_account", |it| {
        it.bank_account = "DE88 3704 0044 0532 0130 00".into();
    });
    refuses("email", |it| it.email = "kiln".into());
}

#[tokio::test]
async fn a_retried_submission_makes_one_revision() {
    for fault in [CommitFault::Lost, CommitFault::ResponseLost, CommitFault::Repeated] {
        let cluster = MemoryCluster::new();
        let cx = cluster.context();
        let seller = Id::parse("m-sue").unwrap();
        let settings = IdentitySettings {
            sellers: Some(IdentityRules::default()),
            ..IdentitySettings::default()
        };
        site::edit(&cx, SiteEdit::Identity(Box::new(settings))).await.unwrap();
        cluster.fail_commit(0, fault);
        let first = changes::submit(&cx, &seller, trader()).await;
        assert!(matches!(first, Ok(()) | Err(Error::Timeout)));
        changes::submit(&cx, &seller, trader()).await.unwrap();
        assert_eq!(cluster.records("seller_identity").len(), 1, "{fault:?}");
    }
}

#[test]
fn a_rejected_claim_to_be_private_counts_only_once_it_is_verified() {
    let private = |revision| Submission {
        kind: SellerKind::Private,
        ..submission(revision)
    };
    let mut status = IdentityStatus::default();
    status.submit(private(1));
    assert!(status.terms(false).is_some());
    status.decide(1, Review::Rejected, 0).unwrap();
    status.submit(private(2));
    assert!(status.terms(false).is_none());
    status.decide(2, Review::Verified, 0).unwrap();
    assert!(status.terms(false).is_some());
}
