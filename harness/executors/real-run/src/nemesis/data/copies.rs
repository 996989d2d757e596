//! Takes the copies that `restore` faults need, ahead of their injection.
//!
//! A fault with a fixed time gets one copy of each node that it may select. The time of a triggered fault is unknown, so
//! its copies are renewed until it fires. A manual fault is postponed until its copy is old enough.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_fault::{AdminFault, DataFault, Fault, Selector, TimedFault};
use tokio::time::{Instant, sleep};

use super::{Outcome, UNUSED};
use crate::cluster::DataChange;
use crate::nemesis::{FaultFindings, FaultState, Nemesis};
use crate::tasks;

/// The minimum time between two rounds of copies for a triggered fault.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The copies on the nodes' hosts.
#[derive(Default)]
pub(in crate::nemesis) struct Copies {
    /// The number of copies so far, which identifies the latest.
    count: u64,
    /// An entry for each restore that has not been injected yet, with its copies from oldest to newest.
    pending: BTreeMap<u64, Vec<DataCopy>>,
}

/// A copy of a node's data directory.
pub(in crate::nemesis) struct DataCopy {
    host: Host,
    id: u64,
    taken: Instant,
    /// How long the node was paused, or the reason why copying failed.
    pause: Result<Duration, String>,
}

impl Copies {
    /// Removes a fault's copies, and stops their renewal.
    pub(super) fn take(&mut self, fault: u64) -> Vec<DataCopy> {
        self.pending.remove(&fault).unwrap_or_default()
    }

    /// Adds copies for a fault.
    pub(in crate::nemesis) fn add(&mut self, fault: u64, copies: Vec<DataCopy>) {
        self.pending.entry(fault).or_default().extend(copies);
    }
}

/// A host's newest copy that has at least this age, or else its oldest.
fn choose<'a>(copies: &'a [DataCopy], host: &Host, age: Duration) -> Option<&'a DataCopy> {
    let mut own = copies.iter().filter(|copy| copy.host == *host);
    own.clone().rfind(|copy| copy.taken.elapsed() >= age).or_else(|| own.next())
}

/// The selector and the age of a restore.
fn as_restore(fault: &Fault) -> Option<(&Selector, Duration)> {
    match fault {
        Fault::Admin { selector, effect: AdminFault::Data(DataFault::Restore { age }) } => Some((selector, *age)),
        _ => None,
    }
}

impl Nemesis {
    /// Arranges the copies for a schedule. Called just before the main phase.
    pub(crate) async fn schedule_copies(self: &Arc<Self>, schedule: &[TimedFault]) {
        let mut state = self.state.lock().await;
        let mut tasks = Vec::new();
        for timed in schedule {
            let Some((selector, age)) = as_restore(&timed.fault) else { continue };
            let triggered = timed.when.is_some();
            let now = triggered || timed.at <= age;
            let copies = if now { self.copy_nodes(selector, &mut state).await } else { Vec::new() };
            state.data.copies.add(timed.number, copies);
            tasks.extend((triggered || !now).then(|| copy_later(Arc::downgrade(self), timed.clone())));
        }
        for task in tasks {
            tasks::spawn(task);
        }
    }

    /// If a manual fault is a restore, takes its copies and waits for their age.
    pub(in crate::nemesis) async fn copy_and_wait(&self, fault: &Fault) -> Vec<DataCopy> {
        let Some((selector, age)) = as_restore(fault) else { return Vec::new() };
        let copies = self.copy_nodes(selector, &mut *self.state.lock().await).await;
        sleep(age).await;
        copies
    }

    /// Copies every node that the selector may choose. Only one node is paused at a time.
    async fn copy_nodes(&self, selector: &Selector, state: &mut FaultState) -> Vec<DataCopy> {
        let mut copies = Vec::new();
        for host in &self.cluster.node_names {
            if matches!(selector, Selector::Names(names) if !names.contains(host)) {
                continue;
            }
            state.data.copies.count += 1;
            let id = state.data.copies.count;
            let taken = Instant::now();
            match self.change_while_paused(host, DataOperation::Copy(id), state).await {
                Ok(done) => {
                    copies.push(DataCopy { host: host.clone(), id, taken, pause: done.map(|_| taken.elapsed()) })
                }
                Err(error) => {
                    state.error.get_or_insert(error);
                }
            }
        }
        copies
    }

    /// Replaces the data of a stopped node with one of its copies.
    pub(super) async fn restore(
        &self,
        host: &Host,
        copies: &[DataCopy],
        age: Duration,
        findings: &mut FaultFindings,
    ) -> Outcome<String> {
        let (id, age, pause) = match choose(copies, host, age) {
            Some(DataCopy { id, taken, pause: Ok(pause), .. }) => (*id, taken.elapsed(), pause),
            Some(DataCopy { pause: Err(why), .. }) => return Ok(Err(format!("cannot copy the data: {why}"))),
            None => return Ok(Err("no copy of the data exists yet".into())),
        };
        findings.add_metric("age_ms", host, age.as_millis() as f64);
        findings.add_metric("copy_pause_ms", host, pause.as_millis() as f64);
        let earlier = self.cluster.set_data_change(self.node(host)?, Some(DataChange::Restored));
        Ok(self.change_data(host, DataOperation::Restore(id)).await?.and_then(
            |DataReport { before, after, .. }| match before.files + after.files {
                0 if earlier.is_none() => Err(UNUSED.into()),
                _ => Ok(format!("the data equals its copy from {age:.1?} earlier ({after}, in place of {before})")),
            },
        ))
    }

    /// Deletes the copies of restores that were never injected.
    pub(in crate::nemesis) async fn discard_unused_copies(&self, state: &mut FaultState) {
        for copies in std::mem::take(&mut state.data.copies.pending).into_values() {
            self.discard(copies).await;
        }
    }

    pub(super) async fn discard(&self, copies: Vec<DataCopy>) {
        for DataCopy { host, id, .. } in copies {
            let discarded = self.change_data(&host, DataOperation::Discard(id)).await;
            if let Err(error) = discarded.unwrap_or_else(|error| Err(error.to_string())) {
                tracing::warn!("cannot delete a copy of the data of {host}: {error}");
            }
        }
    }
}

/// Takes a restore's copies during the main phase, until the fault is injected or the phase ends.
async fn copy_later(nemesis: Weak<Nemesis>, timed: TimedFault) {
    let Some((selector, age)) = as_restore(&timed.fault) else { return };
    loop {
        sleep(if timed.when.is_some() { (age / 2).max(MIN_INTERVAL) } else { timed.at.saturating_sub(age) }).await;
        let Some(nemesis) = nemesis.upgrade() else { return };
        let mut state = nemesis.state.lock().await;
        let Some(mut copies) = state.data.copies.pending.remove(&timed.number) else { return };
        copies.extend(nemesis.copy_nodes(selector, &mut state).await);
        let is_outdated = |copy: &&DataCopy| choose(&copies, &copy.host, age).is_some_and(|best| best.id > copy.id);
        let outdated: Vec<u64> = copies.iter().filter(is_outdated).map(|copy| copy.id).collect();
        let (outdated, kept) = copies.into_iter().partition(|copy| outdated.contains(&copy.id));
        state.data.copies.add(timed.number, kept);
        nemesis.discard(outdated).await;
        if timed.when.is_none() {
            return;
        }
    }
}
