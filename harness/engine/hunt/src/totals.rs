//! The results of a hunt on any executor: its counts, its findings and its verdict.
//!
//! The same value is a hunt's checkpoint, a shard's result file and the sum of several shards.
//! Adding totals is commutative and associative.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::{Class, Conclusion, Doubt, Obligation, Tally, Verdict, combine, text};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::aiming::EventCoverage;
use crate::checklist::ChecklistProgress;
use crate::executor::{Measurements, RunResult};
use crate::finding::MAX_SEEDS;
use crate::kept::KeptRun;
use crate::statistics::{self, count_runs};
use crate::{Cursor, Divergence, Finding, KnownTotals};

/// The maximum number of runs in one file. The sum over all shards fits in 64 bits.
const MAX_RUNS: u64 = 1 << 48;
/// The maximum number of distinct findings.
pub(crate) const MAX_FINDINGS: usize = 1_000;
/// The maximum number of distinct reasons for runs without a verdict.
const MAX_REASONS: usize = 20;
/// The maximum number of names in each of the other tables.
const MAX_NAMES: usize = 100_000;

/// Totals that were read from a file contradict themselves, or those of another shard.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct TotalsError {
    field: &'static str,
    problem: String,
}

/// The results of a hunt. They exclude reruns, and regressions that passed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Totals {
    /// The number of runs that a shard without findings must have, unless a time limit may end it.
    pub required_runs: Option<u64>,
    /// A seed that also ran as written counts once. Invariant: failed + unknown + known + infrastructure failures <= runs.
    pub runs: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Runs with an unknown verdict.
    pub unknown: u64,
    /// The seed of the first run with an unknown verdict.
    pub first_unknown_seed: Option<u64>,
    /// The number of runs without a verdict, by reason. Runs with the same unmet obligation count under the first.
    pub reasons: BTreeMap<String, u64>,
    /// The numbers of ok, fail and info operations.
    pub operations: [u64; 3],
    /// The number of simulator events.
    pub events: u64,
    /// The virtual time of all runs.
    pub simulated: Duration,
    /// The real time of the search, over all attempts and shards.
    pub elapsed: Duration,
    /// The number of times that nodes reported each fact.
    pub facts: BTreeMap<SmolStr, u64>,
    /// The number of times that each mark was reached; for programs, the number of runs.
    pub marks: BTreeMap<SmolStr, u64>,
    /// The number of exits and forced stops that were no violation, by process and reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub excused_exits: BTreeMap<SmolStr, u64>,
    /// Whether a guided search derived some runs from others.
    pub guided: bool,
    /// The count of each situation, keyed by `fault/role/state`.
    pub coverage: BTreeMap<String, u64>,
    /// The lowest seed whose two simulations had different traces.
    pub nondeterministic_seed: Option<u64>,
    /// The first difference between two simulations of this attempt's first seed. Files have only the seed.
    #[serde(skip)]
    pub nondeterminism: Option<Divergence>,
    /// The target's assumption, and whether the faults respected it.
    pub assumption: Option<String>,
    /// The meaning of a valid run and its limits, if the workload checks less than users may expect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Present for a hunt on real processes or simulated programs.
    pub processes: Option<ProcessCounts>,
    /// The findings, in the order of their discovery. Those of several shards are in the order of their seeds.
    #[serde(with = "crate::finding::stored")]
    pub findings: Vec<Finding>,
    /// The runs of seeds, which bound the failure rate. Absent in files from before guided searches counted them.
    #[serde(default)]
    pub independent: Option<Tally>,
    /// The runs of the scenario as written. Absent if all runs are, and in files from before hunts had such runs.
    #[serde(default)]
    pub as_written: Option<WrittenRuns>,
    /// The obligations by which `reasons` are grouped, so that a merge groups them in the same way.
    #[serde(default)]
    pub unmet: BTreeSet<String>,
    /// Examples for the keys of `reasons`.
    #[serde(default)]
    pub undecided: BTreeMap<String, UndecidedRuns>,
    /// The number of distinct features that a guided search reached; for several shards, the largest.
    #[serde(default)]
    pub features: usize,
    /// For each invariant, the number of valid runs in which it had no input. Includes the runs as written.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unchecked_invariants: BTreeMap<SmolStr, u64>,
    /// Present if the hunt had no faults to inject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_faults: Option<NoFaults>,
    /// Whether a stored regression could not run, because it no longer fits the scenario.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfitting_regression: bool,
    /// The obvious experiments. Empty for state machines and scripts, and in a later shard of a random search.
    #[serde(default, skip_serializing_if = "ChecklistProgress::is_empty")]
    pub checklist: ChecklistProgress,
    /// The known findings, which are not among `findings`.
    #[serde(default, skip_serializing_if = "KnownTotals::is_empty")]
    pub known: KnownTotals,
    /// The point from which an unfinished search continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Cursor>,
}

