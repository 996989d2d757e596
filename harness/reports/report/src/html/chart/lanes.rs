//! Assigns processes to timeline lanes.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::{Host, Process};
use foldhash::HashMap;

use super::source::Source;

/// The maximum number of lanes. Further processes share them.
const MAX_LANES: usize = 400;

/// The lanes of a run's processes.
pub(super) struct Lanes {
    /// The client host and the busiest process of each lane.
    pub(super) names: Vec<(Option<Host>, u64)>,
    by_process: HashMap<Process, u32>,
}

impl Lanes {
    /// Assigns lanes. A new process reuses the lane of a finished one on the same client host, as a client does after
    /// an indeterminate operation. O(n log n).
    pub(super) fn by_process(source: Source<'_>) -> Lanes {
        // The last position and the operation count of each process.
        let mut last: HashMap<Process, (u64, usize)> = HashMap::default();
        for operation in source.outlines() {
            let end = operation.completed.map_or(u64::MAX, |moment| moment.index);
            let known = last.entry(operation.process).or_default();
            *known = (end.max(known.0), known.1 + 1);
        }
        // The lanes of each host, ordered by when their process ends.
        let mut taken: BTreeMap<Option<&Host>, BTreeSet<(u64, u32)>> = BTreeMap::new();
        let mut lanes: Vec<(Option<&Host>, Vec<u64>)> = Vec::new();
        let mut by_process = HashMap::default();
        for (at, operation) in source.outlines().enumerate() {
            let process = operation.process;
            if by_process.contains_key(&process) {
                continue;
            }
            let host = source.with_hosts(at).and_then(|full| full.client).map(|client| &client.host);
            let host_lanes = taken.entry(host).or_default();
            let free = host_lanes.first().copied().filter(|(over, _)| *over < operation.invoked.index);
            let lane = match free {
                Some(free) => {
                    host_lanes.remove(&free);
                    free.1
                }
                None if lanes.len() < MAX_LANES => {
                    lanes.push((host, Vec::new()));
                    lanes.len() as u32 - 1
                }
                None => (process.0 % MAX_LANES as u64) as u32,
            };
            host_lanes.insert((last[&process].0, lane));
            lanes[lane as usize].1.push(process.0);
            by_process.insert(process, lane);
        }
        let busiest = |lane: usize| {
            lanes[lane].1.iter().copied().max_by_key(|process| last[&Process(*process)].1).unwrap_or_default()
        };
        // Group lanes by host.
        let mut order: Vec<usize> = (0..lanes.len()).collect();
        order.sort_by_cached_key(|lane| (lanes[*lane].0.map(|host| crate::order::name_key(host)), busiest(*lane)));
        let mut position = vec![0; lanes.len()];
        order.iter().enumerate().for_each(|(to, from)| position[*from] = to as u32);
        by_process.values_mut().for_each(|lane| *lane = position[*lane as usize]);
        let names = order.iter().map(|lane| (lanes[*lane].0.cloned(), busiest(*lane))).collect();
        Lanes { names, by_process }
    }

    /// The lane of a process of this run.
    pub(super) fn lane(&self, process: Process) -> u32 {
        self.by_process.get(&process).copied().unwrap_or_default()
    }
}
