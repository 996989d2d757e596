//! The features of a run of programs: the roles in its history, the lines in its logs and, if it was simulated, its syncs,
//! the messages between its nodes and the code that it reached first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::{Event, EventKind, FaultEvent, Host, NodeReport, Phase, Stage};
use duress_core::seed::Seed;
use duress_hunt::guided::{Feature, Landmark, Moment, ProgramFeature};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::program_sim::{BlockBurst, TIMELINE_FILE, TimelineEntry, TimelineEvent};
use crate::{RunDir, files, node_logs};

/// The maximum number of features of each kind in one run.
const MAX_FEATURES: usize = 150;
/// The number of words that identify the kind of a log line.
const SHAPE_WORDS: usize = 12;

/// The coverage of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct RunFeatures {
    sightings: Vec<Sighting>,
    /// The names of the scenario's marks that a log line matched.
    pub(super) marks: BTreeSet<String>,
    /// The times from a fault on the leader to the election of another, in milliseconds.
    pub(super) failovers: Vec<u32>,
}

/// The first occurrence of a feature in the main phase: its kind and hash, the time in microseconds, the node, and the
/// receiver and port of a message. The log lines of real processes have no time.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
struct Sighting(ProgramFeature, u32, Option<u64>, usize, Option<(usize, u16)>);

impl RunFeatures {
    pub(super) fn new(
        scenario: &Scenario,
        events: &[Event],
        bursts: &[BlockBurst],
        directory: Option<&RunDir>,
    ) -> RunFeatures {
        let path = directory.map(|directory| directory.path().join(TIMELINE_FILE));
        let timeline: Option<Vec<TimelineEntry>> = path.as_ref().and_then(|path| files::read_json(path));
        path.map(std::fs::remove_file);
        let mut reader = Reader { nodes: scenario.node_names(), ..Reader::default() };
        let (mut entries, mut bursts) = (timeline.iter().flatten().peekable(), bursts.iter().peekable());
        for event in events {
            while let Some(entry) = entries.next_if(|entry| entry.at_ns < event.time.0) {
                reader.entry(entry);
                // New code most likely ran on the node that acts next.
                while let Some(burst) = bursts.next_if(|burst| burst.at_ns <= entry.at_ns) {
                    let site = (reader.node(&entry.host).unwrap_or_default(), None);
                    reader.add(ProgramFeature::Code, &burst.first.to_string(), Some(burst.at_ns), site);
                }
            }
            reader.event(event);
        }
        let marks = &scenario.log_patterns.marks;
        let logs = directory.filter(|_| timeline.is_none() || !marks.is_empty());
        for record in logs.into_iter().flat_map(node_logs::records) {
            for (name, pattern) in marks {
                if !reader.features.marks.contains(name) && pattern.matches_record(&record) {
                    reader.add(ProgramFeature::LogLine, name, None, (0, None));
                    reader.features.marks.insert(name.clone());
                }
            }
            if timeline.is_none() {
                reader.add(ProgramFeature::LogLine, &shape(record.first().headline()), None, (0, None));
            }
        }
        reader.features
    }

    /// Adds a situation that the program says it has reached, at an unknown time.
    pub(super) fn add_assertion(&mut self, name: &str) {
        self.sightings.push(Sighting(ProgramFeature::LogLine, Seed(0).derive(name).0 as u32, None, 0, None));
    }

    /// The features with their moments in a run of this length. One without a time gets an arbitrary moment.
    pub(super) fn moments(&self, length: Duration) -> Vec<(Feature, Moment)> {
        let moment = |&Sighting(kind, hash, at, ..): &Sighting| {
            let micros = at.unwrap_or_else(|| u64::from(hash) % (length.as_micros() as u64).max(1));
            (Feature::of_program(kind, hash), Moment { at: Duration::from_micros(micros), events: micros / 1_000 })
        };
        self.sightings.iter().map(moment).collect()
    }

    /// The event behind a feature at this time.
    pub(super) fn landmark(&self, at: Duration) -> Option<Landmark> {
        let found = self.sightings.iter().find(|sighting| sighting.2.map(Duration::from_micros) == Some(at));
        found.map(|&Sighting(.., node, receiver)| Landmark { at, node, receiver })
    }
}

/// The first words of a text that have no digits, which leaves out times, counts, addresses and identifiers.
fn shape(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit()));
    words.take(SHAPE_WORDS).collect::<Vec<_>>().join(" ")
}

/// Follows a run in the order of time.
#[derive(Default)]
struct Reader<'a> {
    nodes: Vec<Host>,
    features: RunFeatures,
    seen: BTreeMap<ProgramFeature, BTreeSet<u32>>,
    /// The start of the main phase, while it lasts.
    began: Option<u64>,
    /// Each node's latest report, and the time at which its role or term changed.
    roles: BTreeMap<usize, (&'a NodeReport, u64)>,
    faults: BTreeMap<u64, &'a FaultEvent>,
    /// The shape of each node's latest log line.
    lines: BTreeMap<usize, String>,
    /// The most recently elected node.
    leader: Option<&'a Host>,
    /// The first active fault on that node, and its start.
    deposing: Option<(u64, u64)>,
}

