//! Combines a link's rule with the flow rules that match a frame.

use super::Forwarder;
use crate::links::ActiveRule;
use crate::packet::stream::ports;
use crate::quota::Quotas;

/// The faults that apply to one frame.
pub(super) struct FrameRule {
    pub(super) active: ActiveRule,
    /// The port whose rate limit applies, or `None` for the link's.
    pub(super) shaper: Option<u16>,
    pub(super) reset_after: Option<u64>,
}

impl Forwarder {
    /// Brings the thread's copies of the rules up to date.
    pub(super) fn refresh_rules(&mut self) {
        if !self.shared.refresh(&mut self.rules_seen, &mut self.rules) {
            return;
        }
        let previous = std::mem::replace(&mut self.flows, self.shared.flows().clone());
        for ((old, new), quotas) in previous.iter().zip(&self.flows).zip(&mut self.quotas) {
            if !new.iter().any(|active| active.flow.reset_after.is_some() && old.contains(active)) {
                *quotas = Quotas::default();
            }
        }
    }

    pub(super) fn rule_for(&self, link_index: usize, frame: &[u8]) -> FrameRule {
        let mut combined = FrameRule { active: self.rules[link_index], shaper: None, reset_after: None };
        for active in &self.flows[link_index] {
            let (flow, before) = (&active.flow, combined.active.rule);
            if flow.port.is_some_and(|port| !ports(frame).is_some_and(|ports| ports.contains(&port))) {
                continue;
            }
            combined.active.change(before.combine(flow.rule), active.since);
            if combined.active.rule.rate != before.rate {
                combined.shaper = flow.port;
            }
            combined.reset_after = combined.reset_after.into_iter().chain(flow.reset_after).min();
        }
        combined.active.is_faulty |= combined.reset_after.is_some();
        combined
    }
}
