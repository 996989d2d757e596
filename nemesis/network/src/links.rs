//! The handle for setting link rules and reading link counters.
//!
//! The forwarding thread uses its own copy of the rules, and takes their mutex only when the generation has changed. It
//! is the only writer of the counters.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use nix::sys::eventfd::EventFd;
use parking_lot::{Mutex, MutexGuard};

pub use duress_deploy_api::flows::FlowRule;
use duress_deploy_api::flows::ReplyLoss;
pub use duress_deploy_api::links::LinkCounters;

use crate::active::{ActiveFlow, ActiveRule};
use crate::capture::{CaptureStats, Tap};
use crate::port::PortId;
use crate::rule::{Link, Rule};

/// Defines the atomic counterpart of [`LinkCounters`].
macro_rules! counters {
    ($($name:ident,)*) => {
        #[derive(Default)]
        pub(crate) struct AtomicCounters {
            $(pub(crate) $name: AtomicU64,)*
        }

        impl AtomicCounters {
            fn read(&self) -> LinkCounters {
                LinkCounters { $($name: self.$name.load(Ordering::Relaxed),)* }
            }
        }
    };
}

counters! {
    frames,
    bytes,
    dropped,
    delayed,
    overflowed,
    failed,
    lost,
    reordered,
    duplicated,
    corrupted,
    shaped,
    tail_dropped,
    black_holed,
    reset,
    flapped,
}

/// The atomic counterpart of [`ReplyLoss`].
#[derive(Default)]
pub(crate) struct AtomicReplyLoss {
    pub(crate) share: AtomicU32,
    pub(crate) lost: AtomicU64,
}

/// The state shared by the handles and the forwarding thread.
pub(crate) struct Shared {
    names: Vec<String>,
    rules: Mutex<Vec<ActiveRule>>,
    flows: Mutex<Vec<Vec<ActiveFlow>>>,
    /// Counts changes of `rules` and `flows`; written with their mutex held.
    generation: AtomicU64,
    /// Wakes the forwarding thread after a change.
    changed: EventFd,
    counters: Vec<AtomicCounters>,
    /// Frames lost before the switch saw them, by port of entry.
    missed: Vec<AtomicU64>,
    /// By port of entry.
    pub(crate) reply_losses: Vec<AtomicReplyLoss>,
    /// The packet capture, if enabled.
    tap: Option<Tap>,
}

/// Nanoseconds on the clock that frames are timed by.
pub(crate) fn monotonic() -> u64 {
    let now = nix::time::clock_gettime(nix::time::ClockId::CLOCK_MONOTONIC).expect("Linux has a monotonic clock");
    now.tv_sec() as u64 * 1_000_000_000 + now.tv_nsec() as u64
}

impl Shared {
    pub(crate) fn new(names: Vec<String>, tap: Option<Tap>, changed: EventFd) -> Shared {
        let ports = names.len();
        let links = names.len() * names.len();
        Shared {
            names,
            rules: Mutex::new(vec![ActiveRule::default(); links]),
            flows: Mutex::new(vec![Vec::new(); links]),
            generation: AtomicU64::new(0),
            changed,
            counters: (0..links).map(|_| AtomicCounters::default()).collect(),
            missed: (0..ports).map(|_| AtomicU64::new(0)).collect(),
            reply_losses: (0..ports).map(|_| AtomicReplyLoss::default()).collect(),
            tap,
        }
    }

    /// The index of a link in per-link tables.
    pub(crate) fn link_index(&self, link: Link) -> usize {
        let ports = self.names.len();
        assert!(
            link.from.index() < ports && link.to.index() < ports,
            "link {link:?} is out of range for a fabric with {ports} ports"
        );
        link.from.index() * ports + link.to.index()
    }

    pub(crate) fn counters(&self, link_index: usize) -> &AtomicCounters {
        &self.counters[link_index]
    }

    pub(crate) fn missed(&self, port: usize) -> &AtomicU64 {
        &self.missed[port]
    }

    pub(crate) fn name(&self, port: usize) -> &str {
        &self.names[port]
    }

    pub(crate) fn tap(&self) -> Option<&Tap> {
        self.tap.as_ref()
    }

