//! Injects and verifies link faults in the simulated network.

use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_fault::{Checksum, DelayDistribution, Effect, LinkFault, ResolvedFault, Share};
use duress_scheduler::{ActiveFault, FaultFindings};
use smol_str::SmolStr;

use super::EvidenceMetrics;
use crate::link_faults::PacketFate;
use crate::plan::nanos;
use crate::state::ActiveRun;

/// The minimum number of probe packets per fault, and their default size.
const PROBES: u64 = 400;
const SIZE: u32 = 80;
/// The first sequence number of probes, chosen so that they don't affect the fate of messages.
const FIRST_PROBE: u64 = 1 << 62;

/// Probe results summed over a fault's links.
#[derive(Default)]
struct ProbeTotals {
    sent: u64,
    lost: u64,
    damaged: u64,
    duplicated: u64,
    reordered: u64,
    reset: u64,
    /// The minimum and maximum delay.
    delay_range: Option<(u64, u64)>,
    /// The number of links that dropped packets above the size limit and delivered the others.
    black_holes: u64,
}

impl ProbeTotals {
    fn record(&mut self, fate: PacketFate) {
        self.sent += 1;
        self.lost += u64::from(fate.lost);
        self.damaged += u64::from(fate.damaged);
        self.duplicated += u64::from(fate.duplicated);
        self.reordered += u64::from(fate.reordered);
        self.reset += u64::from(fate.reset);
        let (min, max) = self.delay_range.unwrap_or((fate.extra_delay, fate.extra_delay));
        self.delay_range = Some((min.min(fate.extra_delay), max.max(fate.extra_delay)));
    }
}

impl ActiveRun<'_> {
    pub(super) fn links_of(&self, resolved: &ResolvedFault) -> Vec<(usize, usize)> {
        let ends = |(from, to): &(Host, Host)| Some((self.host(from)?, self.host(to)?));
        resolved.links.iter().filter_map(ends).collect()
    }

    /// The number of packets that faults dropped or affected on these links.
    pub(super) fn affected_packets(&self, links: &[(usize, usize)]) -> u64 {
        let on = |(from, to): &(usize, usize)| {
            let link = self.s.links.link(*from, *to);
            self.s.links.dropped[link] + self.s.links.faults.affected[link]
        };
        links.iter().map(on).sum()
    }

    pub(super) fn inject_link_fault(&mut self, resolved: &ResolvedFault, fault: LinkFault) {
        let now = self.s.now;
        for (from, to) in self.links_of(resolved) {
            let link = self.s.links.link(from, to);
            match fault {
                LinkFault::Delay { by, jitter, shape } if shape == DelayDistribution::Constant || jitter.is_zero() => {
                    self.s.links.delay(link, nanos(by));
                }
                LinkFault::Cut => self.s.links.cut(link),
                _ => self.s.links.faults.add(link, fault, now),
            }
        }
    }

    pub(super) fn heal_link_fault(&mut self, resolved: &ResolvedFault, fault: LinkFault) {
        for (from, to) in self.links_of(resolved) {
            let link = self.s.links.link(from, to);
            match fault {
                LinkFault::Delay { by, jitter, shape } if shape == DelayDistribution::Constant || jitter.is_zero() => {
                    self.s.links.undelay(link, nanos(by));
                }
                LinkFault::Cut => self.s.links.heal_cut(link),
                _ => self.s.links.faults.remove(link, fault),
            }
        }
    }

    /// Lists a fault's links that are closed without an active cut, or open despite one.
    pub(super) fn link_problems(&self, resolved: &ResolvedFault) -> Vec<String> {
        let is_cut = self.links_cut_by_others();
        let is_wrong = |(from, to): &(usize, usize)| {
            let flaps = self.s.links.faults.flaps(self.s.links.link(*from, *to));
            !flaps && self.s.links.open(*from, *to) == is_cut[self.s.links.link(*from, *to)]
        };
        let found = self.links_of(resolved).into_iter().filter(is_wrong);
        found.map(|(from, to)| format!("link {from} -> {to} is in an unexpected state")).collect()
    }

    /// Sends probes along each of the fault's links.
    pub(super) fn measure_links(&mut self, active: &ActiveFault, fault: LinkFault, stage: Stage) -> FaultFindings {
        let mut problems = Vec::new();
        let mut silent = 0;
        let mut arrived = 0;
        let links = self.links_of(&active.resolved);
        let is_cut = self.links_cut_by_others();
        for (from, to) in &links {
            let cut = is_cut[self.s.links.link(*from, *to)] || (stage == Stage::Start && fault == LinkFault::Cut);
            let reached = self.s.links.passes(*from, *to);
            *(if reached { &mut arrived } else { &mut silent }) += 1;
            let link = self.s.links.link(*from, *to);
            let delayed = self.s.links.delay_of(link);
            let flaps = self.s.links.faults.flaps(link);
            if reached == cut && !flaps {
                let claim = if reached { "should be blocked but is open" } else { "should be open but is blocked" };
                problems.push(format!("link {from} -> {to} {claim}"));
            } else if let (LinkFault::Delay { by, shape: DelayDistribution::Constant, .. }, Stage::Start) =
                (fault, stage)
                && delayed < nanos(by)
            {
                problems.push(format!("link {from} -> {to} is delayed by only {:?}", Duration::from_nanos(delayed)));
            }
        }
        let affected =
            self.affected_packets(&links) - self.s.affected_before.get(&active.number).copied().unwrap_or_default();
        let mut metrics = EvidenceMetrics::new();
        for (name, value) in [
            ("links", links.len() as u64),
            ("probes_arrived", arrived),
            ("probes_silent", silent),
            (if fault == LinkFault::Cut { "frames_dropped" } else { "frames_harmed" }, affected),
        ] {
            metrics.insert(SmolStr::new_static(name), value as f64);
        }
        let mut seen = String::new();
        // Cuts and constant delays need no statistical probes, and neither do heals.
        let by_probes = !matches!(fault, LinkFault::Cut | LinkFault::Delay { shape: DelayDistribution::Constant, .. });
        if stage == Stage::Start && by_probes {
            let totals = self.probe_links(&links, fault);
            let (good, description) = check_probes(fault, &totals, links.len() as u64, silent > 0);
            metrics.insert(SmolStr::new_static("datagrams_sent"), totals.sent as f64);
            metrics.insert(
                SmolStr::new_static("datagrams_arrived"),
                totals.sent.saturating_sub(totals.lost + totals.damaged) as f64,
            );
            if !good {
                problems.push(format!("{description}, which is inconsistent with {fault}"));
            }
            seen = format!(", {description}");
        }
        let verb = if fault == LinkFault::Cut { "dropped" } else { "affected" };
        let summary = match stage {
            Stage::Start => format!("{silent} of {} links blocked{seen}", links.len()),
            Stage::End => format!("links restored; {affected} frames were {verb}"),
        };
        FaultFindings { problems, confirmed: vec![summary], metrics }
    }

    /// For each link, whether an active partition cuts it.
    fn links_cut_by_others(&self) -> Vec<bool> {
        let hosts = self.s.host_indices.len();
        let mut is_cut = vec![false; hosts * hosts];
        for other in self.s.scheduler.active_faults().iter().filter(|other| other.is_active()) {
            match other.resolved.effect {
                Effect::Links(LinkFault::Cut) => {
                    self.links_of(&other.resolved)
                        .iter()
                        .for_each(|(from, to)| is_cut[self.s.links.link(*from, *to)] = true);
                }
                Effect::Hosts(effect) if self.silences(effect) => {
                    let hosts = other.resolved.hosts.iter().filter_map(|host| self.host(host));
                    hosts.flat_map(|host| self.s.links.around(host)).for_each(|link| is_cut[link] = true);
                }
                _ => {}
            }
        }
        is_cut
    }

    /// Computes the fate of probe packets sent on these links now.
    fn probe_links(&self, links: &[(usize, usize)], fault: LinkFault) -> ProbeTotals {
        let mut totals = ProbeTotals::default();
        let faults = &self.s.links.faults;
        let count = match fault {
            LinkFault::Loss(share) | LinkFault::Duplicate(share) => probes(share),
            LinkFault::Corrupt { share, .. } | LinkFault::Reorder { share, .. } => probes(share),
            _ => PROBES,
        };
        for (from, to) in links {
            let link = self.s.links.link(*from, *to);
            let key = self.s.links.key(link);
            let fate =
                |number: u64, size: u32| faults.fate(self.s.seed, (link, key), FIRST_PROBE + number, size, self.s.now);
            (0..count.div_ceil(links.len() as u64)).for_each(|number| totals.record(fate(number, SIZE)));
            if let LinkFault::BlackHole { above } = fault {
                let shows = fate(PROBES, above.saturating_add(1)).lost && !fate(PROBES, above).lost;
                totals.black_holes += u64::from(shows);
            }
        }
        totals
    }
}

