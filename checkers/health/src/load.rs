//! The requests of the main phase, and the periods in which the target served them.
//!
//! Availability and outages ask whether requests are served, not whether they are fast. The target is serving for the
//! whole duration of a request whose latency is *ordinary*: typical of the run without faults, or of its operation at
//! that time. Any other served request was blocked, and shows service only at the moment of its reply.

use duress_checker_api::groups::Groups;
use duress_checker_api::{RunView, recovery};
use duress_core::history::{Function, Host, OperationRef, Outcome, Time};

/// A latency is ordinary up to this multiple of the 90th percentile without faults, or of the latencies around it.
const SPREAD: u64 = 3;
/// This many successive requests of one operation, served with similar latencies, show a slow service.
const STREAK: usize = 3;

/// Whether a working service answered the request with a refusal.
#[inline]
pub(crate) fn is_declined(operation: OperationRef<'_>) -> bool {
    operation.outcome == Outcome::Fail && operation.error_name().is_some_and(recovery::is_refusal)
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
    pub(crate) function: u32,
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
    /// The name of each function, by its number.
    pub(crate) functions: Vec<&'r str>,
}

impl<'r> Load<'r> {
    pub(crate) fn new(run: &'r RunView<'_>, (start, end): (Time, Time)) -> Load<'r> {
        let mut requests = Vec::with_capacity(run.operation_count());
        let mut functions = Groups::default();
        let mut names = Vec::new();
        for at in 0..run.operation_count() {
            let o = run.operation(at);
            // An `access` uses the resource that a lock protects, and never reaches the target.
            let is_access = matches!(o.op.f, Function::Other(name) if name == "access");
            if !(start..end).contains(&o.invoked_at()) || o.op.is_probe() || is_access {
                continue;
            }
            let answered = o.outcome == Outcome::Ok || is_declined(o);
            let completed = o.completed_at().filter(|at| *at <= end);
            requests.push(Request {
                invoked: o.invoked_at().0,
                ended: completed.unwrap_or(end).max(o.invoked_at()).0,
                served: answered && completed.is_some(),
                ordinary: answered,
                node: o.node,
                function: functions.index(Some(o.op.f), || names.push(o.op.f.name())) as u32,
            });
        }
        // The timestamps of imported histories need not be monotonic.
        requests.sort_by_key(|request| request.invoked);
        let limit = fault_free_latency(run, &requests).saturating_mul(SPREAD);
        mark_ordinary(&mut requests, limit);
        Load { gaps: gaps(&requests), requests, functions: names }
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
    // Successive requests mostly have the same number of faults before their end.
    let mut started = 0;
    let is_fault_free = |request: &&Request<'_>| {
        let has_started = |(start, _): &(u64, u64)| *start <= request.ended;
        if faults.get(started).is_some_and(has_started) || faults[..started].last().is_some_and(|one| !has_started(one))
        {
            started = faults.partition_point(has_started);
        }
        request.served && faults[..started].last().is_none_or(|(_, end)| *end < request.invoked)
    };
    let mut latencies: Vec<u64> = requests.iter().filter(is_fault_free).map(Request::latency).collect();
    // Rounding down keeps one blocked request among a few from setting its own limit.
    let rank = latencies.len().checked_sub(1).map(|last| last * 9 / 10);
    rank.map_or(0, |rank| *latencies.select_nth_unstable(rank).1)
}

/// The served requests of one function. A round starts with the first request that is invoked after the previous round's
/// first one has ended.
#[derive(Default)]
struct Rounds {
    /// The latency of each round's first request.
    latencies: Vec<u64>,
    /// The end of the last round's first request.
    ended: u64,
    /// The index and the round of each request above the limit.
    slow: Vec<(usize, usize)>,
}

/// Leaves a request ordinary if its latency is within `limit`, or if its operation was served again and again at a
/// similar latency, as on a slow disk. Blocked requests all wait for the same moment, so they do not follow one another.
fn mark_ordinary(requests: &mut [Request<'_>], limit: u64) {
    let mut by_function: Vec<Rounds> = Vec::new();
    for (at, request) in requests.iter_mut().enumerate() {
        request.ordinary &= request.latency() <= limit;
        if request.served {
            by_function.resize_with(by_function.len().max(request.function as usize + 1), Rounds::default);
            let rounds = &mut by_function[request.function as usize];
            if request.invoked >= rounds.ended {
                rounds.latencies.push(request.latency());
                rounds.ended = request.ended;
            }
            if !request.ordinary {
                rounds.slow.push((at, rounds.latencies.len() - 1));
            }
        }
    }
    for Rounds { latencies, slow, .. } in by_function {
        for (at, round) in slow {
            let nearby = &latencies[round.saturating_sub(STREAK - 1)..latencies.len().min(round + STREAK)];
            let typical = nearby.windows(STREAK).filter_map(|streak| streak.iter().min()).max();
            requests[at].ordinary =
                typical.is_some_and(|typical| requests[at].latency() <= typical.saturating_mul(SPREAD));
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
    let mut gaps = Vec::new();
    let mut next = 0;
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

#[cfg(test)]
mod tests {
    use duress_core::seed::Seed;

    use super::*;

    /// Tries every streak of rounds.
    fn is_ordinary(requests: &[Request<'_>], at: usize, limit: u64) -> bool {
        let request = &requests[at];
        let mut firsts: Vec<usize> = Vec::new();
        for (index, one) in
            requests.iter().enumerate().filter(|(_, one)| one.served && one.function == request.function)
        {
            if firsts.last().is_none_or(|first| one.invoked >= requests[*first].ended) {
                firsts.push(index);
            }
        }
        firsts.push(requests.len());
        let is_similar = |first: &usize| request.latency() <= requests[*first].latency() * SPREAD;
        let explains =
            |bounds: &[usize]| (bounds[0]..bounds[STREAK]).contains(&at) && bounds[..STREAK].iter().all(is_similar);
        request.served && (request.latency() <= limit || firsts.windows(STREAK + 1).any(explains))
    }

    #[test]
    fn streaks_follow_their_definition() {
        for seed in 0..300 {
            let request = |step: u64| {
                let draw = |what: u64, below: u64| Seed(seed).decide(&[what, step]).below(below);
                let invoked = step * 10;
                let served = draw(0, 8) > 0;
                let function = draw(1, 2) as u32;
                Request { invoked, ended: invoked + draw(2, 60), served, ordinary: served, node: None, function }
            };
            let mut requests: Vec<_> = (0..seed % 40).map(request).collect();
            let expected: Vec<bool> = (0..requests.len()).map(|at| is_ordinary(&requests, at, 5)).collect();
            mark_ordinary(&mut requests, 5);
            assert!(requests.iter().map(|request| request.ordinary).eq(expected), "seed {seed}");
        }
    }
}
