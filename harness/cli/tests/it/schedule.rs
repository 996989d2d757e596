//! `duress schedule`: the timetable of faults, before anything runs.

use crate::support::duress;

fn stdout(args: &[&str]) -> String {
    let output = duress(args).arg("-v").output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn lists_triggers() {
    let output = stdout(&["schedule", "examples/takeover-cut.yaml", "--seed", "7"]);
    for tokens in ["2s", "1500ms", "kill: leader", "when any node becomes leader + 200ms", "partition: leader-alone"] {
        assert!(output.contains(tokens), "{tokens:?} is missing in:\n{output}");
    }
    assert!(output.contains("At 9s, all faults are healed"), "{output}");
}

#[test]
fn old_names_give_the_same_schedule() {
    let json = |faults| stdout(&["schedule", "--target", "paxos", "--seed", "1", "--json", "--set", faults]);
    let standard = json("faults=[{when: {becomes: leader}, duration: 1s, kill: leader}]");
    assert_eq!(standard, json("faults=[{when: {becomes: primary}, lasts: 1s, crash: primary}]"));
    assert!(standard.contains("kill: leader") && !standard.contains("primary"), "{standard}");
}

#[test]
fn a_seed_has_one_timetable() {
    let plan =
        ["schedule", "--target", "quorum", "--faults", "partition,pause", "--duration", "40s", "--json", "--seed"];
    let of = |seed: &str| -> serde_json::Value {
        serde_json::from_str(&stdout(&[&plan[..], &[seed]].concat())).expect("JSON")
    };
    assert_eq!(of("3"), of("3"));
    assert_ne!(of("3"), of("4"));
    let faults = of("3")["faults"].as_array().expect("a list").clone();
    assert_eq!(faults.len(), 8, "one every five seconds");
    for pair in faults.windows(2) {
        let end = pair[0]["at_ms"].as_f64().expect("a time") + pair[0]["duration_ms"].as_f64().expect("a time");
        assert!(end < pair[1]["at_ms"].as_f64().expect("a time"));
    }
}

#[test]
fn dependent_faults_show_their_earliest_time() {
    let steps = "faults=[{at: 2s, sequence: [{duration: 3s, kill: n1}, {after: 500ms, duration: 1s, pause: n2}]}]";
    let output =
        stdout(&["schedule", "--target", "paxos", "--seed", "1", "--set", steps, "--set", "limits.heal=quorum"]);
    assert!(output.contains("when fault 1 ends + 500ms (5500ms at the earliest)"), "{output}");
    assert!(
        output.contains("At 30s, 3 of 5 nodes are healed and must recover within 20s. Then all faults"),
        "{output}"
    );
}

#[test]
fn rejects_an_invalid_scenario() {
    let output =
        duress(&["schedule", "--set", "faults=[{when: {ends: nothing}, duration: 1s, kill: one}]"]).output().unwrap();
    assert_eq!(output.status.code(), Some(255));
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("unknown fault name `nothing`"), "{text}");
}