/// The total number of probes needed to observe this share.
fn probes(share: Share) -> u64 {
    (20_000_000 / u64::from(share.parts().max(1))).clamp(PROBES, 20_000)
}

/// Returns whether the probe results match the fault, and a description.
fn check_probes(fault: LinkFault, totals: &ProbeTotals, links: u64, silent: bool) -> (bool, String) {
    let sent = totals.sent;
    let share = |count: u64, share: Share, summary: &str| {
        let all = sent as f64;
        let p = share.fraction();
        let off = (count as f64 - all * p).abs();
        // Other faults on the same link may raise the count.
        let good = count > 0 && (off <= 5.0 * (all * p * (1.0 - p)).sqrt() + 3.0 || count as f64 > all * p);
        (good, format!("{count} of {sent} datagrams {summary}"))
    };
    match fault {
        LinkFault::Cut => (silent, "the links were cut".to_owned()),
        LinkFault::Loss(expected) => share(totals.lost, expected, "were lost"),
        LinkFault::Corrupt { share: expected, checksum: Checksum::Wrong } => {
            share(totals.lost, expected, "were lost or corrupted")
        }
        LinkFault::Corrupt { share: expected, checksum: Checksum::Right } => {
            share(totals.damaged, expected, "arrived corrupted")
        }
        LinkFault::Duplicate(expected) => share(totals.duplicated, expected, "arrived twice"),
        LinkFault::Reorder { share: expected, .. } => share(totals.reordered, expected, "were reordered"),
        LinkFault::Delay { jitter, .. } => {
            let (min, max) = totals.delay_range.unwrap_or_default();
            let [min, max] = [min, max].map(Duration::from_nanos);
            (jitter.is_zero() || max > min, format!("datagrams took {min:?} to {max:?} longer"))
        }
        LinkFault::Bandwidth { .. } => {
            let (min, _) = totals.delay_range.unwrap_or_default();
            let description = format!("datagrams of {SIZE} bytes took at least {:?} longer", Duration::from_nanos(min));
            (min > 0 || totals.lost == sent, description)
        }
        LinkFault::BlackHole { .. } => {
            let description =
                format!("{} of {links} links passed small datagrams and dropped large ones", totals.black_holes);
            (totals.black_holes > 0, description)
        }
        LinkFault::ResetAfter { .. } => (false, "not simulated".into()),
        LinkFault::Reset => (totals.reset == sent, format!("{} of {sent} segments triggered a reset", totals.reset)),
        LinkFault::Flap { .. } => (silent, "the links were initially blocked".to_owned()),
    }
}
