//! Secrets from every source of a Compose project, and a search for them in every output.

use std::io::Read;

use duress_testkit::requires;
use serde_json::json;

use crate::support::{Workspace, transcript};

/// Every secret contains this word.
const MARK: &str = "planted";

const COMPOSE: &str = r#"
include: [part/compose.yaml]
services:
  app:
    image: docker-archive:image.tar
    command: [/start, "-P${SA_PASSWORD}", "${UNSET_PASSWORD:-planteddefault}", --requirepass, plantedflag]
    env_file: app.env
    environment:
      LITERAL_PASSWORD: plantedliteral
      SHELL_TOKEN:
      SETTINGS: ${NESTED}
      BILLING: ${BILLING}
      DATABASE: postgres://shop:plantedurl@db/shop
      QUERY: https://db/?x=my%2Fplanted%40here
    secrets: [file, variable]
    volumes: ["./main:/opt/antithesis/test/v1/main:ro", "./source:/source:ro"]
secrets:
  file: {file: words.txt}
  variable: {environment: PHRASE}
"#;

const FILES: [(&str, &str); 9] = [
    ("compose.yaml", COMPOSE),
    ("compose.override.yaml", "services: {app: {environment: {OTHER_SECRET: plantedoverride}}}"),
    (
        ".env",
        "SA_PASSWORD=plantedsa\nINNER_KEY=plantedinner\nNESTED=a,$INNER_KEY\nBILLING=planted7Qx2Lm9Zt4Kb\nPHRASE=plantedphrase",
    ),
    ("app.env", "SIGNS_PASSWORD=my/planted@here\nHOOK=https://hooks.test/planted3Fh8Rw1Yc6Vn"),
    ("part/compose.yaml", "services: {part: {image: 'docker-archive:../image.tar', command: [/start, $PART_PASS]}}"),
    ("part/.env", "PART_PASS=plantedinclude"),
    ("words.txt", "plantedfile\n"),
    ("source/.env", "API_KEY=plantedhidden\n"),
    ("source/db.conf", "masterauth plantedconfig\n"),
];

/// Prints the secrets without the names that would give them away.
const SHOW: &str = r#"#!/bin/sh
read -r _ setting </source/db.conf
. /source/.env
echo "$1 $(cat /run/secrets/file) $(cat /run/secrets/variable) $setting $API_KEY $LITERAL_PASSWORD $SHELL_TOKEN" \
  "$SETTINGS $BILLING $OTHER_SECRET my%2fplanted@here $HOOK"
"#;

const START: &str = r#"#!/bin/sh
echo "2030-01-01T00:00:00.100Z started with $*"
if [ -e /source/fail ]; then /show cannot; exit 1; fi
if [ -e /source/long ]; then printf '%0287d %s and more\n' 0 "$LITERAL_PASSWORD"; exit 1; fi
if [ -e /source/panic ]; then (sleep 0.7; /show "panic: $SIGNS_PASSWORD") & fi
echo '{"antithesis_setup": {"status": "complete"}}' >"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
exec sleep infinity
"#;

fn project() -> Workspace {
    let here = Workspace::new();
    here.install_in_root("sh cat sleep");
    here.write_program("root/start", START);
    here.write_program("root/show", SHOW);
    here.save_image(json!({}));
    here.write_program("main/parallel_driver_wait", "#!/bin/sh\nsleep 0.1\n");
    here.write_program("main/finally_check", "#!/bin/sh\necho expected $((6 * 7)) orders\n/show got\nexit 1\n");
    for (name, text) in FILES {
        here.write_program(name, text);
    }
    here
}

#[track_caller]
fn assert_masked(name: &str, text: &str) {
    if let Some(at) = text.find(MARK) {
        panic!("{name} shows a secret: {:.200}", &text[text.floor_char_boundary(at.saturating_sub(100))..]);
    }
}

/// Runs a command on the project, and searches its output and all reports so far.
fn search(here: &Workspace, command: &str, expected: i32) -> String {
    let options = "--backend sim --seed 1 --duration 1s --junit out/a.xml --sarif out/a.sarif --markdown out/a.md";
    let mut process = here.command(&format!("{command} . {options}"));
    process.env("SHELL_TOKEN", "plantedshell").env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", "out/step.md");
    let (code, output) = transcript(process);
    assert_eq!(code, Some(expected), "{output}");
    assert_masked(command, &output);
    let names = "-path 'out/*' -o -name '*.html' -o -name results.json -o -name hunt.json -o -name 'trace.*'";
    for file in here.shell(&format!("find out duress-runs {names}")).lines() {
        assert_masked(file, &here.read(file));
    }
    output
}

/// Bundles a run or a hunt, searches the bundle, and returns all of its text.
fn search_bundle(here: &Workspace, source: &str) -> String {
    assert_masked("bundle", &here.text(&format!("bundle duress-runs/{source}/latest -o bug.zip"), 0));
    let mut zip = zip::ZipArchive::new(std::fs::File::open(here.path("bug.zip")).unwrap()).unwrap();
    let mut all = String::new();
    for index in 0..zip.len() {
        zip.by_index(index).unwrap().read_to_string(&mut all).unwrap();
    }
    assert_masked("bug.zip", &all);
    all
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn no_output_of_a_run_shows_a_secret() {
    let here = project();
    search(&here, "run --faults none", 1);
    let history = here.read("duress-runs/compose/latest/history.jsonl");
    assert!(history.matches(MARK).count() >= 11, "the command must have printed the secrets");
    assert!(search_bundle(&here, "compose").contains("expected 42 orders"));
    assert_masked("check", &here.text("check duress-runs/compose/latest --json --html page.html", 1));
    assert_masked("page.html", &here.read("page.html"));

    here.write("source/fail", "");
    assert!(search(&here, "run --faults none", 254).contains("cannot ***"));
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn no_output_of_a_hunt_shows_a_secret() {
    let here = project();
    here.write("source/panic", "");
    let output =
        search(&here, "hunt --faults pause --search guided --runs 2 --jobs 1 --keep-going --shrink 0s --confirm 1", 1);
    assert!(output.contains("FOUND log-patterns") && output.contains("FOUND commands"), "{output}");
    search_bundle(&here, "compose-hunt");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_quoted_line_that_is_cut_within_a_secret_hides_its_start() {
    let here = project();
    here.write("source/long", "");
    let output = search(&here, "hunt --faults pause --runs 1 --jobs 1", 254);
    assert!(output.contains("…`"), "{output}");
}
