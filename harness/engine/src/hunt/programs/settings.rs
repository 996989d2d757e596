//! Draws the settings of a program that its scenario declares in `target.vary`.

use duress_core::plugin::{Opts, Value};
use duress_core::seed::Seed;
use duress_scenario::{Override, Target};

const ENVIRONMENT: &str = "environment";
const CPUS: &str = "cpus";
const NODES: &str = "nodes";
/// The share of the runs that keep a setting as written, and of those that take its minimum.
const WRITTEN_SHARE: f64 = 0.2;
const MIN_SHARE: f64 = 0.2;

/// The variables that vary, each with its range.
pub(super) fn declared(target: &Target) -> impl Iterator<Item = (&str, &Opts)> {
    let groups = target.options().has("vary").then(|| target.options().groups("vary"));
    groups.into_iter().flatten().map(|(name, range)| (name.as_str(), range))
}

/// The range of the number of nodes, if it varies.
pub(super) fn node_range(target: &Target) -> Option<&Opts> {
    declared(target).find(|(name, _)| *name == NODES && is_option(target, name)).map(|(_, range)| range)
}

/// The number of nodes for this seed, unless it stays as written.
pub(super) fn nodes(target: &Target, seed: u64) -> Option<u16> {
    choose(NODES, node_range(target)?, seed)?.parse().ok()
}

/// The changes to the other settings for this seed.
pub(super) fn draw(target: &Target, seed: u64) -> Vec<Override> {
    let draw = |(name, range): (&str, &Opts)| {
        let value = match (choose(name, range, seed)?, is_option(target, name)) {
            (_, true) if name == NODES => return None,
            (value, true) => value,
            (value, false) => serde_json::Value::from(value).to_string(),
        };
        Some(Override::option("target.vary", &path(target, name), &value))
    };
    declared(target).filter_map(draw).collect()
}

fn choose(name: &str, range: &Opts, seed: u64) -> Option<String> {
    let decide = |topic| Seed(seed).derive("settings").derive(name).decide(&[topic]);
    Some(match range.maybe_integer("min").zip(range.maybe_integer("max")) {
        _ if decide(0).chance(WRITTEN_SHARE) => return None,
        Some((min, _)) if decide(1).chance(MIN_SHARE) => min.to_string(),
        Some((min, max)) => (decide(2).log_uniform(min as f64 + 1.0, max as f64 + 2.0) as u64)
            .saturating_sub(1)
            .clamp(min, max)
            .to_string(),
        None => decide(2).pick(range.words("values"))?.to_string(),
    })
}

/// Whether a name stands for the option `cpus` or `nodes`, and not for a variable.
fn is_option(target: &Target, name: &str) -> bool {
    [CPUS, NODES].contains(&name) && variable(target, name).is_none()
}

fn path(target: &Target, name: &str) -> String {
    if is_option(target, name) { format!("target.{name}") } else { format!("target.{ENVIRONMENT}.{name}") }
}

/// The value of a setting, as YAML.
fn value(target: &Target, name: &str) -> Option<String> {
    match is_option(target, name) {
        true => Some(target.options().maybe_integer(name).unwrap_or(1).to_string()),
        false => variable(target, name).map(|text| format!("{text:?}")),
    }
}

fn variable<'a>(target: &'a Target, name: &str) -> Option<&'a str> {
    target.options().pairs(ENVIRONMENT).iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// The settings of `target` that differ from those of the scenario as `written`.
pub(super) fn changed<'a>(target: &Target, written: &'a Target) -> Vec<&'a str> {
    let mut names: Vec<&str> = declared(written).map(|(name, _)| name).collect();
    // A search for races changes the CPUs without a declaration.
    if written.options().has(CPUS) && !names.contains(&CPUS) {
        names.push(CPUS);
    }
    names.retain(|name| value(target, name) != value(written, name));
    names
}

/// Describes each [changed] variable.
pub(super) fn describe(target: &Target, written: &Target) -> Vec<String> {
    let describe = |name| {
        let [drawn, original] = [target, written].map(|one| value(one, name).unwrap_or_else(|| "none".into()));
        format!("{}={drawn} (the scenario has {original})", path(written, name))
    };
    changed(target, written).into_iter().map(describe).collect()
}

/// A copy of `target` with one variable as `written`. The faults of a run depend on its nodes, so their number stays.
pub(super) fn restored(target: &Target, written: &Target, name: &str) -> Option<Target> {
    if name == NODES && is_option(written, name) {
        return None;
    }
    let mut options = target.options().clone();
    let mut variables = target.options().pairs(ENVIRONMENT).to_vec();
    if is_option(written, name) {
        options.set(CPUS, written.options().maybe_integer(CPUS).map_or(Value::Nothing, Value::Integer)).ok()?;
    }
    variables.retain_mut(|(key, own)| key != name || variable(written, name).map(|text| *own = text.into()).is_some());
    options.set(ENVIRONMENT, Value::Pairs(variables)).ok()?;
    Target::new(target.plugin, options).ok()
}
