//! The output of `--json` matches `docs/schema/output.json`, with no undeclared fields.

use std::path::Path;
use std::process::{Command, Stdio};

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{SCHEMA, Workspace, assert_matches_schema, binary, share_machine, start};

fn run_json(folder: &Path, tokens: &[&str]) -> (Option<i32>, Value) {
    let mut command = binary();
    let output = command.args(tokens).current_dir(folder).stdin(Stdio::null()).output().unwrap();
    // Results go to standard output, and errors to standard error.
    let json = if output.stdout.is_empty() { &output.stderr } else { &output.stdout };
    (output.status.code(), serde_json::from_slice(json).unwrap_or_else(|e| panic!("{tokens:?}: {e}")))
}

/// The value of `command` that each line must print. Later lines read the files of earlier ones.
const COMMANDS: &[(&str, &str)] = &[
    ("run", "run examples/atc-split-brain.yaml --backend sim --seed 1"),
    ("run", "check duress-runs/atc-split-brain/latest"),
    ("diagram", "diagram duress-runs/atc-split-brain/latest -o drawn.svg"),
    ("bundle", "bundle duress-runs/atc-split-brain/latest --dry-run"),
    ("hunt", "hunt examples/quorum-r1w1.yaml --seed 1 --runs 500 --shrink 1s"),
    ("replay", "replay duress-runs/quorum-r1w1-hunt/latest"),
    ("shard", "hunt s.yaml --runs 1 --shard 1/1 --shard-dir shards"),
    ("merge", "merge shards"),
    ("suite", "suite suite.yaml"),
    ("model", "model quorum --nodes 2 --set target.read_quorum=1 --set target.write_quorum=1"),
    ("conform", "conform my.script --backend sim"),
    ("validate", "validate --target ring --time-limit 100ms"),
    ("validate", "validate s.yaml --matrix nodes=3..4,read_quorum=1|4 --time-limit 100ms"),
    ("validate", "validate s.yaml --minimize target.read_quorum=1..3 --time-limit 100ms"),
    ("compare", "compare s.yaml --with target.read_quorum=1 --runs 2"),
    ("classify", "classify --target quorum --nodes 3"),
    ("schedule", "schedule --target paxos --seed 7"),
    ("schedule", "schedule examples/takeover-cut.yaml"),
    ("generate", "generate --anomaly stale-read --seed 1 -o made.edn"),
    ("check", "check made.edn"),
    ("convert", "convert made.edn other.json"),
    ("reduce", "reduce made.edn -o small.edn"),
    ("list", "list"),
    ("list", "list systems"),
    ("doctor", "doctor"),
    ("cleanup", "cleanup --dry-run"),
    ("explain", "explain"),
    ("explain", "explain ci"),
    ("init", "init exec --dir mine"),
];

/// The values of `command` that other tests check, because they need more than this machine may have.
const CHECKED_ELSEWHERE: [&str; 3] = ["bisect", "campaign", "clock"];

#[test]
fn commands_match_the_schema() {
    jsonschema::meta::validate(&SCHEMA.0).unwrap();
    let workspace = Workspace::with_examples();
    workspace.write("suite.yaml", "runs: [{scenario: examples/atc-split-brain.yaml, backend: sim, seed: 1}]");
    workspace.write("my.script", include_str!("../conformance/paxos-all-crash.script"));
    for (name, line) in COMMANDS {
        let (_, json) = workspace.run(&format!("{line} --json"));
        assert_eq!(json["command"], *name, "{line}: {json}");
        assert_matches_schema(&json);
    }
    let failure = run_json(&workspace.path(""), &["run", "none.yaml", "--json"]);
    assert_eq!((failure.0, &failure.1["error"]["kind"]), (Some(255), &"usage".into()));
    assert_matches_schema(&failure.1);

    let served = served(&workspace);
    let seen: Vec<&str> = COMMANDS
        .iter()
        .map(|(name, _)| *name)
        .chain(CHECKED_ELSEWHERE)
        .chain(CLUSTER_COMMANDS)
        .chain([&*served])
        .collect();
    let known = SCHEMA.0["$defs"]["envelope"]["properties"]["command"]["enum"].as_array().unwrap();
    let untried: Vec<&Value> = known.iter().filter(|name| !seen.iter().any(|seen| *name == seen)).collect();
    assert!(untried.is_empty(), "{untried:?}");
}