impl<'a> Reader<'a> {
    fn node(&self, host: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == host)
    }

    fn role(&self, node: usize) -> &str {
        self.roles.get(&node).and_then(|(report, _)| report.role.as_deref()).unwrap_or_default()
    }

    fn add(&mut self, kind: ProgramFeature, text: &str, time: Option<u64>, site: (usize, Option<(usize, u16)>)) {
        let (hash, seen) = (Seed(0).derive(text).0 as u32, self.seen.entry(kind).or_default());
        let at = time.zip(self.began).map(|(time, began)| time.saturating_sub(began) / 1_000);
        if at.is_some() == time.is_some() && seen.len() < MAX_FEATURES && seen.insert(hash) {
            self.features.sightings.push(Sighting(kind, hash, at, site.0, site.1));
        }
    }

    fn event(&mut self, Event { time, kind }: &'a Event) {
        let host = match kind {
            EventKind::Phase { phase } => return self.began = (*phase == Phase::Main).then_some(time.0),
            EventKind::Observation(report) if report.role.is_some() => {
                let Some(node) = self.node(&report.node) else { return };
                let is_same =
                    |(known, _): &(&NodeReport, u64)| (&known.role, known.term) == (&report.role, report.term);
                if self.roles.get(&node).is_some_and(is_same) {
                    return;
                }
                self.roles.insert(node, (report, time.0));
                if report.leads {
                    let failover = self.deposing.take().map(|(_, since)| ((time.0 - since) / 1_000_000) as u32);
                    self.features.failovers.extend(failover.filter(|_| self.leader != Some(&report.node)));
                    self.leader = Some(&report.node);
                }
                Some(&report.node)
            }
            EventKind::Fault(fault) if fault.stage == Stage::Start => {
                let hits = |leader| fault.hosts.contains(leader) || fault.links.iter().any(|(from, _)| from == leader);
                let disrupts = ["partition", "crash", "pause", "power-loss"].contains(&fault.kind.as_str());
                if disrupts && self.leader.is_some_and(hits) {
                    self.deposing.get_or_insert((fault.fault, time.0));
                }
                self.faults.insert(fault.fault, fault);
                fault.hosts.first()
            }
            EventKind::Fault(fault) => {
                self.deposing.take_if(|(number, _)| *number == fault.fault);
                self.faults.remove(&fault.fault);
                fault.hosts.first()
            }
            _ => return,
        };
        let node = host.and_then(|host| self.node(host)).unwrap_or_default();
        self.add(ProgramFeature::ClusterState, &self.state(), Some(time.0), (node, None));
    }

    /// The nodes' roles, how far their terms lag, and the kinds of faults on them. Nodes are interchangeable.
    fn state(&self) -> String {
        let newest = self.roles.values().filter_map(|(report, _)| report.term).max().unwrap_or_default();
        let node = |(index, host): (usize, &Host)| {
            let term = self.roles.get(&index).and_then(|(report, _)| report.term).unwrap_or(newest);
            let hits = self.faults.values().filter(|fault| fault.hosts.contains(host));
            (self.role(index), (newest - term).min(2), hits.map(|fault| &fault.kind).collect::<BTreeSet<_>>())
        };
        let mut state: Vec<_> = self.nodes.iter().enumerate().map(node).collect();
        state.sort();
        let is_partitioned = self.faults.values().any(|fault| fault.kind == "partition");
        format!("{state:?} {is_partitioned}")
    }

    fn entry(&mut self, TimelineEntry { at_ns, host, event }: &TimelineEntry) {
        let Some(node) = self.node(host) else { return };
        let (time, role) = (Some(*at_ns), self.role(node).to_owned());
        // The first actions in a role differ from the steady state.
        let age = self.roles.get(&node).map(|(_, since)| (at_ns.saturating_sub(*since) / 5_000_000).checked_ilog10());
        let age = age.flatten().map(|magnitude| magnitude.min(1));
        match event {
            TimelineEvent::Log(line) => {
                let line = shape(line);
                self.add(ProgramFeature::LogLine, &format!("{role} {line}"), time, (node, None));
                let previous = self.lines.insert(node, line.clone()).unwrap_or_default();
                self.add(ProgramFeature::LogSequence, &format!("{previous}\n{line}"), time, (node, None));
            }
            TimelineEvent::Sync(file) => {
                self.add(ProgramFeature::Sync, &format!("{role} {age:?} {}", shape(file)), time, (node, None));
            }
            TimelineEvent::Message { to, ports, bytes } => {
                let Some(peer) = self.node(to) else { return };
                // Ephemeral ports are higher than those that servers usually listen on.
                let (server, client) = (ports.0.min(ports.1), ports.0.max(ports.1));
                let size = bytes.pow(2).checked_ilog2().min(Some(20));
                let text = format!("{role} {age:?} {} {server} {size:?}", self.role(peer));
                self.add(ProgramFeature::Message, &text, time, (node, Some((peer, client))));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_that_differ_in_numbers_and_identifiers_have_one_shape() {
        assert_eq!(shape("12:01 8e9e05c5 resync from 10.0.0.1"), shape("12:07:30 f7ad resync from 10.0.0.22"));
        assert_ne!(shape("12:01 resync from 10.0.0.1"), shape("12:01 connection lost"));
    }
}
