//! What `--json` prints is what `docs/schema/output.json` says, and nothing that it doesn't say.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use jsonschema::Validator;
use serde_json::{Value, json};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

static SCHEMA: LazyLock<(Value, Validator)> = LazyLock::new(|| {
    let mut schema: Value = serde_json::from_str(include_str!("../../../docs/schema/output.json")).unwrap();
    jsonschema::meta::validate(&schema).unwrap();
    // Members may be added for those who read it; here each must be known. What a command says is spread over
    // several parts, which have no type of their own: they are closed together.
    close(&mut schema["$defs"]);
    schema["unevaluatedProperties"] = false.into();
    let validator = jsonschema::validator_for(&schema).unwrap();
    (schema, validator)
});

fn close(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            members.values_mut().for_each(close);
            if members.get("type") == Some(&"object".into()) && members.contains_key("properties") {
                members.entry("additionalProperties").or_insert(false.into());
            }
        }
        Value::Array(items) => items.iter_mut().for_each(close),
        _ => {}
    }
}

#[track_caller]
fn holds(said: &Value) {
    let wrong: Vec<String> = SCHEMA.1.iter_errors(said).map(|e| format!("{}: {e}", e.instance_path())).collect();
    assert!(wrong.is_empty(), "{}\n{said:#}", wrong.join("\n"));
}

fn duress(folder: &Path, words: &[&str]) -> (Option<i32>, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_duress"));
    let output = command.args(words).current_dir(folder).stdin(Stdio::null()).output().unwrap();
    // Either stream has one object; clocks say one for each process.
    let said = if output.stdout.is_empty() { &output.stderr } else { &output.stdout };
    (output.status.code(), serde_json::from_slice(said).unwrap_or_else(|e| panic!("{words:?}: {e}")))
}

#[test]
fn every_command_says_what_the_schema_says() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let history = folder.path().join("h.edn");
    let text = "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n\
                {:process 1, :type :invoke, :f :read, :value nil}\n{:process 1, :type :ok, :f :read, :value 2}\n";
    std::fs::write(&history, text).unwrap();
    let suite = folder.path().join("suite.yaml");
    let scenario = format!("{ROOT}/examples/atc-split-brain.yaml");
    std::fs::write(&suite, json!({ "runs": [{ "scenario": scenario, "world": "sim", "seed": 1 }] }).to_string())
        .unwrap();
    let (history, suite) = (history.to_str().unwrap(), suite.to_str().unwrap());
    let me = std::process::id().to_string();
    let mut commands = vec![
        ("run", vec!["run", &scenario, "--world", "sim", "--seed", "1", "--out", out]),
        (
            "hunt",
            vec!["hunt", "examples/quorum-r1w1.yaml", "--seed", "1", "--seeds", "500", "--shrink", "1s", "--out", out],
        ),
        ("check", vec!["check", history]),
        ("suite", vec!["suite", suite, "--out", out]),
        (
            "model",
            vec!["model", "quorum", "--nodes", "2", "--set", "target.read_quorum=1", "--set", "target.write_quorum=1"],
        ),
        (
            "conform",
            vec!["conform", "harness/cli/tests/conformance/paxos-all-crash.script", "--world", "sim", "--out", out],
        ),
        ("validate", vec!["validate", "--target", "ring", "--time", "300ms", "--out", out]),
        (
            "validate",
            vec![
                "validate",
                "--target",
                "quorum",
                "--matrix",
                "nodes=2..3,read_quorum=1..3",
                "--time",
                "300ms",
                "--out",
                out,
            ],
        ),
        (
            "validate",
            vec![
                "validate",
                "--target",
                "quorum",
                "--nodes",
                "3",
                "--minimize",
                "target.read_quorum=1..3",
                "--time",
                "500ms",
                "--out",
                out,
            ],
        ),
        ("compare", vec!["compare", "--target", "quorum", "--with", "target.read_quorum=1", "--runs", "2"]),
        ("classify", vec!["classify", "--target", "quorum", "--nodes", "3"]),
        ("schedule", vec!["schedule", "--seed", "7"]),
        ("schedule", vec!["schedule", "examples/takeover-cut.yaml"]),
        ("list", vec!["list"]),
        ("list", vec!["list", "systems"]),
        ("doctor", vec!["doctor"]),
        ("cleanup", vec!["cleanup", "--dry-run"]),
        ("clock", vec!["clock", &me]),
        ("explain", vec!["explain"]),
        ("explain", vec!["explain", "ci"]),
    ];
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (made, other, small, drawn) = (path("made.edn"), path("other.json"), path("small.edn"), path("drawn.svg"));
    commands.push(("generate", vec!["generate", "--anomaly", "stale-read", "--seed", "1", "-o", &made]));
    commands.push(("convert", vec!["convert", &made, &other]));
    commands.push(("reduce", vec!["reduce", &made, "-o", &small]));
    let simulated = path("atc-split-brain/latest");
    commands.push(("diagram", vec!["diagram", &simulated, "-o", &drawn]));
    let run = folder.path().join("atc-split-brain/latest");
    commands.push(("run", vec!["check", run.to_str().unwrap()]));
    commands.push(("bundle", vec!["bundle", run.to_str().unwrap(), "--dry-run"]));
    commands.push(("init", vec!["init", "exec", "--dir", out]));
    let mut seen = vec!["replay".to_owned(), "bisect".to_owned(), served(out)];
    for (name, mut words) in commands {
        words.push("--json");
        let (_, said) = duress(Path::new(ROOT), &words);
        assert_eq!(said["command"], name, "{said}");
        holds(&said);
        seen.push(name.into());
        if let Some(repro) = said["findings"][0]["repro"].as_str() {
            let (code, said) = duress(Path::new(ROOT), &["replay", repro, "--json"]);
            assert_eq!((code, &said["same_run"], &said["outcome"]), (Some(1), &true.into(), &"bug".into()));
            holds(&said);
        }
    }
    if duress(Path::new(ROOT), &["doctor", "--json"]).0 == Some(0) {
        seen.extend(kept(folder.path()));
    } else {
        assert!(std::env::var_os("CI").is_none(), "CI must be able to run clusters");
        eprintln!("SKIPPED: commands of kept clusters: this machine can't run any");
        seen.extend(
            ["up", "ps", "status", "ask", "load", "exec", "events", "logs", "fault", "heal", "record", "down"]
                .map(String::from),
        );
    }
    let wrong = duress(Path::new(ROOT), &["run", "none.yaml", "--json"]);
    assert_eq!((wrong.0, &wrong.1["error"]["kind"]), (Some(255), &"usage".into()));
    holds(&wrong.1);
    let known = SCHEMA.0["$defs"]["made"]["properties"]["command"]["enum"].as_array().unwrap();
    let untried: Vec<&Value> = known.iter().filter(|name| !seen.iter().any(|seen| *name == seen)).collect();
    assert!(untried.is_empty(), "{untried:?}");
}

