//! The zones of a torus, and a map of their owners that nodes can merge in any order.

use std::collections::BTreeMap;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// The depth of a single point.
const MAX_DEPTH: u8 = 32;

/// A torus that starts as a grid with `side` cells along each axis.
#[derive(Clone, Debug, Hash)]
pub struct Torus {
    pub(super) dimensions: u32,
    pub(super) side: u64,
}

/// A cell that has been halved `depth` times, along the axes in turn. Two zones are either disjoint or nested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Zone {
    cell: u16,
    /// The chosen halves, from the highest bit. The other bits are zero.
    path: u32,
    depth: u8,
}

/// The ownership of a zone. Where two claims overlap, the greater one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Claim {
    pub(super) version: u32,
    pub(super) owner: NodeId,
}

impl Claim {
    pub(super) fn pass_to(self, owner: NodeId) -> Claim {
        Claim { version: self.version.saturating_add(1), owner }
    }
}

impl Zone {
    pub(super) fn cell(cell: u16) -> Zone {
        Zone { cell, path: 0, depth: 0 }
    }

    /// The number of points. A cell has 2³².
    pub(super) fn volume(self) -> u64 {
        1 << (MAX_DEPTH - self.depth)
    }

    pub(super) fn is_well_formed(self) -> bool {
        self.depth <= MAX_DEPTH && u64::from(self.path) % self.volume() == 0
    }

    pub(super) fn contains(self, other: Zone) -> bool {
        self.cell == other.cell && self.depth <= other.depth && u64::from(self.path ^ other.path) < self.volume()
    }

    pub(super) fn halves(self) -> Option<[Zone; 2]> {
        let lower = Zone { depth: self.depth + 1, ..self };
        (self.depth < MAX_DEPTH).then(|| [lower, Zone { path: self.path | lower.volume() as u32, ..lower }])
    }

    pub(super) fn parent(self) -> Option<Zone> {
        Some(Zone { depth: self.depth.checked_sub(1)?, path: self.path & !(self.volume() as u32), ..self })
    }
}

impl Torus {
    pub(super) fn point(&self, position: u64) -> Zone {
        Zone {
            cell: ((position >> 32) % self.side.pow(self.dimensions)) as u16,
            path: position as u32,
            depth: MAX_DEPTH,
        }
    }

    /// The start and the length of a zone along an axis.
    fn extent(&self, zone: Zone, axis: u32) -> (u64, u64) {
        let cell = ((u64::from(zone.cell) / self.side.pow(axis) % self.side) << 32, 1 << 32);
        let halve = |(start, length): (u64, u64), bit: u32| {
            (start + u64::from(zone.path >> (31 - bit) & 1) * length / 2, length / 2)
        };
        (axis..zone.depth.into()).step_by(self.dimensions as usize).fold(cell, halve)
    }

    /// The Manhattan distance between the nearest points of two zones. It is 1 for neighbours.
    pub(super) fn distance(&self, one: Zone, other: Zone) -> u64 {
        let period = self.side << 32;
        let ahead = |from: (u64, u64), to: (u64, u64)| ((to.0 + period - from.0) % period + 1).saturating_sub(from.1);
        let extents = (0..self.dimensions).map(|axis| (self.extent(one, axis), self.extent(other, axis)));
        extents.map(|(one, other)| ahead(one, other).min(ahead(other, one))).sum()
    }

    /// Whether disjoint zones cover every face of `zone`.
    pub(super) fn is_surrounded(&self, zone: Zone, zones: &[(Zone, Claim)]) -> bool {
        let period = self.side << 32;
        // All shares are powers of two, so their sums are exact.
        let covered_share = |other: Zone, axis: u32, beyond: u64| {
            let share = |along: u32| {
                let own = self.extent(zone, along);
                let (start, length) = self.extent(other, along);
                let (from, size) = if along == axis { (beyond, 1) } else { own };
                (from + size).min(start + length).saturating_sub(from.max(start)) as f64 / size as f64
            };
            (0..self.dimensions).map(share).product::<f64>()
        };
        (0..self.dimensions).all(|axis| {
            let (start, length) = self.extent(zone, axis);
            let is_covered =
                |at: u64| zones.iter().map(|(other, _)| covered_share(*other, axis, at)).sum::<f64>() >= 1.0;
            is_covered((start + period - 1) % period) && is_covered((start + length) % period)
        })
    }
}

/// Adds a claim to a map of disjoint zones, at every point where it is the greater one. Returns whether the map changed.
pub(super) fn merge(zones: &mut BTreeMap<Zone, Claim>, zone: Zone, claim: Claim) -> bool {
    if let Some((&outer, &known)) = zones.iter().find(|(known, _)| known.contains(zone)) {
        if claim <= known {
            return false;
        } else if let Some(halves) = outer.halves().filter(|_| outer != zone) {
            zones.remove(&outer);
            zones.extend(halves.map(|half| (half, known)));
            return merge(zones, zone, claim);
        }
    } else if zones.iter().any(|(inner, known)| zone.contains(*inner) && *known > claim) {
        return zone.halves().into_iter().flatten().fold(false, |changed, half| merge(zones, half, claim) | changed);
    }
    zones.retain(|inner, _| !zone.contains(*inner));
    zones.insert(zone, claim);
    true
}
