//! A finding as plain text.

use duress_checker_api::text;

use super::{CaseSize, Finding};
use crate::statistics::{count_runs, grouped};

impl Finding {
    /// Sentences about the frequency, the shrinking and the reruns. `runs` is the hunt's total.
    pub fn all_remarks(&self, runs: u64) -> Vec<String> {
        let origin = match self.seed_repeats {
            false => " of a search that varies runs; only the repro repeats it".to_owned(),
            true => format!(", first with seed {}", self.seed),
        };
        let mut remarks = vec![format!("In {} of {}{origin}.", grouped(self.runs), count_runs(runs))];
        remarks.extend(self.remarks.iter().cloned());
        if self.remarks.is_empty() {
            let CaseSize { faults, nodes, operations, .. } = self.after;
            let sizes = [(faults, "fault"), (nodes.into(), "node"), (operations, "operation")];
            remarks.push(format!("The repro has {}.", sizes.map(|(n, noun)| text::count(n, noun)).join(", ")));
        }
        remarks.extend(self.consequences.iter().map(|one| format!("Consequence ({}): {}", one.property, one.summary)));
        remarks
    }

    /// The finding as plain text, without a final newline. The middle of a counterexample above `max_steps` is omitted.
    pub fn describe(&self, runs: u64, max_steps: usize) -> String {
        let mut lines = vec![format!("FOUND {}: {}", self.anomaly(), self.summary)];
        lines.extend(self.excerpt.iter().cloned());
        lines.extend(self.all_remarks(runs));
        lines.extend(self.schedule.iter().map(|fault| format!("Fault {fault}")));
        let mut steps = self.counterexample.clone();
        if steps.len().saturating_sub(1) > max_steps {
            let omitted = format!("… {} more steps; -v shows all", steps.len() - max_steps);
            steps.splice(max_steps / 2..steps.len() - max_steps / 2, [omitted]);
        }
        lines.extend(steps);
        // A counterexample without operations consists of the explanation.
        let is_new = |line: &&String| !self.counterexample.iter().any(|step| step == line.trim());
        lines.extend(self.explanation.iter().filter(is_new).take(max_steps).cloned());
        let Finding { first_run, run, history_path, .. } = self;
        let paths = match first_run {
            Some(_) => [("First run", first_run.as_ref()), ("Shrunk run", run.as_ref().filter(|_| run != first_run))],
            None => [("History", history_path.as_ref()), ("Run", run.as_ref())],
        };
        lines.extend(paths.into_iter().filter_map(|(label, path)| Some(format!("{label}: {}", path?.display()))));
        lines.join("\n  ")
    }
}
