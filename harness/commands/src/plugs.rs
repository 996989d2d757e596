//! The plugs of this program: what comes with Duress, and what its `main` has listed. Said once, before
//! anything else, and the same in every process that the program starts.

use std::process::ExitCode;
use std::sync::OnceLock;

use duress_adapter::Kit;
use duress_checkers::Judge;
use duress_core::plugin::{Opts, Target};
use duress_deploy_api::Backend;
use duress_scenario::Scenario;
use duress_workloads::Workload;

use crate::exit::Failure;

/// The targets of one crate.
pub type Kits = &'static [&'static dyn Kit];

/// What a program brings, each a list for each crate that has some. Workloads, judges and back ends come
/// besides those of Duress, which come first.
#[derive(Clone, Copy, Default)]
pub struct Plugs<'a> {
    /// Systems under test. What is meant where none is named comes first.
    pub targets: &'a [Kits],
    /// What clients do.
    pub workloads: &'a [&'static [&'static dyn Workload]],
    /// What judges histories.
    pub judges: &'a [&'static [&'static dyn Judge]],
    /// Where clusters can be had.
    pub backends: &'a [&'static [&'static dyn Backend]],
}

impl Plugs<'_> {
    /// What [`main`](crate::main) does, with all of these.
    pub fn main(&self) -> ExitCode {
        set(self);
        crate::run_command()
    }
}

/// All plugs.
struct All {
    kits: Vec<&'static dyn Kit>,
    targets: Vec<&'static dyn Target>,
    workloads: Vec<&'static dyn Workload>,
    /// The same, as the core knows them.
    plain: Vec<&'static dyn duress_core::plugin::Workload>,
    judges: Vec<&'static dyn Judge>,
    /// The same, as the core knows them.
    choices: Vec<duress_core::plugin::Judge>,
    backends: Vec<&'static dyn Backend>,
}

static ALL: OnceLock<All> = OnceLock::new();

fn known() -> &'static All {
    // Nothing is known only to who never listed anything.
    ALL.get_or_init(|| gathered(&unlisted()))
}

#[cfg(not(test))]
fn unlisted() -> Plugs<'static> {
    Plugs::default()
}

/// Tests of this crate list nothing, and have these.
#[cfg(test)]
fn unlisted() -> Plugs<'static> {
    static TARGETS: [Kits; 4] = [duress_kv::KITS, duress_mutex::KITS, duress_election::KITS, duress_commit::KITS];
    Plugs { targets: &TARGETS, ..Plugs::default() }
}

/// Lists them; what was listed first stays.
pub(crate) fn set(plugs: &Plugs<'_>) {
    ALL.get_or_init(|| gathered(plugs));
}

fn gathered(plugs: &Plugs<'_>) -> All {
    fn each<'a, T: ?Sized>(lists: &'a [&'static [&'static T]]) -> impl Iterator<Item = &'static T> + use<'a, T> {
        lists.iter().copied().flatten().copied()
    }
    let kits: Vec<_> = each(plugs.targets).collect();
    let workloads: Vec<_> = duress_workloads::ALL.iter().copied().chain(each(plugs.workloads)).collect();
    let judges: Vec<_> = duress_checkers::all().chain(each(plugs.judges)).collect();
    All {
        targets: kits.iter().map(|kit| kit.target()).collect(),
        kits,
        plain: workloads.iter().map(|workload| *workload as &dyn duress_core::plugin::Workload).collect(),
        workloads,
        choices: judges
            .iter()
            .map(|one| duress_core::plugin::Judge { name: one.name(), options: one.options() })
            .collect(),
        judges,
        backends: [duress_local::BACKEND]
            .into_iter()
            .chain(duress_agent::BACKENDS.iter().copied())
            .chain(each(plugs.backends))
            .collect(),
    }
}

/// Every kit.
pub(crate) fn kits() -> impl Iterator<Item = &'static dyn Kit> {
    known().kits.iter().copied()
}

/// The kit of a target.
pub(crate) fn kit(name: &str) -> Option<&'static dyn Kit> {
    kits().find(|kit| kit.target().name() == name)
}

/// The kit of a scenario's target.
pub(crate) fn of(scenario: &Scenario) -> Result<&'static dyn Kit, Failure> {
    let name = scenario.target.kind();
    kit(name).ok_or_else(|| Failure::Usage(format!("a {name} target can't be run by this program")))
}

/// Every workload.
pub(crate) fn workloads() -> &'static [&'static dyn Workload] {
    &known().workloads
}

/// The workload of a name.
pub(crate) fn workload(name: &str) -> Option<&'static dyn Workload> {
    workloads().iter().copied().find(|workload| workload.name() == name)
}

/// Every judge of histories.
pub(crate) fn judges() -> &'static [&'static dyn Judge] {
    &known().judges
}

/// The judge of a name.
pub(crate) fn judge(name: &str) -> Option<&'static dyn Judge> {
    judges().iter().copied().find(|judge| judge.name() == name)
}

/// The judge of a name with these of its options.
pub(crate) fn chosen(name: &str, options: &Opts) -> Option<Box<dyn Judge>> {
    let judge = judge(name)?;
    Some(judge.with(options).unwrap_or_else(|| Box::new(judge)))
}

/// Every back end; the first is the default.
pub(crate) fn backends() -> &'static [&'static dyn Backend] {
    &known().backends
}

/// Targets, workloads and judges as scenarios know them.
pub(crate) fn all() -> duress_core::plugin::Plugs<'static> {
    let All { targets, plain, choices, .. } = known();
    duress_core::plugin::Plugs { targets, workloads: plain, judges: choices }
}
