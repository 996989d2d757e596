//! The rule `never_decreases`.
//!
//! Each node, source and value of `by` has its own sequence, because a poll's reply may be older than a log line that
//! precedes it in the history. After a restart, a node may pass through old values until it is ready. An old value
//! just after that leaves the rule undecided, because a program may open its port before it has loaded its state.
//!
//! The value `term` follows Raft (Ongaro and Ousterhout 2014, figure 2), where a term must be durable only before the
//! node acts on it. Programs log a term before they store it, so a restart may lose a term unless the node has held it
//! for a while, or has led in it and another node knew it. Zero stands for a term that is not loaded yet.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::Run;
use duress_core::history::Value;

use super::number::{Notation, Number};
use super::record::{Record, Scan, Violation};
use super::restarts::{is_starting, last_settled, loses_data, may_fail_to_store, startup_end};
use super::rule::{Monotonic, TERM};

/// A record with its number.
struct Point<'a> {
    record: &'a Record<'a>,
    value: Number,
    /// The least value that may follow. A candidate may report the term of a pre-vote, which it has not entered.
    floor: Number,
}

impl Point<'_> {
    fn leads(&self) -> bool {
        self.record.leads == Some(true)
    }
}

fn is_candidate(record: &Record<'_>) -> bool {
    record.leads == Some(false) && record.get("role").is_some_and(|role| role.to_lowercase().contains("candidate"))
}

/// An earlier point, and a later one that contradicts it.
type Conflict<'p, 'a> = (&'p Point<'a>, &'p Point<'a>);

/// Finds the first decrease.
pub(super) fn scan<'a>(run: &Run<'_>, records: &[&'a Record<'a>], rule: &'a Monotonic, notation: Notation) -> Scan<'a> {
    let mut scan = Scan::default();
    let is_term = rule.value == TERM;
    let mut sequences = BTreeMap::<_, Vec<_>>::new();
    let mut witnesses = Witnesses::new();
    for &record in records {
        let Some(value) = scan.number(record, &rule.value, notation) else { continue };
        if is_term {
            if value.is_zero() && record.leads != Some(true) {
                continue;
            }
            let known = witnesses.entry((record.shard, value.clone())).or_default();
            if known.iter().all(|other| other.node != record.node) {
                known.push(record);
            }
        }
        let floor = if rule.is_implied && is_candidate(record) { value.predecessor() } else { value.clone() };
        sequences.entry((record.node, record.source, record.key(&rule.by))).or_default().push(Point {
            record,
            value,
            floor,
        });
    }
    let search = Search { run, is_term, per_node: rule.per_node, witnesses };
    let mut conflicts = Vec::new();
    let mut doubts = Vec::new();
    for sequence in sequences.values() {
        conflicts.extend(search.first_conflict(sequence, &mut scan, &mut doubts));
    }
    [scan.violation, scan.doubt] = [conflicts, doubts]
        .map(|all| all.into_iter().min_by_key(|(_, later)| later.record.time).map(|conflict| describe(rule, conflict)));
    scan
}

fn describe<'a>(rule: &Monotonic, (earlier, later): Conflict<'_, 'a>) -> Violation<'a> {
    let is_reused = earlier.value == later.value;
    let earlier = earlier.record;
    let record = later.record;
    let [from, to] = [earlier, record].map(|one| format!("{} at {}", one.show(&[&rule.value]), one.time));
    let subject = if rule.by.is_empty() { String::new() } else { format!("for {}, ", record.show(&rule.by)) };
    let restart = if earlier.incarnation.number == record.incarnation.number { "" } else { ", after a restart" };
    let summary = match is_reused {
        true => format!("{subject}{} led in {from}, and was elected again in {to}{restart}", record.node),
        false => format!("{subject}{} went from {from} to {to}{restart}", record.node),
    };
    Violation { summary, earlier: Some(earlier), record }
}

/// For each shard and term, the first record of each node that reported it.
type Witnesses<'a> = BTreeMap<(Option<&'a Value>, Number), Vec<&'a Record<'a>>>;

struct Search<'s, 'a> {
    run: &'s Run<'s>,
    is_term: bool,
    per_node: bool,
    witnesses: Witnesses<'a>,
}

