//! Per-packet link faults: all except cuts and constant delays.
//!
//! A message is modelled as one packet of its encoded size plus headers. Its fate depends only on the seed, the link
//! and its sequence number, so faults elsewhere don't change it. The consequences of loss and corruption depend on the
//! transport; see [`crate::connections`] and [`crate::calls`].

use std::collections::BTreeSet;

use duress_core::seed::Seed;
use duress_fault::{Checksum, LinkFault};

use crate::plan::nanos;

/// Bytes of the headers around a message: IP, TCP with time stamps, and the frame's own.
pub(crate) const HEADERS: u32 = 20 + 32 + 12;
/// The queue limit of a rate-limited link, in bytes and in nanoseconds, as in the fabric.
const QUEUE: (u64, u64) = (64 << 10, 100_000_000);
/// The effect of link faults on one packet. The default is normal delivery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketFate {
    /// The packet is dropped, or rejected by the receiving kernel.
    pub(crate) lost: bool,
    /// The packet arrives corrupted, and the receiving program detects that.
    pub(crate) damaged: bool,
    /// The connection is reset.
    pub(crate) reset: bool,
    pub(crate) duplicated: bool,
    /// The packet is held back so that others overtake it, if the transport allows.
    pub(crate) reordered: bool,
    /// The extra delay, in nanoseconds.
    pub(crate) extra_delay: u64,
}

/// An active fault on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ActiveLinkFault {
    link: u32,
    fault: LinkFault,
    since: u64,
}

/// The active faults of all links.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkFaults {
    /// The order of a link's faults in this list is part of the keys of their decisions.
    active: Vec<ActiveLinkFault>,
    /// The link and the index of each entry of `active`.
    by_link: BTreeSet<(usize, usize)>,
    /// Per rate-limited link: the time at which the last packet finishes transmitting.
    free_at: Vec<u64>,
    /// Per link: the number of packets that faults have affected.
    pub(crate) affected: Vec<u64>,
}

/// Decision topics, used as the first word of a decision's key.
mod topic {
    pub(super) const LOSS: u64 = 0x4c01;
    pub(super) const DELAY: u64 = 0x4c02;
    pub(super) const REORDER: u64 = 0x4c03;
    pub(super) const DUPLICATE: u64 = 0x4c04;
    pub(super) const CORRUPT: u64 = 0x4c05;
}

impl LinkFaults {
    pub(crate) fn reset(&mut self, links: usize) {
        self.active.clear();
        self.by_link.clear();
        (self.free_at, self.affected) = (vec![0; links], vec![0; links]);
    }

    pub(crate) fn add(&mut self, link: usize, fault: LinkFault, now: u64) {
        self.by_link.insert((link, self.active.len()));
        self.active.push(ActiveLinkFault { link: link as u32, fault, since: now });
    }

    pub(crate) fn remove(&mut self, link: usize, fault: LinkFault) {
        let Some(at) = self.indices(link).find(|at| self.active[*at].fault == fault) else { return };
        self.active.swap_remove(at);
        self.by_link.remove(&(link, at));
        if let Some(moved) = self.active.get(at) {
            self.by_link.remove(&(moved.link as usize, self.active.len()));
            self.by_link.insert((moved.link as usize, at));
        }
    }

