//! Describes a target: its name, options, node groups and guarantees.

use std::time::Duration;

use duress_core::plugin::{
    Administration, Bug, Group, Opt, OptionError, Opts, Rule, Shrink, Target, TargetFacts, Tolerance,
};
use duress_target_api::NodeId;
use smol_str::{SmolStr, ToSmolStr};

/// The largest cluster that the simulator runs, including helper nodes.
pub const MAX_NODES: u64 = 1_024;

/// The availability probe, which [`Node`](crate::Node) answers itself.
pub(crate) const PING: &str = "ping";
pub(crate) const RPC_TIMEOUT: &str = "rpc_timeout";
pub(crate) const COMPACT_AFTER: &str = "compact_after";
pub(crate) const DEFAULT_LOG_LENGTH: u64 = 4_096;

/// The option of a target that supports membership changes.
pub const SPARES: Opt =
    Opt::integer("spares", 0..=MAX_NODES, 0, "Number of nodes, counted from the last, that are absent until added.");

/// Accompanies [`compact_after`]. Turning it off breaks compaction.
pub const ATOMIC_COMPACTION: Opt =
    Opt::flag("atomic_compaction", true, "Whether a snapshot replaces the log at once, or after the log is truncated.");

/// A [`Target`] without planted bugs or administrative operations.
#[derive(Clone, Copy, Debug)]
pub struct Description {
    /// The name used in scenarios.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The category in listings.
    pub family: &'static str,
    /// The options.
    pub options: &'static [Opt],
    /// Computes the properties of a configuration, or refuses it.
    pub facts: fn(&Opts) -> Result<TargetFacts, OptionError>,
}

impl Target for Description {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn family(&self) -> &'static str {
        self.family
    }

    fn options(&self) -> &'static [Opt] {
        self.options
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let mut facts = (self.facts)(options)?;
        if !compacts_atomically(options) {
            facts.rules.push(Rule::breaks("a crash can erase a node's state", "compaction first truncates the log"));
        }
        if u64::from(facts.nodes()) > MAX_NODES {
            let helpers = facts.nodes() - facts.serving_nodes();
            let message =
                format!("the cluster has {} nodes with its helpers, and the limit is {MAX_NODES}", facts.nodes());
            let remedy = format!("use at most {} nodes", MAX_NODES - u64::from(helpers));
            return Err(OptionError::new(&["nodes"], message).suggest(remedy));
        }
        Ok(facts)
    }
}

/// A [`Description`] with planted bugs or tolerated faults. It supports membership changes if it has the option
/// [`SPARES`].
#[derive(Clone, Copy, Debug)]
pub struct ExtendedDescription {
    base: Description,
    bugs: &'static [Bug],
    tolerance: fn(&Opts) -> Option<Tolerance>,
}

impl Description {
    /// Adds planted bugs, which need the option [`Opt::bug`], and a function that gives the tolerated faults.
    pub const fn with(self, bugs: &'static [Bug], tolerance: fn(&Opts) -> Option<Tolerance>) -> ExtendedDescription {
        ExtendedDescription { base: self, bugs, tolerance }
    }

    /// Like [`with`](Self::with), for a target that tolerates the default plan and no further faults.
    pub const fn with_bugs(self, bugs: &'static [Bug]) -> ExtendedDescription {
        self.with(bugs, |_| None)
    }
}

impl Target for ExtendedDescription {
    fn name(&self) -> &'static str {
        self.base.name
    }

    fn about(&self) -> &'static str {
        self.base.about
    }

    fn family(&self) -> &'static str {
        self.base.family
    }

    fn options(&self) -> &'static [Opt] {
        self.base.options
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let mut facts = self.base.facts(options)?;
        if let Some(tolerance) = self.tolerance(options).filter(|_| facts.synchronous) {
            facts.assumes = format!("{}; {}", facts.assumes, tolerance.assumption()).into();
        }
        Ok(facts)
    }

    fn administration(&self, options: &Opts) -> Administration {
        let membership = options.has(SPARES.name);
        let spares = if membership { founders(options)..options.integer("nodes") as u16 } else { 0..0 };
        Administration {
            membership,
            absent: spares.map(|node| NodeId(node).to_smolstr()).collect(),
            ..Default::default()
        }
    }

    fn tolerance(&self, options: &Opts) -> Option<Tolerance> {
        (self.tolerance)(options)
    }

    fn bugs(&self) -> Vec<Bug> {
        self.bugs.to_vec()
    }
}

/// A planted bug that the target's default workload exposes.
pub const fn bug(name: &'static str, about: &'static str) -> Bug {
    Bug { name, about, workload: None }
}

/// The number of initial members of a target with [`SPARES`].
pub fn founders(options: &Opts) -> u16 {
    options.integer("nodes").saturating_sub(options.integer(SPARES.name)) as u16
}

/// The option of a [`System`](crate::System) that has a [snapshot](crate::System::snapshot). Hunts try short logs.
pub const fn compact_after() -> Opt {
    let doc = "Number of log records at which a node compacts its log, if the log has doubled since the last time.";
    Opt::integer(COMPACT_AFTER, 1..=1_000_000_000, DEFAULT_LOG_LENGTH, doc).hunted(2, 64).shrunk(Shrink::Less)
}

pub(crate) fn compacts_atomically(options: &Opts) -> bool {
    !options.has(ATOMIC_COMPACTION.name) || options.flag(ATOMIC_COMPACTION.name)
}

/// The option of a [`System`](crate::System) that makes calls. The default is in milliseconds.
pub const fn rpc_timeout(default: u64) -> Opt {
    Opt::millis(RPC_TIMEOUT, 10..=60_000, default, "Time after which a node gives up a call to another node.")
}

/// The facts of a [`System`](crate::System) that serves `functions`, before it adds its guarantees.
pub fn base_facts(options: &Opts, functions: &[&'static str]) -> TargetFacts {
    let defaults = TargetFacts::default();
    let servers = match options.has("nodes") {
        true => Group::servers(options.integer("nodes") as u16),
        false => Group { option: None, ..Group::servers(1) },
    };
    TargetFacts {
        groups: vec![servers],
        roles: &["replica"],
        attempt_timeout: options.duration("attempt_timeout"),
        notice: if options.has(RPC_TIMEOUT) { options.duration(RPC_TIMEOUT) } else { defaults.notice },
        probe: PING,
        functions: [functions, &[PING]].concat().into(),
        ..defaults
    }
}

/// A group of nodes that serve no clients. Their IDs follow those of the preceding groups.
pub fn helpers(name: &'static str, prefix: &'static str, count: u16) -> Group {
    Group { name: SmolStr::new_static(name), prefix: SmolStr::new_static(prefix), count, serves: false, option: None }
}

/// The interval at which a protocol with its own retransmissions looks for those that are due.
pub fn tick_interval(retry_after: Duration) -> Duration {
    (retry_after / 4).min(Duration::from_millis(25))
}

/// The first `nodes` nodes, without `me`.
pub fn peers(nodes: u16, me: NodeId) -> impl Iterator<Item = NodeId> {
    (0..nodes).map(NodeId).filter(move |node| *node != me)
}
