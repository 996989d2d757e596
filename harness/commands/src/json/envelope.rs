//! The fields of every output, and errors.

use serde::Serialize;

/// The fields that every command prints.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Envelope {
    /// The schema version. It changes when a field is removed or changes its meaning.
    pub(crate) schema: u32,
    pub(crate) command: String,
    /// The version of the program.
    pub(crate) version: String,
    /// The commit that the program was built from.
    pub(crate) commit: Option<String>,
    /// `ok`, `bug`, `unavailable`, `inconclusive` or `infrastructure`, if the command has a verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("enum" = ["ok", "bug", "unavailable", "inconclusive", "infrastructure"])))]
    pub(crate) outcome: Option<String>,
    /// The name of the scenario, if the command has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scenario: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seed: Option<Option<u64>>,
}

/// Printed on standard error when a command fails.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ErrorOutput {
    pub(crate) error: ErrorDetail,
}

/// The cause of a failure.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ErrorDetail {
    /// `usage`, `infrastructure` or `interrupted`.
    #[cfg_attr(test, schemars(extend("enum" = ["usage", "infrastructure", "interrupted"])))]
    pub(crate) kind: String,
    /// The exit code.
    pub(crate) code: u8,
    pub(crate) message: String,
}
