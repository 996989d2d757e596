//! Text output: its width, `--verbose`, standard spellings, completions and man pages.

use serde_json::Value;

use super::lossy_text;
use crate::support::Workspace;

/// The standard output of a command that must exit with `code`.
#[track_caller]
fn stdout(workspace: &Workspace, code: i32, line: &str) -> String {
    let output = workspace.command(line).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    lossy_text(&output.stdout)
}

#[test]
fn output_fits_80_columns_except_commands_and_paths() {
    const UNSAFE: &str = "--target quorum --nodes 3 --set target.read_quorum=1 --set target.write_quorum=1 --seed 1";
    let workspace = Workspace::new();
    for (code, line) in [
        (0, "list"),
        (0, "list targets"),
        (0, "list workloads"),
        (0, "list backends"),
        (0, "check --list-models"),
        (0, "schedule --target paxos --seed 1"),
        (0, "run --target paxos --backend sim --seed 1 --duration 5s"),
        (0, "compare --target paxos --with target.nodes=3 --set duration=5s --rate 100 --runs 2 --seed 1"),
        (1, "model primary-backup --set target.failover=timeout"),
        (1, &format!("hunt {UNSAFE} --shrink 200ms")),
        (1, "replay duress-runs/quorum-register-hunt/latest"),
        (1, &format!("validate {UNSAFE} --workload register --time-limit 200ms")),
    ] {
        let text = stdout(&workspace, code, line);
        let is_copied = |line: &str| line.contains(": duress ") || line.contains(": /");
        let wide: Vec<_> = text.lines().filter(|line| line.chars().count() > 80 && !is_copied(line)).collect();
        assert!(!text.is_empty() && wide.is_empty(), "{line}: {wide:#?}");
    }
}

#[test]
fn verbose_adds_tables() {
    let workspace = Workspace::new();
    for line in ["hunt s.yaml --runs 5", "run --target paxos --backend sim --seed 1 --duration 5s"] {
        let tables = |line: &str| stdout(&workspace, 0, line).matches('┌').count();
        assert!(tables(&format!("-v {line}")) > tables(line), "{line}");
    }
}

#[test]
fn rerun_commands_use_standard_flags() {
    let output = stdout(&Workspace::new(), 0, "run --target paxos --backend sim --duration 5s --seed 1 --json");
    let output: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(output["rerun"], "duress run --target paxos --duration 5s --backend sim --seed 1");
}

#[test]
fn lists_have_the_same_names_in_text_and_json() {
    let workspace = Workspace::new();
    let rows = |section: &str| {
        let lists: Value = serde_json::from_str(&stdout(&workspace, 0, &format!("list {section} --json"))).unwrap();
        lists[section].as_array().unwrap().clone()
    };
    for (section, standard, released) in
        [("faults", "kill", "crash"), ("selectors", "leader", "primary"), ("grudges", "leader-alone", "primary-alone")]
    {
        let text = stdout(&workspace, 0, &format!("list {section}"));
        assert!(text.contains(&format!("\n  {standard} ")) && !text.contains(&format!("\n  {released} ")), "{text}");
        assert!(rows(section).iter().any(|row| row["name"] == standard), "{section}");
    }
}

#[test]
fn only_an_output_format_makes_errors_json() {
    let workspace = Workspace::new();
    for (line, is_json) in [
        ("status --format json", true),
        ("status --format=json", true),
        ("--color never check missing --format json", false),
    ] {
        let output = workspace.command(line).output().unwrap();
        assert!(!output.status.success(), "{line}");
        assert_eq!(serde_json::from_slice::<Value>(&output.stderr).is_ok(), is_json, "{line}: {output:?}");
    }
}

#[test]
fn completions_and_man_pages_cover_every_command() {
    let workspace = Workspace::new();
    let pages = tempfile::tempdir().unwrap();
    stdout(&workspace, 0, &format!("man {}", pages.path().display()));
    let help = stdout(&workspace, 0, "--help");
    let completions = stdout(&workspace, 0, "completions bash");
    let rows = help.lines().take_while(|line| *line != "Options:");
    let names: Vec<_> = rows.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    assert!(names.len() >= 48, "{help}");
    for name in names.into_iter().filter(|name| *name != "help") {
        assert!(completions.contains(&format!("duress,{name})")), "no completion for {name}");
        assert!(pages.path().join(format!("duress-{name}.1")).is_file(), "no man page for {name}");
    }
}
