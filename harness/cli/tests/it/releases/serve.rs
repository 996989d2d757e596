//! `duress serve` keeps its routes, and shows the reports of runs that were stored without one.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use serde_json::Value;

use super::{RELEASES, Sample, copy};
use crate::support::{Running, start};

const TIME: &str = "20261227T093028Z";

struct Server {
    _process: Running,
    address: String,
    /// The header that the printed link sets.
    cookie: String,
}

impl Server {
    fn start(sample: &Sample, store: &str) -> Server {
        let mut command = sample.command(&format!("serve {store} --listen 127.0.0.1:0 --json"));
        let mut process = start(command.stdout(Stdio::piped()));
        let mut objects = serde_json::Deserializer::from_reader(process.0.stdout.take().unwrap()).into_iter::<Value>();
        let started = objects.next().unwrap().unwrap();
        let (address, link) = started["url"].as_str().unwrap().trim_start_matches("http://").split_once('/').unwrap();
        let mut server = Server { _process: process, address: address.into(), cookie: String::new() };
        let (_, response) = server.send(&format!("GET /{link}"));
        let cookie = response.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        server.cookie = format!("Cookie: {}\r\n", cookie.unwrap_or_default());
        server
    }

    /// The status and the whole response. `request` is a method and a path.
    fn send(&self, request: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let cookie = &self.cookie;
        write!(stream, "{request} HTTP/1.0\r\nHost: localhost\r\n{cookie}Content-Length: 0\r\n\r\n").unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        let response = String::from_utf8_lossy(&response).into_owned();
        (response.split(' ').nth(1).unwrap().parse().unwrap(), response)
    }

    #[track_caller]
    fn shows(&self, path: &str, text: &str) {
        let (status, response) = self.send(&format!("GET {path}"));
        assert!(status == 200 && response.contains(text), "{path}: {response:.2000}");
    }
}

#[test]
fn a_client_on_loopback_needs_the_token() {
    let sample = Sample::of(RELEASES[0]);
    copy(&sample.path("runs/quorum-r1w1-real"), &sample.path(&format!("store/real/{TIME}")));
    let mut server = Server::start(&sample, "store");
    let history = format!("/runs/real/{TIME}/history.jsonl");
    server.shows(&history, "invoke");
    server.cookie.clear();
    for path in ["/", "/?token=", "/?token=0123", &history] {
        assert_eq!(server.send(&format!("GET {path}")).0, 403, "{path}");
    }
}

#[test]
fn released_routes_serve_released_runs() {
    for release in RELEASES {
        let sample = Sample::of(release);
        let stored =
            [("real", "runs/quorum-r1w1-real"), ("sim", "runs/two-nodes-planned-sim"), ("a-hunt", "hunt-quorum-r1w1")];
        for (name, from) in stored {
            copy(&sample.path(from), &sample.path(&format!("store/{name}/{TIME}")));
        }
        let server = Server::start(&sample, "store");
        for (name, _) in stored {
            let report = format!("/runs/{name}/{TIME}/report.html");
            server.shows("/", &report);
            server.shows(&report, "registers not linearizable");
            server.shows(&format!("/runs/{name}/{TIME}/scenario.yaml"), "target:");
            server.shows(&format!("/bundle/{name}/{TIME}"), "ISSUE.md");
            assert!(!sample.path(&format!("store/{name}/{TIME}/report.html")).exists(), "serving writes nothing");
        }
        server.shows(&format!("/compare?run=real/{TIME}&with=sim/{TIME}"), "<iframe");
        server.shows(&format!("/live/real/{TIME}"), "EventSource");
        // A route that exists refuses the wrong method with 405, not 404.
        for request in ["GET /again", "GET /replay", &format!("POST /events/real/{TIME}")] {
            assert_eq!(server.send(request).0, 405, "{request}");
        }
        assert_eq!(server.send("GET /runs/real/none/report.html").0, 404);
    }
}

