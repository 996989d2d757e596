//! The parts of a finding that a maintainer needs, and the room that a hunt leaves for work.

use duress_testkit::requires;
use serde_json::{Value, json};

use super::failures::store;
use crate::support::{Workspace, assert_verdict, stored_history};

const HUNT: &str = "hunt store.yaml --backend sim --jobs 1 --confirm 0";

fn edit(workspace: &Workspace, from: &str, to: &str) {
    let text = workspace.read("store.yaml");
    assert!(text.contains(from), "{text}");
    workspace.write("store.yaml", &text.replace(from, to));
}

#[requires("userns")]
#[test]
fn a_finding_names_only_the_settings_that_it_needs_and_links_its_timeline() {
    let workspace = store();
    edit(
        &workspace,
        "{DEFECT: none}",
        "{DEFECT: none, A: a, B: b}\n  vary: {DEFECT: {values: [panics]}, A: {min: 1, max: 9}, B: {values: [c]}}",
    );
    let hunt = workspace.json(&format!("{HUNT} --runs 4 --tries 1"), 1);
    let finding = &hunt["findings"][0];
    let drawn = workspace.read(&format!("{}/scenario.yaml", finding["first_run"].as_str().unwrap()));
    assert!(!(drawn.contains("A: a") && drawn.contains("B: b")), "the run changed no needless setting:\n{drawn}");
    assert_eq!(finding["options"], json!([r#"target.environment.DEFECT="panics" (the scenario has "none")"#]));

    let page = workspace.read("duress-runs/store-hunt/latest/report.html");
    let link = page.split_once("href=\"runs/").and_then(|(_, rest)| rest.split('"').next()).unwrap();
    assert!(workspace.read(&format!("duress-runs/store-hunt/latest/runs/{link}")).contains("panicked"));
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_finding_has_paths_relative_to_the_project() {
    let workspace = store();
    workspace.write("worker.py", "import threading, time\nthreading.Timer(0.2, lambda: print('panic: in', __file__, flush=True)).start()\ntime.sleep(99)");
    edit(&workspace, "  port:", "  sidecars: {worker: [/usr/bin/python3, -S, '{here}/worker.py']}\n  port:");
    let hunt = workspace.json(&format!("{HUNT} --runs 1 --shrink 0s --no-report"), 1);
    let summary = hunt["findings"][0]["summary"].as_str().unwrap();
    assert!(summary.ends_with("panic: in worker.py"), "{summary}");
}

#[requires("userns")]
#[test]
fn a_bug_report_states_the_violated_invariant() {
    let workspace = store();
    let rules = "{positive: {holds: 'starts > 0'}, two-starts: {holds: 'starts <= 1'}}";
    let observe = format!("  observe: [{{log: 'start (?<starts>\\d+)'}}]\n  invariants: {rules}\n  port:");
    edit(&workspace, "  port:", &observe);
    edit(
        &workspace,
        r#"["{here}/store"]"#,
        r#"[sh, -c, 'echo >> starts; echo start $(wc -l < starts); exec {here}/store']"#,
    );
    workspace.json("run store.yaml --backend sim --no-report", 1);
    workspace.json("bundle duress-runs/store/latest --output bug.zip", 0);
    let mut zip = zip::ZipArchive::new(std::fs::File::open(workspace.path("bug.zip")).unwrap()).unwrap();
    let issue = std::io::read_to_string(zip.by_name("ISSUE.md").unwrap()).unwrap().replace('\\', "");
    assert!(issue.contains("The invariant two-starts holds: Every node has starts "), "{issue}");
}

#[requires("userns")]
#[test]
fn a_slow_election_is_no_outage_even_if_the_probe_only_connects() {
    let workspace = store();
    edit(&workspace, "  client:\n", "  client:\n    probe: connect\n");
    workspace.json(&format!("{HUNT} --runs 1 --no-report --set target.environment.DEFECT=elects-slowly"), 0);
    let run =
        workspace.json("run store.yaml --backend sim --no-report --set target.environment.DEFECT=elects-slowly", 0);
    assert_verdict(&run["results"], "read-back", "valid");
    let history = stored_history(&workspace.latest("store"));
    let mut finals = history.iter().skip_while(|event| event["phase"] != "final");
    assert!(finals.any(|event| event["error"].to_string().contains("503")), "no final read met the election");

    let outage = workspace
        .json(&format!("{HUNT} --runs 1 --shrink 0s --no-report --set target.environment.DEFECT=leaderless"), 1);
    assert_eq!(outage["findings"][0]["signature"], "final operations fail");
}

#[requires("userns")]
#[test]
fn a_hunt_finds_a_bug_that_its_faults_would_prevent() {
    let workspace = store();
    edit(&workspace, "[{at: 600ms, duration: 200ms, kill: n1}]", "{kinds: [kill], interval: 500ms, duration: 100ms}");
    let line = format!("{HUNT} --runs 6 --shrink 0s --no-report --duration 6s --set target.environment.DEFECT=ages");
    let hunt = workspace.json(&line, 1);
    assert_eq!((&hunt["findings"][0]["after"]["faults"], &hunt["search"]), (&json!(0), &json!("random")), "{hunt:#}");
}

#[requires("userns")]
#[test]
fn runs_in_which_few_operations_succeed_do_not_bound_the_failure_rate() {
    let workspace = store();
    let line = format!("{HUNT} --runs 1 --no-report --duration 5s");
    assert_eq!(workspace.json(&line, 0)["independent_runs"], 1);
    edit(&workspace, "duration: 200ms", "duration: 4300ms");
    edit(&workspace, "{recovery: 3s}", "{recovery: 3s, min_ok: 1}");
    let starved = workspace.json(&line, 0);
    assert_eq!((&starved["clean"], &starved["independent_runs"]), (&json!(1), &json!(0)), "{starved:#}");
}

fn known_runs(hunt: &Value) -> Vec<u64> {
    hunt["known_findings"].as_array().unwrap().iter().map(|row| row["runs"].as_u64().unwrap()).collect()
}

#[requires("userns")]
#[test]
fn a_known_finding_hides_no_other_of_the_same_checker() {
    let workspace = store();
    let line = format!("{HUNT} --runs 2 --shrink 0s --no-report --set target.environment.DEFECT=panics");
    let entry = |signature| format!("  - {{property: log-patterns, signature: '{signature}', reason: open}}\n");
    let scenario = format!("{}known_findings:\n{}", workspace.read("store.yaml"), entry("one at a.rs:1"));
    workspace.write("store.yaml", &scenario);
    let hunt = workspace.json(&line, 1);
    let signatures: Vec<&Value> = hunt["findings"].as_array().unwrap().iter().map(|one| &one["signature"]).collect();
    assert_eq!((signatures, known_runs(&hunt)), (vec![&json!("two at a.rs:2")], vec![1]));

    workspace.write("store.yaml", &(scenario + &entry("two at a.rs:2") + &entry("unseen")));
    let hunt = workspace.json(&line, 0);
    assert_eq!((known_runs(&hunt), &hunt["clean"], &hunt["independent_runs"]), (vec![2, 2, 0], &json!(0), &json!(0)));
    assert_eq!(hunt["headline"], "VALID apart from known findings");
    workspace.json("run store.yaml --backend sim --no-report --set target.environment.DEFECT=panics", 1);
}
