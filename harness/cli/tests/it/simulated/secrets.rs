//! Secrets from every source, a search for them in all that a user would print, commit or upload, and their references.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, root, transcript};

/// Every secret contains this word.
const MARK: &str = "planted";
/// The word in Base64, at each of the three offsets.
const ENCODED_MARKS: [&str; 3] = ["cGxhbnRlZ", "BsYW50ZW", "wbGFudGVk"];
/// The caller's environment. The project passes on only the first variable.
const ENVIRONMENT: [(&str, &str); 2] =
    [("SHELL_TOKEN", "plantedshell"), ("CI_DATABASE", "mysql://ci:plantedcaller@db")];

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

const FILES: [(&str, &str); 10] = [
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
    ("source/services/billing/.env.local", "export STRIPE_SECRET='planteddeep'\n"),
    ("source/db.conf", "masterauth plantedconfig\n"),
];

/// Prints the secrets without the names that would give them away.
const SHOW: &str = r#"#!/bin/sh
read -r _ setting </source/db.conf
. /source/.env
. /source/services/billing/.env.local
word=plan
echo "$STRIPE_SECRET $(printf app:%s "$STRIPE_SECRET" | base64) $(printf '%.14s' "$BILLING") Cookie: a=b; id=${word}tedcookie"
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
    here.install_in_root("sh base64 cat sleep");
    here.write_program("root/start", START);
    here.write_program("root/show", SHOW);
    here.save_image(json!({}));
    here.write_program("main/parallel_driver_wait", "#!/bin/sh\nsleep 0.1\n");
    here.write_program("main/finally_check", "#!/bin/sh\necho expected $((6 * 7)) orders\n/show got\nexit 1\n");
    for (name, text) in FILES {
        here.write_program(name, text);
    }
    // The user's own files are committed already, so Git shows only those that Duress adds.
    here.shell("git init -q && mkdir duress-seeds && git add -A && printf 'image-cache\\ndisk-cache\\n*.zip' >.git/info/exclude");
    here
}

#[track_caller]
fn assert_masked(name: &str, text: &str) {
    if let Some(at) = [MARK].iter().chain(&ENCODED_MARKS).find_map(|mark| text.find(mark)) {
        panic!("{name} shows a secret: {:.200}", &text[text.floor_char_boundary(at.saturating_sub(100))..]);
    }
}

/// Runs a command with the caller's secrets, as a CI job would, and searches its output.
#[track_caller]
fn run(here: &Workspace, line: &str, expected: i32) -> String {
    let mut process = here.command(line);
    process.envs(ENVIRONMENT).env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", here.path("step.md"));
    let (code, output) = transcript(process);
    assert_eq!(code, Some(expected), "{output}");
    assert_masked("the output", &output);
    output
}

/// The patterns of the files that both CI templates upload from the directory of runs.
fn uploaded_patterns() -> Vec<String> {
    let read = |file| serde_yaml::from_str::<Value>(&std::fs::read_to_string(root().join(file)).unwrap()).unwrap();
    let of_runs = |path: &str| path.starts_with("duress-runs").then(|| path.to_owned());
    let github = read("examples/ci/github.yml");
    let steps = github["jobs"]["suite"]["steps"].as_array().unwrap();
    let paths = steps.iter().filter_map(|step| step["with"]["path"].as_str()).flat_map(str::lines);
    let patterns: Vec<String> = paths.filter_map(of_runs).collect();
    let gitlab = read("examples/ci/gitlab.yml");
    let paths = gitlab["duress"]["artifacts"]["paths"].as_array().unwrap();
    assert_eq!(paths.iter().filter_map(|path| of_runs(path.as_str()?)).collect::<Vec<_>>(), patterns);
    patterns
}

/// Searches the files that `git add -A` would stage, those that CI would upload, and all pages, results and scenarios.
fn search_files(here: &Workspace) {
    let uploaded = here.shell(&format!("ls -d {} 2>/dev/null || true", uploaded_patterns().join(" ")));
    assert!(uploaded.contains("scenario.yaml"), "{uploaded}");
    let staged = here.shell("git ls-files --others --exclude-standard");
    assert!(!staged.contains("duress-runs"), "{staged}");
    let names = "-name '*.html' -o -name results.json -o -name '*.yaml' -o -name 'shard-*.json' -o -name 'trace.*'";
    let stored = here.shell(&format!("find duress-runs {names}"));
    for file in uploaded.lines().chain(staged.lines()).chain(stored.lines()) {
        assert_masked(file, &here.read(file));
    }
    assert_eq!(here.path("duress-runs").metadata().unwrap().permissions().mode() & 0o777, 0o700);
}

