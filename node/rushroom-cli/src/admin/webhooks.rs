//! `rushroom admin webhooks`: lists and replays the events that an endpoint has not accepted.

use super::client::NodeClient;
use super::output::table;
use super::timestamps::{ago, format_time_to_second};
use crate::print_stdout;
use anyhow::{Result, ensure};
use clap::Subcommand;
use proto::cluster::v1 as pb;
use router::ports::admin_api::{FailedWebhook, FailedWebhookPage, WebhookReplayPage};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::json;
use std::process::ExitCode;

#[derive(Subcommand, Debug)]
pub(crate) enum WebhooksCommand {
    /// List the failed events with their causes, and the ids of the configured endpoints.
    Failed,
    /// Send failed events again now, with their original ids. By default, all of them.
    Replay {
        /// Only the event with this `webhook-id`.
        #[arg(long, value_name = "ID")]
        event: Option<String>,
        /// Only the events that were queued for this endpoint.
        #[arg(long, value_name = "ID")]
        endpoint: Option<String>,
        /// Send them to this configured endpoint instead of their own.
        #[arg(long, value_name = "ID", requires = "endpoint")]
        to: Option<String>,
    },
}

pub(super) async fn run(client: &NodeClient, command: &WebhooksCommand, who: &str, as_json: bool) -> Result<ExitCode> {
    let print =
        |value: serde_json::Value, text: String| print_stdout(&if as_json { format!("{value:#}\n") } else { text });
    let WebhooksCommand::Replay { event, endpoint, to } = command else {
        let failed = list_all(client).await?;
        return print(json!(failed), to_table(&failed, wall_ms()));
    };
    let request = pb::ReplayWebhooksRequest {
        who: who.to_owned(),
        event: event.clone(),
        endpoint: endpoint.clone(),
        to: to.clone(),
        cursor: None,
    };
    let total = replay_all(client, request).await?;
    let code = print(json!(total), format!("events queued: {}\n", total.queued))?;
    ensure!(
        total.skipped == 0,
        "events skipped because their endpoint is no longer configured: {}; replay them with --endpoint and --to",
        total.skipped
    );
    ensure!(
        total.queued > 0 || (event.is_none() && endpoint.is_none()),
        "no failed event matches; `admin webhooks failed` lists the ids"
    );
    Ok(code)
}

async fn list_all(client: &NodeClient) -> Result<FailedWebhookPage> {
    let mut all = FailedWebhookPage::default();
    loop {
        let request = pb::ListFailedWebhooksRequest {
            cursor: all.next.take(),
        };
        let reply = client.webhooks().list_failed(request).await;
        let page = reply.map_err(|status| client.service_error(&status))?.into_inner();
        all.items.extend(page.items.into_iter().map(decode));
        (all.endpoints, all.next) = (page.endpoints, page.next);
        if all.next.is_none() {
            all.items.sort_by_key(|item| item.failed_ms);
            return Ok(all);
        }
    }
}

async fn replay_all(client: &NodeClient, mut request: pb::ReplayWebhooksRequest) -> Result<WebhookReplayPage> {
    let mut total = WebhookReplayPage::default();
    loop {
        let reply = client.webhooks().replay(request.clone()).await;
        let page = reply.map_err(|status| client.service_error(&status))?.into_inner();
        total.queued += page.queued;
        total.skipped += page.skipped;
        request.cursor = page.next;
        if request.cursor.is_none() {
            return Ok(total);
        }
    }
}

fn decode(item: pb::FailedWebhook) -> FailedWebhook {
    FailedWebhook {
        event: item.event,
        event_type: item.event_type,
        auction: item.auction,
        endpoint: item.endpoint,
        error: item.error,
        failed_ms: item.failed_ms,
        retry_ms: item.retry_ms,
    }
}

fn to_table(failed: &FailedWebhookPage, now_ms: u64) -> String {
    let row = |item: FailedWebhook| {
        let retry = match item.retry_ms {
            Some(ms) => format_time_to_second(ms),
            None => "never".to_owned(),
        };
        let failed = ago(item.failed_ms, now_ms);
        vec![
            item.event,
            item.event_type,
            item.auction,
            item.endpoint,
            failed,
            retry,
            item.error,
        ]
    };
    let rows: Vec<Vec<String>> = failed.items.iter().cloned().map(row).collect();
    let events = table(
        &["event", "type", "auction", "endpoint", "failed", "retry", "error"],
        &rows,
    );
    format!(
        "{events}\nconfigured endpoints, in order: [{}]\n",
        failed.endpoints.join(", ")
    )
}
