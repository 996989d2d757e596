//! Everything that a release stored opens with every command that applies, and is never passed off as another run.

use duress_checker_api::Results;
use duress_core::migration;
use serde_json::{Value, json};

use super::{RELEASES, Sample, missing_fields};
use crate::support::{report, with_plugins};

const SIMULATED: &str = "runs/two-nodes-planned-sim";
const STALE_REPRO: &str = "repros/stale-holder-no-longer-shows.repro.yaml";

fn file_names(bundle: &Value) -> Vec<&str> {
    bundle["files"].as_array().unwrap().iter().map(|file| file["name"].as_str().unwrap()).collect()
}

/// The value of a top-level key of a repro file.
fn field(repro: &str, key: &str) -> String {
    let file: serde_yaml::Value = serde_yaml::from_str(repro).unwrap();
    file[key].as_str().unwrap().to_owned()
}

#[test]
fn runs_are_checked_with_the_same_verdicts_and_fields() {
    for release in RELEASES {
        let sample = Sample::of(release);
        for run in sample.list("runs") {
            let results = format!("{run}/results.json");
            let before = sample.text(&results);
            let checked = sample.expect(1, &format!("check {run} --json --html page.html")).json();
            let mut upgraded = sample.json(&results);
            migration::results::upgrade(&mut upgraded);
            // Writing the results again leaves out their empty fields.
            let stored = serde_json::json!(serde_json::from_value::<Results>(upgraded).unwrap());
            for old in stored["reports"].as_array().unwrap() {
                let new = report(&checked["results"], old["checker"].as_str().unwrap());
                assert_eq!(missing_fields(old, new), [""; 0], "{release} {run} {}", old["checker"]);
                assert_eq!(old["verdict"], new["verdict"], "{release} {run} {}", old["checker"]);
            }
            assert!(sample.text("page.html").contains("registers not linearizable"), "{release} {run}");
            assert_eq!(sample.text(&results), before);
        }
    }
}

#[test]
fn histories_are_read_whole() {
    for release in RELEASES {
        let sample = Sample::of(release);
        let checked = sample.expect(1, "check histories/queue.json --model queue --json").json();
        assert_eq!(checked["history"]["counts"]["operations"], 100, "{release}: {}", checked["history"]);
        for run in sample.list("runs") {
            let invocations = sample.text(&format!("{run}/history.jsonl")).matches(r#""type":"invoke""#).count();
            let converted = sample.expect(0, &format!("convert {run}/history.jsonl copy.edn --json")).json();
            assert_eq!(converted["operations"], invocations, "{release} {run}");
        }
    }
}

#[test]
fn scenarios_are_accepted_including_those_of_runs() {
    for release in RELEASES {
        let sample = Sample::of(release);
        let mut files = sample.list("scenarios");
        files.retain(|file| file.ends_with(".yaml"));
        files.extend(sample.list("runs").iter().map(|run| format!("{run}/scenario.yaml")));
        files.push("hunt-quorum-r1w1/scenario.yaml".into());
        for file in files {
            assert!(
                sample.expect(0, &format!("schedule {file} --json")).json()["faults"].is_array(),
                "{release} {file}"
            );
        }
        let again = sample.expect(1, &format!("run {SIMULATED}/scenario.yaml --backend sim --json")).json();
        let old = sample.json(&format!("{SIMULATED}/results.json"));
        // The same violation, in the current wording.
        let expected = report(&old, "linearizable")["summary"].as_str().unwrap().replace("had been", "was");
        assert_eq!(report(&again["results"], "linearizable")["summary"], expected);
    }
}

#[test]
fn a_recorded_drill_has_its_faults() {
    let sample = Sample::of("bdcf270");
    let schedule = sample.expect(0, "schedule drill.yaml --json").json();
    assert_eq!(schedule["faults"].as_array().unwrap().len(), sample.text("drill-by-hand.jsonl").lines().count());
    let scenario = with_plugins(|plugins| {
        duress_scenario::Scenario::parse_stored(&sample.text("drill.yaml"), "drill.yaml", plugins).unwrap()
    });
    for line in sample.text("drill-by-hand.jsonl").lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        scenario.fault(record["fault"].as_str().unwrap(), "drill-by-hand.jsonl").unwrap();
    }
}

