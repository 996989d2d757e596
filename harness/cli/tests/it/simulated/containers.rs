//! The processes of a container: their IDs, signals, output and limits. The `local` backend shows what Linux does.

use std::process::Command;

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, binary_path, root, transcript};

const BACKENDS: [&str; 2] = ["local", "sim"];
const LOG: &str = "duress-runs/s/latest/nodes/app1/log";

/// A project whose service `app` runs `script`, which must create `/dev/shm/up`. The workload runs `test` in it.
fn project(script: &str, mut service: Value, test: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.install_in_root("sh cat chown ln seq sleep");
    workspace.write_program("root/start", &format!("#!/bin/sh -e\n{script}\n"));
    workspace.save_image(json!({"Cmd": ["/start"]}));
    service["image"] = "docker-archive:image.tar".into();
    service["healthcheck"] = json!({"test": ["CMD", "cat", "/dev/shm/up"], "interval": "50ms", "retries": 1000});
    workspace.write("compose.yaml", &json!({"services": {"app": service}}).to_string());
    let run = json!({"test": {"command": ["sh", "-ec", test], "on": "app"}});
    let workload = json!({"kind": "commands", "run": run, "may_fail": ["test"]});
    let target = json!({"kind": "compose", "file": "compose.yaml"});
    workspace.write("s.yaml", &json!({"target": target, "workload": workload, "duration": "3s"}).to_string());
    workspace
}

