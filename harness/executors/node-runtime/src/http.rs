//! A node's HTTP and JSON API, which is the same for every state machine.
//!
//! | request | response |
//! |---|---|
//! | `POST /op` with an operation, such as `{"f": "read", "key": "x"}` | `{"result": …}` |
//! | `GET /status` | the node's status |
//! | `POST /ask` with `{"client": n, "sequence": n, "op": …}`, for programs | a [`Reply`], always with status 200; both carry `duress-checksum`, a CRC-32 of the body |
//!
//! As in a history, an operation has a name, an optional key and an optional value. Every response includes `node`, and
//! `term` if the protocol has terms. An error is `{"error": name, "definite": bool}`, where `definite: false` means
//! that the outcome is indeterminate. A node may redirect to another with status 307. The headers `duress-client` and
//! `duress-sequence` identify a request so that it can be retried safely. Without them the node generates an ID.
//!
//! [`kv`] adds routes for keys and locks.

mod kv;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::{get, post};
use axum::{Json, Router};
use duress_core::history::Op;
use duress_core::seed::Seed;
use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Reply, RequestOrigin};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use nix::sys::socket::{setsockopt, sockopt};
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::addresses::AddressTable;
use crate::checksum;
use crate::clock;
use crate::driver::{DriverCommand, IncomingCall, StatusSnapshot};
use crate::tasks;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The longest request body, in bytes.
const MAX_BODY: usize = 1 << 20;

/// Maximum number of concurrent client connections.
const MAX_CONNECTIONS: usize = 1024;

/// The timeout for the state machine's reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Set in generated client IDs, to keep them apart from the smaller IDs that clients choose.
const GENERATED_ID_BIT: u64 = 1 << 63;

/// The state that connects HTTP handlers to the driver.
#[derive(Debug)]
pub(crate) struct Api {
    node: NodeId,
    mode: &'static str,
    peers: Arc<AddressTable>,
    calls: mpsc::Sender<IncomingCall>,
    commands: mpsc::Sender<DriverCommand>,
    term: Arc<AtomicU64>,
    /// Generates client IDs that are unique across nodes and incarnations.
    id_seed: Seed,
    generated_ids: AtomicU64,
}

impl Api {
    pub(crate) fn new(
        node: NodeId,
        mode: &'static str,
        peers: Arc<AddressTable>,
        calls: mpsc::Sender<IncomingCall>,
        commands: mpsc::Sender<DriverCommand>,
        term: Arc<AtomicU64>,
    ) -> Arc<Self> {
        let started = clock::now();
        let incarnation =
            Seed(started.wall.as_nanos() as u64).decide(&[node.0.into(), started.monotonic.as_nanos() as u64]);
        let id_seed = Seed(incarnation.bits());
        Arc::new(Api { node, mode, peers, calls, commands, term, id_seed, generated_ids: AtomicU64::new(0) })
    }

    /// Submits an operation to the machine. A missing reply is a definite failure only if the machine never accepted
    /// the request.
    async fn invoke(&self, origin: RequestOrigin, op: Op) -> Reply {
        let (reply, answer) = oneshot::channel();
        if self.calls.try_send(IncomingCall { origin, op, reply }).is_err() {
            return self.refuse(Disposition::Retry, "unavailable");
        }
        match timeout(REPLY_TIMEOUT, answer).await {
            Ok(Ok(Some(reply))) => reply,
            Ok(Ok(None)) => self.refuse(Disposition::Fail, "not-supported"),
            // The machine received the request, so the outcome is indeterminate.
            Ok(Err(_)) | Err(_) => self.refuse(Disposition::Unknown, "unknown"),
        }
    }

    fn refuse(&self, disposition: Disposition, error: &'static str) -> Reply {
        Reply::refused(disposition, error).by(self.node, self.term.load(Ordering::Relaxed))
    }

