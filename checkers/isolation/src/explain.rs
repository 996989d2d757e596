//! Renders anomalies as text and diagrams.

use std::collections::BTreeMap;

use duress_checker_api::isolation::{KeyOrder, Phenomenon};
use duress_core::history::Value;

use crate::anomaly::{Anomaly, Because, Evidence, Link};
use crate::history::{Kind, NONE};
use crate::read::{Read, short};

/// A diagram edge: (source, target, label).
pub type Arrow = (usize, usize, String);

/// Explains the anomalies of one history.
pub struct Story<'a, 'h> {
    read: &'a Read<'h>,
    /// Formats a transaction's location, such as `lines 4 to 9`.
    place: &'a dyn Fn(u32) -> String,
    /// Formats a transaction's micro-operations.
    words: &'a dyn Fn(u32) -> String,
}

/// Formats a value without quotes or a keyword's colon.
fn word(value: &Value) -> String {
    match value {
        Value::Text(text) => text.to_string(),
        Value::Keyword(name) => name.to_string(),
        other => short(other),
    }
}

/// A rendered anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// A one-line summary.
    pub headline: String,
    /// The transactions, followed by the steps of the proof.
    pub lines: Vec<String>,
    /// The transactions, in the order of the history.
    pub transactions: Vec<u32>,
}

impl<'a, 'h> Story<'a, 'h> {
    /// Creates an explainer with callbacks that locate and describe a transaction.
    pub fn new(read: &'a Read<'h>, place: &'a dyn Fn(u32) -> String, words: &'a dyn Fn(u32) -> String) -> Self {
        Story { read, place, words }
    }

    /// The element and the set that a version stands for, if it does.
    fn element(&self, version: u32) -> Option<(String, String)> {
        let (_, key) = self.read.key(self.read.history.key_of[version as usize]);
        match key.as_sequence().filter(|_| self.read.sets)? {
            [element, set] => Some((short(element), word(set))),
            _ => None,
        }
    }

    /// A key by its name.
    fn key(&self, key: u32) -> String {
        match self.read.key(key) {
            (Some(object), key) => format!("{} of {}", word(&key), word(&object)),
            (None, key) => word(&key),
        }
    }

    fn key_of(&self, version: u32) -> String {
        self.key(self.read.history.key_of[version as usize])
    }

    fn value(&self, version: u32) -> String {
        short(&self.read.value(version))
    }

    /// `5 of x`.
    fn thing(&self, version: u32) -> String {
        let (value, key) = self.element(version).unwrap_or_else(|| (self.value(version), self.key_of(version)));
        format!("{value} of {key}")
    }

    /// `append of 5 to x`, `write of 5 to x`.
    fn write(&self, version: u32) -> String {
        if let Some((element, set)) = self.element(version) {
            return format!("addition of {element} to {set}");
        }
        let verb = match self.read.history.kind {
            Kind::ListAppend => "append",
            Kind::Register => "write",
        };
        format!("{verb} of {} to {}", self.value(version), self.key_of(version))
    }

    /// The nodes and edges of a cycle's diagram. Node names match the text explanation.
    pub fn draw(&self, anomaly: &Anomaly) -> Option<(Vec<String>, Vec<Arrow>)> {
        let Evidence::Cycle(links) = &anomaly.evidence else { return None };
        let names = (1..=links.len()).map(|number| format!("T{number}")).collect();
        let words = |link: &Link| match link.because {
            Because::Read { version } => format!("was seen: {}", self.thing(version)),
            Because::Missed { missed, .. } => format!("missed {}", self.thing(missed)),
            Because::Overwrote { later, .. } => format!("came before {} of {}", self.value(later), self.key_of(later)),
            Because::Session => "same session".to_string(),
            Because::RealTime => "was over before".to_string(),
            Because::Forced { version, .. } => {
                format!("must come before {} of {}", self.value(version), self.key_of(version))
            }
        };
        let edge = |(at, link): (usize, &Link)| (at, (at + 1) % links.len(), words(link));
        Some((names, links.iter().enumerate().map(edge).collect()))
    }

