//! The additional evidence for faults that affect only some ports or connections of a link.

use std::sync::Arc;

use duress_core::history::Stage;
use duress_deploy_api::flows::Flows;
use duress_fault::{Effect, LinkFault, ResolvedFault};

use super::{LinkFaultState, connectable};
use crate::RunError;
use crate::nemesis::{FaultFindings, FaultState, InjectedFault, Nemesis};

pub(super) fn is_reset(resolved: &ResolvedFault) -> bool {
    matches!(resolved.effect, Effect::Links(LinkFault::Reset | LinkFault::ResetAfter { .. }))
}

impl Nemesis {
    pub(in crate::nemesis) fn flows(&self) -> Result<&dyn Flows, RunError> {
        let unsupported =
            || RunError::Harness("this backend does not support faults on single ports or connections".into());
        self.links()?.flows().ok_or_else(unsupported)
    }

    /// Verifies that a fault of one port spares the others.
    pub(super) async fn verify_other_ports(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &LinkFaultState,
        findings: &mut FaultFindings,
    ) -> Result<(), RunError> {
        let probed = self.probe(state, None).await?;
        let mut problems = probed.problems;
        match resolved.effect {
            Effect::Links(LinkFault::Cut) => {}
            _ if is_reset(resolved) => problems.extend(self.connection_problems(resolved, state).await?),
            _ => problems.extend(self.unclean_links(resolved, state, None).await?),
        }
        findings.problems.extend(problems.iter().map(|problem| format!("on other ports, {problem}")));
        findings.metrics.insert("other_ports_open".into(), probed.arrived as f64);
        findings.confirmed.push(format!("{} links open on other ports", probed.arrived));
        Ok(())
    }

    /// Lists a fault's links that should carry a new connection and do not.
    pub(super) async fn connection_problems(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &LinkFaultState,
    ) -> Result<Vec<String>, RunError> {
        let made = self.connect(connectable(resolved, state)).await?.into_iter();
        Ok(made.filter_map(|made| made.and_then(|made| made.carry().map_err(|e| e.to_string())).err()).collect())
    }

    /// Verifies that a reset has met a connection of the target by its end. No probe opens one that it could meet.
    pub(super) async fn measure_reset(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &FaultState,
        stage: Stage,
    ) -> Result<FaultFindings, RunError> {
        let resolved = &active.resolved;
        let mut findings =
            FaultFindings { problems: self.rule_problems(resolved, &state.links).await?, ..FaultFindings::default() };
        findings.metrics.insert("links".into(), resolved.links.len() as f64);
        if stage == Stage::Start {
            findings.confirmed.push(format!("{} links have the rule", resolved.links.len()));
            if resolved.port.is_some() {
                self.verify_other_ports(resolved, &state.links, &mut findings).await?;
            }
            return Ok(findings);
        }
        let resets = self.affected_frames(resolved).await?.saturating_sub(active.affected_before);
        findings.metrics.extend(["connections_reset", "frames_affected"].map(|name| (name.into(), resets as f64)));
        findings.problems.extend(self.connection_problems(resolved, &state.links).await?);
        findings
            .confirmed
            .push(format!("the links are restored, {resets} of the target's connections were reset or refused"));
        if resets == 0 {
            findings.record_idle("no connection was reset; check `links` and `port`, or lower `after`".into());
        }
        Ok(findings)
    }
}