/// Runs a project that must be valid, and returns the lines of the service.
#[track_caller]
fn run(workspace: &Workspace, backend: &str, faults: &str) -> Vec<String> {
    workspace.text(&format!("run s.yaml --backend {backend} --seed 1 --set 'faults={faults}'"), 0);
    workspace.read(LOG).lines().filter(|line| !line.starts_with("duress: ")).map(String::from).collect()
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn output_that_is_opened_again_is_appended_and_survives_a_kill() {
    let script = "echo 1; echo 2 >/dev/stderr; echo 3 >/proc/1/fd/1; echo 4 1<>/dev/fd/2
        ln -sf /dev/stdout /link; chown 5 /link; exec 7>/link; echo 5; echo 6 >&7
        seq 7 30000; :>/dev/shm/up; exec sleep infinity";
    let workspace = project(script, json!({}), "sleep 0.1");
    let expected: Vec<String> = (1..=30_000).chain(1..=30_000).map(|line| line.to_string()).collect();
    for backend in BACKENDS {
        let lines = run(&workspace, backend, "[{at: 10ms, duration: 100ms, kill: app1}]");
        assert!(lines == expected, "{backend}: {} lines, from {:?}", lines.len(), lines.first_chunk::<8>());
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn an_exec_node_cannot_erase_a_panic_from_its_log() {
    let workspace = Workspace::new();
    let script = "echo 'panic: runtime error: index out of range'; echo again >/dev/stderr; exec redis-server --protected-mode no";
    let client = json!({"redis": {"read": "GET {key}", "write": "SET {key} {value}"}});
    let target = json!({"kind": "exec", "nodes": 1, "port": 6379, "command": ["sh", "-c", script], "client": client});
    workspace.write("s.yaml", &json!({"target": target}).to_string());
    for backend in BACKENDS {
        workspace.text(&format!("run s.yaml --backend {backend} --seed 1 --faults none --duration 1s --rate 30"), 1);
        assert!(workspace.read("duress-runs/s/latest/nodes/n1/log").contains("out of range\nagain\n"), "{backend}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_simulated_container_has_the_same_descriptor_limits_on_every_machine() {
    let script = "ulimit -Sn; ulimit -Hn; ulimit -n 200000; ulimit -n
        (ulimit -n 3; cat /start) 2>/dev/null || echo enforced; :>/dev/shm/up; exec sleep infinity";
    let workspace = project(script, json!({}), "sleep 0.1");
    assert_eq!(run(&workspace, "sim", "none"), ["65536", "1048576", "200000", "enforced"]);
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn the_first_process_follows_the_rules_of_linux_and_reports_how_it_ended() {
    let workspace = Workspace::new();
    workspace.install_in_root("sleep");
    let source = root().join("harness/cli/tests/programs/images/first_process.c");
    workspace.shell(&format!("cc -pthread {} -o root/probe", source.display()));
    workspace.save_image(json!({"Entrypoint": ["/probe"]}));
    let workload = "{kind: commands, run: {test: {command: ['true']}}}";
    workspace.write(
        "s.yaml",
        &format!("{{target: {{kind: compose, file: compose.yaml, jobs: [app]}}, workload: {workload}}}"),
    );
    for (ending, status) in [("exit", "exit status: 7"), ("abort", "SIGABRT"), ("fault", "SIGSEGV")] {
        let service = json!({"image": "docker-archive:image.tar", "command": [ending]});
        let idle = json!({"image": "docker-archive:image.tar", "entrypoint": "sleep infinity"});
        workspace.write("compose.yaml", &json!({"services": {"app": service, "idle": idle}}).to_string());
        // With clock faults, `local` traces the process too.
        for (backend, faults) in [("local", "none"), ("local", "clock-jump"), ("sim", "none")] {
            let output = workspace.text(&format!("run s.yaml --backend {backend} --seed 1 --faults {faults}"), 254);
            let log = workspace.read(LOG);
            assert!(
                log.contains("all checks passed") && output.contains(status),
                "{backend} {faults}: {output}\n{log}"
            );
        }
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn every_incarnation_is_pid_1_and_commands_join_it() {
    let script = "echo started as $$; :>/dev/shm/up; exec sleep infinity";
    // A command is running whenever a fault begins.
    let test = "echo joined from $PPID >/proc/1/fd/1; sleep 0.3";
    let workspace = project(script, json!({"stop_grace_period": "100ms"}), test);
    for backend in BACKENDS {
        for (fault, starts) in [("pause", 1), ("kill", 2), ("shutdown", 2)] {
            let lines = run(&workspace, backend, &format!("[{{at: 200ms, duration: 200ms, {fault}: app1}}]"));
            let count = |text: &str| lines.iter().filter(|line| *line == text).count();
            assert!(count("started as 1") == starts && count("joined from 0") > 0, "{backend} {fault}: {lines:?}");
        }
        // `sleep` has no handler for the stop signal.
        assert!(workspace.read("duress-runs/s/latest/history.jsonl").contains("did not exit within"), "{backend}");
    }
    // A replay is isolated, and compares the hashes of the calls and of the logs.
    workspace.text("replay duress-runs/s/latest --allow-programs", 0);
}

#[requires("userns", "ptrace", "strace")]
#[test]
fn the_end_of_a_command_does_not_kill_its_service_on_a_busy_machine() {
    let workspace = project(":>/dev/shm/up; exec sleep infinity", json!({}), "sleep 0.4");
    // The controller falls behind each process that it starts, so a command has joined the service by then.
    let mut command = Command::new("strace");
    command.args("-f --seccomp-bpf -o delays -e trace=pidfd_open -e inject=pidfd_open:delay_exit=200ms".split(' '));
    command.arg(binary_path()).args("run s.yaml --seed 1 --faults none --duration 1s".split(' '));
    command.current_dir(workspace.path("")).env("DURESS_IMAGE_CACHE", workspace.path("image-cache"));
    let (code, output) = transcript(command);
    assert_eq!(code, Some(0), "{output}");
    assert!(workspace.read("delays").contains("(DELAYED)"));
    workspace.assert_verdict("s", "node-ends", "valid");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn an_init_forwards_signals_and_reaps_orphans() {
    let script = "orphan=$(sleep 0.05 & echo $!); while [ -e /proc/$orphan ]; do sleep 0.01; done
        echo child of $PPID $(cat /proc/1/comm); :>/dev/shm/up; exec sleep infinity";
    let workspace = project(script, json!({"init": true}), "sleep 0.1");
    for backend in BACKENDS {
        let lines = run(&workspace, backend, "[{at: 200ms, duration: 200ms, shutdown: app1}]");
        assert_eq!(lines, ["child of 1 docker-init"; 2], "{backend}");
        assert!(workspace.read("duress-runs/s/latest/history.jsonl").contains("exit status: 143"), "{backend}");
    }
}
