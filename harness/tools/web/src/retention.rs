//! The retention policy: removes stored runs that exceed the limits.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use duress_checker_api::Verdict;
use duress_engine::{Engine, RunDir, run_dir};

use crate::store::{RunQuery, RunStore, StoredRun};

/// Runs that did not pass are kept this many times longer.
const FAILED_RUN_AGE_FACTOR: u32 = 10;
/// A run without results counts as running until its history has not been written to for this long.
const ACTIVE_RUN_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// Retention limits. Each scenario always keeps its newest finished run and the target of `latest`. A directory that the
/// user has renamed is neither counted nor removed.
#[derive(Clone, Copy, Debug, Default)]
pub struct RetentionLimits {
    /// The maximum age of a valid run. Other runs are kept ten times as long.
    pub age: Option<Duration>,
    /// The maximum number of runs.
    pub runs: Option<usize>,
    /// The maximum total size of all runs.
    pub bytes: Option<u64>,
}

/// The properties of a run that decide its retention.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RetentionCandidate {
    scenario: String,
    time: String,
    /// Whether the run was valid. Valid runs are removed first.
    passed: bool,
    finished: bool,
    /// Whether the run is still active or is the target of `latest`.
    in_use: bool,
    age: Duration,
    bytes: u64,
}

impl RetentionLimits {
    /// Removes the runs that exceed the limits, and returns their number and total size.
    pub(crate) fn apply(self, engine: &Engine, store: &RunStore) -> (usize, u64) {
        if self.age.is_none() && self.runs.is_none() && self.bytes.is_none() {
            return (0, 0);
        }
        let now = SystemTime::now();
        let runs: Vec<RetentionCandidate> =
            store.runs(&RunQuery::default()).iter().filter_map(|run| self.candidate(store, run, now)).collect();
        let mut removed = (0, 0);
        for run in self.select_for_removal(runs) {
            let Some(path) = store.run(&run.scenario, &run.time) else { continue };
            match std::fs::remove_dir_all(&path) {
                Ok(()) => removed = (removed.0 + 1, removed.1 + run.bytes),
                Err(error) => engine.warn(&format!("cannot remove {}: {error}", path.display())),
            }
        }
        removed
    }

    /// `None` for a run that was renamed.
    fn candidate(self, store: &RunStore, run: &StoredRun, now: SystemTime) -> Option<RetentionCandidate> {
        let folder = store.path().join(&run.scenario);
        let path = folder.join(&run.time);
        let (started, _) = run_dir::started(&run.time)?;
        let since = |time| now.duration_since(time).unwrap_or_default();
        let written = || RunDir::open(&path).and_then(|run| run.history().metadata()?.modified()).unwrap_or(started);
        let is_running = run.verdict.is_none() && since(written().max(started)) < ACTIVE_RUN_WINDOW;
        let is_latest = folder.join("latest").canonicalize().is_ok_and(|latest| latest == path);
        Some(RetentionCandidate {
            scenario: run.scenario.clone(),
            time: run.time.clone(),
            passed: run.verdict == Some(Verdict::Valid),
            finished: run.verdict.is_some(),
            in_use: is_running || is_latest,
            age: since(started),
            bytes: if self.bytes.is_some() { size(&path) } else { 0 },
        })
    }

    /// Selects the runs to remove. `runs` must be sorted newest first.
    fn select_for_removal(self, runs: Vec<RetentionCandidate>) -> Vec<RetentionCandidate> {
        let mut count = runs.len();
        let mut bytes = runs.iter().map(|run| run.bytes).sum::<u64>();
        let mut seen = BTreeSet::new();
        let mut seen_finished = BTreeSet::new();
        let mut is_protected = |run: &RetentionCandidate| {
            let is_newest = seen.insert(run.scenario.clone());
            let is_newest_finished = run.finished && seen_finished.insert(run.scenario.clone());
            is_newest || is_newest_finished || run.in_use
        };
        let mut removable: Vec<RetentionCandidate> = runs.into_iter().filter(|run| !is_protected(run)).collect();
        // Runs of the same second have the same age, and the sort is stable.
        removable.reverse();
        // Valid runs first, and within each group the oldest first.
        removable.sort_by(|a, b| b.passed.cmp(&a.passed).then(b.age.cmp(&a.age)));
        removable.retain(|run| {
            let old = self
                .age
                .is_some_and(|age| run.age > if run.passed { age } else { age.saturating_mul(FAILED_RUN_AGE_FACTOR) });
            let many = self.runs.is_some_and(|max| count > max) || self.bytes.is_some_and(|max| bytes > max);
            if old || many {
                count -= 1;
                bytes -= run.bytes;
            }
            old || many
        });
        removable
    }
}

