//! The `mapreduce` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, base_facts, bug, helpers, rpc_timeout};

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "mapreduce",
    about: "MapReduce jobs with re-execution, backup tasks and atomic commits",
    family: "computation",
    options: &[
        Opt::nodes(1..=MAX_NODES - 1, 4),
        Opt::integer("reducers", 1..=64, 4, "Number of reduce tasks per job."),
        Opt::flag(
            "atomic_rename",
            true,
            "Whether only one attempt's output is committed. Otherwise each appends its own.",
        ),
        Opt::flag("backup_tasks", true, "Whether idle workers repeat tasks that are still running."),
        Opt::millis("task_time", 1..=60_000, 20, "Duration of a task."),
        Opt::integer("stragglers", 0..=MAX_NODES, 0, "Number of workers, from n1, whose tasks take ten times as long."),
        Opt::millis(
            "worker_timeout",
            20..=60_000,
            300,
            "Time without a heartbeat after which a worker is presumed dead.",
        ),
        rpc_timeout(400),
        Opt::attempt_timeout(4_000),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[
    bug("lost-map-output-taken-as-empty", "A reducer goes on if a restarted mapper no longer has its output."),
    bug("last-commit-not-logged", "The master does not log the output that completes a job."),
]);

/// The factor by which a straggler is slower.
const SLOWDOWN: u32 = 10;

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.integer("stragglers") > options.integer("nodes") {
        return Err(OptionError::new(&["stragglers", "nodes"], "target.stragglers exceeds target.nodes"));
    }
    let mut facts = base_facts(options, &["submit", "output"]);
    facts.groups.push(helpers("masters", "m", 1));
    facts.notice = options.duration("worker_timeout");
    facts.promises = "a job's output equals that of a sequential execution".into();
    if !options.flag("atomic_rename") {
        facts.rules.push(Rule::breaks("output can be duplicated", "every attempt of a reduce task writes to its file"));
    }
    Ok(facts)
}

pub struct Config {
    pub(crate) workers: u16,
    pub(crate) reducers: u16,
    pub(crate) renames: bool,
    pub(crate) runs_backups: bool,
    pub(crate) task_time: Duration,
    stragglers: u16,
    pub(crate) worker_timeout: Duration,
}

impl Config {
    pub(crate) fn new(options: &Opts) -> Config {
        Config {
            workers: options.integer("nodes") as u16,
            reducers: options.integer("reducers") as u16,
            renames: options.flag("atomic_rename"),
            runs_backups: options.flag("backup_tasks"),
            task_time: options.duration("task_time"),
            stragglers: options.integer("stragglers") as u16,
            worker_timeout: options.duration("worker_timeout"),
        }
    }

    pub(crate) fn master(&self) -> NodeId {
        NodeId(self.workers)
    }

    pub(crate) fn task_time_of(&self, worker: NodeId) -> Duration {
        self.task_time * if worker.0 < self.stragglers { SLOWDOWN } else { 1 }
    }

    /// The task times that a job takes on an idle cluster, if each phase has one task per worker and at least half of
    /// the workers are fast. A backup task starts when the first task of its phase ends.
    pub(crate) fn expected_task_times(&self, documents: usize) -> Option<f64> {
        let per_phase = match (self.stragglers, self.runs_backups) {
            (0, _) => 1,
            (_, true) => 2,
            (_, false) => SLOWDOWN,
        };
        let is_one_wave = documents == usize::from(self.workers) && self.reducers == self.workers;
        (is_one_wave && 2 * self.stragglers <= self.workers).then_some(f64::from(2 * per_phase))
    }
}