/// Every operation of the script ends as it says. Nodes have compared digests since, so `split-brain` sees the lost write too.
#[test]
fn a_conformance_script_plays() {
    let sample = Sample::of("4c1c63d");
    let played = sample.expect(1, "conform scenarios/primary-backup-async-loses.script --backend sim --json").json();
    assert_eq!(
        played["scripts"][0]["wrong"],
        json!(["sim: failed checkers: linearizable, split-brain; expected: linearizable"])
    );
}

#[test]
fn a_stored_scenario_is_not_validated_again() {
    let sample = Sample::of("bdcf270");
    let run = "runs/quorum-r1w1-real";
    // Refused in a new run: TLS that the client would ignore, and certificates that are on another machine.
    for client in ["{command: [kv], tls: {verify: false}}", "{redis: {read: 'GET {key}'}, tls: {ca: /missing/ca.pem}}"]
    {
        let scenario = format!("target: {{kind: exec, nodes: 3, port: 1, command: [kv], client: {client}}}\nseed: 1\n");
        std::fs::write(sample.path(&format!("{run}/scenario.yaml")), scenario).unwrap();
        let checked = sample.expect(1, &format!("check {run} --json --no-report")).json();
        assert_eq!(report(&checked["results"], "linearizable")["verdict"], "invalid");
        sample.expect(255, &format!("schedule {run}/scenario.yaml"));
    }
}

#[test]
fn repros_show_their_violations_and_report_a_different_trace() {
    for release in RELEASES {
        let sample = Sample::of(release);
        for file in sample.list("repros").iter().filter(|file| *file != STALE_REPRO) {
            let text = sample.text(file);
            let replayed = sample.expect(1, &format!("replay {file} --search 5m --json")).json();
            assert_eq!(
                (&replayed["property"], &replayed["still_occurs"]),
                (&field(&text, "violates").into(), &true.into())
            );
            let same = replayed["trace_hash"] == field(&text, "trace_hash");
            assert_eq!(replayed["same_run"], same, "{release} {file}");

            let drawn = sample.expect(0, &format!("diagram {file} -o drawn.svg --json"));
            assert_eq!((&drawn.json()["same_run"], drawn.stderr.contains("differs")), (&same.into(), !same), "{file}");
            assert_eq!(sample.text("drawn.svg").contains("THIS RUN DIFFERS"), !same, "{release} {file}");
        }
    }
}

#[test]
fn a_violation_that_moved_is_found_under_a_nearby_seed() {
    let sample = Sample::of("4c1c63d");
    let alone = sample.expect(2, &format!("replay {STALE_REPRO} --search 0s --json")).json();
    assert_eq!((&alone["still_occurs"], &alone["search"]), (&false.into(), &Value::Null));

    let found = sample.expect(1, &format!("replay {STALE_REPRO} --search 5m --json")).json();
    assert_eq!((&found["same_run"], &found["still_occurs"]), (&false.into(), &true.into()));
    let again = sample.expect(1, &format!("replay {} --json", found["search"]["repro"].as_str().unwrap())).json();
    assert_eq!((&again["same_run"], &again["summary"]), (&true.into(), &found["summary"]));
}

#[test]
fn a_fixed_bug_is_not_found_under_nearby_seeds() {
    let sample = Sample::of("4c1c63d");
    let fixed = sample.text(STALE_REPRO).replace("lock-released-by-stale-holder", "none");
    std::fs::write(sample.path("fixed.yaml"), fixed).unwrap();
    let replayed = sample.expect(2, "replay fixed.yaml --search 300ms --json").json();
    assert_eq!((&replayed["still_occurs"], &replayed["search"]["seed"]), (&false.into(), &Value::Null));
    assert!(replayed["search"]["runs"].as_u64() > Some(0));
}

#[test]
fn replay_refuses_options_that_it_would_ignore() {
    let sample = Sample::of("4c1c63d");
    assert!(sample.expect(255, &format!("replay {STALE_REPRO} --stretch 2")).stderr.contains("--stretch"));
    assert!(
        sample.expect(255, &format!("replay {STALE_REPRO} --backend local --search 1s")).stderr.contains("--search")
    );
}