/// The reason why a hunt injects no faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NoFaults {
    /// The user asked for none.
    Requested,
    /// The target tolerates none, and the user named none. The hunt cannot be valid.
    NoneTolerated,
}

/// The further totals of a hunt on real processes or simulated programs.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ProcessCounts {
    pub backend: String,
    /// Runs that the harness could not carry out.
    pub infrastructure: u64,
    /// The unknown runs that the simulator could not finish.
    pub aborted: u64,
    /// Whether the cluster was unavailable or did not recover in any run.
    pub unavailable: bool,
    /// Whether consecutive failures ended a search.
    pub gave_up: bool,
    /// The number of injected faults of each kind.
    pub faults: BTreeMap<SmolStr, u64>,
    /// The numbers of reached and of known basic blocks in native programs; for several shards, of the best one.
    #[serde(default)]
    pub blocks: Option<(u64, u64)>,
    /// The additional runs without faults.
    #[serde(default)]
    pub without_faults: u64,
    /// The valid runs in which few operations succeeded. They do not bound the failure rate.
    #[serde(default)]
    pub starved: u64,
    /// The regressions whose check could not tell whether their bug is fixed.
    #[serde(default)]
    pub unchecked_regressions: u64,
    /// The events of simulated programs, and the faults that struck at each.
    #[serde(default, skip_serializing_if = "EventCoverage::is_empty")]
    pub events: EventCoverage,
}

/// The runs of the scenario as written. They are checked as `duress run` checks them, with all steps and limits.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct WrittenRuns {
    /// The counts.
    pub tally: Tally,
    /// As in [`Totals::reasons`].
    pub reasons: BTreeMap<String, u64>,
    /// As in [`Totals::unmet`].
    pub unmet: BTreeSet<String>,
    /// The seed of the first run with an unknown verdict.
    pub first_unknown_seed: Option<u64>,
    /// Completes the sentence "the other runs ...".
    pub variation: String,
    /// Whether these totals lack the first shard of a random search, which always has a run as written.
    #[serde(default)]
    pub is_partial: bool,
}

/// Runs that have no verdict for the same reason.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct UndecidedRuns {
    /// The cause.
    pub class: Class,
    /// The seeds of the first runs.
    pub seeds: Vec<u64>,
    /// The name of an example's run directory.
    pub run: Option<String>,
}

impl Totals {
    /// The number of valid runs.
    pub fn clean(&self) -> u64 {
        self.runs - self.failed - self.unknown - self.infrastructure() - self.known.runs
    }

    /// The number of runs that the harness could not carry out.
    pub fn infrastructure(&self) -> u64 {
        self.processes.as_ref().map_or(0, |counts| counts.infrastructure)
    }

    /// The numbers of reached and of known basic blocks, if the hunt has covered native programs.
    pub fn blocks(&self) -> Option<(u64, u64)> {
        self.processes.as_ref()?.blocks
    }

    /// The claims that must all hold for `valid`: one about the search's runs, and one about the scenario as written.
    pub fn claims(&self) -> impl Iterator<Item = Tally> + use<> {
        let lacks_checklist = self.lacks_only_checklist();
        self.claims_of_runs().map(move |mut claim| {
            if lacks_checklist {
                claim.mark_gap(Class::Inconclusive);
            }
            claim
        })
    }

    /// Whether the hunt would be valid with its whole checklist. Any other doubt says more, and may have kept it from that.
    fn lacks_only_checklist(&self) -> bool {
        !self.checklist.is_done() && combine(self.claims_of_runs()).verdict == Verdict::Valid
    }

