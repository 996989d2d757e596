//! Validates `target.observe` and `target.invariants`, and plans which values to collect from a node.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_clients::placeholders::NodePlaceholders;
use duress_clients::settings::{SettingResult, at_option};
use duress_core::plugin::{OptionError, Opts, Value};
use duress_invariants::observed::{Entry, Rule, TERM, checks_terms, rules};
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::admin;
use crate::pattern::Pattern;
use crate::step::{Call, output_pattern};

/// The name of the value that holds a node's role.
pub(crate) const ROLE: &str = "role";
/// The interval of a poll that sets none.
const DEFAULT_INTERVAL: Duration = Duration::from_millis(250);

/// The values to collect from one node. Only those that an invariant needs are kept.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Observations {
    /// The values to keep of `target.role`.
    pub(crate) role: Vec<SmolStr>,
    /// Whether an entry of `target.invariants` uses the values of `target.role`.
    pub(crate) is_role_needed: bool,
    pub(crate) logs: Vec<LogMatch>,
    pub(crate) polls: Vec<Poll>,
}

/// An entry of `target.observe` that matches log lines.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LogMatch {
    /// The entry's path.
    name: String,
    pub(crate) pattern: String,
    kept: Vec<SmolStr>,
}

impl LogMatch {
    pub(crate) fn entry(&self) -> Entry {
        Entry { name: self.name.as_str().into(), is_polled: false, values: self.kept.clone() }
    }
}

/// An entry of `target.observe` that is polled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Poll {
    /// The entry's path.
    pub(crate) name: String,
    pub(crate) call: Call,
    pub(crate) interval: Duration,
    /// The pattern for the output. Without one, the output is JSON.
    pub(crate) pattern: Option<String>,
    /// The JSON pointer of each value.
    pub(crate) pointers: Vec<(SmolStr, SmolStr)>,
    pub(crate) kept: Vec<SmolStr>,
}

impl Poll {
    pub(crate) fn entry(&self) -> Entry {
        Entry { name: self.name.as_str().into(), is_polled: true, values: self.kept.clone() }
    }
}

impl Observations {
    /// Plans the observation of a serving node. `target` has the options of the whole target.
    ///
    /// # Errors
    /// If an entry of `observe` or `invariants` is invalid.
    pub fn plan(placeholders: &NodePlaceholders<'_>, target: &Opts) -> SettingResult<Observations> {
        let rules = rules(target)?;
        let mut sources = vec![role_values(target)];
        let mut planned = Observations { role: needed(&rules, &sources[0]), ..Observations::default() };
        planned.is_role_needed = !planned.role.is_empty();
        // A role tells the rules for terms whether the node campaigns.
        if sources[0].contains(&TERM.into()) && (checks_terms(target) || !planned.role.is_empty()) {
            planned.role.extend([ROLE.into(), TERM.into()]);
        }
        for (number, entry) in target.list("observe").iter().enumerate() {
            let name = format!("observe.{number}");
            let values = values(entry, &name)?;
            let kept = needed(&rules, &values);
            sources.push(values);
            if let Some(pattern) = entry.maybe_text("log") {
                planned.logs.push(LogMatch { name, pattern: pattern.to_string(), kept });
                continue;
            }
            let mut request = entry.clone();
            if let Some(path) = entry.maybe_text("http").filter(|path| path.starts_with('/')) {
                request.set("http", Value::Text(format!("GET {path}").into()))?;
            }
            let address = placeholders.nodes[placeholders.node].1;
            planned.polls.push(Poll {
                call: admin::call(placeholders, target, &request, (&name, "command"), address)?,
                interval: entry.maybe_duration("interval").unwrap_or(DEFAULT_INTERVAL),
                pattern: entry.maybe_text("pattern").map(ToString::to_string),
                pointers: entry.pairs("values").into(),
                name,
                kept,
            });
        }
        rules.iter().try_for_each(|rule| rule.check_names(&sources))?;
        planned.logs.retain(|log| !log.kept.is_empty());
        planned.polls.retain(|poll| !poll.kept.is_empty());
        Ok(planned)
    }

    pub(crate) fn role_entry(&self, is_polled: bool) -> Entry {
        Entry { name: ROLE.into(), is_polled, values: self.role.clone() }
    }

