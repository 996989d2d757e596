//! The Docker backend, against a daemon that the test starts.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;

use super::{NATIVE_STEP, Remote, Server, minimal_root, server};
use crate::support::{eventually, share_machine, start, transcript};

/// A Docker daemon that ends with its test.
pub(super) struct Engine {
    /// The value for `DOCKER_HOST`.
    pub(super) socket: String,
    daemon: Server,
}

impl Engine {
    /// Starts a daemon that keeps all of its state in `folder`, and waits until it answers.
    pub(super) fn start(folder: &Path) -> Engine {
        let mut daemon = Command::new("dockerd");
        daemon.args(["--iptables=false", "--ip6tables=false", "--bridge=none"]);
        Engine::launch(daemon, folder)
    }

    /// Starts a daemon with bridges and firewall rules, in a network namespace of its own that has no route out.
    /// The daemon forwards unknown names to `resolver`, which becomes an address of that namespace.
    pub(super) fn start_with_networks(folder: &Path, resolver: &str) -> Engine {
        // On a disk, the daemon spends most of its time in syncs.
        let script = r#"mkdir data; mount -t tmpfs data data
            ip link set lo up; ip address add "$0" dev lo; exec dockerd --dns "$0" "$@""#;
        let mut daemon = Command::new("unshare");
        daemon.args(["--net", "--mount", "sh", "-ec", script, resolver]).current_dir(folder);
        Engine::launch(daemon, folder)
    }

    fn launch(mut daemon: Command, folder: &Path) -> Engine {
        let socket = format!("unix://{}/socket", folder.display());
        let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap());
        daemon.args(["--host", &socket]).env("PATH", path);
        for (option, name) in [("--data-root", "data"), ("--exec-root", "exec"), ("--pidfile", "pid")] {
            daemon.arg(option).arg(folder.join(name));
        }
        let engine = Engine { socket, daemon: server(&mut daemon, &folder.join("log")) };
        eventually(Duration::from_secs(60), || engine.docker(&["version"]).0, |up| *up);
        engine
    }

    /// A command that runs in the daemon's network namespace, where the ports are published.
    pub(super) fn host_command(&self, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.daemon.0.id())).arg(program);
        command
    }

    /// Runs a `docker` command, and returns whether it succeeded and its output.
    pub(super) fn docker(&self, args: &[&str]) -> (bool, String) {
        let output = Command::new("docker").args(args).env("DOCKER_HOST", &self.socket).output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

#[requires("userns", "fuse", "root", "dockerd", "docker", "etcd")]
#[test]
fn passes_the_backend_checks_as_root() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    let docker = |args: &[&str]| engine.docker(args);
    let remote = Remote::new("docker", &[("DOCKER_HOST", engine.socket.clone())]);
    let workspace = &remote.workspace;
    remote.check_faults_without_effect();
    remote.check_each_family(NATIVE_STEP, "--set hosts.memory_mb=256 --set hosts.cpus=1.5");

    // A Compose file is taken as it is, and its image is built.
    minimal_root(&workspace.path("root"), &["etcd"]);
    workspace.write("root/Recipe", "FROM scratch\nADD . /\nENV PATH=/usr/bin\n");
    workspace.write("etcd.yaml", &workspace.read("examples/compose/etcd.yaml"));
    let build = "\n  build: {context: ./root, dockerfile: Recipe}\n  pull_policy: build\n  image:";
    workspace.write("compose.yaml", &workspace.read("examples/compose/compose.yaml").replacen("\n  image:", build, 1));
    let line = "run etcd.yaml --duration 3s --rate 100 --set 'faults=[{at: 500ms, duration: 500ms, kill: n1}]'";
    let output = remote.expect(line, 0, "1 fault verified and healed");
    assert!(output.contains("building the image quay.io/coreos/etcd"), "{output}");

    // A lost host ends the run, and is not blamed on the target.
    let endless = "run --target paxos --nodes 1 --duration 600s --rate 50 --faults none --set limits.max_latency=1ms";
    let command = remote.command(&format!("{endless} --set name=lost"));
    let run = std::thread::spawn(move || transcript(command));
    let history = || workspace.read("duress-runs/lost/latest/history.jsonl");
    eventually(Duration::from_secs(60), || history().contains("\"main\""), |serves| *serves);
    assert!(docker(&["kill", &docker(&["ps", "--quiet"]).1]).0);
    let (code, output) = run.join().unwrap();
    assert!(
        code == Some(254) && output.contains("lost contact with the host of n1") && !output.contains("INVALID"),
        "{output}"
    );

    // Killing the controller leaves no container behind.
    let run = start(
        remote
            .command("run --target paxos --nodes 3 --duration 60s --rate 50")
            .stdout(Stdio::null())
            .stderr(Stdio::null()),
    );
    let running = || docker(&["ps", "--quiet"]).1.lines().count();
    eventually(Duration::from_secs(60), running, |containers| *containers > 2);
    drop(run);
    eventually(Duration::from_secs(20), || docker(&["ps", "--quiet", "--all"]).1, |left| left.is_empty());
}
