//! The `calls` target: options and guarantees.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "calls",
    about: "RPC to a counter and queue server: at most once, at least once or exactly once",
    family: "remote calls",
    options: &[
        Opt::nodes(1..=1, 1),
        Opt::flag("retry", true, "Whether clients retry after a timeout, so that each call executes at least once."),
        Opt::choice(
            "deduplication",
            &[
                ("disk", "cached replies survive restarts; calls execute exactly once"),
                ("memory", "cached replies are lost on restart"),
                ("nothing", "no cache; a retried call executes again"),
            ],
            "Storage of the reply cache that deduplicates retries.",
        ),
        Opt::millis("attempt_timeout", 1..=60_000, 200, "Timeout before a client retries."),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[
    bug("compaction-drops-replies", "Log compaction omits the reply cache."),
    bug("replay-caches-first-reply", "Recovery keeps each client's first reply instead of its last."),
]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let repeats = options.flag("retry");
    let mut rules = Vec::new();
    if repeats && options.choice("deduplication") != "disk" {
        rules.push(Rule::breaks(
            "a call can execute twice",
            "the client retries after a lost reply, and the server has no record of the first attempt",
        ));
    }
    if !repeats {
        rules
            .push(Rule::costs("many calls have an indeterminate outcome", "a call whose reply is lost is not retried"));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(1)],
        roles: &["server"],
        exactly_once: repeats,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "increment",
        functions: (&["increment", "read", "enqueue", "dequeue"]).into(),
        promises: "acknowledged calls execute exactly once, and other calls at most once".into(),
        rules,
        ..TargetFacts::default()
    })
}
