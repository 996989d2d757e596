//! Classes of events: the events of a run without their times, nodes and numbers.

use std::fmt;

use duress_fault::{DiskCall, Host, LogPattern, ProgramEvent, Trigger, TriggerRole};
use smol_str::SmolStr;

/// The number of words that identify the kind of a log line.
const SHAPE_WORDS: usize = 12;
/// All messages of at least 2 to the half of this power are one class.
const MAX_MAGNITUDE: u32 = 24;

/// Events that a trigger does not tell apart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventClass {
    /// A node takes a role.
    Role(TriggerRole),
    /// A node logs a line with this [shape](EventClass::shape).
    Log(SmolStr),
    /// A node makes a call on a file that matches the glob. The flag tells the call's return from its start, and the
    /// number is its call site.
    Disk(DiskCall, SmolStr, bool, Option<u8>),
    /// A node receives data on a connection to this server port. The number is the logarithm of the size, to base √2.
    Message(u16, u32),
    /// A node reaches a block of native code that the hunt first reached after a fault. The text is that of `enters`.
    Code(SmolStr),
}

impl EventClass {
    /// The first words of a text that have no digits, which leaves out times, counts, addresses and identifiers.
    pub fn shape(text: &str) -> String {
        let words = text.split(|c: char| !c.is_alphanumeric());
        let words = words.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit()));
        words.take(SHAPE_WORDS).collect::<Vec<_>>().join(" ")
    }

    /// The class of a log line, unless it has only numbers.
    pub fn log(line: &str) -> Option<EventClass> {
        Some(EventClass::shape(line)).filter(|shape| !shape.is_empty()).map(|shape| EventClass::Log(shape.into()))
    }

    /// The classes of a call's start and of its return. Files whose names differ in words with digits are one class.
    pub fn disk(call: DiskCall, file: &str, site: Option<u8>) -> [EventClass; 2] {
        let mut glob = String::new();
        for part in file.split_inclusive(['.', '-', '_']) {
            let word = part.trim_end_matches(['.', '-', '_']);
            let is_literal = word.chars().all(|c| c.is_ascii_alphabetic());
            glob += if is_literal { word } else { "*" };
            glob += &part[word.len()..];
        }
        let glob = SmolStr::from(if glob.is_empty() { "*" } else { &glob });
        [false, true].map(|completed| EventClass::Disk(call, glob.clone(), completed, site))
    }

    /// The class of a packet between two ports. Ephemeral ports are higher than those that servers usually listen on.
    pub fn message(ports: (u16, u16), bytes: usize) -> EventClass {
        let magnitude = (bytes as u64).saturating_pow(2).checked_ilog2().unwrap_or_default();
        EventClass::Message(ports.0.min(ports.1), magnitude.min(MAX_MAGNITUDE))
    }

    /// Whether a trigger waits for this class, as those of [`Self::trigger`] do.
    pub(super) fn is_awaited_by(&self, trigger: &Trigger) -> bool {
        match (self, trigger.event()) {
            (EventClass::Role(own), Trigger::Becomes { role, .. }) => own == role,
            (EventClass::Log(shape), Trigger::Logs { pattern, .. }) => log_pattern(shape) == pattern.as_str(),
            (_, Trigger::Program { event, .. }) => self.program_event().as_ref() == Some(event),
            _ => false,
        }
    }

    /// A trigger for the `nth` event of this class, on one node or on any.
    pub fn trigger(&self, node: Option<Host>, nth: u32) -> Option<Trigger> {
        Some(match self {
            EventClass::Role(role) => Trigger::Becomes { node, role: *role, nth },
            EventClass::Log(shape) => Trigger::Logs { node, pattern: LogPattern::new(&log_pattern(shape)).ok()?, nth },
            _ => Trigger::Program { node, event: self.program_event()?, caller: None, nth },
        })
    }

    fn program_event(&self) -> Option<ProgramEvent> {
        let smallest = |magnitude: u32| ((1_u32 << magnitude) - 1).isqrt() + 1;
        match self {
            EventClass::Role(_) | EventClass::Log(_) => None,
            EventClass::Code(place) => Some(ProgramEvent::Function(place.clone())),
            EventClass::Disk(call, files, completed, site) => {
                Some(ProgramEvent::Disk { call: *call, files: files.clone(), completed: *completed, site: *site })
            }
            EventClass::Message(port, magnitude) => {
                let largest = if *magnitude < MAX_MAGNITUDE { smallest(magnitude + 1) - 1 } else { u32::MAX };
                Some(ProgramEvent::Message { port: Some(*port), bytes: (smallest(*magnitude), largest) })
            }
        }
    }

    /// The position in [`CATEGORIES`].
    pub(super) fn category(&self) -> usize {
        match self {
            EventClass::Role(_) => 0,
            EventClass::Log(_) => 1,
            EventClass::Disk(..) => 2,
            EventClass::Message(..) => 3,
            EventClass::Code(_) => 4,
        }
    }
}

/// Matches the words of a shape, with anything between them.
fn log_pattern(shape: &str) -> String {
    shape.replace(' ', ".*")
}

/// The names of the variants, as reports have them. Only the hunts of earlier releases have the last one.
pub(super) const CATEGORIES: [&str; 6] =
    ["role changes", "log lines", "disk operations", "messages", "rare code", "changes of values"];

impl fmt::Display for EventClass {
    /// A predicate whose subject is the node.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EventClass::Role(role) => write!(f, "becomes {}", role.name()),
            EventClass::Log(shape) => write!(f, "logs `{shape}`"),
            _ => self.program_event().map_or(Ok(()), |event| event.fmt(f)),
        }
    }
}
