//! Injects faults into the file systems under the nodes' data directories, and verifies them with system calls.

mod rules;
mod stalls;
mod usage;

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::disks::{
    Disk, DiskConditions, DiskCounters, DiskEffect, DiskProbe, DiskRule, FlippedBit, LossReport, MAX_PROBE_DELAY,
    PowerCut, SyncBehavior, SyscallResult,
};
use duress_fault::{DiskFault, DiskScope, Effect, HostFault, ResolvedFault};
use tokio::time::Instant;

use super::{FaultFindings, InjectedFault, Nemesis, blocking};
use crate::RunError;

/// How many times to try a measurement before accepting that it failed. Calls can be slow on a busy machine.
const ATTEMPTS: usize = 4;
/// How often to poll a node that halted because of its disk.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The state of the active disk faults.
#[derive(Default)]
pub(super) struct DiskFaultState {
    /// The active faults of each node's disk, with their numbers.
    faults: HashMap<Host, Vec<(u64, DiskFault)>>,
    /// The active faults that are rules instead. A node has an entry from its first such fault on.
    rules: HashMap<Host, Vec<DiskRule>>,
    /// The bits that each fault has flipped.
    flips: HashMap<(u64, Host), FlippedBit>,
    /// The data that each power loss destroyed.
    losses: HashMap<(u64, Host), LossReport>,
    /// Power losses that switched a machine off. Their effect is visible only after the reboot.
    off: HashSet<(u64, Host)>,
    /// The probe data synced just before the latest power loss.
    planted: HashMap<Host, Vec<u8>>,
    /// The disk counters before each fault.
    before: HashMap<(u64, Host), DiskCounters>,
    /// For each healed fault, the number of the nodes' own calls that met it.
    calls_met: HashMap<u64, u64>,
    /// The modifications of all disks when the workload started.
    at_start: u64,
}

impl DiskFaultState {
    /// The combined conditions that a node's disk should have.
    fn conditions(&self, host: &Host) -> DiskConditions {
        let mut all = DiskConditions::default();
        for (_, fault) in self.faults.get(host).into_iter().flatten() {
            match fault {
                DiskFault::Slow(by) => all.slow = all.slow.max(*by),
                DiskFault::Full => all.full = true,
                DiskFault::ReadOnly => all.read_only = true,
                DiskFault::ReadError => all.read_error = true,
                DiskFault::SyncFails => all.syncs = SyncBehavior::Fail,
                // Failing syncs take precedence over lying ones.
                DiskFault::SyncLies if all.syncs != SyncBehavior::Fail => all.syncs = SyncBehavior::Lie,
                DiskFault::SyncLies | DiskFault::BitFlip | DiskFault::WriteError => {}
            }
        }
        all
    }

    fn rules(&self, host: &Host) -> &[DiskRule] {
        self.rules.get(host).map_or(&[], Vec::as_slice)
    }

    /// A blocking function that gives a disk its active faults, with no delay above `max_delay`.
    fn setter(
        &self,
        host: &Host,
        disk: Arc<dyn Disk>,
        max_delay: Duration,
    ) -> impl FnOnce() -> Result<(), Error> + use<> {
        let mut conditions = self.conditions(host);
        let mut rules = self.rules.get(host).cloned();
        conditions.slow = conditions.slow.min(max_delay);
        for rule in rules.iter_mut().flatten() {
            if let DiskEffect::Delay(by) = &mut rule.effect {
                *by = max_delay.min(*by);
            }
        }
        move || {
            disk.set(conditions);
            rules.map_or(Ok(()), |rules| disk.set_rules(&rules))
        }
    }

    /// Whether reads of some file may fail.
    fn has_read_errors(&self, host: &Host) -> bool {
        self.conditions(host).read_error || self.rules(host).iter().any(|rule| rule.effect == DiskEffect::ReadError)
    }
}

