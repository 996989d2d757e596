//! The `gfs` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, MAX_NODES, base_facts, compact_after, helpers, rpc_timeout,
};

pub(super) static TARGET: Description = Description {
    name: "gfs",
    about: "a GFS-like store: a master, leases, chunk versions and record append",
    family: "storage",
    options: &[
        Opt::nodes(1..=MAX_NODES - 1, 4),
        Opt::integer("replicas", 1..=8, 3, "Number of chunkservers that store a chunk."),
        Opt::integer("chunk_size", 1..=1_000_000, 64, "Number of records in a chunk.").hunted(2, 64),
        Opt::millis(
            "cache_time",
            0..=3_600_000,
            1_000,
            "Time for which a client caches the locations of a file's chunks.",
        ),
        Opt::flag("cache_reads", false, "Whether reads use cached locations, as appends do."),
        Opt::flag("versions", true, "Whether chunk versions keep readers away from stale replicas."),
        Opt::millis("lease", 40..=60_000, 600, "Time without a heartbeat after which a chunkserver is replaced."),
        Opt::millis("repair_every", 10..=60_000, 100, "Interval at which the master re-replicates one chunk."),
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
        compact_after(),
        ATOMIC_COMPACTION,
    ],
    facts,
};

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.integer("replicas") > options.integer("nodes") {
        return Err(OptionError::new(&["replicas", "nodes"], "target.replicas exceeds target.nodes"));
    }
    let mut facts = base_facts(options, &["insert", "list"]);
    facts.groups.push(helpers("masters", "m", 1));
    facts.promises = "every read contains each acknowledged record at least once".into();
    facts.assumes = "the master and one current replica of each chunk keep their disks".into();
    facts.rules.push(Rule::costs("a record can appear more than once", "a failed append is repeated"));
    if !options.flag("versions") {
        facts.rules.push(Rule::breaks("reads can miss records", "a replica that missed appends is still served"));
    }
    if options.flag("cache_reads") {
        facts.rules.push(Rule::breaks("reads can miss records", "a cached location can name a stale replica"));
    }
    Ok(facts)
}

pub struct Config {
    pub(super) servers: u16,
    pub(super) replicas: usize,
    pub(super) chunk_size: u64,
    pub(super) cache_time: Duration,
    pub(super) caches_reads: bool,
    pub(super) checks_versions: bool,
    pub(super) lease: Duration,
    pub(super) repair_every: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        Config {
            servers: options.integer("nodes") as u16,
            replicas: options.integer("replicas") as usize,
            chunk_size: options.integer("chunk_size"),
            cache_time: options.duration("cache_time"),
            caches_reads: options.flag("cache_reads"),
            checks_versions: options.flag("versions"),
            lease: options.duration("lease"),
            repair_every: options.duration("repair_every"),
        }
    }

    pub(super) fn master(&self) -> NodeId {
        NodeId(self.servers)
    }
}
