//! Explains a run that ended before its first fault.

use std::fs::{self, File};

use duress_engine::{ControllerFailure, program_sim};

use crate::RealRun;

/// Words that mark an error in the products' logs.
const ERROR_WORDS: [&str; 8] = ["NOAUTH", "WRONGPASS", "NOPERM", "-ERR", "FATAL", "ERROR", "Error", "Exception"];
/// The limit on the part of a log that is searched.
const MAX_TAIL_BYTES: u64 = 64 << 10;
/// The limit on a quoted line of a log.
const MAX_LINE_CHARS: usize = 200;

/// The reason that the servers never formed a cluster, with the last error in each server's log. `None` if they did, or
/// if the harness failed.
pub(super) fn not_formed(run: &RealRun) -> Option<String> {
    let reason = ControllerFailure::read(run.directory.as_ref()?)?.not_formed?;
    let mut nodes: Vec<_> = fs::read_dir(run.directory.as_ref()?.path().join("nodes")).ok()?.flatten().collect();
    nodes.sort_by_key(fs::DirEntry::file_name);
    let logged = nodes.iter().filter_map(|node| {
        let log = duress_logs::tail(File::open(node.path().join("log")).ok()?, MAX_TAIL_BYTES).ok()?;
        // PostgreSQL logs each refused readiness probe as fatal.
        let is_error = |line: &&str| {
            !line.starts_with("duress")
                && !line.contains("the database system is")
                && ERROR_WORDS.iter().any(|word| line.contains(word))
        };
        let line = duress_logs::one_line(log.lines().rfind(is_error)?, MAX_LINE_CHARS);
        Some(format!("; {} logged `{}`", node.file_name().display(), line.trim()))
    });
    Some(format!("{reason}{}", logged.collect::<String>()))
}

/// The reason that a simulated run says nothing about the program. A cluster that does not form may lack something
/// that the simulator does not model.
pub(super) fn not_simulated(run: &RealRun) -> Option<String> {
    let aborted = run.directory.as_ref().and_then(program_sim::record).and_then(|record| record.aborted);
    aborted
        .map(|abort| abort.to_string())
        .or_else(|| not_formed(run))
        .or_else(|| run.results.as_ref().err().map(ToString::to_string))
}
