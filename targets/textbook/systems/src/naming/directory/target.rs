//! The `directory` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, base_facts, bug, compact_after, helpers,
    rpc_timeout,
};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "directory",
    about: "a directory that locates migrating objects, iteratively or recursively",
    family: "naming",
    options: &[
        Opt::nodes(2..=MAX_NODES - 1, 3),
        Opt::choice(
            "resolution",
            &[
                ("iterative", "a node asks the directory for the location, caches it, and contacts the server"),
                ("recursive", "the directory relays every request and its reply"),
            ],
            "How a request reaches its object.",
        ),
        Opt::flag("versions", true, "Whether a server refuses requests that name an outdated location."),
        Opt::millis("move_every", 10..=60_000, 200, "Interval at which the directory migrates an object."),
        Opt::millis(
            "cache_time",
            1..=3_600_000,
            500,
            "Longest time for which a node caches a location; 500ms if empty.",
        )
        .unset(),
        Opt::integer("object_size", 16..=16_384, 256, "Size of an object in bytes."),
        rpc_timeout(400),
        Opt::attempt_timeout(2_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug(
    "release-not-logged",
    "A server that gives an object away does not log that, and serves its old copy after a restart.",
)]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.choice("resolution") == "recursive" && options.maybe_duration("cache_time").is_some() {
        return Err(OptionError::new(&["cache_time", "resolution"], "recursive resolution has no cache"));
    }
    let mut facts = base_facts(options, &["read", "write"]);
    facts.groups.push(helpers("directories", "d", 1));
    facts.probe = "write";
    facts.promises = "reads return the latest write, although objects migrate".into();
    facts.rules.push(Rule::costs("an object is unavailable while its server is down", "objects are not replicated"));
    if !options.flag("versions") {
        facts.rules.push(Rule::breaks("reads can be stale", "a server serves an object that has moved away"));
    }
    Ok(facts)
}

pub struct Config {
    pub(super) servers: u16,
    pub(super) is_recursive: bool,
    pub(super) checks_versions: bool,
    pub(super) move_every: Duration,
    pub(super) cache_time: Duration,
    pub(super) object_size: usize,
    seed: Seed,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        Config {
            servers: options.integer("nodes") as u16,
            is_recursive: options.choice("resolution") == "recursive",
            checks_versions: options.flag("versions"),
            move_every: options.duration("move_every"),
            cache_time: options.maybe_duration("cache_time").unwrap_or(Duration::from_millis(500)),
            object_size: options.integer("object_size") as usize,
            seed,
        }
    }

    pub(super) fn directory(&self) -> NodeId {
        NodeId(self.servers)
    }

    /// The server of an object that has never moved.
    pub(super) fn home(&self, key: &str) -> NodeId {
        NodeId(self.seed.derive(key).decide(&[]).below(self.servers.into()) as u16)
    }
}