    fn claims_of_runs(&self) -> impl Iterator<Item = Tally> + use<> {
        let processes = self.processes.clone().unwrap_or_default();
        let unavailable = u64::from(processes.unavailable).min(self.unknown);
        let mut searched = Tally::default();
        searched.count(Verdict::Valid, None, self.clean() + self.known.complete);
        searched.count(Verdict::Invalid, self.findings.iter().map(|finding| finding.class).max(), self.failed);
        searched.count(Verdict::Unknown, Some(Class::Inconclusive), self.unknown - unavailable);
        searched.count(Verdict::Unknown, Some(Class::Unavailable), unavailable);
        searched.count(Verdict::Unknown, Some(Class::Infrastructure), processes.infrastructure);
        if processes.aborted > 0 {
            searched.mark_gap(Class::Inconclusive);
        } else if processes.gave_up {
            searched.mark_gap(Class::Infrastructure);
        }
        let lacks_regression = processes.unchecked_regressions > 0 || self.has_unfitting_regression;
        if self.unchecked_invariant().is_some() || self.lacks_faults() || lacks_regression {
            searched.mark_gap(Class::Inconclusive);
        }
        std::iter::once(searched).chain(self.written_claim().map(|written| written.tally))
    }

    /// Whether the hunt injected no faults, although the user did not ask for that.
    pub fn lacks_faults(&self) -> bool {
        self.no_faults == Some(NoFaults::NoneTolerated)
    }

