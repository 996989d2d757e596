//! What a checker says.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hash;

use duress_core::history::Time;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::budget::Limit;
use crate::text;

/// Whether the target kept its promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// It did, as far as this history can tell.
    Valid,
    /// It can't be told; the report says why.
    Unknown,
    /// It did not; the report proves it.
    Invalid,
}

impl Verdict {
    /// The verdict on two things together: one violation is enough to be invalid, and one doubt
    /// to be unknown.
    pub fn merge(self, other: Verdict) -> Verdict {
        self.max(other)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Valid => "valid",
            Verdict::Unknown => "unknown",
            Verdict::Invalid => "invalid",
        })
    }
}

/// Which kind of not valid. Ordered by what to look at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// The history or the budget doesn't suffice for a verdict.
    Inconclusive,
    /// The target was asked and did not serve.
    Unavailable,
    /// The harness itself failed; this says nothing about the target.
    Infrastructure,
    /// The target broke a promise.
    Bug,
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Class::Inconclusive => "inconclusive",
            Class::Unavailable => "unavailable",
            Class::Infrastructure => "infrastructure",
            Class::Bug => "bug",
        })
    }
}

/// Rows under headings, for whoever shows reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Table {
    /// What the table shows.
    pub title: String,
    /// The headings.
    pub columns: Vec<String>,
    /// The rows, each as long as `columns`.
    pub rows: Vec<Vec<String>>,
}

/// Things and what leads from one to the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Drawing {
    /// The things, by short names.
    pub nodes: Vec<String>,
    /// From which of them to which, and why.
    pub edges: Vec<(usize, usize, String)>,
}

/// Something that somebody had from one moment to another: a lock, the lead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Bar {
    /// Who had it.
    pub who: String,
    /// What it was, and how it ended.
    pub what: String,
    /// Since when.
    #[cfg_attr(feature = "schemars", schemars(with = "u64"))]
    pub from: Time,
    /// Until when.
    #[cfg_attr(feature = "schemars", schemars(with = "u64"))]
    pub to: Time,
}

/// What one checker says of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Report {
    /// Which checker.
    pub checker: SmolStr,
    /// Its verdict.
    pub verdict: Verdict,
    /// The verdict in one sentence.
    pub summary: String,
    /// The story behind it, line by line: why it is invalid or unknown, and remarks.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub explanation: Vec<String>,
    /// What was measured or counted, by stable names that end in their unit where they have one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub figures: BTreeMap<SmolStr, f64>,
    /// What was measured or counted, for people.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub tables: Vec<Table>,
    /// The operations that show a violation, as few as were found: their indices among those of the
    /// history that was judged, ascending. Empty if the checker names none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub core: Vec<usize>,
    /// The orders that were tried of those operations, where there are few, and what each fails at.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub orders: Vec<DeadEnd>,
    /// What can be drawn of a violation: a cycle.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub drawing: Option<Drawing>,
    /// Who had what at the same time, though only one may have it.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub bars: Vec<Bar>,
    /// Which kind of not valid; `None` exactly when the verdict is valid.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub class: Option<Class>,
}

impl Report {
    fn new(checker: &str, verdict: Verdict, class: Option<Class>, summary: String) -> Report {
        Report {
            checker: checker.into(),
            verdict,
            summary,
            explanation: Vec::new(),
            figures: BTreeMap::new(),
            tables: Vec::new(),
            core: Vec::new(),
            orders: Vec::new(),
            drawing: None,
            bars: Vec::new(),
            class,
        }
    }

