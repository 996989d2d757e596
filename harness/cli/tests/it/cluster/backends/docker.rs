//! The Docker backend, against a daemon that the test starts.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;

use super::{Server, check_backend, minimal_root, server, transcript};
use crate::support::{duress, eventually, finish, root, share_machine};

/// A Docker daemon that ends with its test.
pub(super) struct Engine {
    /// The value for `DOCKER_HOST`.
    pub(super) socket: String,
    _daemon: Server,
}

impl Engine {
    /// Starts a daemon that keeps all of its state in `folder`, and waits until it answers.
    pub(super) fn start(folder: &Path) -> Engine {
        let socket = format!("unix://{}/socket", folder.display());
        let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap());
        let mut daemon = Command::new("dockerd");
        daemon.args(["--iptables=false", "--ip6tables=false", "--bridge=none", "--host", &socket]).env("PATH", path);
        for (option, name) in [("--data-root", "data"), ("--exec-root", "exec"), ("--pidfile", "pid")] {
            daemon.arg(option).arg(folder.join(name));
        }
        let engine = Engine { socket, _daemon: server(&mut daemon, &folder.join("log")) };
        eventually(Duration::from_secs(60), || engine.docker(&["version"]).0, |up| *up);
        engine
    }

    /// Runs a `docker` command, and returns whether it succeeded and its output.
    pub(super) fn docker(&self, args: &[&str]) -> (bool, String) {
        let output = Command::new("docker").args(args).env("DOCKER_HOST", &self.socket).output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

#[requires("userns", "fuse", "root", "dockerd", "docker", "etcd")]
#[test]
fn passes_the_backend_checks() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    let (socket, docker) = (engine.socket.clone(), |args: &[&str]| engine.docker(args));
    check_backend("docker", &[("DOCKER_HOST", &socket)], &["--set", "hosts.memory_mb=256", "--set", "hosts.cpus=1.5"]);

    // A Compose file is taken as it is, and its image is built.
    let example = root().join("examples/compose");
    let root = folder.path().join("root");
    minimal_root(&root, &["etcd"]);
    fs::write(root.join("Recipe"), "FROM scratch\nADD . /\nENV PATH=/usr/bin\n").unwrap();
    let scenario = folder.path().join("etcd.yaml");
    fs::copy(example.join("etcd.yaml"), &scenario).unwrap();
    let services = fs::read_to_string(example.join("compose.yaml")).unwrap();
    let built = services.replacen("\n  image:", "\n  build: {context: ./root, dockerfile: Recipe}\n  image:", 1);
    fs::write(folder.path().join("compose.yaml"), built).unwrap();
    let out = tempfile::tempdir().unwrap();
    let run = |backend: &str| {
        let out = out.path().to_str().unwrap();
        let mut command = duress(&["run", "-v", scenario.to_str().unwrap(), "--backend", backend, "--out", out]);
        command.env("DOCKER_HOST", &socket);
        transcript(finish(command))
    };
    let (code, output) = run("local");
    assert!(code == Some(254) && output.contains("--backend docker"), "{output}");
    let (code, output) = run("docker");
    assert!(code == Some(0) && output.contains("faults verified and healed"), "{output}");
    assert!(output.contains("building the image quay.io/coreos/etcd"), "{output}");

    // A lost host ends the run, and is not blamed on the target.
    let mut command =
        duress(&["run", "-v", "--backend", "docker", "--nodes", "1", "--time", "600s", "--faults", "none"]);
    command.args(["--set", "limits.max_latency=1ms", "--out"]).arg(out.path()).env("DOCKER_HOST", &socket);
    let run = std::thread::spawn(move || transcript(finish(command)));
    let history = || fs::read_to_string(out.path().join("paxos-register/latest/history.jsonl")).unwrap_or_default();
    eventually(Duration::from_secs(60), || history().contains("\"main\""), |serves| *serves);
    assert!(docker(&["kill", &docker(&["ps", "--quiet"]).1]).0);
    let (code, output) = run.join().unwrap();
    assert!(
        code == Some(254) && output.contains("lost contact with the host of n1") && !output.contains("INVALID"),
        "{output}"
    );

    // Killing the controller leaves no container behind.
    let out = tempfile::tempdir().unwrap();
    let mut command =
        duress(&["run", "-v", "--backend", "docker", "--time", "60s", "--out", out.path().to_str().unwrap()]);
    let mut run = command.env("DOCKER_HOST", &socket).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let running = || docker(&["ps", "--quiet"]).1.lines().count();
    eventually(Duration::from_secs(60), running, |containers| *containers > 2);
    run.kill().unwrap();
    run.wait().unwrap();
    eventually(Duration::from_secs(20), || docker(&["ps", "--quiet", "--all"]).1, |left| left.is_empty());
    drop(engine);
}
