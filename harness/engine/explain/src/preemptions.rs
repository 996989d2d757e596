//! Shows where threads were preempted before a violation, and the operations that completed meanwhile.

use duress_core::history::Time;
use duress_stream::{Detail, ThreadSnapshot, ThreadState};

use crate::selection::Selection;
use crate::witness::Witness;

const MAX_PREEMPTIONS: usize = 2;
/// The limit on the operations that are shown for one preemption.
const MAX_OPERATIONS: usize = 2;

/// Adds the first preemptions during the operations of a witness, or else the last ones before the violation.
pub(crate) fn add(selection: &mut Selection<'_>, witness: Option<&Witness>) {
    let mut preemptions = Vec::new();
    for (position, event) in selection.between(Time(0), selection.end) {
        if let Detail::Thread(ThreadSnapshot { state: ThreadState::Preempted { hold_ns }, stack, .. }) = &event.detail
            && let Some(start) = event.time
        {
            preemptions.push((position, start, Time(start.0.saturating_add(*hold_ns)), stack));
        }
    }
    // Of many preemptions, those in the program's own code are the likelier causes.
    if preemptions.len() > MAX_PREEMPTIONS && preemptions.iter().any(|(.., stack)| !stack.is_empty()) {
        preemptions.retain(|(.., stack)| !stack.is_empty());
    }
    let last = preemptions.len().saturating_sub(MAX_PREEMPTIONS);
    let during = witness.and_then(|witness| preemptions.iter().position(|(_, _, end, _)| *end >= witness.start()));
    for &(position, start, end, stack) in preemptions.iter().skip(during.unwrap_or(last)).take(MAX_PREEMPTIONS) {
        selection.add(position);
        selection.add_stack(position, stack);
        let meanwhile = selection.between(start, end);
        let completions = meanwhile.filter(|(_, event)| matches!(event.detail, Detail::Completion { .. }));
        for (position, _) in completions.take(MAX_OPERATIONS) {
            selection.add(position);
        }
    }
}
