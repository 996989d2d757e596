//! Shards, CI reports and regression seeds of `duress suite`.

use serde_json::Value;

use crate::support::{TIMEOUT, Workspace, eventually, finish, kill, printed, reap, start};

#[test]
fn shards_cover_the_suite_and_match_the_released_flags() {
    let here = Workspace::new();
    let entries =
        ["a", "b", "c", "d"].map(|name| format!("{{name: {name}, scenario: s.yaml, backend: sim, duration: 3s}}"));
    here.write("suite.yaml", &format!("runs: [{}]", entries.join(", ")));
    let names = |flags: &str| -> Vec<String> {
        let (code, output) = here.run(&format!("suite suite.yaml --json {flags}"));
        assert_eq!(code, 0, "{output:#}");
        output["entries"].as_array().unwrap().iter().map(|entry| entry["name"].as_str().unwrap().into()).collect()
    };
    let first = names("--shard 1/2 --time-limit 5m --runs-dir new");
    assert!(here.path("new/suite-suite").is_dir());
    let mut all = [first, names("--shard 2/2")].concat();
    all.sort();
    assert_eq!(all, ["a", "b", "c", "d"]);
    assert_eq!(here.run("suite suite.yaml --shard 3/2").0, 255);
}

#[test]
fn a_failed_entry_names_its_expectation_and_saves_its_seed() {
    let here = Workspace::new();
    assert_eq!(here.run("init examples").0, 0);
    std::fs::create_dir(here.path("duress-seeds")).unwrap();
    here.write(
        "suite.yaml",
        "runs: [{scenario: examples/quorum-r1w1.yaml, hunt: 2m, seed: 1}, {scenario: s.yaml, backend: sim, expect: invalid}]",
    );
    let mut command = here.command("suite suite.yaml --junit junit.xml --sarif out.sarif");
    command.env("GITHUB_ACTIONS", "true").env_remove("GITHUB_STEP_SUMMARY");
    let output = finish(command);
    assert_eq!(output.status.code(), Some(1));
    for text in [printed(&output), here.read("junit.xml"), here.read("out.sarif")] {
        assert!(
            ["must-be-valid", "must-be-invalid", "linearizable failed"].iter().all(|part| text.contains(part)),
            "{text}"
        );
        assert!(!text.contains("as expected"), "{text}");
    }
    assert!(here.read("duress-runs/quorum-r1w1-hunt/latest/hunt.json").contains("linearizable"));
    assert!(here.read("duress-seeds/quorum-r1w1.txt").contains(" linearizable "));
}

#[test]
fn the_nightly_example_hunts_new_seeds_until_it_is_stopped() {
    let here = Workspace::new();
    assert_eq!(here.run("init examples").0, 0);
    let suite: Value = serde_yaml::from_str(&here.read("examples/ci/nightly.yaml")).unwrap();
    assert!(suite["runs"].as_array().unwrap().iter().all(|entry| entry["hunt"] == "30m" && entry["seed"].is_null()));
    assert_eq!(here.run("suite examples/ci/nightly.yaml --time-limit 2s --jobs 1").0, 2);
}

#[test]
fn a_mistake_in_any_entry_is_refused_before_the_first_one_runs() {
    let here = Workspace::new();
    for (entry, message) in [("backend: simm", "unknown backend simm"), ("hunt: soon", "soon")] {
        here.write(
            "suite.yaml",
            &format!("runs: [{{scenario: s.yaml, backend: sim}}, {{name: b, scenario: s.yaml, {entry}}}]"),
        );
        let output = finish(here.command("suite suite.yaml"));
        assert!(output.status.code() == Some(255) && printed(&output).contains(message), "{}", printed(&output));
        assert!(!here.path("duress-runs").exists(), "{entry}");
    }
}

#[test]
fn an_entry_has_the_results_of_the_command_that_it_prints() {
    let here = Workspace::new();
    let stale =
        "{scenario: s.yaml, backend: sim, set: {target.read_quorum: 1, target.write_quorum: 1}, expect: invalid}";
    let endless = "{name: endless, scenario: s.yaml, backend: sim, duration: 1h, set: {workload.rate: 5000}}";
    here.write("suite.yaml", &format!("runs: [{stale}, {endless}]"));
    let mut suite = start(here.command("suite suite.yaml --jobs 2").stdout(std::process::Stdio::null()));
    let journal = || here.read("duress-runs/suite-suite/latest/suite.jsonl");
    eventually(TIMEOUT, journal, |text| text.ends_with('\n'));
    kill(suite.0.id(), nix::sys::signal::Signal::SIGTERM);
    assert_eq!(reap(&mut suite, TIMEOUT).code(), Some(2));

    let entries: Vec<Value> = journal().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!([&entries[0]["outcome"], &entries[1]["outcome"]], ["bug", "inconclusive"]);
    assert!(here.path(entries[0]["report"].as_str().unwrap()).is_file());
    let command = entries[0]["rerun"].as_str().unwrap();
    let (code, run) = here.run(&format!("{} --json", command.strip_prefix("duress ").unwrap()));
    assert_eq!((code, &run["counterexample"], &run["rerun"]), (1, &entries[0]["counterexample"], &entries[0]["rerun"]));
}
