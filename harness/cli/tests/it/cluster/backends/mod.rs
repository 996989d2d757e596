//! Checks that every remote backend must pass. `exclusive::qemu` has the test with several virtual machines.

mod checkouts;
mod compose;
mod compose_oracle;
mod docker;
mod images;
mod pull_policy;
mod qemu;
mod ssh;

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::support::{Workspace, kill, minimal_root, transcript};

/// One fault of each family, on a timeline of 16 steps. An emulated machine can take half a second per operation, so the
/// timeouts are long and the load is low. The power loss comes last, because booting is slow.
fn each_family(step: Duration) -> String {
    let [one, two, four, six, twelve, end] = [1, 2, 4, 6, 12, 16].map(|steps| (step * steps).as_millis());
    format!(
        "
target: {{kind: paxos, nodes: 3, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}}
workload: {{kind: register, concurrency: 2, rate: 100}}
duration: {end}ms
seed: 3
faults:
  - {{at: {one}ms, duration: {two}ms, partition: {{links: [[n1, n2]]}}}}
  - {{at: {one}ms, duration: {two}ms, clock-jump: {{hosts: n3, by: 1m}}}}
  - {{at: {four}ms, duration: {one}ms, suspend: n1}}
  - {{at: {six}ms, duration: {one}ms, new-address: n3}}
  - {{at: {twelve}ms, duration: {two}ms, power-loss: n2}}
"
    )
}

/// A step of [`each_family`] on hosts that are not emulated.
const NATIVE_STEP: Duration = Duration::from_millis(500);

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

/// A backend, the variables that point to its servers, and a directory to run in.
pub(super) struct Remote {
    name: &'static str,
    variables: Vec<(&'static str, String)>,
    workspace: Workspace,
}

impl Remote {
    pub(super) fn new(name: &'static str, variables: &[(&'static str, String)]) -> Remote {
        Remote { name, variables: variables.to_vec(), workspace: Workspace::with_examples() }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.workspace.command(&format!("{line} -v --backend {}", self.name));
        command.envs(self.variables.iter().cloned());
        command
    }

    /// Runs a command that must exit with `code` and print `text`, and returns its output.
    #[track_caller]
    fn expect(&self, line: &str, code: i32, text: &str) -> String {
        let (actual, output) = transcript(self.command(line));
        assert!(actual == Some(code) && output.contains(text), "{line}: {actual:?} {output}");
        output
    }

    /// A safe cluster survives a verified fault of each family.
    pub(super) fn check_each_family(&self, step: Duration, options: &str) {
        self.workspace.write("families.yaml", &each_family(step));
        self.expect(&format!("run families.yaml {options}"), 0, "5 faults verified and healed");
    }

    /// Faults whose injectors do nothing are not verified.
    fn check_faults_without_effect(&self) {
        let faults = "[{at: 0s, duration: 1s, partition: {links: [[c1, n1]]}}, {at: 0s, duration: 1s, pause: n1}, \
            {at: 0s, duration: 1s, clock-jump: {hosts: n1, by: 1s}}, {at: 0s, duration: 1s, read-only-disk: n1}]";
        let mut command =
            self.command(&format!("run --target paxos --nodes 1 --duration 3s --rate 50 --set 'faults={faults}'"));
        command.env("DURESS_TEST_SABOTAGE", "partition,pause,clock-jump,read-only-disk");
        let (code, output) = transcript(command);
        let supported = format!("Backend {}: supports all faults of this scenario (partition, ", self.name);
        assert!(output.starts_with(&supported), "{output}");
        assert!(code == Some(2) && output.contains("4 of 4 faults not verified"), "{code:?} {output}");
    }
}
