//! The argument of `replay --gdb`, and the command that connects to the run.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use duress_engine::Failure;
use duress_engine::program_sim::{GDB_SOCKET, GdbTarget, SimulationOptions};
use duress_engine::real::Batch;
use duress_engine::replay::programs::ProgramRepro;
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use crate::console;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Parses `NODE` or `NODE:PID`. An empty text is the first node.
pub(super) fn target(text: &str, scenario: &Scenario) -> Result<GdbTarget, Failure> {
    let nodes = scenario.node_names();
    let text = if text.is_empty() { &nodes[0] } else { text };
    let refusal = |reason: &str| Failure::Usage(format!("--gdb {text}: {reason}"));
    let (node, pid) = text.split_once(':').map_or((text, None), |(node, pid)| (node, Some(pid)));
    if !nodes.iter().any(|name| name == node) {
        return Err(refusal(&format!("no such node; the nodes are {}", nodes.join(", "))));
    }
    let pid = pid.map(str::parse).transpose().map_err(|_| refusal("expected NODE or NODE:PID, as in n1:42"))?;
    Ok(GdbTarget { node: node.into(), pid })
}

/// Warns if gdb would not see the recorded run. Only a run up to the same time shows which files the programs use.
pub(super) fn warn_of_differences(
    repro: &ProgramRepro,
    batch: &Batch<'_>,
    until_ns: Option<u64>,
) -> Result<(), Failure> {
    // No node has this name, so none gets a core dump.
    let options = SimulationOptions { until_ns, core: Some(String::new()), ..SimulationOptions::default() };
    let trial = repro.replay(batch, 1, &options, &|_, _, _| {})?;
    trial.directory.discard();
    let differences = trial.fingerprint.differences(&repro.recorded, false);
    if !differences.is_empty() {
        let warning = "warning: the environment differs from the recorded run, so gdb may see another run";
        console::print_stderr(format_args!("{warning}:\n  {}", differences.join("\n  ")));
    }
    Ok(())
}

/// Calls `replay`, and prints the gdb command once the batch's run waits for it. The command changes to the run
/// directory, because the path of a socket is limited to 107 bytes.
pub(super) fn announce_during<T>(batch: &Batch<'_>, replay: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if let Some(run) = batch.active_directories().iter().find(|run| run.join(GDB_SOCKET).exists()) {
                    let command = format!("gdb -cd {} -ex 'target remote {GDB_SOCKET}'", shell_path(run));
                    console::print_stderr(format_args!("Waiting for gdb: {command}"));
                    return;
                }
            }
        });
        replay()
    })
}
