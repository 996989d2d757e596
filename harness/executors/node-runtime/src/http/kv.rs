//! HTTP routes for keys and locks. Values are strings.
//!
//! | request | response |
//! |---|---|
//! | `GET /kv/{key}` | `{"value": "…" or null}` |
//! | `PUT /kv/{key}` with `{"value": "…"}` | `{}` |
//! | `POST /kv/{key}/cas` with `{"from": "…" or null, "to": "…"}` | `{}` |
//! | `GET /kv?prefix=x` | `{"entries": {…}}`, from this node's state |
//! | `POST /locks/{name}/acquire` with `{"lease_ms": n}` | `{"token": n}` |
//! | `POST /locks/{name}/renew` with `{"token": n, "lease_ms": n}` | `{}` |
//! | `POST /locks/{name}/release` with `{"token": n}` | `{}` |
//! | `POST /rpc` with a [`wire::Request`] | a [`wire::Response`], always with status 200; both carry `duress-checksum` |
//!
//! Every response also has `node` and `term`. An error adds `error`, `definite` and `message`. Each request is translated
//! to a history operation, so a target without that operation answers 501.

mod wire;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::{get, post};
use axum::{Json, Router};
use duress_target_api::RequestOrigin;
use serde::Deserialize;
use serde_json::json;

use self::wire::{Op, Refusal, Reply};
use super::{Api, BadRequest, parse, parse_checked, with_checksum};

type Node = State<Arc<Api>>;

pub(super) fn routes() -> Router<Arc<Api>> {
    Router::new()
        .route("/rpc", post(rpc))
        .route("/kv", get(scan))
        .route("/kv/{key}", get(read).put(write))
        .route("/kv/{key}/cas", post(cas))
        .route("/locks/{name}/{what}", post(lock))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Scan {
    #[serde(default)]
    prefix: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Put {
    value: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Swap {
    from: Option<String>,
    to: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acquire {
    lease_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Renew {
    token: u64,
    lease_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Release {
    token: u64,
}

async fn read(State(api): Node, Path(key): Path<String>, headers: HeaderMap, uri: Uri) -> HttpResponse {
    respond(&api, &headers, &uri, Ok(Op::Read { key })).await
}

async fn write(State(api): Node, Path(key): Path<String>, headers: HeaderMap, uri: Uri, body: Bytes) -> HttpResponse {
    respond(&api, &headers, &uri, parse(&body).map(|Put { value }| Op::Write { key, value })).await
}

async fn cas(State(api): Node, Path(key): Path<String>, headers: HeaderMap, uri: Uri, body: Bytes) -> HttpResponse {
    respond(&api, &headers, &uri, parse(&body).map(|Swap { from, to }| Op::Cas { key, from, to })).await
}

async fn scan(
    State(api): Node,
    headers: HeaderMap,
    uri: Uri,
    query: Result<Query<Scan>, QueryRejection>,
) -> HttpResponse {
    let op =
        query.map(|Query(Scan { prefix })| Op::Scan { prefix }).map_err(|rejection| BadRequest(rejection.body_text()));
    respond(&api, &headers, &uri, op).await
}

async fn lock(
    State(api): Node,
    Path((lock, action)): Path<(String, String)>,
    headers: HeaderMap,
    uri: Uri,
    body: Bytes,
) -> HttpResponse {
    let millis = Duration::from_millis;
    let op = match action.as_str() {
        "acquire" => parse(&body).map(|Acquire { lease_ms }| Op::Acquire { lock, lease: millis(lease_ms) }),
        "renew" => parse(&body).map(|Renew { token, lease_ms }| Op::Renew { lock, token, lease: millis(lease_ms) }),
        "release" => parse(&body).map(|Release { token }| Op::Release { lock, token }),
        other => Err(BadRequest(format!("unknown lock operation `{other}`; use `acquire`, `renew` or `release`"))),
    };
    respond(&api, &headers, &uri, op).await
}

async fn rpc(State(api): Node, headers: HeaderMap, body: Bytes) -> HttpResponse {
    match parse_checked(&headers, &body) {
        Ok(wire::Request { client, sequence, op }) => {
            with_checksum(&call(&api, RequestOrigin { client, sequence }, &op).await)
        }
        Err(bad) => api.bad_request(&bad),
    }
}

/// Runs one operation on the node's machine.
async fn call(api: &Api, client: RequestOrigin, op: &Op) -> wire::Response {
    let reply = api.invoke(client, op.to_history()).await;
    wire::Response {
        node: reply.node.unwrap_or(api.node),
        term: reply.term.unwrap_or_else(|| api.term.load(Ordering::Relaxed)),
        result: op.result(&reply),
    }
}

/// Runs one operation and renders its result as an HTTP response.
async fn respond(api: &Api, headers: &HeaderMap, uri: &Uri, op: Result<Op, BadRequest>) -> HttpResponse {
    let response = match op.and_then(|op| Ok((api.request_origin(headers)?, op))) {
        Ok((client, op)) => call(api, client, &op).await,
        Err(bad) => return api.bad_request(&bad),
    };
    let mut body = json!({ "node": response.node.to_string(), "term": response.term });
    let refusal = match response.result {
        Err(refusal) => refusal,
        Ok(reply) => {
            match reply {
                Reply::Value(value) => body["value"] = json!(value),
                Reply::Entries(entries) => body["entries"] = entries.into_iter().collect(),
                Reply::Granted(token) => body["token"] = json!(token),
                Reply::Done => {}
            }
            return Json(body).into_response();
        }
    };
    let (status, name, message) = describe(&refusal);
    body["error"] = json!(name);
    body["definite"] = json!(refusal != Refusal::Unknown);
    body["message"] = json!(message);
    match refusal {
        Refusal::CasMismatch { actual } => body["actual"] = json!(actual),
        Refusal::NotLeader { leader: Some(leader) } => {
            body["leader"] = json!(leader.to_string());
            if let Some(location) = api.location(leader, uri) {
                return (StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, location)], Json(body)).into_response();
            }
        }
        _ => {}
    }
    (status, Json(body)).into_response()
}

/// The status, the name and the message of an error.
fn describe(refusal: &Refusal) -> (StatusCode, &'static str, &'static str) {
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    let conflict = StatusCode::CONFLICT;
    match refusal {
        Refusal::NotLeader { leader: Some(_) } => {
            (unavailable, "not-leader", "this node is not the leader; retry on the leader")
        }
        Refusal::NotLeader { leader: None } => {
            (unavailable, "not-leader", "this node is not the leader and no leader is known; retry later")
        }
        Refusal::Unavailable => (unavailable, "unavailable", "this node is unavailable; retry later"),
        Refusal::CasMismatch { .. } => {
            (conflict, "cas-mismatch", "the current value does not match the expected value")
        }
        Refusal::LockHeld => (conflict, "lock-held", "another client holds the lock"),
        Refusal::NotHolder => {
            (conflict, "not-holder", "the token does not match the current holder, or the lease has expired")
        }
        Refusal::NotSupported => {
            (StatusCode::NOT_IMPLEMENTED, "not-supported", "this mode does not support the operation")
        }
        Refusal::Superseded => (conflict, "superseded", "a later request from this client superseded this request"),
        Refusal::Unknown => {
            (StatusCode::GATEWAY_TIMEOUT, "unknown", "the operation started, but its outcome is indeterminate")
        }
    }
}
