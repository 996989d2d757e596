//! The generated parts of the documentation are up to date. `cargo xtask docs` rewrites them.

use std::path::Path;

use duress_core::plugin::docs;

use crate::support::{binary, root, with_plugins};

#[test]
fn the_plugin_reference_is_up_to_date() {
    let file = root().join("docs/reference.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh = docs::replace_generated(&written, "plugs", &with_plugins(docs::reference))
        .expect("the marks of the generated part");
    let fresh = docs::replace_generated(&fresh, "scenario", &duress_scenario::reference())
        .expect("the marks of the other part");
    assert_fresh(&file, &written, fresh);
}

#[test]
fn the_command_reference_is_up_to_date() {
    let help = |tokens: &[&str]| {
        let output = binary().arg("help").args(tokens).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let all = help(&[]);
    let commands = all.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let names = commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).filter(|name| !name.is_empty());
    let mut fresh = "# All commands\n\nWhat `duress help COMMAND` says of each.\n".to_owned();
    for name in names.filter(|name| *name != "help") {
        // Strip trailing whitespace.
        let text: Vec<String> = help(&[name]).lines().map(|line| line.trim_end().to_owned()).collect();
        fresh.push_str(&format!("\n## {name}\n\n```text\n{}\n```\n", text.join("\n").trim_end()));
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
    let mut worlds = listed("worlds");
    worlds.retain(|world| world["name"] != "sim");
    let faults = listed("faults");
    let names: Vec<String> = worlds.iter().map(|world| format!("`{}` takes", text(world, "name"))).collect();
    let mut fresh = format!("| faults | {} | shown by |\n|---|{}---|\n", names.join(" | "), "---|".repeat(names.len()));
    for family in ["links", "frames", "processes", "clocks", "disks"] {
        let of: Vec<_> =
            faults.iter().filter(|fault| text(fault, "takes").split(", ").any(|one| one == family)).collect();
        let kinds: Vec<String> = of.iter().map(|fault| format!("`{}`", text(fault, "name"))).collect();
        let takes: Vec<String> = worlds.iter().map(|world| text(world, family)).collect();
        let shown = text(of.iter().find(|fault| text(fault, "takes") == family).unwrap(), "shown_by");
        fresh.push_str(&format!("| of {family}: {} | {} | {shown} |\n", kinds.join(", "), takes.join(" | ")));
    }
    let rest: Vec<_> = faults.iter().filter(|fault| text(fault, "takes").is_empty()).collect();
    let kinds: Vec<String> = rest.iter().map(|fault| format!("`{}`", text(fault, "name"))).collect();
    let nothing = vec!["nothing"; worlds.len()].join(" | ");
    fresh.push_str(&format!("| {} | {nothing} | the process is gone, and answers again |\n", kinds.join(", ")));
    let file = root().join("docs/worlds.md");
    let written = std::fs::read_to_string(&file).unwrap();
    assert_fresh(&file, &written, docs::replace_generated(&written, "worlds", &fresh).expect("the marks of the table"));
}

/// The targets that have a message chart, each with the workload that produces it.
const CHARTS: [(&str, &str); 16] = [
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
];

#[test]
fn charts_of_systems_are_drawn_by_the_program() {
    let root = root();
    let page = std::fs::read_to_string(root.join("docs/targets.md")).unwrap();
    for (target, workload) in CHARTS {
        let folder = tempfile::tempdir().unwrap();
        let duress = |args: &[&str]| {
            let output = binary().args(args).current_dir(folder.path()).output();
            let output = output.unwrap();
            assert!(output.status.success(), "{target}: {}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap()
        };
        let alone = ["--set", "clients=1", "--set", "workload.concurrency=1", "--set", "faults=none"];
        let run = ["run", "--target", target, "--workload", workload, "--world", "sim", "--seed", "1", "--time", "2s"];
        duress(&[&run[..], &alone].concat());
        let fresh = duress(&["diagram", &format!("duress-runs/{target}-{workload}/latest")]);
        let file = root.join(format!("docs/charts/{target}.svg"));
        let written = std::fs::read_to_string(&file).unwrap_or_default();
        assert_fresh(&file, &written, fresh);
        assert!(page.contains(&format!("](charts/{target}.svg)")), "docs/targets.md doesn't show it: {target}");
    }
}

#[test]
fn the_table_of_suspicions_is_measured() {
    let mut table =
        "| `timeout` | a death is noticed after | of 7 pauses taken for deaths, by three others |\n|---|---|---|\n"
            .to_owned();
    for (timeout, learns) in [("150ms", false), ("150ms", true), ("300ms", false), ("600ms", false), ("1200ms", false)]
    {
        let out = tempfile::tempdir().unwrap();
        let output = binary()
            .args(["run", "examples/detector.yaml", "--world", "sim", "--seed", "1", "--json", "--out"])
            .arg(out.path())
            .args(["--set", &format!("target.timeout={timeout}"), "--set", &format!("target.learns={learns}")])
            .current_dir(root())
            .output()
            .unwrap();
        let text: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let reports = text["results"]["reports"].as_array().unwrap();
        let figures = &reports.iter().find(|report| report["checker"] == "detection").unwrap()["figures"];
        let figure = |name: &str| figures[name].as_f64().unwrap();
        assert_eq!((figure("detections"), figure("misses")), (3.0, 0.0), "{timeout}: {figures}");
        let learns = if learns { ", and it `learns`" } else { "" };
        table += &format!("| {timeout}{learns} | {:.0} ms | {} |\n", figure("detection-ms"), figure("mistakes"));
    }
    let file = root().join("docs/targets.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh = docs::replace_generated(&written, "suspicions", &table).expect("the marks of the table");
    assert_fresh(&file, &written, fresh);
}

#[test]
fn the_table_of_models_is_up_to_date() {
    let file = root().join("docs/checking.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let (before, rest) = written.split_once("<!-- models -->\n").unwrap();
    let (_, after) = rest.split_once("<!-- /models -->").unwrap();
    let mut table = String::from("| `--model` | what it knows |\n|---|---|\n");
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
