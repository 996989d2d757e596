//! The released routes for keys and locks, against the bundled Paxos service on the loopback.

use std::net::SocketAddr;

use duress_core::seed::Seed;
use duress_kv::api::{ClientId, Op, Reply, Request, Response};
use duress_kv::paxos::{Config, Paxos};
use duress_node_runtime::run_machine;
use serde_json::{Value, json};

use crate::support::{LoopbackLayout, eventually, http, spawn_toy};

/// Starts a cluster of one node, and waits until it serves.
fn paxos() -> (tempfile::TempDir, SocketAddr) {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let settings = layout.settings(0, "paxos");
    std::thread::spawn(move || run_machine::<Paxos>(settings, &Config::new(1, Seed(1)), None));
    eventually("a leader", || match http(layout.http[0], "GET /kv/ready", "") {
        Ok((200, ..)) => Ok(()),
        other => Err(other),
    });
    (directory, layout.http[0])
}

/// A request line for [`http`], which ends the last header itself.
fn with_headers(line: &str, headers: &str) -> String {
    format!("{line} HTTP/1.1\r\n{headers}\r\nPadding:")
}

/// The status and the body, without the fields that name the node or explain an error.
fn send(node: SocketAddr, line: &str, body: &str) -> (u16, Value) {
    let (status, _, mut body) = http(node, line, body).unwrap();
    let fields = body.as_object_mut().unwrap_or_else(|| panic!("{line}: {status}"));
    assert!(fields.remove("node") == Some("n1".into()) && fields.remove("term").is_some_and(|term| term.is_u64()));
    assert_eq!(fields.remove("message").is_some(), status != 200, "{line}");
    (status, body)
}

