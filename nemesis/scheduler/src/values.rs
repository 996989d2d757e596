//! Finds the changes of observed values, for triggers and for the events of a hunt.

use std::collections::BTreeMap;

use duress_core::history::{Fact, Value};
use smol_str::SmolStr;

/// The name of the facts that hold the readings of `target.observe`.
const OBSERVED: &str = "observed";

/// The latest observed values of one node.
#[derive(Clone, Debug, Default)]
pub struct ObservedValues(BTreeMap<SmolStr, SmolStr>);

impl ObservedValues {
    /// Reads a fact of the node. Returns the name of each value that it changes, with the old and the new reading.
    pub fn update(&mut self, fact: &Fact) -> Vec<(SmolStr, [SmolStr; 2])> {
        let Some(Value::Map(values)) = fact.value.get("values").filter(|_| fact.what == OBSERVED) else {
            return Vec::new();
        };
        let change = |(name, new): &(Value, Value)| {
            let name = name.as_text()?;
            let new = new.as_text()?;
            let old = self.0.insert(name.clone(), new.clone()).filter(|old| old != new)?;
            Some((name.clone(), [old, new.clone()]))
        };
        values.iter().filter_map(change).collect()
    }
}
