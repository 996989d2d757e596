//! The `wipe` and `restore` faults: a node is killed, and restarts with no data or with older data.

use std::time::Duration;

use duress_fault::HostFault;

use crate::plan::nanos;
use crate::state::ActiveRun;

impl ActiveRun<'_> {
    /// Kills a node and replaces its log by the one of `age` ago, or by an empty one.
    pub(super) fn replace_data(&mut self, fault: u64, node: usize, age: Option<Duration>) {
        self.inject_host_fault(fault, node, HostFault::Kill);
        let name = &self.plan.config.nodes[node];
        let disk = &mut self.s.nodes[node].disk;
        let before = disk.records().len();
        match age {
            Some(age) => disk.restore(self.s.now.saturating_sub(nanos(age)), self.machines),
            None => disk.wipe(self.machines),
        }
        let after = disk.records().len();
        let finding = match age {
            Some(age) if nanos(age) > self.s.now => (format!("{name} had no data yet {age:?} ago"), false),
            Some(age) => (format!("{name} has its log of {age:?} ago: {after} records instead of {before}"), true),
            None => (format!("the log of {name} has {after} records instead of {before}"), after == 0),
        };
        self.s.admin.findings.entry(fault).or_default().record(finding);
        self.back_up(node);
    }

    /// Backs up a node's log if a restore is scheduled.
    #[inline]
    pub(crate) fn back_up(&mut self, node: usize) {
        if let Some(max_age) = self.s.admin.max_age {
            self.s.nodes[node].disk.back_up(self.s.now, nanos(max_age), self.machines);
        }
    }
}
