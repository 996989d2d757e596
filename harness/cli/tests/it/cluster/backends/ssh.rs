//! The SSH backend, against servers that the tests start.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::signal::Signal;

use super::{check_backend, server, transcript};
use crate::support::{BINARY, TIMEOUT, duress, eventually, finish, kill, share_machine, start};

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

#[requires("userns", "fuse", "sshd", "ssh", "ssh-keygen")]
#[test]
fn passes_the_backend_checks() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    // Stay below the ephemeral range, where another socket could take the port first.
    let mut ports = 30_000 + (std::process::id() % 2_000) as u16..32_768;
    let port = ports.find(|port| std::net::TcpStream::connect(("127.0.0.1", *port)).is_err()).unwrap();
    fs::create_dir(at("tmp")).unwrap();
    prepare_ssh(folder.path(), &format!("Port {port}\nListenAddress 127.0.0.1\nSetEnv TMPDIR={}", at("tmp")));
    // The privilege separation directory is needed only when sshd runs as root.
    let _ = fs::create_dir("/run/sshd");
    let sshd = if Path::new("/usr/sbin/sshd").exists() { "/usr/sbin/sshd" } else { "sshd" };
    let _server = server(Command::new(sshd).args(["-D", "-e", "-f", &at("settings")]), Path::new(&at("log")));
    eventually(Duration::from_secs(20), || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok(), |up| *up);
    let hosts = format!("hosts.ssh=['127.0.0.1:{port}']");
    fs::write(at("hosts"), format!("# The only one.\n127.0.0.1:{port}\n")).unwrap();
    check_backend("ssh", &[("DURESS_SSH", &at("client")), ("DURESS_HOSTS", &format!("@{}", at("hosts")))], &[]);
    let left = || fs::read_dir(at("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    eventually(Duration::from_secs(20), left, Vec::is_empty);

    // The copied binary is kept on request, and a tampered copy is not executed.
    let keeping = || {
        let mut command =
            duress(&["run", "-v", "--backend", "ssh", "--nodes", "1", "--time", "1s", "--faults", "none"]);
        command.args(["--set", &hosts, "--set", "hosts.keep_agent=true", "--out", &at("kept")]);
        command.env("DURESS_SSH", at("client"));
        transcript(finish(command))
    };
    assert_eq!(keeping().0, Some(0));
    let kept = eventually(Duration::from_secs(20), left, |left| left.len() == 1).remove(0);
    fs::rename(&kept, at("foreign")).unwrap();
    std::os::unix::fs::symlink(at("foreign"), &kept).unwrap();
    let (code, output) = keeping();
    assert!(code == Some(254) && output.contains("is not a directory owned by this user"), "{output}");

    // A broken agent connection is re-established without affecting the run.
    fs::remove_file(at("numbers")).unwrap();
    let args = [
        "run",
        "-v",
        "--backend",
        "ssh",
        "--target",
        "paxos",
        "--nodes",
        "3",
        "--time",
        "8s",
        "--rate",
        "200",
        "--faults",
        "pause",
    ];
    let mut command = duress(&args);
    command.args(["--set", &hosts, "--out", &at("runs")]).env("DURESS_SSH", at("client"));
    let run = std::thread::spawn(move || transcript(finish(command)));
    let log = folder.path().join("runs/paxos-register/latest/duress.log");
    let logged = |what: &str| fs::read_to_string(&log).is_ok_and(|log| log.contains(what));
    eventually(TIMEOUT, || logged("wall clock of n3") || run.is_finished(), |up| *up);
    assert!(!run.is_finished(), "it ended too soon: {:?}", run.join());
    std::thread::sleep(Duration::from_secs(2));
    let numbers = fs::read_to_string(at("numbers")).unwrap();
    kill(numbers.lines().next().unwrap().parse().unwrap(), Signal::SIGTERM);
    let (code, output) = run.join().unwrap();
    assert!(code == Some(0) && output.contains("was disconnected"), "{output}");
}

#[requires("userns", "root", "sshd", "ssh-keygen", "nft", "ip")]
#[test]
fn hosts_can_stay_on_their_own_network() {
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
    let first = |output: &str| transcript(in_network(&at("client"), &["198.51.100.1", output]).output().unwrap());
    eventually(Duration::from_secs(20), || first("true"), |(code, _)| *code == Some(0));

    let scenario = "{target: {kind: paxos, nodes: 3}, time: 4s, limits: {min_ok: 1}, faults: [{at: 1s, lasts: 2s, \
                    partition: {links: [[n1, n2], [c1, n1]], one_way: true}}, {at: 1500ms, lasts: 1s, loss: {grudge: halves, \
                    share: 30%}}], hosts: {ssh: [198.51.100.1, 198.51.100.2, 198.51.100.3], network: host}}";
    fs::write(at("lan.yaml"), scenario).unwrap();
    let duress = |args: &[&str]| {
        in_network(
            BINARY,
            &[&["run", "-v", "lan.yaml", "--backend", "ssh", "--seed", "1", "--rate", "200"], args].concat(),
        )
    };
    let (code, output) = transcript(finish(duress(&[])));
    assert!(code == Some(0) && output.contains("2 faults verified and healed"), "{code:?} {output}");
    // A partition without effect is detected. Probes are retried for several seconds, so the fault must be long.
    let long = "faults=[{at: 0s, lasts: 15s, partition: {links: [[n1, n2]]}}]";
    let mut idle = duress(&["--time", "16s", "--set", long]);
    idle.env("DURESS_TEST_SABOTAGE", "partition");
    let (code, output) = transcript(finish(idle));
    assert!(code == Some(2) && output.contains("should be blocked but is open"), "{code:?} {output}");
    for (args, why) in [
        (["--faults", "partition,delay"], "Duress's virtual network"),
        (["--nodes", "5"], "5 nodes with `network: host` need 5 hosts, but 3 are configured"),
        (["--set", "clients=2"], "set `clients: 1`"),
    ] {
        let (code, output) = transcript(finish(duress(&args)));
        assert!(code == Some(254) && output.contains(why) && !output.contains("Run directory:"), "{code:?} {output}");
    }

    // Killing the controller removes the partition's packet filters.
    let tables = || first("PATH=$PATH:/usr/sbin nft list tables").1;
    assert_eq!(tables(), "");
    // The fault lasts long enough to log in and inspect the host.
    let cut = "faults=[{at: 0s, lasts: 55s, partition: {links: [[n1, n2], [c1, n1]]}}]";
    let log = fs::File::create(at("said")).unwrap();
    let mut run = start(duress(&["--time", "60s", "--set", cut]).stdout(log.try_clone().unwrap()).stderr(log));
    let look = || (tables(), run.0.try_wait().unwrap());
    let (seen, ended) =
        eventually(TIMEOUT, look, |(tables, ended)| tables.contains("inet duress-run-") || ended.is_some());
    assert_eq!(ended, None, "{seen}{}", fs::read_to_string(at("said")).unwrap());
    run.0.kill().unwrap();
    run.0.wait().unwrap();
    eventually(Duration::from_secs(20), tables, String::is_empty);
    let left = || fs::read_dir(at("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    eventually(Duration::from_secs(60), left, Vec::is_empty);
}
