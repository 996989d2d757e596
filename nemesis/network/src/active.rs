//! The active rules of a link, and their combination for one frame. The caller supplies the time in nanoseconds.

use std::time::Duration;

use duress_deploy_api::flows::FlowRule;
use duress_deploy_api::links::Rule;

/// An active rule, with flags precomputed for the per-frame path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveRule {
    /// The faults.
    pub rule: Rule,
    /// When the flap period last changed, in monotonic nanoseconds. Other rule changes keep the flap's phase.
    pub(crate) since: u64,
    /// Whether the rule injects any fault.
    pub(crate) is_faulty: bool,
    /// Whether frames may have to be held back or changed.
    pub(crate) needs_queue: bool,
}

/// An active flow rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveFlow {
    /// The faults and their scope.
    pub flow: FlowRule,
    /// When the rule was set, in monotonic nanoseconds.
    pub(crate) since: u64,
}

impl ActiveRule {
    /// Replaces the rule at the time `now`.
    pub fn change(&mut self, rule: Rule, now: u64) {
        if self.rule.flap != rule.flap {
            self.since = now;
        }
        let without_drops = Rule { drop: false, loss: 0, black_hole: None, flap: None, ..rule };
        *self =
            ActiveRule { rule, since: self.since, is_faulty: !rule.is_open(), needs_queue: !without_drops.is_open() };
    }

    /// The time elapsed since the flap period last changed.
    pub fn age(&self, now: u64) -> Duration {
        Duration::from_nanos(now.saturating_sub(self.since))
    }
}

impl ActiveFlow {
    /// Activates `flows` in place of `current`. Unchanged rules keep their start time.
    pub fn replacing(current: &[ActiveFlow], flows: &[FlowRule], now: u64) -> Vec<ActiveFlow> {
        let since = |flow| current.iter().find(|old| old.flow == flow).map_or(now, |old| old.since);
        flows.iter().map(|&flow| ActiveFlow { flow, since: since(flow) }).collect()
    }

    /// Whether a byte limit of `old` is still in `new`, so that connections keep their byte counts.
    pub fn keeps_byte_limit(old: &[ActiveFlow], new: &[ActiveFlow]) -> bool {
        new.iter().any(|active| active.flow.reset_after.is_some() && old.contains(active))
    }
}

/// The faults that apply to one frame.
#[derive(Clone, Copy, Debug)]
pub struct FrameRule {
    /// The combined rule.
    pub active: ActiveRule,
    /// The port whose rate limit applies, or `None` for the link's.
    pub shaper: Option<u16>,
    /// The number of bytes after which a TCP connection is reset.
    pub reset_after: Option<u64>,
}

impl FrameRule {
    /// Whether a connection with these rules for its two directions is to be reset, and the resets can reach both ends.
    pub fn resets_now(directions: [ActiveRule; 2], now: u64) -> bool {
        directions.iter().any(|active| active.rule.reset)
            && directions.iter().all(|active| !active.rule.is_cut_at(active.age(now)))
    }

    /// Combines a link's rule with the flow rules that match a frame.
    pub fn new(link: ActiveRule, flows: &[ActiveFlow], has_port: impl Fn(u16) -> bool) -> FrameRule {
        let mut combined = FrameRule { active: link, shaper: None, reset_after: None };
        for active in flows.iter().filter(|active| active.flow.port.is_none_or(&has_port)) {
            let flow = &active.flow;
            let before = combined.active.rule;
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
