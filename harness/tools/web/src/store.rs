//! Lists and searches stored runs, and restricts which of their files can be read.

use std::cmp::Reverse;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_checker_api::{Class, Verdict};
use duress_core::migration::names;
use duress_engine::{files, run_dir, versioned};
use duress_report::ci::outcome_name;
use rayon::prelude::*;
use serde::Deserialize;

/// Maximum number of runs that are searched.
const MAX_RUNS: usize = 100_000;

/// A folder with runs: `<scenario>/<time>/`.
#[derive(Clone, Debug)]
pub(crate) struct RunStore(PathBuf);

/// A search query. An empty field matches every run.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RunQuery {
    /// Words that must occur in the scenario, its name, the run's time or its outcome.
    pub(crate) q: String,
    /// An outcome class, or `unfinished`.
    pub(crate) outcome: String,
    /// The target's kind.
    pub(crate) target: String,
    /// A kind of fault that the scenario has or plans.
    pub(crate) fault: String,
    /// The first day, such as `2027-01-31`.
    pub(crate) from: String,
    /// The last day.
    pub(crate) to: String,
    /// The page of results, starting at 0.
    pub(crate) page: usize,
}

impl RunQuery {
    /// Whether a run's directory name is in the date range. Reads no files.
    fn matches_date(&self, time: &str) -> bool {
        let from = self.from.replace('-', "");
        let to = self.to.replace('-', "");
        let day = time.get(..8).unwrap_or(time);
        (from.is_empty() || day >= from.as_str()) && (to.is_empty() || day <= to.as_str())
    }

    fn matches(&self, run: &StoredRun, words: &[String]) -> bool {
        let is = |filter: &String, actual: &str| filter.is_empty() || filter == actual;
        is(&self.outcome, &run.outcome)
            && is(&self.target, &run.target)
            && (self.fault.is_empty() || names_fault(&run.faults, &self.fault))
            && words.iter().all(|word| run.text.contains(word))
    }
}

/// Whether `text` contains the fault kind `name` as a whole word, under its current or its old name.
fn names_fault(text: &str, name: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric() && c != '-').any(|word| names::current(word) == name)
}

/// A run in the store.
#[derive(Clone, Debug)]
pub(crate) struct StoredRun {
    /// The name of the folder.
    pub(crate) scenario: String,
    /// The scenario's own name, which its runs, hunts and replays share.
    pub(crate) name: String,
    /// The directory name, which is the start time in UTC.
    pub(crate) time: String,
    /// `None` while the run is active, or if it was killed.
    pub(crate) verdict: Option<Verdict>,
    /// The outcome class, or `unfinished`.
    pub(crate) outcome: String,
    /// The first repro file, for a hunt with findings.
    pub(crate) finding: Option<String>,
    /// Whether the directory has a scenario. Those of suites and merges have none.
    pub(crate) has_scenario: bool,
    /// The target's kind.
    pub(crate) target: String,
    /// The scenario's seed. A suite has none.
    pub(crate) seed: Option<u64>,
    /// The scenario's `faults` section.
    faults: String,
    /// The lowercase text for full-text search.
    text: String,
}

impl StoredRun {
    pub(crate) fn has_violation(&self) -> bool {
        self.verdict == Some(Verdict::Invalid) || self.outcome == "unavailable"
    }

    pub(crate) fn report_url(&self) -> String {
        format!("/runs/{}/{}/report.html", self.scenario, self.time)
    }

    /// The start time as `2027-01-31 12:00:00`, or the name of a renamed run.
    pub(crate) fn start_time(&self) -> String {
        let time = &self.time;
        if run_dir::started(time).is_none() {
            return time.clone();
        }
        format!("{}-{}-{} {}:{}:{}", &time[..4], &time[4..6], &time[6..8], &time[9..11], &time[11..13], &time[13..15])
    }
}

/// The part of a run's results that the list shows.
#[derive(Deserialize)]
pub(crate) struct ResultsHeader {
    pub(crate) verdict: Verdict,
    #[serde(default)]
    class: Option<Class>,
}

impl ResultsHeader {
    /// The class of the verdict. Validations store none.
    fn class(&self) -> Option<Class> {
        self.class.or(match self.verdict {
            Verdict::Valid => None,
            Verdict::Unknown => Some(Class::Inconclusive),
            Verdict::Invalid => Some(Class::Bug),
        })
    }