    /// The text after "VALID" in the verdict line, which says if known findings occurred or no faults were injected.
    pub fn verdict_suffix(&self) -> &'static str {
        match (self.known.has_occurred(), self.no_faults.is_some()) {
            (true, true) => " apart from known findings (no faults were injected)",
            (true, false) => " apart from known findings",
            (false, true) => " (no faults were injected)",
            (false, false) => "",
        }
    }

    /// An invariant that had input in none of the valid runs.
    fn unchecked_invariant(&self) -> Option<&SmolStr> {
        let valid = (self.clean() + self.known.complete)
            .saturating_add(self.as_written.as_ref().map_or(0, |written| written.tally.valid));
        self.unchecked_invariants.iter().find(|(_, runs)| **runs >= valid).map(|(name, _)| name)
    }

    /// Counts the invariants that had no input in a run, if that is valid.
    pub(crate) fn count_unchecked_invariants(&mut self, run: &RunResult) {
        let names = run.measured.unchecked_invariants.iter().filter(|_| run.verdict().0 == Verdict::Valid);
        add_counts(&mut self.unchecked_invariants, names.map(|name| (name.clone(), 1)));
    }

    /// The verdict of a search that was not interrupted.
    pub fn conclusion(&self) -> Conclusion {
        combine(self.claims())
    }

    /// The runs as written, unless all of them belong to other shards.
    pub fn written_claim(&self) -> Option<&WrittenRuns> {
        self.as_written.as_ref().filter(|written| !written.is_partial || written.tally.runs() > 0)
    }

    /// The runs as written, if they have no verdict. The varied runs then support no claim about the scenario.
    pub fn undecided_as_written(&self) -> Option<&WrittenRuns> {
        self.written_claim().filter(|written| written.tally.conclusion().verdict == Verdict::Unknown)
    }

    /// The reason for an unknown verdict, with the most frequent unmet obligation.
    pub fn doubt(&self) -> Option<String> {
        let doubt = self.conclusion().doubt?;
        if self.lacks_only_checklist() {
            return Some(self.checklist.doubt(self.elapsed.div_f64(self.runs.max(1) as f64)));
        }
        if self.processes.as_ref().is_some_and(|counts| counts.aborted > 0) {
            return Some("some runs could not be simulated to their end".into());
        }
        if self.processes.as_ref().is_some_and(|counts| counts.unchecked_regressions > 0) {
            return Some("a regression did not reach its situation often enough, so its bug may still exist".into());
        }
        if self.has_unfitting_regression {
            let remedy = "Undo the edit of its faults, hosts or duration, or delete the case from `duress-seeds`";
            return Some(format!("a regression no longer fits the scenario, so its bug may still exist. {remedy}"));
        }
        if self.known.runs == self.runs && self.runs > 0 && self.known.complete == 0 {
            return Some("known findings kept every run from meeting its obligations".into());
        }
        if self.lacks_faults() {
            let remedy = "Name some with --faults, or pass `--faults none`";
            return Some(format!("no faults were injected, because the target tolerates none. {remedy}"));
        }
        if let Some(name) = self.unchecked_invariant().filter(|_| doubt == Doubt::Unfinished) {
            let remedy = Obligation::Invariant { name: name.to_string() }.remedy();
            return Some(format!("the invariant {name} had no input in any valid run. {remedy}"));
        }
        let (subject, reasons) = match self.undecided_as_written().filter(|written| !written.reasons.is_empty()) {
            Some(written) => ("the scenario as written has no verdict".to_owned(), &written.reasons),
            None => (doubt.to_string(), &self.reasons),
        };
        let reason = reasons.iter().max_by_key(|(_, count)| **count).map(|(reason, _)| format!(". {reason}"));
        Some(subject + &reason.unwrap_or_default())
    }

    /// The number of runs with a verdict. It is zero if they support no claim about the scenario.
    pub fn conclusive(&self) -> u64 {
        if self.is_unfounded() { 0 } else { self.failed + self.clean() }
    }

    /// Whether the clean runs support no claim about the scenario.
    fn is_unfounded(&self) -> bool {
        (self.undecided_as_written().is_some() || self.lacks_faults()) && self.failed == 0
    }

    /// The numbers of failed and of conclusive runs among those that bound the failure rate.
    fn sample(&self) -> (u64, u64) {
        match self.independent {
            _ if self.is_unfounded() => (0, 0),
            Some(tally) => (tally.invalid, tally.invalid.saturating_add(tally.valid)),
            None if self.guided => (0, 0),
            None => (self.failed, self.failed + self.clean()),
        }
    }

    /// The upper bound of the failure rate at 95 % confidence. `None` if no run supports one, or too many failed.
    pub fn failure_rate_at_most(&self) -> Option<f64> {
        let (failed, runs) = self.sample();
        (runs > 0 && failed <= statistics::MAX_BOUNDED_FAILURES).then(|| statistics::upper_bound(failed, runs))
    }

    /// The failure rate, as a sentence.
    pub fn statistics(&self) -> String {
        if self.is_unfounded() {
            return format!("no violation in {}; the failure rate has no bound", count_runs(self.runs));
        }
        if self.known.runs > 0 && self.failed + self.clean() == 0 {
            return format!("no new violation in {}; the failure rate has no bound", count_runs(self.runs));
        }
        statistics::describe_search((self.failed, self.failed + self.clean()), self.sample(), self.guided)
    }

    /// Checks the invariants of totals that were read from a file.
    pub fn validate(&self, finished: bool) -> Result<(), TotalsError> {
        let Totals { runs, failed, .. } = *self;
        let failed_as_written = self.as_written.as_ref().map_or(0, |written| written.tally.invalid);
        if runs > MAX_RUNS {
            Err(TotalsError { field: "runs", problem: format!("more than {MAX_RUNS}") })
        } else if failed
            .saturating_add(self.unknown)
            .saturating_add(self.infrastructure())
            .saturating_add(self.known.runs)
            > runs
        {
            Err(TotalsError {
                field: "runs",
                problem: format!("{runs} is fewer than the runs that failed or have no verdict"),
            })
        } else if self.known.complete > self.known.runs {
            Err(TotalsError {
                field: "known",
                problem: format!("more complete runs than the {} that there are", self.known.runs),
            })
        } else if (failed > 0) == self.findings.is_empty() || self.findings.len() > MAX_FINDINGS {
            Err(TotalsError {
                field: "findings",
                problem: format!("{} do not fit {failed} failed runs", self.findings.len()),
            })
        } else if let Some(required) = self.required_runs.filter(|required| runs < *required)
            && finished
            && self.conclusion().verdict == Verdict::Valid
        {
            Err(TotalsError {
                field: "runs",
                problem: format!("the shard is marked as finished after {runs} of {required} runs"),
            })
        } else if self.cursor.as_ref().is_some_and(|cursor| !cursor.fits(runs)) {
            Err(TotalsError { field: "cursor", problem: format!("the position does not fit {runs} runs") })
        } else if failed_as_written > failed || self.independent.is_some_and(|tally| tally.runs() > runs) {
            Err(TotalsError {
                field: "runs",
                problem: format!("{runs} is fewer than the independent runs, or than those that failed as written"),
            })
        } else {
            Ok(())
        }
    }

    /// Adds the results of other seeds.
    pub fn add(&mut self, other: Totals) -> Result<(), TotalsError> {
        match (&mut self.processes, other.processes) {
            (None, None) => {}
            (Some(total), Some(other)) if total.backend == other.backend => total.add(other),
            _ => {
                return Err(TotalsError {
                    field: "processes",
                    problem: "the other shards used another backend".into(),
                });
            }
        }
        self.runs += other.runs;
        self.no_faults = self.no_faults.max(other.no_faults);
        self.has_unfitting_regression |= other.has_unfitting_regression;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.first_unknown_seed = lowest(self.first_unknown_seed, other.first_unknown_seed);
        self.nondeterministic_seed = lowest(self.nondeterministic_seed, other.nondeterministic_seed);
        self.add_work(other.operations, other.events, other.simulated);
        self.elapsed = self.elapsed.saturating_add(other.elapsed);
        (self.guided, self.features, self.cursor) =
            (self.guided | other.guided, self.features.max(other.features), None);
        merge_reasons(&mut self.reasons, other.reasons, &other.unmet);
        self.unmet.extend(other.unmet);
        self.undecided.clear();
        self.known.add(other.known);
        self.checklist.add(other.checklist);
        add_counts(&mut self.facts, other.facts);
        add_counts(&mut self.marks, other.marks);
        add_counts(&mut self.excused_exits, other.excused_exits);
        add_counts(&mut self.coverage, other.coverage);
        add_counts(&mut self.unchecked_invariants, other.unchecked_invariants);
        if let Some(other) = &other.independent {
            self.independent.get_or_insert_default().add(other);
        }
        match (&mut self.as_written, other.as_written) {
            (Some(total), Some(other)) => total.add(other),
            (total, other) => *total = total.take().or(other),
        }
        for finding in other.findings {
            match self.findings.iter_mut().find(|known| known.anomaly() == finding.anomaly()) {
                Some(known) => known.add(finding),
                None => self.findings.push(finding),
            }
        }
        self.findings.sort_by_key(|finding| (finding.first_seed, finding.anomaly()));
        if self.findings.len() > MAX_FINDINGS {
            return Err(TotalsError {
                field: "findings",
                problem: format!("the shards have more than {MAX_FINDINGS} distinct findings"),
            });
        }
        Ok(())
    }

    fn add_work(&mut self, operations: [u64; 3], events: u64, simulated: Duration) {
        self.operations = [0, 1, 2].map(|outcome| self.operations[outcome].saturating_add(operations[outcome]));
        self.events = self.events.saturating_add(events);
        self.simulated = self.simulated.saturating_add(simulated);
    }

    /// Counts the operations, the faults and the events of any run.
    pub(crate) fn count_work(&mut self, measured: &mut Measurements) {
        self.add_work(measured.operations, measured.events, measured.simulated);
        add_counts(&mut self.facts, std::mem::take(&mut measured.facts));
        add_counts(&mut self.marks, std::mem::take(&mut measured.marks));
        add_counts(&mut self.excused_exits, std::mem::take(&mut measured.excused_exits));
        if let Some(counts) = &mut self.processes {
            add_counts(&mut counts.faults, std::mem::take(&mut measured.faults));
            counts.blocks = counts.blocks.max(measured.blocks);
            counts.events.add(std::mem::take(&mut measured.aimed));
        }
    }

    /// Counts a run, apart from its findings and its coverage.
    pub(crate) fn count(&mut self, run: &mut RunResult, is_independent: bool) {
        let (verdict, class) = run.verdict();
        let seed = run.origin.seed();
        let is_broken = (verdict, class) == (Verdict::Unknown, Some(Class::Infrastructure)) && self.processes.is_some();
        self.runs += 1;
        self.failed += u64::from(verdict == Verdict::Invalid);
        self.unknown += u64::from(verdict == Verdict::Unknown && !is_broken);
        let is_known = verdict == Verdict::Valid && !run.known.is_empty();
        self.known.count_findings(&run.known);
        self.known.runs += u64::from(is_known);
        self.known.complete += u64::from(is_known && !run.has_unmet);
        let proves_nothing = verdict == Verdict::Valid && (run.is_undisturbed || run.is_starved || is_known);
        let is_independent = is_independent && run.origin.recipe().is_none() && !proves_nothing;
        self.independent.get_or_insert_default().count(verdict, class, is_independent.into());
        self.count_unchecked_invariants(run);
        self.count_work(&mut run.measured);
        if let Some(counts) = &mut self.processes {
            counts.infrastructure += u64::from(is_broken);
            counts.aborted += u64::from(run.is_aborted);
            counts.unchecked_regressions += u64::from(run.is_unchecked_regression);
            counts.starved += u64::from(run.is_starved && verdict == Verdict::Valid && !is_known);
            counts.unavailable |= (verdict, class) == (Verdict::Unknown, Some(Class::Unavailable));
        }
        let Some(undecided) = run.undecided.as_ref().filter(|_| verdict == Verdict::Unknown) else { return };
        self.first_unknown_seed.get_or_insert(seed);
        if let Some(reason) = add_reason(&mut self.reasons, undecided.to_string(), &undecided.2, 1) {
            self.unmet.extend(undecided.obligation());
            let class = undecided.0;
            let group = self.undecided.entry(reason).or_insert(UndecidedRuns { class, seeds: Vec::new(), run: None });
            group.seeds.extend((group.seeds.len() < MAX_SEEDS).then_some(seed));
            if let KeptRun::Directory { name, has_data } = &run.kept
                && (*has_data || group.run.is_none())
            {
                group.run = Some(name.clone());
            }
        }
    }
}

