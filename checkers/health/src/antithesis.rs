//! The `antithesis` checker: evaluates the assertions that programs report through an Antithesis SDK.
//!
//! An SDK writes JSON lines to the file that `ANTITHESIS_SDK_LOCAL_OUTPUT` names. Each process reports the first pass and
//! the first failure of an assertion, and some SDKs also declare all assertions at the start. The files are not part of a
//! history, so the caller opens them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::LazyLock;
use std::time::Duration;

use duress_checker_api::Report;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Deadline, Obligation, Table, text};
use duress_logs::assertions::Writer;
use regex_lite::{Captures, Regex};
use serde_json::{Deserializer, Value};

use crate::quoting::printable;

/// The name of the checker.
pub const NAME: &str = "antithesis";

/// The maximum number of assertions that are listed as marks.
const MAX_MARKS: usize = 10_000;
/// The maximum number of failed assertions that a run reports.
const MAX_FAILURES: usize = 20;
const MAX_LINE_BYTES: u64 = 4 << 20;
/// Go's SDK fails this assertion of its own in a binary without cgo, which works here.
const CGO_NOTICE: &str = "Go application under test compiled with CGO enabled";

/// C's stdio writes multiples of this many bytes while its buffer overflows.
const BLOCK_BYTES: u64 = 1 << 10;

/// A file of assertions.
#[derive(Clone, Debug)]
pub struct Source {
    /// The name of the process in the report, such as `n1` or `a client on c1`.
    pub name: String,
    /// The file's path in the run directory.
    pub path: String,
    /// The program that wrote the file.
    pub writer: Writer,
    /// Whether the end of the run killed the process, so that it could not flush the file.
    pub was_killed: bool,
}

impl Source {
    /// Identifies the program across nodes and incarnations.
    fn program(&self) -> Writer {
        match &self.writer {
            Writer::Node { sidecar, .. } => Writer::Node { incarnation: 0, sidecar: sidecar.clone() },
            other => other.clone(),
        }
    }
}

/// The state of an assertion. A later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    #[default]
    NeverReached,
    /// A `sometimes` assertion was evaluated, and was false each time.
    NeverTrue,
    Passed,
    Failed,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::NeverReached => "never reached",
            State::NeverTrue => "never true",
            State::Passed => "passed",
            State::Failed => "failed",
        }
    }
}

/// The assertions of one run.
#[derive(Debug)]
pub struct Assertions {
    marks: BTreeMap<String, bool>,
    /// Every assertion by its ID, with its kind as the SDK spells it.
    states: BTreeMap<String, (String, State)>,
    /// The ID and a description of each failed assertion, in the order of the files.
    failures: Vec<(String, String)>,
    /// Why records may be missing.
    shortfall: Option<String>,
    /// The files that are empty or end with a block that cuts a record.
    unflushed: Vec<Source>,
    /// The programs that are shown to write each record at once.
    unbuffered: Vec<Writer>,
    evaluations: usize,
    deadline: Deadline,
}

impl Assertions {
    /// Starts without records. Reading gives up after `time`.
    pub fn new(time: Duration) -> Assertions {
        let (marks, states, failures, shortfall, unflushed, unbuffered, evaluations) = Default::default();
        Assertions {
            marks,
            states,
            failures,
            shortfall,
            unflushed,
            unbuffered,
            evaluations,
            deadline: Deadline::after(time),
        }
    }

    /// Adds the records in a file.
    pub fn read(&mut self, source: &Source, contents: io::Result<impl Read>) {
        if let Err(error) = contents.and_then(|contents| self.read_lines(source, BufReader::new(contents))) {
            self.shortfall.get_or_insert(format!("Assertions in {} may be lost: {error}.", source.path));
        }
    }