    /// Explains an anomaly.
    pub fn tell(&self, anomaly: &Anomaly) -> Told {
        let transactions = anomaly.evidence.transactions(&self.read.history.writer);
        // Number the cycle's transactions first, in cycle order, then any witnesses.
        let mut numbered: Vec<u32> = match &anomaly.evidence {
            Evidence::Cycle(links) => links.iter().map(|link| link.from).collect(),
            Evidence::Read { reader, .. } => vec![*reader],
            Evidence::Pair { first, .. } => vec![*first],
            Evidence::Together(transactions) => transactions.clone(),
        };
        let mut places: BTreeMap<u32, usize> =
            numbered.iter().copied().enumerate().rev().map(|(at, it)| (it, at)).collect();
        for transaction in &transactions {
            places.entry(*transaction).or_insert_with(|| {
                numbered.push(*transaction);
                numbered.len() - 1
            });
        }
        let name = |transaction: u32| {
            let place = places.get(&transaction);
            place.map_or_else(|| "nobody".to_string(), |place| format!("T{}", place + 1))
        };
        let mut lines: Vec<String> = Vec::new();
        // Limit the number of transactions described for long cycles.
        const MOST: usize = 12;
        for transaction in numbered.iter().take(MOST) {
            let (words, place) = ((self.words)(*transaction), (self.place)(*transaction));
            lines.push(format!("{}: {words} ({place})", name(*transaction)));
        }
        if numbered.len() > MOST {
            lines.push(format!("… and {} more", numbered.len() - MOST));
        }
        match &anomaly.evidence {
            Evidence::Cycle(links) => {
                lines.extend(links.iter().take(MOST * 2).map(|link| format!("- {}", self.link(link, &name))));
                if links.len() > MOST * 2 {
                    lines.push(format!("- … and {} steps more, back to T1", links.len() - MOST * 2));
                }
            }
            Evidence::Read { reader, version } => {
                lines.push(format!("- {}", self.strange(anomaly, *reader, *version, &name)))
            }
            Evidence::Pair { first, second, key } => {
                lines.push(format!("- {}", self.pair(anomaly.phenomenon, *first, *second, *key, &name)));
            }
            Evidence::Together(_) => lines.push("- no order of their writes explains all of their reads".into()),
        }
        let times = match anomaly.count {
            1 => String::new(),
            count => format!(", {count} times"),
        };
        let headline = format!("{}{times}: {}", anomaly.name(), anomaly.phenomenon.about());
        Told { headline, lines, transactions }
    }

    fn link(&self, link: &Link, name: &dyn Fn(u32) -> String) -> String {
        let (from, to) = (name(link.from), name(link.to));
        match link.because {
            Because::Read { version } => format!("{to} observed {from}'s {}", self.write(version)),
            Because::Missed { seen, missed } => {
                let found = match (seen, self.read.history.kind) {
                    _ if self.read.sets => "it was not there".to_string(),
                    (NONE, Kind::ListAppend) => "it was empty".to_string(),
                    (NONE, Kind::Register) => "it was unset".to_string(),
                    (seen, Kind::ListAppend) => format!("it ended with {}", self.value(seen)),
                    (seen, Kind::Register) => format!("it was {}", self.value(seen)),
                };
                format!("{from} did not see {to}'s {} ({found})", self.write(missed))
            }
            Because::Overwrote { earlier, later, seen_by } => {
                let (write, earlier) = (self.write(later), self.value(earlier));
                let shown = match seen_by {
                    NONE if self.read.history.key_order != KeyOrder::Unknown => "the assumed key order requires".into(),
                    NONE => "their commit timestamps say".to_string(),
                    reader => format!("{} shows", name(reader)),
                };
                format!("{to}'s {write} came after {from}'s {earlier}, as {shown}")
            }
            Because::Session => format!("{from} came before {to} in their session"),
            Because::RealTime => format!("{from} was over before {to} began"),
            Because::Forced { by, version } => format!(
                "{from} must have come before {to}, for {by} saw {from}, which wrote {}, and yet read {to}'s {} there",
                self.key_of(version),
                self.value(version),
                by = name(by),
            ),
        }
    }

    fn strange(&self, anomaly: &Anomaly, reader: u32, version: u32, name: &dyn Fn(u32) -> String) -> String {
        let (reader, value, key) = (name(reader), self.value(version), self.key_of(version));
        let writer = name(self.read.history.writer[version as usize]);
        match anomaly.phenomenon {
            Phenomenon::G1a => format!("{reader} read {value} of {key}, but {writer}, which wrote it, was aborted"),
            Phenomenon::G1b => format!("{reader} read {value} of {key}, which {writer} went on to write over"),
            Phenomenon::DuplicateElements => format!("{reader} found {value} in {key} more than once"),
            _ => format!("{reader} read {value} of {key}, which nobody wrote"),
        }
    }

    fn pair(&self, what: Phenomenon, first: u32, second: u32, key: u32, name: &dyn Fn(u32) -> String) -> String {
        let (first, second, key) = (name(first), name(second), self.key(key));
        match what {
            Phenomenon::IncompatibleOrder if self.read.history.kind == Kind::Register => {
                format!("{second} read the initial state of {key} after {first} had read or written a later version")
            }
            Phenomenon::IncompatibleOrder => {
                format!(
                    "what {first} read of {key} is neither the beginning nor the end of what {second} read or appended"
                )
            }
            Phenomenon::DirtyUpdate => {
                format!("{second} wrote {key} on top of what {first} wrote, which was aborted")
            }
            Phenomenon::LostUpdate => {
                format!("{second} read {key}, missed {first}'s write of it, and then wrote {key} itself")
            }
            Phenomenon::Internal => format!("{first} read {key} and did not find what it had written itself"),
            _ => format!("{first} read {key} twice and found different versions"),
        }
    }
}
