//! `duress validate` and `duress classify` agree with the theory of the bundled protocols.

use crate::support::Workspace;

/// Reads see the last write exactly if two quorums have a member in common.
#[test]
fn only_overlapping_quorums_are_safe() {
    // Every cell also runs the scenario as written, so that must be cheap.
    let line = "validate --target quorum --nodes 3 --rate 100 --duration 5s --seed 1 --time-limit 500ms \
                --matrix read_quorum=1..3,write_quorum=1..3";
    let output = Workspace::new().json(line, 0);
    let cells = output["cells"].as_array().unwrap();
    assert_eq!(cells.len(), 9, "{output:#}");
    for cell in cells {
        let quorum = |name: &str| cell["settings"][name].as_str().unwrap().parse::<u64>().unwrap();
        let safe = quorum("read_quorum") + quorum("write_quorum") > 3;
        assert_eq!(cell["safety"], if safe { "safe" } else { "unsafe" }, "{cell:#}");
    }
}

/// The measured classes match the known classes of these designs.
#[test]
fn pacelc_classes_match_the_theory() {
    for (target, class) in [
        ("paxos", "PC/EC"),
        ("paxos --set target.reads=local", "PC/EL"),
        ("quorum --nodes 3 --set target.read_quorum=1 --set target.write_quorum=1", "PA/EL"),
        ("primary-backup --set target.failover=timeout", "PA/EC"),
    ] {
        assert_eq!(Workspace::new().json(&format!("classify --seed 1 --target {target}"), 0)["class"], class);
    }
}

#[test]
fn a_matrix_needs_at_least_one_accepted_combination() {
    for (matrix, code, message) in [
        ("read_qourum=1..2", 255, "every combination was rejected"),
        ("read_quorum=4..5", 255, "every combination was rejected"),
        ("read_quorum=3..4", 0, "1 rejected"),
    ] {
        let workspace = Workspace::new();
        let output = workspace.text(&format!("validate s.yaml --time-limit 100ms --jobs 1 --matrix {matrix}"), code);
        assert!(output.contains(message), "{matrix}: {output}");
        let stored = workspace.latest("s-validate");
        assert_eq!([stored.exists(), stored.join("validate.json").exists()], [code == 0; 2], "{matrix}");
    }
}

#[test]
fn compare_shows_progress_and_units() {
    let line = "compare --target primary-backup --with target.replication=async --set duration=5s --runs 4 --seed 1";
    let workspace = Workspace::new();
    let output = workspace.command(line).output().unwrap();
    let progress = [2, 4, 6, 8].map(|runs| format!("Simulated {runs} of 8 runs\n")).concat();
    assert_eq!(String::from_utf8_lossy(&output.stderr), progress);
    let text = String::from_utf8_lossy(&output.stdout);
    let writes = text.lines().find(|line| line.contains("write, median")).unwrap();
    assert_eq!(writes.matches(" ms").count(), 3, "{text}");
    let output = workspace.command(&format!("{line} --jobs 1 --json")).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
