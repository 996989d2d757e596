//! Availability: among the 100 ms windows with a pending request, the share in which the target was
//! [serving](crate::load).

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use duress_checker_api::groups::Groups;
use duress_checker_api::{RunView, text};
use duress_core::history::{Host, Time};

use crate::load::{Gap, Load, Request};

/// The length of a window, in nanoseconds.
const WINDOW: u64 = 100_000_000;

pub(crate) struct Availability {
    /// `None` if no window has a request.
    pub(crate) overall: Option<f64>,
    /// The same share, by responding node.
    pub(crate) by_node: BTreeMap<Host, f64>,
}

impl Availability {
    pub(crate) fn new(run: &RunView<'_>, load: &Load<'_>, (start, end): (Time, Time)) -> Availability {
        // A last window that is not full is left out, unless it is the only one.
        let count = ((end.0 - start.0) / WINDOW).max(1);
        let windows = |from: u64, to: u64| (from - start.0) / WINDOW..((to - start.0) / WINDOW + 1).min(count);
        let demanded = Windows::of(load.requests.iter().map(|request| windows(request.invoked, request.ended))).count();
        if demanded == 0 {
            return Availability { overall: None, by_node: BTreeMap::new() };
        }
        let serving = |request: &Request<'_>| {
            // A request that is shorter than a window may still cross into the next one.
            let is_prompt = request.ordinary || request.latency() < WINDOW;
            windows(if is_prompt { request.invoked } else { request.ended }, request.ended)
        };
        let mut overall = Windows::default();
        let mut by_node = Groups::<Host, Windows>::default();
        run.header.iter().flat_map(|header| &header.nodes).for_each(|node| _ = by_node.entry(Some(node)));
        for request in load.requests.iter().filter(|request| request.served || request.ordinary) {
            overall.push(serving(request));
            by_node.entry(request.node).push(serving(request));
        }
        let share = |windows: Windows| windows.count() as f64 / demanded as f64;
        let by_node = by_node.into_entries().into_iter();
        Availability {
            overall: Some(share(overall)),
            by_node: by_node.filter_map(|(node, windows)| Some((node?.clone(), share(windows)))).collect(),
        }
    }
}

/// A set of windows, as ranges that may overlap.
#[derive(Default)]
struct Windows(Vec<Range<u64>>);

impl Windows {
    fn of(ranges: impl Iterator<Item = Range<u64>>) -> Windows {
        let mut all = Windows::default();
        ranges.for_each(|range| all.push(range));
        all
    }

    fn push(&mut self, range: Range<u64>) {
        match self.0.last_mut() {
            Some(last) if (last.start..=last.end).contains(&range.start) => last.end = last.end.max(range.end),
            _ => self.0.push(range),
        }
    }

    fn count(mut self) -> u64 {
        self.0.sort_unstable_by_key(|range| range.start);
        let mut count = 0;
        let mut through = 0;
        for range in self.0 {
            count += range.end.saturating_sub(range.start.max(through));
            through = through.max(range.end);
        }
        count
    }
}

/// The start and length of the longest gap in service, up to the next reply or the end of the main phase.
pub(crate) fn longest_gap(load: &Load<'_>, (start, end): (Time, Time)) -> (Time, Duration) {
    let span = |gap: &Gap| {
        let from = Time(load.requests[gap.requests.0].invoked);
        (from, text::between(from, gap.resumed.map_or(end, |(_, reply)| Time(reply))))
    };
    load.gaps.iter().map(span).max_by_key(|(_, length)| *length).unwrap_or((start, Duration::ZERO))
}
