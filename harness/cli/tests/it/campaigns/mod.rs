//! Campaigns on the real engines. Each test starts its own servers, in a network namespace that has only loopback, and
//! gives the clients a configuration file that it wrote.

mod kubernetes;
mod slurm;

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use crate::support::{Running, Workspace, binary_path, finish, printed, start};

/// A path component that a shell, sbatch or the kubelet would alter if it were not quoted.
const AWKWARD: &str = "it's_$(JOB_COMPLETION_INDEX)_$$_%a_`id`";

/// Moves this thread, and all processes that it starts, into a new network namespace.
fn isolate_network() {
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
    // getaddrinfo(3) with AI_ADDRCONFIG finds no IPv4 address if 127.0.0.1 is the only one.
    for arguments in ["link set lo up", "address add 10.99.0.1/32 dev lo"] {
        succeed(program("ip").args(arguments.split(' ')));
    }
}

/// A command that also finds programs in the directories for daemons.
fn program(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap())).stdin(Stdio::null());
    command
}

/// The standard output of a command that must succeed.
#[track_caller]
fn succeed(command: &mut Command) -> String {
    let output = finish(std::mem::replace(command, Command::new("true")));
    assert!(output.status.success(), "{}", printed(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Starts a server in its own PID namespace, so that all of its processes end with it. It logs to `NAME.log`.
fn server(workspace: &Workspace, name: &str, command_line: &str) -> Running {
    let log = File::create(workspace.path(&format!("{name}.log"))).unwrap();
    let mut command = program("setpriv");
    command.args("--pdeathsig KILL unshare --pid --fork --kill-child --mount-proc".split(' '));
    // The shell is the init process. slurmd reaps no orphans, and would wait for a cancelled task's zombies.
    command.args(["sh", "-c", "\"$@\"; exit", "init"]);
    command.args(command_line.split_whitespace()).current_dir(workspace.path(""));
    start(command.env("SLURM_CONF", workspace.path("slurm.conf")).stdout(log.try_clone().unwrap()).stderr(log))
}

/// Writes a script for `--program` that runs the shell code `body`, and returns its path. In that code, `$shard` is the
/// shard's name and `$duress` the binary. Each attempt adds the shard's name to the file `attempts`.
fn wrapper(workspace: &Workspace, body: &str) -> String {
    let binary = binary_path();
    let text = format!("#!/bin/sh\nduress='{binary}'\nfor shard; do :; done\necho \"$shard\" >>attempts\n{body}\n");
    workspace.write("wrapper", &text);
    std::fs::set_permissions(workspace.path("wrapper"), Permissions::from_mode(0o755)).unwrap();
    workspace.path("wrapper").display().to_string()
}

fn attempts(workspace: &Workspace, shard: &str) -> usize {
    workspace.read("attempts").lines().filter(|line| *line == shard).count()
}

#[test]
fn mistakes_are_refused_before_anything_is_submitted() {
    let workspace = Workspace::new();
    // Without a PATH, no client can reach an engine.
    let run = |line: &str| {
        let mut command = workspace.command(&format!("campaign {line}"));
        command.env("PATH", workspace.path("none"));
        finish(command)
    };
    for (line, message) in [
        ("-- hunt --target paxos", "add --engine"),
        ("--engine slurm -- run", "unrecognized subcommand"),
        ("--engine slurm -- hunt --no-such-flag", "--no-such-flag"),
        ("--engine slurm -- hunt none.yaml", "cannot read none.yaml"),
        ("--engine slurm -- hunt --target paxos --also nothing", "unknown fault"),
        ("--engine slurm -- hunt --target paxos --runs 1", "fewer than the 2 shards"),
        ("--engine slurm -- hunt --junit=a.xml", "remove --junit"),
        ("--engine slurm -- validate --target paxos", "add --matrix"),
        ("--engine slurm -- suite s.yaml", "s.yaml"),
        ("--engine slurm --image x -- hunt --target paxos", "--image applies only"),
        ("--engine slurm --sbatch-option --array=1 -- hunt --target paxos", "controls --array"),
        ("--engine kubernetes -- hunt --target paxos", "needs --image"),
        ("--engine kubernetes --image x -- hunt s.yaml", "outside the shared volume"),
    ] {
        let output = run(&format!("submit c --shards 2 {line}"));
        assert!(
            output.status.code() == Some(255) && printed(&output).contains(message),
            "{line}: {}",
            printed(&output)
        );
    }
    let script = printed(&run("submit c --shards 2 --engine slurm --dry-run --memory 1GiB -- hunt --target paxos"));
    assert!(script.starts_with("#!/bin/sh\n") && script.contains("\n#SBATCH --mem=1024M\n"), "{script}");
    workspace.write("suite.yaml", "runs: [{scenario: s.yaml}]");
    for (rest, warns) in [
        ("-- hunt s.yaml", false),
        ("-- hunt s.yaml --backend local", true),
        ("-- suite suite.yaml", true),
        ("--privileged -- suite suite.yaml", false),
    ] {
        let line = format!("submit c --shards 2 --engine kubernetes --image x --volume-path . --dry-run {rest}");
        let output = run(&line);
        assert_eq!((output.status.code(), printed(&output).contains("add --privileged")), (Some(0), warns), "{rest}");
    }
    assert!(!workspace.path("c").exists());

    assert_eq!(run("submit c --shards 2 --engine slurm -- hunt --target paxos").status.code(), Some(254));
    assert_eq!(run("collect c").status.code(), Some(2));
    assert_eq!(run("status c --engine kubernetes").status.code(), Some(255));
    workspace.write("c/campaign.json", &workspace.read("c/campaign.json").replace("\"duress-", "\"other,duress-"));
    assert!(printed(&run("cancel c")).contains("campaign.json: job: expected"));
}