/// Runs a command on the project, and searches its output and all files so far.
fn search(here: &Workspace, command: &str, expected: i32) -> String {
    let options = "--backend sim --seed 1 --duration 1s --junit out/a.xml --sarif out/a.sarif --markdown out/a.md";
    let output = run(here, &format!("{command} . {options}"), expected);
    search_files(here);
    output
}

/// Bundles a run or a hunt, searches the bundle, and returns all of its text.
fn search_bundle(here: &Workspace, source: &str) -> String {
    assert_masked("bundle", &here.text(&format!("bundle duress-runs/{source}/latest -o bug.zip"), 0));
    let mut zip = zip::ZipArchive::new(std::fs::File::open(here.path("bug.zip")).unwrap()).unwrap();
    let mut all = String::new();
    for index in 0..zip.len() {
        let mut bytes = Vec::new();
        zip.by_index(index).unwrap().read_to_end(&mut bytes).unwrap();
        all += &String::from_utf8_lossy(&bytes);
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
    for printed in ["planteddeep", "YXBwOnBsYW50ZWRkZWVw", "planted7Qx2Lm9 ", "id=plantedcookie"] {
        here.shell(&format!("grep -rq '{printed}' duress-runs/compose/latest/"));
    }
    // The later commands lack the caller's variables, and this source is gone too.
    here.write("source/services/billing/.env.local", "");
    assert!(search_bundle(&here, "compose").contains("expected 42 orders"));
    assert_masked("check", &here.text("check duress-runs/compose/latest --json --html page.html", 1));
    assert_masked("page.html", &here.read("page.html"));

    here.write("source/fail", "");
    let output = search(&here, "run --faults none", 254);
    assert!(output.contains("cannot __MASKED_"), "{output}");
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
fn a_repro_finds_its_secrets_in_the_checkout_at_hand() {
    let here = project();
    let hunt = "hunt --faults pause --runs 1 --jobs 1 --shrink 0s --confirm 1";
    search(&here, hunt, 1);
    search(&here, &format!("{hunt} --resume"), 1);
    search(&here, &format!("{hunt} --shard 1/1"), 1);
    assert!(!here.shell("ls duress-seeds").is_empty(), "the hunt must have saved its regression");

    let other = project();
    other.write(
        "lost.repro.yaml",
        &here.shell("cat duress-runs/compose-hunt/*/commands.repro.yaml | awk '/^# Replay this file/ {n++} n==1'"),
    );
    other.write("suite.yaml", "runs: [{scenario: lost.repro.yaml, backend: sim}]");
    other.shell("sed -i s/planted7Q/plantedOtherQ/ .env && sed -i s/plantedliteral/plantedOtherLiteral/ compose.yaml");
    drop(here);
    run(&other, "replay lost.repro.yaml --allow-programs", 1);
    let history = other.shell("cat duress-runs/*/latest/history.jsonl");
    for value in ["plantedOtherQx2Lm9Zt4Kb", "plantedOtherLiteral", "plantedshell", "plantedphrase", "plantedoverride"]
    {
        assert!(history.contains(value), "the replay lacks {value}");
    }
    run(&other, "suite suite.yaml --junit suite.xml", 1);
    assert_masked("suite.xml", &other.read("suite.xml"));

    let error = other.text("replay lost.repro.yaml --allow-programs", 255);
    assert!(error.contains("it was the environment variable SHELL_TOKEN"), "{error}");
    other.shell("rm .env");
    for command in ["replay lost.repro.yaml --allow-programs", "suite suite.yaml"] {
        let error = run(&other, command, 255);
        assert!(error.contains("it was the variable BILLING of .env; restore it, or set"), "{error}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_secret_of_the_command_line_becomes_a_variable() {
    let here = project();
    here.write("test.sh", "echo \"cannot log in with $TYPED_PASSWORD $1\"; exit 1");
    let command = "--backend sim --seed 1 --junit a.xml -- env TYPED_PASSWORD=plantedtyped sh test.sh plantedcaller";
    let output = run(&here, &format!("run {command}"), 1);
    assert!(output.contains(r#"env TYPED_PASSWORD="${TYPED_PASSWORD:?}" sh"#), "{output}");
    for options in ["", "--resume"] {
        run(&here, &format!("hunt --runs 1 --jobs 1 --shrink 0s --confirm 1 {options} {command}"), 1);
    }
    search_files(&here);
    search_bundle(&here, "test");

    let replay = "replay duress-runs/test/latest --allow-programs";
    assert!(
        run(&here, replay, 255)
            .contains("on the command line; restore it, or set the environment variable TYPED_PASSWORD")
    );
    let mut with_variable = here.command(replay);
    with_variable.envs(ENVIRONMENT).env("TYPED_PASSWORD", "plantedtyped");
    let (code, output) = transcript(with_variable);
    assert_eq!(code, Some(1), "{output}");
    assert_masked("the replay", &output);

    let error =
        run(&here, "campaign submit c --engine slurm --shards 2 --dry-run -- hunt --set a.password=plantedset", 255);
    assert!(error.contains("the command has a secret"), "{error}");
}

/// Redis refuses a client without the password, so a valid run shows that the controller had it.
#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_secret_of_the_scenario_that_no_program_prints_is_in_no_stored_file() {
    let here = Workspace::new();
    let scenario = "
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, '{address}', --requirepass, plantedredis]
  port: 6379
  client: {login: AUTH plantedredis, redis: {read: 'GET {key}', write: 'SET {key} {value}'}}
workload: {kind: register, rate: 100}
duration: 1s
faults: none";
    here.write("redis.yaml", scenario);
    for backend in ["local", "sim"] {
        run(&here, &format!("run redis.yaml --backend {backend}"), 0);
        run(&here, &format!("run duress-runs/redis/latest/scenario.yaml --backend {backend}"), 0);
    }
    assert_eq!(here.shell(&format!("grep -rl {MARK} duress-runs || true")), "");
    here.write("redis.yaml", &scenario.replace("client: {", "client: {typo: 1, "));
    assert!(run(&here, "run redis.yaml", 255).contains("login: AUTH ************,"));
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_quoted_line_that_is_cut_within_a_secret_hides_its_start() {
    let here = project();
    here.write("source/long", "");
    let output = search(&here, "hunt --faults pause --runs 1 --jobs 1", 254);
    assert!(output.contains("…`"), "{output}");
}

/// The log checker quotes 200 characters of a line, and a signature has the plain words of its message.
#[requires("x86_64", "userns", "ptrace")]
#[test]
fn no_finding_has_a_fragment_of_a_secret() {
    let here = Workspace::new();
    here.write(".env", "SIGNING_PASSWORD='zebra crossing/7'\nAPI_KEY=QZ81xk29fj30dk41\n");
    let node = r#"
. ./.env
sleep 0.3
echo "panic: refused zebra%20crossing%2F7 and $(printf %s "$API_KEY" | od -An -tx1 | tr -d ' ')"
printf 'panic: %0190d %s\n' 0 "$API_KEY"
printf 'panic: %0171d postgres://app:un%s@db\n' 0 listed77
exec sleep 100"#;
    here.write("node.sh", node);
    let target = "{kind: exec, nodes: 1, command: [sh, -c, 'cd {here} && . ./node.sh']}";
    here.write("app.yaml", &format!("{{target: {target}, workload: idle, duration: 1s, faults: none}}"));
    let output = run(&here, "run app.yaml --backend sim --seed 1 --verbose", 1);
    here.assert_verdict("app", "log-patterns", "invalid");
    let results = here.read("duress-runs/app/latest/results.json");
    assert_eq!(results.matches('…').count(), 2, "{results}");
    for fragment in ["zebra", "515a3831", "QZ…", "unlis"] {
        assert!(!output.contains(fragment) && !results.contains(fragment), "{fragment}: {output}{results}");
    }
}
