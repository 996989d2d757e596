//! Shrinks randomness: fixes the message numbers that key decisions, and reduces the set of randomized messages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use duress_core::history::Host;
use duress_machine_sim::{Numbered, Numbering, Numbers, RandomizedMessages, SimRun};

use super::{Shrinker, is_constant};
use crate::Case;

/// Refinement stops when more than this many groups of messages are needed.
const MAX_PIECES: usize = 128;

type Link = (Host, Host);

impl Shrinker<'_> {
    /// Switches to numbering messages by send time. This does not change the run.
    pub(super) fn pin_numbers(&mut self) {
        let chance = !is_constant(&self.best.network) || self.best.disk.sync.low != self.best.disk.sync.high;
        if chance && self.best.numbering == Numbering::Counted {
            let run = self.workers.simulate(&Case { numbering: Numbering::Recorded, ..self.best.clone() });
            let numbers = Numbering::Replayed(run.numbers.clone());
            self.workers.recycle(run);
            self.attempt(|case| case.numbering = numbers);
        }
    }

    /// Minimizes the set of randomized messages: first by link, then by repeated halving.
    pub(super) fn chance(&mut self) {
        if is_constant(&self.best.network)
            || self.attempt(|case| case.chance = RandomizedMessages::Only(BTreeMap::new()))
        {
            return;
        }
        let run = self.workers.simulate(&Case { numbering: with_recording(&self.best.numbering), ..self.best.clone() });
        let mut pieces: Vec<(Link, Vec<u64>)> = Vec::new();
        for (link, sent) in run.numbers.links().iter().filter(|((from, to), _)| from != to) {
            let drawn =
                sent.iter().map(|(_, number)| *number).filter(|number| is_randomized(&self.best.chance, link, *number));
            let drawn: BTreeSet<u64> = drawn.collect();
            pieces.extend((!drawn.is_empty()).then(|| (link.clone(), drawn.into_iter().collect())));
        }
        self.workers.recycle(run);
        let base = self.best.clone();
        let with = |pieces: &[(Link, Vec<u64>)]| Case { chance: only(pieces), ..base.clone() };
        loop {
            pieces = self.minimize(&pieces, with);
            let single = pieces.iter().all(|(_, numbers)| numbers.len() == 1);
            if pieces.len() > MAX_PIECES || single || self.is_past_deadline() {
                return;
            }
            pieces = pieces.into_iter().flat_map(halves).collect();
        }
    }

    /// Drops the links of removed hosts, which a repro file must not name.
    pub(super) fn forget_hosts(&mut self) {
        let hosts = self.best.scenario.host_names();
        if let RandomizedMessages::Only(links) = &mut self.best.chance {
            links.retain(|(from, to), _| hosts.contains(from) && hosts.contains(to));
        }
    }

    /// Drops the message numbers that do not affect the trace. `run` is the run of the best case.
    pub(super) fn forget_numbers(&mut self, run: &SimRun) {
        if !matches!(self.best.numbering, Numbering::Replayed(_)) {
            return;
        }
        let disks = self.best.disk.sync.low != self.best.disk.sync.high || self.best.disk.sync.spikes > 0.0;
        let links = run.numbers.links().iter().filter(|((from, to), _)| from != to || disks);
        let few = Numbers::new(links.map(|link| compact(&self.best.chance, link)).collect());
        for numbering in [Numbering::Counted, Numbering::Replayed(few), Numbering::Replayed(run.numbers.clone())] {
            let candidate = Case { numbering, ..self.best.clone() };
            let rerun = self.workers.simulate(&candidate);
            let same = rerun.trace_hash == run.trace_hash;
            self.workers.recycle(rerun);
            if same {
                self.best = candidate;
                return;
            }
        }
    }
}

/// An equivalent numbering that also records its numbers in the run.
pub(super) fn with_recording(numbering: &Numbering) -> Numbering {
    if *numbering == Numbering::Counted { Numbering::Recorded } else { numbering.clone() }
}

/// Whether the delivery of this message is randomized.
pub(super) fn is_randomized(chance: &RandomizedMessages, link: &Link, number: u64) -> bool {
    match chance {
        RandomizedMessages::All => true,
        RandomizedMessages::Only(links) => {
            links.get(link).is_some_and(|ranges| ranges.iter().any(|range| range.contains(&number)))
        }
    }
}

/// Compacts a link's numbers: messages that are not randomized get 0, and consecutive equal entries are merged.
fn compact(chance: &RandomizedMessages, (link, sent): &Numbered) -> Numbered {
    let disk = link.0 == link.1;
    let number = |number: u64| if disk || is_randomized(chance, link, number) { number } else { 0 };
    let alone = |at: usize| {
        let time = |at: usize| sent.get(at).map(|(time, _)| *time);
        time(at) != time(at + 1) && (at == 0 || time(at) != time(at - 1))
    };
    let mut kept: Vec<(u64, u64)> = Vec::new();
    for (at, (time, old)) in sent.iter().enumerate() {
        let new = number(*old);
        if !(alone(at) && kept.last().map_or(0, |(_, last)| *last) == new) {
            kept.push((*time, new));
        }
    }
    (link.clone(), kept)
}

fn halves((link, numbers): (Link, Vec<u64>)) -> Vec<(Link, Vec<u64>)> {
    if numbers.len() < 2 {
        return vec![(link, numbers)];
    }
    let (first, second) = numbers.split_at(numbers.len() / 2);
    vec![(link.clone(), first.to_vec()), (link, second.to_vec())]
}

/// Randomizes only these messages. Adjacent numbers are merged into ranges.
fn only(pieces: &[(Link, Vec<u64>)]) -> RandomizedMessages {
    let mut links: BTreeMap<Link, Vec<RangeInclusive<u64>>> = BTreeMap::new();
    for (link, numbers) in pieces {
        let ranges = links.entry(link.clone()).or_default();
        for number in numbers {
            match ranges.last_mut() {
                Some(last) if last.end() + 1 == *number => *last = *last.start()..=*number,
                _ => ranges.push(*number..=*number),
            }
        }
    }
    RandomizedMessages::Only(links)
}