#[test]
fn messages_are_drawn_only_for_a_run_that_repeats() {
    let sample = Sample::of("4c1c63d");
    let repeats = |run: &str| {
        let drawn = sample.expect(0, &format!("diagram {run} -o drawn.svg --json"));
        let same = drawn.json()["same_run"].as_bool().unwrap();
        assert_eq!(drawn.stderr.contains("different trace"), !same, "{drawn:?}");
        assert_eq!(sample.text("drawn.svg").contains("url(#head)"), same, "arrows in the diagram of {run}");
        same
    };
    assert!(!repeats(SIMULATED));
    sample.expect(1, &format!("check {SIMULATED} --html page.html"));
    assert!(sample.text("page.html").contains("The messages are not available"));

    sample.expect(1, &format!("run {SIMULATED}/scenario.yaml --backend sim --runs-dir new"));
    let fresh = "new/primary-backup-register/latest";
    assert!(repeats(fresh) && sample.text(&format!("{fresh}/report.html")).contains("url(#head)"));
    let trace = sample.path(&format!("{fresh}/trace.json"));
    std::fs::write(&trace, json!({ "duress": "0.1.0", "trace_hash": "0000000000000000" }).to_string()).unwrap();
    assert!(!repeats(fresh));
    std::fs::remove_file(trace).unwrap();
    assert!(repeats(fresh), "without a stored hash, the history decides");
}

#[test]
fn a_bundle_holds_the_stored_run_and_no_other() {
    let sample = Sample::of("4c1c63d");
    let old = sample.expect(0, &format!("bundle {SIMULATED} -o old.zip --json"));
    assert_eq!(file_names(&old.json()), ["scenario.yaml", "results.json", "history.jsonl", "ISSUE.md"]);
    assert!(old.stderr.contains("different trace"), "{old:?}");
    let replayed = sample.expect(1, "replay old.zip --json").json();
    assert_eq!((&replayed["property"], &replayed["same_run"]), (&"linearizable".into(), &false.into()));

    sample.expect(1, &format!("run {SIMULATED}/scenario.yaml --backend sim --runs-dir new"));
    let new = sample.expect(0, "bundle new/primary-backup-register/latest -o new.zip --json");
    assert!(file_names(&new.json()).contains(&"run.repro.yaml") && new.stderr.is_empty(), "{new:?}");
    assert_eq!(sample.expect(1, "replay new.zip --json").json()["same_run"], true);
}

#[test]
fn real_runs_and_hunts_are_bundled_whole() {
    for release in RELEASES {
        let sample = Sample::of(release);
        let run = sample.expect(0, "bundle runs/quorum-r1w1-real -o run.zip --json").json();
        for name in ["scenario.yaml", "results.json", "run.json", "history.jsonl", "duress.log", "nodes/n3/log"] {
            assert!(file_names(&run).contains(&name), "{release}: {name}");
        }
        let hunt = sample.expect(0, "bundle hunt-quorum-r1w1 -o hunt.zip --json");
        let replayed = sample.expect(1, "replay hunt.zip --json").json();
        assert_eq!(replayed["property"], "linearizable");
        assert_eq!(hunt.stderr.contains("differs"), replayed["same_run"] == false, "{release}: {hunt:?}");
        assert!(sample.expect(0, "diagram hunt-quorum-r1w1").stdout.starts_with("<svg"));
    }
    assert_eq!(Sample::of("bdcf270").expect(1, "replay finding.zip --json").json()["property"], "linearizable");
}

#[test]
fn a_hunt_tries_stored_seeds_first() {
    let sample = Sample::of("bdcf270");
    let before = sample.text("duress-seeds/quorum-r1w1.txt");
    let hunted = sample.expect(1, "hunt scenarios/quorum-r1w1.yaml --seed 5000 --runs 1 --shrink 100ms --json").json();
    assert_eq!(hunted["findings"][0]["seed"], 1);
    assert_eq!(sample.text("duress-seeds/quorum-r1w1.txt"), before);
}

/// The stored results came from another binary, so they are recognized and run again.
#[test]
fn a_suite_resumes_from_stored_state() {
    let sample = Sample::of("bdcf270");
    let journal = "suite-state/suite-suite/20261227T093043Z/suite.jsonl";
    let before = sample.text(journal);
    let resumed = sample.expect(0, "suite suite.yaml --resume --runs-dir suite-state");
    let after = sample.text("suite-state/suite-suite/latest/suite.jsonl");
    assert_eq!((after.lines().count(), sample.text(journal)), (2, before.clone()), "{resumed:?}");
    let first = |text: &str| serde_json::from_str::<Value>(text.lines().next().unwrap()).unwrap();
    let mut old = first(&before);
    migration::hunts::upgrade_suite_entry(&mut old);
    assert_eq!(missing_fields(&old, &first(&after)), [""; 0]);
}
