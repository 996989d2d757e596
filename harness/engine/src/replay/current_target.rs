//! Gives a repro the target that a checkout describes now, because a fix can be a change to the configuration.
//!
//! A repro has a copy of its target, with the changes that options and shrinking have made. The hunt records the paths of
//! those settings. They keep their values, and all others come from the checkout's scenario file or Compose project.

use std::path::{Path, PathBuf};

use duress_checker_api::text;
use duress_scenario::{Options, Scenario};
use serde_json::json;
use serde_yaml::Value;

use super::TargetOrigin;
use crate::project::Project;
use crate::real::is_compose_project;
use crate::scenario::{self, usage};
use crate::{Engine, Failure, assemble};

const MAX_LISTED: usize = 8;
/// The setting that holds a Compose project, as text.
const COMPOSE_FILE: &str = "file";
/// The name of a Compose project comes from its directory, which differs between checkouts.
const PROJECT_NAME: [&str; 2] = [COMPOSE_FILE, "name"];

impl TargetOrigin {
    /// The origin of the target in a repro of a hunt of `source`. `None` if that is no file of the user's, or is only valid
    /// together with the hunt's options.
    pub(crate) fn new(engine: &Engine, repro: &Scenario, source: &Path, project: &Project) -> Option<TargetOrigin> {
        if repro.workload.runs_single_test() || Project::recorded_for(source).is_some() {
            return None;
        }
        let source = source.canonicalize().ok()?;
        let recorded = target_of(repro);
        let written = written_target(engine, &source, &recorded).ok()?;
        let kept = differences(&recorded, &written);
        let source: PathBuf = Path::new(".").join(source.strip_prefix(&project.root).ok()?);
        source.to_str()?;
        Some(TargetOrigin { source, kept })
    }

    /// The repro with the target of a checkout, and with `options`. A checkout without the project's file changes nothing.
    pub fn apply(
        &self,
        engine: &Engine,
        repro: &Scenario,
        checkout: &Project,
        options: &Options,
    ) -> Result<Scenario, Failure> {
        let mut yaml = repro.to_yaml();
        if checkout.root.join(&checkout.file).is_file() {
            let source = checkout.root.join(&self.source).components().collect::<PathBuf>();
            let recorded = target_of(repro);
            let mut current = written_target(engine, &source, &recorded)?;
            if is_compose(&recorded) {
                restore(&mut current, &recorded, &PROJECT_NAME.map(String::from));
            }
            let before = current.clone();
            for path in &self.kept {
                restore(&mut current, &recorded, &repro.target.upgrade_path(path));
            }
            let kept = differences(&before, &current);
            let changed = differences(&recorded, &current);
            if !kept.is_empty() {
                engine.warn(&format!("note: the repro overrides the checkout's values of {}", names(&kept)));
            }
            if !changed.is_empty() {
                engine.warn(&format!("note: the target has the checkout's new values of {}", names(&changed)));
                yaml = with_target(&yaml, current).map_err(|error| Failure::Usage(error.to_string()))?;
            }
        }
        let name = "the repro with the checkout's target";
        let overrides = options.overrides().map_err(usage)?;
        let mut scenario = Scenario::parse(&yaml, name, &overrides, &engine.definitions()).map_err(usage)?;
        assemble::allow_programs(&mut scenario);
        Ok(scenario)
    }
}

fn names(paths: &[Vec<String>]) -> String {
    let names: Vec<String> = paths.iter().map(|path| path.join(".")).collect();
    duress_logs::one_line(&text::list(&names, MAX_LISTED), usize::MAX)
}

/// The target of a scenario file or of a Compose project, without any options.
fn written_target(engine: &Engine, source: &Path, recorded: &Value) -> Result<Value, Failure> {
    if !is_compose_project(source)? {
        return Ok(target_of(&scenario::resolve(engine, Some(source), &Options::default())?));
    }
    let (name, file) = if source.is_dir() {
        (source.join("compose.yaml"), ".".into())
    } else {
        (source.to_owned(), source.file_name().unwrap_or_default().to_string_lossy())
    };
    // Naming the services of the tests activates their profiles.
    let target = json!({"kind": "compose", "file": file, "on_demand": recorded["on_demand"]});
    let document = json!({"name": "compose", "target": target, "workload": "idle", "faults": "none"});
    let parsed = Scenario::parse(&document.to_string(), &name.to_string_lossy(), &[], &engine.definitions());
    Ok(target_of(&parsed.map_err(usage)?))
}

