//! Versions of a set, ordered by vector clocks.

use std::collections::BTreeMap;

use duress_collections::SharedSort;
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// A coordinator and a random number of its disk. A node with a new disk has forgotten how often it has written.
pub(super) type Writer = (NodeId, u32);

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The number of writes that each coordinator has contributed.
    clock: BTreeMap<Writer, u32>,
    /// The elements, each with the wall-clock time of its insertion in microseconds.
    pub(super) elements: BTreeMap<i64, u64>,
}

impl Version {
    /// The smallest version that descends from all of `versions`.
    pub(super) fn union<'a>(versions: impl IntoIterator<Item = &'a Version>) -> Version {
        let mut union = Version::default();
        for version in versions {
            union.elements.extend(&version.elements);
            for (node, writes) in &version.clock {
                let known = union.clock.entry(*node).or_default();
                *known = (*known).max(*writes);
            }
        }
        union
    }

    pub(super) fn insert(&mut self, element: i64, coordinator: Writer, time: u64) {
        self.elements.insert(element, time);
        let writes = self.clock.entry(coordinator).or_default();
        *writes = writes.saturating_add(1);
    }

    fn descends_from(&self, other: &Version) -> bool {
        other.clock.iter().all(|(node, writes)| self.clock.get(node).is_some_and(|own| own >= writes))
    }
}

/// The versions that a node keeps of `known` and `received`, in a canonical order.
pub(super) fn reconcile(known: &[Version], received: &[Version], keeps_siblings: bool) -> Vec<Version> {
    if !keeps_siblings {
        let latest = known.iter().chain(received).max_by_key(|version| (version.elements.values().max(), *version));
        return latest.cloned().into_iter().collect();
    }
    let mut kept: Vec<&Version> = Vec::new();
    for version in known.iter().chain(received) {
        if !kept.iter().any(|other| other.descends_from(version)) {
            kept.retain(|other| !version.descends_from(other));
            kept.push(version);
        }
    }
    kept.shared_sort();
    kept.into_iter().cloned().collect()
}

/// A hash of the clocks and the latest write times, which identify the versions.
pub(super) fn digest(versions: &[Version]) -> u64 {
    let of_clock = |sum: u64, version: &Version| {
        let mix = |sum: u64, (writer, writes): (&Writer, &u32)| {
            Seed(sum).decide(&[writer.0.0.into(), writer.1.into(), (*writes).into()]).bits()
        };
        version.clock.iter().fold(sum ^ version.elements.values().max().unwrap_or(&0), mix)
    };
    versions.iter().fold(0, of_clock)
}