    /// The entries that invariants use.
    pub(crate) fn entries(&self, is_role_polled: bool) -> Vec<Entry> {
        let role = self.is_role_needed.then(|| self.role_entry(is_role_polled));
        role.into_iter()
            .chain(self.logs.iter().map(LogMatch::entry))
            .chain(self.polls.iter().map(Poll::entry))
            .collect()
    }

    /// Whether the history gets no records of the node.
    pub(crate) fn is_empty(&self) -> bool {
        self.role.is_empty() && self.logs.is_empty() && self.polls.is_empty()
    }
}

/// A warning for each entry of `target.observe` that is not collected.
pub(crate) fn warnings(target: &Opts) -> Vec<String> {
    let rules = rules(target).unwrap_or_default();
    let is_unused = |entry| values(entry, "").is_ok_and(|values| needed(&rules, &values).is_empty());
    let unused = target.list("observe").iter().enumerate().filter(|(_, entry)| is_unused(entry));
    unused.map(|(number, _)| format!("target.observe.{number} has no effect: no invariant uses its values")).collect()
}

/// The names of the values that invariants use, in alphabetical order.
pub(crate) fn names(target: &Opts) -> Vec<String> {
    let rules = rules(target).unwrap_or_default();
    let names: BTreeSet<&str> = rules.iter().flat_map(Rule::names).collect();
    names.into_iter().map(Into::into).collect()
}

/// The values of a source that the rules which apply to it use.
fn needed(rules: &[Rule], values: &[SmolStr]) -> Vec<SmolStr> {
    rules.iter().filter(|rule| rule.fits(values)).flat_map(Rule::names).map(Into::into).collect()
}

fn group_names(regex: Regex) -> Vec<SmolStr> {
    Pattern::new(regex).names().map(Into::into).collect()
}

/// The names of the values of `target.role`.
fn role_values(target: &Opts) -> Vec<SmolStr> {
    let Some(role) = target.group("role") else { return Vec::new() };
    match role.maybe_text("log") {
        Some(pattern) => Regex::new(pattern).map(group_names).unwrap_or_default(),
        None if role.maybe_text("pointer").is_some() && role.maybe_text("term").is_none() => vec![ROLE.into()],
        None => vec![ROLE.into(), TERM.into()],
    }
}

/// Validates how an entry of `target.observe` extracts values, and returns their names.
fn values(entry: &Opts, path: &str) -> SettingResult<Vec<SmolStr>> {
    let at = |key: &str| format!("{path}.{key}");
    let is_set = |key: &str| *entry.get(key) != Value::Nothing;
    let groups = |key: &str, pattern: &str| {
        let names = group_names(at_option(at(key), output_pattern(pattern))?);
        let problem = || OptionError::at(at(key), format!("target.{} has no named group", at(key)));
        if names.is_empty() {
            Err(problem().suggest(r"name each value, as in `applied (?<index>\d+)`"))
        } else {
            Ok(names)
        }
    };
    if let Some(pattern) = entry.maybe_text("log") {
        return match entry.iter().map(|(option, _)| option.name).find(|key| *key != "log" && is_set(key)) {
            Some(key) => at_option(at(key), Err(format!("an entry with `log` has no `{key}`"))),
            None => groups("log", pattern),
        };
    }
    if !["http", "command", "mongodb", "redis"].into_iter().any(is_set) {
        let problem = OptionError::at(path, format!("target.{path} has no source"));
        return Err(problem.suggest("set one of `log`, `http`, `command`, `mongodb` and `redis`"));
    }
    match (entry.maybe_text("pattern"), entry.pairs("values")) {
        (Some(pattern), []) => groups("pattern", pattern),
        (None, pointers @ [_, ..]) => {
            let checked = pointers.iter().map(|(name, pointer)| match pointer.is_empty() || pointer.starts_with('/') {
                true => Ok(name.clone()),
                false => at_option(at(&format!("values.{name}")), Err("expected a JSON pointer, as in `/a/b`")),
            });
            checked.collect()
        }
        _ => Err(OptionError::at(path, format!("target.{path} needs either `values` or `pattern`"))
            .suggest("use `values` for JSON, and `pattern` for other text")),
    }
}
