//! A schedule is refused up front, with a typed error, exactly if it needs a fault family that the backend does not
//! support.

use std::ffi::OsString;
use std::time::Duration;

use duress_deploy_api::{
    Backend, DeployOptions, Deployment, Error, FaultFamily, HostSpec, Placement, SandboxHandle, UnsupportedFamily,
};
use duress_fault::{
    ClockChange, Clocks, DiskFault, Fault, Grudge, HostFault, LinkFault, Schedule, Selector, Share, TimedFault,
};
use duress_real_run::{UnsupportedFaults, check};

/// A backend that supports all fault families except these.
struct LimitedBackend(&'static [FaultFamily]);

impl Backend for LimitedBackend {
    fn name(&self) -> &'static str {
        "lame"
    }

    fn about(&self) -> &'static str {
        "a backend with limited capabilities"
    }

    fn lacks(&self, family: FaultFamily, _: &Placement) -> Option<UnsupportedFamily> {
        let why = format!("{family} are unsupported. Use --backend local");
        self.0.contains(&family).then(|| UnsupportedFamily { family, needs: "a missing capability".into(), why })
    }

    fn enter(&self, _: &[OsString]) -> Result<Box<dyn SandboxHandle>, Error> {
        unreachable!("a capability check starts nothing")
    }

    fn prepare(&self) -> Result<(), Error> {
        unreachable!("a capability check starts nothing")
    }

    fn interrupted(&self) -> bool {
        unreachable!("a capability check starts nothing")
    }

    fn up(&self, _: &[HostSpec], _: &DeployOptions) -> Result<Box<dyn Deployment>, Error> {
        unreachable!("a capability check starts nothing")
    }
}

fn host(fault: HostFault) -> Fault {
    Fault::Hosts { selector: Selector::One, effect: fault }
}

/// One fault of each family, and a crash.
fn schedule() -> Schedule {
    let faults = [
        Fault::kill(Selector::One),
        Fault::links(Grudge::IsolateOne, LinkFault::Cut),
        Fault::links(Grudge::IsolateOne, LinkFault::Loss(Share::percent(5))),
        Fault::links(Grudge::IsolateOne, LinkFault::Reset),
        host(HostFault::Clock { clocks: Clocks::Wall, change: ClockChange::Jump(1) }),
        host(HostFault::Stop),
        host(HostFault::Disk(DiskFault::Full)),
        host(HostFault::power_loss(false)),
    ];
    let timed = |(number, fault)| TimedFault::new(number as u64, Duration::ZERO, Duration::from_secs(1), fault);
    Schedule::new(faults.into_iter().enumerate().map(timed).collect())
}

fn refused(unsupported: &'static [FaultFamily], schedule: &Schedule, heal_first: bool) -> UnsupportedFaults {
    check(&LimitedBackend(unsupported), &Placement::default(), schedule.faults(), heal_first)
        .expect_err("the family is unsupported")
}

#[test]
fn refusal_lists_kinds_that_need_the_family() {
    for (family, kinds) in [
        (&[FaultFamily::Links], vec!["loss", "partition"]),
        (&[FaultFamily::Frames], vec!["reset"]),
        (&[FaultFamily::Clocks], vec!["clock-jump"]),
        (&[FaultFamily::Processes], vec!["pause"]),
        (&[FaultFamily::Disks], vec!["full-disk", "power-loss"]),
    ] {
        let refusal = refused(family, &schedule(), false);
        assert_eq!((refusal.backend, refusal.unsupported.family), ("lame", family[0]));
        assert_eq!(refusal.kinds, kinds);
        let message = refusal.to_string();
        let expected =
            [family[0].to_string(), kinds.join(", "), "a missing capability".into(), "--backend local".into()];
        assert!(expected.iter().all(|word| message.contains(word)), "{message}");
    }
}

#[test]
fn healing_a_quorum_first_needs_links_that_can_be_cut() {
    let nothing = Schedule::default();
    assert_eq!(refused(&[FaultFamily::Links], &nothing, true).kinds, ["healing a quorum first"]);
    assert_eq!(check(&LimitedBackend(&[FaultFamily::Links]), &Placement::default(), &[], false), Ok(()));
}

#[test]
fn unused_families_may_be_unsupported() {
    let crash = Schedule::new(schedule().faults().iter().take(1).cloned().collect());
    assert_eq!(check(&LimitedBackend(&FaultFamily::ALL), &Placement::default(), crash.faults(), false), Ok(()));
    assert_eq!(check(&LimitedBackend(&[]), &Placement::default(), schedule().faults(), true), Ok(()));
}
