//! A real S3 server for continuous backup, and an age key pair from the reference tools.

use super::services::Service;
use anyhow::{Context as _, Result, ensure};
use std::{
    collections::BTreeMap,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// A running server with an empty bucket. Dropping it stops the server.
pub struct BackupStore {
    /// Controls the server's processes.
    pub service: Service,
    /// The server's base URL.
    pub endpoint: String,
    /// The file with the secret key.
    pub identity: PathBuf,
    recipient: String,
    bucket: String,
    region: String,
    key: String,
    secret: String,
}

fn output_of(command: &mut Command, input: &[u8]) -> Result<Vec<u8>> {
    let name = command.get_program().display().to_string();
    let mut stdin = tempfile::tempfile()?;
    stdin.write_all(input)?;
    std::io::Seek::rewind(&mut stdin)?;
    let output = command.stdin(Stdio::from(stdin)).output();
    let output = output.with_context(|| format!("starting {name}; is it installed?"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name} failed: {}", stderr.trim());
    Ok(output.stdout)
}

fn text_of(command: &mut Command) -> Result<String> {
    Ok(String::from_utf8(output_of(command, &[])?)?)
}

/// Writes a new age secret key to `file`, and returns its public key.
pub fn generate_identity(file: &Path) -> Result<String> {
    local_cluster::write_private(file, &text_of(&mut Command::new("age-keygen"))?)?;
    let recipient = text_of(Command::new("age-keygen").arg("-y").arg(file))?;
    Ok(recipient.trim().into())
}

impl BackupStore {
    /// Downloads the server, unless it is installed.
    pub fn install(dir: &Path) -> Result<()> {
        text_of(&mut Service::new("s3", dir).script("install")).map(drop)
    }

    /// Starts the server on loopback, with its data and the key in `dir`.
    pub fn start(dir: &Path) -> Result<BackupStore> {
        let (service, identity) = (Service::new("s3", dir), dir.join("identity.txt"));
        text_of(&mut service.script("wipe"))?;
        let recipient = generate_identity(&identity)?;
        let exports = text_of(&mut service.script("start"))?;
        let exports = exports.lines().filter_map(|line| line.split_once('='));
        let exports: BTreeMap<_, _> = exports.collect();
        let export = |name: &str| {
            let value = exports.get(&*format!("export RUSHROOM_TEST_S3_{name}"));
            let value = value.with_context(|| format!("the S3 server printed no {name}"))?;
            anyhow::Ok(value.trim_matches('\'').to_owned())
        };
        Ok(BackupStore {
            endpoint: export("ENDPOINT")?,
            bucket: export("BUCKET")?,
            region: export("REGION")?,
            key: export("KEY")?,
            secret: export("SECRET")?,
            recipient,
            identity,
            service,
        })
    }

    /// The `s3://` URL of `prefix` in the bucket.
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{}/{prefix}", self.bucket)
    }

    /// The environment with which a node or the admin command reaches this server, and no other.
    pub fn credentials(&self) -> Vec<(String, String)> {
        let variables = [
            ("AWS_ENDPOINT", &*self.endpoint),
            ("AWS_REGION", &self.region),
            ("AWS_ACCESS_KEY_ID", &self.key),
            ("AWS_SECRET_ACCESS_KEY", &self.secret),
            ("AWS_ALLOW_HTTP", "true"),
        ];
        variables.map(|(name, value)| (name.into(), value.into())).into()
    }

    /// The environment with which a node backs up to `prefix`, encrypted.
    pub fn node_variables(&self, prefix: &str) -> Vec<(String, String)> {
        let mut variables = self.credentials();
        variables.push(("RUSHROOM_BACKUP_URL".into(), self.url(prefix)));
        variables.push(("RUSHROOM_BACKUP_RECIPIENTS".into(), self.recipient.clone()));
        variables
    }

    /// The latest moment to which the cluster that first backed up to `prefix` can be restored, and that cluster's id.
    pub async fn restorable_until_ms(&self, binary: &Path, prefix: &str) -> Result<(u64, String)> {
        let mut command = tokio::process::Command::new(binary);
        command.args(["admin", "--json", "backup", "list", &self.url(prefix)]);
        let output = command.envs(self.credentials()).kill_on_drop(true).output().await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`backup list` failed: {}", stderr.trim());
        let listing: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let clusters = listing["continuous"].as_array().into_iter().flatten();
        let windows = clusters.filter_map(|cluster| {
            let windows = cluster["windows"].as_array()?;
            let span = (
                windows.first()?["from_ms"].as_u64()?,
                windows.last()?["until_ms"].as_u64()?,
            );
            Some((span, cluster["cluster"].as_str()?.to_owned()))
        });
        let ((_, until_ms), cluster) = windows.min().context("`backup list` shows no restorable window")?;
        Ok((until_ms, cluster))
    }

    /// Decrypts the first part of a snapshot with the `age` tool, as an operator could without Rushroom.
    pub fn decrypt_a_snapshot_part(&self) -> Result<()> {
        let key = &self.find_key("/part-00000")?;
        let mut age = Command::new("age");
        let plaintext = output_of(
            age.args(["--decrypt", "--identity"]).arg(&self.identity),
            &self.get(key)?,
        )?;
        ensure!(!plaintext.is_empty(), "{key} is empty");
        Ok(())
    }

    /// The first key with this suffix. The blocks of checkpoints can fill many pages of the listing.
    fn find_key(&self, suffix: &str) -> Result<String> {
        let mut query = String::new();
        loop {
            let listing = String::from_utf8(self.get(&query)?)?;
            let elements = listing.split("<Key>").filter_map(|rest| rest.split_once("</Key>"));
            let keys: Vec<&str> = elements.map(|(key, _)| key).collect();
            if let Some(key) = keys.iter().find(|key| key.ends_with(suffix)) {
                return Ok((*key).to_owned());
            }
            let last = keys
                .last()
                .with_context(|| format!("no key in the bucket ends with {suffix}"))?;
            query = format!("?marker={}", last.replace('/', "%2F"));
        }
    }

    /// Downloads an object, or a page of the bucket's listing if `key` is empty or a query.
    fn get(&self, key: &str) -> Result<Vec<u8>> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--config", "-"]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--aws-sigv4"]);
        curl.arg(format!("aws:amz:{}:s3", self.region));
        curl.arg(format!("{}/{}/{key}", self.endpoint, self.bucket));
        output_of(&mut curl, format!("user = \"{}:{}\"", self.key, self.secret).as_bytes())
    }

    /// Stops the server and keeps its data.
    pub fn stop(&self) -> Result<()> {
        text_of(&mut self.service.script("stop")).map(drop)
    }
}

impl Drop for BackupStore {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            tracing::warn!("cannot stop the S3 server: {error:#}");
        }
    }
}