    /// Reads the request's client ID and sequence number from the headers, or generates them.
    fn request_origin(&self, headers: &HeaderMap) -> Result<RequestOrigin, BadRequest> {
        let client = number(headers, "duress-client")?;
        let sequence = number(headers, "duress-sequence")?;
        let (client, sequence) = match (client, sequence) {
            (Some(client), Some(sequence)) => (client, sequence),
            // A fresh client ID per request prevents requests from superseding each other.
            (None, None) => {
                let generated_ids = self.generated_ids.fetch_add(1, Ordering::Relaxed);
                (self.id_seed.decide(&[generated_ids]).bits() | GENERATED_ID_BIT, 1)
            }
            // Lock requests need a stable client ID, but have no sequence numbers of their own.
            (Some(client), None) => (client, clock::now().wall.as_nanos() as u64),
            (None, Some(_)) => return Err(BadRequest("`duress-sequence` needs `duress-client`".into())),
        };
        Ok(RequestOrigin { client, sequence })
    }

    /// Runs one operation and renders the reply as an HTTP response.
    async fn operation(&self, headers: &HeaderMap, uri: &Uri, body: &[u8]) -> HttpResponse {
        let parsed = self.request_origin(headers).and_then(|origin| Ok((origin, parse::<Op>(body)?)));
        let (origin, op) = match parsed {
            Ok(parsed) => parsed,
            Err(bad_request) => return self.bad_request(&bad_request),
        };
        let reply = self.invoke(origin, op).await;
        let mut body = Map::new();
        if let Some(node) = reply.node {
            body.insert("node".into(), json!(node.to_string()));
        }
        if let Some(term) = reply.term {
            body.insert("term".into(), json!(term));
        }
        if !reply.result.is_nil() || reply.disposition == Disposition::Ok {
            body.insert("result".into(), json!(reply.result));
        }
        if let Some(error) = &reply.error {
            body.insert("error".into(), json!(error));
            body.insert("definite".into(), json!(reply.disposition != Disposition::Unknown));
        }
        let code = match reply.disposition {
            Disposition::Ok => StatusCode::OK,
            Disposition::Fail if reply.error.as_deref() == Some("not-supported") => StatusCode::NOT_IMPLEMENTED,
            Disposition::Fail => StatusCode::CONFLICT,
            Disposition::Unknown => StatusCode::GATEWAY_TIMEOUT,
            Disposition::Retry => StatusCode::SERVICE_UNAVAILABLE,
            Disposition::Redirect(leader) => {
                body.insert("leader".into(), json!(leader.to_string()));
                if let Some(location) = self.location(leader, uri) {
                    return (StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, location)], Json(body))
                        .into_response();
                }
                StatusCode::SERVICE_UNAVAILABLE
            }
        };
        (code, Json(body)).into_response()
    }

    /// The URL of the same request at another node.
    fn location(&self, node: NodeId, uri: &Uri) -> Option<String> {
        let rest = uri.path_and_query().map_or("/", |rest| rest.as_str());
        Some(format!("http://{}{rest}", self.peers.get(node)?))
    }

    fn bad_request(&self, bad_request: &BadRequest) -> HttpResponse {
        let body = json!({
            "error": "bad-request",
            "definite": true,
            "message": bad_request.0,
            "node": self.node.to_string(),
            "term": self.term.load(Ordering::Relaxed),
        });
        (StatusCode::BAD_REQUEST, Json(body)).into_response()
    }

    async fn status(&self) -> HttpResponse {
        let (reply, answer) = oneshot::channel();
        let sent = self.commands.try_send(DriverCommand::Status(reply)).is_ok();
        let Some(StatusSnapshot { status, reading }) = (if sent { answer.await.ok() } else { None }) else {
            let body = json!({ "error": "unavailable", "definite": true, "message": "the node is overloaded or shutting down" });
            return (StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response();
        };
        Json(json!({
            "node": self.node.to_string(),
            "mode": self.mode,
            "role": status.role,
            "term": status.term,
            "leader": status.leader.map(|leader| leader.to_string()),
            "commit_index": status.commit_index,
            "digest": format!("{:016x}", status.digest),
            // Microseconds: they stay below 2^53, where JSON numbers are exact everywhere.
            "wall_us": reading.wall.as_micros() as u64,
            "monotonic_us": reading.monotonic.as_micros() as u64,
            "version": env!("CARGO_PKG_VERSION"),
        }))
        .into_response()
    }
}

