//! Output handling: closed pipes, full disks, JSON, errors and the version.

mod text;

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::support::{Workspace, binary_path, duress, finish, root};

fn lossy_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// With standard output that can't be written.
fn to_full_disk(args: &[&str]) -> Output {
    let full = File::options().write(true).open("/dev/full").unwrap();
    duress(args).stdout(full).stderr(Stdio::piped()).output().unwrap()
}

#[test]
fn a_hunt_logs_its_choices_on_request() {
    for (filter, logs) in [("info", false), ("duress_hunt=trace", true)] {
        let here = Workspace::new();
        let mut hunt =
            here.command("hunt --target paxos --duration 3s --seed 1 --search guided --runs 200 --no-report");
        let output = hunt.env("DURESS_LOG", filter).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(lossy_text(&output.stderr).contains("aimed a fault"), logs, "{filter}");
    }
}

#[test]
fn the_debug_log_explains_faults_and_verdicts() {
    let here = Workspace::new();
    let mut run = here.command("run --target paxos --duration 5s --seed 1 --faults kill --backend sim");
    let output = run.env("DURESS_LOG", "debug").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let log = lossy_text(&output.stderr);
    for line in ["chose the targets of a fault", "a checker has reported", "decided a run verdict=valid"] {
        assert!(log.contains(line), "{line}: {log}");
    }
}

#[test]
fn a_mistake_in_the_log_filter_gets_a_warning() {
    for (filter, warns) in
        [("debug", false), ("info,duress_network=debug", false), ("dbug", true), ("duress=loud", true)]
    {
        let here = Workspace::new();
        let output = here.command("run s.yaml --backend sim").env("DURESS_LOG", filter).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(lossy_text(&output.stderr).contains("warning: DURESS_LOG"), warns, "{filter}");
    }
}

#[test]
fn only_an_unoptimized_hunt_recommends_a_release_build() {
    let output = Workspace::new().text("hunt s.yaml --runs 1 --no-report", 0);
    assert_eq!(output.contains("cargo run --release"), binary_path().ends_with("/debug/duress"), "{output}");
}

#[test]
fn lists_are_not_padded_in_a_pipe() {
    let listed = String::from_utf8(duress(&["list"]).output().unwrap().stdout).unwrap();
    assert!(listed.contains("register") && !listed.contains(" \n"), "{listed}");
}

#[test]
fn a_closed_pipe_causes_no_panic() {
    for args in [&["list"][..], &["list", "--json"], &["schedule", "--seed", "1"], &["--help"]] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = duress(args).stdout(writer).stderr(Stdio::piped()).output().unwrap();
        assert_eq!((output.status.code(), lossy_text(&output.stderr)), (Some(0), String::new()), "{args:?}");
    }
}

#[test]
fn reports_write_errors() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    for args in [
        &["list"][..],
        &["run", "--backend", "sim", "--duration", "1s", "--seed", "1", "--json", "--runs-dir", out],
        &["run", "--backend", "sim", "--duration", "1s", "--seed", "1", "--runs-dir", out],
    ] {
        let output = to_full_disk(args);
        let text = lossy_text(&output.stderr);
        assert_eq!(output.status.code(), Some(254), "{args:?}: {text}");
        assert!(text.contains("cannot write to standard output"), "{args:?}: {text}");
    }
}

#[test]
fn json_names_the_command_and_version() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    for (args, scenario) in [
        (&["list", "--json"][..], false),
        (&["cleanup", "--dry-run", "--json"], false),
        (&["schedule", "--seed", "7", "--json"], true),
        (&["run", "--backend", "sim", "--duration", "1s", "--seed", "7", "--json", "--runs-dir", out], true),
        (&["hunt", "--duration", "1s", "--seed", "7", "--runs", "5", "--json", "--runs-dir", out], true),
        (&["check", "examples/../checkers/tests/none.edn", "--json"], false),
    ] {
        let output = duress(args).output().unwrap();
        if args[0] == "check" {
            // An error is one JSON object on standard error.
            let error: Value = serde_json::from_slice(&output.stderr).unwrap();
            assert_eq!((output.status.code(), error["error"]["code"].as_u64()), (Some(255), Some(255)));
            assert!(output.stdout.is_empty() && error["error"]["message"].as_str().unwrap().contains("none.edn"));
            continue;
        }
        let text: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{args:?}: {e}"));
        assert_eq!(text["command"], args[0], "{args:?}");
        assert_eq!(text["version"], env!("CARGO_PKG_VERSION"), "{args:?}");
        assert!(text.get("commit").is_some(), "{args:?}");
        if scenario {
            assert_eq!((text["seed"].as_u64(), text["scenario"].is_string()), (Some(7), true), "{args:?}");
        }
    }
}

