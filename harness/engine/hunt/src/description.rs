//! The totals of a hunt as labelled lines, for terminals and HTML reports.

use duress_checker_api::text;

use crate::Totals;
use crate::statistics::grouped;

fn labelled(lines: Vec<(&str, String)>) -> Vec<(String, String)> {
    lines.into_iter().map(|(label, value)| (label.to_owned(), value)).collect()
}

impl Totals {
    /// The work that the hunt has done.
    pub fn overview(&self) -> Vec<(String, String)> {
        let [runs, clean, failed, unknown] = [self.runs, self.clean(), self.failed, self.unknown].map(grouped);
        let [ok, fail, info] = self.operations.map(grouped);
        let seconds = self.elapsed.as_secs_f64();
        let broken = self.processes.as_ref().map(|counts| format!(", {} failed to run", counts.infrastructure));
        let known = (self.known.runs > 0).then(|| format!("{} with only known findings, ", grouped(self.known.runs)));
        let known = known.unwrap_or_default();
        let broken = broken.unwrap_or_default();
        let results = format!("{clean} valid, {known}{failed} invalid, {unknown} unknown{broken}");
        let mut lines = vec![
            ("Runs", format!("{runs} in {seconds:.1} s: {results}")),
            ("Operations", format!("{ok} ok, {fail} fail, {info} info (indeterminate)")),
        ];
        if !self.simulated.is_zero() {
            let speed = self.simulated.as_secs_f64() / seconds.max(0.001);
            lines.push(("Virtual time", format!("{}, {speed:.0} x real time", text::span(self.simulated))));
        }
        let tested = self.coverage.values().filter(|count| **count > 0).count();
        lines.push(match &self.processes {
            Some(counts) if counts.faults.is_empty() => ("Faults injected", "none".into()),
            Some(counts) => {
                let kinds: Vec<_> = counts.faults.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
                ("Faults injected", kinds.join(", "))
            }
            None if self.coverage.is_empty() => ("Coverage", "no faults were injected".into()),
            None => {
                ("Coverage", format!("{tested} of {} fault situations tested (-v lists them)", self.coverage.len()))
            }
        });
        // Only a guided search aims at most events.
        let events =
            self.processes.as_ref().filter(|_| self.guided).map(|counts| counts.events.lines()).unwrap_or_default();
        lines.extend(events.iter().map(|(label, text)| (label.as_str(), text.clone())));
        let without_faults = self.processes.as_ref().map(|counts| counts.without_faults).filter(|runs| *runs > 0);
        lines.extend(without_faults.map(|runs| ("Additional runs without faults", grouped(runs))));
        lines.extend((self.guided && self.features > 0).then(|| ("Features reached", grouped(self.features as u64))));
        let blocks = self.blocks().map(|(reached, known)| format!("{} of {}", grouped(reached), grouped(known)));
        lines.extend(blocks.map(|blocks| ("Basic blocks reached", blocks)));
        let missed: Vec<&str> = self.marks.iter().filter(|(_, count)| **count == 0).map(|(name, _)| &**name).collect();
        let reached = format!("{} of {}", self.marks.len() - missed.len(), self.marks.len());
        lines.extend((!self.marks.is_empty()).then_some(("Marks reached", reached)));
        lines.extend((!missed.is_empty()).then(|| ("Marks never reached", missed.join(", "))));
        let divergence = |seed| format!("two runs of seed {seed} differ, so replay will not be exact");
        lines.extend(self.nondeterministic_seed.map(|seed| ("Determinism", divergence(seed))));
        lines.extend(self.assumption.iter().map(|note| ("Note", note.trim_start_matches("Note: ").to_owned())));
        labelled(lines)
    }

    /// One sentence for each kind of exit or forced stop that was no violation.
    pub fn excused_sentences(&self) -> impl Iterator<Item = String> {
        // The clauses may come from a shard's file.
        let clauses = self.excused_exits.iter().map(|(clause, times)| (clause.replace(char::is_control, " "), *times));
        clauses.map(|(clause, times)| format!("{clause} ({}).", text::count(times as usize, "time")))
    }

    /// The limits of the verdict: how the runs differ from the scenario, which obligations some did not meet, and which
    /// experiments were made.
    pub fn caveats(&self) -> Vec<(String, String)> {
        let mut lines: Vec<_> = self.known.lines().map(|line| ("Known finding", line)).collect();
        lines.extend(self.excused_sentences().map(|sentence| ("Excused", sentence)));
        if let Some(scope) = self.scope.as_ref().filter(|_| self.findings.is_empty() && self.clean() > 0) {
            lines.push(("In valid runs", scope.clone()));
        }
        if let Some(starved) = self.processes.as_ref().map(|counts| counts.starved).filter(|runs| *runs > 0) {
            let runs = format!("{} of {}", grouped(starved), text::count(self.clean() as usize, "valid run"));
            let text =
                format!("in {runs}, under a quarter of the operations succeeded. They do not bound the failure rate.");
            lines.push(("Little work", text));
        }
        if let Some(written) = self.as_written.as_ref().filter(|written| written.tally.runs() > 0) {
            let tally = written.tally;
            let variation = &written.variation;
            let counts = format!("{} of {} valid", tally.valid, text::count(tally.runs() as usize, "run"));
            let known = if self.known.has_occurred() { " apart from known findings" } else { "" };
            lines.push(("As written", format!("{counts}{known}. The other runs {variation}.")));
            let first = written.first_unknown_seed.map(|seed| format!(" (first with seed {seed})")).unwrap_or_default();
            let reasons = written.reasons.iter().map(|(reason, count)| format!("{count} x{first} {reason}"));
            lines.extend(reasons.map(|reason| ("No verdict as written", reason)));
        }
        if let Some(written) = self.as_written.as_ref().filter(|_| self.written_claim().is_none()) {
            let advice = "Merge with the first shard for a verdict about the scenario as written";
            lines.push(("As written", format!("no run. These runs {}. {advice}.", written.variation)));
        }
        for (reason, count) in &self.reasons {
            // The seed of a derived run does not repeat it.
            let seed =
                self.undecided.get(reason).and_then(|runs| runs.seeds.first()).or(self.first_unknown_seed.as_ref());
            let first = seed.filter(|_| !self.guided).map(|seed| format!(" (first with seed {seed})"));
            lines.push(("No verdict", format!("{count} x{} {reason}", first.unwrap_or_default())));
        }
        if self.findings.is_empty() {
            lines.extend(self.checklist.lines());
        }
        labelled(lines)
    }
}
