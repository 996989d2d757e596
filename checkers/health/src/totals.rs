//! Counts a run's operations by function, error and node, in one pass.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::groups::Groups;
use duress_checker_api::{RunView, text};
use duress_core::history::{Function, Host, Outcome, Phase, Time};

use crate::frequent_errors::Attempts;
use crate::maelstrom::is_maelstrom;

/// The reported latencies, each with its rank in thousandths, in ascending order.
pub(crate) const PERCENTILES: [(&str, usize); 5] =
    [("p50", 500), ("p90", 900), ("p99", 990), ("p99.9", 999), ("max", 1000)];

/// The operations with one name.
pub(crate) struct FunctionStats {
    pub(crate) ok: usize,
    pub(crate) fail: usize,
    pub(crate) info: usize,
    /// The nearest-rank [`PERCENTILES`] of the latencies of those that succeeded.
    pub(crate) latencies: Option<[Duration; PERCENTILES.len()]>,
}

#[derive(Default)]
struct Outcomes {
    /// The latencies in nanoseconds.
    ok: Vec<u64>,
    fail: usize,
    info: usize,
}

impl Outcomes {
    fn stats(mut self) -> FunctionStats {
        let ok = self.ok.len();
        let mut below = 0;
        let latencies = (ok > 0).then(|| {
            PERCENTILES.map(|(_, per_mille)| {
                let rank = (ok * per_mille).div_ceil(1000) - 1;
                let nanos = *self.ok[below..].select_nth_unstable(rank - below).1;
                below = rank;
                Duration::from_nanos(nanos)
            })
        });
        FunctionStats { ok, fail: self.fail, info: self.info, latencies }
    }
}

/// The counts of a run.
#[derive(Default)]
pub(crate) struct Totals<'r> {
    pub(crate) functions: BTreeMap<&'r str, FunctionStats>,
    /// The operations other than probes, by function.
    pub(crate) attempts: Vec<(&'r Function, Attempts)>,
    /// The operations that did not succeed, by the name of their error and their outcome.
    pub(crate) errors: BTreeMap<(&'r str, Outcome), usize>,
    /// The successful operations, by responding node.
    pub(crate) answered: BTreeMap<&'r Host, usize>,
    /// The successful operations, including all probes.
    pub(crate) confirmed: usize,
    /// The operations that were invoked in the main phase, and those of them that succeeded.
    pub(crate) invoked_in_main: usize,
    pub(crate) succeeded_in_main: usize,
    /// Successful operations per second in the main phase, which begins as the first probe completes.
    pub(crate) throughput: f64,
}

impl<'r> Totals<'r> {
    pub(crate) fn new(run: &RunView<'r>, main: (Time, Time)) -> Totals<'r> {
        let mut functions: Groups<'r, Function, (Outcomes, Attempts)> = Groups::default();
        let mut errors = Groups::default();
        let mut nodes = Groups::default();
        // Probes never reach a Maelstrom node.
        let with_probes = !is_maelstrom(run);
        let mut totals = Totals::default();
        let mut ended_in_main = 0usize;
        let mut ignored = Outcomes::default();
        for at in 0..run.operation_count() {
            let operation = run.operation(at);
            let is_probe = operation.op.is_probe();
            let is_ok = operation.outcome == Outcome::Ok;
            let (outcomes, attempts) = functions.entry(Some(operation.op.f));
            let outcomes = if with_probes || !is_probe { outcomes } else { &mut ignored };
            if !is_probe {
                attempts.add(at, operation);
            }
            if run.phase_at(operation.invoked.index as usize) == Phase::Main {
                totals.invoked_in_main += 1;
                totals.succeeded_in_main += usize::from(is_ok);
            }
            let start = operation.invoked_at();
            let end = operation.completed_at();
            if is_ok {
                outcomes.ok.push(end.unwrap_or(start).0.saturating_sub(start.0));
                ended_in_main += usize::from(!is_probe && end.is_some_and(|end| (main.0..main.1).contains(&end)));
                *nodes.get_or_insert_with(operation.node, || 0) += 1;
            } else {
                let is_info = operation.outcome == Outcome::Info;
                *if is_info { &mut outcomes.info } else { &mut outcomes.fail } += 1;
                let (_, counts) = errors.get_or_insert_with(operation.error, || (operation.error_name(), [[0; 2]; 2]));
                counts[usize::from(end.is_some())][usize::from(is_info)] += 1;
            }
        }
        let seconds = text::between(main.0, main.1).as_secs_f64();
        totals.throughput = if seconds > 0.0 { ended_in_main as f64 / seconds } else { 0.0 };
        for (node, count) in nodes.into_entries() {
            totals.confirmed += count;
            totals.answered.extend(node.map(|node| (node, count)));
        }
        errors.into_entries().into_iter().for_each(|(_, (name, counts))| totals.add_errors(name, counts));
        totals.add_functions(functions.into_entries());
        totals
    }

    /// `counts` are by whether the operations completed, and then by whether they are indeterminate.
    fn add_errors(&mut self, name: Option<&'r str>, counts: [[usize; 2]; 2]) {
        for (unnamed, counts) in ["never-completed", "unnamed"].into_iter().zip(counts) {
            for (outcome, count) in [Outcome::Fail, Outcome::Info].into_iter().zip(counts).filter(|one| one.1 > 0) {
                *self.errors.entry((name.unwrap_or(unnamed), outcome)).or_default() += count;
            }
        }
    }

    fn add_functions(&mut self, functions: Vec<(Option<&'r Function>, (Outcomes, Attempts))>) {
        let mut by_name: BTreeMap<&str, Outcomes> = BTreeMap::new();
        for (function, (mut outcomes, attempts)) in functions.into_iter().filter_map(|(f, all)| Some((f?, all))) {
            self.attempts.push((function, attempts));
            // A `Function::Other` may have the name of a common function.
            if let Some(Outcomes { ok, fail, info }) = by_name.remove(function.name()) {
                outcomes.ok.extend(ok);
                (outcomes.fail, outcomes.info) = (outcomes.fail + fail, outcomes.info + info);
            }
            by_name.insert(function.name(), outcomes);
        }
        let all = by_name.into_iter().map(|(name, outcomes)| (name, outcomes.stats()));
        self.functions.extend(all.filter(|(_, stats)| stats.ok + stats.fail + stats.info > 0));
    }
}