#[test]
fn usage_errors_follow_the_output_format() {
    let refused = |args: &[&str]| {
        let output = duress(args).output().unwrap();
        assert_eq!(output.status.code(), Some(255), "{args:?}");
        lossy_text(&output.stderr)
    };
    let seed = refused(&["run", "--seed", "-1"]);
    assert!(seed.contains("a whole number from 0") && !seed.contains("-- -1"), "{seed}");
    let object: Value = serde_json::from_str(&refused(&["run", "--json", "--seed", "-1"])).unwrap();
    assert_eq!(object["error"]["kind"], "usage");
    assert!(refused(&["replay", "examples/quorum-r1w1.yaml"]).contains("duress run examples/quorum-r1w1.yaml"));
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let hunt = [
        "hunt",
        "examples/quorum-r1w1.yaml",
        "--seed",
        "1",
        "--runs",
        "2000",
        "--shrink",
        "1s",
        "--json",
        "--runs-dir",
        out,
    ];
    let found: Value = serde_json::from_slice(&duress(&hunt).output().unwrap().stdout).unwrap();
    let repro = found["findings"][0]["repro"].as_str().expect("a finding");
    assert!(refused(&["run", repro]).contains(&format!("duress replay {repro}")));
    edited_findings_are_known(repro);
}

/// A repro whose trace differs is never valid, and the output gives the reason.
fn edited_findings_are_known(repro: &str) {
    let replay = |file: &str| {
        let output = duress(&["replay", file, "--search", "200ms"]).output().unwrap();
        (output.status.code(), lossy_text(&output.stdout))
    };
    let (code, actual) = replay(repro);
    assert!(code == Some(1) && actual.contains("repeated exactly"), "{actual}");
    let text = std::fs::read_to_string(repro).unwrap();
    assert!(text.starts_with("# ") && text.contains("duress replay"), "{text}");
    let other = format!("{repro}.other.yaml");
    // Overlapping quorums remove the violation.
    let edited = text.replace("read_quorum: 1", "read_quorum: 2").replace("write_quorum: 1", "write_quorum: 2");
    assert_ne!(edited, text);
    std::fs::write(&other, edited).unwrap();
    let (code, actual) = replay(&other);
    assert!(code == Some(2) && actual.contains("THE RUN DIFFERS") && actual.contains("was edited"), "{actual}");
    assert!(actual.contains("The violation no longer occurs"), "{actual}");
}

#[test]
fn a_history_cannot_control_the_terminal_or_the_ci_log() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("h\x1b[2J.edn");
    let value = r#""\u001b]0;title\u0007\n::error::forged""#;
    let history = format!(
        "{{:type :invoke, :process 0, :f :read, :value nil}}\n{{:type :ok, :process 0, :f :read, :value {value}}}\n"
    );
    std::fs::write(&file, history).unwrap();
    for (flags, code) in [(&["--explain"][..], 1), (&["--json"], 1), (&["--format", "csv"], 255)] {
        let output = duress(&["check", "--model", "register"]).arg(&file).args(flags).output().unwrap();
        let text = lossy_text(&output.stdout) + &lossy_text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(!text.contains(['\x1b', '\x07']), "{text:?}");
        assert!(!text.lines().any(|line| line.trim_start().starts_with("::")), "{text}");
    }
}

