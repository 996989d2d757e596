//! Refuses a run that the backend cannot execute, before anything is deployed.

use duress_core::seed::Seed;
use duress_deploy_api::{Backend, FaultFamily, HostSpec};
use duress_fault::{AdminFault, Fault, Kind};
use duress_scenario::Scenario;

use super::external_target::ExternalTarget;
use super::plan;
use crate::{Engine, Failure, SIM, assemble};

/// The backend that `--backend` names.
pub fn backend(engine: &Engine, backend: &str) -> Result<&'static dyn Backend, Failure> {
    engine.backend(backend).ok_or_else(|| {
        Failure::Usage(format!("{backend} is not a backend for real processes; see `duress list backends`"))
    })
}

/// The maximum size of a real cluster. All pairs of hosts are probed at start-up, and at about forty hosts probes get
/// lost.
const MAX_NODES: u16 = 32;

/// Refuses a scenario whose faults the backend or the target does not support. Faults are never silently skipped.
pub fn check(engine: &Engine, backend: &dyn Backend, scenario: &Scenario) -> Result<(), Failure> {
    let nodes = scenario.target.nodes();
    if nodes > MAX_NODES {
        let scope = match engine.target_of(scenario)?.machines() {
            Some(_) => "real clusters; use `--backend sim` or `duress hunt`",
            None => "clusters of programs",
        };
        return Err(Failure::Usage(format!("{nodes} nodes exceed the limit of {MAX_NODES} for {scope}")));
    }
    if duress_hunt::value_padding(&scenario.target) > 0 {
        return Err(Failure::Usage("only simulated clients obey target.value_padding; use `--backend sim`".into()));
    }
    let kinds = scenario.fault_kinds();
    assemble::require_supported(engine, scenario, &kinds)?;
    if backend.name() == SIM && kinds.contains(&Kind::Descriptors) {
        let message = "cannot inject descriptors: the simulator does not model that limit for programs; remove it from \
                       `faults`, or use real processes";
        return Err(Failure::Usage(message.into()));
    }
    let Some(seed) = scenario.seed else { return Ok(()) };
    let heal_first = scenario.heal_first().is_some();
    let schedule = scenario.schedule(Seed(seed));
    let impossible = schedule.faults().iter().find_map(|timed| match timed.fault.kind() {
        kind @ Kind::NewAddress => Some((kind, "receive their peers' addresses only at startup")),
        kind @ (Kind::Byzantine | Kind::Adversary) => Some((kind, "exchange messages that Duress cannot decode")),
        _ => None,
    });
    if let (Some((kind, reason)), Some(_)) = (impossible, engine.target_of(scenario)?.programs()) {
        return Err(Failure::Usage(format!(
            "cannot inject {kind}: external programs {reason}; remove it from `faults`"
        )));
    }
    let placement = plan::placement(engine, scenario)?;
    if let Some(programs) = engine.target_of(scenario)?.programs() {
        for timed in schedule.faults() {
            if let Fault::Admin { effect: AdminFault::Run(command), .. } = &timed.fault {
                let checked = ExternalTarget::new(scenario, programs)
                    .check_inline(command.iter().map(ToString::to_string).collect());
                checked.map_err(|why| Failure::Usage(format!("`run.command` of fault {}: {why}", timed.number)))?;
            }
        }
        programs
            .warnings(scenario.target.options())
            .iter()
            .for_each(|warning| engine.warn(&format!("warning: {warning}")));
    }
    let clients = scenario.client_names().into_iter().map(HostSpec::new);
    let hosts: Vec<HostSpec> = scenario.node_names().into_iter().map(HostSpec::node).chain(clients).collect();
    backend.check(&hosts, &placement).map_err(|e| Failure::Infrastructure(e.to_string()))?;
    duress_real_run::check(backend, &placement, schedule.faults(), heal_first)
        .map_err(|refusal| Failure::Infrastructure(refusal.to_string()))
}

/// Refuses packet capture on a backend that does not see the frames.
pub fn check_capture(backend: &dyn Backend, scenario: &Scenario) -> Result<(), Failure> {
    match backend.lacks(FaultFamily::Frames, &scenario.hosts) {
        Some(missing) => Err(Failure::Infrastructure(format!("--pcap needs {}: {}", missing.needs, missing.why))),
        None => Ok(()),
    }
}
