//! Runs a scenario and asserts the verdict of a named checker.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::command::{duress, finish, printed, words};
use super::results::{assert_verdict, report, stored_history, stored_results};
use super::retry::{RetryCause, retry};
use super::scheduling::share_machine;

/// The default limit for a run on real processes.
const MAX_ATTEMPTS: u32 = 3;

/// A `duress run` that has not started yet.
#[must_use]
pub(crate) struct TestRun {
    args: Vec<String>,
    /// A run without a [`RetryCause`] must come within this many runs.
    max_attempts: u32,
    /// Whether the expected violation depends on a race, so that a valid run is repeated.
    is_racy: bool,
    /// Whether `duress check` may start the scenario's checker programs.
    allows_programs: bool,
    /// The directory in which the run is stored.
    scratch: PathBuf,
}

/// A run on a local cluster. `line` is split by [`words`].
///
/// Pass `--rate` if the scenario sets none. An unthrottled cluster saturates every core.
pub(crate) fn real(line: &str) -> TestRun {
    TestRun {
        args: words(line).into_iter().map(String::from).collect(),
        max_attempts: MAX_ATTEMPTS,
        is_racy: false,
        allows_programs: false,
        scratch: std::env::temp_dir(),
    }
}

/// A simulated run with a fixed seed. `line` is split by [`words`].
pub(crate) fn simulated(line: &str) -> TestRun {
    real(&format!("{line} --backend sim --seed 1")).max_attempts(1)
}

impl TestRun {
    pub(crate) fn set(mut self, setting: &str) -> TestRun {
        self.args.extend(["--set".into(), setting.into()]);
        self
    }

    pub(crate) fn max_attempts(self, max_attempts: u32) -> TestRun {
        TestRun { max_attempts, ..self }
    }

    /// Declares that the scenario cannot force its violation. Say at the call which race decides.
    pub(crate) fn racy(self) -> TestRun {
        TestRun { is_racy: true, ..self }
    }

    pub(crate) fn in_memory(self) -> TestRun {
        TestRun { scratch: "/dev/shm".into(), ..self }
    }

    pub(crate) fn allow_programs(self) -> TestRun {
        TestRun { allows_programs: true, ..self }
    }

    #[track_caller]
    pub(crate) fn valid(self, checker: &str) -> FinishedRun {
        self.repeat().expect(0, checker, "valid")
    }

    #[track_caller]
    pub(crate) fn invalid(self, checker: &str) -> FinishedRun {
        self.repeat().expect(1, checker, "invalid")
    }

    #[track_caller]
    pub(crate) fn unknown(self, checker: &str) -> FinishedRun {
        self.execute().expect(2, checker, "unknown")
    }

    #[track_caller]
    fn repeat(&self) -> FinishedRun {
        retry(&format!("duress run {}", self.args.join(" ")), self.max_attempts, |_| self.attempt())
    }

    /// Runs once, and returns the run unless there is a cause to repeat it.
    pub(crate) fn attempt(&self) -> Result<FinishedRun, RetryCause> {
        let run = self.execute();
        match run.code {
            Some(0) if self.is_racy => Err(RetryCause::RaceMissed),
            Some(2) if run.verdict("stats") == "unknown" => Err(RetryCause::TooFewOperations),
            _ => Ok(run),
        }
    }

    /// Runs once, and verifies that `duress check` gives the stored run the same exit code.
    pub(crate) fn execute(&self) -> FinishedRun {
        let _machine = share_machine();
        let out = tempfile::tempdir_in(&self.scratch).unwrap();
        let mut command = duress(&["run", "-v", "--no-report", "--runs-dir", out.path().to_str().unwrap()]);
        command.args(&self.args);
        let output = finish(command);
        let code = output.status.code();
        let output = printed(&output);
        eprintln!("$ duress run {}\n{output}", self.args.join(" "));
        assert!(matches!(code, Some(0..=2)), "the run has no verdict: exit code {code:?}");
        let run = fs::read_dir(out.path()).unwrap().next().unwrap().unwrap().path().join("latest");
        let mut check = duress(&["check", "--no-report", run.to_str().unwrap()]);
        check.args(self.allows_programs.then_some("--allow-programs"));
        let checked = finish(check);
        assert_eq!(checked.status.code(), code, "duress check: {}", printed(&checked));
        FinishedRun { code, output, results: stored_results(&run), history: stored_history(&run) }
    }
}

pub(crate) struct FinishedRun {
    code: Option<i32>,
    output: String,
    results: Value,
    pub(crate) history: Vec<Value>,
}

impl FinishedRun {
    #[track_caller]
    fn expect(self, code: i32, checker: &str, verdict: &str) -> FinishedRun {
        assert_eq!(self.code, Some(code));
        let headline = format!("{}:", verdict.to_uppercase());
        assert!(self.output.lines().any(|line| line.starts_with(&headline)), "no line starts with {headline}");
        self.and(checker, verdict)
    }

    pub(crate) fn verdict(&self, checker: &str) -> &Value {
        &report(&self.results, checker)["verdict"]
    }

    /// Asserts the verdict of another checker.
    #[track_caller]
    pub(crate) fn and(self, checker: &str, verdict: &str) -> FinishedRun {
        assert_verdict(&self.results, checker, verdict);
        self
    }

    #[track_caller]
    pub(crate) fn prints(self, text: &str) -> FinishedRun {
        assert!(self.output.contains(text), "the output lacks {text:?}");
        self
    }
}
