//! The `ulimits` and the tmpfs mounts of a service, on the backends without an engine.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::Workspace;

/// Runs `probe` as a service's own command and as a test in it, and checks that both print `expected`.
fn check(mut service: Value, probe: &str, expected: &str) -> Vec<String> {
    let workspace = Workspace::new();
    workspace.install_in_root("sh sleep stat");
    workspace.write_program("root/probe", &format!("#!/bin/sh\n{probe}\n"));
    workspace.save_image(json!({"Cmd": ["sh", "-c", "/probe; :>/dev/shm/up; exec sleep infinity"]}));
    service["image"] = "docker-archive:image.tar".into();
    service["healthcheck"] = json!({"test": "[ -e /dev/shm/up ]", "interval": "100ms", "retries": 600});
    workspace.write("compose.yaml", &json!({"services": {"app": service}}).to_string());
    workspace.write(
        "s.yaml",
        "target: {kind: compose, file: compose.yaml}\nduration: 1s\nfaults: none\n\
         workload: {kind: commands, run: {probe: {command: [/probe], on: app, when: singleton}}}",
    );
    let mut outputs = Vec::new();
    for backend in ["local", "sim"] {
        outputs.push(workspace.text(&format!("run s.yaml --backend {backend}"), 0));
        for log in ["nodes/app1/log", "actions/app1/test-1.log"] {
            let text = workspace.read(&format!("duress-runs/s/latest/{log}"));
            assert!(text.lines().any(|line| line == expected), "{backend} {log}: {text}");
        }
    }
    outputs
}

#[requires("userns")]
#[test]
fn a_tmpfs_has_its_owner() {
    let service = json!({"user": "7", "tmpfs": ["/a:uid=1000,gid=1001", "/b:gid=5,mode=770", "/c:mode=755"]});
    check(service, "echo $(stat -c %u:%g:%a /a /b /c)", "1000:1001:1777 0:5:770 0:0:755");
}

#[requires("userns")]
#[test]
fn ulimits_apply_or_get_a_warning() {
    let ulimits =
        json!({"nofile": {"soft": 100, "hard": 200}, "stack": 4 << 20, "fsize": 1 << 20, "memlock": 8192, "locks": 9});
    let probe = "echo $(ulimit -Sn; ulimit -Hn; ulimit -s; ulimit -f; ulimit -l)";
    for output in check(json!({"user": "7", "ulimits": ulimits}), probe, "100 200 4096 2048 8") {
        assert!(output.contains("`ulimits.locks` of app have no effect"), "{output}");
        assert_eq!(output.matches("no effect on").count(), 1, "{output}");
    }
}
