//! Restart policies, and programs that report errors while they start.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, report, stored_history, stored_results};

const RUN: &str = "run case.yaml --backend sim --seed 1 --no-report";

/// A scenario without a client, whose node runs a shell script. Its database is down from 1 s to 2 s.
fn workspace(script: &str, restart: Option<&str>) -> Workspace {
    let mut scenario = json!({
        "target": {
            "kind": "exec",
            "nodes": 1,
            "command": ["sh", "-c", script],
            "ready": {"log": "^ready"},
            "after": ["db"],
            "groups": {"db": {"command": ["sleep", "1000"]}},
        },
        "workload": "idle",
        "duration": "20s",
        "limits": {"recovery": "30s"},
        "faults": [{"at": "1s", "duration": "1s", "kill": "db"}],
    });
    if let Some(policy) = restart {
        scenario["target"]["restart"] = policy.into();
    }
    let here = Workspace::new();
    here.write("case.yaml", &serde_yaml::to_string(&scenario).unwrap());
    here
}

/// A script that runs `ending` after some seconds of its first start, and then stays up.
fn once(seconds: f64, ending: &str) -> String {
    format!("echo ready; [ -e started ] && exec sleep 1000; : >started; sleep {seconds}; {ending}")
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn an_exit_is_excused_as_the_policy_says() {
    let raises = "exec python3 -Sc 'raise OSError(1)'";
    let asserts = "exec python3 -Sc 'assert 0'";
    for (restart, seconds, ending, code) in [
        (None, 3.0, "exit 1", 0),
        (None, 15.0, "exit 1", 0),
        (None, 0.7, "exit 0", 1),
        (None, 3.0, raises, 1),
        (Some("no"), 3.0, "exit 1", 1),
        (Some("always"), 0.7, "exit 0", 0),
        (Some("always"), 0.7, "exit 1", 1),
        (Some("always"), 3.0, "kill -ABRT $$", 1),
        (Some("always"), 3.0, asserts, 1),
        (Some("on-failure"), 3.0, raises, 0),
        (Some("on-failure"), 3.0, "exit 0", 1),
    ] {
        let here = workspace(&once(seconds, ending), restart);
        assert_eq!(here.run(RUN).0, code, "{restart:?}, {ending} after {seconds} s");
        let caveats = stored_results(&here.latest("case"))["caveats"].to_string();
        assert!(code == 1 || caveats.contains("was restarted (1 time)"), "{caveats}");
    }
    assert!(workspace("true", Some("sometimes")).text(RUN, 255).contains("unless-stopped"));
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn an_outage_follows_from_a_crash_whose_repetitions_are_excused() {
    let script = "[ -e started ] || { : >started; echo ready; sleep 0.3; }; exec python3 -Sc 'raise OSError(1)'";
    let here = workspace(script, Some("always"));
    let options = "--runs 1 --seed 1 --jobs 1 --shrink 0s --confirm 0 --duration 3s --set limits.recovery=60s";
    let hunt = here.json(&format!("hunt case.yaml --backend sim --no-report {options}"), 1);
    let [finding] = &hunt["findings"].as_array().unwrap()[..] else { panic!("{hunt:#}") };
    let outage = finding["consequences"].as_array().unwrap().last().unwrap();
    assert_eq!(outage["signature"], "crash loop: OSError at <string>:1", "{finding:#}");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn an_outage_does_not_follow_from_a_crash_loop_that_has_ended() {
    let scenario = r#"
target:
  kind: exec
  nodes: 1
  command: [sh, -c, "[ -e started ] || echo ready; : >started; exec sleep 1000"]
  ready: {log: ^ready}
  groups:
    worker:
      command: [sh, -c, "echo x >>starts; n=$(wc -l <starts); echo ready; [ $n = 1 ] && sleep 1.5;
                         [ $n -gt 9 ] && exec sleep 1000; ENDING"]
      ready: {log: ^ready}
      after: [n]
      restart: always
workload: idle
duration: 3s
limits: {recovery: 80s}
faults: [{at: 1s, duration: 1s, kill: n1}]
"#;
    // The policy does not excuse a signal, so that is a finding of its own.
    for (ending, count) in [("exit 1", 1), ("kill -ABRT $$", 2)] {
        let here = Workspace::new();
        here.write("case.yaml", &scenario.replace("ENDING", ending));
        let options = "--runs 1 --seed 1 --jobs 1 --shrink 0s --confirm 0";
        let hunt = here.json(&format!("hunt case.yaml --backend sim --no-report {options}"), 1);
        let findings = hunt["findings"].as_array().unwrap();
        let is_outage = |finding: &Value| finding["summary"].as_str().unwrap().contains("n1 never became ready again");
        assert!(findings.len() == count && findings.iter().any(is_outage), "{hunt:#}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn an_outage_names_the_node_that_hangs_in_its_restart() {
    let here = workspace("[ -e started ] || { : >started; echo ready; }; exec sleep 1000", None);
    let options =
        "--runs 1 --seed 1 --jobs 1 --shrink 0s --confirm 0 --set 'faults=[{at: 1s, duration: 1s, kill: n1}]'";
    let hunt = here.json(&format!("hunt case.yaml --backend sim --no-report {options}"), 1);
    let summary = hunt["findings"][0]["summary"].as_str().unwrap();
    assert!(summary.contains("n1 never became ready again"), "{summary}");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn restarts_have_dockers_pacing_and_an_endless_loop_is_a_finding() {
    let script = "echo ready; [ -e started ] || sleep 3; : >started; exit 1";
    for (restart, delays) in [("always", 8), ("on-failure:3", 2)] {
        let here = workspace(script, Some(restart));
        here.text(RUN, 1);
        here.assert_verdict("case", "node-ends", "invalid");
        let results = stored_results(&here.latest("case"));
        let explanation = report(&results, "node-ends")["explanation"].to_string();
        assert!(explanation.matches("unexpectedly exited").count() <= 2, "a loop lists each exit: {explanation}");
        let history = stored_history(&here.latest("case"));
        let excused =
            history.iter().take_while(|event| event["kind"] != "exit").filter(|event| event["what"] == "excused-exit");
        let times: Vec<f64> = excused.map(|event: &Value| event["time"].as_f64().unwrap() / 1e8).collect();
        let tenths: Vec<u32> = times.windows(2).map(|pair| (pair[1] - pair[0]).round() as u32).collect();
        assert_eq!(tenths, Vec::from_iter((0..delays).map(|restarts| 1 << restarts)), "{restart}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_hunt_counts_the_exits_that_it_excused() {
    let hunt =
        workspace(&once(3.0, "exit 1"), None).json("hunt case.yaml --backend sim --seed 1 --runs 2 --no-report", 0);
    assert_eq!(hunt["excused_exits"], json!({"n1 exited after a fault on db1 and was restarted": 2}));
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_traceback_is_a_finding_only_if_a_node_that_has_started_exits() {
    let fails = "python3 -Sc 'import accelerator'";
    for (script, code, verdict) in [
        (format!("exec {fails}"), 254, "unknown"),
        ("echo 'panic: no configuration'; exit 2".into(), 254, "unknown"),
        (format!("{fails}; echo ready; sleep 3; {fails}; sleep 1000"), 0, "valid"),
        (format!("echo ready; sleep 3; {fails}; sleep 1000"), 0, "valid"),
        (format!("echo ready; [ -e started ] && exec sleep 1000; : >started; sleep 0.5; exec {fails}"), 1, "invalid"),
    ] {
        let here = workspace(&script, None);
        here.text(RUN, code);
        here.assert_verdict("case", "log-patterns", verdict);
    }
}
