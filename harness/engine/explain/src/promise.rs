//! The properties of the checkers, for readers who do not know their names.

/// The property that a checker checks, in one sentence.
pub fn promise(checker: &str) -> &'static str {
    match checker {
        "linearizable" => {
            "Linearizability: every operation takes effect atomically between its request and its response."
        }
        "split-brain" => "At most one node acts as leader at a time.",
        "mutual-exclusion" => "At most one client holds a lock at a time.",
        "unavailable" => "The cluster serves requests again after all faults are healed.",
        "antithesis" => "The program's own assertions hold.",
        "invariant" => "The invariants in the scenario hold for the values that the nodes report.",
        "terms" => "No node's term decreases, and no node is elected twice in one term.",
        "lost-writes" => "Every acknowledged write survives, unless a later write replaces it.",
        "set" | "set-replicas" => "The set has every acknowledged element, and none that was never added.",
        "unique-ids" => "No ID is issued twice.",
        "commands" => "The tests pass, unless a fault excuses them.",
        "service-level" => "Availability, latency and the number of messages stay within the scenario's limits.",
        "final-checks" => "The system's own checks pass after all faults are healed.",
        "convergence" => "All replicas converge after all faults are healed.",
        "node-ends" | "panic" | "log-patterns" => "No node crashes or exits unexpectedly.",
        _ => "All responses satisfy the workload's consistency model.",
    }
}