    /// A report that finds nothing wrong.
    pub fn valid(checker: &str, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Valid, None, summary.into())
    }

    /// A report that can't tell.
    pub fn unknown(checker: &str, class: Class, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Unknown, Some(class), summary.into())
    }

    /// A report on a history of which one operation, at `place`, has no meaning for the judge.
    pub fn unfit(checker: &str, place: &str, why: &str) -> Report {
        let summary = format!("{} has no meaning for {checker}: {why}.", text::capital(place));
        let mut report = Report::unknown(checker, Class::Inconclusive, summary);
        report.figure(Report::UNFIT, 1.0);
        report
    }

    /// The figure of a report that says that some operation has no meaning for the judge.
    pub const UNFIT: &str = "unfit";

    /// Whether the judge had no meaning for an operation, so that it judged nothing.
    pub fn is_unfit(&self) -> bool {
        self.figures.contains_key(Report::UNFIT)
    }

    /// A report on a history in which nothing shows what there was.
    pub fn silent(checker: &str) -> Report {
        Report::unknown(checker, Class::Inconclusive, "Nothing was read or taken out: nothing to judge.")
    }

    /// The figure of a report whose judge had to give up a search.
    pub const GIVEN_UP: &str = "given_up";

    /// The figure of a report whose judge gave up for want of time alone.
    pub const OUT_OF_TIME: &str = "out_of_time";

    /// A report on searches that met these limits, and how far they came.
    pub fn ran_out(checker: &str, limits: impl IntoIterator<Item = Limit>, how_far: &str) -> Report {
        let memory = limits.into_iter().any(|limit| limit == Limit::Memory);
        let (limit, what) = if memory { (Limit::Memory, "memory") } else { (Limit::Time, "time") };
        let mut report =
            Report::unknown(checker, Class::Inconclusive, format!("The search ran out of {what}: {how_far}."));
        report.give_up(limit);
        report
    }

    /// Notes that the judge met this limit.
    pub fn give_up(&mut self, limit: Limit) {
        self.figure(Report::GIVEN_UP, 1.0);
        if limit == Limit::Time {
            self.figure(Report::OUT_OF_TIME, 1.0);
        }
    }

    /// Whether the judge might have found something with more time alone.
    pub fn is_out_of_time(&self) -> bool {
        self.figures.contains_key(Report::OUT_OF_TIME)
    }

    /// Whether the judge might have found something, with more time or memory.
    pub fn gave_up(&self) -> bool {
        self.figures.contains_key(Report::GIVEN_UP)
    }

    /// A report of a broken promise.
    pub fn invalid(checker: &str, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Invalid, Some(Class::Bug), summary.into())
    }

    /// Operations get the numbers that they have in another history.
    pub fn renumber(&mut self, numbers: &[usize]) {
        let orders = self.orders.iter_mut().flat_map(|end| end.order.iter_mut().chain([&mut end.impossible]));
        self.core.iter_mut().chain(orders).for_each(|at| *at = numbers[*at]);
    }

    /// Adds a figure.
    pub fn figure(&mut self, name: impl Into<SmolStr>, value: f64) {
        self.figures.insert(name.into(), value);
    }
}

/// What all checkers say of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Results {
    /// The verdict on the run.
    pub verdict: Verdict,
    /// Which kind of not valid.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub class: Option<Class>,
    /// Each checker's report, in the order in which the checkers were given.
    pub reports: Vec<Report>,
}

impl Results {
    /// Puts reports together. No reports at all are `unknown`: nothing has been judged.
    pub fn of(reports: Vec<Report>) -> Results {
        let Some(verdict) = reports.iter().map(|r| r.verdict).reduce(Verdict::merge) else {
            return Results { verdict: Verdict::Unknown, class: Some(Class::Inconclusive), reports };
        };
        let class = reports.iter().filter(|r| r.verdict == verdict).filter_map(|r| r.class).max();
        Results { verdict, class, reports }
    }
}

/// An order that goes no further. Operations are told by their indices among those of the history that was
/// judged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct DeadEnd {
    /// The operations that fit, one after the other.
    pub order: Vec<usize>,
    /// One that must come next and can't.
    pub impossible: usize,
    /// What it would have given there, where that can be said.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub instead: Option<String>,
}

impl DeadEnd {
    /// The same of operations with other indices; those without one are left out.
    pub fn renamed(mut self, name: impl Fn(usize) -> Option<usize>) -> Option<DeadEnd> {
        self.order = self.order.into_iter().filter_map(&name).collect();
        self.impossible = name(self.impossible)?;
        Some(self)
    }
}
