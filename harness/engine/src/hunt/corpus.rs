//! The directory through which guided searches share their most promising cases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_hunt::guided::{CaseFormat, Recipe};
use duress_scenario::Scenario;

use super::store;
use crate::{Engine, Failure, files};

/// The maximum number of files that a search reads at a time, and of cases that it takes from them.
const MAX_FILES: usize = 16;
const MAX_CASES: usize = 1_000;
/// The time between two exchanges with other searches. It doubles, because each costs up to `MAX_CASES` runs.
const FIRST_INTERVAL: Duration = Duration::from_secs(30);
const LAST_INTERVAL: Duration = Duration::from_secs(600);

pub(super) struct CorpusDirectory<'a> {
    engine: &'a Engine,
    format: &'a CaseFormat<'a>,
    folder: &'a Path,
    /// The file of this search, which is named after its first seed.
    own: PathBuf,
    seed: Seed,
    /// The hashes of the cases that the search has taken in.
    known: BTreeSet<u64>,
    exchanged: Instant,
    interval: Duration,
}

impl<'a> CorpusDirectory<'a> {
    /// Creates the directory if necessary, and returns its cases.
    pub(super) fn open(
        engine: &'a Engine,
        folder: &'a Path,
        scenario: &Scenario,
        format: &'a CaseFormat<'a>,
    ) -> Result<(CorpusDirectory<'a>, Vec<Arc<Recipe>>), Failure> {
        let seed = Seed(scenario.seed.unwrap_or_default());
        let own = folder.join(format!("{}-{}.jsonl", scenario.name, seed.0));
        let known = BTreeSet::new();
        let exchanged = Instant::now();
        let mut corpus =
            CorpusDirectory { engine, format, folder, own, seed, known, exchanged, interval: FIRST_INTERVAL };
        corpus.load(true).map(|cases| (corpus, cases))
    }

    /// The new cases of a sample of the files. Files list their rarest cases first.
    fn load(&mut self, with_own: bool) -> Result<Vec<Arc<Recipe>>, Failure> {
        let folder = self.folder;
        let unusable = |error| Failure::Usage(format!("cannot use the corpus directory {}: {error}", folder.display()));
        let entries = std::fs::create_dir_all(folder).and_then(|()| std::fs::read_dir(folder)).map_err(unusable)?;
        let is_case_file = |path: &PathBuf| path.extension().is_some_and(|end| end == "jsonl") && path.is_file();
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_case_file).collect();
        paths.retain(|path| with_own || *path != self.own);
        let order = |path: &Path| self.seed.derive(&path.file_name().unwrap_or_default().to_string_lossy()).0;
        paths.sort_by_cached_key(|path| (*path != self.own, order(path)));
        paths.truncate(MAX_FILES);
        // The next exchange takes another sample.
        self.seed = self.seed.derive("next");
        let mut cases = Vec::new();
        for path in &paths {
            cases.extend(read_cases(self.engine, self.format, path, MAX_CASES / paths.len())?.0);
        }
        cases.retain(|case| self.known.insert(Seed(0).derive(&format!("{case:?}")).0));
        Ok(cases)
    }

    /// If it is time, saves the search's cases and returns those that other searches have saved since.
    pub(super) fn exchange(&mut self, cases: &[Arc<Recipe>]) -> Vec<Arc<Recipe>> {
        if self.exchanged.elapsed() < self.interval {
            return Vec::new();
        }
        (self.exchanged, self.interval) = (Instant::now(), (self.interval * 2).min(LAST_INTERVAL));
        self.save(cases);
        self.load(false).inspect_err(|failure| self.engine.warn(&format!("warning: {failure}"))).unwrap_or_default()
    }

    /// Replaces the search's own file, unless it has no cases.
    pub(super) fn save(&self, cases: &[Arc<Recipe>]) {
        if !cases.is_empty()
            && let Err(error) = files::replace(&self.own, self.format.write(cases).as_bytes())
        {
            self.engine.warn(&format!("warning: cannot save the corpus to {}: {error}", self.own.display()));
        }
    }
}

/// Reads up to `max` cases of a file, and counts those that do not fit the hunt. A missing file has none.
pub(super) fn read_cases(
    engine: &Engine,
    format: &CaseFormat<'_>,
    file: &Path,
    max: usize,
) -> Result<(Vec<Arc<Recipe>>, usize), Failure> {
    let located = |problem: String| Failure::Usage(format!("{}: {problem}", file.display()));
    let text = String::from_utf8(store::read(file)?.unwrap_or_default()).map_err(|error| located(error.to_string()))?;
    let (cases, foreign) = format.read(&text, max).map_err(|error| located(error.to_string()))?;
    if foreign > 0 {
        engine
            .warn(&format!("warning: {}: skipped {foreign} cases for other faults, hosts or timeouts", file.display()));
    }
    Ok((cases, foreign))
}
