//! Model checking with the real binary.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Output, Stdio};
use std::time::Duration;

use crate::support::{binary, printed};

fn model(args: &[&str]) -> (Option<i32>, String) {
    let output: Output = binary().arg("model").args(args).output().unwrap();
    let text = printed(&output);
    (output.status.code(), text)
}

#[test]
fn every_state_of_a_sound_cluster_is_reached() {
    let (code, output) = model(&["paxos", "--nodes", "2", "--crashes", "1"]);
    assert_eq!(code, Some(0), "{output}");
    for tokens in ["4,207 states", "complete: every state", "\nVALID", "1 timeout, 1 crash"] {
        assert!(output.contains(tokens), "{tokens:?} is missing in: {output}");
    }
}

#[test]
fn a_counterexample_has_steps_and_a_chart() {
    let split = ["primary-backup", "--set", "target.failover=timeout", "--jobs", "1"];
    let (code, output) = model(&[&split[..], &["--chart"]].concat());
    assert_eq!(code, Some(1), "{output}");
    for tokens in ["INVALID", "1. n2 reaches its failover timeout", "is not linearizable", "step       n1"] {
        assert!(output.contains(tokens), "{tokens:?} is missing in: {output}");
    }
    let (code, output) = model(&[&split[..], &["--json"]].concat());
    let results: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!((code, results["verdict"].as_str()), (Some(1), Some("invalid")), "{output}");
    assert_eq!(results["counterexample"]["steps"].as_array().unwrap().len(), 3, "{output}");
    assert_eq!(results["complete"], false, "{output}");
}

#[test]
fn a_planted_bug_is_named_and_found() {
    let (code, output) = model(&["paxos", "--nodes", "2", "--bug", "off-by-one-majority", "--jobs", "1"]);
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("planted bug: off-by-one-majority") && output.contains("5. "), "{output}");
}

#[test]
fn an_incomplete_search_is_unknown() {
    for (bound, tokens) in
        [(["--max-states", "2000"], "raise --max-states"), (["--time-limit", "0s"], "raise --time-limit")]
    {
        let (code, output) = model(&[&["paxos", "--timeouts", "2"][..], &bound].concat());
        assert_eq!(code, Some(2), "{output}");
        assert!(output.contains("bounded: not all states") && output.contains(tokens), "{output}");
        assert!(output.contains("UNKNOWN") && !output.contains("VALID:"), "{output}");
    }
}

#[test]
fn clients_can_be_scripted() {
    let (code, output) = model(&["quorum", "--nodes", "2", "--client", "write,read", "--client", "write", "--json"]);
    let results: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(code, Some(0), "{output}");
    assert!(results["bounds"].as_str().unwrap().contains("2 clients (write then read | write)"), "{output}");
    assert!(results["states_per_second"].as_u64().unwrap() > 0 && results["depth"].as_u64().unwrap() > 5, "{output}");
}

#[test]
fn rejects_invalid_arguments() {
    for (args, word) in [
        (&["pacsos"][..], "paxos"),
        (&["paxos", "--nodes", "99"], "nodes"),
        (&["paxos", "--bug", "no-such-bug"], "no-such-bug"),
        (&["paxos", "--bug", "lock-released-by-stale-holder"], "--workload lock"),
        (&["paxos", "--client", "reed"], "reed"),
        (&["quorum", "--client", "cas"], "cas"),
        (&["paxos", "--time-limit", "soon"], "soon"),
        (&["paxos", "--explore", "nowhere"], "127.0.0.1:3000"),
        (&[], "TARGET"),
    ] {
        let (code, output) = model(args);
        assert_eq!(code, Some(255), "{args:?}: {output}");
        assert!(output.contains(word), "{args:?} does not mention {word}: {output}");
    }
}

#[test]
fn the_explorer_answers() {
    let mut child =
        binary().args(["model", "primary-backup", "--explore", "0"]).stdout(Stdio::piped()).spawn().unwrap();
    // Keep the pipe open, because the explorer keeps writing.
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    let addr = line.split("http://").nth(1).and_then(|rest| rest.split('/').next()).map(str::to_owned);
    let answer = addr.and_then(|addr| get(&addr, "/.states"));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(line.contains("http://127.0.0.1:"), "{line}");
    assert!(answer.as_ref().is_some_and(|answer| answer.contains("200 OK")), "{line}{answer:?}");
}

/// Sends a GET request, retrying for up to ten seconds until the server listens.
fn get(addr: &str, path: &str) -> Option<String> {
    let deadline = std::time::Instant::now() + Duration::from_secs(10);
    while std::time::Instant::now() < deadline {
        if let Ok(mut stream) = TcpStream::connect(addr) {
            stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
            write!(stream, "GET {path} HTTP/1.1\r\nHost: model\r\nConnection: close\r\n\r\n").ok()?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).ok()?;
            return Some(answer);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    None
}
