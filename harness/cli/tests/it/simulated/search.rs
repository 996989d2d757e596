//! The search among simulated programs: exact prefixes, and varied settings.

use duress_testkit::requires;
use serde_json::Value;

use super::failures::store;

#[requires("userns")]
#[test]
fn a_run_does_not_depend_on_its_later_faults_or_its_length() {
    let workspace = store();
    let scenario = workspace.read("store.yaml");
    let first = "kill: n1}";
    let history = |name: &str, later: &str, duration: &str| -> Vec<Value> {
        let text = scenario.replace(first, &format!("{first}{later}")).replace("1500ms", duration);
        workspace.write(&format!("{name}.yaml"), &text);
        workspace.json(&format!("run {name}.yaml --backend sim --no-report"), 0);
        let lines = workspace.read(&format!("duress-runs/{name}/latest/history.jsonl"));
        lines.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    let parent = history("parent", "", "1500ms");
    let later = ", {at: 1200250us, duration: 10ms, pause: n1}, {at: 4500ms, duration: 10ms, kill: n1}";
    let branch = history("branch", later, "5s");

    let time = |event: &Value| event["time"].as_u64().unwrap();
    let pause = branch.iter().position(|event| event["kind"] == "pause").unwrap();
    let due = time(branch.iter().find(|event| event["phase"] == "main").unwrap()) + 1_200_250_000;
    assert!((due..due + 300_000).contains(&time(&branch[pause])), "{} is due at {due}", branch[pause]);
    let shared = branch.iter().take_while(|event| time(event) < due).count();
    assert!(shared > 40);
    assert_eq!(parent[..shared], branch[..shared]);
}

#[requires("userns")]
#[test]
fn a_hunt_varies_the_declared_settings_and_its_repro_keeps_them() {
    let workspace = store();
    let hunt = "hunt store.yaml --backend sim --runs 10 --jobs 1 --shrink 0s --confirm 0 --no-report --set";
    let found = workspace.json(&format!("{hunt} target.vary.DEFECT.values=[exits]"), 1);
    let repro = workspace.read(found["findings"][0]["repro"].as_str().unwrap());
    assert!(repro.contains("DEFECT: exits"), "{repro}");
    for (setting, problem) in [("OTHER.values=[a]", "not a variable"), ("DEFECT.min=1", "needs either")] {
        let error = workspace.text(&format!("{hunt} target.vary.{setting}"), 255);
        assert!(error.contains(problem), "{error}");
    }
}

#[requires("userns", "fuse")]
#[test]
fn a_requested_fault_that_tests_nothing_rules_out_valid() {
    let workspace = store();
    // The program then keeps its data outside the faulty disk.
    let scenario =
        workspace.read("store.yaml").replace(r#"["{here}/store"]"#, r#"[sh, -c, "cd /tmp && exec {here}/store"]"#);
    workspace.write("store.yaml", &scenario);
    let hunt = "hunt store.yaml --backend sim --faults none --runs 3 --jobs 1 --no-report --also";
    workspace.json(&format!("{hunt} full-disk"), 2);
    workspace.json(&format!("{hunt} pause"), 0);
}
