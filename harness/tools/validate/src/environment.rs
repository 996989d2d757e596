//! Static rules about a target's environment: its clients, machines and network.

use std::thread;
use std::time::Duration;

use duress_core::plugin::Rule;
use duress_scenario::Scenario;
use nix::time::{ClockId, clock_gettime};

/// Linux's minimum TCP retransmission timeout (`TCP_RTO_MIN`).
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// The rules that apply to a scenario in addition to the target's own.
pub(crate) fn rules(scenario: &Scenario) -> Vec<Rule> {
    let facts = scenario.target.facts();
    let unfenced = scenario.workload.kind() == "lock" && !scenario.workload.options.flag("fencing");
    let short_timeout = !facts.notice.is_zero() && facts.notice < RETRANSMISSION;
    let drifts = facts.clock_drift_ppm.is_some_and(|bound| drift() > f64::from(bound));
    let rule = |holds: bool, rule| holds.then_some(rule);
    [
        rule(
            unfenced,
            Rule::breaks(
                "locks have no fencing tokens, so a former holder can still write after another client \
                 acquires the lock",
                "a paused client cannot notice that its lease has expired, and the resource cannot reject its \
                 writes",
            ),
        ),
        rule(
            short_timeout,
            Rule::costs(
                "the failure timeout is below 200 ms, so one lost packet can trigger a failover",
                "TCP's minimum retransmission timeout is 200 ms",
            ),
        ),
        rule(
            drifts,
            Rule::breaks(
                "this machine's clock drift exceeds the target's configured bound",
                "leases are safe only while clock drift stays within the bound",
            ),
        ),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// This machine's oscillator error in parts per million, estimated from the kernel's rate correction of the monotonic
/// clock. Takes the minimum of a few short samples, because each may be noisy.
fn drift() -> f64 {
    const SAMPLE_TIME: Duration = Duration::from_millis(20);
    let read = |clock| clock_gettime(clock).map(Duration::from).unwrap_or_default().as_secs_f64();
    let both = || (read(ClockId::CLOCK_MONOTONIC), read(ClockId::CLOCK_MONOTONIC_RAW));
    let sample = |_| {
        let first = both();
        thread::sleep(SAMPLE_TIME);
        let last = both();
        ((last.0 - first.0) / (last.1 - first.1) - 1.0).abs() * 1e6
    };
    (0..3).map(sample).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_unfenced_locks_and_short_timeouts() {
        let breaks = |text: &str| -> Vec<bool> {
            let scenario =
                Scenario::parse(text, "test", &[], &duress_engine::Engine::from(duress_bundled::TARGETS).definitions())
                    .unwrap();
            rules(&scenario).iter().map(|rule| rule.breaks).collect()
        };
        assert!(breaks("target: paxos").is_empty());
        assert_eq!(breaks("{target: paxos, workload: {kind: lock, fencing: false}}"), [true]);
        assert_eq!(breaks("{target: {kind: paxos, election_timeout: 150ms, heartbeat: 20ms}}"), [false]);
        // Every oscillator drifts, but none by 10 %.
        assert!(drift() < 100_000.0);
    }
}
