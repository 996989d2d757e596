//! The files and variables in a bundle, and the machine that its programs see.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, transcript};

const RUN: &str = "run --backend sim --seed 1 --no-report -- sh test.sh";
const BUNDLE: &str = "bundle duress-runs/test/latest -o ../bug.zip";
const REPLAY: &str = "replay ../bug.zip --allow-programs --json";

/// A user with a home directory, and a Git repository in `~/project`.
struct User(Workspace);

impl User {
    /// `setup` runs in the repository, and its files are then tracked unless they are ignored.
    fn new(test: &str, setup: &str) -> User {
        let home = Workspace::new();
        home.shell("mkdir project");
        home.write("project/test.sh", test);
        home.write("project/.gitignore", "*.csv\n*.env\nnode_modules\n");
        home.shell(&format!("cd project\ngit init -q\n{setup}\ngit add -A"));
        User(home)
    }

    /// The output of a command, which must have this exit code.
    #[track_caller]
    fn text(&self, line: &str, variables: &[(&str, &str)], code: i32) -> String {
        let mut command = self.0.command(line);
        // Each further variable makes the search for the needed ones longer.
        let own: Vec<_> = command.get_envs().map(|(name, _)| name.to_owned()).collect();
        for (name, _) in std::env::vars_os().filter(|(name, _)| name != "PATH" && !own.contains(name)) {
            command.env_remove(name);
        }
        command.current_dir(self.0.path("project")).env("HOME", self.0.path("")).envs(variables.iter().copied());
        let (actual, text) = transcript(command);
        assert_eq!(actual, Some(code), "{line}: {text}");
        text
    }

    fn send(&self, recipient: &User) {
        std::fs::copy(self.0.path("bug.zip"), recipient.0.path("bug.zip")).unwrap();
    }

    /// The text of each file in the bundle.
    fn packed(&self) -> BTreeMap<String, String> {
        let mut zip = zip::ZipArchive::new(File::open(self.0.path("bug.zip")).unwrap()).unwrap();
        let count = zip.len();
        let read = |index| {
            let mut file = zip.by_index(index).unwrap();
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes).unwrap();
            (file.name().unwrap().to_string(), String::from_utf8_lossy(&bytes).into_owned())
        };
        (0..count).map(read).collect()
    }

    fn packed_files(&self) -> Vec<String> {
        self.packed().into_keys().filter_map(|name| Some(name.strip_prefix("files/")?.into())).collect()
    }

    /// The output of the test in the latest replay.
    fn replayed_output(&self) -> String {
        self.0.shell("cat project/duress-runs/test-replay/latest/actions/*/test-1.log")
    }
}

