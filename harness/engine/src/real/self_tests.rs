//! Chooses how the client of a user's own system is tested before each workload.

use std::time::Duration;

use duress_real_run::{RegisterTest, SelfTest, TestedObject, UpdateTest};
use duress_scenario::{Scenario, Workload};
use duress_standard_workloads::jobs;

use crate::{Engine, Failure};

/// How long after `settle` the first job may run. A wrong scenario would otherwise take all of `limits.recovery` to fail.
const MAX_JOB_DELAY: Duration = Duration::from_secs(8);

pub(super) fn plan(engine: &Engine, scenario: &Scenario) -> Result<Vec<SelfTest>, Failure> {
    let options = scenario.target.options();
    if !engine.target_of(scenario)?.programs().is_some_and(|programs| programs.tests_client(options)) {
        return Ok(Vec::new());
    }
    let (mut tests, mut slot) = (Vec::new(), 0);
    for part in scenario.workload.parts() {
        tests.extend(on_own_key(scenario, &part).or_else(|| first_update(scenario, &part, slot)));
        slot += usize::from(part.concurrency());
    }
    Ok(tests)
}

fn on_own_key(scenario: &Scenario, part: &Workload) -> Option<SelfTest> {
    let (functions, facts) = (part.plugin.functions(&part.options), scenario.target.facts());
    let [writes, cas, delete] = ["write", "cas", "delete"].map(|name| functions.contains(&name));
    let (any_key, options) = (facts.probe == "write", &part.options);
    Some(match part.kind() {
        "register" if (writes || cas) && facts.serves("write") => {
            SelfTest::Register(RegisterTest { cas, delete, any_key })
        }
        // A single client never contends, so its lock may be re-entrant.
        "lock" if options.has("lease") && part.concurrency() > 1 => SelfTest::Lock(options.duration("lease")),
        "lease" if options.has("attach") => SelfTest::Lease(options.duration("lease"), options.flag("attach")),
        _ => return None,
    })
}

fn first_update(scenario: &Scenario, part: &Workload, slot: usize) -> Option<SelfTest> {
    let has = |function| part.plugin.functions(&part.options).contains(&function);
    let is_deferred = jobs::WORKLOADS.iter().any(|workload| workload.name() == part.kind()) && has("add");
    let object = match part.kind() {
        // Steps say when each operation runs.
        _ if !scenario.steps.is_empty() => return None,
        _ if is_deferred && has(jobs::PENDING) => TestedObject::ListWithPending,
        _ if is_deferred => TestedObject::List,
        "set" | "broadcast" | "append-log" => TestedObject::List,
        "set-removes" => TestedObject::Members,
        "counter" | "pn-counter" => TestedObject::Counter,
        "bank" => TestedObject::Accounts(part.options.integer("accounts")),
        "queue" => TestedObject::Queue,
        "list-append" | "rw-register" | "write-skew" | "multi-register" => TestedObject::Transactions,
        "unique-ids" => TestedObject::Ids,
        "watch" => TestedObject::Feed(slot + usize::from(part.concurrency()) - 1),
        "echo" => TestedObject::Echo,
        "consensus" => TestedObject::Decision,
        "kafka" => TestedObject::Log,
        _ => return None,
    };
    let delay = if is_deferred { scenario.limits.recovery.min(MAX_JOB_DELAY) } else { scenario.limits.recovery };
    Some(SelfTest::FirstUpdate(UpdateTest {
        slot,
        object,
        max_lag: scenario.target.facts().settle + delay,
        // A chosen checker may have an initial state.
        may_have_elements: scenario.checkers.is_some(),
        must_succeed: is_deferred,
    }))
}
