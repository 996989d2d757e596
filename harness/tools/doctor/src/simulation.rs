//! The checks of `duress doctor --backend sim`: whether a scenario can be simulated, and whether its runs repeat.

use duress_deploy_api::Placement;
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, Failure, RunDir, SIM, assemble, program_sim, real};
use duress_scenario::Scenario;

use crate::check::{Check, Diagnosis};

const SIMULATION: &str = "--backend sim";
const REPLAY: &str = "exact replay";

/// Whether this machine can simulate programs.
pub(crate) fn host(engine: &Engine) -> Result<Check, Failure> {
    let result = match real::backend(engine, SIM)?.check(&[], &Placement::default()) {
        Ok(()) => Ok("available; name a scenario to test its programs".into()),
        Err(error) => Err(Diagnosis::new(error, "")),
    };
    Ok(Check::required("program simulator", SIMULATION, result))
}

/// Simulates a scenario of state machines twice.
pub(crate) fn machines(engine: &Engine, scenario: &Scenario) -> Result<Check, Failure> {
    assemble::require_simulatable(engine, scenario)?;
    let case =
        trace::case(engine, scenario).ok_or_else(|| Failure::Usage("the scenario cannot be simulated".into()))?;
    let result = match [(); 2].map(|()| simulator(engine).simulate(&case).trace_hash) {
        [one, other] if one == other => Ok(format!("two runs have the trace hash {one:016x}")),
        _ => Err(Diagnosis::new("two runs of one seed differ", "`duress hunt` shows the first difference")),
    };
    Ok(Check::required("determinism", REPLAY, result))
}

/// Whether the simulator could handle everything that the programs did. `None` for a real run.
pub(crate) fn supported(name: &str, run: &RunDir) -> Option<Check> {
    let record = program_sim::record(run)?;
    let result = match &record.aborted {
        None => Ok(program_sim::describe(&record)),
        Some(reason) => Err(Diagnosis::new(
            reason.to_string(),
            format!(
                "Turn that feature of the program off, or use real processes. The logs are in {}",
                run.path().display()
            ),
        )),
    };
    Some(Check::required(name, SIMULATION, result))
}

/// Whether two runs of one seed are identical. If so, the second is deleted.
pub(crate) fn repeats(name: &str, first: &RunDir, second: &RunDir) -> Check {
    let result = match program_sim::compare_stops([first, second]) {
        None => {
            second.discard();
            Ok(format!("a second run has the same trace hash{}", hardware_note()))
        }
        Some(divergence) => Err(Diagnosis::new(
            divergence,
            format!(
                "Hunts still work. `duress explain simulation` lists the inputs that the simulator does not control{}",
                hardware_note()
            ),
        )),
    };
    Check::required(name, REPLAY, result)
}

/// The simulator can hide the CPU's random number generator only by trapping `cpuid`.
fn hardware_note() -> &'static str {
    match std::fs::read_to_string("/proc/cpuinfo").is_ok_and(|text| text.contains(" cpuid_fault")) {
        true => "",
        false => "; this CPU cannot trap `cpuid`, so a program that uses `rdrand` may still vary",
    }
}
