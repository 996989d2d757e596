//! The bounds and budget of a model check.

use std::time::Duration;

use duress_model_check::{Bounds, ModelWorkload};
use duress_scenario::Target;

use crate::Failure;

const MAX_OPS: u8 = 30;

/// The bounds and budget of a model check. Messages can always be lost or delayed. Other faults are off by default.
#[derive(Clone, Debug)]
pub struct ModelCheckOptions {
    /// The number of operations, each by its own client: a write, a read, a write and so on. Default: 2.
    pub ops: u8,
    /// The operations of each client, such as `write,read`. Replaces `ops` if it is not empty.
    pub clients: Vec<String>,
    /// The number of timers that may fire, on all nodes together. Default: 1.
    pub timeouts: u8,
    /// The number of crashes with a restart.
    pub crashes: u8,
    /// The number of messages that may be delivered twice.
    pub duplicates: u8,
    /// The number of client retries.
    pub retries: u8,
    /// The highest term. Default: 4.
    pub terms: u64,
    /// The maximum number of messages in flight on one link. Default: 2.
    pub in_flight: u8,
    /// Whether messages on one link may overtake each other.
    pub reordering: bool,
    /// Whether nodes keep processing inputs during a disk sync.
    pub overlapping_syncs: bool,
    /// Whether the wall clocks are an hour apart.
    pub skewed_clocks: bool,
    /// Whether to begin with freshly started nodes instead of a cluster that is already serving.
    pub cold: bool,
    /// The approximate limit on states, which take about 1 KB each. Default: 3 million.
    pub max_states: usize,
    /// The time limit. Default: 60 s.
    pub time: Duration,
    /// The number of threads. With one, the counterexample is a shortest one. Default: one per core.
    pub threads: Option<usize>,
}

impl Default for ModelCheckOptions {
    fn default() -> ModelCheckOptions {
        ModelCheckOptions {
            ops: 2,
            clients: Vec::new(),
            timeouts: 1,
            crashes: 0,
            duplicates: 0,
            retries: 0,
            terms: 4,
            in_flight: 2,
            reordering: false,
            overlapping_syncs: false,
            skewed_clocks: false,
            cold: false,
            max_states: 3_000_000,
            time: Duration::from_secs(60),
            threads: None,
        }
    }
}

impl ModelCheckOptions {
    pub(super) fn bounds(&self, small: &ModelWorkload, target: &Target) -> Result<Bounds, Failure> {
        if !(1..=MAX_OPS).contains(&self.ops) || self.in_flight == 0 || self.max_states == 0 || self.threads == Some(0)
        {
            return Err(Failure::Usage(format!(
                "`ops` must be from 1 to {MAX_OPS}, and `in_flight`, `max_states` and `threads` at least 1"
            )));
        }
        let mut bounds = Bounds {
            timeouts: self.timeouts,
            crashes: self.crashes,
            duplicates: self.duplicates,
            retries: self.retries,
            terms: self.terms,
            in_flight: self.in_flight,
            reordering: self.reordering,
            overlapping_syncs: self.overlapping_syncs,
            skewed_clocks: self.skewed_clocks,
            warm: !self.cold,
            max_steps: usize::MAX,
            ..Bounds::new(small, self.ops.into())
        };
        let known = |word: &str| {
            let word = word.trim();
            let name = small.names.iter().copied().find(|name| *name == word).ok_or_else(|| {
                Failure::Usage(format!(
                    "--client: unknown operation `{word}`; expected one of {}",
                    small.names.join(", ")
                ))
            })?;
            match target.facts().serves(name) {
                true => Ok(name),
                false => Err(Failure::Usage(format!("--client: the {} target does not support {name}", target.kind()))),
            }
        };
        if !self.clients.is_empty() {
            let scripts = self.clients.iter().map(|script| script.split(',').map(known).collect());
            bounds.clients = scripts.collect::<Result<_, _>>()?;
        }
        Ok(bounds)
    }
}
