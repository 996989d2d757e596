//! Combines a link's rule with the flow rules that match a frame.

use super::Forwarder;
use crate::active::{ActiveFlow, FrameRule};
use crate::packet::stream::ports;
use crate::quota::Quotas;

impl Forwarder {
    /// Brings the thread's copies of the rules up to date.
    pub(super) fn refresh_rules(&mut self) {
        if !self.shared.refresh(&mut self.rules_seen, &mut self.rules) {
            return;
        }
        let previous = std::mem::replace(&mut self.flows, self.shared.flows().clone());
        for ((old, new), quotas) in previous.iter().zip(&self.flows).zip(&mut self.quotas) {
            if !ActiveFlow::keeps_byte_limit(old, new) {
                *quotas = Quotas::default();
            }
        }
        self.reset_open_connections();
    }

    pub(super) fn rule_for(&self, link_index: usize, frame: &[u8]) -> FrameRule {
        let has_port = |port| ports(frame).is_some_and(|ports| ports.contains(&port));
        FrameRule::new(self.rules[link_index], &self.flows[link_index], has_port)
    }
}
