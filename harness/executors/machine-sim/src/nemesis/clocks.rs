//! Injects and verifies clock faults on simulated hosts.

use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_fault::{ClockChange, ClockKind, Clocks, HostFault};

use super::EvidenceMetrics;
use crate::clock::Clock;
use crate::state::ActiveRun;

/// The interval over which rates are measured, in nanoseconds.
const SECOND: u64 = 1_000_000_000;

fn offset(kind: ClockKind, clock: &Clock, now: u64) -> i64 {
    let ahead = clock.ahead(now);
    if kind == ClockKind::Wall { ahead.wall } else { ahead.monotonic }
}

impl ActiveRun<'_> {
    /// Injects or heals a clock fault and reschedules the host's timers.
    pub(super) fn skew(&mut self, host: usize, (clocks, change): (Clocks, ClockChange), heal: bool) {
        let now = self.s.now;
        match heal {
            false => self.clock_of(host).skew(clocks, change, now),
            true => self.clock_of(host).heal(clocks, change, now),
        }
        self.reschedule_host_timers(host);
    }

    pub(super) fn clock_of(&mut self, host: usize) -> &mut Clock {
        match host.checked_sub(self.plan.config.nodes.len()) {
            None => &mut self.s.nodes[host].clock,
            Some(client) => &mut self.s.hosts[client].clock,
        }
    }

    /// A host's name and clocks.
    pub(super) fn host_and_clock(&self, host: usize) -> (&Host, &Clock) {
        match host.checked_sub(self.plan.config.nodes.len()) {
            None => (&self.plan.config.nodes[host], &self.s.nodes[host].clock),
            Some(client) => (&self.plan.config.clients[client], &self.s.hosts[client].clock),
        }
    }

    /// Reschedules a host's timers after its clocks changed.
    pub(super) fn reschedule_host_timers(&mut self, host: usize) {
        match host.checked_sub(self.plan.config.nodes.len()) {
            None => self.reschedule_timers(host as u16),
            Some(client) => self.reschedule_client_timeouts(client),
        }
    }

    /// Compares a host's clocks with the expected skew and records metrics.
    pub(super) fn measure_clocks(
        &self,
        clocks: Clocks,
        host: usize,
        stage: Stage,
        metrics: &mut EvidenceMetrics,
    ) -> (String, bool) {
        let now = self.s.now;
        let (name, clock) = self.host_and_clock(host);
        let active = self.changes_of(name);
        let mut descriptions = Vec::new();
        let mut ok = true;
        for kind in clocks.kinds() {
            let changes: Vec<ClockChange> =
                active.iter().filter(|(clocks, _)| clocks.kinds().contains(kind)).map(|(_, c)| *c).collect();
            let ahead = offset(*kind, clock, now);
            let skew = kind.skew(active.iter().copied()).unwrap_or_default();
            let strobe = skew.strobe.map(|(_, by, every)| (by, nanos(every).max(1)));
            // A strobe cancels out over two flips.
            let span = strobe.map_or(SECOND, |(_, every)| 2 * every);
            let gained = offset(*kind, clock, now + span) - ahead;
            let ppm = gained as f64 / span as f64 * 1e6;
            let expected = f64::from(clock.drift_under(skew.ppm) - clock.drift_under(0));
            // Drift accumulated under an already healed rate fault remains.
            let as_expected = match (&changes[..], strobe) {
                ([], _) => ppm.abs() <= 1.0 && (ahead == 0 || *kind == ClockKind::Monotonic && ahead > 0),
                ([ClockChange::Jump(by)], _) if stage == Stage::Start => {
                    ahead == *by || *kind == ClockKind::Monotonic && ahead > *by
                }
                (_, Some((by, every))) => (offset(*kind, clock, now + every) - ahead).abs() >= by.abs() / 2,
                _ => (ppm - expected).abs() <= 50.0,
            };
            ok &= as_expected;
            let milliseconds = ahead as f64 / 1e6;
            descriptions
                .push(format!("the {} clock of {name} is {milliseconds:.3} ms ahead, {ppm:+.1} ppm", kind.name()));
            metrics.insert(format!("{name}_{}_ahead_ms", kind.name()).into(), milliseconds);
            metrics.insert(format!("{name}_{}_ppm", kind.name()).into(), ppm);
            if let Some((_, every)) = strobe {
                let amplitude = (offset(*kind, clock, now + every) - ahead).abs() as f64 / 1e6;
                metrics.insert(format!("{name}_{}_strobe_ms", kind.name()).into(), amplitude);
            }
        }
        (descriptions.join(", "), ok)
    }

    /// The active clock faults of a host.
    fn changes_of(&self, host: &Host) -> Vec<(Clocks, ClockChange)> {
        self.faults_on(host)
            .filter_map(|(_, fault)| match fault {
                HostFault::Clock { clocks, change } => Some((clocks, change)),
                _ => None,
            })
            .collect()
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX >> 8)
}