    /// The flow rules, by link.
    pub(crate) fn flows(&self) -> MutexGuard<'_, Vec<Vec<ActiveFlow>>> {
        self.flows.lock()
    }

    /// Brings `copy` up to date with the rules. Returns whether any rule has changed since generation `seen`.
    pub(crate) fn refresh(&self, seen: &mut u64, copy: &mut [ActiveRule]) -> bool {
        if self.generation.load(Ordering::Acquire) == *seen {
            return false;
        }
        let rules = self.rules.lock();
        copy.copy_from_slice(&rules);
        *seen = self.generation.load(Ordering::Acquire);
        true
    }

    fn announce_change(&self) {
        self.generation.fetch_add(1, Ordering::Release);
        // A write fails only after 2^64 others.
        let _ = self.changed.write(1);
    }

    fn change(&self, changes: impl IntoIterator<Item = (Link, Rule)>) {
        let now = monotonic();
        let mut notes = Vec::new();
        let mut rules = self.rules.lock();
        for (link, rule) in changes {
            let active = &mut rules[self.link_index(link)];
            if self.tap.is_some() && active.rule != rule {
                notes.push(format!("{} -> {}: {rule}", self.name(link.from.index()), self.name(link.to.index())));
            }
            active.change(rule, now);
        }
        self.announce_change();
        drop(rules);
        if let Some(tap) = &self.tap
            && !notes.is_empty()
        {
            tap.note(&notes.join("; "));
        }
    }
}

/// A cheap handle to the links of a [`Fabric`](crate::Fabric). After the fabric stops, changes have no effect and the
/// counters keep their final values.
///
/// A rule applies to every batch of frames read after `set` returns. The batch in progress, which takes microseconds,
/// may still use the old rule.
///
/// # Panics
/// All methods that take a [`PortId`] panic if it is not a port of this fabric.
#[derive(Clone)]
pub struct FabricLinks {
    shared: Arc<Shared>,
}

impl FabricLinks {
    pub(crate) fn new(shared: Arc<Shared>) -> FabricLinks {
        FabricLinks { shared }
    }

    /// The names of the ports, in the order the fabric was started with.
    pub fn ports(&self) -> &[String] {
        &self.shared.names
    }

    /// The port with this name.
    pub fn port(&self, name: &str) -> Option<PortId> {
        let index = self.shared.names.iter().position(|n| n == name)?;
        Some(PortId::new(u16::try_from(index).expect("a fabric has at most u16::MAX ports")))
    }

    /// All directed links between different ports, in order of sender, then receiver.
    pub fn all(&self) -> impl Iterator<Item = Link> + use<> {
        let ports = u16::try_from(self.shared.names.len()).expect("a fabric has at most u16::MAX ports");
        (0..ports).flat_map(move |from| {
            (0..ports)
                .filter(move |to| from != *to)
                .map(move |to| Link { from: PortId::new(from), to: PortId::new(to) })
        })
    }

    /// Sets the rule of one directed link.
    pub fn set(&self, from: PortId, to: PortId, rule: Rule) {
        self.set_many(&[(Link { from, to }, rule)]);
    }

    /// Sets the rules of several links atomically.
    pub fn set_many(&self, changes: &[(Link, Rule)]) {
        self.shared.change(changes.iter().copied());
    }

    /// The rule of one directed link.
    pub fn rule(&self, from: PortId, to: PortId) -> Rule {
        let link_index = self.shared.link_index(Link { from, to });
        self.shared.rules.lock()[link_index].rule
    }

    /// Replaces the flow rules of several links atomically. A rule that stays keeps its flap phase and byte counts.
    pub fn set_flows(&self, changes: &[(Link, &[FlowRule])]) {
        let now = monotonic();
        let mut all = self.shared.flows();
        for (link, flows) in changes {
            let current = &mut all[self.shared.link_index(*link)];
            *current = ActiveFlow::replacing(current, flows, now);
        }
        self.shared.announce_change();
    }

    /// The flow rules of one directed link.
    pub fn flows(&self, link: Link) -> Vec<FlowRule> {
        self.shared.flows()[self.shared.link_index(link)].iter().map(|active| active.flow).collect()
    }

    /// Sets the [share](ReplyLoss::share) of a host's replies that is lost.
    pub fn lose_replies(&self, host: PortId, share: u32) {
        self.shared.reply_losses[host.index()].share.store(share, Ordering::Relaxed);
    }

