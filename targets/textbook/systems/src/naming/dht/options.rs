//! The options, guarantees and assumptions that the distributed hash tables share.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_core::seed::Seed;
use duress_textbook_common::{base_facts, founders};

pub(crate) const REPLICAS: Opt = Opt::integer("replicas", 1..=8, 3, "Number of closest nodes that store a key.");
pub(crate) const REPUBLISH: Opt =
    Opt::millis("republish_every", 100..=3_600_000, 1_000, "Interval at which keys are stored again.");
pub(crate) const HAND_OVER: Opt = Opt::flag("hand_over", true, "Whether keys move when a node joins or leaves.");

/// The longest republishing interval for which a run waits at its end, to count the replicas.
const MAX_AWAITED_INTERVAL: Duration = Duration::from_secs(5);

/// The time in which the tables and the replicas recover from a failure.
fn recovery(options: &Opts) -> Duration {
    options.duration("republish_every") * 2 + options.duration("rpc_timeout") * 4
}

pub(crate) fn facts(options: &Opts, functions: &[&'static str]) -> Result<TargetFacts, OptionError> {
    if options.integer("replicas").max(2) > founders(options).into() {
        let message = "target.replicas exceeds target.nodes without the spares, or fewer than two nodes remain";
        return Err(OptionError::new(&["replicas", "nodes", "spares"], message));
    }
    let mut facts = base_facts(options, &[functions, &["store", "fetch"]].concat());
    if options.duration("republish_every") <= MAX_AWAITED_INTERVAL {
        facts.functions.to_mut().push("holdings");
        facts.settle = recovery(options);
    }
    facts.synchronous = true;
    facts.promises = "lookups find every stored key, and lost replicas are replaced".into();
    facts.assumes = "there is no partition".into();
    if options.integer("replicas") == 1 && functions.is_empty() {
        facts.rules.push(Rule::breaks("a restart loses keys", "each key is in the memory of one node"));
    }
    if !options.flag("hand_over") {
        facts.rules.push(Rule::breaks("departures can lose keys", "a node that leaves takes its replicas along"));
    }
    Ok(facts)
}

pub(crate) fn tolerance(options: &Opts) -> Option<Tolerance> {
    let timeout = options.duration("rpc_timeout");
    let mut faults = vec![("kill", timeout * 8), ("pause", timeout * 3)];
    if options.integer("replicas").max(2) < founders(options).into() {
        faults.extend([("remove-node", timeout * 8), ("replace-node", Duration::ZERO)]);
    }
    Some(Tolerance::new(faults, recovery(options)))
}

pub struct Config<T> {
    pub(crate) seed: Seed,
    pub(crate) nodes: u16,
    /// The number of initial members.
    pub(crate) founders: u16,
    pub(crate) replicas: usize,
    pub(super) republish_every: Duration,
    pub(super) hands_over: bool,
    pub(crate) rpc_timeout: Duration,
    pub(crate) overlay: T,
}

impl<T> Config<T> {
    pub(super) fn new(options: &Opts, seed: Seed, overlay: T) -> Config<T> {
        Config {
            seed,
            nodes: options.integer("nodes") as u16,
            founders: founders(options),
            replicas: options.integer("replicas") as usize,
            republish_every: options.duration("republish_every"),
            hands_over: options.flag("hand_over"),
            rpc_timeout: options.duration("rpc_timeout"),
            overlay,
        }
    }

    /// The hash of a key.
    pub(super) fn position(&self, key: u64) -> u64 {
        self.seed.decide(&[1, key]).bits()
    }
}
