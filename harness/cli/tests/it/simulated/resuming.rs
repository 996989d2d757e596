//! The changes after which a stored result of programs is not resumed, reused or merged.

use duress_testkit::requires;

use crate::support::{Workspace, transcript};

const SCENARIO: &str = "name: test
target: {kind: host}
workload: {kind: tests, when: once, command: [sh, test.sh], here: .}
faults: none";

/// A test whose text does not have the name of the file that it loads.
fn project() -> Workspace {
    let here = Workspace::new();
    here.write("test.yaml", SCENARIO);
    here.write("test.sh", "for part in lib; do . ./$part/check; done; [ ! -e override ]");
    here.shell("mkdir lib; echo '[ -z \"$BROKEN\" ] || exit 1' >lib/check");
    here
}

#[track_caller]
fn assert_refused(here: &Workspace, line: &str, file: &str) {
    let text = here.text(line, 255);
    assert!(text.contains(&format!("the file {file:?}")), "{text}");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_hunt_is_not_resumed_after_a_change_to_a_file_or_a_variable_that_it_may_have_used() {
    for backend in ["sim", "local"] {
        let here = project();
        let hunt = format!("hunt test.yaml --backend {backend} --seed 1 --runs 1 --jobs 1 --junit junit.xml");
        let resume = format!("{hunt} --resume");
        here.text(&hunt, 0);
        here.text(&resume, 0);

        let mut command = here.command(&resume);
        command.env("BROKEN", "1");
        assert_eq!(transcript(command).0, Some(255));
        here.write("lib/check", "exit 1");
        assert_refused(&here, &resume, "lib/check");
    }
}

#[requires("userns")]
#[test]
fn a_hunt_is_not_resumed_in_a_project_that_is_too_large_to_compare() {
    let here = project();
    here.shell("truncate --size 257M lib/data");
    let hunt = "hunt test.yaml --backend local --seed 1 --runs 1 --jobs 1";
    here.text(hunt, 0);
    let text = here.text(&format!("{hunt} --resume"), 255);
    assert!(text.contains("too many to rule out a change"), "{text}");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_simulated_entry_of_a_suite_runs_again_only_after_a_change_that_it_would_see() {
    let here = project();
    here.write("suite.yaml", "runs: [{scenario: test.yaml, backend: sim}]");
    here.write("notes", "first");
    here.text("suite suite.yaml", 0);
    let first = here.latest("test").canonicalize().unwrap();
    here.write("notes", "second");
    for _ in 0..2 {
        here.text("suite suite.yaml --resume", 0);
        assert_eq!(here.latest("test").canonicalize().unwrap(), first);
    }
    here.write("override", "");
    here.text("suite suite.yaml --resume", 1);
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn shards_that_have_read_different_files_are_neither_merged_nor_resumed() {
    let one = project();
    let other = project();
    let results = one.path("shards");
    let shard = |index| {
        format!("hunt test.yaml --backend sim --seed 1 --runs 2 --shard {index}/2 --shard-dir {}", results.display())
    };
    one.text(&shard(1), 0);
    other.text(&shard(2), 0);
    one.text("merge shards", 0);

    other.write("lib/check", "true");
    assert_refused(&other, &format!("{} --resume", shard(2)), "lib/check");
    other.text(&shard(2), 0);
    assert_refused(&one, "merge shards", "lib/check");
}
