//! Schema migrations. `schema.cql` lists the steps, and the keyspace's `steps` table records those that were applied.
//!
//! Nodes that start together may apply a step concurrently, and a node may die before recording one. Every step must
//! therefore be idempotent (`IF NOT EXISTS`). Applied steps are never edited, so a foreign keyspace is detected at
//! startup and not by a later query error. Existing objects are not created again, so a role with only read and write
//! permissions is enough afterwards.

use crate::{ArchiveError, failed};
use scylla::client::session::Session;
use std::collections::BTreeMap;

const STEPS: &str = include_str!("../schema.cql");
const CREATE_STEPS_TABLE: &str = "CREATE TABLE IF NOT EXISTS steps (step int PRIMARY KEY, statement text)";

/// Creates the keyspace if necessary, selects it and migrates it.
pub(super) async fn open(session: &Session, keyspace: &str, replicas: u32) -> Result<(), ArchiveError> {
    if session.get_cluster_state().get_keyspace(keyspace).is_none() {
        super::topology::Topology::of(session).check_replicas(replicas)?;
        let create = format!(
            "CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {replicas}}}"
        );
        session.query_unpaged(create, ()).await.map_err(failed)?;
    }
    session.use_keyspace(keyspace, false).await.map_err(failed)?;
    migrate(session, keyspace, &steps()).await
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
        session.query_unpaged(CREATE_STEPS_TABLE, ()).await.map_err(failed)?;
    }
    let applied = session.query_unpaged("SELECT step, statement FROM steps", ()).await;
    let applied = applied.map_err(failed)?.into_rows_result().map_err(failed)?;
    let applied = applied.rows::<(i32, String)>().map_err(failed)?;
    let applied: BTreeMap<i32, String> = applied.collect::<Result<_, _>>().map_err(failed)?;
    for (number, step) in (1..).zip(steps) {
        match applied.get(&number) {
            Some(known) if known == step => {}
            Some(_) => {
                let message = format!(
                    "step {number} of this keyspace's schema differs from this build's: use a dedicated keyspace"
                );
                return Err(ArchiveError::Unavailable(message));
            }
            None => {
                session.query_unpaged(step.as_str(), ()).await.map_err(failed)?;
                let record = "INSERT INTO steps (step, statement) VALUES (?, ?)";
                session.query_unpaged(record, (number, step)).await.map_err(failed)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use scylla::client::session_builder::SessionBuilder;

    #[test]
    fn the_schema_has_its_steps() {
        assert_eq!(steps().len(), 7);
        assert!(
            steps()
                .iter()
                .all(|step| step.starts_with("CREATE TABLE IF NOT EXISTS"))
        );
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
        all.push("ALTER TABLE auctions ADD IF NOT EXISTS shelf text".into());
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
        // An older build still works, and one with a conflicting step is rejected.
        migrate(&session, "older", &all[..2]).await.unwrap();
        all[1] = "CREATE TABLE IF NOT EXISTS lists (list text PRIMARY KEY)".into();
        let refused = migrate(&session, "older", &all).await.unwrap_err();
        assert!(refused.to_string().contains(": step 2 of"), "{refused}");
    }
}
