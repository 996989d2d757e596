//! Versions of a set, ordered by vector clocks.

use std::collections::BTreeMap;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// A coordinator and a random number of its disk. A node with a new disk has forgotten how often it has written.
pub(super) type Writer = (NodeId, u32);

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The number of writes that each coordinator has contributed.
    clock: BTreeMap<Writer, u32>,
    /// The elements in ascending order, each with the wall-clock time of its insertion in microseconds. Every message
    /// and record copies them, which is fastest for a vector.
    pub(super) elements: Vec<(i64, u64)>,
}

impl Version {
    /// The smallest version that descends from all of `versions`.
    pub(super) fn union<'a>(versions: impl IntoIterator<Item = &'a Version>) -> Version {
        let mut union = Version::default();
        for version in versions {
            if union.elements.is_empty() {
                union.elements.clone_from(&version.elements);
            } else {
                version.elements.iter().for_each(|(element, time)| union.add(*element, *time));
            }
            for (node, writes) in &version.clock {
                let known = union.clock.entry(*node).or_default();
                *known = (*known).max(*writes);
            }
        }
        union
    }

    fn position(&self, element: i64) -> Result<usize, usize> {
        self.elements.binary_search_by_key(&element, |(element, _)| *element)
    }

    pub(super) fn contains(&self, element: i64) -> bool {
        self.position(element).is_ok()
    }

    fn add(&mut self, element: i64, time: u64) {
        match self.position(element) {
            Ok(index) => self.elements[index].1 = time,
            Err(index) => self.elements.insert(index, (element, time)),
        }
    }

    fn latest_write(&self) -> Option<u64> {
        self.elements.iter().map(|(_, time)| *time).max()
    }

    pub(super) fn insert(&mut self, element: i64, coordinator: Writer, time: u64) {
        self.add(element, time);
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
        let latest = known.iter().chain(received).max_by_key(|version| (version.latest_write(), *version));
        return latest.cloned().into_iter().collect();
    }
    let mut kept: Vec<&Version> = Vec::new();
    for version in known.iter().chain(received) {
        if !kept.iter().any(|other| other.descends_from(version)) {
            kept.retain(|other| !version.descends_from(other));
            kept.push(version);
        }
    }
    kept.sort();
    kept.into_iter().cloned().collect()
}

/// A hash of the clocks and the latest write times, which identify the versions.
pub(super) fn digest(versions: &[Version]) -> u64 {
    let of_clock = |sum: u64, version: &Version| {
        let mix = |sum: u64, (writer, writes): (&Writer, &u32)| {
            Seed(sum).decide(&[writer.0.0.into(), writer.1.into(), (*writes).into()]).bits()
        };
        version.clock.iter().fold(sum ^ version.latest_write().unwrap_or(0), mix)
    };
    versions.iter().fold(0, of_clock)
}
