//! Regressions, stored in the user's repository. A hunt runs them first.
//!
//! `duress-seeds/<scenario>.txt` has one sorted line per seed, so that it merges cleanly. No seed determines a case that
//! a guided search has derived, so those go to `<scenario>.cases.jsonl`, in the format of a corpus file.

use std::path::{Path, PathBuf};

use duress_hunt::guided::CaseFormat;
use duress_hunt::{Example, Origin};
use duress_scenario::Scenario;

use super::corpus::read_cases;
use super::{HuntRequest, store};
use crate::{Engine, Failure, SIM, files};

/// The maximum number of regressions in a file.
const MAX_REGRESSIONS: usize = 10_000;
const HEADER: &str = "# Regression seeds, which `duress hunt` runs first. Columns: seed, violated property, version.";
/// The last word of a seed that failed with the scenario as written.
const AS_WRITTEN: &str = "as-written";

/// The regressions of one scenario on one executor.
pub(super) struct SeedStore {
    file: PathBuf,
    known: Vec<Origin>,
    /// The number of cases that no longer fit the scenario.
    pub(super) unfitting: usize,
}

/// The start of the names of a scenario's files. A seed means another run in each simulator and on real processes.
pub(super) fn name(scenario: &Scenario, request: &HuntRequest) -> String {
    let suffix = request.backend.as_deref().map_or("", |backend| if backend == SIM { ".sim" } else { ".real" });
    format!("{}{suffix}", scenario.name)
}

/// The run that a line names. `None` for a comment, and for anything else that does not start with a seed.
fn parse(line: &[u8]) -> Option<Origin> {
    let line = String::from_utf8_lossy(line);
    let mut words = line.split_whitespace();
    let seed = words.next()?.parse().ok()?;
    Some(if words.next_back() == Some(AS_WRITTEN) { Origin::Written(seed) } else { Origin::Seed(seed) })
}

/// The lines of a file, which need not be valid UTF-8. A missing file has none.
fn lines(file: &Path) -> Result<Vec<Vec<u8>>, Failure> {
    let bytes = store::read(file)?.unwrap_or_default();
    if bytes.contains(&0) {
        return Err(Failure::Usage(format!("{}: the file is binary", file.display())));
    }
    let separator = if bytes.contains(&b'\n') { b'\n' } else { b'\r' };
    let bytes = bytes.strip_suffix(&[separator]).unwrap_or(&bytes);
    Ok(bytes.split(|byte| *byte == separator).filter(|_| !bytes.is_empty()).map(Vec::from).collect())
}

impl SeedStore {
    /// Reads the regressions with this name.
    pub(super) fn open(
        engine: &Engine,
        folder: &Path,
        name: &str,
        format: &CaseFormat<'_>,
    ) -> Result<SeedStore, Failure> {
        if !folder.is_dir() {
            return Err(Failure::Usage(format!("the regression directory {} does not exist", folder.display())));
        }
        let mut store = SeedStore { file: folder.join(format!("{name}.txt")), known: Vec::new(), unfitting: 0 };
        for (line, number) in lines(&store.file)?.iter().zip(1..) {
            let text = String::from_utf8_lossy(line);
            match parse(line) {
                Some(origin) => store.known.push(origin),
                None if text.trim().chars().next().is_none_or(|first| first == '#') => {}
                None => engine.warn(&format!(
                    "warning: {}, line {number}: skipped, because it has no seed",
                    store.file.display()
                )),
            }
        }
        store.known.sort_by_key(|origin| (origin.seed(), matches!(origin, Origin::Written(_))));
        store.known.dedup();
        let (cases, unfitting) = read_cases(engine, &format.lenient(), &store.case_file(), usize::MAX)?;
        store.unfitting = unfitting;
        store.known.extend(cases.into_iter().map(Origin::Derived));
        if store.known.len() > MAX_REGRESSIONS {
            let file = store.file.display();
            return Err(Failure::Usage(format!("{file}: more than {MAX_REGRESSIONS} regressions; delete the oldest")));
        }
        Ok(store)
    }

    /// The runs that failed in earlier hunts.
    pub(super) fn origins(&self) -> Vec<Origin> {
        self.known.clone()
    }

    fn case_file(&self) -> PathBuf {
        self.file.with_extension("cases.jsonl")
    }

    /// The file that holds a run of this kind.
    pub(super) fn file_of(&self, origin: &Origin) -> PathBuf {
        if origin.recipe().is_some() { self.case_file() } else { self.file.clone() }
    }

    /// Adds the runs that are new, and returns the files that have changed. Every other line stays as it is.
    pub(super) fn add(&self, engine: &Engine, examples: &[Example], format: &CaseFormat<'_>) -> Vec<PathBuf> {
        let mut changed = Vec::new();
        for example in examples.iter().filter(|example| !self.known.contains(&example.origin)) {
            let file = self.file_of(&example.origin);
            match insert(&file, example, format) {
                Ok(true) if !changed.contains(&file) => changed.push(file),
                Ok(_) => {}
                Err(failure) => engine.warn(&format!("warning: cannot save the regression: {failure}")),
            }
        }
        changed
    }
}

/// Adds a run to a file, and returns whether it was new. The file is read again, because another hunt may have changed it.
fn insert(file: &Path, Example { anomaly, origin, .. }: &Example, format: &CaseFormat<'_>) -> Result<bool, Failure> {
    let mut lines = lines(file)?;
    let (line, at) = match origin {
        Origin::Derived(recipe) => {
            let line = Vec::from(format.write(std::slice::from_ref(recipe)).trim_end());
            if lines.iter().any(|known| known.trim_ascii_end() == line) {
                return Ok(false);
            }
            let at = lines.iter().position(|known| *known > line);
            (line, at)
        }
        _ if lines.iter().any(|line| parse(line).as_ref() == Some(origin)) => return Ok(false),
        _ => {
            lines.extend(lines.is_empty().then(|| HEADER.into()));
            let property = anomaly.checker.replace(|c: char| !c.is_ascii_graphic(), "-");
            let kind = if let Origin::Written(_) = origin { AS_WRITTEN } else { "" };
            let line = format!("{} {property} {} {kind}", origin.seed(), env!("CARGO_PKG_VERSION"));
            let at = lines.iter().position(|known| parse(known).is_some_and(|known| known.seed() > origin.seed()));
            (line.trim_end().into(), at)
        }
    };
    lines.insert(at.unwrap_or(lines.len()), line);
    lines.push(Vec::new());
    let written = files::replace(file, &lines.join(&b'\n'));
    written.map(|()| true).map_err(|e| Failure::infrastructure(&format!("cannot write {}", file.display()), e))
}
