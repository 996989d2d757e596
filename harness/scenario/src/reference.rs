//! Every key of a scenario, in Markdown: a generated part of `docs/reference.md`.

use std::fmt::Write;

use duress_core::plugin::docs;
use duress_fault::{Kind, On};

use crate::faults::effects;
use crate::limits::LIMITS;

/// A key's name, allowed values, default and description.
type Key = (&'static str, &'static str, &'static str, &'static str);

/// The keys of a scenario.
const SCENARIO: &[Key] = &[
    ("name", "letters, digits, `-`, `_` and `.`", "the file's name", "Names the directory that runs are kept in."),
    (
        "target",
        "a target's name, or a map with its `kind` and its options",
        "",
        "What is put under duress. The one key that a file must have.",
    ),
    ("workload", "a workload's name, or a map with its `kind` and its options", "`register`", "What clients do."),
    (
        "clients",
        "1 to 16",
        "2, or 1 with `hosts: {network: host}`",
        "How many client hosts there are: `c1`, `c2`, …. Clients are spread over them.",
    ),
    ("time", "1s to 24h", "30s", "How long the main phase lasts, in which clients work and faults come."),
    (
        "hosts",
        "a map with `image` (a container image), `disk` (a file with a disk for virtual machines), `ssh` (a list of destinations), `network` (`overlay` or `host`: the real one of the hosts behind SSH), `keep_agent` (whether this program stays on them for the next run), `clocks` (`process` or `machine`: those of a virtual machine's kernel), `memory_mb` or `cpus` (how much each node's container or machine has)",
        "",
        "Where nodes run, for `--world docker`, `vm` and `ssh`: see [worlds](worlds.md).",
    ),
    (
        "faults",
        "`none`, kinds, a plan, or a list of timed faults",
        "partitions, crashes and pauses",
        "What is done to the target.",
    ),
    (
        "checkers",
        "a list of checkers, by name or as a map with options",
        "the workload's own",
        "What the run is judged by.",
    ),
    (
        "log_patterns",
        "a map with `add` and `ignore`, each a regular expression or a list of them",
        "",
        "Log lines that make a run invalid besides the built-in crash messages, and lines that never do: see [checkers](checkers.md).",
    ),
    ("limits", "a map", "", "What a run may cost, and what it must achieve."),
    ("seed", "a whole number", "a new one each time", "Fixes every choice."),
];

/// The keys of `faults` where they are planned.
const PLAN: &[Key] = &[
    (
        "kinds",
        "a list of kinds, or a map of kinds with how often each is used",
        "partition, crash, pause",
        "Which faults there are.",
    ),
    ("interval", "100ms to 24h", "5s", "From one fault to the next."),
    ("duration", "10ms to 24h", "2.5s, at most half the interval", "How long a fault lasts, give or take a quarter."),
    ("overlap", "1 to 10", "1", "How many faults may be in force at a time."),
    (
        "keep_majority",
        "`true` or `false`",
        "`false`",
        "Whether every fault leaves a majority of the nodes alive and connected.",
    ),
    ("grudges", "a list of grudges", "those that fit the target", "What faults of links are drawn from."),
    ("clients", "`stay` or `split`", "`stay`", "Whether client hosts are put on a side, too."),
    ("crash", "a list of selectors or hosts", "those that fit the target", "What crashes are drawn from."),
    ("pause", "a list of selectors or hosts", "those that fit the target", "What pauses are drawn from."),
    (
        "who",
        "a list of selectors or hosts",
        "those that fit the target",
        "What all other faults of hosts are drawn from.",
    ),
];

/// The keys of a timed fault, besides its kind.
const TIMED: &[Key] = &[
    ("at", "a time", "", "When it begins, from the start of the main phase."),
    ("when", "a trigger", "", "What it waits for, instead of a time: see [schedules](schedules.md)."),
    ("after", "a time", "0s", "How long after that, or after the step before it."),
    ("lasts", "a time", "", "How long it is in force."),
    ("name", "a short text", "", "By which others can wait for it."),
    ("times", "a number", "1", "How often it comes."),
    ("every", "a time", "", "From one time to the next."),
    ("sequence", "a list of such faults", "", "One after the other."),
    ("parallel", "a list of such faults", "", "All at the same time."),
];

/// The reference of all keys that no target and no workload declares.
pub fn reference() -> String {
    let mut text = format!("## Scenario\n\n{}\n### limits\n\n{}", table(SCENARIO), docs::table(LIMITS));
    let _ = write!(text, "\n### faults, planned\n\n{}", table(PLAN));
    text += "\nA kind's own name is a key, too, for what its faults do, as in the last table: `delay: {by: 30ms}`.\n";
    let _ = write!(text, "\n### faults, timed\n\n{}\n", table(TIMED));
    text += "And one of these kinds, with whom it hits and what it does:\n\n| kind | for example | |\n|---|---|---|\n";
    for (kind, description) in Kind::ALL {
        let targets = if kind.on() == On::Links { "grudge: halves" } else { "who: one" };
        let example = effects::example(*kind).map_or_else(String::new, |example| format!(", {example}"));
        let _ = writeln!(text, "| `{kind}` | `{kind}: {{{targets}{example}}}` | {description} |");
    }
    text
}

fn table(keys: &[Key]) -> String {
    let mut text = String::from("| key | is | default | |\n|---|---|---|---|\n");
    for (name, values, default, description) in keys {
        let _ = writeln!(text, "| `{name}` | {values} | {default} | {description} |");
    }
    text
}