/// The knowledge about the earlier incarnations of a node.
#[derive(Default)]
struct Past<'p, 'a> {
    /// The highest value that a restart must preserve.
    durable: Option<&'p Point<'a>>,
    /// The highest term in which the node led.
    led: Option<&'p Point<'a>>,
    /// Each term, and whether the node led in it.
    terms: BTreeSet<(&'p Number, bool)>,
}

impl Past<'_, '_> {
    /// Whether a starting node may only be repeating an old line.
    fn is_replayed(&self, point: &Point<'_>) -> bool {
        is_starting(point.record) && self.terms.contains(&(&point.value, point.leads()))
    }
}

/// The last of the points with the highest floor.
fn highest<'p, 'a>(points: impl IntoIterator<Item = &'p Point<'a>>) -> Option<&'p Point<'a>> {
    points.into_iter().max_by_key(|point| &point.floor)
}

impl<'a> Search<'_, 'a> {
    fn first_conflict<'p>(
        &self,
        sequence: &'p [Point<'a>],
        scan: &mut Scan<'a>,
        doubts: &mut Vec<Conflict<'p, 'a>>,
    ) -> Option<Conflict<'p, 'a>> {
        let mut past = Past::default();
        for points in sequence.chunk_by(|a, b| a.record.incarnation.number == b.record.incarnation.number) {
            for kept in [&mut past.durable, &mut past.led] {
                kept.take_if(|old| !self.per_node || loses_data(self.run, old.record, points[0].record));
            }
            if points.len() > 1 || past.durable.is_some() || past.led.is_some() {
                scan.compare(points[0].record);
            }
            doubts.extend(lost_when_ready(&past, points).filter(|_| !self.is_term));
            let lost = if self.is_term { self.lost_term(&past, points) } else { lost_value(&past, points) };
            let conflicts = [decrease(&past, points), lost].into_iter().flatten();
            if let Some(conflict) = conflicts.min_by_key(|(_, later)| later.record.time) {
                return Some(conflict);
            }
            self.remember(&mut past, points);
        }
        None
    }

    /// Adds an incarnation to the past.
    fn remember<'p>(&self, past: &mut Past<'p, 'a>, points: &'p [Point<'a>]) {
        if !self.is_term {
            past.durable = highest(past.durable.into_iter().chain(points));
            return;
        }
        let first = points[0].record;
        let settled = last_settled(self.run, first.node, first.incarnation.ended);
        let is_durable = |point: &&Point<'a>| {
            let has_settled = Some(point.record.time) <= settled && !may_fail_to_store(self.run, point.record);
            has_settled || point.leads() && self.is_witnessed(point)
        };
        past.durable = highest(past.durable.into_iter().chain(points.iter().filter(is_durable)));
        past.led = highest(past.led.into_iter().chain(points.iter().filter(|point| point.leads())));
        past.terms.extend(points.iter().map(|point| (&point.value, point.leads())));
    }

    /// Whether another node knew a term before this node's incarnation ended. A sole voter can lead in a term before it
    /// has stored that term.
    fn is_witnessed(&self, Point { record, value, .. }: &Point<'a>) -> bool {
        let others = self.witnesses.get(&(record.shard, value.clone())).into_iter().flatten();
        others.filter(|other| other.node != record.node).any(|other| other.time <= record.incarnation.ended)
    }

    /// Finds a node that acts in an old term after a restart, stays in one, or wins a second election in one term. A
    /// leader may resume its last term without an election.
    fn lost_term<'p>(&self, past: &Past<'p, 'a>, points: &'p [Point<'a>]) -> Option<Conflict<'p, 'a>> {
        let mut campaign = None;
        let acts = points.iter().filter(|point| !past.is_replayed(point)).find_map(|point| {
            if is_candidate(point.record) {
                campaign = Some(&point.value);
            } else if !point.leads() {
                return None;
            }
            let led = past.led.filter(|_| point.leads());
            let is_reused =
                |old: &&Point<'a>| old.value == point.value && campaign == Some(&point.value) && self.is_witnessed(old);
            let higher = led.into_iter().chain(past.durable).find(|old| point.value < old.floor);
            Some((higher.or(led.filter(is_reused))?, point))
        });
        acts.or_else(|| {
            let durable = past.durable?;
            let (low, rest) = points.split_at(points.iter().take_while(|point| point.value < durable.floor).count());
            let first = low.first()?.record;
            let last = low.last()?;
            let until = rest.first().map_or(first.incarnation.ended, |caught_up| caught_up.record.time);
            let since = first.time.max(first.incarnation.ready?);
            (last_settled(self.run, first.node, until)? >= since).then_some((durable, last))
        })
    }
}

/// Finds a decrease within one incarnation.
fn decrease<'p, 'a>(past: &Past<'p, 'a>, points: &'p [Point<'a>]) -> Option<Conflict<'p, 'a>> {
    let mut peak = None;
    points.iter().find_map(|point| {
        let higher = peak.filter(|peak: &&Point<'a>| point.value < peak.floor && !past.is_replayed(point));
        peak = highest(peak.into_iter().chain([point]));
        Some((higher?, point))
    })
}

/// Compares the value with which a node finished its start-up, or else its first one, with the past.
fn lost_value<'p, 'a>(past: &Past<'p, 'a>, points: &'p [Point<'a>]) -> Option<Conflict<'p, 'a>> {
    let started = points.iter().take_while(|point| is_starting(point.record)).count();
    let point = match started.checked_sub(1) {
        Some(last) if startup_end(points[last].record).is_some() => &points[last],
        _ => points.get(started)?,
    };
    Some((past.durable.filter(|old| point.value < old.floor)?, point))
}

/// Finds an old value that a node reported after it had become ready.
fn lost_when_ready<'p, 'a>(past: &Past<'p, 'a>, points: &'p [Point<'a>]) -> Option<Conflict<'p, 'a>> {
    let durable = past.durable?;
    let is_ready = |point: &&Point<'a>| point.record.incarnation.ready.is_some_and(|ready| point.record.time > ready);
    Some((durable, points.iter().filter(is_ready).find(|point| point.value < durable.floor)?))
}
