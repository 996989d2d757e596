//! A client of the bundled service.
//!
//! This module is only the transport. [`duress_target_api::client::Call`] selects nodes, retries and decides the
//! outcome.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use duress_core::history::Op;
use duress_target_api::client::{Action, Call, Event, Outcome, RetryPolicy};
use duress_target_api::{NodeId, Reply, RequestOrigin};
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::checksum;
use crate::server::HttpPool;

/// The body of `POST /ask`.
#[derive(Serialize)]
struct RequestBody<'a> {
    #[serde(flatten)]
    origin: RequestOrigin,
    op: &'a Op,
}

/// An HTTP client that supports any number of concurrent calls. Each request in flight has its own connection. Idle
/// connections are reused, so the number of connections to a node never exceeds the peak concurrency.
///
/// Requires a tokio runtime with time and IO enabled.
#[derive(Debug)]
pub struct Client {
    nodes: Vec<HttpPool>,
    policy: RetryPolicy,
    started: Instant,
}

impl Client {
    /// A client of the nodes whose HTTP addresses are `nodes`, in the order of their ids.
    pub fn new(nodes: Vec<SocketAddr>, policy: RetryPolicy) -> Client {
        Client { nodes: nodes.into_iter().map(HttpPool::new).collect(), policy, started: Instant::now() }
    }

    /// Updates the address of `node`. Requests in flight to the old address are not redirected.
    pub fn set_address(&self, node: NodeId, address: SocketAddr) {
        if let Some(node) = self.nodes.get(usize::from(node.0)) {
            node.set_address(address);
        }
    }

    /// Makes one call, starting at node `first`. Returns within the policy's timeout.
    pub async fn call(&self, origin: RequestOrigin, op: &Op, first: NodeId) -> Outcome<Reply> {
        let count = u16::try_from(self.nodes.len()).unwrap_or(u16::MAX);
        let first = if first.0 < count { first } else { NodeId(0) };
        let Ok(body) = serde_json::to_vec(&RequestBody { origin, op }) else {
            // A request consists of numbers and text, which JSON has; nothing was sent.
            return Outcome::Failed { answer: None };
        };
        let body = Bytes::from(body);
        let (mut call, mut action) = Call::start(self.policy, count, first, self.started.elapsed());
        loop {
            let event = match action {
                Action::Done(outcome) => return outcome,
                Action::Pause(pause) => {
                    sleep(pause).await;
                    Event::Paused
                }
                Action::Send { to, within } => match self.nodes.get(usize::from(to.0)) {
                    Some(node) => send_request(node, &body, within).await,
                    None => Event::NotSent,
                },
            };
            action = call.on(event, self.started.elapsed());
        }
    }
}

/// Sends one request and waits for the response. A truncated, corrupt or foreign response counts as no response.
async fn send_request(node: &HttpPool, body: &Bytes, timeout: Duration) -> Event<Reply> {
    let request = || {
        let mut request = hyper::Request::post("/ask").body(Full::new(body.clone())).unwrap_or_default();
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers_mut().insert(checksum::CHECKSUM, checksum::compute(body));
        request
    };
    let read = |head: &hyper::http::response::Parts, body: &Bytes| {
        let good = head.status == hyper::StatusCode::OK && checksum::matches(&head.headers, body);
        if good { serde_json::from_slice(body).ok() } else { None }
    };
    node.send(request, timeout, read).await
}
