//! The events of a run in the order of time.

use std::ops::Range;

use duress_core::history::Time;

use crate::disk::FaultWindow;
use crate::event::StreamEvent;

/// The sources of a stream, besides the history and the output of tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Recording {
    /// Only the logs.
    #[default]
    Logs,
    /// The logs and the messages, as earlier releases traced them.
    Messages,
    /// All kinds of events, from the simulator.
    Everything,
}

/// The events of one run.
#[derive(Clone, Debug, Default)]
pub struct EventStream {
    /// Invariant: sorted by time, with the events that have none at the end.
    events: Vec<StreamEvent>,
    pub recording: Recording,
    /// Events before this time may be missing, because a source has reached its bound.
    pub complete_from: Time,
    /// Present if a hunt has measured it.
    pub window: Option<FaultWindow>,
}

impl EventStream {
    /// Events with the same time keep their order.
    pub fn new(mut events: Vec<StreamEvent>, recording: Recording, complete_from: Time) -> EventStream {
        events.sort_by_key(|event| (event.time.is_none(), event.time));
        EventStream { events, recording, complete_from, window: None }
    }

    pub fn events(&self) -> &[StreamEvent] {
        &self.events
    }

    pub fn into_events(self) -> Vec<StreamEvent> {
        self.events
    }

    /// The positions of the events from `from` to `to`, both included.
    pub fn between(&self, from: Time, to: Time) -> Range<usize> {
        let start = self.events.partition_point(|event| event.time.is_some_and(|time| time < from));
        let end = self.events.partition_point(|event| event.time.is_some_and(|time| time <= to));
        start..end.max(start)
    }

    /// The positions of the events without a time.
    pub fn untimed(&self) -> Range<usize> {
        self.events.partition_point(|event| event.time.is_some())..self.events.len()
    }

    /// The positions of at most `count` consecutive events, most of which precede `time`.
    pub fn around(&self, time: Time, count: usize) -> Range<usize> {
        let end = (self.between(Time(0), time).end + count / 10).max(count).min(self.events.len());
        end.saturating_sub(count)..end
    }
}
