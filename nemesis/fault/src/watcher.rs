//! Matches the events of a cluster against triggers, in the simulator and in real runs alike.

use std::collections::BTreeMap;

use smol_str::SmolStr;

use crate::{FaultTransition, Host, Trigger, TriggerRole};

/// A fault with the unmet remainder of its trigger.
#[derive(Clone, Debug)]
struct PendingTrigger {
    number: u64,
    trigger: Trigger,
}

impl PendingTrigger {
    /// Counts one occurrence. Returns whether the trigger fires.
    fn count_occurrence(&mut self) -> bool {
        match &mut self.trigger {
            Trigger::Becomes { nth: left, .. }
            | Trigger::Logs { nth: left, .. }
            | Trigger::Changes { nth: left, .. } => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            Trigger::Operations(left) => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            Trigger::Faults { .. } | Trigger::Program { .. } | Trigger::Within(_) => false,
        }
    }
}

/// Matches cluster events against the triggers of a schedule. The driver reports events in order and gets back the
/// numbers of the triggered faults. Each trigger fires once.
///
/// Roles reported before [`begin`](Self::begin) set the baseline and fire nothing. Each event takes time linear in the
/// number of waiting faults.
///
/// The watcher has no clock. For a [window](crate::Window), it waits only for the faults from which that counts, and the
/// caller [adds](Self::watch) the event once the window opens. The caller also matches the events of programs.
#[derive(Clone, Debug, Default)]
pub struct TriggerWatcher {
    begun: bool,
    /// Whether triggers may be added later.
    has_windows: bool,
    waiting: Vec<PendingTrigger>,
    /// Each node's last role, and its term if it leads.
    roles: BTreeMap<Host, (Option<TriggerRole>, u64)>,
}

impl TriggerWatcher {
    /// Creates a watcher from pairs of fault number and trigger.
    pub fn new<'a>(triggered: impl IntoIterator<Item = (u64, &'a Trigger)>) -> TriggerWatcher {
        let mut watcher = TriggerWatcher::default();
        for (number, trigger) in triggered {
            watcher.has_windows |= trigger.window().is_some();
            watcher.watch_from_start(number, trigger);
        }
        watcher
    }

    /// Adds the first part of a fault's trigger. For a window, that is the faults from which it counts.
    pub fn watch_from_start(&mut self, number: u64, trigger: &Trigger) {
        if let Some(first) = trigger.window().map_or(Some(trigger), |window| window.since.as_ref()) {
            self.watch(number, first.clone());
        }
    }

    /// Removes all triggers. The roles remain as the baseline of later ones.
    pub fn clear(&mut self) {
        self.waiting.clear();
    }

    /// Adds the trigger of a fault.
    pub fn watch(&mut self, number: u64, trigger: Trigger) {
        self.waiting.push(PendingTrigger { number, trigger });
    }

    /// Removes the trigger of a fault.
    pub fn cancel(&mut self, number: u64) {
        self.waiting.retain(|waiting| waiting.number != number);
    }

    /// Whether no trigger is pending, so that events need not be reported.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && !self.has_windows
    }

    /// Starts the main phase, after which roles and operations count.
    pub fn begin(&mut self) {
        self.begun = true;
    }

    /// The faults whose triggers have not fired.
    pub fn waiting(&self) -> impl Iterator<Item = u64> + '_ {
        self.waiting.iter().map(|waiting| waiting.number)
    }

    /// Reports a node's role. Returns the faults that this fires.
    pub fn role(&mut self, node: &str, role: &str, leads: bool, term: u64) -> Vec<u64> {
        self.becomes(node, TriggerRole::from_report(role, leads), if leads { term } else { 0 })
    }

    /// A node has no process any more. Returns the faults that this fires.
    pub fn down(&mut self, node: &str) -> Vec<u64> {
        self.becomes(node, Some(TriggerRole::Down), 0)
    }

    fn becomes(&mut self, node: &str, now: Option<TriggerRole>, term: u64) -> Vec<u64> {
        if self.is_idle() {
            return Vec::new();
        }
        let before = self.roles.insert(SmolStr::new(node), (now, term));
        if !self.begun || before == Some((now, term)) {
            return Vec::new();
        }
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Becomes { node: wanted, role, .. } => {
                now == Some(*role)
                    && wanted.as_deref().is_none_or(|wanted| wanted == node)
                    && waiting.count_occurrence()
            }
            _ => false,
        })
    }

    /// A fault begins or ends. Returns the faults that this fires.
    pub fn fault(&mut self, number: u64, transition: FaultTransition) -> Vec<u64> {
        self.fire(|waiting| match &mut waiting.trigger {
            Trigger::Faults { numbers, transition: wanted } if *wanted == transition => {
                numbers.remove(&number) && (transition == FaultTransition::Starts || numbers.is_empty())
            }
            _ => false,
        })
    }

    /// An operation has ended. Returns the faults that this fires.
    pub fn operation(&mut self) -> Vec<u64> {
        let begun = self.begun;
        self.fire(|waiting| begun && matches!(waiting.trigger, Trigger::Operations(_)) && waiting.count_occurrence())
    }

    /// Whether a watched trigger waits for a log line.
    pub fn awaits_logs(&self) -> bool {
        self.waiting.iter().any(|waiting| matches!(waiting.trigger, Trigger::Logs { .. }))
    }

    /// A node has logged a line. Returns the faults that this fires.
    pub fn log_line(&mut self, node: &str, line: &str) -> Vec<u64> {
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Logs { node: wanted, pattern, .. } => {
                wanted.as_deref().is_none_or(|wanted| wanted == node)
                    && pattern.is_match(line)
                    && waiting.count_occurrence()
            }
            _ => false,
        })
    }

    /// Whether a watched trigger waits for a change of this value.
    pub fn awaits_change(&self, name: &str) -> bool {
        let awaits =
            |waiting: &PendingTrigger| matches!(&waiting.trigger, Trigger::Changes { value, .. } if value == name);
        self.begun && self.waiting.iter().any(awaits)
    }

    /// An observed value of a node has changed. Returns the faults that this fires.
    pub fn change(&mut self, node: &str, name: &str) -> Vec<u64> {
        let begun = self.begun;
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Changes { node: wanted, value, .. } => {
                begun
                    && value == name
                    && wanted.as_deref().is_none_or(|wanted| wanted == node)
                    && waiting.count_occurrence()
            }
            _ => false,
        })
    }

    fn fire(&mut self, mut fires: impl FnMut(&mut PendingTrigger) -> bool) -> Vec<u64> {
        let mut fired = Vec::new();
        if !self.waiting.is_empty() {
            self.waiting.retain_mut(|waiting| {
                let fires = fires(waiting);
                if fires {
                    fired.push(waiting.number);
                }
                !fires
            });
        }
        fired
    }
}
