//! The faults that a default hunt adds for an application: a target with a start order or DNS, or one that runs jobs.
//!
//! Each is something that the plan's own faults cause in production. A partition loses replies and fails lookups. A killed
//! container returns at a new address. A kill behind a partition closes no connection.

use duress_fault::{Kind, Plan, Selector};
use duress_scenario::{Faults, Scenario};
use duress_standard_workloads::jobs;

use crate::{Engine, Failure};

/// The kinds to add. A plan that restricts its partitions or its kills implies nothing through them.
pub(super) fn kinds(engine: &Engine, scenario: &Scenario) -> Result<Vec<Kind>, Failure> {
    let (Faults::Planned(plan), Some(programs)) = (&scenario.faults, engine.target_of(scenario)?.programs()) else {
        return Ok(Vec::new());
    };
    let options = scenario.target.options();
    let nodes = scenario.node_names();
    let has_dns = programs.dns_ttl(options).is_some();
    let mut prerequisites = (0..nodes.len()).flat_map(|node| programs.prerequisites(options, &nodes, node));
    let runs_jobs =
        scenario.workload.parts().iter().any(|part| jobs::WORKLOADS.iter().any(|own| own.name() == part.kind()));
    if plan.keep_majority || !(has_dns || runs_jobs || prerequisites.any(|other| other.excuses_exits)) {
        return Ok(Vec::new());
    }
    let all_grudges = scenario.target.complete_plan(Plan::default()).grudges;
    let cuts = plan.kinds.contains(&Kind::Partition)
        && plan.port.is_none()
        && all_grudges.iter().all(|grudge| plan.grudges.contains(grudge));
    let kills = plan.kinds.contains(&Kind::Kill) && plan.kill.contains(&Selector::All);
    let implied = [
        (Kind::LostReply, cuts),
        (Kind::Failover, cuts && kills),
        (Kind::NewAddress, kills && has_dns),
        (Kind::DnsFailure, cuts && has_dns),
    ];
    let is_new = |kind: &Kind| !plan.kinds.contains(kind) && !plan.victims(*kind).is_empty();
    Ok(implied.into_iter().filter(|(kind, is_implied)| *is_implied && is_new(kind)).map(|(kind, _)| kind).collect())
}
