//! Events. Each is sent as a webhook, and can be listed.

use super::table::{Object, Resource};
use super::{API_VERSION, Call, Platform};
use crate::error::ApiResult;
use crate::params::Metadata;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Serialize, Deserialize)]
pub(super) struct Event {
    r#type: String,
    api_version: String,
    /// The connected account on which it occurred.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    data: Value,
}

impl Resource for Event {
    const OBJECT: &str = "event";
    const ID_PREFIX: &str = "evt";
}

fn event(event_type: &str, object: &Value) -> Event {
    let id = object["id"].as_str().map(str::to_owned);
    Event {
        r#type: event_type.into(),
        api_version: API_VERSION.into(),
        account: id.filter(|_| object["object"] == "account"),
        data: json!({"object": object}),
    }
}

impl Platform {
    /// Records an event with the object as it is now, and returns the object.
    pub(super) fn emit(&mut self, event_type: &str, object: Value) -> Value {
        let event = self.new_object(Metadata::new(), event(event_type, &object));
        self.publish(event);
        object
    }

    /// The same, without changing the ids of later objects.
    #[allow(clippy::needless_pass_by_value, reason = "it mirrors `emit`")]
    pub(super) fn emit_off_sequence(&mut self, event_type: &str, object: Value) {
        let event = self.new_object_off_sequence(Metadata::new(), event(event_type, &object));
        self.publish(event);
    }

    fn publish(&mut self, event: Object<Event>) {
        self.unsent_events.push(event.to_json());
        if event.fields.account.is_none() {
            self.events.insert(event);
        }
    }

    pub(crate) fn take_events(&mut self) -> Vec<Value> {
        std::mem::take(&mut self.unsent_events)
    }

    pub(super) fn list_events(&mut self, call: &Call) -> ApiResult {
        let types = call.params.array("types");
        let is_wanted = |event: &Event| types.is_empty() || types.contains(&event.r#type.as_str());
        self.events.list_where("/v1/events", None, &call.params, is_wanted)
    }
}
