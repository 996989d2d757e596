//! Verdicts and their causes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Whether the target upheld its guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The history shows no violation.
    Valid,
    /// The checker could not decide; the report gives the reason.
    Unknown,
    /// The guarantee was violated; the report gives a counterexample.
    Invalid,
}

impl Verdict {
    /// Combines two verdicts. Invalid takes precedence over unknown, and unknown over valid.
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

/// The cause of an invalid or unknown verdict, in ascending priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Class {
    /// The history or the budget doesn't suffice for a verdict.
    Inconclusive,
    /// The target did not serve requests.
    Unavailable,
    /// The harness itself failed; this says nothing about the target.
    Infrastructure,
    /// The target violated a guarantee.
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
