//! One sample of every file format that release dd0e02f wrote, with the command that opens it.

use duress_testkit::requires;

use super::Sample;
use crate::shards::resumed_runs;
use crate::support::{finish, printed};

/// The expected exit code, the working directory within the sample, and the command.
type Row = (i32, &'static str, &'static str);

/// Commands that start no process.
const FILES: &[Row] = &[
    (1, ".", "check runs/simulated"),
    (0, ".", "diagram runs/simulated -o a.svg"),
    (1, ".", "check runs/real"),
    (0, ".", "diagram runs/real -o b.svg"),
    (1, ".", "check runs/simulated-program"),
    (0, ".", "diagram runs/simulated-program-traced -o c.svg"),
    (0, ".", "check runs/drill"),
    (0, ".", "record runs/drill"),
    (1, ".", "check histories/queue.json --model queue"),
    (1, ".", "check histories/register.edn"),
    (1, ".", "replay hunts/random"),
    (0, ".", "bundle hunts/guided -o g.zip"),
    (1, ".", "replay repros/random.repro.yaml"),
    (1, ".", "replay repros/guided.repro.yaml"),
    (1, ".", "replay bundles/finding.zip"),
    (1, ".", "replay bundles/simulated.zip"),
    (0, ".", "hunt --target paxos --nodes 3 --seed 2 --search guided --runs 30 --jobs 1 --corpus corpus"),
    (1, ".", "merge shards/hunt"),
    (0, ".", "merge shards/guided"),
    (1, ".", "merge shards/simulated-program"),
    (0, ".", "merge shards/suite"),
    (0, ".", "merge shards/matrix"),
    (2, ".", "merge shards/unfinished"),
    (1, ".", "campaign collect campaign"),
    (0, ".", "suite suite.yaml --jobs 1 --runs-dir suite-state --resume"),
    (1, "seed-store", "hunt ../scenarios/stale.yaml --seed 900 --runs 1 --jobs 1 --shrink 0s"),
    (1, "seed-store", "hunt --bug off-by-one-majority --nodes 4 --seed 2 --runs 1 --jobs 1 --shrink 0s"),
];

/// Commands that run Redis or bundled nodes on real processes.
const PROCESSES: &[Row] = &[
    (1, ".", "replay repros/real.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/real.zip --runs 2"),
    (1, ".", "replay bundles/real-program-masked.zip --allow-programs"),
    (
        1,
        ".",
        "hunt real-hunt-state/volatile-hunt/latest/scenario.yaml --runs 1 --jobs 1 --shrink 0s --confirm 1 \
         --runs-dir real-hunt-state --resume",
    ),
    (
        0,
        ".",
        "hunt guided-real-hunt-state/paxos-register-hunt/latest/scenario.yaml --backend local \
         --search guided --runs 12 --jobs 1 --runs-dir guided-real-hunt-state --resume",
    ),
    (1, "seed-store", "hunt ../scenarios/volatile.yaml --seed 900 --runs 1 --jobs 1 --shrink 0s --confirm 1"),
];

/// Commands that run Redis in the simulator.
const SIMULATED_PROGRAMS: &[Row] = &[
    (1, ".", "replay runs/simulated-program --allow-programs"),
    (1, ".", "replay repros/simulated-program.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/simulated-program.zip --allow-programs"),
    (
        1,
        ".",
        "hunt program-hunt-state/volatile-hunt/latest/scenario.yaml --backend sim --runs 1 --jobs 1 \
         --shrink 0s --confirm 1 --runs-dir program-hunt-state --resume",
    ),
    (
        1,
        "seed-store",
        "hunt ../scenarios/volatile.yaml --backend sim --seed 900 --runs 1 --jobs 1 --shrink 0s --confirm 1",
    ),
];

/// Runs every row, and reports all that fail.
fn check(rows: &[Row]) {
    let sample = Sample::of("dd0e02f");
    let problem = |&(code, directory, line): &Row| {
        let mut command = sample.command(line);
        command.current_dir(sample.path(directory)).env("DURESS_SECRET_LOGIN", "anything");
        let output = finish(command);
        let text = printed(&output);
        let is_hunt = line.starts_with("hunt ");
        let problem = if output.status.code() != Some(code) {
            format!("expected exit code {code}, got {}", output.status)
        } else if is_hunt && text.lines().any(|line| line.starts_with("warning") && line.contains("skipped")) {
            "stored cases were skipped".into()
        } else if is_hunt && line.ends_with("--resume") && resumed_runs(&text).is_none_or(|runs| runs == 0) {
            "the hunt did not resume".into()
        } else {
            return None;
        };
        Some(format!("duress {line}: {problem}\n{text}"))
    };
    let problems: Vec<String> = rows.iter().filter_map(problem).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn stored_files_open() {
    check(FILES);
}

#[requires("userns", "redis-server")]
#[test]
fn stored_files_run_on_real_processes() {
    check(PROCESSES);
}

#[requires("x86_64", "userns", "redis-server")]
#[test]
fn stored_files_run_as_simulated_programs() {
    check(SIMULATED_PROGRAMS);
}

#[test]
fn the_directories_of_shards_and_merges_are_bundled() {
    let sample = Sample::of("dd0e02f");
    for (shards, code, scenario) in [("hunt", 1, "*.repro.yaml"), ("simulated-program", 1, "scenario.yaml")] {
        let merged = sample.expect(code, &format!("merge shards/{shards} --no-report --json")).json();
        sample.expect(0, &format!("bundle {} -o b.zip", merged["directory"].as_str().unwrap()));
        let mut zip = zip::ZipArchive::new(std::fs::File::open(sample.path("b.zip")).unwrap()).unwrap();
        let issue = std::io::read_to_string(zip.by_name("ISSUE.md").unwrap()).unwrap();
        let listed: Vec<&str> = issue.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
        assert_eq!(listed, [scenario, "manifest.json"], "{issue}");
        let explanation = merged["hunt"]["findings"][0]["explanation"][0].as_str().unwrap();
        assert!(issue.contains(explanation), "{explanation}\n{issue}");
    }
    let clean = sample.expect(0, "merge shards/guided --json").json();
    assert!(
        sample.expect(255, &format!("bundle {}", clean["directory"].as_str().unwrap())).stderr.contains("no finding")
    );
}
