//! The generated parts of the documentation are up to date. `cargo xtask docs` rewrites them.

use std::path::Path;

use duress_core::plugin::docs;

use crate::support::{binary, root, with_plugins};

#[test]
fn the_plugin_reference_is_up_to_date() {
    let file = root().join("docs/reference.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh =
        docs::replace_generated(&written, "plugs", &with_plugins(docs::reference)).expect("the `plugs` markers");
    let fresh =
        docs::replace_generated(&fresh, "scenario", &duress_scenario::reference()).expect("the `scenario` markers");
    assert_fresh(&file, &written, fresh);
}

#[test]
fn the_command_reference_is_up_to_date() {
    let help = |tokens: &[&str]| {
        let output = binary().arg("help").args(tokens).output().unwrap();
        assert!(output.status.success(), "duress help {tokens:?} failed");
        let text = String::from_utf8(output.stdout).unwrap();
        text.trim_end().lines().map(str::trim_end).collect::<Vec<_>>().join("\n")
    };
    let all = help(&[]);
    // Commands are indented by exactly two spaces, under their group's heading.
    fn commands<'a>(help: &'a str, after: &str) -> Vec<&'a str> {
        let groups = help.lines().skip_while(|line| !line.starts_with(after)).take_while(|line| *line != "Options:");
        let names = groups.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        names.filter(|name| !["", "help"].contains(name)).collect()
    }
    let names = commands(&all, "Usage:");
    assert!(names.contains(&"run"), "cannot find the commands in:\n{all}");
    let mut fresh = format!("# Command reference\n\nGenerated from the built-in help.\n\n```text\n{all}\n```\n");
    for name in names {
        let text = help(&[name]);
        fresh.push_str(&format!("\n## {name}\n\n```text\n{text}\n```\n"));
        for nested in commands(&text, "Commands:") {
            fresh.push_str(&format!("\n### {name} {nested}\n\n```text\n{}\n```\n", help(&[name, nested])));
        }
    }
    let file = root().join("docs/commands.md");
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    assert_fresh(&file, &written, fresh);
}

#[test]
fn the_backend_table_is_up_to_date() {
    let listed = |what: &str| -> Vec<serde_json::Value> {
        let output = binary().args(["list", what, "--json"]).output().unwrap();
        let lists: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        lists[what].as_array().unwrap().clone()
    };
    let text = |row: &serde_json::Value, column: &str| row[column].as_str().unwrap().to_owned();
    let mut backends = listed("backends");
    backends.retain(|backend| backend["name"] != "sim");
    let faults = listed("faults");
    let names: Vec<String> = backends.iter().map(|backend| format!("`{}`", text(backend, "name"))).collect();
    let mut fresh =
        format!("| fault family | {} | verified by |\n|---|{}---|\n", names.join(" | "), "---|".repeat(names.len()));
    for family in ["links", "frames", "processes", "clocks", "disks"] {
        let requirements: Vec<String> = backends.iter().map(|backend| text(backend, family)).collect();
        let evidence = text(faults.iter().find(|fault| fault["takes"] == family).unwrap(), "shown_by");
        fresh.push_str(&format!("| {family} | {} | {evidence} |\n", requirements.join(" | ")));
    }
    let file = root().join("docs/backends.md");
    let written = std::fs::read_to_string(&file).unwrap();
    assert_fresh(&file, &written, docs::replace_generated(&written, "backends", &fresh).expect("the table markers"));
}

