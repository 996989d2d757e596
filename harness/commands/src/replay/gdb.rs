//! The argument of `replay --gdb`, and the command that connects to the run.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use duress_engine::Failure;
use duress_engine::program_sim::{GDB_SOCKET, GdbTarget};
use duress_engine::real::Batch;
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use crate::console;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Parses `NODE` or `NODE:PID`.
pub(super) fn target(text: &str, scenario: &Scenario) -> Result<GdbTarget, Failure> {
    let nodes = scenario.node_names();
    let refusal = |reason: &str| Failure::Usage(format!("--gdb {text}: {reason}"));
    let (node, pid) = text.split_once(':').map_or((text, None), |(node, pid)| (node, Some(pid)));
    if !nodes.iter().any(|name| name == node) {
        return Err(refusal(&format!("no such node; the nodes are {}", nodes.join(", "))));
    }
    let pid = pid.map(str::parse).transpose().map_err(|_| refusal("expected NODE or NODE:PID, as in n1:42"))?;
    Ok(GdbTarget { node: node.into(), pid })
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
