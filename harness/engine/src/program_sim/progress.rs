//! The progress of a simulation that is running.

use std::path::Path;

use duress_core::history::Time;
use duress_program_sim_api::{PROGRESS_FILE, SimulationProgress};

use crate::files;

/// The subdirectory of a run that holds its repetition.
pub(crate) const ISOLATED: &str = "isolated";

/// Describes the simulation in a run directory. `None` before its first update, and after its end.
pub fn progress(directory: &Path) -> Option<String> {
    let describe = |(directory, note): (&Path, &str)| {
        let SimulationProgress { virtual_ns, stops, busiest } = files::read_json(&directory.join(PROGRESS_FILE))?;
        let busiest = busiest.map(|host| format!(", {host} is the busiest host")).unwrap_or_default();
        Some(format!("{:.1} s simulated{note}, {stops} system calls{busiest}", Time(virtual_ns).seconds()))
    };
    [(directory, ""), (&directory.join(ISOLATED), " again in isolation")].into_iter().find_map(describe)
}