/// The error message for an invalid request.
#[derive(Debug)]
struct BadRequest(String);

fn number(headers: &HeaderMap, name: &'static str) -> Result<Option<u64>, BadRequest> {
    let Some(value) = headers.get(HeaderName::from_static(name)) else { return Ok(None) };
    let number = value.to_str().ok().and_then(|text| text.trim().parse().ok());
    number.map(Some).ok_or_else(|| BadRequest(format!("the header `{name}` must be an unsigned 64-bit integer")))
}

/// Parses a JSON body. Ignores the content type, because `curl -d` sets its own.
fn parse<T: for<'de> Deserialize<'de>>(bytes: &[u8]) -> Result<T, BadRequest> {
    serde_json::from_slice(bytes).map_err(|error| BadRequest(format!("invalid request body: {error}")))
}

/// Like [`parse`], for a body that must match its checksum.
fn parse_checked<T: for<'de> Deserialize<'de>>(headers: &HeaderMap, body: &[u8]) -> Result<T, BadRequest> {
    if !checksum::matches(headers, body) {
        return Err(BadRequest("the header `duress-checksum` must be the CRC-32 of the body".into()));
    }
    parse(body)
}

/// A JSON response with its checksum.
fn with_checksum(answer: &impl Serialize) -> HttpResponse {
    let answer = serde_json::to_vec(answer).unwrap_or_default();
    ([(checksum::CHECKSUM, checksum::compute(&answer)), (header::CONTENT_TYPE, JSON)], answer).into_response()
}

/// The body of `POST /ask`.
#[derive(Deserialize)]
struct InvokeBody {
    #[serde(flatten)]
    origin: RequestOrigin,
    op: Op,
}

/// The routes of a node.
pub(crate) fn router(api: Arc<Api>) -> Router {
    type S = State<Arc<Api>>;

    async fn operation(State(api): S, headers: HeaderMap, uri: Uri, body: Bytes) -> HttpResponse {
        api.operation(&headers, &uri, &body).await
    }
    async fn invoke(State(api): S, headers: HeaderMap, body: Bytes) -> HttpResponse {
        match parse_checked(&headers, &body) {
            Ok(InvokeBody { origin, op }) => with_checksum(&api.invoke(origin, op).await),
            Err(bad_request) => api.bad_request(&bad_request),
        }
    }
    async fn status(State(api): S) -> HttpResponse {
        api.status().await
    }

    Router::new()
        .route("/ask", post(invoke))
        .route("/op", post(operation))
        .route("/status", get(status))
        .merge(kv::routes())
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(api)
}

/// Serves connections until the process ends.
pub(crate) async fn serve(listener: TcpListener, router: Router) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let service = TowerToHyperService::new(router);
    let protocol = hyper::server::conn::http1::Builder::new();
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                warn!("cannot accept a client connection: {error}");
                sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        if let Err(error) = set_options(&stream) {
            debug!("client connection closed during setup: {error}");
            continue;
        }
        let connection = protocol.serve_connection(TokioIo::new(stream), service.clone());
        tasks::spawn(async move {
            if let Err(error) = connection.await {
                debug!("client connection closed: {error}");
            }
            drop(permit);
        });
    }
}

/// Disables Nagle's algorithm and enables keepalive, so that vanished clients do not hold the limited connection slots.
fn set_options(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &10)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &5)?;
    setsockopt(stream, sockopt::TcpKeepCount, &4)?;
    setsockopt(stream, sockopt::TcpUserTimeout, &30_000)?;
    Ok(())
}
