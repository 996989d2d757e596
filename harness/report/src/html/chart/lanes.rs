//! Assigns processes to timeline lanes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use duress_core::history::{Host, Process};

use super::source::Source;

/// The maximum number of lanes. Further processes share them.
const MAX_LANES: usize = 400;

/// The lanes of a run's processes.
pub(super) struct Lanes {
    /// The label of each lane.
    pub(super) names: Vec<String>,
    by_process: HashMap<Process, u32>,
}

impl Lanes {
    /// Assigns lanes. A new process reuses the lane of a finished one on the same client host, as a client does after
    /// an indeterminate operation. O(n log n).
    pub(super) fn by_process(source: Source<'_>) -> Lanes {
        let mut last: HashMap<Process, u64> = HashMap::new();
        for operation in source.outlines() {
            let end = operation.completed.map_or(u64::MAX, |moment| moment.index);
            let known = last.entry(operation.process).or_default();
            *known = end.max(*known);
        }
        // The lanes of each host, ordered by when their process ends.
        let mut taken: BTreeMap<Option<&Host>, BTreeSet<(u64, u32)>> = BTreeMap::new();
        let mut lanes: Vec<(Option<&Host>, Vec<u64>)> = Vec::new();
        let mut by_process = HashMap::new();
        for (at, operation) in source.outlines().enumerate() {
            let process = operation.process;
            if by_process.contains_key(&process) {
                continue;
            }
            let host = source.with_hosts(at).and_then(|full| full.client.as_ref()).map(|client| &client.host);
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
            host_lanes.insert((last[&process], lane));
            lanes[lane as usize].1.push(process.0);
            by_process.insert(process, lane);
        }
        // Group lanes by host.
        let mut order: Vec<usize> = (0..lanes.len()).collect();
        order.sort_by_key(|lane| (lanes[*lane].0, lanes[*lane].1.first().copied()));
        let mut position = vec![0; lanes.len()];
        order.iter().enumerate().for_each(|(to, from)| position[*from] = to as u32);
        by_process.values_mut().for_each(|lane| *lane = position[*lane as usize]);
        let names = order.iter().map(|lane| name(lanes[*lane].0, &lanes[*lane].1)).collect();
        Lanes { names, by_process }
    }

    /// The lane of a process of this run.
    pub(super) fn lane(&self, process: Process) -> u32 {
        self.by_process.get(&process).copied().unwrap_or_default()
    }
}

fn name(host: Option<&Host>, processes: &[u64]) -> String {
    let first = processes.first().copied().unwrap_or_default();
    let more = if processes.len() > 1 { " …" } else { "" };
    match host {
        Some(host) => format!("{host}  p{first}{more}"),
        None => format!("p{first}{more}"),
    }
}
