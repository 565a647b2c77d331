//! Sends a call to the nodes: single attempts, failover, and the waits that a node asks for.

use super::{Api, ApiError, Call};
use crate::{retry_after, wire::Problem};
use reqwest::{RequestBuilder, Response, StatusCode, header::HeaderMap};
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// A node's response.
pub(super) struct Reply {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Reply {
    /// A body that is not a problem document, such as a proxy's error page, leaves the code empty. With a 5xx status
    /// that counts as retryable.
    pub(super) fn problem(&self) -> Box<Problem> {
        let mut problem = retry_after::parse_problem(&self.headers, &self.body);
        problem.status = self.status.as_u16();
        if problem.code.is_empty() && !self.status.is_server_error() {
            problem.code = "bad_request".into();
        }
        Box::new(problem)
    }
}

impl Api {
    /// Sends a call with `token`, failing over to other nodes until the retry deadline.
    pub(super) async fn send_with_token(&self, token: Option<&str>, call: &Call<'_>) -> Result<Vec<u8>, ApiError> {
        let (options, next) = (&self.shared.options, &self.shared.next);
        let deadline = Instant::now() + options.patience;
        // The nodes that have sent `Retry-After`, and until when.
        let mut waits: Vec<(usize, Instant)> = Vec::new();
        let mut cursor = self.pinned_node.unwrap_or_else(|| next.load(Ordering::Relaxed));
        loop {
            let node = cursor % options.nodes.len();
            let (error, is_busy) = match self.exchange_unless_busy(node, token, call, deadline).await {
                Ok(reply) if reply.status.is_success() => return Ok(reply.body),
                Ok(reply) => {
                    let problem = reply.problem();
                    if !problem.is_open() {
                        return Err(ApiError::Refused(problem));
                    }
                    waits.retain(|(waiting, _)| *waiting != node);
                    waits.push((node, Instant::now() + retry_after::delay(&problem)));
                    let error = ApiError::Unknown(format!("{} {}", problem.code, problem.detail));
                    (error, retry_after::busy_delay(&problem).is_some())
                }
                Err(error @ ApiError::Unknown(_)) => (error, false),
                Err(error) => return Err(error),
            };
            let jittered = Instant::now() + Duration::from_millis(self.shared.rng.lock().between(20, 150));
            if is_busy || self.pinned_node.is_some() || jittered >= deadline {
                return Err(error);
            }
            // Advance all clones to the next node, only once if several calls fail concurrently.
            let following = cursor.wrapping_add(1);
            let advanced = next.compare_exchange(cursor, following, Ordering::Relaxed, Ordering::Relaxed);
            cursor = advanced.map_or_else(|current| current, |_| following);
            let wait = waits.iter().find(|(node, _)| *node == cursor % options.nodes.len());
            let retry_at = wait.map_or(jittered, |(_, until)| jittered.max(*until));
            if retry_at >= deadline {
                return Err(error);
            }
            tokio::time::sleep_until(retry_at.into()).await;
        }
    }

    /// Sends a call to one node, and repeats it while that node refuses it as `busy` and `deadline` allows. Such a
    /// refusal has no effect, so this is safe for any call.
    pub(super) async fn exchange_unless_busy(
        &self,
        node: usize,
        token: Option<&str>,
        call: &Call<'_>,
        deadline: Instant,
    ) -> Result<Reply, ApiError> {
        loop {
            let reply = self.exchange(node, token, call).await?;
            let may_retry = reply.status.is_server_error() && self.pinned_node.is_none();
            let delay = may_retry.then(|| retry_after::busy_delay(&reply.problem())).flatten();
            // Clients that were told the same delay must not return together.
            let jitter = || Duration::from_millis(self.shared.rng.lock().between(20, 150));
            match delay.map(|delay| Instant::now() + delay + jitter()) {
                Some(retry_at) if retry_at < deadline => tokio::time::sleep_until(retry_at.into()).await,
                _ => return Ok(reply),
            }
        }
    }

    async fn exchange(&self, node: usize, token: Option<&str>, call: &Call<'_>) -> Result<Reply, ApiError> {
        let unknown = |e: reqwest::Error| ApiError::Unknown(format!("{e:?}"));
        let mut response = self.request(node, token, call).send().await.map_err(unknown)?;
        Ok(Reply {
            status: response.status(),
            headers: std::mem::take(response.headers_mut()),
            body: self.body(response).await?,
        })
    }

    fn request(&self, node: usize, token: Option<&str>, call: &Call<'_>) -> RequestBuilder {
        let base = self.shared.options.nodes[node % self.shared.options.nodes.len()].trim_end_matches('/');
        let mut request = self
            .shared
            .http
            .request(call.method.clone(), format!("{base}{}", call.path));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        if let Some(key) = call.key {
            request = request.header("idempotency-key", key);
        }
        match &call.body {
            Some(body) => request.json(body),
            None => request,
        }
    }

    /// Reads the body up to the size limit, so that a faulty server cannot exhaust memory.
    async fn body(&self, mut response: Response) -> Result<Vec<u8>, ApiError> {
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|e| ApiError::Unknown(e.to_string()))? {
            if bytes.len() + chunk.len() > self.shared.options.answer_max {
                return Err(ApiError::Malformed("the response exceeds the size limit".into()));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }
}