    /// Reads a results file. A run's file may be large but starts with these fields, so a prefix is tried first.
    pub(crate) fn read(path: &Path) -> Option<ResultsHeader> {
        const HEAD: u64 = 256;
        let mut file = std::fs::File::open(path).ok()?;
        let mut text = String::new();
        let is_short = file.metadata().is_ok_and(|metadata| metadata.len() <= HEAD);
        (&mut file)
            .take(HEAD)
            .read_to_string(&mut text)
            .ok()
            .filter(|_| !is_short)
            .and_then(|_| {
                let (head, _) = text.split_once("\"reports\"")?;
                serde_json::from_str(&format!("{}}}", head.trim_end().trim_end_matches(','))).ok()
            })
            .or_else(|| {
                let json = std::fs::read(path).ok()?;
                match versioned::require_known(&json) {
                    Ok(()) => serde_json::from_slice(&json).ok(),
                    Err(_) => Some(ResultsHeader { verdict: Verdict::Unknown, class: None }),
                }
            })
    }
}

impl RunStore {
    /// The store in a folder.
    pub(crate) fn open(folder: &Path) -> std::io::Result<RunStore> {
        folder.canonicalize().map(RunStore)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// All matching runs, newest first. O(n log n).
    pub(crate) fn runs(&self, search: &RunQuery) -> Vec<StoredRun> {
        let words: Vec<String> = search.q.to_lowercase().split_whitespace().map(str::to_owned).collect();
        let matches = |run: &StoredRun| search.matches(run, &words);
        let times = |scenario: String| {
            let times = folders(&self.0.join(&scenario)).into_iter().filter(|time| search.matches_date(time));
            times.map(move |time| (scenario.clone(), time))
        };
        let all: Vec<(String, String)> = folders(&self.0).into_iter().flat_map(times).take(MAX_RUNS).collect();
        // Each run needs two file reads, so read in parallel.
        let found = all.par_iter().filter_map(|(scenario, time)| load_run(&self.0, scenario, time).filter(matches));
        let mut runs: Vec<StoredRun> = found.collect();
        // Renamed runs have no start time, and come last.
        runs.sort_by_cached_key(|run| (Reverse((run_dir::started(&run.time), run.time.clone())), run.scenario.clone()));
        runs
    }

    /// The directory of a run, if it exists inside the store and is not a symlink.
    pub(crate) fn run(&self, scenario: &str, time: &str) -> Option<PathBuf> {
        let path = self.0.join(safe_component(scenario)?).join(safe_component(time)?);
        let real = path.canonicalize().ok()?;
        (real == path && real.is_dir()).then_some(real)
    }

    /// A file of a run. Only known file names are allowed.
    pub(crate) fn file(&self, scenario: &str, time: &str, name: &str) -> Option<PathBuf> {
        const FILES: [&str; 12] = [
            "report.html",
            "scenario.yaml",
            "results.json",
            "history.jsonl",
            "run.json",
            "hunt.json",
            "validate.json",
            "summary.json",
            "coverage.json",
            "suite.jsonl",
            "duress.log",
            "capture.pcapng",
        ];
        if !FILES.contains(&name) && !safe_component(name)?.ends_with(".repro.yaml") {
            return None;
        }
        regular(self.run(scenario, time)?.join(name))
    }
}

/// `path`, if it is a regular file. A received run may hold links to this machine's files, or pipes that never end.
pub(crate) fn regular(path: PathBuf) -> Option<PathBuf> {
    path.symlink_metadata().is_ok_and(|found| found.is_file()).then_some(path)
}

/// Whether a command is still working in a run's directory. It holds a shared lock on the directory until it exits.
/// Recent writes count too, because older versions and some network file systems do not lock.
pub(crate) fn is_active(directory: &Path) -> bool {
    const GRACE: Duration = Duration::from_secs(10);
    let is_recent = |path: &Path| {
        let modified = path.symlink_metadata().and_then(|found| found.modified());
        modified.is_ok_and(|time| time.elapsed().unwrap_or_else(|ahead| ahead.duration()) < GRACE)
    };
    let is_locked = |file: std::fs::File| matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock));
    is_recent(directory)
        || is_recent(&directory.join("history.jsonl"))
        || std::fs::File::open(directory).is_ok_and(is_locked)
}