    /// A host's loss of replies.
    pub fn reply_loss(&self, host: PortId) -> ReplyLoss {
        let own = &self.shared.reply_losses[host.index()];
        let mut loss = ReplyLoss::default();
        (loss.share, loss.lost) = (own.share.load(Ordering::Relaxed), own.lost.load(Ordering::Relaxed));
        loss
    }

    /// Opens every link. Frames that are already delayed keep their due times.
    pub fn heal_all(&self) {
        self.shared.flows().fill(Vec::new());
        self.shared.change(self.all().map(|link| (link, Rule::OPEN)));
    }

    /// The statistics of one directed link. They are not an atomic snapshot, so they may be slightly inconsistent.
    pub fn counters(&self, from: PortId, to: PortId) -> LinkCounters {
        self.shared.counters(self.shared.link_index(Link { from, to })).read()
    }

    /// Annotates the packet capture, if there is one.
    pub fn note(&self, text: &str) {
        if let Some(tap) = &self.shared.tap {
            tap.note(text);
        }
    }

    /// How much has been captured so far, if frames are captured.
    pub fn captured(&self) -> Option<CaptureStats> {
        self.shared.tap.as_ref().map(Tap::captured)
    }

    /// Unintended loss: frames from this port that the kernel dropped because the switch read too slowly. Updated after
    /// each burst.
    pub fn missed(&self, port: PortId) -> u64 {
        self.shared.missed(port.index()).load(Ordering::Relaxed)
    }
}

impl std::fmt::Debug for FabricLinks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Links").field("ports", &self.shared.names).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn links(n: usize) -> FabricLinks {
        FabricLinks::new(Arc::new(Shared::new(
            (0..n).map(|i| format!("n{i}")).collect(),
            None,
            EventFd::new().unwrap(),
        )))
    }

    #[test]
    fn a_rule_counts_for_its_direction_only() {
        let links = links(3);
        let a = links.port("n0").unwrap();
        let b = links.port("n1").unwrap();
        links.set(a, b, Rule::CUT);
        assert_eq!(links.rule(a, b), Rule::CUT);
        assert!(links.all().filter(|l| (l.from, l.to) != (a, b)).all(|l| links.rule(l.from, l.to).is_open()));
        links.heal_all();
        assert!(links.rule(a, b).is_open());
        assert_eq!(links.port("nobody"), None);
    }

    #[test]
    fn all_links_are_listed_once() {
        let all: Vec<Link> = links(4).all().collect();
        assert_eq!(all.len(), 12);
        assert!(all.is_sorted() && all.iter().all(|l| l.from != l.to));
    }

    #[test]
    fn a_copy_is_refreshed_only_by_a_change() {
        let links = links(2);
        let a = PortId::new(0);
        let b = PortId::new(1);
        let stale = ActiveRule { is_faulty: true, ..ActiveRule::default() };
        let mut copy = vec![stale; 4];
        let mut seen = 0;
        links.shared.refresh(&mut seen, &mut copy);
        assert_eq!(copy, vec![stale; 4], "nothing changed, so nothing is copied");
        links.set(a, b, Rule::delayed(Duration::from_millis(1)));
        links.shared.refresh(&mut seen, &mut copy);
        assert_eq!(copy[1].rule, Rule::delayed(Duration::from_millis(1)));
        assert!(copy[1].is_faulty && copy[1].needs_queue);
        assert!(copy[0].rule.is_open() && !copy[0].is_faulty && seen == 1);
    }

    #[test]
    fn adding_a_fault_keeps_the_flap_phase() {
        let flapping = Rule { flap: Some(Duration::from_millis(5)), ..Rule::OPEN };
        let mut active = ActiveRule::default();
        active.change(flapping, 100);
        active.change(Rule { loss: 5, ..flapping }, 200);
        assert_eq!((active.since, active.age(250)), (100, Duration::from_nanos(150)));
        assert!(active.is_faulty && !active.needs_queue, "frames are dropped, none is held");
        active.change(Rule::OPEN, 300);
        active.change(flapping, 400);
        assert_eq!(active.since, 400);
    }

    #[test]
    #[should_panic(expected = "out of range for a fabric")]
    fn a_foreign_port_is_refused() {
        links(2).rule(PortId::new(0), PortId::new(2));
    }
}