impl Nemesis {
    fn disk(&self, host: &Host) -> Result<Arc<dyn Disk>, RunError> {
        let disk = self.cluster.node_index(host).and_then(|node| self.cluster.disks.get(node)).cloned();
        disk.ok_or_else(|| RunError::Harness(format!("{host} has no disk that supports faults")))
    }

    pub(super) async fn inject_disk_fault(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: HostFault,
        state: &mut super::FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        let number = active.number;
        let resolved = &active.resolved;
        for host in &resolved.hosts {
            let disk = self.disk(host)?;
            state.disks.before.insert((number, host.clone()), disk.counters());
            if let HostFault::PowerLoss { .. } = fault {
                let planted = self.on_site(move || disk.plant()).await??;
                state.disks.planted.insert(host.clone(), planted);
            }
        }
        match fault {
            HostFault::PowerLoss { torn, reorder, .. } => {
                self.inject_process_fault(resolved, HostFault::Kill, state, real).await?;
                for host in resolved.hosts.iter().filter(|_| real) {
                    let disk = self.disk(host)?;
                    let seed = self.seed_of("torn", number, host);
                    let loss = self.on_site(move || disk.cut_power(PowerCut { torn, reorder, seed: seed.0 })).await??;
                    self.record_undone_changes(number, host, &loss);
                    state.disks.losses.insert((number, host.clone()), loss);
                    if self.disk(host)?.is_off() {
                        state.disks.off.insert((number, host.clone()));
                    }
                }
            }
            HostFault::Disk(disk_fault) | HostFault::ScopedDisk(disk_fault, _) => {
                let scope = fault.as_disk().map_or(DiskScope::ALL, |(_, scope)| scope);
                self.cluster.disks.note_fault();
                for host in &resolved.hosts {
                    match rules::rule(number, disk_fault, scope, self.seed_of("share", number, host)) {
                        Some(rule) => state.disks.rules.entry(host.clone()).or_default().push(rule),
                        None => state.disks.faults.entry(host.clone()).or_default().push((number, disk_fault)),
                    }
                    if !real {
                        continue;
                    }
                    let disk = self.disk(host)?;
                    let seed = self.seed_of("flip", number, host);
                    self.apply_faults(host, &state.disks).await?;
                    if disk_fault == DiskFault::BitFlip
                        && let Some(flip) = blocking(move || disk.flip(seed)).await??
                    {
                        state.disks.flips.insert((number, host.clone()), flip);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes a node's disk show its active faults.
    async fn apply_faults(&self, host: &Host, state: &DiskFaultState) -> Result<(), RunError> {
        Ok(self.on_site(state.setter(host, self.disk(host)?, Duration::MAX)).await??)
    }

    /// The disks of a power loss whose machines have yet to boot.
    pub(super) fn machines_off(&self, resolved: &ResolvedFault) -> Vec<Arc<dyn Disk>> {
        let power_loss = matches!(resolved.effect, Effect::Hosts(HostFault::PowerLoss { .. }));
        let disks = resolved.hosts.iter().filter(|_| power_loss).filter_map(|host| self.disk(host).ok());
        disks.filter(|disk| disk.is_off()).collect()
    }

    /// The seed for one fault's random decisions on one disk.
    pub(super) fn seed_of(&self, label: &str, number: u64, host: &Host) -> Seed {
        let node = self.cluster.node_index(host).unwrap_or_default() as u64;
        Seed(self.seed.derive(label).decide(&[number, node]).bits())
    }

    pub(super) async fn heal_disk_fault(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: HostFault,
        state: &mut super::FaultState,
    ) -> Result<(), RunError> {
        let number = active.number;
        let resolved = &active.resolved;
        if let HostFault::PowerLoss { .. } = fault {
            for host in &resolved.hosts {
                let disk = self.disk(host)?;
                self.on_site(move || disk.wait_until_up()).await??;
            }
            return self.heal_process_fault(resolved, HostFault::Kill, state).await;
        }
        for host in &resolved.hosts {
            if let Some(faults) = state.disks.faults.get_mut(host) {
                faults.retain(|(other, _)| *other != number);
            }
            if let Some(rules) = state.disks.rules.get_mut(host) {
                rules.retain(|rule| rule.id != number);
            }
            self.apply_faults(host, &state.disks).await?;
            let disk = self.disk(host)?;
            if let (HostFault::Disk(fault), Some(before)) = (fault, state.disks.before.get(&(number, host.clone()))) {
                let [before, now] = [*before, disk.counters()].map(|counters| usage::calls_met(fault, &counters));
                *state.disks.calls_met.entry(number).or_default() += now.saturating_sub(before);
            }
            if let Some(flip) = state.disks.flips.get(&(number, host.clone())).cloned() {
                blocking(move || disk.mend(&flip)).await??;
            }
        }
        Ok(())
    }

    /// Lists problems with the disks that a fault is about to affect.
    pub(super) async fn disk_problems(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: HostFault,
        state: &super::FaultState,
    ) -> Result<Vec<String>, RunError> {
        let mut problems = match fault {
            HostFault::PowerLoss { .. } => self.process_problems(resolved, state).await,
            _ => Vec::new(),
        };
        for host in &resolved.hosts {
            problems.extend(self.probe_disk(host, state, None).await?.err());
        }
        Ok(problems)
    }

    /// Verifies one stage of a fault on its disks and the nodes that use them.
    pub(super) async fn measure_disks(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: HostFault,
        state: &super::FaultState,
        stage: Stage,
    ) -> Result<FaultFindings, RunError> {
        let mut findings = match (fault, stage) {
            (HostFault::PowerLoss { .. }, _) => self.measure_processes(active, HostFault::Kill, state, stage).await,
            _ => FaultFindings::default(),
        };
        let healed = match fault {
            HostFault::Disk(DiskFault::Slow(by)) if stage == Stage::End => Some(by.min(MAX_PROBE_DELAY)),
            _ => None,
        };
        for host in &active.resolved.hosts {
            let key = (active.number, host.clone());
            let was_off = state.disks.off.contains(&key);
            let claim = match (fault, stage, was_off) {
                (HostFault::PowerLoss { .. }, Stage::Start, true) => Ok(format!("{host}: the VM is powered off")),
                // Measure at the first opportunity only, because a later power loss overwrites the data.
                (HostFault::PowerLoss { .. }, Stage::Start, false)
                | (HostFault::PowerLoss { .. }, Stage::End, true) => self.measure_loss(&key, state).await?,
                (HostFault::Disk(DiskFault::BitFlip), Stage::Start, _) => self.measure_flip(&key, state).await?,
                (HostFault::ScopedDisk(..), Stage::Start, _) => continue,
                _ => self.probe_disk(host, state, healed).await?,
            };
            match claim {
                Ok(seen) => findings.confirmed.push(seen),
                Err(problems) => findings.problems.push(problems),
            }
            if let (HostFault::Disk(_) | HostFault::ScopedDisk(..), Stage::End) = (fault, stage) {
                match self.ensure_running(host, state).await? {
                    Ok(seen) => findings.confirmed.push(seen),
                    Err(problems) => findings.problems.push(problems),
                }
            }
            let before = state.disks.before.get(&key).copied().unwrap_or_default();
            let now = self.disk(host)?.counters();
            for (name, now, before) in [
                ("calls_failed", now.failed(), before.failed()),
                ("calls_slowed", now.slowed, before.slowed),
                ("syncs_lied", now.syncs_lied, before.syncs_lied),
                ("bits_flipped", now.bits_flipped, before.bits_flipped),
                ("bytes_lost", now.bytes_lost, before.bytes_lost),
                ("names_lost", now.names_lost, before.names_lost),
                ("bytes_torn", now.bytes_torn, before.bytes_torn),
            ] {
                *findings.metrics.entry(name.into()).or_default() += now.saturating_sub(before) as f64;
            }
        }
        let power_loss = matches!(fault, HostFault::PowerLoss { .. });
        if let HostFault::ScopedDisk(fault, scope) = fault {
            self.measure_scope(active, (fault, scope), stage, &mut findings).await?;
        } else if power_loss == (stage == Stage::Start) {
            // A power loss acts on earlier writes, the other faults on the calls during them.
            self.check_usage(active, fault, &state.disks, &mut findings)?;
        }
        if power_loss && stage == Stage::Start {
            usage::report_losses(active, &state.disks, &mut findings);
        }
        findings.metrics.retain(|_, metric| *metric > 0.0);
        Ok(findings)
    }

    /// Verifies that synced data survived a power loss and unsynced data did not.
    async fn measure_loss(
        &self,
        key: &(u64, Host),
        state: &super::FaultState,
    ) -> Result<Result<String, String>, RunError> {
        let host = &key.1;
        let Some(planted) = state.disks.planted.get(host).cloned() else {
            return Ok(Err(format!("{host}: no probe data was written before the power loss")));
        };
        let disk = self.disk(host)?;
        let read = self.on_site(move || disk.planted()).await?;
        let loss = state.disks.losses.get(key).map(|report| report.loss).unwrap_or_default();
        let torn = if loss.torn > 0 { format!(", {} of a torn write kept", loss.torn) } else { String::new() };
        Ok(match read {
            Ok(bytes) if bytes == planted => {
                Ok(format!("{host}: synced data survived and unsynced data did not ({} bytes lost{torn})", loss.bytes))
            }
            // An overlapping read-error fault explains the failed read.
            Err(_) if state.disks.conditions(host).read_error => Ok(format!("{host}: {} bytes lost{torn}", loss.bytes)),
            Ok(_) => Err(format!("{host}: unsynced data survived")),
            Err(error) => Err(format!("{host}: cannot read synced data: {error}")),
        })
    }

    /// Verifies that programs read the flipped byte.
    async fn measure_flip(
        &self,
        key: &(u64, Host),
        state: &super::FaultState,
    ) -> Result<Result<String, String>, RunError> {
        let host = &key.1;
        let Some(flip) = state.disks.flips.get(key).cloned() else {
            return Ok(Err(format!("{host}: no bit was flipped")));
        };
        let FlippedBit { path, offset, before, after, .. } = flip;
        let location = format!("byte {offset} of {}", path.display());
        let disk = self.disk(host)?;
        let read = blocking(move || disk.byte(&path, offset)).await?;
        Ok(match read {
            Ok(read) if read == after && (before ^ after).count_ones() == 1 => {
                Ok(format!("{host}: {location} reads {after:#04x} instead of {before:#04x}"))
            }
            Err(_) if state.disks.has_read_errors(host) => Ok(format!("{host}: a bit of {location} is flipped")),
            Ok(read) => Err(format!("{host}: {location} reads {read:#04x}")),
            Err(error) => Err(format!("{host}: {location} cannot be read: {error}")),
        })
    }

    /// Compares a disk's behaviour with its expected conditions. After a delay was `healed`, the disk must also be
    /// faster than that delay.
    async fn probe_disk(
        &self,
        host: &Host,
        state: &super::FaultState,
        healed: Option<Duration>,
    ) -> Result<Result<String, String>, RunError> {
        let expected = state.disks.conditions(host);
        let writes_fail =
            state.disks.rules(host).iter().any(|rule| rule.effect == DiskEffect::WriteError && rule.selects_all());
        let mut result = Ok(String::new());
        for _ in 0..ATTEMPTS {
            let disk = self.disk(host)?;
            let seen = self.on_site(move || disk.probe()).await?;
            result = compare_probe(&seen, &expected, writes_fail, healed);
            if result.is_ok() {
                break;
            }
        }
        let named = |message: String| format!("{host}: {message}");
        Ok(result.map(named).map_err(named))
    }

    /// Restarts a node that halted because of its disk and waits until it is ready, unless another fault keeps it down.
    async fn ensure_running(
        self: &Arc<Self>,
        host: &Host,
        state: &super::FaultState,
    ) -> Result<Result<String, String>, RunError> {
        let node = self.node(host)?;
        let deadline = Instant::now() + self.cluster.timeouts.ready;
        let is_faulty =
            state.disks.conditions(host) != DiskConditions::default() || !state.disks.rules(host).is_empty();
        if state.processes.is_down(host) || is_faulty {
            return Ok(Ok(format!("{host} still has another active fault")));
        }
        loop {
            // The node may react to the last failed call only now.
            if self.cluster.is_halted(node) {
                self.cluster.repair_node(node, self.cluster.timeouts.ready).await?;
            }
            if !self.cluster.is_up(node) {
                return Ok(Ok(format!("{host} is down because of another fault")));
            }
            let ready = self.cluster.wait_ready(node, self.cluster.timeouts.ready).await;
            if ready.is_ok() && self.cluster.is_up(node) {
                return Ok(Ok(format!("{host} is running")));
            }
            if Instant::now() > deadline {
                return Ok(Err(format!("{host} is not running")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Compares probe results with the expected conditions. Describes the results if they match, and the mismatches
/// otherwise.
fn compare_probe(
    results: &DiskProbe,
    expected: &DiskConditions,
    writes_fail: bool,
    healed: Option<Duration>,
) -> Result<String, String> {
    let DiskConditions { slow, full, read_only, read_error, syncs } = *expected;
    let slow = slow.min(MAX_PROBE_DELAY);
    let fails = |fails: bool, error: i32| if fails { Err(error) } else { Ok(()) };
    let write = fails(read_only, libc::EROFS).and(fails(writes_fail, libc::EIO));
    let mut calls = vec![
        ("writes", results.write, write),
        ("reads", results.read, fails(read_error, libc::EIO)),
        ("appends", results.grow, write.and(fails(full, libc::ENOSPC))),
    ];
    if !read_only {
        calls.push(("syncs", results.sync, fails(syncs == SyncBehavior::Fail, libc::EIO)));
    }
    let mut problems: Vec<String> = calls
        .iter()
        .filter(|(_, actual, expected)| actual != expected)
        .map(|(label, actual, _)| format!("{label} {}", outcome(*actual)))
        .collect();
    if write.is_ok() && results.durable != (syncs == SyncBehavior::Work) {
        problems.push(format!("synced data is {}durable", if results.durable { "" } else { "not " }));
    }
    if results.quickest < slow {
        problems.push(format!("a call took only {:?}", results.quickest));
    }
    if let Some(healed) = healed
        && slow < healed
        && results.quickest >= healed
    {
        problems.push(format!("every call still takes {:?} or more", results.quickest));
    }
    if !problems.is_empty() {
        return Err(problems.join(", "));
    }
    let mut seen: Vec<String> = calls
        .iter()
        .filter(|(_, actual, _)| actual.is_err())
        .map(|(label, actual, _)| format!("{label} {}", outcome(*actual)))
        .collect();
    if !read_only && syncs == SyncBehavior::Lie {
        seen.push("syncs succeed and nothing is durable".into());
    }
    if !slow.is_zero() {
        seen.push(format!("calls are delayed (by at least {:?} in the probe)", results.quickest));
    }
    if seen.is_empty() {
        seen.push("writes, syncs and reads work".into());
    }
    Ok(seen.join(", "))
}

fn outcome(call: SyscallResult) -> String {
    match call {
        Ok(()) => "work".into(),
        Err(libc::EIO) => "fail with EIO".into(),
        Err(libc::ENOSPC) => "fail with ENOSPC".into(),
        Err(libc::EROFS) => "fail with EROFS".into(),
        Err(other) => format!("fail: {}", io::Error::from_raw_os_error(other)),
    }
}
