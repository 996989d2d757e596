//! The requests of the main phase, and the periods in which the target served them.
//!
//! Availability and outages ask whether requests are served, not whether they are fast. The target is serving for the
//! whole duration of a request whose latency is *ordinary*: typical of the run without faults, or of its operation at
//! that time. Any other served request was blocked, and shows service only at the moment of its reply.

use std::collections::BTreeMap;

use duress_checker_api::RunView;
use duress_core::history::{Host, OperationRef, Outcome, Time};

/// Errors with which a working service declines a request.
const DECLINED: [&str; 6] = ["cas-mismatch", "lock-held", "not-holder", "not-done", "conflict", "empty"];
/// A latency is ordinary up to this multiple of the 90th percentile without faults, or of the latencies around it.
const SPREAD: u64 = 3;
/// This many successive requests of one operation, served with similar latencies, show a slow service.
const STREAK: usize = 3;

/// Whether a working service answered the request with a refusal.
#[inline]
pub(crate) fn is_declined(operation: OperationRef<'_>) -> bool {
    operation.outcome == Outcome::Fail && operation.error_name().is_some_and(|name| DECLINED.contains(&name))
}

/// A client request of the main phase. Times are in nanoseconds.
pub(crate) struct Request<'r> {
    pub(crate) invoked: u64,
    /// The completion, or the end of the main phase if that is earlier.
    pub(crate) ended: u64,
    /// Whether it succeeded or was declined normally.
    pub(crate) served: bool,
    /// Whether it was served with an ordinary latency, possibly after the main phase.
    pub(crate) ordinary: bool,
    pub(crate) node: Option<&'r Host>,
    /// The number of its function, in order of appearance.
    function: u32,
}

impl Request<'_> {
    pub(crate) fn latency(&self) -> u64 {
        self.ended - self.invoked
    }
}

/// A period without requests that were served, from its first invocation.
#[derive(Clone, Copy)]
pub(crate) struct Gap {
    /// The indices of the requests that were invoked in the gap.
    pub(crate) requests: (usize, usize),
    /// When service resumed, and the first reply after that. `None` if the main phase ended first.
    pub(crate) resumed: Option<(u64, u64)>,
}

/// The requests of the main phase.
pub(crate) struct Load<'r> {
    /// In order of invocation.
    pub(crate) requests: Vec<Request<'r>>,
    /// In order. Each has at least one request.
    pub(crate) gaps: Vec<Gap>,
}

impl<'r> Load<'r> {
    pub(crate) fn new(run: &'r RunView<'_>, (start, end): (Time, Time)) -> Load<'r> {
        // An `access` uses the resource that a lock protects, and never reaches the target.
        let is_load = |o: &OperationRef<'_>| {
            (start..end).contains(&o.invoked_at()) && !o.op.is_probe() && o.op.name() != "access"
        };
        let mut functions = BTreeMap::new();
        let request = |o: OperationRef<'r>| {
            let next = functions.len() as u32;
            let answered = o.outcome == Outcome::Ok || is_declined(o);
            let completed = o.completed_at().filter(|at| *at <= end);
            Request {
                invoked: o.invoked_at().0,
                ended: completed.unwrap_or(end).max(o.invoked_at()).0,
                served: answered && completed.is_some(),
                ordinary: answered,
                node: o.node,
                function: *functions.entry(o.op.f).or_insert(next),
            }
        };
        let mut requests: Vec<_> = run.operations().filter(is_load).map(request).collect();
        // The timestamps of imported histories need not be monotonic.
        requests.sort_by_key(|request| request.invoked);
        let limit = fault_free_latency(run, &requests).saturating_mul(SPREAD);
        requests.iter_mut().for_each(|request| request.ordinary &= request.latency() <= limit);
        mark_slow_streaks(&mut requests);
        Load { gaps: gaps(&requests), requests }
    }
}

/// The 90th percentile of the latencies of the served requests that overlap no fault, or 0 if there are none.
fn fault_free_latency(run: &RunView<'_>, requests: &[Request<'_>]) -> u64 {
    let mut faults: Vec<(u64, u64)> =
        run.faults.iter().filter_map(|fault| Some((fault.start?.0, fault.end.map_or(u64::MAX, |end| end.0)))).collect();
    faults.sort_unstable();
    // Each fault gets the latest end among those that started no later.
    for at in 1..faults.len() {
        faults[at].1 = faults[at].1.max(faults[at - 1].1);
    }
    let is_fault_free = |request: &&Request<'_>| {
        let started = &faults[..faults.partition_point(|(start, _)| *start <= request.ended)];
        request.served && started.last().is_none_or(|(_, end)| *end < request.invoked)
    };
    let mut latencies: Vec<u64> = requests.iter().filter(is_fault_free).map(Request::latency).collect();
    // Rounding down keeps one blocked request among a few from setting its own limit.
    let rank = latencies.len().checked_sub(1).map(|last| last * 9 / 10);
    rank.map_or(0, |rank| *latencies.select_nth_unstable(rank).1)
}

/// Marks the requests of periods in which an operation was served again and again at a similar latency, as on a slow
/// disk. Blocked requests all wait for the same moment, so they do not follow one another.
fn mark_slow_streaks(requests: &mut [Request<'_>]) {
    let mut by_function: BTreeMap<u32, Vec<&mut Request<'_>>> = BTreeMap::new();
    for request in requests.iter_mut().filter(|request| request.served) {
        by_function.entry(request.function).or_default().push(request);
    }
    for mut served in by_function.into_values().filter(|served| served.iter().any(|request| !request.ordinary)) {
        // A round starts with the first request that is invoked after the previous round's first one has ended.
        let mut rounds = vec![0];
        for (index, request) in served.iter().enumerate().skip(1) {
            if request.invoked >= served[rounds[rounds.len() - 1]].ended {
                rounds.push(index);
            }
        }
        rounds.push(served.len());
        for bounds in rounds.windows(STREAK + 1) {
            let fastest = bounds[..STREAK].iter().map(|first| served[*first].latency()).min().unwrap_or(0);
            for request in &mut served[bounds[0]..bounds[STREAK]] {
                request.ordinary |= request.latency() <= fastest.saturating_mul(SPREAD);
            }
        }
    }
}

/// The gaps between the periods of service.
fn gaps(requests: &[Request<'_>]) -> Vec<Gap> {
    let serving = requests.iter().filter(|request| request.served || request.ordinary);
    let period =
        |request: &Request<'_>| (if request.ordinary { request.invoked } else { request.ended }, request.ended);
    // Each period has its start, its end and its first reply. Most overlap the previous one, and are merged with it.
    let mut periods: Vec<(u64, u64, u64)> = Vec::new();
    for (from, to) in serving.map(period) {
        match periods.last_mut() {
            Some(last) if (last.0..=last.1).contains(&from) => *last = (last.0, last.1.max(to), last.2.min(to)),
            _ => periods.push((from, to, to)),
        }
    }
    periods.sort_unstable();
    for at in (1..periods.len()).rev() {
        periods[at - 1].2 = periods[at - 1].2.min(periods[at].2);
    }
    let skip_until =
        |next: usize, time: u64| next + requests[next..].iter().take_while(|one| one.invoked < time).count();
    let (mut gaps, mut next) = (Vec::new(), 0);
    for (from, to, reply) in periods {
        if requests.get(next).is_some_and(|request| request.invoked < from) {
            gaps.push(Gap { requests: (next, skip_until(next, from)), resumed: Some((from, reply)) });
        }
        next = skip_until(next, to);
    }
    if next < requests.len() {
        gaps.push(Gap { requests: (next, requests.len()), resumed: None });
    }
    gaps
}
