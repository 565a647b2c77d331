//! What people with accounts are called, as this edge has heard it lately. Ids tell nobody anything, and names may change, so they are
//! asked of the accounts' shards, once in a while each.

use crate::{edge::State, http::problem::Problem, util::bounded::make_room};
use auction::{Id, people::Wish};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, HashMap},
    future,
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a name is believed.
const FRESH: Duration = Duration::from_secs(300);
/// Names that are remembered.
const KNOWN_MAX: usize = 20_000;
/// Shards that are asked at a time.
const LOOKS: usize = 8;

struct Known {
    /// None: nobody has that account any more.
    name: Option<String>,
    at: Instant,
}

/// All that are known here.
#[derive(Default)]
pub(crate) struct Names(Mutex<HashMap<Id, Known>>);

impl Names {
    fn known(&self, id: &Id) -> Option<Option<String>> {
        let names = self.0.lock();
        let known = names.get(id).filter(|known| known.at.elapsed() < FRESH)?;
        Some(known.name.clone())
    }

    fn learn(&self, id: &Id, name: Option<String>) {
        let mut names = self.0.lock();
        make_room(&mut names, KNOWN_MAX, |known| known.at.elapsed() < FRESH);
        let at = Instant::now();
        names.insert(id.clone(), Known { name, at });
    }
}

/// Whether an id is of an account.
pub(crate) fn is_member(id: &Id) -> bool {
    id.as_str().starts_with("m-")
}

/// Whether an id is a guest's.
pub(crate) fn is_guest(id: &Id) -> bool {
    id.as_str().starts_with("guest-")
}

impl State {
    /// What somebody with an account is called; `None`: there is no such account.
    pub(crate) async fn name_of(&self, id: &Id) -> Result<Option<String>, Problem> {
        if let Some(known) = self.names.known(id) {
            return Ok(known);
        }
        let name = match self.person(id, Wish::Look).await {
            Ok(person) => Some(person.name.clone()),
            Err(Problem { code: "no_account", .. }) => None,
            Err(problem) => return Err(problem),
        };
        self.names.learn(id, name.clone());
        Ok(name)
    }

    /// What these people are called, by id, as far as they have accounts. Who can't be asked about right now is left out: whoever shows
    /// them does without.
    pub(crate) async fn names_of(self: &Arc<State>, ids: impl IntoIterator<Item = Id>) -> BTreeMap<String, String> {
        let looks = ids.into_iter().filter(is_member).map(|id| {
            let state = self.clone();
            async move { Some((String::from(&id), state.name_of(&id).await.ok()??)) }
        });
        let found = stream::iter(looks).buffer_unordered(LOOKS).filter_map(future::ready);
        found.collect().await
    }

    /// Somebody is called this from now on; `None`: their account is gone. Other edges hear of it within five minutes.
    pub(crate) fn renamed(&self, id: &Id, name: Option<String>) {
        self.names.learn(id, name);
    }
}
