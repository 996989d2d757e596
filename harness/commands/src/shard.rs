//! The options that `hunt`, `suite` and `validate --matrix` share for running one shard.

pub(crate) mod summary;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_campaign::batch::USAGE_EXIT_CODE;
use duress_campaign::shards::{Inputs, Shard, ShardFile, ShardResult};
use duress_engine::{Failure, RunDir, exit};

use crate::args::ReportArgs;
use crate::frontend::engine;
use crate::{console, json};

#[derive(Debug, Args)]
#[command(next_help_heading = "Shards")]
pub(crate) struct ShardArgs {
    /// Run only one shard of the work, such as 2/5 for the second of five, and write a result file for `merge`
    #[arg(long, value_name = "INDEX/COUNT")]
    pub(crate) shard: Option<Shard>,
    /// Directory of the shard's result file [default: NAME-COMMAND-shards in the directory for stored runs]
    #[arg(long, value_name = "DIR", requires = "shard")]
    shard_dir: Option<PathBuf>,
    /// Exit with 0 once the shard is finished, whatever its verdict, and with 64 after a usage error
    #[arg(long, requires = "shard")]
    defer_verdict: bool,
}

impl ShardArgs {
    /// Locks the result file. `name` is that of the scenario or suite, and `out` the directory for stored runs.
    pub(crate) fn open(
        &self,
        shard: Shard,
        out: &Path,
        name: &str,
        command: &str,
        inputs: Inputs,
    ) -> Result<ShardFile, Failure> {
        // The default directory of the results is the first that a shard creates in that of the runs.
        if self.shard_dir.is_none() {
            let failed = |e| Failure::infrastructure(&format!("cannot create {}", out.display()), e);
            duress_engine::run_dir::create_private(out).map_err(failed)?;
        }
        let directory = self.shard_dir.clone().unwrap_or_else(|| out.join(format!("{name}-{command}-shards")));
        ShardFile::open(engine(), &directory, name, shard, inputs)
    }

    /// Reports the results of a shard, and returns its exit code.
    pub(crate) fn finish(
        &self,
        state: ShardResult,
        file: &ShardFile,
        directory: &RunDir,
        reports: &ReportArgs,
        as_json: bool,
    ) -> Result<ExitCode, Failure> {
        let finished = state.finished;
        let shard = state.shard.index();
        let summary = summary::Summary::store(state.into(), directory, reports)?;
        if as_json {
            let file = file.path().display().to_string();
            console::json(None, &json::ShardOutput { shard, file, results: summary.json() });
        } else {
            summary.print();
            console::print_path("Result file", file.path());
        }
        Ok(self.exit_code(finished, summary.publish(reports, as_json)))
    }

    /// The exit code of a shard whose verdict has the exit code `code`.
    pub(crate) fn exit_code(&self, finished: bool, code: ExitCode) -> ExitCode {
        match (self.defer_verdict, finished) {
            (true, true) => ExitCode::SUCCESS,
            (true, false) if code == ExitCode::SUCCESS => ExitCode::from(exit::UNKNOWN),
            _ => code,
        }
    }

    /// Applies `--defer-verdict` to a usage error.
    pub(crate) fn deferred(&self, result: Result<ExitCode, Failure>) -> Result<ExitCode, Failure> {
        match result {
            Err(failure @ Failure::Usage(_)) if self.defer_verdict => {
                console::error(failure.kind(), USAGE_EXIT_CODE, &failure);
                Ok(ExitCode::from(USAGE_EXIT_CODE))
            }
            other => other,
        }
    }
}
