//! Checks that a backend supports every fault in a schedule.

use std::collections::BTreeSet;

use duress_deploy_api::{Backend, Family, Lacking, Places};
use duress_fault::{Effect, Fault, HostHarm, Kind, LinkHarm, Selector, Timed};
use thiserror::Error;

use crate::clock_skew;

/// The schedule needs a capability that the backend does not have. Faults are never skipped silently, so the run does
/// not start.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("this scenario's faults of {} ({}) need {}: {}", .lacking.family, .kinds.join(", "), .lacking.needs, .lacking.why)]
pub struct Refusal {
    /// The name of the backend.
    pub backend: &'static str,
    /// The affected fault kinds, by their scenario names, sorted.
    pub kinds: Vec<&'static str>,
    /// The missing capability and the remedy.
    pub lacking: Lacking,
}

/// Checks that a backend supports a schedule with the given node placement. `heal_first` means that some nodes are
/// healed before others, which requires link faults.
///
/// # Errors
/// The first required fault family that is unsupported.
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

/// The fault families that a backend must support to inject this kind.
pub fn families_of(kind: Kind) -> &'static [Family] {
    let effect = kind.typical().into_iter().next();
    match effect {
        Some(Effect::Hosts(harm)) => families(&Fault::Hosts { who: Selector::All, harm }),
        Some(Effect::Links(harm)) => of_links(&harm),
        None => &[Family::Links],
    }
}

/// Describes the evidence that verifies faults of a family.
pub fn shown_by(family: Family) -> &'static str {
    match family {
        Family::Links | Family::Frames => "datagrams over every link, and what became of each frame",
        Family::Processes => "the processes as the kernel has them",
        Family::Clocks => "the clocks as the process is told them, and that it asks for them",
        Family::Disks => "calls on the disk itself, and how programs' calls ended",
    }
}

/// The families that a fault requires. Killing and restarting processes is not a family, because every backend supports
/// it.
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

/// Any packet filter can cut links and drop packets. Other link faults require the fabric.
fn of_links(harm: &LinkHarm) -> &'static [Family] {
    match harm {
        LinkHarm::Cut | LinkHarm::Loss(_) => &[Family::Links],
        _ => &[Family::Frames],
    }
}

/// Whether a fault acts on disks.
pub(crate) fn needs_disk(fault: &Fault) -> bool {
    families(fault).contains(&Family::Disks)
}