fn is_compose(target: &Value) -> bool {
    target["kind"] == "compose"
}

/// The settings of a scenario's target. A Compose project becomes a tree too.
fn target_of(scenario: &Scenario) -> Value {
    let mut target = duress_yaml::from_str::<Value>(&scenario.to_yaml()).unwrap_or_default()["target"].clone();
    if is_compose(&target) {
        target[COMPOSE_FILE] =
            duress_yaml::from_str(target[COMPOSE_FILE].as_str().unwrap_or_default()).unwrap_or_default();
    }
    target
}

fn with_target(scenario: &str, mut target: Value) -> Result<String, serde_yaml::Error> {
    if is_compose(&target) {
        target[COMPOSE_FILE] = serde_yaml::to_string(&target[COMPOSE_FILE])?.into();
    }
    let mut scenario: Value = duress_yaml::from_str(scenario)?;
    scenario["target"] = target;
    serde_yaml::to_string(&scenario)
}

/// The paths at which two trees differ. Lists are compared item by item if they have the same length.
fn differences(one: &Value, other: &Value) -> Vec<Vec<String>> {
    if one == other {
        return Vec::new();
    }
    let keys: Vec<String> = match (one, other) {
        (Value::Mapping(left), Value::Mapping(right)) => {
            let added = right.keys().filter(|key| !left.contains_key(key));
            left.keys().chain(added).filter_map(Value::as_str).map(String::from).collect()
        }
        (Value::Sequence(left), Value::Sequence(right)) if left.len() == right.len() => {
            (0..left.len()).map(|index| index.to_string()).collect()
        }
        _ => Vec::new(),
    };
    let mut paths = Vec::new();
    for key in keys {
        let inner = match (child(one, &key), child(other, &key)) {
            (Some(left), Some(right)) => differences(left, right),
            _ => vec![Vec::new()],
        };
        for mut path in inner {
            path.insert(0, key.clone());
            paths.push(path);
        }
    }
    if paths.is_empty() { vec![Vec::new()] } else { paths }
}

fn child<'a>(parent: &'a Value, key: &str) -> Option<&'a Value> {
    match parent {
        Value::Sequence(items) => items.get(key.parse::<usize>().ok()?),
        other => other.as_mapping()?.get(key),
    }
}

fn child_mut<'a>(parent: &'a mut Value, key: &str) -> Option<&'a mut Value> {
    match parent {
        Value::Sequence(items) => items.get_mut(key.parse::<usize>().ok()?),
        other => other.as_mapping_mut()?.get_mut(key),
    }
}

/// Makes `current` agree with `recorded` at a path, unless the path no longer exists.
fn restore(current: &mut Value, recorded: &Value, path: &[String]) {
    let Some((key, rest)) = path.split_first() else { return current.clone_from(recorded) };
    let value = child(recorded, key);
    if let (Some(inner), Some(value)) = (child_mut(current, key), value) {
        return restore(inner, value, rest);
    }
    let Some(settings) = current.as_mapping_mut().filter(|_| rest.is_empty()) else { return };
    match value {
        Some(value) => settings.insert(key.as_str().into(), value.clone()),
        None => settings.shift_remove(key.as_str()),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changes_of_the_hunt_and_those_of_the_checkout_both_apply() {
        let [written, recorded, mut current, expected] = [
            "{nodes: 3, command: [a, b], environment: {SYNC: no}, vary: {X: 1}}",
            "{nodes: 1, command: [c, b], environment: {SYNC: no, X: 2}}",
            "{nodes: 5, command: [a, d], environment: {SYNC: yes}, vary: {X: 1}, port: 1}",
            "{nodes: 1, command: [c, d], environment: {SYNC: yes, X: 2}, port: 1}",
        ]
        .map(|text| duress_yaml::from_str::<Value>(text).unwrap());
        for path in differences(&recorded, &written) {
            restore(&mut current, &recorded, &path);
        }
        assert_eq!(current, expected);
    }
}
