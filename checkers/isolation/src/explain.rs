//! Renders anomalies as text and diagrams.

use std::collections::BTreeMap;

use duress_checker_api::isolation::{KeyOrder, Phenomenon};
use duress_core::history::Value;

use crate::anomaly::{Anomaly, AnomalyEvidence, CycleEdge, EdgeEvidence};
use crate::history::{NONE, TransactionKind};
use crate::read::{Read, short};

/// A diagram edge: (source, target, label).
pub type Arrow = (usize, usize, String);

/// Explains the anomalies of one history.
pub struct AnomalyExplainer<'a, 'h> {
    read: &'a Read<'h>,
    /// Formats a transaction's location, such as `lines 4 to 9`.
    location: &'a dyn Fn(u32) -> String,
    /// Formats a transaction's micro-operations.
    description: &'a dyn Fn(u32) -> String,
}

/// Formats a value without quotes or a keyword's colon.
fn bare_name(value: &Value) -> String {
    match value {
        Value::Text(text) => text.to_string(),
        Value::Keyword(name) => name.to_string(),
        other => short(other),
    }
}

/// A rendered anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnomalyExplanation {
    /// A one-line summary.
    pub headline: String,
    /// The transactions, followed by the steps of the proof.
    pub lines: Vec<String>,
    /// The transactions, in the order of the history.
    pub transactions: Vec<u32>,
}

impl<'a, 'h> AnomalyExplainer<'a, 'h> {
    /// Creates an explainer with callbacks that locate and describe a transaction.
    pub fn new(
        read: &'a Read<'h>,
        location: &'a dyn Fn(u32) -> String,
        description: &'a dyn Fn(u32) -> String,
    ) -> Self {
        AnomalyExplainer { read, location, description }
    }

    /// The element and the set that a version stands for, if it does.
    fn element(&self, version: u32) -> Option<(String, String)> {
        let (_, key) = self.read.key(self.read.history.key_of[version as usize]);
        match key.as_sequence().filter(|_| self.read.sets)? {
            [element, set] => Some((short(element), bare_name(set))),
            _ => None,
        }
    }

    /// A key by its name.
    fn key(&self, key: u32) -> String {
        match self.read.key(key) {
            (Some(object), key) => format!("{} of {}", bare_name(&key), bare_name(&object)),
            // A bare number could be mistaken for a value.
            (None, key) if matches!(*key, Value::Int(_)) => format!("key {key}"),
            (None, key) => bare_name(&key),
        }
    }

    fn key_of(&self, version: u32) -> String {
        self.key(self.read.history.key_of[version as usize])
    }

    fn value(&self, version: u32) -> String {
        short(&self.read.value(version))
    }

    /// `5 of x`.
    fn value_of_key(&self, version: u32) -> String {
        let (value, key) = self.element(version).unwrap_or_else(|| (self.value(version), self.key_of(version)));
        format!("{value} of {key}")
    }

    /// `append of 5 to x`, `write of 5 to x`.
    fn write(&self, version: u32) -> String {
        if let Some((element, set)) = self.element(version) {
            return format!("addition of {element} to {set}");
        }
        let verb = match self.read.history.kind {
            TransactionKind::ListAppend => "append",
            TransactionKind::Register => "write",
        };
        format!("{verb} of {} to {}", self.value(version), self.key_of(version))
    }

    /// The nodes and edges of a cycle's diagram. Node names match the text explanation.
    pub fn draw(&self, anomaly: &Anomaly) -> Option<(Vec<String>, Vec<Arrow>)> {
        let AnomalyEvidence::Cycle(links) = &anomaly.evidence else { return None };
        let names = (1..=links.len()).map(|number| format!("T{number}")).collect();
        let description = |link: &CycleEdge| match link.because {
            EdgeEvidence::Read { version } => format!("wr: read {}", self.value_of_key(version)),
            EdgeEvidence::Missed { missed, .. } => format!("rw: missed {}", self.value_of_key(missed)),
            EdgeEvidence::Overwrote { later, .. } => {
                format!("ww: precedes {} of {}", self.value(later), self.key_of(later))
            }
            EdgeEvidence::Session => "session order".to_string(),
            EdgeEvidence::RealTime => "real-time order".to_string(),
            EdgeEvidence::Forced { version, .. } => {
                format!("must precede {} of {}", self.value(version), self.key_of(version))
            }
        };
        let edge = |(at, link): (usize, &CycleEdge)| (at, (at + 1) % links.len(), description(link));
        Some((names, links.iter().enumerate().map(edge).collect()))
    }

