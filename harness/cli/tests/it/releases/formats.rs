//! One sample of every file format that a release wrote, with the command that opens it.

mod dd0e02f;
#[path = "formats/33621d4.rs"]
mod r33621d4;
#[path = "formats/3f3f482.rs"]
mod r3f3f482;

use duress_testkit::requires;

use super::Sample;
use crate::shards::resumed_runs;
use crate::support::{finish, printed};

/// The expected exit code, the working directory within the sample, and the command.
type Row = (i32, &'static str, &'static str);

/// The release and the folder of each stored hunt that has an `inputs.json`.
const HUNTS_WITH_INPUTS: &[(&str, &str)] = &[
    ("33621d4", "machine-hunt-state/stale-hunt"),
    ("33621d4", "program-hunt-state/volatile-hunt"),
    ("33621d4", "real-hunt-state/volatile-hunt"),
    ("33621d4", "guided-program-hunt-state/varied-hunt"),
    ("3f3f482", "machine-hunt-state/stale-hunt"),
    ("3f3f482", "known-hunt-state/known-hunt"),
    ("3f3f482", "image-hunt-state/templates-hunt"),
    ("3f3f482", "guided-program-hunt-state/varied-hunt"),
];

/// Runs every row, and reports all that fail.
fn check(release: &str, rows: &[Row]) {
    let sample = Sample::of(release);
    // The file has the hash of the release's binary, so any other binary would refuse to read the checkpoint.
    for (_, hunt) in HUNTS_WITH_INPUTS.iter().filter(|(writer, _)| *writer == release) {
        std::fs::remove_file(sample.path(&format!("{hunt}/latest/inputs.json"))).unwrap();
    }
    let problem = |&(code, directory, line): &Row| {
        let mut command = sample.command(line);
        command.current_dir(sample.path(directory)).env("DURESS_SECRET_LOGIN", "anything");
        command.env("APP_PASSWORD", "made-up-password").env("DURESS_IMAGE_CACHE", sample.path("image-cache"));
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
    check("dd0e02f", dd0e02f::FILES);
    check("33621d4", r33621d4::FILES);
    check("3f3f482", r3f3f482::FILES);
}

#[requires("userns", "redis-server")]
#[test]
fn stored_files_run_on_real_processes() {
    check("dd0e02f", dd0e02f::PROCESSES);
    check("33621d4", r33621d4::PROCESSES);
}

#[requires("x86_64", "userns", "redis-server")]
#[test]
fn stored_files_run_as_simulated_programs() {
    check("dd0e02f", dd0e02f::SIMULATED_PROGRAMS);
    check("33621d4", r33621d4::SIMULATED_PROGRAMS);
    check("3f3f482", r3f3f482::SIMULATED_PROGRAMS);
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

#[test]
fn a_hunt_is_resumed_only_from_files_of_a_known_format() {
    let sample = Sample::of("33621d4");
    let hunt =
        |directory: &str| format!("hunt scenarios/stale.yaml --runs 20 --jobs 1 --shrink 0s --runs-dir {directory}");
    let refusal = sample.expect(255, &format!("{} --resume", hunt("machine-hunt-state"))).stderr;
    assert!(refusal.contains("the hash of the binary") || refusal.contains("the Duress version"), "{refusal}");

    sample.expect(1, &hunt("new"));
    let resume = format!("{} --resume", hunt("new"));
    for name in ["inputs.json", "checkpoint.json"] {
        let file = format!("new/stale-hunt/latest/{name}");
        let json = sample.json(&file);
        assert_eq!(json["format"], 2, "{name}");
        std::fs::write(sample.path(&file), r#"{"format": 3, "runs": ["another layout"]}"#).unwrap();
        let refusal = sample.expect(255, &resume).stderr;
        assert!(refusal.contains(&format!("{name}: unsupported format 3")), "{refusal}");
        std::fs::write(sample.path(&file), json.to_string()).unwrap();
        sample.expect(1, &resume);
    }
}
