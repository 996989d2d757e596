//! Chooses how the client of a user's own system is tested before each workload.

use std::time::Duration;

use duress_real_run::{RegisterTest, SelfTest, UpdateTest};
use duress_scenario::{Scenario, Workload};

use crate::assemble::self_tests::{is_deferred, tested_object};
use crate::{Engine, Failure};

/// How long after `settle` the first job may run. A wrong scenario would otherwise take all of `limits.recovery` to fail.
const MAX_JOB_DELAY: Duration = Duration::from_secs(8);

pub(super) fn plan(engine: &Engine, scenario: &Scenario) -> Result<Vec<SelfTest>, Failure> {
    let options = scenario.target.options();
    if !engine.target_of(scenario)?.programs().is_some_and(|programs| programs.tests_client(options)) {
        return Ok(Vec::new());
    }
    let mut tests = Vec::new();
    let mut slot = 0;
    for part in scenario.workload.parts() {
        tests.extend(on_own_key(scenario, &part).or_else(|| first_update(scenario, &part, slot)));
        slot += usize::from(part.concurrency());
    }
    Ok(tests)
}

fn on_own_key(scenario: &Scenario, part: &Workload) -> Option<SelfTest> {
    let functions = part.plugin.functions(&part.options);
    let facts = scenario.target.facts();
    let [writes, cas, delete] = ["write", "cas", "delete"].map(|name| functions.contains(&name));
    let any_key = facts.probe == "write";
    let options = &part.options;
    Some(match part.kind() {
        "register" if (writes || cas) && facts.serves("write") => {
            SelfTest::Register(RegisterTest { cas, delete, any_key })
        }
        // A single client never contends, so its lock may be re-entrant.
        "lock" if options.has("lease") && part.concurrency() > 1 => {
            SelfTest::Lock(options.duration("lease"), part.fencing())
        }
        "lease" if options.has("attach") => SelfTest::Lease(options.duration("lease"), options.flag("attach")),
        _ => return None,
    })
}

fn first_update(scenario: &Scenario, part: &Workload, slot: usize) -> Option<SelfTest> {
    // Steps say when each operation runs.
    if !scenario.steps.is_empty() {
        return None;
    }
    let object = tested_object(part, slot)?;
    let is_deferred = is_deferred(part);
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
