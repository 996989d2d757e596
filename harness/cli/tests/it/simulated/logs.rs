//! Logs and assertions that are encoded, buffered, or written by other programs than nodes.

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, stored_results};

const BACKENDS: [&str; 2] = ["sim", "local"];
const CLIENT: &str = r#"while read -r q; do echo '{"type": "ok", "value": null}'; done"#;
/// A node that runs `node.sh`, and a client that acknowledges every read.
const SCENARIO: &str = r"
target:
  kind: exec
  nodes: 1
  command: [sh, '{here}/node.sh', '{here}']
  environment: {PYTHONUNBUFFERED: ''}
  client: {command: [sh, '{here}/client.sh']}
  observe: [{log: '^committed (?<index>\d+)$'}]
  invariants: {commit-index: {never_decreases: index}}
workload: {kind: register, rate: 20, mix: {read: 1}}
duration: 1s
faults: none
seed: 1
";

fn cluster(script: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("shell.yaml", SCENARIO);
    workspace.write("client.sh", CLIENT);
    workspace.write("node.sh", &format!("{script}\nexec sleep 1000\n"));
    workspace
}

/// Runs the scenario, and returns the signatures of its violations and the kinds of its unmet obligations.
fn run(workspace: &Workspace, options: &str, code: i32) -> Vec<String> {
    workspace.json(&format!("run shell.yaml --no-report {options}"), code);
    let results = stored_results(&workspace.latest("shell"));
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut found = Vec::new();
    for violation in list(&results["violations"]) {
        found.extend([violation["signature"].clone()].into_iter().chain(list(&violation["other_signatures"])));
    }
    found.extend(list(&results["unmet"]).iter().map(|unmet| unmet["obligation"]["kind"].clone()));
    found.iter().map(|name| name.as_str().unwrap().to_owned()).collect()
}

#[requires("userns")]
#[test]
fn every_kind_of_pattern_sees_decoded_lines() {
    let workspace = cluster(
        r#"
        printf '\033[32mready\033[0m now\n'
        [ -e started ] && exec sleep 1000
        touch started
        echo '{"level": "info", "msg": "committed 7"}'
        echo 'level=info msg="committed 6"'
        printf '\033[31mERROR\033[0m bad sum\n'
        sleep 0.5
        echo '{"msg": "compacting", "segment": 3}'"#,
    );
    let faults = "[{when: {logs: compacting segment=3}, duration: 100ms, kill: n1}]\nlog_patterns: {add: ERROR bad}";
    let scenario = SCENARIO.replace("none", faults).replace("  observe", "  ready: {log: ready now}\n  observe");
    workspace.write("shell.yaml", &scenario);
    assert_eq!(run(&workspace, "--backend sim", 1)[..2], ["commit-index", "ERROR bad sum"]);
    let history = crate::support::stored_history(&workspace.latest("shell"));
    assert!(history.iter().any(|event| event["kind"] == "kill"), "{history:#?}");
}

#[requires("userns")]
#[test]
fn a_pattern_for_every_line_is_refused_but_its_stored_run_still_opens() {
    let workspace = cluster("echo committed 1; echo committed 2");
    for key in ["add", "ignore", "marks.any"] {
        let error = workspace.text(&format!("run shell.yaml --backend sim --set log_patterns.{key}=known|"), 255);
        assert!(error.contains("would match every line"), "{error}");
    }
    assert_eq!(run(&workspace, "--backend sim --set log_patterns.ignore=.*", 0), [""; 0]);
    let stored = workspace.latest("shell").join("scenario.yaml");
    std::fs::write(&stored, std::fs::read_to_string(&stored).unwrap().replace(".*", "known|")).unwrap();
    workspace.json(&format!("check {}", workspace.latest("shell").display()), 0);
}

