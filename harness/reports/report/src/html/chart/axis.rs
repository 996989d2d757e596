//! The time axis of a chart.

use duress_checker_api::RunView;
use duress_core::history::packed::OperationOutline;
use duress_core::history::{Moment, Time};

use super::source::Source;

/// Maps moments to positions on the time axis, in µs.
#[derive(Clone, Copy)]
pub(super) enum TimeAxis {
    /// Positions are timestamps.
    Time,
    /// One millisecond per entry, if timestamps are missing or out of order.
    Order,
}

impl TimeAxis {
    pub(super) fn new(run: &RunView<'_>, source: Source<'_>) -> TimeAxis {
        let timed = |o: OperationOutline| {
            let ends = o.completed.is_none_or(|end| end.time_ns.is_some() && end.time_ns >= o.invoked.time_ns);
            o.invoked.time_ns.is_some_and(|at| at >= 0) && ends
        };
        let all = source.outlines().all(timed) && source.outlines().is_sorted_by_key(|o| o.invoked.time_ns);
        let passes = || source.outlines().any(|o| o.completed.unwrap_or(o.invoked).time() > Time(0));
        if !run.foreign || (all && passes()) { TimeAxis::Time } else { TimeAxis::Order }
    }

    pub(super) fn at(self, moment: Moment) -> i64 {
        match self {
            TimeAxis::Time => micros(moment.time()),
            TimeAxis::Order => moment.index as i64 * 1_000,
        }
    }
}

pub(super) fn micros(time: Time) -> i64 {
    (time.0 / 1_000) as i64
}
