//! Runs, hunts and replays processes, through the user's binary.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use duress_checker_api::{Results, Verdict};
use duress_engine::hunt::HuntOptions;
use duress_engine::hunt::HuntReport;
use duress_engine::{Failure, exit, files};
use duress_scenario::format_duration;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use crate::{CheckReport, ScenarioBuilder};

/// The options of a run on real processes.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// A binary whose `main` calls `duress::main` with the scenario's plugins.
    pub binary: PathBuf,
    /// The backend, such as `docker`, `vm`, `ssh`, or `sim` to simulate programs. Default: `local`, or for a replay the
    /// simulator if the finding comes from it.
    pub backend: Option<String>,
    /// Whether to end the run at the first violation. Register and transaction workloads support this, in [`run`] only.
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
    let (temporary, file) = stored(scenario)?;
    let mut arguments = vec!["run".into(), file.into()];
    arguments.extend(options.stop_on_violation.then(|| "--stop-on-violation".into()));
    arguments.extend(options.out.is_none().then(|| "--no-report".into()));
    let RunOutput { run, results } = call(options, arguments, options.out.as_deref().unwrap_or(temporary.path()))?;
    Ok(CheckReport::new(results, options.out.is_some().then_some(run)))
}

/// Hunts a scenario on real processes, or with the backend `sim` in simulated programs. The set-up is that of [`run`].
///
/// The runs and the repro files are stored under the `out` of `hunt`, or else that of `run`; one of them is required.
/// The result is the contents of `hunt.json`.
///
/// # Errors
/// If the scenario or an option is invalid, the binary cannot be started, or no run can be carried out.
pub fn hunt_processes(scenario: &ScenarioBuilder, hunt: &HuntOptions, run: &RunOptions) -> Result<HuntReport, Failure> {
    let out = hunt.out.as_ref().or(run.out.as_ref());
    let out =
        out.ok_or_else(|| Failure::Usage("a hunt of processes needs a directory for its runs; set `out`".into()))?;
    let (temporary, file) = stored(scenario)?;
    let text = |value: Option<String>| value.map(OsString::from);
    let given = [
        ("--runs", text(hunt.seeds.map(|runs| runs.to_string()))),
        ("--search", text(hunt.search.map(|search| search.to_string()))),
        ("--time-limit", text(hunt.time.map(format_duration))),
        ("--jobs", text(hunt.jobs.map(|jobs| jobs.to_string()))),
        ("--also", text(hunt.also.as_ref().filter(|kinds| !kinds.is_empty()).map(|kinds| kinds.join(",")))),
        ("--shrink", text(Some(format_duration(hunt.shrink)))),
        ("--corpus", hunt.corpus.clone().map(OsString::from)),
        ("--regressions", Some(hunt.regressions.as_deref().unwrap_or(temporary.path()).into())),
    ];
    let mut arguments = vec!["hunt".into(), file.into()];
    arguments.extend(given.into_iter().filter_map(|(flag, value)| Some([flag.into(), value?])).flatten());
    arguments.extend(hunt.keep_going.then(|| "--keep-going".into()));
    arguments.extend(run.stop_on_violation.then(|| "--stop-on-violation".into()));
    let run = RunOptions { backend: run.backend.clone().or(Some("local".into())), ..run.clone() };
    let mut report: HuntReport = call(&run, arguments, out)?;
    for finding in &mut report.findings {
        let Some(path) = &finding.path else { continue };
        finding.repro = duress_hunt::Repro::from_text(String::from_utf8_lossy(&files::read(path)?).into_owned());
    }
    Ok(report)
}

/// The result of [`replay_processes`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct ProcessReplay {
    /// Invalid if any run has a violation. A simulated run that differs from the recorded one is never valid.
    pub verdict: Verdict,
    /// The property that the repro violates.
    pub property: String,
    /// The number of runs that showed the violation, as a sentence.
    pub summary: String,
    /// For simulated programs, whether every run had the recorded trace hash.
    pub same_run: Option<bool>,
}

/// Runs a repro from [`hunt_processes`], or a bundle, `runs` times. This starts the programs that the file names, so pass
/// only a file that you trust.
///
/// # Errors
/// If the file is malformed, the binary cannot be started, or no run can be carried out.
pub fn replay_processes(repro: impl AsRef<Path>, runs: u32, options: &RunOptions) -> Result<ProcessReplay, Failure> {
    let temporary = temporary_directory()?;
    let file = Path::new(".").join(repro);
    let mut arguments = vec!["replay".into(), file.into(), "--allow-programs".into(), format!("--runs={runs}").into()];
    arguments.extend(options.stop_on_violation.then(|| "--stop-on-violation".into()));
    call(options, arguments, options.out.as_deref().unwrap_or(temporary.path()))
}

fn temporary_directory() -> Result<TempDir, Failure> {
    // The scenario and the logs may hold secrets.
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new()
        .permissions(private)
        .tempdir()
        .map_err(|e| Failure::infrastructure("cannot create a temporary directory", e))
}

/// A temporary directory, and the scenario's file in it.
fn stored(scenario: &ScenarioBuilder) -> Result<(TempDir, PathBuf), Failure> {
    let yaml = scenario.build()?.to_yaml();
    let temporary = temporary_directory()?;
    let file = temporary.path().join("scenario.yaml");
    files::write(&file, yaml.as_bytes()).map(|()| (temporary, file))
}

/// Runs a subcommand of the binary, which stores its runs under `out`, and parses its results.
fn call<T: DeserializeOwned>(options: &RunOptions, arguments: Vec<OsString>, out: &Path) -> Result<T, Failure> {
    let mut command = Command::new(&options.binary);
    command.args(arguments).args(["--json", "--runs-dir"]).arg(out);
    command.args(options.backend.as_ref().map(|backend| format!("--backend={backend}")));
    // Under GitHub Actions, the binary would append to the job summary.
    command.env_remove("GITHUB_ACTIONS");
    let binary = options.binary.display();
    let output = command.output().map_err(|e| Failure::infrastructure(&format!("cannot start {binary}"), e))?;
    // A run that could not be completed prints results too, but exits with 254.
    let has_verdict = matches!(output.status.code(), Some(0..=2));
    match serde_json::from_slice(&output.stdout) {
        Ok(results) if has_verdict => Ok(results),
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