impl WrittenRuns {
    pub(crate) fn count(&mut self, run: &RunResult) {
        let (verdict, class) = run.verdict();
        if verdict == Verdict::Valid && !run.known.is_empty() && run.has_unmet {
            self.tally.count(Verdict::Unknown, Some(Class::Inconclusive), 1);
            self.first_unknown_seed.get_or_insert(run.origin.seed());
            add_reason(&mut self.reasons, "The run has a known finding, and an unmet obligation.".into(), "", 1);
            return;
        }
        self.tally.count(verdict, class, 1);
        if run.is_aborted {
            self.tally.mark_gap(Class::Inconclusive);
        }
        if let Some(undecided) = run.undecided.as_ref().filter(|_| verdict == Verdict::Unknown) {
            self.first_unknown_seed.get_or_insert(run.origin.seed());
            let reason = add_reason(&mut self.reasons, undecided.to_string(), &undecided.2, 1);
            self.unmet.extend(reason.and(undecided.obligation()));
        }
    }

    fn add(&mut self, other: WrittenRuns) {
        self.tally.add(&other.tally);
        self.first_unknown_seed = lowest(self.first_unknown_seed, other.first_unknown_seed);
        merge_reasons(&mut self.reasons, other.reasons, &other.unmet);
        self.unmet.extend(other.unmet);
        self.is_partial &= other.is_partial;
    }
}