#[test]
fn keys_hold_any_string() {
    let (_directory, node) = paxos();
    let mismatch = |actual: Value| json!({ "error": "cas-mismatch", "definite": true, "actual": actual });
    for (line, body, status, expected) in [
        ("GET /kv/a%20b", "", 200, json!({ "value": null })),
        ("PUT /kv/a%20b", r#"{"value": "1"}"#, 200, json!({})),
        ("GET /kv/a%20b", "", 200, json!({ "value": "1" })),
        ("POST /kv/a%20b/cas", r#"{"from": null, "to": "2"}"#, 409, mismatch("1".into())),
        ("POST /kv/a%20b/cas", r#"{"from": "1", "to": "007"}"#, 200, json!({})),
        ("POST /kv/ab/cas", r#"{"from": "1", "to": "2"}"#, 409, mismatch(Value::Null)),
        ("POST /kv/ab/cas", r#"{"from": null, "to": "nil"}"#, 200, json!({})),
        ("PUT /kv/b", r#"{"value": ""}"#, 200, json!({})),
        ("GET /kv?prefix=a", "", 200, json!({ "entries": { "a b": "007", "ab": "nil" } })),
        ("GET /kv?prefix=z", "", 200, json!({ "entries": {} })),
        ("GET /kv", "", 200, json!({ "entries": { "a b": "007", "ab": "nil", "b": "" } })),
    ] {
        assert_eq!(send(node, line, body), (status, expected), "{line} {body}");
    }
    for (line, body) in [
        ("PUT /kv/k", "{"),
        ("PUT /kv/k", r#"{"valu": "1"}"#),
        ("GET /kv?prefx=a", ""),
        ("POST /locks/l/steal", "{}"),
        ("POST /rpc", "{}"),
        (&with_headers("GET /kv/k", "duress-client: -1"), ""),
    ] {
        assert_eq!(send(node, line, body), (400, json!({ "error": "bad-request", "definite": true })), "{line} {body}");
    }
}

#[test]
fn a_lock_is_acquired_renewed_and_released() {
    let (_directory, node) = paxos();
    let lock = |client: u8, action: &str, body: Value| {
        send(
            node,
            &with_headers(&format!("POST /locks/l/{action}"), &format!("duress-client: {client}")),
            &body.to_string(),
        )
    };
    let refused = |error: &str| (409, json!({ "error": error, "definite": true }));
    let lease = json!({ "lease_ms": 600_000 });
    let token = lock(1, "acquire", lease.clone()).1["token"].as_u64().unwrap();
    assert_eq!(lock(2, "acquire", lease.clone()), refused("lock-held"));
    assert_eq!(lock(1, "renew", json!({ "token": token, "lease_ms": 600_000 })), (200, json!({})));
    assert_eq!(lock(1, "release", json!({ "token": u64::MAX })), refused("not-holder"));
    assert_eq!(lock(1, "release", json!({ "token": token })), (200, json!({})));
    assert!(lock(2, "acquire", lease).1["token"].as_u64() > Some(token));
}

#[test]
fn rpc_speaks_the_released_json() {
    let (_directory, node) = paxos();
    let rpc = |body: String| {
        let checksum = format!("duress-checksum: {:08x}", crc32fast::hash(body.as_bytes()));
        let (status, head, response) = http(node, &with_headers("POST /rpc", &checksum), &body).unwrap();
        assert!(status == 200 && head.contains("duress-checksum: ") && response["node"] == 0, "{head} {response}");
        response
    };
    let lease = json!({ "secs": 600, "nanos": 0 });
    for (sequence, op, result) in [
        (1, json!({ "Write": { "key": "k", "value": "1" } }), json!({ "Ok": "Done" })),
        (2, json!({ "Cas": { "key": "k", "from": "1", "to": "2" } }), json!({ "Ok": "Done" })),
        // A retry is not applied again.
        (2, json!({ "Cas": { "key": "k", "from": "1", "to": "2" } }), json!({ "Ok": "Done" })),
        (1, json!({ "Write": { "key": "k", "value": "1" } }), json!({ "Err": "Superseded" })),
        (
            3,
            json!({ "Cas": { "key": "k", "from": null, "to": "3" } }),
            json!({ "Err": { "CasMismatch": { "actual": "2" } } }),
        ),
        (4, json!({ "Read": { "key": "k" } }), json!({ "Ok": { "Value": "2" } })),
        (5, json!({ "Scan": { "prefix": "" } }), json!({ "Ok": { "Entries": [["k", "2"]] } })),
        (6, json!({ "Renew": { "lock": "l", "token": 9, "lease": lease } }), json!({ "Err": "NotHolder" })),
        (7, json!({ "Release": { "lock": "l", "token": 9 } }), json!({ "Err": "NotHolder" })),
    ] {
        assert_eq!(rpc(json!({ "client": 7, "sequence": sequence, "op": op }).to_string())["result"], result, "{op}");
    }
    // Released clients serialize the service's own types.
    let op = Op::Acquire { lock: "l".into(), lease: std::time::Duration::from_secs(1) };
    let response = rpc(serde_json::to_string(&Request { client: ClientId(8), sequence: 1, op }).unwrap());
    assert!(matches!(serde_json::from_value::<Response>(response).unwrap().result, Ok(Reply::Granted(_))));
}

#[test]
fn a_follower_redirects_and_an_unknown_outcome_is_not_definite() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(2, directory.path());
    let _follower = spawn_toy(&layout, 1, None);
    let (status, head, body) = eventually("a response", || http(layout.http[1], "PUT /kv/k", r#"{"value": "2"}"#));
    assert_eq!((status, &body["error"], &body["leader"]), (307, &"not-leader".into(), &"n1".into()));
    assert!(head.contains(&format!("location: http://{}/kv/k", layout.http[0])), "{head}");
    // The toy machine answers client 13 with an unknown outcome.
    let (status, _, body) = http(layout.http[1], &with_headers("GET /kv/k", "duress-client: 13"), "").unwrap();
    assert_eq!((status, &body["error"], &body["definite"]), (504, &"unknown".into(), &false.into()));
}
