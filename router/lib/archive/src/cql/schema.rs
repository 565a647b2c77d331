//! Schema migrations. `schema.cql` lists the steps, and the keyspace's `steps` table records those that were applied.
//!
//! Concurrent schema changes are unsafe on Cassandra, even with `IF NOT EXISTS`, so a node applies a step only under a
//! lock. It writes an expiring claim to `steps`, and holds the lock if it then reads no other claim. With quorum reads and
//! writes, at least one of two contenders sees the other. This needs no lightweight transaction, which some ScyllaDB
//! releases lack on tablets. The keyspace and `steps` precede the lock, so all nodes also send their schema changes to the
//! same coordinator, which serializes them.
//!
//! A node may die before recording a step, so applying one is idempotent. Applied steps are never edited, so a foreign
//! keyspace is detected at startup and not by a later query error. Existing objects are not created again, so a role with
//! only read and write permissions is enough afterwards.

use super::topology::Topology;
use crate::{ArchiveError, failed};
use scylla::{
    client::session::Session,
    policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy},
    statement::unprepared::Statement,
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const STEPS: &str = include_str!("../schema.cql");
const CREATE_STEPS_TABLE: &str = "CREATE TABLE IF NOT EXISTS steps (step int PRIMARY KEY, statement text)";
/// A claim has a random negative step number. Its timestamps are fixed, because the coordinators' clocks differ.
const CLAIM: &str = "INSERT INTO steps (step, statement) VALUES (?, 'lock') USING TTL 30 AND TIMESTAMP 1";
const RELEASE: &str = "DELETE FROM steps USING TIMESTAMP 2 WHERE step = ?";
/// Shorter than a claim's TTL.
const SCHEMA_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than a claim's TTL.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);

/// The `steps` table: statements by step number.
type StepRows = BTreeMap<i32, String>;

/// Creates the keyspace if necessary, selects it and migrates it.
pub(super) async fn open(session: Session, keyspace: String, replicas: u32) -> Result<Session, ArchiveError> {
    if session.get_cluster_state().get_keyspace(&keyspace).is_none() {
        let topology = Topology::of(&session);
        topology.check_replicas(replicas)?;
        let create = format!(
            "CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {replicas}}}"
        );
        let created = change_schema(&session, &create).await;
        created.map_err(|error| topology.explain_racks(replicas, error))?;
    }
    session.use_keyspace(keyspace.as_str(), false).await.map_err(failed)?;
    migrate(&session, &keyspace, &steps()).await?;
    Ok(session)
}

/// The reachable database node with the lowest host id.
fn coordinator(session: &Session) -> Option<NodeIdentifier> {
    let cluster = session.get_cluster_state();
    let reachable = cluster.get_nodes_info().iter().filter(|node| node.is_connected());
    reachable.map(|node| node.host_id).min().map(NodeIdentifier::HostId)
}

async fn change_schema(session: &Session, text: &str) -> Result<(), ArchiveError> {
    let node = coordinator(session).ok_or_else(|| failed("no database node is reachable"))?;
    let mut statement = Statement::new(text);
    statement.set_load_balancing_policy(Some(SingleTargetLoadBalancingPolicy::new(node, None)));
    statement.set_request_timeout(Some(SCHEMA_CHANGE_TIMEOUT));
    session.query_unpaged(statement, ()).await.map_err(failed)?;
    // The driver does not wait if another node has just made the same change.
    session.await_schema_agreement().await.map(drop).map_err(failed)
}

/// The migration steps without comments and with normalised whitespace, so that reformatting does not change them.
fn steps() -> Vec<String> {
    let code: Vec<&str> = STEPS.lines().filter(|line| !line.starts_with("--")).collect();
    let normalize = |step: &str| step.split_whitespace().collect::<Vec<_>>().join(" ");
    let steps = code.join("\n").split(';').map(normalize).collect::<Vec<_>>();
    steps.into_iter().filter(|step| !step.is_empty()).collect()
}

/// Applies the steps that the current keyspace lacks.
async fn migrate(session: &Session, keyspace: &str, steps: &[String]) -> Result<(), ArchiveError> {
    let known = session.get_cluster_state();
    let known = known.get_keyspace(keyspace);
    let has_steps_table = known.is_some_and(|known| known.tables.contains_key("steps"));
    if !has_steps_table {
        change_schema(session, CREATE_STEPS_TABLE).await?;
    }
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        let rows = read_steps(session).await?;
        if next_step(&rows, steps)?.is_none() {
            return Ok(());
        }
        if claims(&rows).is_empty() && try_next_step(session, steps).await? {
            continue;
        }
        if Instant::now() >= deadline {
            return Err(failed("another node is migrating its schema"));
        }
        // The jitter separates contenders that both withdrew.
        let backoff = Duration::from_millis(50 + u64::from(rand::random::<u8>()));
        tokio::time::sleep(backoff).await;
    }
}

async fn read_steps(session: &Session) -> Result<StepRows, ArchiveError> {
    let found = session.query_unpaged("SELECT step, statement FROM steps", ()).await;
    let found = found.map_err(failed)?.into_rows_result().map_err(failed)?;
    let rows = found.rows::<(i32, String)>().map_err(failed)?;
    rows.collect::<Result<StepRows, _>>().map_err(failed)
}

fn claims(rows: &StepRows) -> Vec<i32> {
    rows.keys().copied().filter(|number| *number < 0).collect()
}

