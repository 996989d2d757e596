//! The instructions at which a hunt can preempt threads, and the choice among them.
//!
//! As in DataCollider (Erickson et al., OSDI 2010), the choice is among the static instructions, so a rare one gets as many
//! tries as a frequent one.

use std::collections::BTreeMap;
use std::sync::Arc;

use duress_core::seed::Seed;
use duress_fault::TimedFault;
use duress_program_sim_api::SharedInstruction;

/// The share of the choices that go to the program's own code, if it has any. A runtime has many more instructions than a
/// small program, and far fewer of its bugs.
const OWN_SHARE: f64 = 0.8;

pub(super) struct Candidate {
    pub(super) instruction: SharedInstruction,
    /// The faults of the run that first reached it, which the instruction may need. Empty for the first profile.
    pub(super) reached_with: Arc<[TimedFault]>,
    /// The number of faults that it has had.
    tries: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    is_own: bool,
    synchronizes: bool,
}

/// The instructions that the profiles of a hunt have found.
#[derive(Default)]
pub(super) struct Candidates(BTreeMap<Class, BTreeMap<String, Candidate>>);

impl Candidates {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of the program's own instructions, or of all if it runs in an interpreter.
    pub(super) fn own_count(&self) -> usize {
        let has_own = self.0.keys().any(|class| class.is_own);
        self.0.iter().filter(|(class, _)| class.is_own == has_own).map(|(_, candidates)| candidates.len()).sum()
    }

    /// Adds the profile of a run that had these faults.
    pub(super) fn add(&mut self, instructions: Vec<SharedInstruction>, faults: &[TimedFault]) {
        let reached_with: Arc<[TimedFault]> = if self.is_empty() { Arc::default() } else { faults.into() };
        for instruction in instructions {
            let class = Class { is_own: instruction.is_own, synchronizes: instruction.synchronizes };
            self.0.entry(class).or_default().entry(instruction.code.clone()).or_insert(Candidate {
                instruction,
                reached_with: reached_with.clone(),
                tries: 0,
            });
        }
        let counts: Vec<_> = self.0.iter().map(|(class, candidates)| (class, candidates.len())).collect();
        tracing::debug!(?counts, "added a profile");
    }

    /// One of the least tried instructions of a random class.
    pub(super) fn choose(&mut self, choices: Seed) -> Option<&Candidate> {
        let wants_own = choices.derive("own").decide(&[0]).chance(OWN_SHARE);
        let mut classes: Vec<Class> = self.0.keys().copied().collect();
        if classes.iter().any(|class| class.is_own == wants_own) {
            classes.retain(|class| class.is_own == wants_own);
        }
        let class = self.0.get_mut(choices.derive("class").decide(&[0]).pick(&classes)?)?;
        let fewest = class.values().map(|candidate| candidate.tries).min()?;
        let mut least_tried: Vec<&mut Candidate> = class.values_mut().filter(|one| one.tries == fewest).collect();
        let index = choices.derive("instruction").decide(&[0]).below(least_tried.len() as u64);
        let chosen = least_tried.swap_remove(index as usize);
        chosen.tries += 1;
        Some(chosen)
    }
}
