//! The table of this build's operations, job types and record kinds. Each feature adds its own in `register`.

use crate::{
    context::{Context, ErasureHook, Operation, Procedure, unreadable},
    jobs::{JobHandler, RunJob, corrupt_job},
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use futures_util::future::BoxFuture;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Decodes an operation's JSON, runs it, and encodes its output.
pub type OperationHandler = for<'a> fn(&'a Context, &'a str) -> BoxFuture<'a, Result<Box<RawValue>>>;

/// What a kind of record declares.
#[derive(Clone, Copy, Debug)]
pub struct KindDeclaration {
    /// [`RecordKind::FORMAT`].
    pub format: u32,
    /// [`RecordKind::EXPORT`].
    pub export: Export,
    /// [`RecordKind::ERASURE`].
    pub erasure: Erasure,
    /// [`RecordKind::RETENTION`].
    pub retention: Retention,
}

/// Operations, job types and record kinds, by name.
#[derive(Default)]
pub struct Registry {
    /// By [`Operation::NAME`].
    pub operations: BTreeMap<&'static str, OperationHandler>,
    /// By [`Job::TYPE`](crate::jobs::Job::TYPE).
    pub jobs: BTreeMap<&'static str, JobHandler>,
    /// By [`RecordKind::KIND`].
    pub kinds: BTreeMap<&'static str, KindDeclaration>,
    /// See [`Registry::on_repeated_erasure`].
    pub erasure_hook: Option<ErasureHook>,
}

fn insert_unique<T>(table: &mut BTreeMap<&'static str, T>, name: &'static str, entry: T) {
    assert!(table.insert(name, entry).is_none(), "{name} is registered twice");
}

impl Registry {
    /// Lets other nodes forward the operation to this one.
    pub fn operation<O: Operation>(&mut self) -> &mut Registry {
        let handler: OperationHandler = |cx, input| {
            Box::pin(async move {
                let operation: O = serde_json::from_str(input).map_err(|_| unreadable(O::NAME))?;
                let output = cx.execute(&operation).await?;
                serde_json::value::to_raw_value(&output).map_err(|_| unreadable(O::NAME))
            })
        };
        insert_unique(&mut self.operations, O::NAME, handler);
        self
    }

    /// Lets other nodes delegate the procedure to this one.
    pub fn procedure<P: Procedure>(&mut self) -> &mut Registry {
        let handler: OperationHandler = |cx, input| {
            Box::pin(async move {
                let procedure: P = serde_json::from_str(input).map_err(|_| unreadable(P::NAME))?;
                let output = procedure.run(cx).await?;
                serde_json::value::to_raw_value(&output).map_err(|_| unreadable(P::NAME))
            })
        };
        insert_unique(&mut self.operations, P::NAME, handler);
        self
    }

    /// Lets the runner run jobs of this type.
    pub fn job<J: RunJob>(&mut self) -> &mut Registry {
        let handler: JobHandler = |cx, data, attempt| {
            Box::pin(async move {
                let job: J = serde_json::from_str(data).map_err(|_| corrupt_job())?;
                job.run(cx, attempt).await
            })
        };
        insert_unique(&mut self.jobs, J::TYPE, handler);
        self
    }

    /// Subjects a kind of record to export and erasure.
    pub fn kind<T: RecordKind>(&mut self) -> &mut Registry {
        let declaration = KindDeclaration {
            format: T::FORMAT,
            export: T::EXPORT,
            erasure: T::ERASURE,
            retention: T::RETENTION,
        };
        insert_unique(&mut self.kinds, T::KIND, declaration);
        self
    }

    /// Sets the host's part of an erasure that is repeated after a restore.
    pub fn on_repeated_erasure(&mut self, hook: ErasureHook) -> &mut Registry {
        self.erasure_hook = Some(hook);
        self
    }

    /// Every registered kind of record.
    #[must_use]
    pub fn kinds(&self) -> &BTreeMap<&'static str, KindDeclaration> {
        &self.kinds
    }
}