/// The verdict and headline of a stored HTML report, which is the only result of a validation by version 0.1.
pub(crate) fn report_headline(directory: &Path) -> Option<(Verdict, String)> {
    let mut head = Vec::new();
    std::fs::File::open(regular(directory.join("report.html"))?).ok()?.take(1 << 15).read_to_end(&mut head).ok()?;
    let head = String::from_utf8_lossy(&head);
    let between = |start: &str, end: &str| Some(head.split_once(start)?.1.split_once(end)?.0);
    let verdict = serde_json::from_value(between("<title>", ":")?.into()).ok()?;
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")];
    let escaped = between("<h1>", "</h1>")?.to_owned();
    Some((verdict, entities.iter().fold(escaped, |text, (entity, plain)| text.replace(entity, plain))))
}

/// `name`, if it is safe to use as one path component.
fn safe_component(name: &str) -> Option<&str> {
    let plain = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    (!name.is_empty() && !name.starts_with('.') && name.chars().all(plain)).then_some(name)
}

fn folders(path: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| safe_component(name).is_some())
        .collect()
}

fn load_run(store: &Path, scenario: &str, time: &str) -> Option<StoredRun> {
    let path = store.join(scenario).join(time);
    let yaml = regular(path.join("scenario.yaml")).and_then(|file| files::read(&file).ok());
    let yaml = yaml.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let header = ["results.json", "hunt.json", "suite.json", "validate.json", "summary.json"]
        .iter()
        .find_map(|name| ResultsHeader::read(&regular(path.join(name))?))
        .or_else(|| report_headline(&path).map(|(verdict, _)| ResultsHeader { verdict, class: None }));
    let has_scenario = yaml.is_some();
    if !has_scenario && !["suite.jsonl", "summary.json", "validate.json"].iter().any(|name| path.join(name).is_file()) {
        return None;
    }
    let outcome = header.as_ref().map_or_else(|| "unfinished".into(), |header| outcome_name(header.class()));
    let yaml = yaml.unwrap_or_default();
    let target = section(&yaml, "target").find_map(|line| line.trim().strip_prefix("kind: "));
    let target = target.unwrap_or_default().to_owned();
    let faults = section(&yaml, "faults").collect::<Vec<_>>().join("\n");
    let text = format!("{scenario} {time} {outcome} {yaml}").to_lowercase();
    let seed = yaml.lines().find_map(|line| line.strip_prefix("seed: ")?.parse().ok());
    let verdict = header.map(|header| header.verdict);
    let finding = || {
        let file_names =
            std::fs::read_dir(&path).ok()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        file_names.filter(|name| safe_component(name).is_some() && name.ends_with(".repro.yaml")).min()
    };
    let finding = if outcome == "bug" && (scenario.ends_with("-hunt") || !has_scenario) { finding() } else { None };
    Some(StoredRun {
        scenario: scenario.into(),
        name: yaml.lines().find_map(|line| line.strip_prefix("name: ")).unwrap_or(scenario).into(),
        time: time.into(),
        verdict,
        outcome,
        finding,
        has_scenario,
        target,
        seed,
        faults,
        text,
    })
}

