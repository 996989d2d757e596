//! The faults of a run as a chain writes them, before an executor turns their events into its own triggers.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{FaultTransition, TimedFault, Trigger, Window};

use super::{EventClass, Span};

/// One fault of a script.
pub(crate) struct ChainedFault {
    /// Its trigger names the earlier faults that it follows, and its time counts from the event.
    pub(crate) timed: TimedFault,
    pub(crate) wait: Option<Wait>,
}

/// The event for which a fault waits.
pub(crate) struct Wait {
    /// The time from the earlier faults, or from the start of the main phase, until events count.
    pub(crate) delay: Duration,
    /// `None` stands for the end of an operation.
    pub(crate) class: Option<EventClass>,
    /// The time after which the fault starts without its event.
    pub(crate) timeout: Duration,
}

impl ChainedFault {
    pub(crate) fn awaits(&self, class: &EventClass) -> bool {
        self.wait.as_ref().is_some_and(|wait| wait.class.as_ref() == Some(class))
    }

    /// The fault with a trigger for programs.
    pub(super) fn into_program_fault(self) -> TimedFault {
        let ChainedFault { mut timed, wait } = self;
        if let Some(Wait { delay, class, timeout }) = wait {
            let event = class.and_then(|class| class.trigger(None, 1)).unwrap_or(Trigger::Operations(1));
            let window = Window { since: timed.when.take(), delay, event, timeout: Some(timeout) };
            timed.when = Some(Trigger::Within(Box::new(window)));
        }
        timed
    }
}

/// The time at which the faults that a trigger waits for have started or ended. `None` if they have not.
pub(crate) fn transition_time(trigger: &Trigger, spans: &BTreeMap<u64, Span>) -> Option<Duration> {
    let (numbers, transition) = trigger.awaited()?;
    let mut spans = numbers.iter().map(|number| spans.get(number));
    match transition {
        FaultTransition::Starts => spans.flatten().map(|span| span.start).min(),
        FaultTransition::Ends => spans.try_fold(Duration::ZERO, |latest, span| Some(latest.max(span?.end?))),
    }
}

/// The time from which a trigger waited for an event in a run whose faults had these spans. `None` if it never did.
pub fn opening(trigger: &Trigger, spans: &BTreeMap<u64, Span>) -> Option<Duration> {
    match trigger.window() {
        Some(Window { since: Some(since), delay, .. }) => Some(transition_time(since, spans)? + *delay),
        Some(Window { since: None, delay, .. }) => Some(*delay),
        None if trigger.awaited().is_some() => None,
        None => Some(Duration::ZERO),
    }
}