#[test]
fn commands_work_in_a_directory_whose_name_is_not_utf8() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join(OsStr::from_bytes(b"it's \xff"));
    std::fs::create_dir(&directory).unwrap();
    let scenario = "{name: s, seed: 1, target: {kind: quorum, read_quorum: 1, write_quorum: 1}, duration: 1s}";
    std::fs::write(directory.join("s.yaml"), scenario).unwrap();
    std::fs::write(directory.join("suite.yaml"), "runs: [{scenario: s.yaml, backend: sim}]").unwrap();
    // `@` stands for the directory.
    let run = |line: &str| {
        let argument = |word: &str| word.strip_prefix("@/").map_or(word.into(), |name| directory.join(name));
        duress(&[]).args(line.split(' ').map(argument)).current_dir(&directory).output().unwrap()
    };
    for (line, code) in [
        ("generate --ops 30 --anomaly stale-read --seed 1 -o @/h.edn", 0),
        ("check @/h.edn --html @/h.html --junit @/h.xml --sarif @/h.sarif --markdown @/h.md", 1),
        ("convert @/h.edn @/h.json --to json", 0),
        ("reduce @/h.edn -o @/small.edn", 1),
        ("run @/s.yaml --backend sim --runs-dir @/runs", 1),
        ("check @/runs/s/latest", 1),
        ("diagram @/runs/s/latest -o @/s.svg", 0),
        ("bundle @/runs/s/latest -o @/s.zip", 0),
        ("replay @/s.zip", 1),
        ("hunt @/s.yaml --shrink 0s --runs-dir @/runs", 1),
        ("suite @/suite.yaml --runs-dir @/runs", 1),
        ("init exec --force --dir @/new", 0),
    ] {
        let output = run(&format!("{line} --json"));
        assert_eq!(output.status.code(), Some(code), "{line}: {}", lossy_text(&output.stderr));
        assert!(serde_json::from_slice::<Value>(&output.stdout).is_ok(), "{line}");
    }

    let printed = lossy_text(&run("bundle @/runs/s/latest -o @/s.zip").stdout);
    let arguments = printed.lines().find_map(|line| line.strip_prefix("Replay: duress ")).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("\"$0\" {arguments}"), binary_path()]).current_dir(folder.path());
    assert_eq!(shell.output().unwrap().status.code(), Some(1), "{arguments}");
}

#[test]
fn malformed_scenarios_get_located_errors() {
    let folder = root().join("harness/input/scenario/tests/malformed");
    let mut count = 0;
    for entry in std::fs::read_dir(&folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|e| e != "yaml") {
            continue;
        }
        let output = finish(duress(&["run", path.to_str().unwrap()]));
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(255), "{}: {text}", path.display());
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(text.contains(name) && !text.contains("panicked"), "{}: {text}", path.display());
        count += 1;
    }
    assert!(count >= 50, "only {count} malformed scenarios were found");
}

#[test]
fn usage_errors_are_255_and_say_what_to_do() {
    for (args, word) in [
        (&["run", "--nodes", "99"][..], "nodes"),
        (&["run", "--target", "pacsos"], "paxos"),
        (&["run", "--set", "target.raeds=local"], "reads"),
        (&["run", "--target", "primary-backup", "--set", "target.fallover=vote"], "failover"),
        (&["run", "--set", "nonsense"], "KEY=VALUE"),
        (&["run", "no-such-file.yaml"], "no-such-file.yaml"),
        (&["run", "--faults", "gravity"], "gravity"),
        (&["check", "no-such-directory"], "no-such-directory"),
        (&["frobnicate"], "frobnicate"),
    ] {
        let output = finish(duress(args));
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(255), "{args:?}: {text}");
        assert!(text.contains(word), "{args:?} does not mention {word}: {text}");
    }
}

#[test]
fn an_oversized_template_is_refused() {
    let workspace = crate::support::Workspace::new();
    workspace.write("big.conf", &"x".repeat((1 << 20) + 1));
    workspace.write(
        "big.yaml",
        "target: {kind: exec, command: [sleep, '1'], port: 6379, templates: ['{here}/big.conf'], \
         client: {redis: {read: 'GET {key}', write: 'SET {key} {value}'}}}",
    );
    let output = workspace.command("schedule big.yaml").output().unwrap();
    assert_eq!(output.status.code(), Some(255), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("big.conf is larger than 1 MiB"), "{output:?}");
}