/// Validates the object that `serve` prints at start-up.
fn served(workspace: &Workspace) -> String {
    let mut server = start(workspace.command("serve duress-runs --listen 127.0.0.1:0 --json").stdout(Stdio::piped()));
    let mut objects = serde_json::Deserializer::from_reader(server.0.stdout.take().unwrap()).into_iter::<Value>();
    let json = objects.next().unwrap().unwrap();
    assert_matches_schema(&json);
    json["command"].as_str().unwrap().into()
}

/// The values of `command` that need a running cluster.
const CLUSTER_COMMANDS: [&str; 12] =
    ["up", "ps", "status", "ask", "load", "exec", "events", "logs", "fault", "heal", "record", "down"];

#[requires("userns")]
#[test]
fn cluster_commands_match_the_schema() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let folder = &workspace.path("");
    let mut seen = Vec::new();
    for tokens in [
        "up -d --target paxos --nodes 1",
        "ps",
        "status",
        "kv put x 1",
        "load start --rate 10",
        "load stop",
        "exec n1 -- true",
        "events",
        "logs n1",
        "fault add pause n1",
        "fault ls",
        "heal --all",
        "record",
        "down",
    ] {
        let mut command = binary();
        let (before, after) = tokens.split_once(" -- ").map_or((tokens, None), |(before, after)| (before, Some(after)));
        command.args(before.split(' ')).arg("--json").args(after.iter().flat_map(|after| ["--", after]));
        let output = command.current_dir(folder).env("XDG_RUNTIME_DIR", folder).stdin(Stdio::null()).output().unwrap();
        let json: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{tokens}: {e}: {output:?}"));
        assert_eq!(output.status.code(), Some(0), "{json}");
        assert_matches_schema(&json);
        seen.push(json["command"].clone());
    }
    seen.dedup();
    assert_eq!(seen, CLUSTER_COMMANDS);
}

/// Of seven commits, the fourth lowers the write quorum and the third does not build.
#[requires("git")]
#[test]
fn bisect_finds_the_first_bad_commit() {
    let folder = tempfile::tempdir().unwrap();
    let git = |tokens: &[&str]| {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "init.defaultBranch=main"]);
        let output = git.args(tokens).current_dir(folder.path()).output().unwrap();
        assert!(output.status.success(), "{tokens:?}: {output:?}");
    };
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    let scenario = |quorum: u8| {
        format!("target: {{kind: quorum, nodes: 3, write_quorum: {quorum}, read_quorum: {quorum}}}\nduration: 1s\n")
    };
    git(&["init", "--quiet"]);
    for (number, quorum) in [2, 2, 2, 1, 1, 1, 1].into_iter().enumerate() {
        write("program.yaml", &scenario(quorum));
        write("builds", if number == 2 { "no" } else { "yes" });
        git(&["add", "."]);
        git(&["commit", "--quiet", "--allow-empty", "--message", &format!("change {number}")]);
    }
    // The build command generates the scenario from each commit's files.
    write("suite.yaml", "runs: [{scenario: made.yaml, backend: sim, seed: 1}]");
    write("made.yaml", &scenario(2));
    let build = ["--", "sh", "-c", "grep -q yes builds && cp program.yaml made.yaml"];
    let requested = ["suite", "suite.yaml", "--json", "--runs-dir", "runs", "--bisect", "HEAD~6", "HEAD"];
    let (code, json) = run_json(folder.path(), &[&requested[..], &build].concat());
    assert_matches_schema(&json);
    assert_eq!(
        (code, &json["first_bad"]["subject"]),
        (Some(2), &Value::Null),
        "change 2 may be the first bad commit: {json:#}"
    );
    write("builds", "yes");
    let anyway = ["--", "cp", "program.yaml", "made.yaml"];
    let (code, json) = run_json(folder.path(), &[&requested[..], &anyway].concat());
    assert_matches_schema(&json);
    assert_eq!((code, &json["first_bad"]["subject"]), (Some(0), &"change 3".into()), "{json:#}");
    assert!(!folder.path().join("runs/suite-bisect/latest/tree").exists(), "the work tree must be removed");
    let (code, json) = run_json(folder.path(), &[&requested[..6], &["HEAD", "HEAD~6"], &anyway[..]].concat());
    assert_matches_schema(&json);
    assert_eq!(code, Some(255), "a failing good commit is a usage error: {json}");
}
