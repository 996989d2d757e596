//! Missing, mismatched, damaged and malicious result files.

use std::path::Path;

use serde_json::{Value, json};

use super::{stale_workspace, stored};
use crate::support::{Workspace, finish, printed};

/// Merges a good first shard with `second`, and checks the exit code and a part of the message.
#[track_caller]
fn check(workspace: &Workspace, second: &str, code: i32, message: &str) {
    workspace.write("second.json", second);
    let output = finish(workspace.command("merge out/shard-1-of-2.json second.json --no-report"));
    let text = printed(&output).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(code) && text.contains(message), "expected {code}, {message}: {text}");
    assert!(code != 255 || text.contains("second.json"), "the error does not name the file: {text}");
}

#[test]
fn only_a_complete_set_of_matching_shards_is_valid() {
    let workspace = Workspace::new();
    let run = |options: &str, shard: &str| {
        let output = workspace.json(&format!("hunt s.yaml --no-report {options} --shard {shard}"), 0);
        workspace.read(output["file"].as_str().unwrap())
    };
    let first = run("--runs 4 --shard-dir out", "1/2");
    let second = run("--runs 4", "2/2");
    check(&workspace, &second, 0, "4 runs clean");
    assert_eq!(workspace.json("merge out --junit junit.xml", 2)["missing"], json!([2]));
    assert!(workspace.read("junit.xml").contains("shard 2 of 2 is missing"));
    check(&workspace, &first, 255, "shard 1/2 is also in");
    check(&workspace, &run("--runs 4 --seed 2", "2/2"), 255, "--seed is 2 instead of 1");
    check(&workspace, &run("--runs 5", "2/2"), 255, "--runs is 5 instead of 4");
    check(&workspace, &run("--runs 4 --rate 50", "2/2"), 255, "the hash of the scenario");
    check(&workspace, &run("--runs 4", "2/3"), 255, "the number of shards is 3 instead of 2");

    check(&workspace, &second[..second.len() / 2], 255, "line 1 column");
    check(&workspace, &"[".repeat(100_000), 255, "line 1 column");
    check(&workspace, "{}", 255, "not the result file of a shard");
    for (pointer, value, code, message) in [
        ("/finished", json!(false), 2, "shard 2 of 2 is unfinished"),
        ("/duress_shard", json!(3), 255, "version 3 is not supported"),
        ("/shard", json!("3/2"), 255, "expected INDEX/COUNT"),
        ("/inputs/the hash of the binary", json!("0"), 255, "the hash of the binary is 0"),
        ("/result/hunt/runs", json!(1), 255, "finished after 1 of 2 runs"),
        ("/result/hunt/runs", json!(u64::MAX), 255, "result.hunt.runs"),
        ("/result/hunt/unknown", json!(u64::MAX), 255, "result.hunt.runs"),
        ("/result/hunt/failed", json!(1), 255, "result.hunt.findings"),
        ("/result/hunt/events", json!(u64::MAX), 0, "4 runs clean"),
        ("/result/hunt/elapsed/secs", json!(u64::MAX), 0, "4 runs clean"),
        ("/result", json!({ "suite": { "total": 1, "entries": {} } }), 255, "another command"),
        ("/result", json!({ "matrix": { "axes": [["a", []]], "cells": {} } }), 255, "result.matrix.axes"),
    ] {
        let mut state: Value = serde_json::from_str(&second).unwrap();
        *state.pointer_mut(pointer).unwrap() = value;
        check(&workspace, &state.to_string(), code, message);
    }
    nix::unistd::mkfifo(&workspace.path("out/shard-2-of-2.json"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    workspace.json("merge out", 255);
}

#[test]
fn names_in_a_result_file_stay_inside_the_run_directory() {
    let workspace = stale_workspace();
    workspace.json("hunt stale.yaml --seed 5 --runs 200 --shrink 0s --shard 1/2 --shard-dir out --no-report", 1);
    let mut state = stored(&workspace, "out/shard-1-of-2.json");
    state["name"] = "../../name".into();
    let findings = &mut state["result"]["hunt"]["findings"];
    let named = |name: &str| {
        let mut finding = findings[0].clone();
        (finding["property"], finding["summary"]) = (name.into(), "<script>".into());
        finding
    };
    *findings = json!([named("../../escape"), named("/escape"), named("")]);
    workspace.write("out/shard-1-of-2.json", &state.to_string());
    // A violation counts although the other shard is missing.
    let merged = workspace.json("merge out", 1);
    let directory = workspace.path("duress-runs/name-merge/latest").canonicalize().unwrap();
    let repros = [0, 1, 2].map(|at| Path::new(merged["hunt"]["findings"][at]["repro"].as_str().unwrap()));
    assert!(repros.iter().all(|repro| repro.is_file() && repro.parent() == Some(&directory)), "{repros:?}");
    assert_ne!(repros[0], repros[1]);
    assert!(workspace.read("duress-runs/name-merge/latest/report.html").contains("&lt;script&gt;"));
}
