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
    commands: watch::Sender<Vec<Wish>>,
}

impl Accounts {
    pub(crate) fn apply(&self, person: &Id, command: Wish) -> Told {
        let ask = Ask {
            person: person.clone(),
            now_ms: 1,
            wish: command.clone(),
        };
        let response = self.people.lock().apply(&ask);
        self.commands.send_modify(|commands| commands.push(command));
        response
    }

    /// Waits until some account has received this command.
    pub(crate) async fn wait_for_command(&self, command: &Wish) {
        let mut commands = self.commands.subscribe();
        commands.wait_for(|commands| commands.contains(command)).await.unwrap();
    }

    pub(crate) fn command_count(&self) -> usize {
        self.commands.borrow().len()
    }

    pub(crate) fn listening(&self) -> Vec<Arc<Person>> {
        self.people.lock().listening().cloned().collect()
    }
}
