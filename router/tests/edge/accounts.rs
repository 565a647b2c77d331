//! In-memory accounts: the real state machine in one shard, with a frozen clock.

use auction::{
    Id,
    people::{Ask, People, Person, Told, Wish},
};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::watch;

/// A login that creates the session `s`.
pub(crate) fn sign_in(name: &str) -> Wish {
    Wish::SignIn {
        issuer: "https://id.example".into(),
        subject: name.into(),
        name: name.into(),
        session: Id::parse("s").unwrap(),
        device: String::new(),
        lasts_ms: u64::MAX,
    }
}

#[derive(Default)]
pub(crate) struct Accounts {
    people: Mutex<People>,
    /// Every command received.
    wishes: watch::Sender<Vec<Wish>>,
}

impl Accounts {
    pub(crate) fn ask(&self, person: &Id, wish: Wish) -> Told {
        let ask = Ask {
            person: person.clone(),
            now_ms: 1,
            wish: wish.clone(),
        };
        let told = self.people.lock().apply(&ask);
        self.wishes.send_modify(|wishes| wishes.push(wish));
        told
    }

    /// Waits until some account has received this command.
    pub(crate) async fn is_asked(&self, wish: &Wish) {
        let mut wishes = self.wishes.subscribe();
        wishes.wait_for(|wishes| wishes.contains(wish)).await.unwrap();
    }

    pub(crate) fn asked_count(&self) -> usize {
        self.wishes.borrow().len()
    }

    pub(crate) fn listening(&self) -> Vec<Arc<Person>> {
        self.people.lock().listening().cloned().collect()
    }
}