/// The total size of a folder. Symlinks are not followed.
fn size(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| match entry.metadata() {
            Ok(found) if found.is_dir() => size(&entry.path()),
            Ok(found) => found.len(),
            Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn run(scenario: &str, days: u32, passed: bool) -> RetentionCandidate {
        let time = format!("{days}");
        RetentionCandidate {
            scenario: scenario.into(),
            time,
            passed,
            finished: true,
            in_use: false,
            age: DAY * days,
            bytes: 10,
        }
    }

    fn removed(limits: RetentionLimits, runs: &[RetentionCandidate]) -> Vec<String> {
        limits
            .select_for_removal(runs.to_vec())
            .into_iter()
            .map(|run| format!("{}/{}", run.scenario, run.time))
            .collect()
    }

    #[test]
    fn failures_and_the_newest_stay_longest() {
        let runs = [
            run("a", 1, true),
            run("b", 2, false),
            run("a", 3, false),
            run("a", 4, true),
            run("b", 20, true),
            run("b", 50, false),
        ];
        let none = RetentionLimits::default();
        assert_eq!(removed(none, &runs), [""; 0]);
        assert_eq!(removed(RetentionLimits { age: Some(DAY * 3), ..none }, &runs), ["b/20", "a/4", "b/50"]);
        assert_eq!(removed(RetentionLimits { runs: Some(4), ..none }, &runs), ["b/20", "a/4"]);
        assert_eq!(removed(RetentionLimits { bytes: Some(30), ..none }, &runs), ["b/20", "a/4", "b/50"]);
        assert_eq!(removed(RetentionLimits { runs: Some(0), ..none }, &runs).len(), 4, "the newest of a and of b stay");
    }

    /// The runs that `--keep-runs 1` leaves of `names`. A name that ends in `-99` has no results.
    fn survivors(names: &[&str], latest: &str) -> Vec<String> {
        let store = tempfile::tempdir().unwrap();
        let folder = store.path().join("kv");
        for name in names {
            std::fs::create_dir_all(folder.join(name)).unwrap();
            std::fs::write(folder.join(name).join("scenario.yaml"), "name: kv").unwrap();
            if !name.ends_with("-99") {
                std::fs::write(folder.join(name).join("results.json"), r#"{"verdict":"valid"}"#).unwrap();
            }
        }
        std::os::unix::fs::symlink(latest, folder.join("latest")).unwrap();
        RetentionLimits { runs: Some(1), ..RetentionLimits::default() }
            .apply(&Engine::from(&[] as &[_]), &RunStore::open(store.path()).unwrap());
        names.iter().filter(|name| folder.join(name).exists()).map(ToString::to_string).collect()
    }

    #[test]
    fn the_newest_run_the_latest_link_and_renamed_runs_survive() {
        let old = "20200101T000000Z";
        let ninth = "20200102T000000Z-9";
        let tenth = "20200102T000000Z-10";
        let killed = "20200103T000000Z-99";
        let future = "29990101T000000Z";
        assert_eq!(survivors(&["baseline", "0-first", old, ninth], "gone"), ["baseline", "0-first", ninth]);
        assert_eq!(survivors(&[ninth, tenth], "gone"), [tenth]);
        assert_eq!(survivors(&[old, ninth, future], ninth), [ninth, future]);
        assert_eq!(survivors(&[old, ninth, killed], killed), [ninth, killed]);
    }
}
