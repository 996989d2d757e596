//! The result of a replay in the simulator.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_checker_api::text::count;
use duress_core::history::Event;
use duress_hunt::{NearbySearch, TraceStep};

/// The result of a replay. `Display` prints the counterexample and the verdict, for assertion messages.
#[must_use = "a violation is reported in the verdict, not as an error"]
pub struct ReplayReport {
    /// The verdict. A run that differs from the stored one is never valid, and a fix usually changes the run, so a
    /// regression test asserts that the verdict is not invalid.
    pub verdict: Verdict,
    /// The reason for the verdict, in one sentence.
    pub summary: String,
    /// The checker's explanation of the violation.
    pub explanation: Vec<String>,
    /// The events that lead to the violation, one per line.
    pub counterexample: Vec<String>,
    /// Whether the repro's property was violated, with the stored seed or a nearby one.
    pub still_occurs: bool,
    /// Whether the trace hash equals the stored one.
    pub same_run: bool,
    /// The likely cause if `same_run` is false.
    pub difference: Option<String>,
    /// The trace hash of the run with the stored seed.
    pub trace_hash: u64,
    /// The history of that run.
    pub history: Vec<Event>,
    /// Every step of that run, if [`ReplayOptions::trace`](super::ReplayOptions::trace) is set.
    pub trace: Vec<TraceStep>,
    /// The search of nearby seeds, if one was needed.
    pub search: Option<NearbyReport>,
    pub(super) stored_hash: Option<u64>,
    pub(super) times: u32,
}

impl fmt::Display for ReplayReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ReplayReport { verdict, summary, trace_hash, times, .. } = self;
        self.counterexample.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        let sign = if *verdict == Verdict::Invalid { "," } else { ":" };
        writeln!(f, "\n{}{sign} {summary}", verdict.to_string().to_uppercase())?;
        self.explanation.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        let Some(reason) = &self.difference else {
            let times = if *times > 1 { format!(", {times} of {times} times") } else { String::new() };
            return write!(f, "repeated exactly{times}: trace hash {trace_hash:016x}");
        };
        let stored = self.stored_hash.map(|hash| format!(", expected {hash:016x}")).unwrap_or_default();
        write!(f, "\nTHE RUN DIFFERS from the recorded run.\nTrace hash: {trace_hash:016x}{stored}.\n{reason}")?;
        match &self.search {
            Some(search) => write!(f, "\n{}", search.text()),
            None if self.still_occurs => f.write_str("\nThe violation still occurs, with the stored seed."),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for ReplayReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The answer to whether the bug of a repro is fixed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixAnswer {
    /// A run had the repro's violation, or another one.
    Broken,
    /// So many runs passed in the repro's situation that the bug would have shown.
    Fixed,
    /// The runs passed in the repro's situation, but the repro has no rate that says how many are enough.
    Unmeasured,
    /// Too few runs reached the situation.
    NotReached,
}

impl ReplayReport {
    /// The answer of a [check](super::ReplayOptions::checks_fix), in which `needed` nearby runs had to pass.
    pub fn fix_answer(&self, needed: Option<u32>) -> FixAnswer {
        let nearby = self.search.as_ref().map(|search| &search.nearby);
        let passed = nearby.map_or(0, |nearby| nearby.passed);
        match needed {
            _ if self.verdict == Verdict::Invalid || nearby.is_some_and(|nearby| nearby.other > 0) => FixAnswer::Broken,
            Some(needed) if passed >= needed.into() => FixAnswer::Fixed,
            None if passed > 0 => FixAnswer::Unmeasured,
            _ => FixAnswer::NotReached,
        }
    }
}

/// A finished search of nearby seeds.
pub struct NearbyReport {
    /// The counts, and the run that was found.
    pub nearby: NearbySearch,
    /// The duration of the search.
    pub elapsed: Duration,
    /// The repro file of the run that was found, if it could be written.
    pub file: Option<PathBuf>,
}

impl NearbyReport {
    fn text(&self) -> String {
        let NearbySearch { runs, other, unknown, found, .. } = &self.nearby;
        if let Some(found) = found {
            let file = self.file.as_ref().map(|file| format!("\nNew repro: {}", file.display()));
            return format!(
                "The violation still occurs: the run above has the same schedule and seed {} (run {runs} of the search).{}",
                found.case.seed().0,
                file.unwrap_or_default()
            );
        }
        let runs = count(*runs as usize, "run");
        let seconds = self.elapsed.as_secs_f64();
        let mut text = format!(
            "The violation no longer occurs in {runs} with the same schedule and nearby seeds ({seconds:.1} s)."
        );
        for (count, outcome) in [(other, "violated another property"), (unknown, "had no verdict")] {
            if *count > 0 {
                text += &format!(" {count} of these runs {outcome}.");
            }
        }
        text + "\nThat is evidence of a fix, not proof: `--search 1m` tries more seeds, and `hunt` tries other schedules."
    }
}
