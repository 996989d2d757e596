//! Drives one run, and collects its features.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_machine_sim::{Controls, Execution, NodeStep, SimRun};

use super::cluster::Cluster;
use super::corpus::{FeatureMap, Moment};
use super::explorer::Explorer;
use super::features::Feature;

pub(super) struct Watcher {
    pub(super) cluster: Cluster,
    seen: FeatureMap<()>,
    /// The features of the main phase, each with its first moment.
    pub(super) features: Vec<(Feature, Moment)>,
}

/// The point at which a run is paused.
pub(super) struct Pause {
    /// The last step.
    pub(super) step: NodeStep,
    pub(super) moment: Moment,
    /// The time since the start of the run.
    pub(super) simulated: Duration,
}

impl Watcher {
    pub(super) fn new(cluster: Cluster) -> Watcher {
        Watcher { cluster, seen: FeatureMap::with_capacity_and_hasher(512, Default::default()), features: Vec::new() }
    }

    /// Tracks the steps of the last event. Returns the first one to which the explorer reacts.
    #[inline]
    fn observe(&mut self, controls: &Controls<'_, '_>, mut explorer: Option<&mut Explorer<'_>>) -> Option<NodeStep> {
        let mut chosen = None;
        let main_time = controls.main_time();
        for step in controls.steps() {
            let changes = self.cluster.track(step, controls.now(), &mut |feature| {
                if let Some(at) = main_time
                    && self.seen.insert(feature, ()).is_none()
                {
                    self.features.push((feature, Moment { at, events: controls.events() }));
                }
            });
            let Some(now) = main_time else { continue };
            if explorer.as_mut().is_some_and(|explorer| explorer.consider(step, changes, now)) && chosen.is_none() {
                chosen = Some(step.clone());
            }
        }
        chosen
    }

    /// Pauses the run at the first step from this time of the main phase on. Breaks with the run if it ends first.
    pub(super) fn run_until(&mut self, execution: &mut Execution<'_>, time: Duration) -> ControlFlow<SimRun, Pause> {
        let mut pause = None;
        let ended = execution.resume(&mut |controls| {
            self.observe(controls, None);
            let (Some(at), Some(step)) = (controls.main_time().filter(|at| *at >= time), controls.steps().last())
            else {
                return ControlFlow::Continue(());
            };
            let moment = Moment { at, events: controls.events() };
            let simulated = Duration::from_nanos(controls.now());
            pause = Some(Pause { step: step.clone(), moment, simulated });
            ControlFlow::Break(())
        });
        ended.map_or_else(|| ControlFlow::Continue(pause.expect("only the hook pauses the run")), ControlFlow::Break)
    }

    /// Finishes the run under an explorer, which first reacts to `step`.
    pub(super) fn explore(
        &mut self,
        execution: &mut Execution<'_>,
        explorer: &mut Explorer<'_>,
        step: &NodeStep,
    ) -> SimRun {
        execution.control(&mut |controls| explorer.react(controls, step, &self.cluster));
        let run = execution.resume(&mut |controls| {
            if !controls.steps().is_empty()
                && let Some(step) = self.observe(controls, Some(explorer))
            {
                explorer.react(controls, &step, &self.cluster);
            }
            ControlFlow::Continue(())
        });
        run.expect("the hook does not pause")
    }
}
