//! Generated sequences of operations, on the disk and on ext4, XFS and btrfs.
//!
//! `DURESS_SEQUENCES` sets the seeds, as in `0..20000`. A sequence with an unlisted difference is shrunk and printed.

mod differences;
mod manual;
mod real;
mod reference;
mod run;
mod sequence;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_disk::{Model, PowerCut};

pub(crate) use self::manual::the_manual_describes_both_models_and_ext4_as_root;
use self::real::{BTRFS, EXT4, RealFileSystem, XFS};
use self::reference::State;
use self::run::{Interpreter, Outcome};
use self::sequence::{Step, generate};

/// A test ends after this many failures.
const MAX_FAILURES: usize = 20;
/// Long enough for writeback in the background to end.
const PAUSE: Duration = Duration::from_millis(3);
/// Sequences with rare situations, such as a hole that reaches past the end of a file on a full disk.
const RARE_SEEDS: [u64; 8] = [6106, 6233, 10379, 10893, 11034, 17276, 19069, 19473];

fn seeds() -> Range<u64> {
    let range = std::env::var("DURESS_SEQUENCES").unwrap_or("0..200".into());
    let (first, end) = range.split_once("..").expect("DURESS_SEQUENCES is a range such as 0..20000");
    first.parse().unwrap()..end.parse().unwrap()
}

/// Shrinks a sequence that fails a check, and prints it.
fn report<T>(seed: u64, mut problem: String, mut check: impl FnMut(&[Step]) -> Result<T, String>) {
    let mut steps = generate(Seed(seed));
    for at in (0..steps.len()).rev() {
        let fewer = [&steps[..at], &steps[at + 1..]].concat();
        if let Err(smaller) = check(&fewer) {
            (steps, problem) = (fewer, smaller);
        }
    }
    println!("seed {seed}: {steps:?}\n  {problem}");
}

impl Outcome {
    fn survivors(&self) -> Result<State, String> {
        self.left.as_deref().map(State::parse).ok_or("the file system does not mount".into())
    }

    /// Checks the rules that hold for every file system, and with `is_journaled` those of one ordered journal.
    fn check(&self, is_journaled: bool) -> Result<(), String> {
        if State::parse(&self.seen) != self.reference.visible() {
            return Err(format!("programs saw {}", self.seen));
        }
        let left = self.survivors()?;
        let journal = if is_journaled { self.reference.check_journal(&left) } else { Ok(()) };
        let checked = self.reference.check_guarantees(&left).and(journal);
        checked.map_err(|problem| format!("{problem}: {:?}", self.left))
    }
}

pub(crate) fn power_losses_keep_synced_data_in_states_that_a_disk_can_leave() {
    let interpreter = Interpreter::compile();
    for seed in seeds() {
        let cut = PowerCut { torn: seed % 3 != 0, reorder: seed % 3 != 1, seed };
        let model = if seed % 2 == 0 { Model::Ext4 } else { Model::Posix };
        let check =
            |steps: &[Step]| interpreter.run_on_disk(steps, model, cut, seed % 5 == 0).check(model == Model::Ext4);
        if let Err(problem) = check(&generate(Seed(seed))) {
            report(seed, problem, check);
            panic!("{model:?} broke a rule with {cut:?}");
        }
    }
}

pub(crate) fn the_disk_matches_real_file_systems_as_root() {
    let interpreter = Interpreter::compile();
    let mut file_systems = [EXT4, XFS, BTRFS].map(|kind| (kind, RealFileSystem::new(interpreter.scratch(), kind)));
    let run = |steps: &[Step], model| interpreter.run_on_disk(steps, model, PowerCut::default(), false);
    let mut counts = BTreeMap::<_, usize>::new();
    let mut failures = 0;
    for seed in seeds().chain(RARE_SEEDS) {
        let steps = generate(Seed(seed));
        let posix = run(&steps, Model::Posix);
        for (kind, real) in &mut file_systems {
            let mut check = |steps: &[Step], posix: &Outcome| {
                let ext4 = (*kind == EXT4).then(|| run(steps, Model::Ext4));
                posix.check(false).and(ext4.as_ref().map_or(Ok(()), |ext4| ext4.check(true)))?;
                let mut compare = |pause| {
                    let theirs = real.run(&interpreter, steps, pause);
                    let label = differences::compare(*kind, Model::Posix, posix, &theirs)?;
                    ext4.as_ref().map_or(Ok(label), |ext4| differences::compare(EXT4, Model::Ext4, ext4, &theirs))
                };
                compare(Duration::ZERO).or_else(|_| compare(PAUSE).map(|_| differences::WRITEBACK_IN_FLIGHT))
            };
            match check(&steps, &posix) {
                Ok(label) => *counts.entry((kind.0, label)).or_default() += 1,
                Err(problem) => {
                    print!("{}, ", kind.0);
                    report(seed, problem, |steps| check(steps, &run(steps, Model::Posix)));
                    failures += 1;
                    assert!(failures < MAX_FAILURES, "too many sequences differ");
                }
            }
        }
    }
    counts.iter().for_each(|((kind, label), count)| println!("{kind}: {count} {label}"));
    assert_eq!(failures, 0, "some sequences differ");
    let is_listed = |label| {
        [differences::SAME, differences::SAME_RESULTS].contains(&label)
            || manual::text().contains(&format!("| {label} |"))
    };
    assert_eq!(counts.keys().find(|(_, label)| !is_listed(*label)), None);
}
