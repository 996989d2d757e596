//! Tests of the HTTP client against servers on Python's standard library.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use super::response::ResponseRules;
use super::*;
use crate::config::Config;
use crate::test_servers::{Client, Server, block_on, certificates, config, eventually, free_address};

/// A store over HTTPS. Only the node on 127.0.0.2 serves; the others redirect to it, with the status in `X-Redirect`.
const STORE: &str = r#"
import json, ssl, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
host, port, data = sys.argv[1], int(sys.argv[2]), {}
class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1
    def reply(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Location", f"https://127.0.0.2:{port}{self.path}")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if host != "127.0.0.2":
            self.reply(int(self.headers.get("X-Redirect", 307)), "not the leader")
        elif "to" not in request:
            self.reply(200 if self.path in data else 404, {"value": data.get(self.path)})
        elif "from" in request and request["from"] != data.get(self.path):
            self.reply(200, False)
        else:
            data[self.path] = request["to"]
            self.reply(200, True)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("cert.pem", "key.pem")
server = ThreadingHTTPServer((host, port), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"#;

fn store(folder: &Path, host: u8, port: u16) -> Server {
    let address = SocketAddr::from(([127, 0, 0, host], port));
    let mut command = Command::new("python3");
    command.args(["-c", STORE, &address.ip().to_string(), &port.to_string()]).current_dir(folder);
    Server::start_at(address, command)
}

fn post(body: &str, rules: ResponseRules) -> Request {
    Request { method: "POST".into(), path: "/{key}".into(), body: Some(body.into()), rules, ..Request::default() }
}

#[duress_testkit::requires("python3", "openssl")]
#[test]
fn values_survive_json_tls_and_redirects() {
    let folder = tempfile::tempdir().unwrap();
    let mut tls = certificates(folder.path());
    tls.names.push(tls.names[0].clone());
    let port = free_address().port();
    let n1 = store(folder.path(), 1, port);
    let n2 = store(folder.path(), 2, port);
    let write = post(r#"{"to": {value}}"#, ResponseRules::default());
    let redirected = |status: &str| Request { headers: vec![("X-Redirect".into(), status.into())], ..write.clone() };
    let templates = [
        (
            "read",
            post(
                "{}",
                ResponseRules { value: Some("/value".into()), absent: vec![404.into()], ..ResponseRules::default() },
            ),
        ),
        (
            "cas",
            post(
                r#"{"from": {from}, "to": {to}}"#,
                ResponseRules { done: Some("body".into()), ..ResponseRules::default() },
            ),
        ),
        ("put", redirected("302")),
        (
            "add",
            Request { rules: ResponseRules { fails: vec![307.into()], ..ResponseRules::default() }, ..write.clone() },
        ),
        ("write", write),
    ];
    let config = Config { tls: Some(tls), ..config(&n1, "", &templates) };
    block_on(async {
        let client = Client::<Http>::with_config(&[&n1, &n2], "register", config.clone());
        client.check_table(&["register"]).await;
        assert_eq!(client.check("write k 1", "ok").await, Some(1));
        assert_eq!(client.check("put k 1", r#"info status-302: "not the leader""#).await, Some(0));
        assert_eq!(client.check("add k 1", "fail status-307").await, Some(0));
        let without_n2 = Client::<Http>::with_config(&[&n1], "register", config);
        without_n2.check("write k 1", "fail status-307: redirect to 127.0.0.2 (not a node of the cluster)").await;
    });
}

#[duress_testkit::requires("etcd")]
#[test]
fn etcd_passes_the_table() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(|port| {
        let clients = format!("http://127.0.0.1:{port}");
        let peers = format!("http://127.0.0.1:{}", port + 1);
        let mut command = Command::new("etcd");
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-peer-urls", &peers, "--data-dir", "data"]).current_dir(folder.path());
        command
    });
    let request = |path: &str, body: &str, rules| Request { path: format!("/v3/kv/{path}"), ..post(body, rules) };
    let at = |pointer: &str, base64| ResponseRules {
        value: Some(pointer.into()),
        base64,
        missing: true,
        ..ResponseRules::default()
    };
    let cas = r#"{"compare": [{"key": "{key:base64}", "target": "VALUE", "value": "{from:base64}"}],
        "success": [{"request_put": {"key": "{key:base64}", "value": "{to:base64}"}}]}"#;
    // The prefix keeps the key of the empty element from being empty.
    let (key, element) = (r#"{"key": "{key:base64}"}"#, r#"{"key": "c2V0{value:base64}"}"#);
    let templates = [
        ("read", request("range", key, at("/kvs/0/value", true))),
        ("write", request("put", r#"{"key": "{key:base64}", "value": "{value:base64}"}"#, ResponseRules::default())),
        ("cas", request("txn", cas, ResponseRules { done: Some("/succeeded".into()), ..ResponseRules::default() })),
        ("add", request("put", element, ResponseRules::default())),
        ("remove", request("deleterange", element, ResponseRules::default())),
        ("contains", request("range", element, at("/count", false))),
    ];
    block_on(async {
        let client = Client::<Http>::with_config(&[&server], "register", config(&server, "", &templates));
        eventually(async || client.attempt("write ready 1", "ok").await).await;
        client.check_table(&["register", "set"]).await;
    });
}
