//! The totals of a hunt of state machines, in the form that the library has released. The hunt itself keeps
//! [`Totals`](crate::Totals).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{Class, Tally, Verdict};
use duress_machine_sim::{Coverage, SimRun};
use smol_str::SmolStr;

use crate::recipe::Recipe;
use crate::{Case, Divergence, Property, Violation, statistics};

/// All runs that violated the same property.
#[derive(Clone, Debug)]
pub struct ViolationGroup {
    /// The number of runs.
    pub count: u64,
    /// The seed of the earliest run. In a guided search it is the seed of that run's starting point, and does not
    /// determine the run.
    pub seed: u64,
    /// The inputs of that run.
    pub case: Case,
    /// The same inputs relative to the scenario, if a guided search chose them.
    pub recipe: Option<Arc<Recipe>>,
    /// The violation in that run.
    pub violation: Violation,
    /// The run itself. A nondeterministic target may never produce it again.
    pub run: SimRun,
}

/// The aggregated results of a search.
#[derive(Clone, Debug, Default)]
pub struct HuntSummary {
    /// Runs carried out.
    pub runs: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Runs with an unknown verdict. If the scenario as written has no verdict, no run counts as valid.
    pub unknown: u64,
    /// The number of unknown verdicts, by reason.
    pub reasons: BTreeMap<String, u64>,
    /// The seed and panic message of a run in which the simulator itself failed.
    pub harness_failure: Option<(u64, String)>,
    /// Set if two simulations of the first seed had different traces.
    pub nondeterminism: Option<Divergence>,
    /// The violations, by property.
    pub findings: BTreeMap<Property, ViolationGroup>,
    /// The lowest seed with an unknown verdict.
    pub first_unknown: Option<u64>,
    /// The inputs of that run.
    pub first_unknown_case: Option<Box<Case>>,
    /// The situations that the runs covered.
    pub coverage: Coverage,
    /// The number of times that nodes reported each fact.
    pub facts: BTreeMap<SmolStr, u64>,
    /// The number of times that each mark was reached. Marks that were declared or evaluated but never reached have a
    /// zero.
    pub marks: BTreeMap<SmolStr, u64>,
    /// Present if the search was guided. Only some of its runs are independent.
    pub guided: Option<GuidedSummary>,
    /// Operations by outcome: ok, fail, info.
    pub operations: [u64; 3],
    /// Events handled.
    pub events: u64,
    /// Virtual time that passed.
    pub simulated: Duration,
    /// Real time that passed.
    pub elapsed: Duration,
    /// Whether [`HuntProgress::stop`](crate::HuntProgress::stop) ended the search.
    pub interrupted: bool,
    /// Samples of the progress over time.
    pub samples: Vec<ProgressSample>,
}

/// The results that only a guided search has.
#[derive(Clone, Debug, Default)]
pub struct GuidedSummary {
    /// The number of distinct features that the runs reached.
    pub features: usize,
    /// The cases with the rarest features, from which a later search can continue.
    pub corpus: Vec<Arc<Recipe>>,
    /// The numbers of failed and of conclusive runs among those that are independent.
    pub independent: (u64, u64),
}

/// The progress of a hunt at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProgressSample {
    /// The time since the start of the hunt.
    pub after: Duration,
    /// Runs carried out.
    pub runs: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Situations tested.
    pub situations: usize,
    /// Features that a guided search has reached.
    pub features: usize,
}

impl HuntSummary {
    /// The number of valid runs.
    pub fn clean(&self) -> u64 {
        self.runs - self.failed - self.unknown
    }

    /// The failed and the conclusive runs among those that are independent.
    fn sample(&self) -> (u64, u64) {
        self.guided.as_ref().map_or((self.failed, self.failed + self.clean()), |guided| guided.independent)
    }

    /// The share of failing runs, as a sentence.
    pub fn statistics(&self) -> String {
        statistics::describe_search((self.failed, self.failed + self.clean()), self.sample(), self.guided.is_some())
    }

    /// The upper bound of the failure rate at 95 % confidence, from the independent runs.
    pub fn failure_rate_at_most(&self) -> f64 {
        let (failed, runs) = self.sample();
        statistics::upper_bound(failed, runs)
    }

    /// The overall verdict. Liveness violations make it invalid, as safety violations do.
    pub fn verdict(&self) -> Verdict {
        let mut tally = Tally::default();
        tally.count(Verdict::Valid, None, self.clean());
        tally.count(Verdict::Invalid, None, self.failed.max(self.findings.len() as u64));
        tally.count(Verdict::Unknown, None, self.unknown);
        if self.interrupted {
            tally.mark_gap(Class::Inconclusive);
        }
        tally.conclusion().verdict
    }

    /// Merges the results of another hunt of the same scenario.
    pub fn merge(&mut self, mut other: HuntSummary) {
        for sample in &mut other.samples {
            sample.after += self.elapsed;
            sample.runs += self.runs;
            sample.failed += self.failed;
        }
        self.runs += other.runs;
        self.failed += other.failed;
        self.unknown += other.unknown;
        if other.first_unknown.is_some_and(|seed| self.first_unknown.is_none_or(|first| seed < first)) {
            (self.first_unknown, self.first_unknown_case) = (other.first_unknown, other.first_unknown_case);
        }
        for (reason, count) in other.reasons {
            // Reasons contain run-specific numbers, so keep only a sample.
            if self.reasons.len() < MAX_REASONS || self.reasons.contains_key(&reason) {
                *self.reasons.entry(reason).or_default() += count;
            }
        }
        self.nondeterminism = self.nondeterminism.take().or(other.nondeterminism);
        self.harness_failure = self.harness_failure.take().or(other.harness_failure);
        for (property, found) in other.findings {
            match self.findings.get_mut(&property) {
                None => {
                    self.findings.insert(property, found);
                }
                Some(known) => {
                    let count = known.count + found.count;
                    if found.seed < known.seed {
                        *known = found;
                    }
                    known.count = count;
                }
            }
        }
        self.coverage.add(&other.coverage);
        for (fact, count) in other.facts {
            *self.facts.entry(fact).or_default() += count;
        }
        for (mark, count) in other.marks {
            *self.marks.entry(mark).or_default() += count;
        }
        self.guided = other.guided.or(self.guided.take());
        for (sum, more) in self.operations.iter_mut().zip(other.operations) {
            *sum += more;
        }
        self.events += other.events;
        self.simulated += other.simulated;
        self.samples.extend(other.samples);
        self.elapsed += other.elapsed;
        self.interrupted |= other.interrupted;
    }
}

/// The maximum number of distinct reasons that are kept.
const MAX_REASONS: usize = 20;
