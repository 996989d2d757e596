//! Summarizes a node's step for the hook of an [`Execution`](crate::Execution).

use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Observation};

use crate::Digest;
use crate::activity::{Cause, NodeStep};
use crate::erased::Effect;
use crate::state::ActiveRun;

impl ActiveRun<'_> {
    /// Records a step whose effects have not been performed yet.
    pub(crate) fn record_step(&mut self, NodeId(node): NodeId, cause: Cause, effects: &[Effect]) {
        let node = usize::from(node);
        let has_input = matches!(cause, Cause::Message { .. } | Cause::Timer | Cause::Request);
        let mut step = NodeStep {
            node,
            cause,
            input_type: if has_input { self.s.digest.value_type() } else { 0 },
            status: self.status(node),
            sent: 0,
            appended: false,
            rewrote: false,
            unsynced: self.s.nodes[node].disk.has_unsynced_writes(),
            response_type: None,
            marks: Vec::new(),
        };
        for effect in effects {
            match effect {
                Effect::Send { message, .. } => {
                    step.sent += 1;
                    self.s.activity.stamp(message, self.s.now);
                }
                Effect::Append { .. } => step.appended = true,
                Effect::Rewrite { .. } => step.rewrote = true,
                Effect::Respond { response, .. } => {
                    let mut digest = Digest::default();
                    digest.begin_value();
                    if self.machines.disposition(response, &mut digest) == Disposition::Ok {
                        step.response_type = Some(digest.value_type());
                    }
                }
                Effect::Observe(Observation::Fact { what, value }) => {
                    let reached = duress_core::history::marks::parse(what, value).filter(|(_, reached)| *reached);
                    step.marks.extend(reached.map(|(name, _)| name.into()));
                }
                _ => {}
            }
        }
        step.unsynced |= step.appended || step.rewrote;
        self.s.activity.steps.push(step);
    }
}
