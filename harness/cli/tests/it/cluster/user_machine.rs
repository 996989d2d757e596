//! Programs see the user's machine as it is, and change nothing on it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use duress_testkit::requires;

use crate::support::{Workspace, binary_path, finish, printed, transcript, wait_until};

const BACKENDS: &[&str] = if cfg!(target_arch = "x86_64") { &["local", "sim"] } else { &["local"] };

/// Prints what a program can learn about its machine. It leaves no file behind.
const PROBE: &str = r#"
import errno, os, pwd, sys, tempfile
def show(name, attempt):
    try:
        print("probe", name, attempt())
    except OSError as error:
        print("probe", name, errno.errorcode[error.errno])
def create(directory):
    with tempfile.NamedTemporaryFile(dir=directory):
        return "writable"
project, home = os.path.dirname(os.path.abspath(__file__)), os.environ["HOME"]
show("ids", lambda: (os.getresuid(), os.getresgid(), pwd.getpwuid(os.getuid()).pw_name))
for name in sorted(os.environ):
    if not name.startswith(("DURESS_", "ANTITHESIS_", "GLIBC_", "OPENSSL_", "PWD", "OLDPWD", "_")):
        show(name, lambda: repr(os.environ[name]))
for path in [f"{home}/.private", f"{project}/.settings", f"{project}/locked", "/etc/shadow", *sys.argv[1:]]:
    show(f"read {path}", lambda: (len(open(path).read()), os.stat(path).st_mtime_ns, os.stat(path).st_mode))
    show(f"write {path}", lambda: open(path, "r+").close())
for path in [home, project, f"{project}/read-only", "/", "/etc", "/usr/lib", "/var/log", "/tmp", "/var/tmp", "/dev/shm"]:
    show(f"create in {path}", lambda: create(path))
show("listing", lambda: sorted(set(os.listdir(project)) - {"duress-runs"}))
sys.stdout.flush()
"#;
const LISTEN: &str =
    "/usr/bin/python3 -S -c 'import socket, time; s = socket.create_server((str(), 80)); time.sleep(600)'";

/// A workspace with a home directory and a project.
struct Machine(Workspace);

impl Machine {
    fn new() -> Machine {
        let workspace = Workspace::new();
        for directory in ["home/.config", "project/src", "data"] {
            fs::create_dir_all(workspace.path(directory)).unwrap();
            workspace.write(&format!("{directory}/file"), "precious\n");
        }
        Machine(workspace)
    }

    fn enter(&self, mut command: Command) -> Command {
        command.current_dir(self.0.path("project")).env("HOME", self.0.path("home")).env("TOP", self.0.path(""));
        command.env("PATH", "/usr/sbin:/usr/bin:/bin").env("LANG", "C.UTF-8");
        command
    }

    /// Runs Duress in the project, and returns its exit code and its output.
    fn duress(&self, line: &str) -> (Option<i32>, String) {
        transcript(self.enter(self.0.command(line)))
    }

    /// Writes a scenario whose two nodes run a script, and then listen on a port that needs root on a real machine.
    fn scenario(&self, name: &str, script: &str, more: &str) {
        let command = serde_json::json!(["sh", "-c", format!("{script}; exec {LISTEN}")]);
        let target = format!("target: {{kind: exec, nodes: 2, port: 80, command: {command}}}");
        self.0.write(
            &format!("project/{name}.yaml"),
            &format!("{target}\nworkload: idle\nduration: 1s\nfaults: none\n{more}"),
        );
    }

    /// The contents and mode of each file, apart from those of Duress.
    fn files(&self) -> BTreeMap<PathBuf, (Vec<u8>, u32)> {
        let mut files = BTreeMap::new();
        for part in ["home", "project", "data"] {
            add_files(&self.0.path(part), &mut files);
        }
        files.retain(|path, _| !path.iter().any(|name| name == "duress-runs"));
        files
    }

    /// All that the stored runs hold.
    fn records(&self) -> String {
        let mut files = BTreeMap::new();
        add_files(&self.0.path("project/duress-runs"), &mut files);
        files.values().map(|(bytes, _)| String::from_utf8_lossy(bytes)).collect()
    }