/// What a server says before it goes on.
fn served(runs: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_duress"));
    let mut server =
        command.args(["serve", runs, "--listen", "127.0.0.1:0", "--json"]).stdout(Stdio::piped()).spawn().unwrap();
    let said = serde_json::Deserializer::from_reader(server.stdout.take().unwrap()).into_iter::<Value>().next();
    server.kill().unwrap();
    server.wait().unwrap();
    let said = said.unwrap().unwrap();
    holds(&said);
    said["command"].as_str().unwrap().into()
}

/// What is said by those that keep a cluster.
fn kept(folder: &Path) -> Vec<String> {
    let mut seen = Vec::new();
    for words in [
        "up -d --nodes 1",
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
        let mut command = Command::new(env!("CARGO_BIN_EXE_duress"));
        let (before, after) = words.split_once(" -- ").map_or((words, None), |(before, after)| (before, Some(after)));
        command.args(before.split(' ')).arg("--json").args(after.iter().flat_map(|after| ["--", after]));
        let output = command.current_dir(folder).env("XDG_RUNTIME_DIR", folder).stdin(Stdio::null()).output().unwrap();
        let said: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{words}: {e}: {output:?}"));
        assert_eq!(output.status.code(), Some(0), "{said}");
        holds(&said);
        seen.push(said["command"].as_str().unwrap().into());
    }
    seen
}

