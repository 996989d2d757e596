//! The shrinking passes. Each simplifies one aspect of a case.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::history::{EventKind, Host};
use duress_fault::{Fault, Grudge, Kind, Selector};
use duress_machine_sim::{Clocks, Crash, Disk, Latency, Network, RandomizedMessages, TimedFault};
use duress_scenario::Heal;
use smol_str::SmolStr;

use super::{Shrinker, dimensions, resolve_selectors};
use crate::reduce::{self, Count, Input};
use crate::{Case, WallClocks};

impl Shrinker<'_> {
    /// Repeats all passes until a fixed point or the deadline.
    pub(super) fn all_passes(&mut self) {
        while self.pass() {}
    }

    /// Runs each pass once. Returns whether another round is worthwhile.
    fn pass(&mut self) -> bool {
        let before = self.best.clone();
        self.coarse_pass();
        self.nodes();
        self.remove_operations();
        self.name_victims();
        self.merge_faults();
        self.links();
        self.shorten_faults();
        if self.best == before {
            self.chance();
        }
        self.best != before && !self.is_past_deadline()
    }

    /// Runs the passes that remove the most.
    pub(super) fn coarse_pass(&mut self) {
        // Try a constant network first. If the violation depends on individual latencies, any other removal would hide
        // it.
        self.simplify_environment();
        self.pin_numbers();
        self.reset_options();
        self.remove_faults();
        self.stop_early();
        self.keys();
        self.slots();
        self.remove_operation_classes();
    }

    /// Removes faults.
    pub(super) fn remove_faults(&mut self) {
        reduce::remove_faults(self);
        // A fault that only triggers others can be removed once those have fixed start times.
        let run = self.workers.simulate(&self.best);
        let resolved = dimensions::resolve_triggers(&self.best.schedule, &run.events, dimensions::waits_for_faults);
        self.workers.recycle(run);
        if self.attempt(|case| case.schedule = resolved) {
            reduce::remove_faults(self);
        }
    }

    /// Ends the run soon after the violation, by bisecting the number of operations per slot.
    fn stop_early(&mut self) {
        let slots = self.best.scenario.slots();
        let run = self.workers.simulate(&self.best);
        // The total number of invocations is an upper bound for each slot.
        let begun = run.events.iter().filter(|event| matches!(event.kind, EventKind::Invoke(_))).count() as u64;
        self.workers.recycle(run);
        let mut low = 0;
        let mut high = begun;
        // The predicate is not monotonic, so only tested limits are adopted.
        while low < high && !self.is_past_deadline() {
            let middle = low + (high - low) / 2;
            let helped = self.attempt(|case| {
                for slot in 0..slots {
                    let limit = case.operations.limits.get(&slot).copied().unwrap_or(u64::MAX).min(middle);
                    case.operations.limits.insert(slot, limit);
                }
            });
            if helped { high = middle } else { low = middle + 1 }
        }
        let end = |timed: &TimedFault| timed.at + timed.duration;
        let last = self.best.schedule.iter().map(end).max().unwrap_or_default();
        for time in [Duration::from_secs(1), last.max(Duration::from_secs(1)), self.best.scenario.duration / 2] {
            let time = Duration::from_millis(time.as_millis() as u64).max(Duration::from_secs(1));
            if time < self.best.scenario.duration {
                self.attempt(|case| case.scenario.duration = time);
            }
        }
    }

    /// Resets the options that the hunt randomized.
    fn reset_options(&mut self) {
        for name in self.best.scenario.target.differing_options(&self.source.target) {
            let Some(target) = self.best.scenario.target.with_option_from(&self.source.target, name) else { continue };
            self.attempt_with_seeds(|case| case.scenario.target = target.clone());
        }
        let source = &self.source.workload;
        for name in self.best.scenario.workload.differing_options(source) {
            self.attempt(|case| case.scenario.workload.copy_option(source, name));
        }
    }

    /// Leaves out all operations on some keys.
    fn keys(&mut self) {
        let run = self.workers.simulate(&self.best);
        let keys: BTreeSet<SmolStr> = run
            .events
            .iter()
            .filter_map(|event| match &event.kind {
                EventKind::Invoke(invocation) if !invocation.op.is_probe() => invocation.op.key_text().cloned(),
                _ => None,
            })
            .collect();
        self.workers.recycle(run);
        let left: Vec<SmolStr> =
            keys.into_iter().filter(|key| !self.best.operations.excluded_keys.contains(key)).collect();
        let base = self.best.clone();
        self.minimize(&left, |kept| {
            let mut candidate = base.clone();
            candidate.operations.excluded_keys.extend(left.iter().filter(|key| !kept.contains(key)).cloned());
            candidate
        });
    }

    /// Removes slots, then reduces the number of client hosts and keys.
    fn slots(&mut self) {
        let silent = |case: &Case, slot: &usize| case.operations.limits.get(slot) == Some(&0);
        let slots = self.best.scenario.slots();
        let active: Vec<usize> = (0..slots).filter(|slot| !silent(&self.best, slot)).collect();
        let base = self.best.clone();
        self.minimize(&active, |kept| {
            let mut candidate = base.clone();
            for slot in active.iter().filter(|slot| !kept.contains(slot)) {
                candidate.operations.limits.insert(*slot, 0);
            }
            candidate
        });
        // Drop trailing idle slots.
        let last = (0..slots).rev().find(|slot| !silent(&self.best, slot)).unwrap_or(0);
        // The slot of scripted operations follows those of the workload, and cannot be dropped.
        let count = ((last + 1) as u16).min(self.best.scenario.workload.concurrency());
        self.attempt(|case| {
            dimensions::set_concurrency(&mut case.scenario.workload, count);
            case.operations.limits.retain(|slot, _| *slot < usize::from(count));
            case.operations.skipped.retain(|(slot, _)| *slot < usize::from(count));
            case.operations.gaps.retain(|(slot, _), _| *slot < usize::from(count));
        });
        reduce::lower(self, &[Count::ClientHosts], 1..self.best.scenario.clients);
        reduce::lower(self, &[Count::Keys], [1, 2]);
    }

    /// Reduces the number of nodes.
    fn nodes(&mut self) {
        // Losing the data of one of fewer than three members leaves no intact majority: a different finding.
        let loses_data =
            self.best.schedule.iter().any(|timed| matches!(timed.fault.kind(), Kind::Wipe | Kind::Restore));
        for nodes in 1..self.best.scenario.target.nodes() {
            let Some(target) = self.best.scenario.target.with_nodes(nodes) else { continue };
            if loses_data && target.members() < 3 {
                continue;
            }
            // A smaller cluster may have weaker guarantees, which would make this a different finding.
            if target.facts().caveat().is_some() && self.best.scenario.target.facts().caveat().is_none() {
                continue;
            }
            let fewer = self.attempt_with_seeds(|case| {
                case.scenario.target = target.clone();
                *case = case.clone().without_missing_hosts();
            });
            if fewer || self.is_past_deadline() {
                break;
            }
        }
    }

    /// Tries a constant network, reliable disks and exact clocks.
    fn simplify_environment(&mut self) {
        // Drop quorum-first healing unless the violation needs it.
        self.attempt(|case| case.scenario.limits.heal = Some(Heal::All));
        let constant = |time| Latency::between(time, time);
        let millisecond = Duration::from_millis(1);
        let plain = Network { latency: constant(millisecond), ..Network::default() };
        let undisturbed = |case: &mut Case| (case.network, case.chance) = (plain, RandomizedMessages::All);
        if !self.attempt_with_seeds(undisturbed) && !self.attempt(|case| case.network = Network::default()) {
            self.attempt(|case| case.network.transport = plain.transport);
            self.attempt(|case| (case.network.duplicate, case.network.reorder) = (0.0, 0.0));
            self.attempt(|case| case.network.loss = 0.0);
            self.attempt(|case| case.network.spread = 1.0);
            self.attempt(|case| case.network.latency.spikes = 0.0);
            self.attempt(|case| case.network.latency = plain.latency);
        }
        let reliable = Disk { sync: constant(millisecond), ..Disk::default() };
        if !self.attempt(|case| case.disk = reliable) {
            self.attempt(|case| case.disk.crash = Crash::Kill);
            self.attempt(|case| case.disk.sync = reliable.sync);
        }
        self.attempt(|case| case.fence_delay = None);
        if !self.attempt(|case| case.wall_clocks = None) {
            self.attempt(|case| {
                case.wall_clocks = case.wall_clocks.map(|wall| WallClocks { step_every: None, ..wall })
            });
        }
        self.attempt(|case| case.startup = constant(millisecond * 10));
        self.attempt(|case| case.clocks = Clocks { offset: Duration::ZERO, drift_ppm: 0 });
    }

    /// Replaces selectors with the hosts that they chose.
    fn name_victims(&mut self) {
        let run = self.workers.simulate(&self.best);
        let named = resolve_selectors(&self.best.schedule, &run.events);
        self.workers.recycle(run);
        if self.attempt(|case| case.schedule = named.clone()) {
            return;
        }
        for (at, timed) in named.into_iter().enumerate() {
            self.attempt(|case| case.schedule[at] = timed);
        }
    }

    /// Merges equivalent faults into one that spans both.
    fn merge_faults(&mut self) {
        let mut at = 0;
        while at < self.best.schedule.len() {
            let joined = (at + 1..self.best.schedule.len()).any(|other| {
                let Some(one) = dimensions::merge(&self.best.schedule[at], &self.best.schedule[other]) else {
                    return false;
                };
                self.attempt(|case| {
                    case.schedule.remove(other);
                    case.schedule[at] = one;
                })
            });
            if !joined {
                at += 1;
            }
        }
    }

    /// Reduces the links or hosts of each fault.
    fn links(&mut self) {
        for at in 0..self.best.schedule.len() {
            let base = self.best.clone();
            let with = |fault: Fault| {
                let mut candidate = base.clone();
                candidate.schedule[at].fault = fault;
                candidate
            };
            // An empty set of links or hosts is invalid, and maps to the unchanged case.
            let grudge = |links: &[_], one_way| match links.is_empty() {
                true => None,
                false => Some(Grudge::Links { links: links.to_vec(), one_way }),
            };
            let names = |names: &[Host]| (!names.is_empty()).then(|| Selector::Names(names.to_vec()));
            let or_base = |fault: Option<Fault>| fault.map_or_else(|| base.clone(), with);
            match base.schedule[at].fault.clone() {
                Fault::Links { grudge: Grudge::Links { links, one_way }, clients, effect, port } => {
                    let with = |grudge| Fault::Links { grudge, clients, effect, port };
                    self.minimize(&links, |kept| or_base(grudge(kept, one_way).map(with)));
                }
                Fault::Hosts { selector: Selector::Names(hosts), effect } => {
                    self.minimize(&hosts, |kept| {
                        or_base(names(kept).map(|selector| Fault::Hosts { selector, effect }))
                    });
                }
                Fault::Admin { selector: Selector::Names(hosts), effect } => {
                    self.minimize(&hosts, |kept| {
                        or_base(names(kept).map(|selector| Fault::Admin { selector, effect: effect.clone() }))
                    });
                }
                _ => {}
            }
        }
    }

    /// Shortens faults and rounds their times.
    fn shorten_faults(&mut self) {
        for at in 0..self.best.schedule.len() {
            while self.best.schedule[at].duration > Duration::from_millis(20) {
                let shorter = Duration::from_millis(self.best.schedule[at].duration.as_millis() as u64 / 2);
                if !self.attempt(|case| case.schedule[at].duration = shorter) {
                    break;
                }
            }
            for grid in [100, 10, 1] {
                let down = |time: Duration| Duration::from_millis(time.as_millis() as u64 / grid * grid);
                let timed = &self.best.schedule[at];
                let begins = down(timed.at);
                let duration = down(timed.duration);
                if !duration.is_zero() && self.attempt(|case| case.schedule[at].duration = duration) {
                    self.attempt(|case| case.schedule[at].at = begins);
                    break;
                }
                if self.attempt(|case| case.schedule[at].at = begins) {
                    break;
                }
            }
        }
    }
}
