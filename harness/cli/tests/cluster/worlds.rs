//! The same scenarios where nodes are elsewhere: in containers, in virtual machines, on hosts reached by SSH. The engine
//! and the server that this takes are started here, for these tests alone.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::support::{beside_others, can_run, duress, eventually, finish, kill, one_at_a_time, start};

/// How long a run may take: machines are emulated.
const BOUND: Duration = Duration::from_secs(300);

/// A fault of each sort. Emulated machines on busy processors take half a second for an operation: with the usual timeouts
/// and ten clients they would answer nothing but what has been given up. The power goes last, for booting takes them long.
const EACH_SORT: &str = "
target: {kind: paxos, nodes: 3, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}
workload: {kind: register, concurrency: 2}
time: 16s
seed: 3
faults:
  - {at: 1s, lasts: 2s, partition: {links: [[n1, n2]]}}
  - {at: 1s, lasts: 2s, clock-jump: {who: n3, by: 1m}}
  - {at: 4s, lasts: 1s, suspend: n1}
  - {at: 6s, lasts: 1s, new-address: n3}
  - {at: 12s, lasts: 2s, power-loss: n2}
";

/// What only a machine can do.
const MACHINES: &str = "
target: {kind: paxos, nodes: 3, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}
workload: {kind: register, concurrency: 2}
hosts: {clocks: machine, memory_mb: 128}
time: 12s
faults:
  - {at: 0s, lasts: 2s, clock-jump: {who: n3, by: -1h}}
  - {at: 1s, lasts: 2s, clock-rate: {who: n3, by: 50050ppm, clocks: all}}
  - {at: 1s, lasts: 3s, suspend: n1}
  - {at: 5s, lasts: 2s, power-loss: n2}
";

/// Whether these programs are there. Where CI is set they must be.
pub(super) fn has(programs: &[(&str, &str)]) -> bool {
    let there = |program: &str| {
        let looked = Command::new("sh").args(["-c", &format!("PATH=$PATH:/usr/sbin command -v {program}")]).output();
        looked.is_ok_and(|looked| looked.status.success())
    };
    let Some((program, package)) = programs.iter().find(|(program, _)| !there(program)) else { return can_run() };
    assert!(std::env::var_os("CI").is_none(), "CI must have {program}: apt-get install {package}");
    eprintln!("SKIPPED: there is no {program}: apt-get install {package}");
    false
}

/// A server that is ended with its test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        kill(self.0.id(), Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

fn server(command: &mut Command, log: &Path) -> Server {
    let log = fs::File::create(log).unwrap();
    let errors = log.try_clone().unwrap();
    Server(command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn().unwrap())
}

/// How a command has ended, and all that it has said.
fn said(output: Output) -> (Option<i32>, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout) + &text(&output.stderr))
}

/// What has to hold in every world: the classic story breaks as it does here, and what is safe survives a fault of each
/// sort, proven. Faults that are only claimed are found out, and a script does what it expects.
fn holds(world: &str, settings: &[(&str, &str)], hosts: &[&str]) {
    let out = tempfile::tempdir().unwrap();
    let there = |what: &str, args: &[&str], sabotage: &str| {
        let mut command = duress(&[what, "--world", world, "--out", out.path().to_str().unwrap()]);
        command.args(args).envs(settings.iter().copied()).env("DURESS_TEST_SABOTAGE", sabotage);
        said(finish(command, BOUND))
    };
    let run = |args: &[&str]| there("run", &[args, hosts].concat(), "");
    let (code, said) = there("conform", &["harness/cli/tests/conformance/primary-backup-serves.script"], "");
    assert!(code == Some(0), "{world}: {code:?} {said}");
    let claimed = "faults=[{at: 0s, lasts: 1s, partition: {links: [[c1, n1]]}}, {at: 0s, lasts: 1s, pause: n1}, \
                   {at: 0s, lasts: 1s, clock-jump: {who: n1, by: 1s}}, {at: 0s, lasts: 1s, read-only-disk: n1}]";
    let args = ["--nodes", "1", "--time", "3s", "--rate", "50", "--set", claimed];
    let (code, said) = there("run", &args, "partition,pause,clock-jump,read-only-disk");
    assert!(said.starts_with(&format!("world {world}: can do all of this scenario (partition, ")), "{said}");
    assert!(code == Some(2) && said.contains("4 of 4 faults not proven"), "{world}: {code:?} {said}");
    let (code, said) = run(&["examples/atc-split-brain.yaml"]);
    assert!(code == Some(1) && said.contains("split-brain"), "{world}: {code:?} {said}");
    let scenario = out.path().join("each-sort.yaml");
    fs::write(&scenario, EACH_SORT).unwrap();
    let (code, said) = run(&[scenario.to_str().unwrap()]);
    assert!(code == Some(0) && said.contains("5 faults proven and healed"), "{world}: {code:?} {said}");
}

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