#[test]
fn the_fault_table_is_up_to_date() {
    let file = root().join("docs/faults/README.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh = docs::replace_generated(&written, "faults", &duress_scenario::fault_table());
    assert_fresh(&file, &written, fresh.expect("the table markers"));
}

/// The targets that have a message chart, each with the workload that produces it.
const CHARTS: [(&str, &str); 34] = [
    ("paxos", "register"),
    ("primary-backup", "register"),
    ("quorum", "register"),
    ("ring", "lock"),
    ("coordinator", "lock"),
    ("ricart-agrawala", "lock"),
    ("maekawa", "lock"),
    ("broadcast", "append-log"),
    ("synod", "consensus"),
    ("ben-or", "consensus"),
    ("generals", "consensus"),
    ("pbft", "consensus"),
    ("two-generals", "consensus"),
    ("election", "unique-ids"),
    ("two-phase-commit", "bank"),
    ("paxos-commit", "bank"),
    ("directory", "register"),
    ("chord", "lookups"),
    ("kademlia", "objects"),
    ("can", "objects"),
    ("swim", "suspicions"),
    ("pubsub", "events"),
    ("file-sharing", "objects"),
    ("hash-ring", "objects"),
    ("dynamo", "collections"),
    ("gfs", "collections"),
    ("erasure", "objects"),
    ("mapreduce", "jobs"),
    ("proof-of-work", "payments"),
    ("proof-of-stake", "payments"),
    ("escrow", "purchases"),
    ("logical-clocks", "messages"),
    ("snapshot", "snapshots"),
    ("file-transfer", "objects"),
];

#[test]
fn charts_of_systems_are_drawn_by_the_program() {
    let root = root();
    let page =
        ["docs/targets.md", "docs/textbook.md"].map(|page| std::fs::read_to_string(root.join(page)).unwrap()).concat();
    for (target, workload) in CHARTS {
        let folder = tempfile::tempdir().unwrap();
        let duress = |args: &[&str]| {
            let output = binary().args(args).current_dir(folder.path()).output();
            let output = output.unwrap();
            assert!(output.status.success(), "{target}: {}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap()
        };
        let alone = ["--set", "clients=1", "--set", "workload.concurrency=1", "--set", "faults=none"];
        // Slow workloads complete few operations in two seconds.
        let alone = [&alone[..], &["--set", "limits.min_ok=1"]].concat();
        let run =
            ["run", "--target", target, "--workload", workload, "--backend", "sim", "--seed", "1", "--duration", "2s"];
        duress(&[&run[..], &alone, &["--no-report"]].concat());
        let fresh = duress(&["diagram", &format!("duress-runs/{target}-{workload}/latest")]);
        let file = root.join(format!("docs/charts/{target}.svg"));
        let written = std::fs::read_to_string(&file).unwrap_or_default();
        assert_fresh(&file, &written, fresh);
        assert!(page.contains(&format!("](charts/{target}.svg)")), "the manual does not include the chart of {target}");
    }
}

#[test]
fn the_table_of_suspicions_is_measured() {
    let mut table =
        "| `timeout` | crash detected after | false suspicions (7 pauses, 3 observers) |\n|---|---|---|\n".to_owned();
    for (timeout, adaptive) in
        [("150ms", false), ("150ms", true), ("300ms", false), ("600ms", false), ("1200ms", false)]
    {
        let out = tempfile::tempdir().unwrap();
        let output = binary()
            .args(["run", "examples/detector.yaml", "--backend", "sim", "--seed", "1", "--no-report", "--json"])
            .arg("--runs-dir")
            .arg(out.path())
            .args(["--set", &format!("target.timeout={timeout}"), "--set", &format!("target.adaptive={adaptive}")])
            .current_dir(root())
            .output()
            .unwrap();
        let text: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let reports = text["results"]["reports"].as_array().unwrap();
        let metrics = &reports.iter().find(|report| report["checker"] == "detection").unwrap()["metrics"];
        let metric = |name: &str| metrics[name].as_f64().unwrap();
        assert_eq!((metric("detections"), metric("misses")), (3.0, 0.0), "{timeout}: {metrics}");
        let adaptive = if adaptive { ", `adaptive`" } else { "" };
        table += &format!("| {timeout}{adaptive} | {:.0} ms | {} |\n", metric("detection-ms"), metric("mistakes"));
    }
    let file = root().join("docs/targets.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh = docs::replace_generated(&written, "suspicions", &table).expect("the table markers");
    assert_fresh(&file, &written, fresh);
}

#[test]
fn textbook_systems_agree_with_theory() {
    let file = root().join("docs/textbook.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh = docs::replace_generated(&written, "theory", &crate::textbook::theory::table());
    assert_fresh(&file, &written, fresh.expect("the table markers"));
}

#[test]
fn the_table_of_models_is_up_to_date() {
    let file = root().join("docs/checking.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let (before, rest) = written.split_once("<!-- models -->\n").unwrap();
    let (_, after) = rest.split_once("<!-- /models -->").unwrap();
    let mut table = String::from("| `--model` | description |\n|---|---|\n");
    for model in duress_catalog::models::all() {
        table.push_str(&format!("| `{}` | {} |\n", model.name(), model.about().replace('|', "\\|")));
    }
    assert_fresh(&file, &written, format!("{before}<!-- models -->\n{table}<!-- /models -->{after}"));
}

#[test]
fn the_page_of_planted_bugs_is_up_to_date() {
    let file = root().join("docs/bugs.md");
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    assert_fresh(&file, &written, crate::planted_bugs::page());
}

fn assert_fresh(file: &Path, written: &str, fresh: String) {
    if std::env::var_os("DURESS_WRITE_DOCS").is_some() {
        return std::fs::write(file, fresh).unwrap();
    }
    assert!(written == fresh, "{} is out of date: run `cargo xtask docs`", file.display());
}
