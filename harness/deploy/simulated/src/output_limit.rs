//! Ends a simulation whose programs write without end. The run directory is kept in memory.

use std::path::{Path, PathBuf};

use duress_program_sim_api::{Abort, AbortCause};
use duress_supervisor::{Context, Pid, Subsystem};
use nix::sys::statvfs::statvfs;

use crate::logs::Logs;

/// The maximum size of one log.
const MAX_LOG_BYTES: u64 = 256 << 20;
/// The maximum size of the run directory, which includes the nodes' data: the memory of the simulated machine.
const MAX_DIRECTORY_BYTES: u64 = 4 << 30;
/// The number of stops between two checks. Counting stops ends every replay at the same point.
const CHECK_INTERVAL: u64 = 1024;

pub(crate) struct OutputLimit {
    directory: PathBuf,
    logs: Logs,
    /// The number of stops at which the next check is due.
    next_check: u64,
}

impl OutputLimit {
    pub(crate) fn new(directory: &Path) -> OutputLimit {
        OutputLimit { directory: directory.to_owned(), logs: Logs::new(directory), next_check: 0 }
    }

    /// The limit that has been reached, if any.
    fn excess(&self) -> Option<Abort> {
        if let Some((source, _)) = self.logs.largest().filter(|(_, size)| *size > MAX_LOG_BYTES) {
            let observation = format!("the log of {source} exceeds {} MiB", MAX_LOG_BYTES >> 20);
            return Some(Abort::new(AbortCause::LogStorm, observation).advise("make the program log less"));
        }
        let usage = statvfs(&self.directory).ok()?;
        let used = (usage.blocks() - usage.blocks_free()) * usage.fragment_size();
        // The errors of a full file system would be blamed on the target.
        let is_full = usage.blocks() > 0 && usage.blocks_available() == 0;
        (used > MAX_DIRECTORY_BYTES || is_full).then(|| {
            format!("the programs have filled the run directory with {} MiB of data and logs", used >> 20).into()
        })
    }
}

impl Subsystem for OutputLimit {
    fn name(&self) -> &'static str {
        "output limit"
    }

    fn exec(&mut self, cx: &mut Context, _: Pid) {
        if let Err(error) = self.logs.discover() {
            cx.abort(format!("cannot open a log: {error}"));
        }
    }

    fn settle(&mut self, cx: &mut Context) {
        if cx.stops() >= self.next_check {
            self.next_check = cx.stops() + CHECK_INTERVAL;
            self.excess().into_iter().for_each(|reason| cx.abort(reason));
        }
    }
}
