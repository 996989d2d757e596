//! Command-line overrides of scenario keys.

use std::sync::Arc;

use duress_core::migration::scenario::Scope;
use duress_core::plugin::PluginCatalog;

use crate::Error;
use crate::document::{self, Located};
use crate::error::{Problem, SourceLocation, excerpt};
use crate::upgrade;

/// A value for a dotted path of the scenario, from the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// A dotted path such as `target.failover`. Numbers index lists: `faults.0.duration`.
    path: String,
    /// The value, as YAML.
    value: String,
    /// The option as it was typed, for messages.
    typed: Arc<str>,
}

impl Override {
    /// Parses the argument of `--set key=value`.
    ///
    /// # Errors
    /// If there is no `=` or no key.
    pub fn set(assignment: &str) -> Result<Override, Error> {
        let typed: Arc<str> = format!("--set {}", excerpt(&duress_secrets::blank(assignment))).into();
        match assignment.split_once('=') {
            Some((path, value)) if !path.trim().is_empty() => {
                Ok(Override { path: path.trim().into(), value: value.trim().into(), typed })
            }
            _ => Err(Problem::new(&SourceLocation::Option(typed), "expected KEY=VALUE")
                .suggest("for example --set target.nodes=3")
                .locate("", "")),
        }
    }

    /// An override of `path` that comes from an option `flag` such as `--nodes`.
    pub fn option(flag: &str, path: &str, value: &str) -> Override {
        Override { path: path.into(), value: value.into(), typed: format!("{flag} {}", excerpt(value)).into() }
    }

    /// Sets the value in a document.
    pub(crate) fn apply(&self, root: &mut Located, plugins: &PluginCatalog<'_>) -> Result<(), Problem> {
        let value = document::parse(&self.value, Some(&self.typed))?;
        document::set(root, &self.path, value, plugins)?;
        upgrade::upgrade(root, Scope::Root, plugins)
    }
}

/// The options of the command line that describe a scenario, as they were typed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// `--target`
    pub target: Option<String>,
    /// `--bug`
    pub bug: Option<String>,
    /// `--workload`
    pub workload: Option<String>,
    /// `--faults`: kinds with commas between them, `none` or `default`.
    pub faults: Option<String>,
    /// `--checkers`: names with commas between them.
    pub checkers: Option<String>,
    /// `--duration`
    pub duration: Option<String>,
    /// `--nodes`
    pub nodes: Option<String>,
    /// `--concurrency`
    pub concurrency: Option<String>,
    /// `--rate`
    pub rate: Option<String>,
    /// `--seed`
    pub seed: Option<String>,
    /// Each `--set key=value`.
    pub set: Vec<String>,
}

impl Options {
    /// Converts the options to overrides in order of application, with `--set` last.
    ///
    /// # Errors
    /// If a `--set` is not an assignment.
    pub fn overrides(&self) -> Result<Vec<Override>, Error> {
        let faults = self.faults.as_ref().map(|kinds| match kinds.trim() {
            word @ ("none" | "default") => word.to_string(),
            kinds => format!("[{kinds}]"),
        });
        let checkers = self.checkers.as_ref().map(|names| format!("[{names}]"));
        let options = [
            ("--target", "target.kind", &self.target),
            ("--bug", "target.bug", &self.bug),
            ("--workload", "workload.kind", &self.workload),
            ("--faults", "faults", &faults),
            ("--checkers", "checkers", &checkers),
            ("--duration", "duration", &self.duration),
            ("--nodes", "target.nodes", &self.nodes),
            ("--concurrency", "workload.concurrency", &self.concurrency),
            ("--rate", "workload.rate", &self.rate),
            ("--seed", "seed", &self.seed),
        ];
        let options = options.iter().filter_map(|(flag, path, value)| {
            let value = value.as_ref()?;
            // Quote an empty argument, which YAML would read as null.
            let value = if value.trim().is_empty() { "''" } else { value };
            Some(Ok(Override::option(flag, path, value)))
        });
        options.chain(self.set.iter().map(|assignment| Override::set(assignment))).collect()
    }
}