    /// Whether no link has an active fault.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty()
    }

    fn on(&self, link: usize) -> impl Iterator<Item = &ActiveLinkFault> {
        self.indices(link).map(|at| &self.active[at])
    }

    fn indices(&self, link: usize) -> impl Iterator<Item = usize> {
        self.by_link.range((link, 0)..(link + 1, 0)).map(|(_, at)| *at)
    }

    /// Whether a link flaps.
    pub(crate) fn flaps(&self, link: usize) -> bool {
        self.on(link).any(|entry| matches!(entry.fault, LinkFault::Flap { .. }))
    }

    /// Whether a flapping link is cut at this moment.
    pub(crate) fn is_flapped_down(&self, link: usize, now: u64) -> bool {
        self.on(link).any(|entry| match entry.fault {
            LinkFault::Flap { every } => ((now - entry.since) / nanos(every).max(1)).is_multiple_of(2),
            _ => false,
        })
    }

    /// Whether a link resets connections.
    pub(crate) fn resets(&self, link: usize) -> bool {
        self.on(link).any(|entry| entry.fault == LinkFault::Reset)
    }

    /// Whether a link's faults depend on the packet size.
    pub(crate) fn depends_on_size(&self, link: usize) -> bool {
        self.on(link).any(|entry| matches!(entry.fault, LinkFault::Bandwidth { .. } | LinkFault::BlackHole { .. }))
    }

    /// The fate of a packet of `size` bytes. `key` identifies the link in decisions.
    pub(crate) fn fate(&self, seed: Seed, (link, key): (usize, u64), number: u64, size: u32, now: u64) -> PacketFate {
        let mut fate = PacketFate::default();
        for (nth, entry) in self.on(link).enumerate() {
            let draw = |topic| seed.decide(&[topic, key, number, nth as u64]);
            let happens = |topic, share: duress_fault::Share| draw(topic).below(1_000_000) < u64::from(share.parts());
            match entry.fault {
                LinkFault::Cut | LinkFault::Flap { .. } => {}
                LinkFault::Loss(share) => fate.lost |= happens(topic::LOSS, share),
                LinkFault::Duplicate(share) => fate.duplicated |= happens(topic::DUPLICATE, share),
                LinkFault::Corrupt { share, checksum } => {
                    let corrupted = happens(topic::CORRUPT, share);
                    match checksum {
                        Checksum::Wrong => fate.lost |= corrupted,
                        Checksum::Right => fate.damaged |= corrupted,
                    }
                }
                LinkFault::Reorder { share, by } => {
                    if happens(topic::REORDER, share) {
                        fate.reordered = true;
                        fate.extra_delay += nanos(by);
                    }
                }
                LinkFault::Delay { by, jitter, shape } => {
                    fate.extra_delay = fate.extra_delay.max(shape.draw(nanos(by), nanos(jitter), draw(topic::DELAY)));
                }
                LinkFault::Bandwidth { rate } => match self.departure_time(link, size, rate, now) {
                    Some(at) => fate.extra_delay = fate.extra_delay.max(at - now),
                    None => fate.lost = true,
                },
                LinkFault::BlackHole { above } => fate.lost |= size > above,
                LinkFault::Reset => fate.reset = true,
                // Refused before injection.
                LinkFault::ResetAfter { .. } => {}
            }
        }
        fate
    }

    /// The time at which a packet leaves a rate-limited link; `None` if the queue is full.
    fn departure_time(&self, link: usize, size: u32, rate: u64, now: u64) -> Option<u64> {
        let transmit_time = |bytes: u64| bytes.saturating_mul(8_000_000_000) / rate.max(1);
        let starts = self.free_at[link].max(now);
        (starts - now <= transmit_time(QUEUE.0).max(QUEUE.1)).then(|| starts + transmit_time(u64::from(size)))
    }

    /// Decides a packet's fate and updates the link's counter and queue.
    pub(crate) fn apply(&mut self, seed: Seed, names: (usize, u64), number: u64, size: u32, now: u64) -> PacketFate {
        let fate = self.fate(seed, names, number, size, now);
        let link = names.0;
        self.affected[link] += u64::from(fate != PacketFate::default());
        let left = self.on(link).filter_map(|entry| match entry.fault {
            LinkFault::Bandwidth { rate } => self.departure_time(link, size, rate, now),
            _ => None,
        });
        if let Some(last) = left.max() {
            self.free_at[link] = last;
        }
        fate
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use duress_fault::{DelayDistribution, Share};
    use std::time::Duration;

    const LINK: (usize, u64) = (1, 77);

    fn faults(all: &[LinkFault]) -> LinkFaults {
        let mut faults = LinkFaults::default();
        faults.reset(4);
        all.iter().for_each(|fault| faults.add(1, *fault, 0));
        faults
    }

    #[test]
    fn frequencies_match_configured_shares() {
        for share in [0u32, 10_000, 250_000, 1_000_000] {
            let all = [
                LinkFault::Loss(Share::ppm(share)),
                LinkFault::Duplicate(Share::ppm(share)),
                LinkFault::Corrupt { share: Share::ppm(share), checksum: Checksum::Right },
                LinkFault::Reorder { share: Share::ppm(share), by: Duration::from_millis(1) },
            ];
            let faults = faults(&all);
            let mut found = [0u32; 4];
            for number in 0..100_000 {
                let fate = faults.fate(Seed(3), LINK, number, 100, 0);
                for (count, hit) in found.iter_mut().zip([fate.lost, fate.duplicated, fate.damaged, fate.reordered]) {
                    *count += u32::from(hit);
                }
            }
            let p = f64::from(share) / 1e6;
            let n = 1e5;
            let tolerance = 4.5 * (n * p * (1.0 - p)).sqrt();
            assert!(
                found.iter().all(|count| (f64::from(*count) - n * p).abs() <= tolerance),
                "{found:?} at {share} ppm"
            );
        }
    }

    #[test]
    fn a_fate_is_a_function_of_its_key() {
        let all = [LinkFault::Loss(Share::percent(30)), LinkFault::Duplicate(Share::percent(30))];
        let fates =
            |seed| -> Vec<PacketFate> { (0..500).map(|n| faults(&all).fate(Seed(seed), LINK, n, 9, 0)).collect() };
        assert_eq!(fates(1), fates(1));
        assert_ne!(fates(1), fates(2));
        let alone = faults(&all[..1]);
        assert!(fates(1).iter().zip(0..).all(|(fate, n)| fate.lost == alone.fate(Seed(1), LINK, n, 9, 0).lost));
        assert_eq!(faults(&all).fate(Seed(1), (2, 77), 5, 9, 0), PacketFate::default(), "other links are left alone");
    }

    #[test]
    fn enforces_rate_with_bounded_queue() {
        let mut faults = faults(&[LinkFault::Bandwidth { rate: 1_000_000 }]);
        let mut last = 0;
        let mut lost = 0;
        for number in 0..200 {
            let fate = faults.apply(Seed(1), LINK, number, 1000, 0);
            if fate.lost {
                lost += 1;
            } else {
                assert_eq!(fate.extra_delay, last + 8_000_000, "a packet takes 8 ms");
                last = fate.extra_delay;
            }
        }
        assert!(lost > 100 && last <= 64 * 8_192_000 + 16_000_000, "{lost} lost, the last after {last} ns");
        assert_eq!(
            faults.apply(Seed(1), LINK, 0, 1000, 60_000_000_000).extra_delay,
            8_000_000,
            "the queue has drained"
        );
    }

    #[test]
    fn black_hole_depends_on_size_and_flap_on_time() {
        let hole = faults(&[LinkFault::BlackHole { above: 500 }]);
        assert!(!hole.fate(Seed(1), LINK, 0, 500, 0).lost && hole.fate(Seed(1), LINK, 0, 501, 0).lost);
        let flap = faults(&[LinkFault::Flap { every: Duration::from_nanos(10) }]);
        let cut: Vec<bool> = [0, 9, 10, 19, 20].into_iter().map(|now| flap.is_flapped_down(1, now)).collect();
        assert_eq!(cut, [true, true, false, false, true]);
        assert!(!flap.is_flapped_down(0, 0));
        assert!(hole.depends_on_size(1) && !hole.depends_on_size(0) && !flap.depends_on_size(1));
    }

    #[test]
    fn delays_stay_within_their_shapes() {
        let drawn = |shape: DelayDistribution| -> Vec<u64> {
            (0..5000).map(|n| shape.draw(1000, 200, Seed(1).decide(&[n]))).collect()
        };
        let within = |shape, low, high| drawn(shape).iter().all(|delay| (low..=high).contains(delay));
        assert!(within(DelayDistribution::Constant, 1000, 1000) && within(DelayDistribution::Uniform, 800, 1200));
        assert!(within(DelayDistribution::Normal, 200, 1800) && within(DelayDistribution::Pareto, 1000, 11_000));
        assert!(drawn(DelayDistribution::Pareto).iter().max() > Some(&2000));
    }
}
