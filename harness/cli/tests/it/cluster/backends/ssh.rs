//! The SSH backend, against servers that the tests start.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::signal::Signal;

use super::{NATIVE_STEP, Remote, Server, server};
use crate::cluster::silent_hosts;
use crate::support::{TIMEOUT, binary_path, eventually, kill, share_machine, start, transcript};

/// Writes keys and settings for a server, and a client wrapper that records its PID so that tests can break
/// connections.
fn prepare_ssh(folder: &Path, settings: &str) {
    let at = |name: &str| folder.join(name).to_str().unwrap().to_owned();
    for key in ["host", "user"] {
        let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f", &at(key)]).status();
        assert!(made.unwrap().success());
    }
    let keys = format!("HostKey {}\nAuthorizedKeysFile {}\n", at("host"), at("user.pub"));
    fs::write(at("settings"), format!("{settings}\n{keys}StrictModes no\nPidFile none\nUsePAM no\n")).unwrap();
    let client = format!(
        "#!/bin/sh\ncase $* in *--lasting*) echo $$ >>{}; esac\nexec ssh -F none -i {} -o UserKnownHostsFile={} -o StrictHostKeyChecking=accept-new \"$@\"\n",
        at("numbers"),
        at("user"),
        at("known")
    );
    fs::write(at("client"), client).unwrap();
    fs::set_permissions(at("client"), fs::Permissions::from_mode(0o755)).unwrap();
}

/// An SSH server on the loopback interface, as the only host of the backend.
struct Loopback {
    remote: Remote,
    port: u16,
    _server: Server,
}

impl Loopback {
    fn start() -> Loopback {
        // Stay below the ephemeral range, where another socket could take the port first.
        static STARTED: AtomicU16 = AtomicU16::new(0);
        let first = 20_000 + (std::process::id() % 2_000) as u16 * 4 + STARTED.fetch_add(1, Ordering::Relaxed);
        let listens = |port| TcpStream::connect(("127.0.0.1", port)).is_ok();
        let port = (first..32_768).find(|port| !listens(*port)).unwrap();
        let mut remote = Remote::new("ssh", &[]);
        let folder = remote.workspace.path("");
        let at = |name: &str| folder.join(name).display().to_string();
        fs::create_dir(at("tmp")).unwrap();
        prepare_ssh(&folder, &format!("Port {port}\nListenAddress 127.0.0.1\nSetEnv TMPDIR={}", at("tmp")));
        remote.workspace.write("hosts", &format!("# The only one.\n127.0.0.1:{port}\n"));
        remote.variables = vec![("DURESS_SSH", at("client")), ("DURESS_HOSTS", format!("@{}", at("hosts")))];
        // The privilege separation directory is needed only when sshd runs as root.
        let _ = fs::create_dir("/run/sshd");
        let sshd = if Path::new("/usr/sbin/sshd").exists() { "/usr/sbin/sshd" } else { "sshd" };
        let server = server(Command::new(sshd).args(["-D", "-e", "-f", &at("settings")]), &folder.join("log"));
        eventually(Duration::from_secs(20), || listens(port), |up| *up);
        Loopback { remote, port, _server: server }
    }