#[requires("userns", "cc", "/usr/bin/python3")]
#[test]
fn lines_that_c_and_python_do_not_flush_are_checked() {
    let workspace = cluster("");
    let program = r#"int main() { printf("committed %d\ncommitted %d\n", 7, 6); pause(); }"#;
    workspace.write("node.c", &format!("#include <stdio.h>\n#include <unistd.h>\n{program}"));
    tool(&workspace, "cc", &["-o", "node", "node.c"]);
    workspace.write("node.py", "import time\nprint('committed', 7)\nprint('committed', 6)\ntime.sleep(1000)");
    for command in ["$1/node", "/usr/bin/python3 $1/node.py", "/usr/bin/python3 -S $1/node.py"] {
        workspace.write("node.sh", &format!("exec {command}"));
        for backend in BACKENDS {
            let options = format!("--backend {backend} --set 'target.ready.log=committed 6'");
            assert_eq!(run(&workspace, &options, 1), ["commit-index"], "{command} on {backend}");
        }
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn line_buffering_keeps_the_lines_of_threads_whole_and_hides_no_module() {
    let workspace = cluster("exec /usr/bin/python3 $1/node.py");
    workspace.write("sitecustomize.py", "INDEX = 7");
    workspace.write(
        "node.py",
        "import sitecustomize, threading, time\n\
         log = lambda: [print('committed', sitecustomize.INDEX, flush=True) for _ in range(500)]\n\
         threads = [threading.Thread(target=log) for _ in range(4)]\n\
         [thread.start() for thread in threads], [thread.join() for thread in threads]\n\
         print('committed 8'), time.sleep(1000)",
    );
    let path = format!("--set target.environment.PYTHONPATH={}", workspace.path("").display());
    assert_eq!(run(&workspace, &format!("{path} --set 'target.ready.log=committed 8'"), 0), [""; 0]);
    let log = std::fs::read_to_string(workspace.latest("shell").join("nodes/n1/log")).unwrap();
    assert_eq!(log, "committed 7\n".repeat(2000) + "committed 8\n");
}

#[requires("userns", "perl")]
#[test]
fn another_buffer_is_an_unmet_obligation_even_if_a_fault_emptied_it() {
    let perl = r#"perl -e '$| = $ARGV[0]; print "committed $_\n" for 1000..2000, 3; sleep 1000'"#;
    for backend in BACKENDS {
        let options = format!("--backend {backend}");
        assert_eq!(run(&cluster(&format!("exec {perl} 0")), &options, 2), ["output"], "{backend}");
        assert_eq!(run(&cluster(&format!("exec {perl} 1")), &options, 1), ["commit-index"], "{backend}");
    }
    let restarted =
        format!("[ -e started ] || {{ touch started; exec {perl} 0; }}; echo; seq -f 'committed %g' 3000 3001");
    let kill = "--backend sim --rate 200 --set 'faults=[{at: 300ms, duration: 400ms, kill: n1}]'";
    assert_eq!(run(&cluster(&restarted), kill, 2), ["output"]);
}

#[requires("userns", "/usr/bin/python3", "$ANTITHESIS_SDKS")]
#[test]
fn assertions_of_clients_commands_and_generators_are_checked() {
    let workspace = cluster("");
    let sdks = std::env::var("ANTITHESIS_SDKS").unwrap();
    let import = format!("import sys; sys.path.append('{sdks}/python'); from antithesis.assertions import *");
    workspace.write("fail.py", &format!("{import}\nunreachable(sys.argv[1])"));
    workspace.write("fail.sh", &format!("/usr/bin/python3 -S {} $1 >&2", workspace.path("fail.py").display()));
    let fail = format!("sh {}", workspace.path("fail.sh").display());
    workspace.write("client.sh", &format!("{fail} client\n{CLIENT}"));
    let replies = r#"case $q in *'"next"'*) echo '{"f": "look"}';; *'"final"'*) echo '[]';; esac"#;
    workspace.write("generator.sh", &format!("{fail} generator\nwhile read -r q; do {replies}; done"));
    let scenario = r"
        target:
          kind: exec
          nodes: 1
          command: [sleep, '1000']
          client: {command: [sh, '{here}/client.sh']}
          setup: [{run: [sh, '{here}/fail.sh', setup]}]
          actions: {compact: {run: [sh, '{here}/fail.sh', action]}}
          final_checks: {same: {run: [sh, '{here}/fail.sh', check]}}
        workload: {kind: custom, concurrency: 1, rate: 20, operations: {look: {effect: read}}, generator: [sh, '{here}/generator.sh']}
        clients: 1
        duration: 1s
        faults: [{at: 200ms, action: {name: compact}}]";
    workspace.write("shell.yaml", &scenario.replace("\n        ", "\n"));
    for backend in BACKENDS {
        let found = run(&workspace, &format!("--backend {backend}"), 1);
        assert_eq!(found[..5], ["setup", "client", "action", "check", "generator"], "{backend}");
    }
}

#[requires("userns")]
#[test]
fn only_a_monitor_that_runs_commands_is_a_process() {
    let count = r#"sleep 0.2; echo "monitors: $(cat /proc/[0-9]*/cmdline | tr '\0' '\n' | grep -cx '[a]ttend')""#;
    let workspace = cluster(&format!("{count}; echo committed 1; echo committed 2"));
    for (ready, monitors) in [("log=committed", 0), ("command=[echo]", 1)] {
        assert_eq!(run(&workspace, &format!("--backend sim --set target.ready.{ready}"), 0), [""; 0]);
        let log = workspace.read("duress-runs/shell/latest/nodes/n1/log");
        assert!(log.contains(&format!("monitors: {monitors}\n")), "{log}");
    }
}
