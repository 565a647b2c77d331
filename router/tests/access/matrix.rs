//! Tries every OpenAPI operation with every role and scope, also after a demotion or a ban that the edge has not seen.
//!
//! Each request addresses an auction in a phase where the seller could make it, so only authorization decides.

use super::{
    account, ban, change,
    fixture::{Fixture, Target},
    rules::{ANY_SCOPE, FRAMES, OPERATIONS, Role, SCOPES, TOKEN_ONLY},
};
use auction::Rights;
use marketplace::account::{AccountOp, DEFAULT_RIGHTS};
use reqwest::Method;
use router_testkit::harness::TestUser;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// What happened to an account after its token was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Since {
    Unchanged,
    DemotedTo(Role),
    Banned,
}

/// Each role, then each role that has an account after a demotion and after a ban.
fn callers() -> Vec<(Role, Since)> {
    use Role::*;
    let roles = [
        Anonymous,
        Guest,
        GuestSeller,
        Owner,
        Member,
        Moderator,
        Operator,
        Auditor,
        Viewer,
        FormerSeller,
    ];
    let demotions = [
        (Owner, FormerSeller),
        (Member, Viewer),
        (Moderator, Member),
        (Operator, Member),
        (Auditor, Member),
    ];
    let lost = demotions.map(|(role, to)| [(role, Since::DemotedTo(to)), (role, Since::Banned)]);
    let unchanged = roles.map(|role| (role, Since::Unchanged));
    unchanged.into_iter().chain(lost.into_iter().flatten()).collect()
}

fn apply(fixture: &Fixture, user: &TestUser, since: Since) {
    let command = match since {
        Since::Unchanged => return,
        Since::Banned => ban(),
        Since::DemotedTo(role) => AccountOp::SetRights {
            rights: match role {
                Role::Viewer => Rights::MEMBER,
                Role::FormerSeller => Rights::BIDDER,
                _ => DEFAULT_RIGHTS,
            },
        },
    };
    change(&fixture.edge, user, command);
}

fn outcome_of(outcomes: &str, role: Role) -> char {
    outcomes.chars().nth(role as usize).unwrap()
}

/// The outcome without the caller's staff role, if any.
fn outcome_without_staff_role(outcomes: &str, role: Role) -> char {
    let is_staff = matches!(role, Role::Moderator | Role::Operator | Role::Auditor);
    outcome_of(outcomes, if is_staff { Role::Member } else { role })
}

/// A row of [`OPERATIONS`].
struct Rule {
    operation: &'static str,
    method: &'static str,
    path: &'static str,
    phase: &'static str,
    body: &'static str,
    outcomes: &'static str,
}

impl Rule {
    fn all() -> Vec<Rule> {
        let rules = OPERATIONS.iter().map(|&(operation, phase, body, outcomes)| {
            let (method, path) = operation.split_once(' ').unwrap();
            Rule {
                operation,
                method,
                path,
                phase,
                body,
                outcomes,
            }
        });
        rules.collect()
    }

    fn expected(&self, role: Role, since: Since) -> char {
        // The session endpoints take a refresh token instead, and the gateway's takes a gateway key.
        let has_own_credential = self.path.starts_with("/api/v1/auth/") || self.path.starts_with("/api/v1/gateway/");
        let needs_token = outcome_of(self.outcomes, Role::Anonymous) == '1' && !has_own_credential;
        match since {
            Since::Unchanged => outcome_of(self.outcomes, role),
            _ if TOKEN_ONLY.contains(&self.operation) => outcome_without_staff_role(self.outcomes, role),
            Since::DemotedTo(to) => outcome_of(self.outcomes, to),
            Since::Banned if needs_token => '3',
            Since::Banned => outcome_without_staff_role(self.outcomes, role),
        }
    }

    /// The acceptable outcomes for an API token with `scope`, whose creator is or was an operator.
    fn expected_for_scope(&self, scope: &str, creator: Since) -> Vec<char> {
        let Some((_, accepted)) = SCOPES.iter().find(|(operation, _)| *operation == self.operation) else {
            // A public route may ignore the token.
            return vec!['1', outcome_of(self.outcomes, Role::Anonymous)];
        };
        if creator == Since::Unchanged && accepted.iter().any(|one| [scope, ANY_SCOPE].contains(one)) {
            vec![outcome_of(self.outcomes, Role::Operator)]
        } else {
            vec!['3']
        }
    }

    /// Sends the request, and replaces the target if the request may have changed it.
    async fn send(&self, fixture: &Fixture, target: &mut Target, token: Option<&str>) -> char {
        let outcome = fixture.request(self.method, target, self.body, token).await;
        if outcome == '+' && self.method != "get" {
            *target = fixture.target(self.path, self.phase).await;
        }
        outcome
    }
}

#[test]
fn every_operation_has_a_rule() {
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let mut described = BTreeSet::new();
    for (path, item) in api["paths"].as_object().unwrap() {
        described.extend(
            item.as_object()
                .unwrap()
                .keys()
                .map(|method| format!("{method} {path}")),
        );
    }
    let rules = Rule::all().into_iter();
    let ruled: BTreeSet<String> = rules.map(|rule| format!("{} {}", rule.method, rule.path)).collect();
    let unmatched: Vec<_> = described.symmetric_difference(&ruled).collect();
    assert!(unmatched.is_empty(), "add or remove these in rules.rs: {unmatched:#?}");
}

