//! Finds the calls on files between which a finding's fault causes its violation, by moving it one call at a time.
//!
//! Each repeated run is the same as the finding's up to the fault. Its own events tell where the fault has struck.

use std::time::Instant;

use duress_core::history::{Host, kills};
use duress_explain::calls_before_fault;
use duress_fault::{ProgramEvent, Trigger};
use duress_hunt::{Anomaly, Purpose};
use duress_program_sim_api::{MovedTrap, SimulationOptions};
use duress_stream::{FaultWindow, FileCall, WindowEdge};

use super::clock::ScheduleClock;
use super::executor::ProgramExecutor;
use super::landmarks::FaultTimes;
use super::pin::schedule;
use super::shrink::ShrunkRun;
use crate::{RunDir, RunResults, check, event_stream, files};

/// The limit on the moves in each direction.
const MAX_MOVES: u32 = 3;

/// The place at which a fault has struck a host.
struct Place {
    /// The number of calls on files that the host had completed.
    calls: u64,
    last_call: FileCall,
}

/// Repeats a finding's run with its fault at other places.
struct Search<'a> {
    executor: &'a ProgramExecutor<'a>,
    shrunk: &'a ShrunkRun,
    anomaly: &'a Anomaly,
    fault: u64,
    host: Host,
    deadline: Instant,
}

impl ProgramExecutor<'_> {
    /// Stores the window in the `directory` of a finding's run, if its last kill waits for a call on a file. The repeated
    /// runs get the time that shrinking has left.
    pub(super) fn measure_window(&self, shrunk: &ShrunkRun, anomaly: &Anomaly, directory: &RunDir) -> Option<()> {
        let mut aimed = Vec::new();
        for timed in schedule(&shrunk.scenario) {
            let event = timed.when.as_ref().map(Trigger::event);
            if matches!(event, Some(Trigger::Program { event: ProgramEvent::Disk { .. }, .. })) && timed.at.is_zero() {
                aimed.push(timed.number);
            }
        }
        if aimed.is_empty() {
            return None;
        }
        let checked = check::recorded(directory).ok()??;
        let clock = ScheduleClock::new(checked.events(), shrunk.scenario.rounds());
        let run = checked.view()?;
        let times = FaultTimes::new(checked.events(), &clock);
        let kills = run.faults.iter().filter(|fault| aimed.contains(&fault.fault) && kills(&fault.kind));
        let fault = kills.filter(|fault| times.hits.contains(&fault.fault)).max_by_key(|fault| fault.start)?;
        let search = Search {
            executor: self,
            shrunk,
            anomaly,
            fault: fault.fault,
            host: times.trigger_nodes.get(&fault.fault)?.clone(),
            deadline: Instant::now().checked_add(self.request.options.shrink.saturating_sub(shrunk.elapsed))?,
        };
        let original = search.place_in(directory, &checked)?;
        let end = search.end(&original);
        let start = search.start(original);
        if start == WindowEdge::Beyond(0) && end == WindowEdge::Beyond(0) {
            return None;
        }
        let window = FaultWindow { fault: fault.kind.as_str().into(), start, end };
        files::write_json(&directory.path().join(event_stream::WINDOW_FILE), &window).ok()
    }
}

impl Search<'_> {
    fn start(&self, mut failing: Place) -> WindowEdge {
        for moves in 0..MAX_MOVES {
            match self.strike_after(failing.calls - 1) {
                Some((place, true)) => failing = place,
                Some((_, false)) => return WindowEdge::At(failing.last_call),
                None => return WindowEdge::Beyond(moves),
            }
        }
        WindowEdge::Beyond(MAX_MOVES)
    }

    fn end(&self, failing: &Place) -> WindowEdge {
        for moves in 0..MAX_MOVES {
            match self.strike_after(failing.calls + u64::from(moves) + 1) {
                Some((_, true)) => {}
                Some((place, false)) => return WindowEdge::At(place.last_call),
                None => return WindowEdge::Beyond(moves),
            }
        }
        WindowEdge::Beyond(MAX_MOVES)
    }

    fn place_in(&self, directory: &RunDir, checked: &RunResults) -> Option<Place> {
        let stream = event_stream::recorded(directory)?;
        let run = checked.view()?;
        let fault = run.faults.iter().find(|fault| fault.fault == self.fault)?;
        let (calls, last_call) = calls_before_fault(&stream, fault, &self.host)?;
        Some(Place { calls, last_call: last_call.clone() })
    }

    /// Runs the scenario with the fault after this many calls, and returns whether it shows the anomaly. `None` if the
    /// fault has struck elsewhere, or the run has neither this anomaly nor a valid verdict.
    fn strike_after(&self, calls: u64) -> Option<(Place, bool)> {
        let runner = &self.executor.opened().1;
        let scenario = &self.shrunk.scenario;
        let deadline = self.deadline;
        let is_overdue = move || Instant::now() >= deadline;
        if is_overdue() || runner.batch.is_stopped() {
            return None;
        }
        let moved_trap = Some(MovedTrap { fault: self.fault, host: self.host.to_string(), after_calls: calls });
        let options = SimulationOptions { events: true, moved_trap, ..SimulationOptions::default() };
        let run = runner.batch.launch(scenario, RunDir::HUNT_RUNS, Some(&options), &is_overdue);
        let directory = run.directory.clone()?;
        let place = run.outcome.as_ref().ok().and_then(|checked| self.place_in(&directory, checked));
        let outcome = runner.outcome(scenario, run, Purpose::Confirm);
        // The scenario alone does not repeat this run, so nothing may refer to it.
        directory.discard();
        let place = place.filter(|place| place.calls == calls)?;
        let outcome = outcome?;
        if outcome.showing(self.anomaly).is_some() {
            return Some((place, true));
        }
        (outcome.failed.is_empty() && outcome.undecided.is_none()).then_some((place, false))
    }
}
