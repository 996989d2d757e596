//! The hunt of a suite entry.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use duress_checker_api::{Class, Verdict};
use duress_engine::{Failure, Interrupt, Interruption, exit, files, program};
use duress_report::text::shell_path;
use duress_scenario::Scenario;
use serde::Deserialize;

use crate::attempt::{EntryFrontend, Outcome};
use crate::children::{RunningChildren, interrupt_all, output};
use crate::file::Entry;

#[derive(Deserialize)]
struct HuntOutput {
    verdict: Verdict,
    class: Option<Class>,
    statistics: String,
    findings: Vec<Finding>,
    report: Option<PathBuf>,
    real: Option<Real>,
    nondeterminism: Option<Divergence>,
}

#[derive(Deserialize)]
struct Finding {
    property: String,
    summary: String,
    story: Vec<String>,
    repro: PathBuf,
    real: Option<Real>,
}

#[derive(Deserialize)]
struct Real {
    headline: Option<String>,
    replay: Option<String>,
}

#[derive(Deserialize)]
struct Divergence {
    seed: u64,
}

#[derive(Default)]
struct Child(RunningChildren);

impl Interrupt for Child {
    fn interrupt(&self) -> Interruption {
        interrupt_all(&self.0);
        Interruption::Stopping
    }
}

/// Hunts for the time `limit`.
pub(crate) fn hunt(
    entry: &Entry,
    scenario: &Scenario,
    limit: &str,
    out: &Path,
    frontend: &EntryFrontend,
) -> Result<Outcome, Failure> {
    let failed = |e| Failure::infrastructure("cannot start the hunt", e);
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.arg("hunt").arg(&entry.scenario).args(["--json", "--time-limit", limit, "--runs-dir"]).arg(out);
    command.args(["--seed", &scenario.seed.unwrap_or_default().to_string()]);
    command.args(entry.world.iter().flat_map(|name| ["--backend", name]));
    command.args(entry.time.iter().flat_map(|time| ["--duration", time]));
    command.args(entry.set.iter().flat_map(|one| ["--set", one]));
    command.env_remove("GITHUB_ACTIONS").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = Arc::new(Child::default());
    let _ = frontend.active.set(child.clone());
    let ended = output(&mut command, &child.0).map_err(failed)?;
    let error = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
    let hunt: HuntOutput = match (ended.status.code(), serde_json::from_slice(&ended.stdout)) {
        (Some(0..=2), Ok(hunt)) => hunt,
        (code, _) if code.is_none_or(|code| code == i32::from(exit::UNKNOWN)) => {
            return Err(Failure::Interrupted(error));
        }
        _ => return Err(Failure::Infrastructure(error)),
    };
    let first = hunt.findings.first();
    let doubt = hunt.real.and_then(|real| real.headline).filter(|_| hunt.verdict == Verdict::Unknown);
    let replay = |finding: &Finding| {
        let real = finding.real.as_ref().and_then(|real| real.replay.clone());
        real.unwrap_or_else(|| format!("{} replay {}", program::name(), shell_path(&finding.repro)))
    };
    let repro = first.map(|finding| files::read(&finding.repro)).transpose()?;
    Ok(Outcome {
        verdict: hunt.verdict,
        class: hunt.class,
        summary: first.map(|finding| finding.summary.clone()).or(doubt).unwrap_or(hunt.statistics),
        violated: hunt.findings.iter().map(|finding| finding.property.clone()).collect(),
        counterexample: first.map(|finding| finding.story.clone()).unwrap_or_default(),
        rerun: first.map(replay).unwrap_or_default(),
        report: hunt.report,
        repro: repro.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
        nondeterministic_seed: hunt.nondeterminism.map(|divergence| divergence.seed),
    })
}