impl ProcessCounts {
    fn add(&mut self, other: ProcessCounts) {
        self.infrastructure += other.infrastructure;
        self.aborted = self.aborted.saturating_add(other.aborted);
        self.without_faults = self.without_faults.saturating_add(other.without_faults);
        self.unchecked_regressions = self.unchecked_regressions.saturating_add(other.unchecked_regressions);
        self.starved = self.starved.saturating_add(other.starved);
        self.unavailable |= other.unavailable;
        self.gave_up |= other.gave_up;
        add_counts(&mut self.faults, other.faults);
        self.blocks = self.blocks.max(other.blocks);
        self.events.add(other.events);
    }
}

fn lowest(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    one.into_iter().chain(other).min()
}

/// Adds counts by name, and keeps the first names in alphabetical order.
pub(crate) fn add_counts<N: Ord>(total: &mut BTreeMap<N, u64>, other: impl IntoIterator<Item = (N, u64)>) {
    for (name, count) in other {
        let sum = total.entry(name).or_default();
        *sum = sum.saturating_add(count);
        if total.len() > MAX_NAMES {
            total.pop_last();
        }
    }
}

fn merge_reasons(reasons: &mut BTreeMap<String, u64>, others: BTreeMap<String, u64>, unmet: &BTreeSet<String>) {
    for (reason, count) in others {
        let obligation = unmet.iter().find(|obligation| reason.ends_with(*obligation));
        add_reason(reasons, reason, obligation.map_or("", String::as_str), count);
    }
}

