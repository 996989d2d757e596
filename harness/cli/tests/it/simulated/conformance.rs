//! The checks in `programs/conformance` print the same on Linux and in the simulator.

use std::collections::BTreeMap;
use std::fs;

use duress_testkit::requires;

use super::runtimes::tool;
use crate::support::{Workspace, finish, printed, root};

/// A copy of the suite, and the settings that select its checks.
struct Suite {
    workspace: Workspace,
    settings: Vec<String>,
}

impl Suite {
    fn new(checks: &str) -> Suite {
        let workspace = Workspace::new();
        for entry in fs::read_dir(root().join("harness/cli/tests/programs/conformance")).unwrap().map(Result::unwrap) {
            if entry.path().is_file() {
                fs::copy(entry.path(), workspace.path("").join(entry.file_name())).unwrap();
            }
        }
        tool(&workspace, "cc", &["-static", "-pthread", "-O1", "static.c", "-o", "static"]);
        // `python3` may be a version manager's shell script, which is slow to simulate.
        let python = tool(&workspace, "python3", &["-c", "import sys; print(sys.executable)"]);
        let settings =
            vec![format!("target.environment.PYTHON={}", python.trim()), format!("target.environment.CHECKS={checks}")];
        Suite { workspace, settings }
    }

    /// Returns the node's log, and the command's output if the run or the runner did not end normally.
    fn run(&self, backend: &str) -> (String, Option<String>) {
        let mut command =
            self.workspace.command(&format!("run scenario.yaml --backend {backend} --seed 1 --no-report"));
        command.args(self.settings.iter().flat_map(|setting| ["--set", setting]));
        let output = finish(command);
        let log = self.workspace.read("duress-runs/scenario/latest/nodes/n1/log");
        // An isolated run replaces one that a bug in the shim has aborted, and would hide that bug.
        let was_replaced = printed(&output).contains("repetition in isolation");
        let complete = output.status.success() && log.contains("all checks ran") && !was_replaced;
        (log, (!complete).then(|| printed(&output)))
    }

    /// Reports every check that differs, and returns the simulated log.
    fn assert_conforms(&self) -> String {
        let (native, failure) = self.run("local");
        assert!(failure.is_none(), "{}\n{native}", failure.unwrap_or_default());
        let (simulated, failure) = self.run("sim");
        let expected = checks(&native);
        let actual = checks(&simulated);
        assert!(!expected.is_empty(), "{native}");
        let mut problems = Vec::new();
        for (name, linux) in expected {
            if linux.contains("FAILED") || linux.contains("NEXT ROUND") {
                problems.push(format!("{name} is unreliable on Linux\n  linux {linux}"));
            } else if let Some(sim) = actual.get(name).filter(|sim| **sim != linux) {
                problems.push(format!("{name}\n  linux {linux}\n  sim   {sim}"));
            } else if !actual.contains_key(name) {
                problems.push(format!("{name} was not reached"));
            }
        }
        problems.extend(failure);
        assert!(problems.is_empty(), "{}", problems.join("\n"));
        simulated
    }
}

/// The observed values of each check, by name.
fn checks(log: &str) -> BTreeMap<&str, &str> {
    log.lines().filter_map(|line| line.strip_prefix("check ")?.split_once(' ')).collect()
}

#[requires("userns", "redis-server", "python3", "cc")]
#[test]
fn descriptors_and_readiness() {
    Suite::new("descriptors pipes events epoll polling").assert_conforms();
}

#[requires("userns", "redis-server", "python3", "cc")]
#[test]
fn sockets() {
    Suite::new("unix tcp udp interfaces ipv6").assert_conforms();
}

#[requires("userns", "redis-server", "python3", "cc")]
#[test]
fn processes_and_files() {
    Suite::new("threads signals timing static files shortcuts").assert_conforms();
}

/// A disk fault puts the node's directory on FUSE, whose server runs inside the simulation.
#[requires("userns", "fuse", "redis-server", "python3", "cc")]
#[test]
fn blocking_calls_on_a_faulty_disk_conform_and_repeat() {
    let mut suite = Suite::new(
        "files.mappings files.locks pipes.fifo_open pipes.splice_files pipes.sendfile_waits_for_space unix.backlog",
    );
    suite.settings.push("faults=[{at: 200ms, duration: 400ms, slow-disk: {hosts: n1, by: 1ms}}]".to_owned());
    assert_eq!(suite.assert_conforms(), suite.run("sim").0);
}

/// The kernel caches the disk's names and attributes, and the shim opens its files. A replay is isolated, and is valid
/// only with the same trace hash.
#[requires("userns", "fuse", "redis-server", "python3", "cc")]
#[test]
fn lookups_on_a_faulty_disk_conform_and_repeat_in_isolation() {
    let mut suite = Suite::new(
        "shortcuts.lookups shortcuts.opens_for_writing shortcuts.opens_of_a_named_pipe shortcuts.opens_of_the_log \
         files.offsets files.directory_entries files.timestamps",
    );
    suite.settings.push("faults=[{at: 200ms, duration: 400ms, slow-disk: {hosts: n1, by: 1ms}}]".to_owned());
    suite.assert_conforms();
    suite.workspace.json("replay duress-runs/scenario/latest --allow-programs", 0);
}
