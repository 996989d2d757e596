//! The `watch` workload writes unique values while subscribers follow the changes, and [`WatchChecker`] verifies that
//! each subscriber received every change once and in order.
//!
//! A subscription outlives any one operation. A `watch` operation collects the events that arrived since the previous
//! one, and carries the position from which the client resumes if it has to reconnect.

mod checker;
mod generator;
mod has_revisions;
mod poll;

use duress_checker_api::Checker;
use duress_core::plugin::{CONCURRENCY, KeySpace, Opt, OptionDefault, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Workload, WorkloadSize};

pub use checker::WatchChecker;

/// The workloads of this crate.
pub static WORKLOADS: &[&'static dyn Workload] = &[&Watch];

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt { usual: OptionDefault::Number(200.0), ..Opt::rate() },
    Opt::ops(),
    Opt::integer("subscribers", 1..=999, 1, "Number of clients that subscribe instead of writing; half if empty.")
        .unset(),
    Opt::integer("keys", 1..=999, 1, "Number of keys. Each subscriber watches one."),
    Opt::value_size(),
    Opt::integer("deletes", 1..=30, 1, "Percentage of the writers' operations that delete a key.").unset(),
    Opt::integer("compactions", 1..=30, 1, "Percentage that discard the revisions before a recent one.").unset(),
    Opt::integer("replays", 1..=30, 1, "Percentage that subscribe again from a recent revision.").unset(),
    Opt::millis("slow_subscriber", 1..=60_000, 1, "Time for which the last subscriber waits between polls.").unset(),
];

struct Watch;

fn subscribers(options: &Opts) -> u64 {
    options.maybe_integer("subscribers").unwrap_or((options.integer(CONCURRENCY) / 2).max(1))
}

impl duress_core::plugin::Workload for Watch {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn about(&self) -> &'static str {
        "writes to watched keys; subscribers must see every change once, in order"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        let subscribers = subscribers(options);
        let clients = options.integer(CONCURRENCY);
        let keys = options.integer("keys");
        if subscribers >= clients {
            let message = format!("workload.subscribers ({subscribers}) leaves no writer among {clients} clients");
            return Err(OptionError::new(&["subscribers", CONCURRENCY], message).suggest("raise `concurrency`"));
        }
        if keys > subscribers {
            let message = format!("workload.keys ({keys}) exceeds the number of subscribers ({subscribers})");
            return Err(OptionError::new(&["keys"], message).suggest("every key needs a subscriber; lower `keys`"));
        }
        Ok(())
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered(generator::KEY_PREFIX.into())
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        let optional = [("deletes", "delete"), ("compactions", poll::COMPACT)].into_iter();
        let used = optional.filter(|(option, _)| options.maybe_integer(option).is_some()).map(|(_, name)| name);
        ["write", poll::WATCH].into_iter().chain(used).collect()
    }
}

impl Workload for Watch {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        Box::new(generator::WatchGenerator::new(size, subscribers(options) as usize, options, seed))
    }

    fn updates(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["write"]
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(WatchChecker)];
        if ["deletes", "compactions", "replays"].iter().any(|name| options.maybe_integer(name).is_some()) {
            checkers.push(Box::new(has_revisions::HasRevisions));
        }
        checkers
    }
}