/// Counts a reason under the first one that has the same `unmet` obligation, or else differs only in its numbers. Returns
/// that one, unless the table is full.
fn add_reason(reasons: &mut BTreeMap<String, u64>, reason: String, unmet: &str, count: u64) -> Option<String> {
    let is_alike = |known: &&String| match unmet {
        "" => text::without_numbers(known) == text::without_numbers(&reason),
        _ => known.ends_with(unmet),
    };
    let known = reasons.keys().find(is_alike).cloned();
    let key = known.or((reasons.len() < MAX_REASONS).then_some(reason))?;
    add_counts(reasons, [(key.clone(), count)]);
    Some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_processes(runs: u64, unknown: u64, counts: ProcessCounts) -> Totals {
        Totals { runs, unknown, processes: Some(counts), ..Totals::default() }
    }

    #[test]
    fn the_verdict_of_shards_follows_from_their_sum() {
        let default = ProcessCounts::default;
        let as_written = Some(WrittenRuns { tally: Tally::of(Verdict::Unknown, None), ..WrittenRuns::default() });
        for (other, expected) in [
            (on_processes(2, 2, default()), None),
            (on_processes(3, 3, default()), Some(Class::Inconclusive)),
            (Totals { as_written, ..on_processes(99, 0, default()) }, Some(Class::Inconclusive)),
            (on_processes(1, 1, ProcessCounts { aborted: 1, ..default() }), Some(Class::Inconclusive)),
            (on_processes(1, 1, ProcessCounts { unavailable: true, ..default() }), Some(Class::Unavailable)),
            (on_processes(1, 0, ProcessCounts { gave_up: true, ..default() }), Some(Class::Infrastructure)),
        ] {
            let mut total = on_processes(3, 0, default());
            total.add(other).unwrap();
            assert_eq!(total.conclusion().class, expected, "{total:?}");
        }
    }

    #[test]
    fn an_invariant_needs_input_in_one_valid_run_of_any_shard() {
        let shard = |runs, unchecked| Totals {
            unchecked_invariants: [("a".into(), unchecked)].into(),
            ..on_processes(runs, 0, ProcessCounts::default())
        };
        let mut total = shard(9, 9);
        assert_eq!(total.conclusion().verdict, Verdict::Unknown);
        total.add(shard(3, 2)).unwrap();
        assert_eq!(total.conclusion().verdict, Verdict::Valid);
    }

    #[test]
    fn a_later_shard_says_that_the_first_has_the_runs_as_written() {
        let shard = |is_partial| {
            let as_written = Some(WrittenRuns { is_partial, ..WrittenRuns::default() });
            Totals { runs: 5, as_written, ..Totals::default() }
        };
        let mut total = shard(true);
        assert_eq!(total.conclusion().verdict, Verdict::Valid);
        assert!(total.caveats()[0].1.starts_with("no run."), "{:?}", total.caveats());
        total.add(shard(false)).unwrap();
        assert_eq!(total.conclusion().verdict, Verdict::Unknown);
    }

    #[test]
    fn a_run_with_a_known_finding_and_an_unmet_obligation_supports_no_claim() {
        let known = |has_unmet| RunResult {
            known: ["crash".into()].into(),
            has_unmet,
            ..RunResult::new(crate::Origin::Seed(1))
        };
        for (has_unmet, expected) in [(false, Verdict::Valid), (true, Verdict::Unknown)] {
            let mut written = WrittenRuns::default();
            written.count(&known(has_unmet));
            assert_eq!(written.tally.conclusion().verdict, expected);

            // Only the run with the known finding can have given the invariant input.
            let mut total = on_processes(1, 0, ProcessCounts::default());
            total.unchecked_invariants.insert("a".into(), 1);
            total.count(&mut known(has_unmet), true);
            assert_eq!(total.conclusion().verdict, expected);
        }
    }

    #[test]
    fn many_failures_get_a_rate_without_bounds() {
        let hunt = Totals { runs: MAX_RUNS, failed: MAX_RUNS / 4, ..Totals::default() };
        assert!(hunt.statistics().ends_with("runs failed: 25 %"), "{}", hunt.statistics());
        assert_eq!(hunt.failure_rate_at_most(), None);
    }
}
