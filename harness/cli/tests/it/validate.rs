//! `duress validate` and `duress classify` agree with the theory of the bundled protocols.

use crate::hunt::run_into;
use crate::support::{Workspace, printed};

/// Reads see the last write exactly if two quorums have a member in common.
#[test]
fn only_overlapping_quorums_are_safe() {
    let out = tempfile::tempdir().unwrap();
    // Every cell also runs the scenario as written, so that must be cheap.
    let matrix = ["--matrix", "read_quorum=1..3,write_quorum=1..3", "--rate", "100", "--duration", "5s"];
    let requested = ["validate", "--target", "quorum", "--nodes", "3", "--seed", "1", "--time-limit", "1s", "--json"];
    let output = run_into(&[&requested[..], &matrix].concat(), out.path());
    let text: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let cells = text["cells"].as_array().unwrap();
    assert_eq!((cells.len(), output.status.code()), (9, Some(0)), "{text:#}");
    for cell in cells {
        let quorum = |name: &str| cell["settings"][name].as_str().unwrap().parse::<u64>().unwrap();
        let safe = quorum("read_quorum") + quorum("write_quorum") > 3;
        assert_eq!(cell["came"], if safe { "safe" } else { "unsafe" }, "{cell:#}");
    }
}

/// The measured classes match the known classes of these designs.
#[test]
fn pacelc_classes_match_the_theory() {
    let class = |settings: &[&str]| {
        let requested = ["classify", "--seed", "1", "--json"];
        let settings = settings.iter().flat_map(|set| ["--set", set]);
        let out = tempfile::tempdir().unwrap();
        let output = run_into(&requested.into_iter().chain(settings).collect::<Vec<_>>(), out.path());
        let text: serde_json::Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| printed(&output).into());
        text["class"].as_str().unwrap_or_else(|| panic!("{text:#}")).to_owned()
    };
    assert_eq!(class(&["target.kind=paxos"]), "PC/EC");
    assert_eq!(class(&["target.kind=paxos", "target.reads=local"]), "PC/EL");
    let quorums = ["target.nodes=3", "target.read_quorum=1", "target.write_quorum=1"];
    assert_eq!(class(&[&["target.kind=quorum"][..], &quorums].concat()), "PA/EL");
    assert_eq!(class(&["target.kind=primary-backup", "target.failover=timeout"]), "PA/EC");
}

#[test]
fn a_matrix_needs_at_least_one_accepted_combination() {
    for (matrix, code, message) in [
        ("read_qourum=1..2", 255, "every combination was rejected"),
        ("read_quorum=4..5", 255, "every combination was rejected"),
        ("read_quorum=3..4", 0, "1 rejected"),
    ] {
        let out = tempfile::tempdir().unwrap();
        let line = format!("validate --target quorum --nodes 3 --seed 1 --time-limit 500ms --jobs 1 --matrix {matrix}");
        let output = run_into(&line.split(' ').collect::<Vec<_>>(), out.path());
        assert!(output.status.code() == Some(code) && printed(&output).contains(message), "{matrix}: {output:?}");
        let stored = out.path().join("quorum-register-validate/latest");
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
