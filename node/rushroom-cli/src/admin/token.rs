//! `rushroom admin token`: creates, lists and revokes the tokens of the HTTP admin API.

use super::client::NodeClient;
use super::output::table;
use super::timestamps::{ago, format_time_to_second, parse_duration};
use crate::{print_stderr, print_stdout};
use anyhow::Result;
use clap::Subcommand;
use clap::builder::{PossibleValue, PossibleValuesParser};
use proto::cluster::v1 as pb;
use router::ports::admin_api::{ApiTokenInfo, ApiTokenList, CreatedApiToken};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::json;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Subcommand, Debug)]
pub(crate) enum TokenCommand {
    /// Create a token and print it. It cannot be shown again.
    Create {
        /// A unique name, such as `billing`. The audit log shows the token as `token-NAME`.
        name: String,
        /// What the token may do. Repeatable, or separated by commas.
        #[arg(long, required = true, value_delimiter = ',', value_parser = scope_parser())]
        scope: Vec<String>,
        /// The token's lifetime, such as `12h` or `90d`. By default it does not expire.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        expires_in: Option<Duration>,
    },
    /// List the tokens, without their secrets.
    List,
    /// Revoke a token, with immediate effect on all edges.
    Revoke {
        /// The token's name.
        name: String,
    },
}

fn scope_parser() -> PossibleValuesParser {
    PossibleValuesParser::new(router::api_scopes().map(|(scope, help)| PossibleValue::new(scope).help(help)))
}

pub(super) async fn run(client: &NodeClient, command: &TokenCommand, who: &str, as_json: bool) -> Result<ExitCode> {
    let failed = |status: tonic::Status| client.service_error(&status);
    let (value, text) = match command {
        TokenCommand::Create {
            name,
            scope,
            expires_in,
        } => {
            let request = pb::CreateTokenRequest {
                who: who.to_owned(),
                name: name.clone(),
                scopes: scope.clone(),
                expires_in_s: expires_in.map(|lifetime| lifetime.as_secs()),
            };
            let reply = client.tokens().create(request).await.map_err(failed)?.into_inner();
            print_stderr(&format!(
                "created API token {name}; store it now, it cannot be shown again"
            ));
            let text = format!("{}\n", reply.token);
            let info = reply.info.as_ref().map(describe).unwrap_or_default();
            (
                json!(CreatedApiToken {
                    token: reply.token,
                    info
                }),
                text,
            )
        }
        TokenCommand::List => {
            let reply = client.tokens().list(pb::ListTokensRequest {}).await.map_err(failed)?;
            let tokens = reply.into_inner().tokens;
            let items = tokens.iter().map(describe).collect();
            (json!(ApiTokenList { items }), to_table(&tokens, wall_ms()))
        }
        TokenCommand::Revoke { name } => {
            let request = pb::RevokeTokenRequest {
                who: who.to_owned(),
                name: name.clone(),
            };
            client.tokens().revoke(request).await.map_err(failed)?;
            (json!({"revoked": name}), format!("revoked API token {name}\n"))
        }
    };
    print_stdout(&if as_json { format!("{value:#}\n") } else { text })
}

fn describe(token: &pb::ApiToken) -> ApiTokenInfo {
    ApiTokenInfo {
        name: token.name.clone(),
        scopes: token.scopes.clone(),
        created_by: token.created_by.clone(),
        created_ms: token.created_ms,
        expires_ms: token.expires_ms,
    }
}

fn to_table(tokens: &[pb::ApiToken], now_ms: u64) -> String {
    let row = |token: &pb::ApiToken| {
        let expires = match token.expires_ms {
            None => "never".to_owned(),
            Some(ms) if ms <= now_ms => format!("expired {}", ago(ms, now_ms)),
            Some(ms) => format_time_to_second(ms),
        };
        let (scopes, created) = (token.scopes.join(","), ago(token.created_ms, now_ms));
        vec![token.name.clone(), scopes, created, token.created_by.clone(), expires]
    };
    let rows: Vec<Vec<String>> = tokens.iter().map(row).collect();
    table(&["name", "scopes", "created", "by", "expires"], &rows)
}