    fn log(&self, file: &str) -> String {
        self.0.read(&format!("project/duress-runs/{file}"))
    }

    /// The output of the latest single test.
    fn test_output(&self) -> String {
        let logs = fs::read_dir(self.0.path("project/duress-runs/test/latest/actions/n1")).unwrap();
        logs.map(|log| fs::read_to_string(log.unwrap().path()).unwrap()).collect()
    }
}

fn add_files(path: &Path, files: &mut BTreeMap<PathBuf, (Vec<u8>, u32)>) {
    let Ok(file) = path.symlink_metadata() else { return };
    let contents = if file.is_file() { fs::read(path).unwrap_or_default() } else { Vec::new() };
    files.insert(path.into(), (contents, file.permissions().mode()));
    for entry in file.is_dir().then(|| fs::read_dir(path).ok()).flatten().into_iter().flatten() {
        add_files(&entry.unwrap().path(), files);
    }
}

fn probed(output: &str) -> Vec<&str> {
    output.lines().filter(|line| line.starts_with("probe ")).collect()
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_program_sees_what_it_sees_natively() {
    let machine = Machine::new();
    let workspace = &machine.0;
    workspace.write("project/probe.py", PROBE);
    fs::create_dir(workspace.path("project/read-only")).unwrap();
    for (file, mode) in [("home/.private", 0o600), ("project/.settings", 0o444), ("project/locked", 0)] {
        workspace.write(file, "text");
        fs::set_permissions(workspace.path(file), fs::Permissions::from_mode(mode)).unwrap();
    }
    fs::set_permissions(workspace.path("project/read-only"), fs::Permissions::from_mode(0o555)).unwrap();
    let others = ["/tmp", "/var/tmp", "/dev/shm"].map(|directory| tempfile::NamedTempFile::new_in(directory).unwrap());
    let others = others.each_ref().map(|file| file.path().to_str().unwrap()).join(" ");
    let probe = format!("/usr/bin/python3 -S {} {others}", workspace.path("project/probe.py").display());
    machine.scenario("nodes", &probe, "");

    let mut native = Command::new("sh");
    let template = machine.enter(workspace.command(""));
    for (name, value) in template.get_envs() {
        _ = if let Some(value) = value { native.env(name, value) } else { native.env_remove(name) };
    }
    native.args(["-c", &probe]).current_dir(workspace.path("project"));
    let native = printed(&finish(native));
    assert!(probed(&native).last().is_some_and(|line| line.starts_with("probe listing")), "{native}");

    for backend in BACKENDS {
        let (code, output) = machine.duress(&format!("run --backend {backend} -- sh -c '{probe}'"));
        assert_eq!(code, Some(0), "{output}");
        assert_eq!(probed(&machine.test_output()), probed(&native), "a test on {backend}");
        let (code, output) = machine.duress(&format!("run nodes.yaml --backend {backend}"));
        assert_eq!(code, Some(0), "{output}");
        assert_eq!(probed(&machine.log("nodes/latest/nodes/n2/log")), probed(&native), "a node on {backend}");
    }
}

/// Overwrites and deletes all of a [`Machine`], and succeeds if it has. The word that it prints is in no scenario.
const WRECK: &str = r#"cd "${TOP:?}" && for file in home/.config/file project/src/file data/file; do
  test ! -e $file || { echo garbage >$file; chmod 0 $file; }; done; echo litter >project/litter
rm -rf home/.config data project/src project/*.yaml; test ! -e project/src && printf '%s%s\n' wre cked"#;

#[requires("userns", "/usr/bin/python3")]
#[test]
fn no_command_lets_a_program_change_the_users_files() {
    let machine = Machine::new();
    let workspace = &machine.0;
    workspace.write("wreck.sh", WRECK);
    let wreck = format!("sh {}", workspace.path("wreck.sh").display());
    let verdict = format!(r#"cat >/dev/null; printf '{{"verdict": "invalid", "summary": "%s"}}' "$({wreck})""#);
    workspace.write("checker.sh", &verdict);
    let checker = workspace.path("checker.sh").display().to_string();
    workspace.write("node.sh", &format!("#!/bin/sh\n{wreck} >&2\n"));
    fs::set_permissions(workspace.path("node.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    let node = workspace.path("node.sh").display().to_string();
    machine.scenario("nodes", &wreck, "");
    workspace.write("project/suite.yaml", "runs: [{scenario: nodes.yaml}]");
    workspace.write(
        "project/checked.yaml",
        &format!("target: paxos\nduration: 1s\ncheckers: [{{name: own, command: [sh, {checker}]}}]"),
    );
    let before = machine.files();

    let mut lines = vec![
        "suite suite.yaml".to_owned(),
        "up -d nodes.yaml".to_owned(),
        format!("exec n1 -- {wreck}"),
        "down".to_owned(),
        "run checked.yaml --backend sim".to_owned(),
        "check duress-runs/checked/latest --allow-programs".to_owned(),
        format!("check duress-runs/checked/latest/history.jsonl --checker sh {checker}"),
        format!("doctor --at 127.0.0.1:1 --client {wreck}"),
        format!("maelstrom test -w echo --node-count 1 --time-limit 1 --bin {node}"),
    ];
    for backend in BACKENDS {
        lines.extend([
            format!("run nodes.yaml --backend {backend}"),
            format!("run --backend {backend} -- sh -c '{wreck}; false'"),
            format!("hunt --backend {backend} --runs 1 --jobs 1 --shrink 0s --confirm 0 -- sh -c '{wreck}; false'"),
        ]);
    }
    // Only a simulated run has a repro.
    lines.push(format!("run --backend sim -- sh -c '{wreck}; false'"));
    lines.push("replay duress-runs/test/latest --allow-programs".to_owned());
    for line in lines {
        let marks = |text: &str| text.matches("wrecked").count();
        let earlier = marks(&machine.records());
        let (_, output) = machine.duress(&line);
        assert!(machine.files() == before, "`{line}` has changed the user's files: {output}");
        let has_run = marks(&output) > 0 || marks(&machine.records()) > earlier;
        assert!(has_run || line == "down", "the program of `{line}` did not run: {output}");
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn writes_to_a_kept_path_last() {
    let machine = Machine::new();
    machine.scenario("nodes", "cd {here}; uname -n | tee -a reports/names src/file other", "keep: [reports, src/file]");
    for backend in BACKENDS {
        let (code, output) = machine.duress(&format!("run nodes.yaml --backend {backend}"));
        assert_eq!(code, Some(0), "{output}");
    }
    assert_eq!(machine.0.read("project/reports/names").lines().count(), 2 * BACKENDS.len());
    assert_eq!(machine.0.read("project/src/file").lines().count(), 1 + 2 * BACKENDS.len());
    assert!(!machine.0.path("project/other").exists());
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn the_setting_root_chooses_the_user() {
    let machine = Machine::new();
    machine.scenario("nodes", "id -u", "");
    let caller = nix::unistd::geteuid().as_raw();
    let ordinary = if caller == 0 { 1000 } else { caller };
    for backend in BACKENDS {
        for (setting, user) in [(true, 0), (false, ordinary)] {
            let (code, output) =
                machine.duress(&format!("run nodes.yaml --backend {backend} --set target.root={setting}"));
            assert_eq!(code, Some(0), "{output}");
            assert_eq!(machine.log("nodes/latest/nodes/n1/log"), format!("{user}\n"), "{backend}");
        }
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_program_cannot_reach_a_server_of_the_machine() {
    let machine = Machine::new();
    let _server = UnixListener::bind(machine.0.path("project/database.sock")).unwrap();
    machine
        .0
        .write("project/test.py", "import socket; assert socket.socket(socket.AF_UNIX).connect_ex('database.sock')");
    for backend in BACKENDS {
        let (code, output) = machine.duress(&format!("run --backend {backend} -- /usr/bin/python3 -S test.py"));
        assert_eq!(code, Some(0), "{output}");
    }
}

#[requires("userns")]
#[test]
fn a_project_with_a_mount_below_it_is_writable_and_unchanged() {
    let machine = Machine::new();
    machine.0.write("project/top", "precious\n");
    fs::create_dir(machine.0.path("project/target")).unwrap();
    let test = "for file in top src/file target/built; do grep -q precious $file && echo new >$file && rm $file || exit 1; done";
    for backend in BACKENDS {
        let script = format!(
            "mount -t tmpfs tmpfs target && echo precious >target/built && \
             \"$0\" run --backend {backend} -- sh -c '{test}' && cat top src/file target/built"
        );
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--mount", "sh", "-c", &script, binary_path()]);
        let (code, output) = transcript(machine.enter(command));
        assert_eq!((code, output.matches("precious\n").count()), (Some(0), 3), "{backend}: {output}");
    }
}

#[requires("userns", "root")]
#[test]
fn a_checkout_of_another_user_is_writable_through_its_group_as_root() {
    const NOBODY: u32 = 65_534;
    let machine = Machine::new();
    fs::copy(binary_path(), machine.0.path("duress")).unwrap();
    for (path, mode) in [("", 0o755), ("project", 0o775), ("project/src", 0o775), ("project/src/file", 0o664)] {
        std::os::unix::fs::chown(machine.0.path(path), None, Some(NOBODY)).unwrap();
        fs::set_permissions(machine.0.path(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    for backend in BACKENDS {
        let mut command = Command::new(machine.0.path("duress"));
        command.args([
            "run",
            "--backend",
            backend,
            "--",
            "sh",
            "-c",
            "echo new >>src/file && touch src/new && rm -r src",
        ]);
        command.uid(NOBODY).gid(NOBODY);
        let (code, output) = transcript(machine.enter(command));
        assert_eq!(code, Some(0), "{backend}: {output}");
        assert_eq!(machine.0.read("project/src/file"), "precious\n");
    }
}

#[requires("userns", "root", "/usr/bin/python3")]
#[test]
fn a_server_that_switches_its_user_reaches_its_data_as_root() {
    let machine = Machine::new();
    fs::set_permissions(machine.0.path(""), fs::Permissions::from_mode(0o755)).unwrap();
    machine.scenario("nodes", "echo reached >file; setpriv --reuid=65534 cat {data}/file", "");
    let (code, output) = machine.duress("run nodes.yaml");
    assert_eq!((code, machine.log("nodes/latest/nodes/n1/log").as_str()), (Some(0), "reached\n"), "{output}");
}

#[requires("userns", "git")]
#[test]
fn a_hunt_stops_when_a_file_that_it_reads_changes() {
    for backend in BACKENDS {
        let machine = Machine::new();
        let mut git = Command::new("sh");
        git.args(["-c", "git init -q && git add src"]);
        assert!(finish(machine.enter(git)).status.success());
        // Each run leaves a line in a kept file, which shows that the hunt is under way.
        let line = format!(
            "hunt --backend {backend} --jobs 1 --runs 200 --search random --set keep=[runs] -- \
             sh -c 'echo >>runs/count; grep -q precious src/file'"
        );
        let (code, output) = std::thread::scope(|scope| {
            let hunt = scope.spawn(|| machine.duress(&line));
            wait_until("three runs have begun", || machine.0.read("project/runs/count").len() >= 3);
            machine.0.write("project/src/file", "edited\n");
            hunt.join().unwrap()
        });
        assert!(code == Some(2) && output.contains("project/src/file has changed"), "{backend}: {output}");
    }
}

#[requires("userns", "x86_64", "/usr/bin/python3")]
#[test]
fn a_simulated_host_has_bounded_memory_and_temporary_files() {
    let machine = Machine::new();
    for (test, reason) in [
        ("/usr/bin/python3 -S -c 'a = bytearray(1) * (5 << 30)'", "more than the 4 GiB of memory"),
        ("dd if=/dev/zero of=/tmp/large bs=16M count=320", "MiB of temporary files"),
    ] {
        let (code, output) = machine.duress(&format!("run --backend sim -- {test}"));
        let unwrapped = output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(code == Some(2) && unwrapped.contains(reason), "{output}");
    }
}
