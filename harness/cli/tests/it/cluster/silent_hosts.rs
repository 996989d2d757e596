//! The view that a peer has of each fault that stops a node.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use duress_testkit::requires;

use crate::support::{Workspace, report, share_machine, stored_results, transcript};

/// A fault, the peer's timeout for acknowledgements in milliseconds, and how its connections end.
type Case = (&'static str, u32, &'static [&'static str]);

pub(super) const CASES: [Case; 5] = [
    ("power-loss", 60_000, &["busy reset"]),
    ("power-loss", 700, &["busy timeout"]),
    ("kill", 60_000, &["busy reset", "idle closed"]),
    ("suspend", 700, &["busy timeout"]),
    ("pause", 700, &[]),
];

/// Writes a scenario in which n1 watches one further node per case. Returns its file name.
pub(super) fn write_scenario(folder: &Path, cases: &[Case]) -> &'static str {
    let mut peers = String::new();
    let mut faults = String::new();
    for ((fault, timeout, _), number) in cases.iter().zip(2..) {
        peers += &format!(", 'n{number},{{n{number}}},{timeout}'");
        faults += &format!("  - {{at: 1s, duration: 2s, {fault}: n{number}}}\n");
    }
    let nodes = cases.len() + 1;
    let scenario = format!(
        "
target:
  kind: exec
  nodes: {nodes}
  command: [python3, '{{here}}/peers.py', '{{name}}', '{{address}}'{peers}]
  port: 8000
  client:
    probe: connect
    self_test: false
    http: {{write: {{request: 'POST /{{key}}/{{value}}'}}, read: {{request: 'GET /{{key}}', value: body}}}}
workload: {{kind: register, rate: 30, concurrency: {nodes}}}
duration: 7s
faults:
{faults}"
    );
    fs::write(folder.join("peers.py"), include_str!("../../programs/network/peers.py")).unwrap();
    fs::write(folder.join("peers.yaml"), scenario).unwrap();
    "peers.yaml"
}

/// Compares n1's log with the cases.
pub(super) fn check_run(folder: &Path, cases: &[Case], output: &str) {
    let run = folder.join("duress-runs/peers/latest");
    let log = fs::read_to_string(run.join("nodes/n1/log")).unwrap_or_else(|e| panic!("{e}: {output}"));
    assert_eq!(report(&stored_results(&run), "faults-proven")["verdict"], "valid", "{output}");
    let seen: BTreeSet<String> = log.lines().filter_map(|line| Some(line.split_once("saw ")?.1.into())).collect();
    let endings = |((.., endings), number): (&Case, u32)| endings.iter().map(move |end| format!("n{number} {end}"));
    assert_eq!(seen, cases.iter().zip(2..).flat_map(endings).collect(), "{output}");
}

#[requires("userns", "fuse", "python3")]
#[test]
fn peers_see_what_they_would_see_of_a_real_machine() {
    let _machine = share_machine();
    for backend in ["local", "sim"] {
        let workspace = Workspace::new();
        let scenario = write_scenario(&workspace.path(""), &CASES);
        let (_, output) = transcript(workspace.command(&format!("run {scenario} --backend {backend} --no-report")));
        check_run(&workspace.path(""), &CASES, &output);
    }
}
