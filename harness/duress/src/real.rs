//! Runs a scenario on real processes, through the user's binary.

use std::path::PathBuf;
use std::process::{Command, Output};

use duress_checker_api::Results;
use duress_engine::{Failure, exit, files};
use serde::Deserialize;

use crate::{CheckReport, ScenarioBuilder};

/// The options of a run on real processes.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// A binary whose `main` calls `duress::main` with the scenario's plugins.
    pub binary: PathBuf,
    /// The backend, such as `docker`, `vm` or `ssh`. Default: `local`.
    pub backend: Option<String>,
    /// Whether to end the run at the first violation. Register and transaction workloads support this.
    pub stop_on_violation: bool,
    /// The directory under which the history, the logs and the HTML report are stored. Default: a temporary directory
    /// that is removed afterwards.
    pub out: Option<PathBuf>,
}

impl RunOptions {
    /// The default options. In an integration test, `binary` is `env!("CARGO_BIN_EXE_<name>")`.
    pub fn new(binary: impl Into<PathBuf>) -> RunOptions {
        RunOptions { binary: binary.into(), backend: None, stop_on_violation: false, out: None }
    }
}

/// The fields that are needed from the output of `run --json`.
#[derive(Deserialize)]
struct RunOutput {
    run: PathBuf,
    results: Results,
}

/// Runs a scenario on real processes, and checks its history.
///
/// # Set-up
///
/// The controller, the nodes and the client hosts are separate processes, and a test executable cannot play those roles.
/// Add a binary to your package, with the `cli` feature of `duress`:
///
/// ```text
/// // src/main.rs
/// fn main() -> std::process::ExitCode {
///     duress::main(my_system::TARGETS)
/// }
///
/// // tests/real.rs
/// let options = duress::RunOptions::new(env!("CARGO_BIN_EXE_my-system"));
/// let run = duress::run(&duress::scenario(my_system::TARGETS), &options)?;
/// assert_eq!(run.verdict, duress::Verdict::Valid, "{run}");
/// ```
///
/// The `local` backend needs Linux with unprivileged user namespaces, but not root. Disk faults need
/// FUSE, and clock faults need ptrace. The binary's `doctor` subcommand checks all of these.
///
/// # Errors
/// If the scenario is invalid, the binary cannot be started, or the cluster cannot be deployed.
pub fn run(scenario: &ScenarioBuilder, options: &RunOptions) -> Result<CheckReport, Failure> {
    let yaml = scenario.build()?.to_yaml();
    let temporary =
        tempfile::tempdir().map_err(|e| Failure::infrastructure("cannot create a temporary directory", e))?;
    let file = temporary.path().join("scenario.yaml");
    files::write(&file, yaml.as_bytes())?;

    let mut command = Command::new(&options.binary);
    command.arg("run").arg(file).args(["--json", "--out"]);
    match &options.out {
        Some(out) => command.arg(out),
        None => command.arg(temporary.path().join("runs")).arg("--no-report"),
    };
    command.args(options.backend.as_ref().map(|backend| format!("--world={backend}")));
    command.args(options.stop_on_violation.then_some("--stop-on-violation"));
    // Under GitHub Actions, the binary would append to the job summary.
    command.env_remove("GITHUB_ACTIONS");

    let binary = options.binary.display();
    let output = command.output().map_err(|e| Failure::infrastructure(&format!("cannot start {binary}"), e))?;
    // A run that could not be completed prints results too, but exits with 254.
    let has_verdict = matches!(output.status.code(), Some(0..=2));
    match serde_json::from_slice(&output.stdout) {
        Ok(RunOutput { run, results }) if has_verdict => {
            Ok(CheckReport::new(results, options.out.is_some().then_some(run)))
        }
        _ if output.status.code() == Some(exit::USAGE.into()) => Err(Failure::Usage(diagnostics(&output))),
        _ => {
            let message = format!("{binary} gave no verdict ({})\n{}", output.status, diagnostics(&output));
            Err(Failure::Infrastructure(message.trim_end().to_owned()))
        }
    }
}

/// The binary's standard error, with each JSON error replaced by its message.
fn diagnostics(output: &Output) -> String {
    let message = |line: &str| {
        let json: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        json["error"]["message"].as_str().unwrap_or(line).to_owned()
    };
    String::from_utf8_lossy(&output.stderr).lines().map(message).collect::<Vec<_>>().join("\n")
}