    /// Explains an anomaly.
    pub fn explain(&self, anomaly: &Anomaly) -> AnomalyExplanation {
        let transactions = anomaly.evidence.transactions(&self.read.history.writer);
        // Number the cycle's transactions first, in cycle order, then any witnesses.
        let mut numbered: Vec<u32> = match &anomaly.evidence {
            AnomalyEvidence::Cycle(links) => links.iter().map(|link| link.from).collect(),
            AnomalyEvidence::Read { reader, .. } => vec![*reader],
            AnomalyEvidence::Pair { first, .. } => vec![*first],
            AnomalyEvidence::Together(transactions) => transactions.clone(),
        };
        let mut numbers: BTreeMap<u32, usize> =
            numbered.iter().copied().enumerate().rev().map(|(at, it)| (it, at)).collect();
        for transaction in &transactions {
            numbers.entry(*transaction).or_insert_with(|| {
                numbered.push(*transaction);
                numbered.len() - 1
            });
        }
        let name = |transaction: u32| {
            let location = numbers.get(&transaction);
            location.map_or_else(|| "no transaction".to_string(), |location| format!("T{}", location + 1))
        };
        let mut lines: Vec<String> = Vec::new();
        // Limit the number of transactions described for long cycles.
        const MAX_LISTED: usize = 12;
        for transaction in numbered.iter().take(MAX_LISTED) {
            let description = (self.description)(*transaction);
            let location = (self.location)(*transaction);
            lines.push(format!("{}: {description} ({location})", name(*transaction)));
        }
        if numbered.len() > MAX_LISTED {
            lines.push(format!("… and {} more", numbered.len() - MAX_LISTED));
        }
        match &anomaly.evidence {
            AnomalyEvidence::Cycle(links) => {
                lines.extend(links.iter().take(MAX_LISTED * 2).map(|link| format!("- {}", self.link(link, &name))));
                if links.len() > MAX_LISTED * 2 {
                    lines.push(format!("- … and {} more steps, back to T1", links.len() - MAX_LISTED * 2));
                }
            }
            AnomalyEvidence::Read { reader, version } => {
                lines.push(format!("- {}", self.illegal_read(anomaly, *reader, *version, &name)))
            }
            AnomalyEvidence::Pair { first, second, key } => {
                lines.push(format!("- {}", self.pair(anomaly.phenomenon, *first, *second, *key, &name)));
            }
            AnomalyEvidence::Together(_) => lines.push("- no order of their writes explains all of their reads".into()),
        }
        let times = match anomaly.count {
            1 => String::new(),
            count => format!(", {count} times"),
        };
        let headline = format!("{}{times}: {}", anomaly.name(), anomaly.phenomenon.description());
        AnomalyExplanation { headline, lines, transactions }
    }

    fn link(&self, link: &CycleEdge, name: &dyn Fn(u32) -> String) -> String {
        let from = name(link.from);
        let to = name(link.to);
        match link.because {
            EdgeEvidence::Read { version } => format!("{to} observed {from}'s {}", self.write(version)),
            EdgeEvidence::Missed { seen, missed } => {
                let found = match (seen, self.read.history.kind) {
                    _ if self.read.sets => "the element was absent".to_string(),
                    (NONE, TransactionKind::ListAppend) => "the list was empty".to_string(),
                    (NONE, TransactionKind::Register) => "the key was unset".to_string(),
                    (seen, TransactionKind::ListAppend) => format!("the list ended with {}", self.value(seen)),
                    (seen, TransactionKind::Register) => format!("it read {}", self.value(seen)),
                };
                format!("{from} did not see {to}'s {} ({found})", self.write(missed))
            }
            EdgeEvidence::Overwrote { earlier, later, seen_by } => {
                let write = self.write(later);
                let earlier = self.value(earlier);
                let shown = match seen_by {
                    NONE if self.read.history.key_order != KeyOrder::Unknown => "the assumed key order requires".into(),
                    NONE => "their commit timestamps show".to_string(),
                    reader => format!("{} shows", name(reader)),
                };
                format!("{to}'s {write} came after {from}'s {earlier}, as {shown}")
            }
            EdgeEvidence::Session => format!("{from} came before {to} in their session"),
            EdgeEvidence::RealTime => format!("{from} completed before {to} began"),
            EdgeEvidence::Forced { by, version } => format!(
                "{from} must precede {to}: {by} observed {from}, which wrote {}, but read {to}'s value {}",
                self.key_of(version),
                self.value(version),
                by = name(by),
            ),
        }
    }

    fn illegal_read(&self, anomaly: &Anomaly, reader: u32, version: u32, name: &dyn Fn(u32) -> String) -> String {
        let reader = name(reader);
        let value = self.value(version);
        let key = self.key_of(version);
        let writer = name(self.read.history.writer[version as usize]);
        match anomaly.phenomenon {
            Phenomenon::G1a => format!("{reader} read {value} of {key}, but its writer {writer} aborted"),
            Phenomenon::G1b => {
                format!("{reader} read {value} of {key}, an intermediate value that {writer} later overwrote")
            }
            Phenomenon::DuplicateElements => format!("{reader} found {value} in {key} more than once"),
            _ => format!("{reader} read {value} of {key}, which was never written"),
        }
    }

    fn pair(&self, phenomenon: Phenomenon, first: u32, second: u32, key: u32, name: &dyn Fn(u32) -> String) -> String {
        let first = name(first);
        let second = name(second);
        let key = self.key(key);
        match phenomenon {
            Phenomenon::IncompatibleOrder if self.read.history.kind == TransactionKind::Register => {
                format!("{second} read the initial state of {key} after {first} had read or written a later version")
            }
            Phenomenon::IncompatibleOrder => {
                format!("{first}'s read of {key} contradicts the order that {second} read or appended")
            }
            Phenomenon::DirtyUpdate => {
                format!("{second} wrote {key} on top of a write by {first}, which aborted")
            }
            Phenomenon::LostUpdate => {
                format!("{second} read {key}, missed {first}'s write of it, and then wrote {key} itself")
            }
            Phenomenon::Internal => format!("{first} read {key} and missed its own write"),
            _ => format!("{first} read {key} twice and found different versions"),
        }
    }
}
