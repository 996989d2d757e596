//! `duress suite --bisect`: finds the commit that broke a suite.
//!
//! Commits are tested in a separate worktree, so the user's is untouched. The suite and its scenarios come from the
//! user's worktree; everything else, including the system under test, comes from the commit.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_checker_api::Verdict;
use duress_engine::{Engine, Failure, RunDir, files};
use serde::{Deserialize, Serialize};

use crate::children::{RunningChildren, output, stop_on_signal};
use crate::entry::EntryResult;
use crate::file::Suite;

/// The settings of a bisection.
pub struct Options<'a> {
    /// The suite's file, which must be in a git repository.
    pub file: &'a Path,
    /// The command that builds each commit. Empty if there is nothing to build.
    pub build: &'a [String],
    /// The `--time-limit` of each suite run.
    pub time: Option<String>,
    /// The `--jobs` of each suite run.
    pub jobs: Option<u16>,
    /// The free memory, in bytes, that an entry needs to start while others are running.
    pub memory: Option<u64>,
    /// The folder in which runs are stored.
    pub out: &'a Path,
}

/// The result of a bisection.
pub struct Bisection {
    /// The hash of the commit that was given as good.
    pub good: String,
    /// The hash of the earliest commit that is known to be bad.
    pub bad: String,
    /// The subject line of `bad`.
    pub subject: String,
    /// The commit date of `bad`.
    pub date: String,
    /// The number of skipped commits before `bad` that could also be the first bad one.
    pub unsure: usize,
    /// The commits that were tested, in order.
    pub tested: Vec<TestedCommit>,
}

/// The suite's result at one commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CommitResult {
    /// Every entry had the expected result.
    Good,
    /// An entry had an unexpected result.
    Bad,
    /// The build failed, or the result was inconclusive.
    Skipped,
}

/// A tested commit.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct TestedCommit {
    /// The commit's hash.
    pub commit: String,
    /// The commit's subject line.
    pub subject: String,
    /// The suite's result at this commit.
    pub result: CommitResult,
    /// The reason for that result.
    pub reason: String,
}

/// Finds the first commit after `good`, up to `bad`, in which the suite is not as expected.
pub fn bisect(
    engine: &Engine,
    suite: &Suite,
    good: &str,
    bad: &str,
    options: &Options<'_>,
    on_commit: &dyn Fn(&TestedCommit),
) -> Result<Bisection, Failure> {
    let file = options.file.canonicalize().map_err(|e| Failure::Usage(format!("{}: {e}", options.file.display())))?;
    let folder = file.parent().unwrap_or(Path::new("/"));
    let root = PathBuf::from(git(folder, &["rev-parse", "--show-toplevel"])?);
    let commit = |name: &str| git(&root, &["rev-parse", "--verify", "--end-of-options", &format!("{name}^{{commit}}")]);
    let good = commit(good)?;
    let mut bad = commit(bad)?;
    let directory = RunDir::create(engine, options.out, &format!("{}-bisect", suite.name))?;
    let worktree = Worktree::new(engine, options, suite, &root, &file, &directory)?;
    let mut tested = Vec::new();
    let mut test = |commit: &str| -> Result<CommitResult, Failure> {
        let entry = worktree.test_commit(commit)?;
        on_commit(&entry);
        let result = entry.result;
        tested.push(entry);
        Ok(result)
    };
    for (commit, claim, result) in [(&good, "GOOD", CommitResult::Good), (&bad, "BAD", CommitResult::Bad)] {
        let found = test(commit)?;
        if found != result {
            let found = format!("{found:?}").to_lowercase();
            return Err(Failure::Usage(format!("cannot bisect: the {claim} commit {commit:.10} tested as {found}")));
        }
    }
    let mut goods = vec![good.clone()];
    let mut skipped = BTreeSet::new();
    let unsure = loop {
        // The remaining candidates, best midpoint first.
        let mut between = vec!["rev-list".to_owned(), "--bisect-all".into(), bad.clone()];
        between.extend(goods.iter().map(|good| format!("^{good}")));
        let between = git(&root, &between.iter().map(String::as_str).collect::<Vec<_>>())?;
        let left = between.lines().filter_map(|line| line.split(' ').next()).filter(|commit| *commit != bad);
        let left: Vec<String> = left.map(str::to_owned).collect();
        let Some(next) = left.iter().find(|commit| !skipped.contains(*commit)) else { break left.len() };
        match test(next)? {
            CommitResult::Good => goods.push(next.clone()),
            CommitResult::Bad => bad = next.clone(),
            CommitResult::Skipped => drop(skipped.insert(next.clone())),
        }
    };
    let [subject, date] = ["%s", "%cs"].map(|field| git(&root, &["show", "-s", &format!("--format={field}"), &bad]));
    Ok(Bisection { good, bad, subject: subject?, date: date?, unsure, tested })
}

/// Runs git in `folder` and returns its output.
fn git(folder: &Path, args: &[&str]) -> Result<String, Failure> {
    let spawned = Command::new("git").arg("-C").arg(folder).args(args).stdin(Stdio::null()).output();
    let finished = spawned.map_err(|e| Failure::infrastructure("cannot run git", e))?;
    if !finished.status.success() {
        let stderr = String::from_utf8_lossy(&finished.stderr);
        return Err(Failure::Usage(format!("git {}: {}", args.join(" "), stderr.trim())));
    }
    Ok(String::from_utf8_lossy(&finished.stdout).trim().to_owned())
}

