//! Finds the events that have taken the place of a trigger's event in a later build.

use std::collections::BTreeSet;
use std::mem::discriminant;

use duress_fault::{ProgramEvent, TimedFault, Trigger};
use duress_hunt::aiming::{EventClass, opening};

use super::events::{RunEvents, class_hash, without_site};

/// The other triggers for a fault whose own has not fired.
#[derive(Default)]
pub(super) struct Replacements {
    pub(super) triggers: Vec<Trigger>,
    /// Whether they stand for the event. Otherwise the program may still have it, and only reach it later.
    pub(super) are_conclusive: bool,
}

/// The replacements in a run that has missed the trigger of `timed`. `recorded` are the hashes of the repro's events.
pub(super) fn find(timed: &TimedFault, events: &RunEvents, recorded: Option<&BTreeSet<u32>>) -> Replacements {
    let Some(when) = &timed.when else { return Replacements::default() };
    let (node, nth) = match when.event() {
        Trigger::Program { node, nth, .. } | Trigger::Logs { node, nth, .. } => (node, *nth),
        _ => return Replacements::default(),
    };
    let Some(opened) = opening(when, &events.faults.spans) else { return Replacements::default() };
    // The events after a timeout may be those of the recovery from this very fault.
    let timed_out = events.faults.spans.get(&timed.number).map(|span| span.start);
    let mut counts = events.count(node.as_ref(), when.window().map(|_| opened), timed_out);
    counts.retain(|class, _| is_comparable(class, when.event()));

    let sites = events.sites();
    let was_recorded = |class: &EventClass, sites: usize| {
        let start = match class {
            EventClass::Disk(call, files, ..) => &EventClass::Disk(*call, files.clone(), false, None),
            other => other,
        };
        recorded.is_some_and(|hashes| hashes.contains(&class_hash(start, sites)))
    };
    let sites_of = |class: &EventClass| sites.get(&without_site(class)).copied().unwrap_or(1);
    let same: Vec<&EventClass> = counts.keys().filter(|class| is_same_call(class, when.event())).collect();
    let new: Vec<&EventClass> = counts.keys().filter(|class| !was_recorded(class, sites_of(class))).collect();
    let has_lost_site = same.iter().any(|class| was_recorded(class, sites_of(class) + 1));

    let is_code = matches!(when.event(), Trigger::Program { event: ProgramEvent::Function(_), .. });
    let (chosen, are_conclusive): (BTreeSet<&EventClass>, bool) = if is_code {
        (counts.keys().collect(), false)
    } else if !same.is_empty() && !has_lost_site {
        // The calls are all there, so a function was renamed or inlined, or the calls have become fewer.
        (same.into_iter().collect(), recorded.is_some())
    } else {
        let are_conclusive = recorded.is_some() && !new.is_empty();
        (same.into_iter().chain(new).collect(), are_conclusive)
    };
    let mut triggers = Vec::new();
    for class in chosen {
        let Some(event) = class.trigger(node.clone(), nth.min(counts[class].div_ceil(2))) else { continue };
        let mut trigger = when.clone();
        *trigger.event_mut() = event;
        triggers.push(trigger);
    }
    Replacements { triggers, are_conclusive }
}

/// Whether a class is of the kind of event that a trigger waits for. Code has no classes, so calls stand for it.
fn is_comparable(class: &EventClass, trigger: &Trigger) -> bool {
    match (class, trigger) {
        (EventClass::Log(_), Trigger::Logs { .. }) => true,
        (EventClass::Disk(..), Trigger::Program { event: ProgramEvent::Function(_), .. }) => true,
        (_, Trigger::Program { event, .. }) => {
            matches!(class.trigger(None, 1), Some(Trigger::Program { event: own, .. }) if discriminant(&own) == discriminant(event))
        }
        _ => false,
    }
}

/// Whether a class is a trigger's call on its files, from any place in the program.
fn is_same_call(class: &EventClass, trigger: &Trigger) -> bool {
    let Trigger::Program { event: ProgramEvent::Disk { call, files, completed, .. }, .. } = trigger else {
        return false;
    };
    without_site(class) == EventClass::Disk(*call, files.clone(), *completed, None)
}