    fn read_lines(&mut self, source: &Source, mut contents: impl BufRead) -> io::Result<()> {
        let mut bytes = Vec::new();
        let mut damaged = None;
        let mut size = 0;
        let mut is_cut = false;
        for number in 1_u64.. {
            bytes.clear();
            let length = contents.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut bytes)? as u64;
            if length == 0 {
                break;
            } else if self.deadline.passed() {
                return Err(io::Error::other("the time budget ran out"));
            }
            // A truncation leaves a hole before the next record of another process.
            let line = String::from_utf8_lossy(&bytes);
            let records = line.rsplit('\0').next().unwrap_or_default();
            let is_valid = self.add_line(source, &with_quoted_floats(records));
            // The process was killed during the write, or with the rest of the record in its buffer.
            is_cut = !is_valid && !line.ends_with('\n') && length < MAX_LINE_BYTES && records.starts_with('{');
            size += length;
            if records.len() < line.len() || !(is_valid || is_cut) {
                damaged.get_or_insert(number);
            }
        }
        if size == 0 || (is_cut && size.is_multiple_of(BLOCK_BYTES)) {
            // A command flushes its file when it exits.
            self.unflushed.extend((source.writer != Writer::Command).then(|| source.clone()));
        } else if source.was_killed && !is_cut {
            self.note_unbuffered(source);
        }
        let advice = "if several processes of the node use an SDK that truncates the file, upgrade it";
        damaged.map_or(Ok(()), |line| Err(io::Error::other(format!("line {line} is not a record; {advice}"))))
    }

    fn note_unbuffered(&mut self, source: &Source) {
        if !self.unbuffered.contains(&source.program()) {
            self.unbuffered.push(source.program());
        }
    }

    /// Returns whether the line is well formed. It has several records if threads wrote their line breaks separately.
    fn add_line(&mut self, source: &Source, line: &str) -> bool {
        Deserializer::from_str(line).into_iter::<Value>().all(|record| match record {
            Ok(record @ Value::Object(_)) => {
                // Go's SDK has no buffer, but older versions leave the file empty until the first assertion.
                if record["antithesis_sdk"]["language"]["name"] == "Go" {
                    self.note_unbuffered(source);
                }
                record.get("antithesis_assert").is_none_or(|one| self.add(&source.name, one).is_some())
            }
            _ => false,
        })
    }

    fn add(&mut self, node: &str, record: &Value) -> Option<()> {
        let id = printable(record["id"].as_str().or(record["message"].as_str())?);
        let hit = record["hit"].as_bool()?;
        let must_hit = record["must_hit"].as_bool()?;
        let holds = record["condition"].as_bool()?;
        let (is_reached, has_failed) = match record["assert_type"].as_str()? {
            _ if id == CGO_NOTICE => return Some(()),
            "always" => (hit, hit && !holds),
            "sometimes" => (hit && holds, false),
            "reachability" => (hit, hit && !must_hit),
            _ => return None,
        };
        self.evaluations += usize::from(hit);
        if has_failed && self.failures.len() < MAX_FAILURES && self.failures.iter().all(|(known, _)| *known != id) {
            self.failures.push((id.clone(), describe(node, &id, record)));
        }
        if self.states.len() < MAX_MARKS || self.states.contains_key(&id) {
            let state = match () {
                () if has_failed => State::Failed,
                () if hit && !is_reached => State::NeverTrue,
                () if is_reached || !must_hit && record["assert_type"] != "sometimes" => State::Passed,
                () => State::NeverReached,
            };
            let kind = record["display_type"].as_str().or(record["assert_type"].as_str())?;
            let known = &mut self.states.entry(id.clone()).or_insert_with(|| (printable(kind), state)).1;
            *known = state.max(*known);
        }
        if must_hit && (self.marks.len() < MAX_MARKS || self.marks.contains_key(&id)) {
            *self.marks.entry(id).or_default() |= is_reached;
        }
        Some(())
    }

    /// The `sometimes`, `reachable` and `always` assertions, and whether this run reached each. A hunt should reach all.
    pub fn into_marks(self) -> BTreeMap<String, bool> {
        self.marks
    }

    /// The IDs of the failed assertions. The report's summary describes the first, and its explanation the others.
    pub fn signatures(&self) -> Vec<String> {
        self.failures.iter().map(|(id, _)| id.clone()).collect()
    }

    /// The verdict: invalid if an assertion failed, otherwise unknown if records may be missing.
    pub fn examination(self) -> Report {
        let reached = self.marks.values().filter(|is_reached| **is_reached).count();
        let marks = self.marks.len();
        let signatures = self.signatures();
        let mut failures = self.failures.iter().map(|(_, description)| description);
        let mut report = match failures.next() {
            Some(description) => Report::invalid(NAME, description),
            None => {
                let summary = format!("No assertion failed; {reached} of {} reached.", text::count(marks, "mark"));
                Report::valid(NAME, summary)
            }
        };
        report.explanation = failures.cloned().collect();
        let row = |(id, (kind, state)): (String, (String, State))| vec![id, kind, state.name().into()];
        let rows: Vec<_> = self.states.into_iter().map(row).collect();
        let columns = ["assertion", "kind", "result"].map(Into::into).into();
        report.tables.extend((!rows.is_empty()).then(|| Table { title: "Assertions".into(), columns, rows }));
        report.set_metric("failures", self.failures.len() as f64);
        report.set_metric("evaluations", self.evaluations as f64);
        let buffered = self.unflushed.iter().find(|source| !self.unbuffered.contains(&source.program()));
        let lost = buffered.map(|Source { name, path, .. }| {
            format!("Assertions of {name} may be lost in its SDK's buffer: {path} is empty or ends inside a record.")
        });
        let examination = report.with(Evidence::new(Obligation::Logs, self.shortfall));
        examination.with(Evidence::new(Obligation::Output, lost)).with_signatures(signatures)
    }
}

/// Turns the words that Python and C++ write for floats that are not finite into JSON strings.
fn with_quoted_floats(line: &str) -> Cow<'_, str> {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#""(?:[^"\\]|\\.)*"|(-?(?:NaN|nan|Infinity|inf))"#).expect("a built-in pattern is valid")
    });
    if !["NaN", "nan", "Infinity", "inf"].iter().any(|word| line.contains(word)) {
        return Cow::Borrowed(line);
    }
    TOKEN.replace_all(line, |found: &Captures<'_>| match found.get(1) {
        Some(word) => format!("\"{}\"", word.as_str()),
        None => found[0].to_owned(),
    })
}

fn describe(node: &str, id: &str, record: &Value) -> String {
    let location = &record["location"];
    let details = &record["details"];
    let file = location["file"].as_str().filter(|file| !file.is_empty());
    let place = file.map(|file| printable(&format!("{file}:{}", location["begin_line"])));
    let has_details = details.as_object().map_or(!details.is_null(), |fields| !fields.is_empty());
    format!(
        "The assertion \"{}\" failed on {node}{}{}",
        record["message"].as_str().map_or(id.into(), printable),
        place.map(|place| format!(" at {place}")).unwrap_or_default(),
        if has_details { format!(": {}", printable(&details.to_string())) } else { ".".into() },
    )
}