/// The worktree in which commits are tested. Removed on drop.
struct Worktree<'a> {
    engine: &'a Engine,
    options: &'a Options<'a>,
    root: &'a Path,
    tree: PathBuf,
    /// The source and destination of each file that is copied over every checkout.
    overlay: Vec<(PathBuf, PathBuf)>,
    log: PathBuf,
    /// The directory for stored runs.
    out: PathBuf,
    stop: Arc<AtomicBool>,
    running: Arc<RunningChildren>,
}

impl<'a> Worktree<'a> {
    fn new(
        engine: &'a Engine,
        options: &'a Options<'a>,
        suite: &Suite,
        root: &'a Path,
        file: &Path,
        directory: &RunDir,
    ) -> Result<Worktree<'a>, Failure> {
        let tree = directory.path().join("tree");
        let mut overlay = Vec::new();
        for file in std::iter::once(file).chain(suite.entries.iter().map(|entry| entry.scenario.as_path())) {
            let file = file.canonicalize().map_err(|e| Failure::Usage(format!("{}: {e}", file.display())))?;
            let Ok(inside) = file.strip_prefix(root) else {
                return Err(Failure::Usage(format!("{} is not in the repository {}", file.display(), root.display())));
            };
            overlay.push((file.clone(), tree.join(inside)));
        }
        let stop = Arc::new(AtomicBool::new(false));
        let running = Arc::<RunningChildren>::default();
        stop_on_signal(&stop, &running)?;
        git(root, &["worktree", "add", "--quiet", "--detach", &tree.to_string_lossy()])?;
        let out = directory.path().join("runs");
        Ok(Worktree {
            engine,
            options,
            root,
            tree,
            overlay,
            log: directory.path().join("build.log"),
            out,
            stop,
            running,
        })
    }

    fn test_commit(&self, commit: &str) -> Result<TestedCommit, Failure> {
        git(&self.tree, &["checkout", "--quiet", "--force", "--detach", commit])?;
        let failed = |e| Failure::infrastructure("cannot prepare the worktree", e);
        for (from, to) in &self.overlay {
            to.parent().map_or(Ok(()), std::fs::create_dir_all).map_err(failed)?;
            // The commit may have a symbolic link here.
            std::fs::read(from).and_then(|bytes| files::replace(to, &bytes)).map_err(failed)?;
        }
        let (result, reason) = match self.build_commit().map_err(failed)? {
            true => self.run_suite().map_err(failed)?,
            false => (CommitResult::Skipped, format!("build failed; see {}", self.log.display())),
        };
        if self.stop.load(Ordering::SeqCst) {
            return Err(Failure::Interrupted("interrupted before the first bad commit was found".into()));
        }
        let subject = git(self.root, &["show", "-s", "--format=%s", commit])?;
        Ok(TestedCommit { commit: commit.into(), subject, result, reason })
    }

    fn build_commit(&self) -> std::io::Result<bool> {
        let [program, args @ ..] = self.options.build else { return Ok(true) };
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = Command::new(program);
        command.args(args).stdout(log.try_clone()?).stderr(log);
        Ok(output(command.current_dir(&self.tree).stdin(Stdio::null()), &self.running)?.status.success())
    }

    /// Runs the suite in the worktree, and returns the result with its reason. Only a child process can have the worktree
    /// as its working directory.
    fn run_suite(&self) -> std::io::Result<(CommitResult, String)> {
        #[derive(Deserialize)]
        struct SuiteOutput {
            verdict: Verdict,
            entries: Vec<EntryResult>,
        }
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("suite").arg(&self.overlay[0].1).arg("--json").arg("--runs-dir").arg(&self.out);
        let jobs = self.options.jobs.map(|jobs| jobs.to_string());
        let memory = self.options.memory.map(|bytes| bytes.to_string());
        for (flag, value) in [("--time-limit", &self.options.time), ("--jobs", &jobs), ("--memory", &memory)] {
            command.args(value.iter().flat_map(|value| [flag, value]));
        }
        command.env_remove("GITHUB_ACTIONS").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let finished = output(command.current_dir(&self.tree), &self.running)?;
        let Ok(SuiteOutput { verdict, entries }) = serde_json::from_slice(&finished.stdout) else {
            return Ok((CommitResult::Skipped, String::from_utf8_lossy(&finished.stderr).trim().to_owned()));
        };
        let result = match verdict {
            Verdict::Valid => CommitResult::Good,
            Verdict::Invalid => CommitResult::Bad,
            Verdict::Unknown => CommitResult::Skipped,
        };
        let worst = entries.iter().find(|entry| entry.verdict == verdict);
        Ok((result, worst.map(|entry| format!("{}: {}", entry.name, entry.summary)).unwrap_or_default()))
    }
}

impl Drop for Worktree<'_> {
    fn drop(&mut self) {
        if let Err(error) = git(self.root, &["worktree", "remove", "--force", &self.tree.to_string_lossy()]) {
            self.engine.warn(&format!("warning: cannot remove the worktree: {error}"));
        }
    }
}