/// Workflows that are there to be copied have no key that their host doesn't know, and no step that does nothing.
#[test]
fn workflows_fit_their_hosts() {
    let texts = json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean"] } });
    let known = |required: &[&str], properties: Value| {
        let free = properties.as_object().unwrap().clone();
        json!({ "type": "object", "required": required, "properties": free, "additionalProperties": false })
    };
    let mut step = known(
        &[],
        json!({ "name": {}, "id": {}, "if": {}, "uses": {}, "run": {}, "shell": {}, "with": texts, "env": texts,
        "working-directory": {}, "continue-on-error": {}, "timeout-minutes": {} }),
    );
    step["oneOf"] = json!([{ "required": ["uses"] }, { "required": ["run"] }]);
    let steps = json!({ "type": "array", "minItems": 1, "items": step });
    let job = known(
        &["runs-on", "steps"],
        json!({ "name": {}, "runs-on": { "type": "string" }, "strategy": {}, "needs": {},
        "if": {}, "env": texts, "permissions": {}, "timeout-minutes": {}, "container": {}, "steps": steps }),
    );
    let github = known(
        &["on", "jobs"],
        json!({ "name": {}, "on": {}, "permissions": {}, "env": texts, "concurrency": {},
        "jobs": { "type": "object", "minProperties": 1, "additionalProperties": job } }),
    );
    let action = known(
        &["name", "description", "runs"],
        json!({ "name": {}, "description": {}, "author": {}, "branding": {},
        "inputs": {}, "outputs": {}, "runs": known(&["using", "steps"], json!({ "using": { "const": "composite" }, "steps": steps })) }),
    );
    // Everything beside these words is a job.
    let script = json!({ "type": ["array", "string"] });
    let job = known(
        &[],
        json!({ "image": {}, "stage": {}, "script": script, "before_script": script, "after_script": script,
        "variables": texts, "cache": {}, "artifacts": {}, "rules": {}, "parallel": {}, "needs": {}, "extends": {}, "timeout": {},
        "tags": {}, "interruptible": {}, "retry": {}, "allow_failure": {} }),
    );
    let gitlab = json!({ "type": "object", "properties": { "stages": {}, "variables": texts, "default": {}, "include": {}, "workflow": {} },
        "additionalProperties": job });
    for (file, schema) in
        [("examples/ci/github.yml", github), ("action.yml", action), ("examples/ci/gitlab.yml", gitlab)]
    {
        let text = std::fs::read_to_string(Path::new(ROOT).join(file)).unwrap();
        let workflow: Value = serde_yaml::from_str(&text).unwrap();
        let validator = jsonschema::validator_for(&schema).unwrap();
        let wrong: Vec<String> =
            validator.iter_errors(&workflow).map(|e| format!("{}: {e}", e.instance_path())).collect();
        assert!(wrong.is_empty(), "{file}: {}", wrong.join("\n"));
    }
}

/// Seven commits of a program; the fourth makes backups answer reads from their own copies, and one before it
/// can't be built.
#[test]
fn the_commit_that_broke_it_is_found() {
    let folder = tempfile::tempdir().unwrap();
    let git = |words: &[&str]| {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "init.defaultBranch=main"]);
        let output = git.args(words).current_dir(folder.path()).output().unwrap();
        assert!(output.status.success(), "{words:?}: {output:?}");
    };
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    let scenario = |write_quorum: u8| {
        format!("target: {{kind: quorum, nodes: 3, write_quorum: {write_quorum}, read_quorum: 2}}\ntime: 2s\n")
    };
    git(&["init", "--quiet"]);
    for (number, quorum) in [2, 2, 2, 1, 1, 1, 1].into_iter().enumerate() {
        write("program.yaml", &scenario(quorum));
        write("builds", if number == 2 { "no" } else { "yes" });
        git(&["add", "."]);
        git(&["commit", "--quiet", "--allow-empty", "--message", &format!("change {number}")]);
    }
    // What is tested is not among what is today's: it is made by the commit's own files.
    write("suite.yaml", "runs: [{scenario: made.yaml, hunt: 2s, seed: 1}]");
    write("made.yaml", &scenario(2));
    let build = ["--", "sh", "-c", "grep -q yes builds && cp program.yaml made.yaml"];
    let asked = ["suite", "suite.yaml", "--json", "--out", "runs", "--bisect", "HEAD~6", "HEAD"];
    let (code, said) = duress(folder.path(), &[&asked[..], &build].concat());
    holds(&said);
    assert_eq!((code, &said["first_bad"]["subject"]), (Some(2), &Value::Null), "change 2 might be it: {said:#}");
    write("builds", "yes");
    let anyway = ["--", "cp", "program.yaml", "made.yaml"];
    let (code, said) = duress(folder.path(), &[&asked[..], &anyway].concat());
    holds(&said);
    assert_eq!((code, &said["first_bad"]["subject"]), (Some(0), &"change 3".into()), "{said:#}");
    assert!(!folder.path().join("runs/suite-bisect/latest/tree").exists(), "the work tree is gone");
    let (code, said) = duress(folder.path(), &[&asked[..6], &["HEAD", "HEAD~6"], &anyway[..]].concat());
    holds(&said);
    assert_eq!(code, Some(255), "the good one is bad: {said}");
}
