//! Writes a scenario for people to edit: without defaults.
//!
//! Defaults depend on plugins and on other keys, so the reader decides what they are: an entry is left out if the
//! scenario reads the same without it.

use serde_yaml::Value;

use crate::yaml::text;
use crate::{Faults, Scenario};

/// Keys that stay even with their default value. The default of `kind` depends on the order of plugins.
const ALWAYS_WRITTEN: [&str; 5] = ["name", "target", "workload", "kind", "format"];

impl Scenario {
    /// The scenario as a file to edit, without defaults. Reading it gives this scenario.
    pub fn to_editable_yaml(&self) -> String {
        self.with_own_plugins(|plugins| {
            // A script can be long, so its entries are shortened one by one.
            let is_scripted = matches!(self.faults, Faults::Scripted(_));
            let faults = if is_scripted { Faults::None } else { self.faults.clone() };
            let settings = Scenario { faults, steps: Vec::new(), ..self.clone() };
            let mut short = settings.to_value();
            prune(&mut short, &|file| {
                Scenario::parse_stored(&text(&file), "", plugins).is_ok_and(|read| read == settings)
            });

            let mut file = self.to_value();
            if let Some(sections) = file.as_mapping_mut() {
                sections.retain(|key, value| {
                    if let (Faults::Scripted(faults), Some("faults")) = (&self.faults, key.as_str()) {
                        let entries = value.as_sequence_mut().into_iter().flatten();
                        entries.zip(faults).for_each(|(entry, timed)| self.shorten_entry(entry, &timed.fault));
                        return true;
                    }
                    key == "steps" || short.get(key).map(|short| *value = short.clone()).is_some()
                });
            }
            text(&file)
        })
    }

    /// Removes the defaults from the entry of a script that injects `fault`.
    fn shorten_entry(&self, entry: &mut Value, fault: &duress_fault::Fault) {
        let kind = fault.kind().name();
        let mut alone = crate::fault_to_yaml(fault);
        prune(&mut alone, &|file| self.stored_fault(&text(&file), "").is_ok_and(|read| read == *fault));
        entry[kind] = alone[kind].clone();
        remove_default(entry, "after", "0s".into());
        if let Some(trigger) = entry.get_mut("when") {
            remove_default(trigger, "node", "any".into());
            remove_default(trigger, "nth", 1.into());
        }
    }
}

fn remove_default(map: &mut Value, key: &str, default: Value) {
    if let Some(entries) = map.as_mapping_mut() {
        entries.retain(|name, value| name != key || *value != default);
    }
}

/// Removes entries of maps, and replaces a map that has one entry left with its value, as in `target: paxos`. `accepts`
/// says whether a candidate can stand in for `value`.
fn prune(value: &mut Value, accepts: &dyn Fn(Value) -> bool) {
    let children: Vec<Value> = match &*value {
        Value::Mapping(entries) => entries.keys().cloned().collect(),
        Value::Sequence(items) => (0..items.len()).map(Value::from).collect(),
        _ => return,
    };
    for key in children {
        if let Value::Mapping(entries) = value
            && ALWAYS_WRITTEN.iter().all(|kept| key != *kept)
        {
            let mut shorter = entries.clone();
            shorter.shift_remove(&key);
            if accepts(Value::Mapping(shorter.clone())) {
                *entries = shorter;
                continue;
            }
        }
        let mut inner = child(value, &key).clone();
        prune(&mut inner, &|candidate| {
            let mut outer = value.clone();
            *child(&mut outer, &key) = candidate;
            accepts(outer)
        });
        *child(value, &key) = inner;
    }
    let only = value.as_mapping().filter(|entries| entries.len() == 1).and_then(|entries| entries.values().next());
    if let Some(only) = only.filter(|only| accepts((*only).clone())) {
        *value = only.clone();
    }
}

/// The item of a list at an index, or the value of a map at a key.
fn child<'a>(parent: &'a mut Value, key: &Value) -> &'a mut Value {
    match key.as_u64() {
        Some(index) => &mut parent[index as usize],
        None => &mut parent[key],
    }
}
