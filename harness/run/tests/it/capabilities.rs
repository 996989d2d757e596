//! A schedule is refused up front, with a typed error, exactly if it needs a fault family that the backend does not
//! support.

use std::ffi::OsString;
use std::time::Duration;

use duress_deploy_api::{Backend, Error, Family, HostSpec, Inside, Lacking, Options, Places, Site};
use duress_fault::{
    ClockChange, Clocks, DiskHarm, Fault, Grudge, HostHarm, LinkHarm, Schedule, Selector, Share, Timed,
};
use duress_run::{Refusal, check};

/// A backend that supports all fault families except these.
struct Without(&'static [Family]);

impl Backend for Without {
    fn name(&self) -> &'static str {
        "lame"
    }

    fn about(&self) -> &'static str {
        "a back end that can do less"
    }

    fn lacks(&self, family: Family, _: &Places) -> Option<Lacking> {
        let why = format!("{family} are out of reach. Use --world local");
        self.0.contains(&family).then(|| Lacking { family, needs: "what this one has not".into(), why })
    }

    fn enter(&self, _: &[OsString]) -> Result<Box<dyn Inside>, Error> {
        unreachable!("a capability check starts nothing")
    }

    fn prepare(&self) -> Result<(), Error> {
        unreachable!("a capability check starts nothing")
    }

    fn interrupted(&self) -> bool {
        unreachable!("a capability check starts nothing")
    }

    fn up(&self, _: &[HostSpec], _: &Options) -> Result<Box<dyn Site>, Error> {
        unreachable!("a capability check starts nothing")
    }
}

fn host(harm: HostHarm) -> Fault {
    Fault::Hosts { who: Selector::One, harm }
}

/// One fault of each family, and a crash.
fn schedule() -> Schedule {
    let faults = [
        Fault::crash(Selector::One),
        Fault::links(Grudge::IsolateOne, LinkHarm::Cut),
        Fault::links(Grudge::IsolateOne, LinkHarm::Loss(Share::percent(5))),
        Fault::links(Grudge::IsolateOne, LinkHarm::Reset),
        host(HostHarm::Clock { clocks: Clocks::Wall, change: ClockChange::Jump(1) }),
        host(HostHarm::Stop),
        host(HostHarm::Disk(DiskHarm::Full)),
        host(HostHarm::power_loss(false)),
    ];
    let timed = |(number, fault)| Timed::new(number as u64, Duration::ZERO, Duration::from_secs(1), fault);
    Schedule::new(faults.into_iter().enumerate().map(timed).collect())
}

fn refused(lacking: &'static [Family], schedule: &Schedule, heal_first: bool) -> Refusal {
    check(&Without(lacking), &Places::default(), schedule.faults(), heal_first).expect_err("the family is unsupported")
}

#[test]
fn what_is_lacking_is_refused_with_the_kinds_that_need_it() {
    for (family, kinds) in [
        (&[Family::Links], vec!["loss", "partition"]),
        (&[Family::Frames], vec!["reset"]),
        (&[Family::Clocks], vec!["clock-jump"]),
        (&[Family::Processes], vec!["pause"]),
        (&[Family::Disks], vec!["full-disk", "power-loss"]),
    ] {
        let refusal = refused(family, &schedule(), false);
        assert_eq!((refusal.backend, refusal.lacking.family), ("lame", family[0]));
        assert_eq!(refusal.kinds, kinds);
        let said = refusal.to_string();
        let words = [family[0].to_string(), kinds.join(", "), "what this one has not".into(), "--world local".into()];
        assert!(words.iter().all(|word| said.contains(word)), "{said}");
    }
}

#[test]
fn healing_a_quorum_first_needs_links_that_can_be_cut() {
    let nothing = Schedule::default();
    assert_eq!(refused(&[Family::Links], &nothing, true).kinds, ["healing a quorum first"]);
    assert_eq!(check(&Without(&[Family::Links]), &Places::default(), &[], false), Ok(()));
}

#[test]
fn what_is_not_needed_may_be_lacking() {
    let crash = Schedule::new(schedule().faults().iter().take(1).cloned().collect());
    assert_eq!(check(&Without(&Family::ALL), &Places::default(), crash.faults(), false), Ok(()));
    assert_eq!(check(&Without(&[]), &Places::default(), schedule().faults(), true), Ok(()));
}