#[test]
fn a_stored_suite_has_a_report() {
    let sample = Sample::of("bdcf270");
    let server = Server::start(&sample, "suite-state");
    let run = "suite-suite/20261227T093043Z";
    server.shows(&format!("/runs/{run}/report.html"), "287 runs clean");
    // The journal has only passing entries, as if the line of a failed one were damaged.
    std::fs::write(sample.path(&format!("suite-state/{run}/suite.json")), r#"{"verdict": "invalid"}"#).unwrap();
    server.shows(&format!("/runs/{run}/report.html"), "<title>invalid");
}

#[test]
fn every_link_of_a_suite_a_shard_and_a_merge_works() {
    let sample = Sample::of("dd0e02f");
    sample.expect(0, "merge shards/suite --runs-dir campaign/runs --no-report");
    copy(&sample.path("suite-state/suite-suite"), &sample.path("campaign/runs/suite-suite"));
    let server = Server::start(&sample, "campaign/runs");
    let page = server.send("GET /").1;
    let links: Vec<&str> = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    for name in ["suite-suite", "stale-hunt", "stale-merge", "suite-merge"] {
        assert!(links.iter().any(|link| link.starts_with(&format!("/runs/{name}/"))), "{name}: {links:?}");
    }
    for link in links.iter().filter(|link| link.starts_with('/')) {
        assert_eq!(server.send(&format!("GET {link}")).0, 200, "{link}");
    }
}

#[test]
fn a_matrix_or_a_boundary_search_resolves_no_failure() {
    let sample = Sample::of("dd0e02f");
    let store = |day: u32, verdict: &str, findings: &str| {
        let directory = sample.path(&format!("store/a-validate/2027010{day}T000000Z"));
        copy(&sample.path("hunts/random"), &directory);
        std::fs::remove_file(directory.join("hunt.json")).unwrap();
        let results = format!(r#"{{"verdict": "{verdict}", "findings": [{findings}]}}"#);
        std::fs::write(directory.join("validate.json"), results).unwrap();
        directory
    };
    store(1, "invalid", r#"{"property": "linearizable", "summary": "a stale read"}"#);
    std::fs::write(store(2, "valid", "").join("matrix.svg"), "").unwrap();
    let survey = r#"{"verdict": "valid", "survey": true, "findings": []}"#;
    std::fs::write(store(3, "valid", "").join("validate.json"), survey).unwrap();
    let old = r#"{"verdict": "valid", "summary": "The largest safe lease is 1s; 2s is unsafe.", "findings": []}"#;
    std::fs::write(store(4, "valid", "").join("validate.json"), old).unwrap();
    let server = Server::start(&sample, "store");
    server.shows("/trends", "1 new");
    store(5, "valid", "");
    server.shows("/trends", "1 resolved");
}

#[test]
fn a_validation_is_shown_only_if_its_format_is_known() {
    let sample = Sample::of("33621d4");
    sample.expect(1, "validate scenarios/stale.yaml --time-limit 5s --jobs 1 --runs-dir new");
    assert_eq!(sample.json("new/stale-validate/latest/validate.json")["format"], 2);
    for (name, from) in [("bundled", "bundled"), ("redis", "redis"), ("later", "bundled")] {
        copy(&sample.path(&format!("validations/{from}")), &sample.path(&format!("store/{name}-validate/{TIME}")));
    }
    let later = r#"{"format": 3, "verdict": "valid", "summary": "misread", "findings": []}"#;
    std::fs::write(sample.path(&format!("store/later-validate/{TIME}/validate.json")), later).unwrap();
    let server = Server::start(&sample, "store");
    server.shows(&format!("/runs/bundled-validate/{TIME}/report.html"), "registers not linearizable");
    server.shows("/?outcome=bug", "redis-validate");
    let (status, refusal) = server.send(&format!("GET /runs/later-validate/{TIME}/report.html"));
    assert!(status != 200 && refusal.contains("unsupported format 3"), "{refusal}");
    server.shows("/?outcome=inconclusive", "unsupported format 3");
}
