//! The rule by which the verdicts of several runs become one.
//!
//! A [`Tally`] counts runs that sample one claim, such as the seeds of a hunt. [`combine`] decides several claims that
//! must all hold, such as the entries of a suite or the shards of a campaign.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::verdict::{Class, Verdict};

/// The runs of one claim, by result. Adding tallies is commutative and associative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tally {
    /// Runs that met all of their obligations.
    pub valid: u64,
    /// Runs with a violation.
    pub invalid: u64,
    /// Unknown runs that lack evidence or exhausted a budget.
    pub inconclusive: u64,
    /// Unknown runs in which the target did not serve or did not recover.
    pub unavailable: u64,
    /// Runs that the harness could not carry out.
    pub infrastructure: u64,
    /// The most severe class among the invalid runs.
    pub violation: Option<Class>,
    /// The most severe reason why some of the requested work was not done, such as an interruption.
    pub gap: Option<Class>,
}

impl Tally {
    /// The tally of a single run, or of a claim that is already decided.
    pub fn of(verdict: Verdict, class: Option<Class>) -> Tally {
        let mut tally = Tally::default();
        tally.count(verdict, class, 1);
        tally
    }

    /// Counts `runs` runs with the same result.
    pub fn count(&mut self, verdict: Verdict, class: Option<Class>, runs: u64) {
        let counter = match (verdict, class) {
            (Verdict::Valid, _) => &mut self.valid,
            (Verdict::Invalid, _) => &mut self.invalid,
            (Verdict::Unknown, Some(Class::Infrastructure)) => &mut self.infrastructure,
            (Verdict::Unknown, Some(Class::Unavailable)) => &mut self.unavailable,
            (Verdict::Unknown, _) => &mut self.inconclusive,
        };
        *counter = counter.saturating_add(runs);
        if verdict == Verdict::Invalid && runs > 0 {
            self.violation = self.violation.max(class.or(Some(Class::Bug)));
        }
    }

    /// Records that some of the requested work was not done.
    pub fn mark_gap(&mut self, class: Class) {
        self.gap = self.gap.max(Some(class));
    }

    /// Adds other runs of the same claim.
    pub fn add(&mut self, other: &Tally) {
        self.count(Verdict::Valid, None, other.valid);
        self.count(Verdict::Invalid, other.violation, other.invalid);
        self.count(Verdict::Unknown, None, other.inconclusive);
        self.count(Verdict::Unknown, Some(Class::Unavailable), other.unavailable);
        self.count(Verdict::Unknown, Some(Class::Infrastructure), other.infrastructure);
        self.gap = self.gap.max(other.gap);
    }

    /// The runs that were carried out but have no verdict.
    pub fn unknown(&self) -> u64 {
        self.inconclusive.saturating_add(self.unavailable)
    }

    /// The number of runs.
    pub fn runs(&self) -> u64 {
        [self.invalid, self.unknown(), self.infrastructure].into_iter().fold(self.valid, u64::saturating_add)
    }

    /// One violation refutes the claim. Otherwise the claim is valid if all requested work was done, the target always
    /// recovered, and more than half of the runs are valid.
    pub fn conclusion(&self) -> Conclusion {
        let unknown = |class, doubt| Conclusion { verdict: Verdict::Unknown, class: Some(class), doubt: Some(doubt) };
        let runs = self.runs();
        if self.invalid > 0 {
            Conclusion { verdict: Verdict::Invalid, class: self.violation.or(Some(Class::Bug)), doubt: None }
        } else if self.gap == Some(Class::Infrastructure) || (runs > 0 && self.infrastructure == runs) {
            unknown(Class::Infrastructure, Doubt::NotCarriedOut)
        } else if self.unavailable > 0 {
            unknown(Class::Unavailable, Doubt::Unavailable)
        } else if let Some(class) = self.gap {
            unknown(class, Doubt::Unfinished)
        } else if self.valid == 0 {
            unknown(Class::Inconclusive, Doubt::NoneConclusive)
        } else if self.valid <= runs / 2 {
            unknown(Class::Inconclusive, Doubt::FewConclusive)
        } else {
            Conclusion { verdict: Verdict::Valid, class: None, doubt: None }
        }
    }
}

/// The verdict on several runs. Conclusions are ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Conclusion {
    /// The verdict.
    pub verdict: Verdict,
    /// The cause; `None` exactly when the verdict is valid.
    pub class: Option<Class>,
    /// Present exactly when the verdict is unknown.
    pub doubt: Option<Doubt>,
}

/// The reason why runs without a violation do not justify `valid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Doubt {
    /// At most half of the runs are valid.
    FewConclusive,
    /// No run is valid.
    NoneConclusive,
    /// Some of the requested work was not done.
    Unfinished,
    /// The target did not serve or did not recover in some run.
    Unavailable,
    /// The harness failed.
    NotCarriedOut,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Doubt::FewConclusive => "at most half of the runs were conclusive",
            Doubt::NoneConclusive => "no run was conclusive",
            Doubt::Unfinished => "some runs were not finished",
            Doubt::Unavailable => "the cluster was unavailable or did not recover in some runs",
            Doubt::NotCarriedOut => "the runs could not be carried out",
        })
    }
}

/// Decides claims that must all hold: the most severe conclusion stands. Without any claim, the verdict is unknown.
pub fn combine(claims: impl IntoIterator<Item = Tally>) -> Conclusion {
    claims.into_iter().map(|claim| claim.conclusion()).max().unwrap_or_else(|| Tally::default().conclusion())
}
