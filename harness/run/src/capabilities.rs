//! What a schedule needs of a back end, and the refusal of what it lacks.

use std::collections::BTreeSet;

use duress_deploy_api::{Backend, Family, Lacking, Places};
use duress_fault::{Effect, Fault, HostHarm, Kind, LinkHarm, Selector, Timed};
use thiserror::Error;

use crate::clock_skew;

/// A schedule needs what a back end lacks. Nothing is left out of it in silence, so nothing begins.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("this scenario's faults of {} ({}) need {}: {}", .lacking.family, .kinds.join(", "), .lacking.needs, .lacking.why)]
pub struct Refusal {
    /// Who lacks it.
    pub backend: &'static str,
    /// The kinds of the schedule's faults that need it, as a scenario names them, in their order.
    pub kinds: Vec<&'static str>,
    /// What it lacks, and what to do about it.
    pub lacking: Lacking,
}

/// Whether a back end has all that a schedule needs where nodes are wanted; `heal_first` is whether some
/// nodes are to be healed before others, which takes links that can be cut.
///
/// # Errors
/// The first family of faults that is needed and lacking.
pub fn check(backend: &dyn Backend, places: &Places, schedule: &[Timed], heal_first: bool) -> Result<(), Refusal> {
    for family in Family::ALL {
        let faults = schedule.iter().map(|timed| &timed.fault);
        let needing = faults.filter(|fault| families(fault).contains(&family));
        let mut kinds: BTreeSet<&'static str> = needing.map(|fault| fault.kind().name()).collect();
        if heal_first && family == Family::Links {
            kinds.insert("healing a quorum first");
        }
        if kinds.is_empty() {
            continue;
        }
        if let Some(lacking) = backend.lacks(family, places) {
            return Err(Refusal { backend: backend.name(), kinds: kinds.into_iter().collect(), lacking });
        }
    }
    for fault in schedule.iter().map(|timed| &timed.fault) {
        if let Fault::Hosts { harm: HostHarm::Clock { clocks, change }, .. } = fault
            && let Some(lacking) = backend.lacks_for_clocks(&clock_skew::alone(*clocks, *change), places)
        {
            return Err(Refusal { backend: backend.name(), kinds: vec![fault.kind().name()], lacking });
        }
    }
    Ok(())
}

/// What it takes to do faults of a kind.
pub fn families_of(kind: Kind) -> &'static [Family] {
    let effect = kind.typical().into_iter().next();
    match effect {
        Some(Effect::Hosts(harm)) => families(&Fault::Hosts { who: Selector::All, harm }),
        Some(Effect::Links(harm)) => of_links(&harm),
        None => &[Family::Links],
    }
}

/// What shows that faults of a family are in force.
pub fn shown_by(family: Family) -> &'static str {
    match family {
        Family::Links | Family::Frames => "datagrams over every link, and what became of each frame",
        Family::Processes => "the processes as the kernel has them",
        Family::Clocks => "the clocks as the process is told them, and that it asks for them",
        Family::Disks => "calls on the disk itself, and how programs' calls ended",
    }
}

/// What it takes to do a fault. That processes end and are started again is no family: whoever can't do
/// that can't run anything.
fn families(fault: &Fault) -> &'static [Family] {
    match fault {
        Fault::Links { harm, .. } => of_links(harm),
        Fault::Hosts { harm, .. } if harm.needs_disk() => &[Family::Disks],
        Fault::Hosts { harm, .. } => match harm {
            HostHarm::Kill | HostHarm::Shutdown | HostHarm::CrashLoop { .. } => &[],
            HostHarm::NewAddress => &[Family::Frames],
            HostHarm::Clock { .. } => &[Family::Clocks],
            HostHarm::Suspend => &[Family::Processes, Family::Clocks],
            _ => &[Family::Processes],
        },
    }
}

/// Any packet filter cuts links and loses some of what is sent. The rest takes whoever carries the frames.
fn of_links(harm: &LinkHarm) -> &'static [Family] {
    match harm {
        LinkHarm::Cut | LinkHarm::Loss(_) => &[Family::Links],
        _ => &[Family::Frames],
    }
}

/// Whether a fault is done to disks.
pub(crate) fn needs_disk(fault: &Fault) -> bool {
    families(fault).contains(&Family::Disks)
}