/// The first step that is not recorded, with its number.
fn next_step<'s>(rows: &StepRows, steps: &'s [String]) -> Result<Option<(i32, &'s str)>, ArchiveError> {
    for (number, step) in (1..).zip(steps) {
        match rows.get(&number) {
            Some(known) if known == step => {}
            Some(_) => {
                return Err(failed(format!(
                    "step {number} of this keyspace's schema differs from this build's: use a dedicated keyspace"
                )));
            }
            None => return Ok(Some((number, step.as_str()))),
        }
    }
    Ok(None)
}

/// Applies one step under the lock. Returns false if another node has claimed the lock.
async fn try_next_step(session: &Session, steps: &[String]) -> Result<bool, ArchiveError> {
    let claim = rand::random::<i32>() | i32::MIN;
    let attempt = async {
        session.query_unpaged(CLAIM, (claim,)).await.map_err(failed)?;
        let rows = read_steps(session).await?;
        let has_lock = claims(&rows) == [claim];
        if has_lock && let Some((number, step)) = next_step(&rows, steps)? {
            apply(session, step).await?;
            let record = "INSERT INTO steps (step, statement) VALUES (?, ?)";
            session.query_unpaged(record, (number, step)).await.map_err(failed)?;
        }
        Ok::<_, ArchiveError>(has_lock)
    };
    let result = Box::pin(attempt).await;
    // If this fails, the claim expires.
    let _ = session.query_unpaged(RELEASE, (claim,)).await;
    result
}

async fn apply(session: &Session, step: &str) -> Result<(), ArchiveError> {
    if let Some(probe) = column_probe(step)
        && session.query_unpaged(probe, ()).await.is_ok()
    {
        return Ok(());
    }
    change_schema(session, step).await
}

/// For a step that adds a column, a query that succeeds once it exists. ScyllaDB has no `ADD IF NOT EXISTS`.
fn column_probe(step: &str) -> Option<String> {
    let words: Vec<&str> = step.split(' ').collect();
    match words[..] {
        ["ALTER", "TABLE", table, "ADD", column, _type] => Some(format!("SELECT {column} FROM {table} LIMIT 1")),
        _ => None,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use scylla::client::session_builder::SessionBuilder;

    #[test]
    fn the_schema_has_its_steps() {
        assert_eq!(steps().len(), 7);
    }

    #[test]
    fn steps_use_only_grammar_that_both_databases_have() {
        let is_portable = |step: &str| step.starts_with("CREATE TABLE IF NOT EXISTS") || column_probe(step).is_some();
        assert!(steps().iter().all(|step| is_portable(step)));
        assert!(is_portable("ALTER TABLE auctions ADD shelf text"));
        assert!(!is_portable("ALTER TABLE auctions ADD IF NOT EXISTS shelf text"));
        assert!(!is_portable("ALTER TABLE IF EXISTS auctions ADD shelf text"));
    }

    /// A node holds the lock, applies the last step, and dies before recording it.
    async fn check_dead_lock_holder(session: &Session, all: &[String]) {
        let last = all.last().unwrap();
        let held = "INSERT INTO steps (step, statement) VALUES (-1, 'lock') USING TIMESTAMP 0";
        session.query_unpaged(held, ()).await.unwrap();
        assert_eq!(try_next_step(session, all).await, Ok(false));
        assert!(session.query_unpaged(column_probe(last).unwrap(), ()).await.is_err());
        apply(session, last).await.unwrap();
        session
            .query_unpaged(CLAIM.replace("TTL 30", "TTL 1"), (-1,))
            .await
            .unwrap();
        migrate(session, "older", all).await.unwrap();
        let recorded: Vec<String> = read_steps(session).await.unwrap().into_values().collect();
        assert_eq!(recorded, all);
    }

    /// Tests migrations against the server that the crate's `tests.rs` starts. `node` is HOST:PORT.
    pub(crate) async fn check(node: &str) {
        let session = SessionBuilder::new().known_node(node).build().await.unwrap();
        let create =
            "CREATE KEYSPACE older WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";
        session.query_unpaged(create, ()).await.unwrap();
        session.use_keyspace("older", false).await.unwrap();
        let mut all = steps();
        migrate(&session, "older", &all[..2]).await.unwrap();
        session
            .query_unpaged("INSERT INTO auctions (id, phase) VALUES ('tea', 'live')", ())
            .await
            .unwrap();
        all.push("ALTER TABLE auctions ADD shelf text".into());
        // A newer build applies the missing steps. Repeating that, even concurrently, changes nothing.
        for _ in 0..2 {
            let (one, other) = tokio::join!(migrate(&session, "older", &all), migrate(&session, "older", &all));
            one.and(other).unwrap();
        }
        let rows = session
            .query_unpaged("SELECT phase, shelf FROM auctions", ())
            .await
            .unwrap();
        let row = rows
            .into_rows_result()
            .unwrap()
            .first_row::<(String, Option<String>)>()
            .unwrap();
        assert_eq!(row, ("live".into(), None), "existing rows are preserved");
        all.push("ALTER TABLE auctions ADD aisle text".into());
        Box::pin(check_dead_lock_holder(&session, &all)).await;
        // An older build still works, and one with a conflicting step is rejected.
        migrate(&session, "older", &all[..2]).await.unwrap();
        all[1] = "CREATE TABLE IF NOT EXISTS lists (list text PRIMARY KEY)".into();
        let refused = migrate(&session, "older", &all).await.unwrap_err();
        assert!(refused.to_string().contains(": step 2 of"), "{refused}");
    }
}