#[track_caller]
fn assert_exact(output: &str) {
    assert!(output.contains(r#""same_run": true"#), "{output}");
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn a_bundle_has_the_files_that_its_run_has_read() {
    let test = "cat read.csv link ~/.netrc >/dev/null 2>&1; [ -s noticed.csv ] && exit 1";
    let setup = "echo 1 >read.csv; echo made-up >noticed.csv; echo made-up >customers.csv; echo made-up >unread
        mkdir data; echo 2 >data/real; ln -s data/real link; echo made-up >../.netrc";
    let sender = User::new(test, setup);
    sender.text(RUN, &[], 1);
    let text = sender.text(BUNDLE, &[], 0);
    assert!(text.contains(".netrc (private)") && text.contains("repeats the recorded run"), "{text}");
    assert_eq!(sender.packed_files(), ["project/data/real", "project/read.csv", "project/test.sh"]);
    let leaks = |text: &&String| text.contains("made-up") || text.contains("customers");
    assert_eq!(sender.packed().values().find(leaks), None);

    let recipient = User::new("", "");
    sender.send(&recipient);
    drop(sender);
    assert_exact(&recipient.text(REPLAY, &[], 1));
}

#[requires("x86_64", "userns", "ptrace", "git", "python3")]
#[test]
fn a_bundle_has_the_source_of_bytecode_and_masks_the_variable_file_that_its_run_has_read() {
    let setup = "echo 'total = 41' >money.py; python3 -m compileall -q money.py; echo STRIPE_KEY=made-up-9f8e7d6c5b4a3f2e >.env";
    let sender = User::new(". ./.env; exec /usr/bin/python3 -c 'import money; assert money.total == 42'", setup);
    sender.text(RUN, &[], 1);
    assert!(sender.text(BUNDLE, &[], 0).contains("the value of STRIPE_KEY"));
    let packed = sender.packed();
    assert_eq!(packed["files/project/money.py"], "total = 41\n");
    assert_eq!(packed.values().find(|text| text.contains("made-up")), None);
    assert_exact(&sender.text(REPLAY, &[("STRIPE_KEY", "stand-in-9f8e7d6c5b4a3f2")], 1));
}

#[requires("userns", "git")]
#[test]
fn a_bundle_of_a_real_run_has_the_tracked_and_the_named_files() {
    let sender = User::new(
        "echo \"[$PRIVATE]\"; cat ~/notes; exit 1",
        "echo 1 >tracked; echo 1 >ignored.csv; echo 1 >named.csv",
    );
    sender.0.write("project/untracked", "");
    sender.text("run --backend local --no-report -- sh test.sh named.csv", &[], 1);
    sender.text(BUNDLE, &[], 0);
    let expected = ["project/.gitignore", "project/named.csv", "project/test.sh", "project/tracked"];
    assert_eq!(sender.packed_files(), expected);

    let recipient = User::new("", "echo made-up >../notes");
    sender.send(&recipient);
    recipient.text(REPLAY, &[("PRIVATE", "made-up")], 1);
    let output = recipient.replayed_output();
    assert!(output.contains("[]") && !output.contains("made-up"), "{output}");
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn the_programs_of_a_bundle_get_the_recipients_runtimes_and_nothing_else_of_theirs() {
    let install = "mkdir -p ../.pyenv/bin ../tools; cp /bin/echo ../.pyenv/bin/runtime; cp /bin/echo ../tools/tool";
    let test = "~/.pyenv/bin/runtime runtime; ~/tools/tool tool; echo \"[$PRIVATE]\"; cat ~/notes; exit 1";
    let sender = User::new(test, install);
    sender.text(RUN, &[], 1);
    sender.text(BUNDLE, &[], 0);
    assert_eq!(sender.packed_files(), ["project/test.sh"]);

    let recipient = User::new("", &format!("{install}; echo made-up >../notes"));
    sender.send(&recipient);
    drop(sender);
    assert_exact(&recipient.text(REPLAY, &[("PRIVATE", "made-up")], 1));
    let output = recipient.replayed_output();
    assert!(output.contains("runtime\ntool\n[]\n") && !output.contains("made-up"), "{output}");
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn dependencies_come_from_the_recipient_or_from_a_standalone_bundle() {
    let install = "mkdir -p node_modules/.bin node_modules/runner; ln -s ../runner/run node_modules/.bin/runner
        printf '#!/bin/sh\\necho wrong total; exit 1' >node_modules/runner/run; chmod +x node_modules/runner/run";
    let sender = User::new("PATH=$PWD/node_modules/.bin:$PATH exec runner", install);
    sender.text(RUN, &[], 1);
    sender.text(BUNDLE, &[], 0);
    assert_eq!(sender.packed_files(), ["project/test.sh"]);
    let installed = User::new("", install);
    let fresh = User::new("", "");
    sender.send(&installed);
    sender.send(&fresh);
    sender.text(&format!("{BUNDLE} --standalone"), &[], 0);
    let standalone = std::fs::read(sender.0.path("bug.zip")).unwrap();
    drop(sender);

    assert_exact(&installed.text(REPLAY, &[], 1));
    assert!(fresh.text(REPLAY, &[], 255).contains("takes node_modules from your checkout"));
    std::fs::write(fresh.0.path("bug.zip"), standalone).unwrap();
    assert_exact(&fresh.text(REPLAY, &[], 1));
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn a_bundle_whose_replay_lacks_the_violation_is_no_success() {
    let sender = User::new("! grep -q broken ~/.settings", "echo broken >../.settings");
    sender.text(RUN, &[], 1);
    assert!(sender.text(&format!("{BUNDLE} --json"), &[], 2).contains(r#""replay": "missed""#));
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn a_run_from_elsewhere_is_bundled_in_another_checkout_and_not_started() {
    let test = ". ./settings.env; echo $MODE; exit 1";
    let ci = User::new(test, "echo MODE=ci >settings.env");
    ci.text(RUN, &[], 1);
    let developer = User::new(test, "echo MODE=made-up >settings.env");
    developer.0.shell(&format!("cp -a {}/ project/download", ci.0.path("project/duress-runs/test/latest").display()));
    drop(ci);
    let bundle = "bundle download -o ../bug.zip --json";
    assert!(developer.text(bundle, &[], 0).contains(r#""replay": "not-allowed""#));
    assert_eq!(developer.packed_files(), ["project/test.sh"]);
    developer.0.write("project/settings.env", "MODE=ci\n");
    assert!(developer.text(&format!("{bundle} --allow-programs"), &[], 0).contains(r#""replay": "exact""#));
    assert_eq!(developer.packed_files(), ["project/settings.env", "project/test.sh"]);
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn the_checker_program_of_a_bundle_gets_nothing_of_the_recipient() {
    let checker = r#"cat >/dev/null; echo "{\"verdict\": \"invalid\", \"summary\": \"[$PRIVATE$(cat ~/notes)]\"}""#;
    let programs = "target: {kind: host}\nworkload: {kind: tests, when: once, command: ['true'], here: .}";
    let machines = "target: {kind: paxos}\nduration: 1s";
    for (target, backend) in [(programs, "sim"), (programs, "local"), (machines, "sim")] {
        let user = User::new(checker, "echo own >../notes");
        let checkers = "checkers: [{name: own, command: [sh, '{here}/test.sh']}]";
        user.0.write("project/test.yaml", &format!("name: test\n{target}\nfaults: none\n{checkers}"));
        let run = user.text(&format!("run test.yaml --backend {backend} --no-report"), &[("PRIVATE", "my ")], 1);
        assert!(run.contains("[my own]"), "{run}");
        user.text(BUNDLE, &[], 0);

        user.0.write("notes", "made-up");
        let replay = user.text("replay ../bug.zip --allow-programs", &[("PRIVATE", "made-up")], 1);
        let stored = user.0.shell("cat project/duress-runs/test-replay/latest/results.json || true");
        let output = replay + &stored;
        assert!(output.contains(" []") || output.contains("\"[]\""), "{output}");
        assert!(!output.contains("made-up"), "{output}");
    }
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn a_received_bundle_keeps_no_write() {
    let sender = User::new("echo new >>\"$1\"; exit 1", "");
    let shared = tempfile::tempdir().unwrap();
    let directory = shared.path().display();
    let file = shared.path().join("file");
    let workload = format!("{{kind: tests, when: once, command: [sh, test.sh, {directory}/file], here: .}}");
    let scenario =
        format!("name: test\ntarget: {{kind: host}}\nworkload: {workload}\nfaults: none\nkeep: [{directory}]");
    sender.0.write("project/test.yaml", &scenario);
    sender.text("run test.yaml --backend local --no-report", &[], 1);
    std::fs::remove_file(&file).unwrap();
    sender.text(BUNDLE, &[], 0);
    sender.text(REPLAY, &[], 1);
    assert!(!file.exists());
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn a_repro_and_a_bundle_have_only_the_variables_that_their_finding_needs() {
    let variables = [("FLAVOUR", "plum"), ("API_TOKEN", "made-up-token-1"), ("UNRELATED", "made-up-setting")];
    let sender = User::new("[ \"$FLAVOUR\" = plum ] && [ -n \"$API_TOKEN\" ] || exit 0; exit 1", "");
    let check = |fingerprint: &str| {
        let recorded = &serde_json::from_str::<Value>(fingerprint).unwrap()["variables"];
        assert_eq!([&recorded["FLAVOUR"], &recorded["API_TOKEN"]], ["plum", "***"], "{recorded}");
        assert!(recorded["UNRELATED"].is_null() && recorded["PATH"].is_string(), "{recorded}");
    };
    sender.text(RUN, &variables, 1);
    sender.text(BUNDLE, &variables, 0);
    check(&sender.packed()["fingerprint.json"]);
    assert_eq!(sender.packed().values().find(|text| text.contains("made-up")), None);
    assert_exact(&sender.text(REPLAY, &variables[1..2], 1));

    sender.text("hunt --backend sim --seed 1 --runs 1 --jobs 1 --shrink 0s --confirm 1 -- sh test.sh", &variables, 1);
    let repro = sender.0.shell("cp project/duress-runs/*-hunt/latest/*.repro.yaml bug.repro.yaml; cat bug.repro.yaml");
    check(&serde_yaml::from_str::<Value>(&repro).unwrap()["recording"]["simulation"].to_string());
    assert_exact(&sender.text("replay ../bug.repro.yaml --allow-programs --json", &variables[1..2], 1));
    // Without FLAVOUR, the bug would seem to be fixed.
    sender.text("replay ../bug.repro.yaml --allow-programs --check-fix", &variables[1..2], 1);
    sender.0.write("suite.yaml", "runs: [{scenario: bug.repro.yaml, backend: sim}]");
    sender.text("suite ../suite.yaml", &variables[1..2], 1);
}

#[requires("x86_64", "userns", "ptrace", "git")]
#[test]
fn the_hosts_of_a_standalone_bundle_have_their_names() {
    let sender = User::new("getent hosts n1 && exit 1; exit 0", "");
    sender.text(RUN, &[], 1);
    sender.text(&format!("{BUNDLE} --standalone"), &[], 0);
    assert_exact(&sender.text(REPLAY, &[], 1));
}
