//! Trait implementations in 0.4.0. Generated: see `main.rs`.

fn api_lot_view()
where
    client::api::LotView:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_show_view()
where
    client::api::ShowView:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_failed_webhook()
where
    client::api::admin::FailedWebhook:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_failed_webhook_page()
where
    client::api::admin::FailedWebhookPage: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_run_state()
where
    client::api::admin::RunState: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_webhook_replay()
where
    client::api::admin::WebhookReplay: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_webhook_replay_page()
where
    client::api::admin::WebhookReplayPage: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}
