//! Fairness of the Ricart-Agrawala algorithm under arbitrary message interleavings.
//!
//! Requests are granted in *happened-before* order (L. Lamport, 1978), so a node that has received a request overtakes
//! it at most once. The algorithm does not guarantee wall-clock order.

use duress_textbook_algorithms::mutex::ricart_agrawala::RicartAgrawala;
use proptest::prelude::*;

use super::support::Locks;

const NODES: usize = 4;

/// A node's outstanding lock request.
#[derive(Clone, Default)]
struct LockRequest {
    /// The number of messages sent before the request.
    since: usize,
    /// The nodes that have received the request.
    received_by: [bool; NODES],
    /// The nodes whose requests happened before this one.
    after: [bool; NODES],
    /// The number of times that each node entered after receiving this request.
    overtaken: [usize; NODES],
}

/// The fairness properties observed in one run.
#[derive(Debug, Default, PartialEq)]
struct FairnessReport {
    /// A grant violated happened-before order.
    unordered: bool,
    /// The maximum number of times that one node overtook a request that it had received.
    bypassed: usize,
    /// A grant violated wall-clock order.
    later_first: bool,
}

/// Runs a schedule of acquisitions, releases and deliveries.
fn run(merge_clocks: bool, steps: &[(u8, usize)]) -> FairnessReport {
    let mut cluster = Locks::<RicartAgrawala>::new(&format!("nodes={NODES} merge_clocks={merge_clocks}"));
    let mut requests: [Option<LockRequest>; NODES] = Default::default();
    let mut report = FairnessReport::default();
    for (action, choice) in steps {
        let inside = cluster.holders().len();
        match action {
            0 | 1 => {
                let node = choice % NODES;
                if requests[node].is_none() && cluster.holders().iter().all(|(other, ..)| *other != node) {
                    let after = std::array::from_fn(|other| {
                        requests[other].as_ref().is_some_and(|request| request.received_by[node])
                    });
                    requests[node] = Some(LockRequest { since: cluster.sent.len(), after, ..LockRequest::default() });
                    cluster.acquire(node);
                }
            }
            2 => {
                if !merge_clocks {
                    // Tokens go backwards, too.
                    cluster.last_token = 0;
                }
                cluster.release();
            }
            _ => {
                if let Some((from, to, sent)) = cluster.deliver_in_order(*choice)
                    && let Some(request) = &mut requests[from]
                {
                    // The request is the node's first message after `since`, and links are FIFO.
                    request.received_by[to] |= sent > request.since;
                }
            }
        }
        if cluster.holders().len() <= inside {
            continue;
        }
        let (node, ..) = cluster.holders()[inside];
        let Some(own) = requests[node].take() else { continue };
        for (other, request) in requests.iter_mut().enumerate() {
            let Some(request) = request else { continue };
            request.after[node] = false;
            report.unordered |= own.after[other];
            report.later_first |= request.since < own.since;
            if request.received_by[node] {
                request.overtaken[node] += 1;
                report.bypassed = report.bypassed.max(request.overtaken[node]);
            }
        }
    }
    report
}

fn steps() -> impl Strategy<Value = Vec<(u8, usize)>> {
    prop::collection::vec((0u8..12, 0usize..64), 0..400)
}

proptest! {
    #[test]
    fn grants_follow_happened_before_order(steps in steps()) {
        let report = run(true, &steps);
        prop_assert!(!report.unordered && report.bypassed <= 1, "{report:?}");
    }
}

/// A wall-clock fairness check would reject the correct algorithm. The happened-before check rejects only the broken
/// one.
#[test]
fn grants_need_not_follow_wall_clock_order() {
    let many = |merge_clocks| {
        let step = |run: u64, step: u64| {
            let decision = duress_core::seed::Seed(run).decide(&[step]);
            (decision.below(12) as u8, (decision.bits() >> 40) as usize % 64)
        };
        (0..300).map(move |number| run(merge_clocks, &(0..400).map(|at| step(number, at)).collect::<Vec<_>>()))
    };
    assert!(many(true).any(|report| report.later_first));
    assert!(many(true).all(|report| !report.unordered && report.bypassed <= 1));
    assert!(many(false).any(|report| report.unordered));
}