/// Fills `folder` with a minimal root file system: these programs from `/usr/bin`, and their libraries.
pub(super) fn minimal_root(folder: &Path, programs: &[&str]) {
    let mut files: Vec<String> = programs.iter().map(|program| format!("/usr/bin/{program}")).collect();
    let needs = Command::new("ldd").args(&files).output().unwrap();
    let needs = String::from_utf8_lossy(&needs.stdout).into_owned();
    files.extend(
        needs.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':')).map(str::to_owned),
    );
    files.sort();
    files.dedup();
    for file in files {
        let to = folder.join(&file[1..]);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(&file, to).unwrap();
    }
    ["etc", "tmp", "proc", "sys", "dev", "run"].iter().for_each(|name| fs::create_dir_all(folder.join(name)).unwrap());
}

#[test]
fn containers_are_hosts_like_others() {
    let _others = beside_others();
    if !has(&[("dockerd", "docker.io"), ("docker", "docker.io"), ("etcd", "etcd-server")]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    let (socket, docker) = (engine.socket.clone(), |args: &[&str]| engine.docker(args));
    holds("docker", &[("DOCKER_HOST", &socket)], &["--set", "hosts.memory_mb=256", "--set", "hosts.cpus=1.5"]);

    // A Compose file is taken as it is, and its image is built.
    let root = folder.path().join("root");
    minimal_root(&root, &["etcd"]);
    fs::write(root.join("Recipe"), "FROM scratch\nADD . /\nENV PATH=/usr/bin\n").unwrap();
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/compose");
    let scenario = folder.path().join("etcd.yaml");
    fs::copy(example.join("etcd.yaml"), &scenario).unwrap();
    let services = fs::read_to_string(example.join("compose.yaml")).unwrap();
    let built = services.replacen("\n  image:", "\n  build: {context: ./root, dockerfile: Recipe}\n  image:", 1);
    fs::write(folder.path().join("compose.yaml"), built).unwrap();
    let out = tempfile::tempdir().unwrap();
    let run = |world: &str| {
        let out = out.path().to_str().unwrap();
        let mut command = duress(&["run", scenario.to_str().unwrap(), "--world", world, "--out", out]);
        command.env("DOCKER_HOST", &socket);
        said(finish(command, BOUND))
    };
    let (code, words) = run("local");
    assert!(code == Some(254) && words.contains("--world docker"), "{words}");
    let (code, words) = run("docker");
    assert!(code == Some(0) && words.contains("faults proven and healed"), "{words}");
    assert!(words.contains("building the image quay.io/coreos/etcd"), "{words}");

    // A host that is lost ends the run, and is not held against the target.
    let mut command = duress(&["run", "--world", "docker", "--nodes", "1", "--time", "600s", "--faults", "none"]);
    command.args(["--set", "limits.max_latency=1ms", "--out"]).arg(out.path()).env("DOCKER_HOST", &socket);
    let run = std::thread::spawn(move || said(finish(command, BOUND)));
    let history = || fs::read_to_string(out.path().join("paxos-register/latest/history.jsonl")).unwrap_or_default();
    eventually(Duration::from_secs(60), || history().contains("\"main\""), |serves| *serves);
    assert!(docker(&["kill", &docker(&["ps", "--quiet"]).1]).0);
    let (code, words) = run.join().unwrap();
    assert!(code == Some(254) && words.contains("the host of n1 is lost") && !words.contains("INVALID"), "{words}");

    // Whatever becomes of the controller, nothing is left.
    let out = tempfile::tempdir().unwrap();
    let mut command = duress(&["run", "--world", "docker", "--time", "60s", "--out", out.path().to_str().unwrap()]);
    let mut run = command.env("DOCKER_HOST", &socket).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let running = || docker(&["ps", "--quiet"]).1.lines().count();
    eventually(Duration::from_secs(60), running, |containers| *containers > 2);
    run.kill().unwrap();
    run.wait().unwrap();
    eventually(Duration::from_secs(20), || docker(&["ps", "--quiet", "--all"]).1, |left| left.is_empty());
    drop(engine);
}

#[test]
fn virtual_machines_are_hosts_like_others() {
    // Emulated machines work more than they wait: beside other clusters they miss their timeouts.
    let _alone = one_at_a_time();
    if !has(&[("qemu-system-x86_64", "qemu-system-x86"), ("mke2fs", "e2fsprogs"), ("etcd", "etcd-server")]) {
        return;
    }
    holds("vm", &[], &[]);

    // They stand still and lose their power as a whole, and their kernels' clocks are wrong.
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("runs");
    let scenario = folder.path().join("machines.yaml");
    fs::write(&scenario, MACHINES).unwrap();
    let mut command = duress(&["run", scenario.to_str().unwrap(), "--world", "vm", "--out"]);
    command.arg(&out);
    let (code, words) = said(finish(command, BOUND));
    assert!(code == Some(0) && words.contains("4 faults proven and healed"), "{words}");
    let history = fs::read_to_string(out.join("machines/latest/history.jsonl")).unwrap();
    assert!(history.contains("the machine of n1 stands still") && history.contains("n2: its machine is off"));
    assert!(!history.contains("(asked"), "no process has clocks of its own");
    for (world, why) in [("vm", "(clock-freeze) need the clocks of a process"), ("local", "takes `--world vm`")] {
        let command = duress(&["run", scenario.to_str().unwrap(), "--world", world, "--faults", "clock-freeze"]);
        let (code, words) = said(finish(command, BOUND));
        assert!(code == Some(254) && words.contains(why) && !words.contains("kept in"), "{words}");
    }

    // With a disk of the user's, on which the programs are that it runs.
    let folder = tempfile::tempdir().unwrap();
    let (root, disk) = (folder.path().join("root"), folder.path().join("disk"));
    minimal_root(&root, &["etcd"]);
    let made = Command::new("/sbin/mke2fs").args(["-q", "-t", "ext4", "-d"]).arg(&root).arg(&disk).arg("200M").status();
    assert!(made.unwrap().success());
    let out = folder.path().join("runs");
    let mut command = duress(&["run", "examples/systems/etcd.yaml", "--world", "vm", "--time", "10s"]);
    command.args(["--set", "target.nodes=1", "--set", "target.quorum=1", "--faults", "pause", "--out"]).arg(&out);
    // On busy processors a write takes it seconds: with the usual timeout too few are answered for a verdict.
    command.args(["--set", "target.client.timeout=20s"]);
    command.args(["--set", "target.ready.within=4m", "--set"]).arg(format!("hosts.disk={}", disk.display()));
    let (code, words) = said(finish(command, BOUND));
    assert!(code == Some(0), "{words}");
}

/// Keys and settings for a server in this folder, and a client that knows them. It tells its number, so that connections
/// can be broken.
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

#[test]
fn hosts_behind_ssh_are_hosts_like_others() {
    let _others = beside_others();
    if !has(&[("sshd", "openssh-server"), ("ssh", "openssh-client"), ("ssh-keygen", "openssh-client")]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    // Below the ports that the kernel hands out: one of those might be gone before the server has it.
    let mut ports = 30_000 + (std::process::id() % 2_000) as u16..32_768;
    let port = ports.find(|port| std::net::TcpStream::connect(("127.0.0.1", *port)).is_err()).unwrap();
    fs::create_dir(at("tmp")).unwrap();
    prepare_ssh(folder.path(), &format!("Port {port}\nListenAddress 127.0.0.1\nSetEnv TMPDIR={}", at("tmp")));
    // Only root has that folder, and only root's server wants it.
    let _ = fs::create_dir("/run/sshd");
    let sshd = if Path::new("/usr/sbin/sshd").exists() { "/usr/sbin/sshd" } else { "sshd" };
    let _server = server(Command::new(sshd).args(["-D", "-e", "-f", &at("settings")]), Path::new(&at("log")));
    eventually(Duration::from_secs(20), || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok(), |up| *up);
    let hosts = format!("hosts.ssh=['127.0.0.1:{port}']");
    fs::write(at("hosts"), format!("# The only one.\n127.0.0.1:{port}\n")).unwrap();
    holds("ssh", &[("DURESS_SSH", &at("client")), ("DURESS_HOSTS", &format!("@{}", at("hosts")))], &[]);
    let left = || fs::read_dir(at("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    eventually(Duration::from_secs(20), left, Vec::is_empty);

    // This program stays if it is asked to, and is not run from what somebody has put in its place.
    let keeping = || {
        let mut command = duress(&["run", "--world", "ssh", "--nodes", "1", "--time", "1s", "--faults", "none"]);
        command.args(["--set", &hosts, "--set", "hosts.keep_agent=true", "--out", &at("kept")]);
        command.env("DURESS_SSH", at("client"));
        said(finish(command, BOUND))
    };
    assert_eq!(keeping().0, Some(0));
    let kept = eventually(Duration::from_secs(20), left, |left| left.len() == 1).remove(0);
    fs::rename(&kept, at("foreign")).unwrap();
    std::os::unix::fs::symlink(at("foreign"), &kept).unwrap();
    let (code, words) = keeping();
    assert!(code == Some(254) && words.contains("is no folder of this user"), "{words}");

    // A connection that breaks is made again, and nobody is the worse for it.
    fs::remove_file(at("numbers")).unwrap();
    let args = ["run", "--world", "ssh", "--target", "paxos", "--nodes", "3", "--time", "8s", "--faults", "pause"];
    let mut command = duress(&args);
    command.args(["--set", &hosts, "--out", &at("runs")]).env("DURESS_SSH", at("client"));
    let run = std::thread::spawn(move || said(finish(command, BOUND)));
    let log = folder.path().join("runs/paxos-register/latest/duress.log");
    let logged = |what: &str| fs::read_to_string(&log).is_ok_and(|log| log.contains(what));
    eventually(BOUND, || logged("wall clock of n3") || run.is_finished(), |up| *up);
    assert!(!run.is_finished(), "it ended too soon: {:?}", run.join());
    std::thread::sleep(Duration::from_secs(2));
    let numbers = fs::read_to_string(at("numbers")).unwrap();
    kill(numbers.lines().next().unwrap().parse().unwrap(), Signal::SIGTERM);
    let (code, words) = run.join().unwrap();
    assert!(code == Some(0) && words.contains("was gone for"), "{words}");
}

#[test]
fn hosts_can_stay_on_their_own_network() {
    let _others = beside_others();
    let programs =
        [("sshd", "openssh-server"), ("ssh-keygen", "openssh-client"), ("nft", "nftables"), ("ip", "iproute2")];
    if !has(&programs) {
        return;
    }
    if !nix::unistd::geteuid().is_root() {
        eprintln!("SKIPPED: only root can filter packets");
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    fs::create_dir(at("tmp")).unwrap();
    prepare_ssh(folder.path(), &format!("Port 22\nSetEnv TMPDIR={}", at("tmp")));
    let lan = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cluster/lan.sh");
    let mut namespaces = Command::new("unshare");
    namespaces.args(["--net", "--mount-proc", "--pid", "--fork", "--kill-child", "sh"]).arg(lan).args(["3", &at("")]);
    let lan = start(namespaces.stdin(Stdio::null()).stderr(fs::File::create(at("log")).unwrap()));
    let inside = || fs::read_to_string(format!("/proc/{0}/task/{0}/children", lan.0.id())).unwrap().trim().to_owned();
    let inside = eventually(Duration::from_secs(10), inside, |child| !child.is_empty());
    // What is said from beside the hosts, and by the first of them.
    let beside = |program: &str, args: &[&str]| {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &inside, program]).args(args).env("DURESS_SSH", at("client"));
        command.current_dir(folder.path());
        command
    };
    let first = |words: &str| said(beside(&at("client"), &["198.51.100.1", words]).output().unwrap());
    eventually(Duration::from_secs(20), || first("true"), |(code, _)| *code == Some(0));

    let scenario = "{target: {kind: paxos, nodes: 3}, time: 4s, limits: {min_ok: 1}, faults: [{at: 1s, lasts: 2s, \
                    partition: {links: [[n1, n2], [c1, n1]], one_way: true}}, {at: 1500ms, lasts: 1s, loss: {grudge: halves, \
                    share: 30%}}], hosts: {ssh: [198.51.100.1, 198.51.100.2, 198.51.100.3], network: host}}";
    fs::write(at("lan.yaml"), scenario).unwrap();
    let duress = |args: &[&str]| {
        beside(env!("CARGO_BIN_EXE_duress"), &[&["run", "lan.yaml", "--world", "ssh", "--seed", "1"], args].concat())
    };
    let (code, words) = said(finish(duress(&[]), BOUND));
    assert!(code == Some(0) && words.contains("2 faults proven and healed"), "{code:?} {words}");
    // One that does nothing is found out.
    // The probes are repeated for seconds before they contradict a fault, so this one has to last.
    let long = "faults=[{at: 0s, lasts: 15s, partition: {links: [[n1, n2]]}}]";
    let mut idle = duress(&["--time", "16s", "--set", long]);
    idle.env("DURESS_TEST_SABOTAGE", "partition");
    let (code, words) = said(finish(idle, BOUND));
    assert!(code == Some(2) && words.contains("carries frames though it is cut"), "{code:?} {words}");
    for (args, why) in [
        (["--faults", "partition,delay"], "faults of frames (delay) need a network of Duress's own"),
        (["--nodes", "5"], "5 nodes with `network: host` need 5 hosts, and 3 are named"),
        (["--set", "clients=2"], "add `clients: 1`"),
    ] {
        let (code, words) = said(finish(duress(&args), BOUND));
        assert!(code == Some(254) && words.contains(why) && !words.contains("kept in"), "{code:?} {words}");
    }

    // Nothing is left of a cut whose controller is killed.
    let tables = || first("PATH=$PATH:/usr/sbin nft list tables").1;
    assert_eq!(tables(), "");
    // It stands for as long as anybody may need to log in and look.
    let cut = "faults=[{at: 0s, lasts: 55s, partition: {links: [[n1, n2], [c1, n1]]}}]";
    let log = fs::File::create(at("said")).unwrap();
    let mut run = start(duress(&["--time", "60s", "--set", cut]).stdout(log.try_clone().unwrap()).stderr(log));
    let look = || (tables(), run.0.try_wait().unwrap());
    let (seen, ended) =
        eventually(BOUND, look, |(tables, ended)| tables.contains("inet duress-run-") || ended.is_some());
    assert_eq!(ended, None, "{seen}{}", fs::read_to_string(at("said")).unwrap());
    run.0.kill().unwrap();
    run.0.wait().unwrap();
    eventually(Duration::from_secs(20), tables, String::is_empty);
    let left = || fs::read_dir(at("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    eventually(Duration::from_secs(60), left, Vec::is_empty);
}