#[tokio::test]
async fn every_role_has_exactly_its_stored_permissions() {
    let (fixture, mut mismatches) = (Fixture::new().await, Vec::new());
    for rule in Rule::all() {
        let (mut target, mut wrong) = (fixture.target(rule.path, rule.phase).await, Vec::new());
        for (role, since) in callers() {
            let user = fixture.user(role, &target.auction);
            user.iter().for_each(|user| apply(&fixture, user, since));
            let token = user.as_ref().map(|user| user.token.as_str());
            let (outcome, expected) = (
                rule.send(&fixture, &mut target, token).await,
                rule.expected(role, since),
            );
            if outcome != expected {
                wrong.push(format!("{role:?} {since:?}: {outcome}, not {expected}"));
            }
        }
        if !wrong.is_empty() {
            mismatches.push(format!(
                "{} {} {}: {}",
                rule.method,
                rule.path,
                rule.phase,
                wrong.join("; ")
            ));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[tokio::test]
async fn every_scope_has_exactly_its_permissions_while_its_creator_has_them() {
    let (fixture, mut tokens, mut mismatches) = (Fixture::new().await, Vec::new(), Vec::new());
    for since in [Since::Unchanged, Since::DemotedTo(Role::Member), Since::Banned] {
        let creator = account(&fixture.edge, &format!("{since:?}"), Rights::OPERATOR);
        for (scope, _) in router::api_scopes() {
            let body = json!({"name": format!("t{}", tokens.len()), "scopes": [scope]});
            let created = fixture
                .edge
                .call(Method::POST, "/api/v1/admin/tokens", Some(&creator), body);
            tokens.push((scope, since, created.await.1["token"].as_str().unwrap().to_owned()));
        }
        apply(&fixture, &creator, since);
    }
    for rule in Rule::all() {
        let (mut target, mut wrong) = (fixture.target(rule.path, rule.phase).await, Vec::new());
        for (scope, since, token) in &tokens {
            let outcome = rule.send(&fixture, &mut target, Some(token)).await;
            if !rule.expected_for_scope(scope, *since).contains(&outcome) {
                wrong.push(format!("{scope} {since:?}: {outcome}"));
            }
        }
        if !wrong.is_empty() {
            mismatches.push(format!("{} {}: {}", rule.method, rule.path, wrong.join("; ")));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[tokio::test]
async fn a_banned_users_data_token_opens_only_their_own_data() {
    const OWN_DATA: [&str; 3] = ["get /api/v1/me", "get /api/v1/me/export", "delete /api/v1/me"];
    let fixture = Fixture::new().await;
    let data_token = |name: &str| {
        let user = account(&fixture.edge, name, DEFAULT_RIGHTS.and(Rights::OPERATOR));
        apply(&fixture, &user, Since::Banned);
        let id = auction::Id::parse(&user.id).unwrap();
        fixture.edge.edge.tokens().mint_data_token(&id, 3_600_000).unwrap()
    };
    let mut mismatches = Vec::new();
    for (number, rule) in Rule::all().iter().enumerate() {
        let mut target = fixture.target(rule.path, rule.phase).await;
        let expected = if OWN_DATA.contains(&rule.operation) {
            vec!['+']
        } else {
            // A public route may ignore the token.
            vec!['1', outcome_of(rule.outcomes, Role::Anonymous)]
        };
        let token = data_token(&format!("banned{number}"));
        let outcome = rule.send(&fixture, &mut target, Some(&token)).await;
        if !expected.contains(&outcome) {
            mismatches.push(format!("{} {}: {outcome}", rule.method, rule.path));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");

    let mut socket = fixture.edge.socket().await;
    socket.send(json!({"t": "hello", "token": data_token("socket")})).await;
    assert_eq!(socket.next().await["problem"]["status"], 401);
}

/// The account changes after the socket has authenticated. No frame needs a role but a staff member's `join` of a
/// draft. A ban reaches bids and chat through the auction's shard, not the edge.
#[tokio::test]
async fn an_open_socket_loses_a_staff_role_with_the_account() {
    let (fixture, mut mismatches) = (Fixture::new().await, Vec::new());
    for &(frame, reply, phase, outcomes) in FRAMES {
        for (role, since) in callers() {
            let auction = fixture.target("", phase).await.auction;
            let mut socket = match fixture.user(role, &auction) {
                None => fixture.edge.socket().await,
                Some(user) => {
                    let socket = fixture.edge.authed_socket(&user).await;
                    apply(&fixture, &user, since);
                    socket
                }
            };
            if reply == "chat" {
                socket.join(&auction).await;
            }
            socket.raw(frame.replace("{id}", &auction)).await;
            let received = socket.until(&[reply, "problem"]).await;
            let code = received["problem"]["code"].as_str();
            let outcome = match code.or(received["verdict"]["code"].as_str()) {
                Some("auth") if received["problem"]["status"] == 401 => '1',
                Some("auth") => '3',
                Some("not_open") => '-',
                _ => '+',
            };
            let expected = match since {
                Since::Unchanged => outcome_of(outcomes, role),
                Since::DemotedTo(_) | Since::Banned => outcome_without_staff_role(outcomes, role),
            };
            if outcome != expected {
                mismatches.push(format!(
                    "{frame} {phase}: {role:?} {since:?}: {outcome}, not {expected}"
                ));
            }
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}