    /// The files in the host's temporary directory.
    fn left(&self) -> Vec<PathBuf> {
        fs::read_dir(self.remote.workspace.path("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect()
    }
}

#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen")]
#[test]
fn faults_are_verified_and_nothing_is_left() {
    let _machine = share_machine();
    let host = Loopback::start();
    host.remote.check_faults_without_effect();
    host.remote.check_each_family(NATIVE_STEP, "");
    eventually(Duration::from_secs(20), || host.left(), Vec::is_empty);
}

#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen", "python3")]
#[test]
fn the_agent_forgets_connections_after_a_power_loss() {
    let _machine = share_machine();
    let host = Loopback::start();
    let folder = host.remote.workspace.path("");
    let cases = &silent_hosts::CASES[..1];
    let peers = silent_hosts::write_scenario(&folder, cases);
    let (_, output) = transcript(host.remote.command(&format!("run {peers}")));
    silent_hosts::check_run(&folder, cases, &output);
}

#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen")]
#[test]
fn the_agent_passes_on_failed_assertions() {
    let _machine = share_machine();
    let host = Loopback::start();
    let here = &host.remote.workspace;
    let assertion = r#"{"antithesis_assert": {"assert_type": "always", "display_type": "Always", "id": "sum", "message": "sum", "hit": true, "must_hit": true, "condition": false}}"#;
    here.write("node.sh", &format!("echo '{assertion}' >\"$ANTITHESIS_SDK_LOCAL_OUTPUT\"\nexec sleep 1000"));
    here.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    let target = "{kind: exec, nodes: 1, command: [sh, '{here}/node.sh'], client: {command: [sh, '{here}/client.sh']}}";
    here.write("s.yaml", &format!("target: {target}\nworkload: {{kind: register, rate: 20, mix: {{read: 1}}}}"));
    host.remote.expect("run s.yaml --faults none --duration 1s", 1, "");
    assert_eq!(crate::support::stored_results(&here.latest("s"))["violations"][0]["signature"], "sum");
}

/// All remote backends share the agent, which passes on the nodes' observations and runs conformance scripts.
#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen")]
#[test]
fn a_split_brain_is_seen_through_the_agent() {
    let _machine = share_machine();
    let host = Loopback::start();
    host.remote.workspace.write("my.script", include_str!("../../../conformance/primary-backup-split-brain.script"));
    host.remote.expect("conform my.script", 0, "");
}

#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen")]
#[test]
fn a_kept_agent_reconnects_and_a_foreign_copy_is_not_executed() {
    let _machine = share_machine();
    let host = Loopback::start();
    let workspace = &host.remote.workspace;
    let keeping = || {
        let hosts = format!("--set hosts.ssh=['127.0.0.1:{}'] --set hosts.keep_agent=true", host.port);
        let mut command = host
            .remote
            .command(&format!("run --target paxos --nodes 3 --duration 5s --rate 100 --faults pause {hosts}"));
        command.env_remove("DURESS_HOSTS");
        std::thread::spawn(move || transcript(command))
    };
    let run = keeping();
    let serves = || workspace.read("duress-runs/paxos-register/latest/history.jsonl").contains("\"main\"");
    eventually(TIMEOUT, || serves() || run.is_finished(), |up| *up);
    assert!(!run.is_finished(), "the run ended too soon: {:?}", run.join());
    kill(workspace.read("numbers").lines().next().unwrap().parse().unwrap(), Signal::SIGTERM);
    let (code, output) = run.join().unwrap();
    assert!(code == Some(0) && output.contains("was disconnected"), "{output}");

    let kept = eventually(Duration::from_secs(20), || host.left(), |left| left.len() == 1).remove(0);
    fs::rename(&kept, workspace.path("foreign")).unwrap();
    std::os::unix::fs::symlink(workspace.path("foreign"), &kept).unwrap();
    let (code, output) = keeping().join().unwrap();
    assert!(code == Some(254) && output.contains("is not a directory owned by this user"), "{output}");
}

#[requires("userns", "root", "sshd", "ssh", "ssh-keygen", "nft", "ip", "fuse", "python3")]
#[test]
fn hosts_can_stay_on_their_own_network_as_root() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    fs::create_dir(at("tmp")).unwrap();
    prepare_ssh(folder.path(), &format!("Port 22\nSetEnv TMPDIR={}", at("tmp")));
    let lan = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/lan.sh");
    let mut namespaces = Command::new("unshare");
    namespaces.args(["--net", "--mount-proc", "--pid", "--fork", "--kill-child", "sh"]).arg(lan).args(["3", &at("")]);
    let lan = start(namespaces.stdin(Stdio::null()).stderr(fs::File::create(at("log")).unwrap()));
    let inside = || fs::read_to_string(format!("/proc/{0}/task/{0}/children", lan.0.id())).unwrap().trim().to_owned();
    let inside = eventually(Duration::from_secs(10), inside, |child| !child.is_empty());
    // Run commands on the hosts' network, and on the first host.
    let in_network = |program: &str, args: &[&str]| {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &inside, program]).args(args).env("DURESS_SSH", at("client"));
        command.current_dir(folder.path());
        command
    };
    let first = |output: &str| transcript(in_network(&at("client"), &["198.51.100.1", output]));
    eventually(Duration::from_secs(20), || first("true"), |(code, _)| *code == Some(0));

    let scenario = "{target: {kind: paxos, nodes: 3}, duration: 4s, limits: {min_ok: 1}, faults: [{at: 1s, duration: 2s, \
                    partition: {links: [[n1, n2], [c1, n1]], one_way: true}}, {at: 1500ms, duration: 1s, loss: {grudge: halves, \
                    share: 30%}}], hosts: {ssh: [198.51.100.1, 198.51.100.2, 198.51.100.3], network: host}}";
    fs::write(at("lan.yaml"), scenario).unwrap();
    let duress = |args: &[&str]| {
        in_network(
            binary_path(),
            &[&["run", "-v", "lan.yaml", "--backend", "ssh", "--seed", "1", "--rate", "200"], args].concat(),
        )
    };
    // The first three runs share one upload of the agent.
    let keep = "--set=hosts.keep_agent=true";
    let (code, output) = transcript(duress(&[keep]));
    assert!(code == Some(0) && output.contains("2 faults verified and healed"), "{code:?} {output}");
    let peers = silent_hosts::write_scenario(folder.path(), &silent_hosts::CASES[..1]);
    let hosts = "--set=hosts={ssh: [198.51.100.1, 198.51.100.2], network: host, keep_agent: true}";
    let (_, output) = transcript(in_network(binary_path(), &["run", peers, "--backend", "ssh", hosts]));
    silent_hosts::check_run(folder.path(), &silent_hosts::CASES[..1], &output);
    // A partition without effect is detected. Probes are retried for several seconds, so the fault must be long.
    let long = "faults=[{at: 0s, duration: 15s, partition: {links: [[n1, n2]]}}]";
    let mut idle = duress(&[keep, "--duration", "16s", "--set", long]);
    idle.env("DURESS_TEST_SABOTAGE", "partition");
    let (code, output) = transcript(idle);
    assert!(code == Some(2) && output.contains("should be blocked but is open"), "{code:?} {output}");
    for (args, why) in [
        (["--faults", "partition,delay"], "Duress's virtual network"),
        (["--nodes", "5"], "5 nodes with `network: host` need 5 hosts, but 3 are configured"),
        (["--set", "clients=2"], "set `clients: 1`"),
    ] {
        let (code, output) = transcript(duress(&args));
        assert!(code == Some(254) && output.contains(why) && !output.contains("Run directory:"), "{code:?} {output}");
    }

    // Killing the controller removes the partition's packet filters, and its copy of the agent.
    let left = || fs::read_dir(at("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let kept = left();
    let tables = || first("PATH=$PATH:/usr/sbin nft list tables").1;
    assert_eq!(tables(), "");
    // The fault lasts long enough to log in and inspect the host.
    let cut = "faults=[{at: 0s, duration: 55s, partition: {links: [[n1, n2], [c1, n1]]}}]";
    let log = fs::File::create(at("output")).unwrap();
    let mut run = start(duress(&["--duration", "60s", "--set", cut]).stdout(log.try_clone().unwrap()).stderr(log));
    let look = || (tables(), run.0.try_wait().unwrap());
    let (seen, ended) =
        eventually(TIMEOUT, look, |(tables, ended)| tables.contains("inet duress-run-") || ended.is_some());
    assert_eq!(ended, None, "{seen}{}", fs::read_to_string(at("output")).unwrap());
    run.0.kill().unwrap();
    run.0.wait().unwrap();
    eventually(Duration::from_secs(20), tables, String::is_empty);
    eventually(Duration::from_secs(60), left, |left| left.iter().all(|path| kept.contains(path)));
}