/// The lines of a top-level key in a scenario as it is stored.
fn section<'t>(scenario: &'t str, key: &str) -> impl Iterator<Item = &'t str> {
    let begins = format!("{key}:");
    let mut lines = scenario.lines().skip_while(move |line| !line.starts_with(&begins));
    let first = lines.next();
    first.into_iter().chain(lines.take_while(|line| line.starts_with([' ', '-'])))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(folder: &Path) -> RunStore {
        for (scenario, time, results) in
            [("atc", "1", "invalid\",\"class\":\"bug"), ("atc", "3", "valid"), ("ring", "2", "")]
        {
            let path = folder.join("runs").join(scenario).join(time);
            std::fs::create_dir_all(&path).unwrap();
            let yaml = format!("name: {scenario}\ntarget:\n  kind: {scenario}-{time}\nfaults:\n- pause: n1\nseed: 1\n");
            std::fs::write(path.join("scenario.yaml"), yaml).unwrap();
            if !results.is_empty() {
                std::fs::write(path.join("results.json"), format!("{{\"verdict\":\"{results}\",\"reports\":[]}}"))
                    .unwrap();
            }
        }
        std::fs::write(folder.join("secret"), "x").unwrap();
        RunStore::open(&folder.join("runs")).unwrap()
    }

    #[test]
    fn runs_are_found_by_words_and_outcome_the_newest_first() {
        let folder = tempfile::tempdir().unwrap();
        let store = store(folder.path());
        let found = |search: RunQuery| -> Vec<String> { store.runs(&search).into_iter().map(|run| run.time).collect() };
        assert_eq!(found(RunQuery::default()), ["3", "2", "1"]);
        let text = |text: &str| text.to_owned();
        assert_eq!(found(RunQuery { q: text("pause ATC"), ..RunQuery::default() }), ["3", "1"]);
        assert_eq!(found(RunQuery { outcome: text("bug"), ..RunQuery::default() }), ["1"]);
        assert_eq!(found(RunQuery { outcome: text("unfinished"), ..RunQuery::default() }), ["2"]);
        assert_eq!(found(RunQuery { target: text("atc-3"), ..RunQuery::default() }), ["3"]);
        assert_eq!(found(RunQuery { fault: text("pause"), ..RunQuery::default() }), ["3", "2", "1"]);
        assert!(found(RunQuery { fault: text("crash"), ..RunQuery::default() }).is_empty());
        assert_eq!(found(RunQuery { from: text("2"), to: text("2"), ..RunQuery::default() }), ["2"]);
    }

    #[test]
    fn a_validation_is_finished_with_either_kind_of_result() {
        for (name, text) in [
            ("validate.json", r#"{"verdict":"invalid"}"#),
            ("report.html", "<title>invalid: ring</title><h1>Unsafe</h1>"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let store = store(folder.path());
            std::fs::write(store.path().join("ring/2").join(name), text).unwrap();
            assert_eq!(load_run(store.path(), "ring", "2").unwrap().outcome, "bug", "{name}");
        }
    }

    #[test]
    fn date_range_includes_whole_days() {
        let search = RunQuery { from: "2027-01-30".into(), to: "2027-01-31".into(), ..RunQuery::default() };
        let times = ["20270129T235959Z", "20270130T000000Z", "20270131T235959Z-1", "20270201T000000Z"];
        assert_eq!(times.map(|time| search.matches_date(time)), [false, true, true, false]);
    }

    #[test]
    fn reads_verdict_from_prefix_of_large_results() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("results.json");
        for (text, class) in [
            (
                format!("{{\"verdict\":\"invalid\",\"class\":\"bug\",\"reports\":[\"{}\"]}}", "x".repeat(500)),
                Some(Class::Bug),
            ),
            (format!("{{\"verdict\":\"invalid\",\"reports\":[\"{}\"]", "x".repeat(500)), None),
            (
                format!("{{\"more\":\"{}\",\"verdict\":\"invalid\",\"class\":\"bug\"}}", "x".repeat(500)),
                Some(Class::Bug),
            ),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(ResultsHeader::read(&file).unwrap().class, class);
        }
    }

    #[test]
    fn nothing_outside_the_store_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        let store = store(folder.path());
        std::os::unix::fs::symlink(folder.path(), store.path().join("out")).unwrap();
        std::os::unix::fs::symlink(folder.path().join("secret"), store.path().join("atc/1/duress.log")).unwrap();
        assert!(store.file("atc", "1", "scenario.yaml").is_some());
        for (scenario, time, name) in [
            ("..", "..", "secret"),
            ("atc", "..", "scenario.yaml"),
            ("atc", "1", "../1/scenario.yaml"),
            ("atc", "1", "duress.log"),
            ("out", "runs", "scenario.yaml"),
            ("atc/1", ".", "scenario.yaml"),
            ("atc", "1", "/etc/passwd"),
            ("", "", "secret"),
            ("atc", "1", "other.txt"),
            ("atc", "1", "..%2f.repro.yaml"),
            ("atc\0", "1", "scenario.yaml"),
        ] {
            assert!(store.file(scenario, time, name).is_none(), "{scenario} {time} {name}");
        }
    }
}
