//! Every key of a scenario, in Markdown: a generated part of `docs/reference.md`.

use std::fmt::Write;

use duress_core::migration;
use duress_core::plugin::docs;
use duress_fault::{AdminFault, Effect, HostFault, Kind, On};

use crate::document;
use crate::error::Problem;
use crate::faults::effects;
use crate::fields::Field;
use crate::limits::LIMITS;

/// A key's name, allowed values, default and description.
type Key = (&'static str, &'static str, &'static str, &'static str);

/// The keys of a scenario.
const SCENARIO: &[Key] = &[
    (
        "name",
        "letters, digits, `-`, `_` and `.`",
        "the file name",
        "The name of the directory that stores this scenario's runs.",
    ),
    (
        "target",
        "a target name, or a map with `kind` and options",
        "",
        "The system under test. This is the only required key.",
    ),
    (
        "workload",
        "a workload name, a map with `kind` and options, or a list of these",
        "`register`",
        "The operations that clients perform.",
    ),
    (
        "clients",
        "1 to 16",
        "2, or 1 with `hosts: {network: host}`",
        "The number of client hosts (`c1`, `c2`, …). Clients are distributed across them.",
    ),
    (
        "duration",
        "1s to 24h",
        "30s",
        "The length of the main phase, in which the workload runs and faults are injected.",
    ),
    ("hosts", "a map", "", "Node placement for the `docker`, `vm` and `ssh` [backends](backends.md)."),
    (
        "keep",
        "a list of paths",
        "",
        "Files and directories at which the writes of programs outlast the run. See [your files](safety.md#what-programs-write).",
    ),
    (
        "faults",
        "`none`, `default`, a list of kinds, a plan, or a list of scripted faults",
        "`default`",
        "The [faults](faults/README.md) to inject. The [default](schedules.md) is `[partition, kill, pause]` for most targets.",
    ),
    (
        "steps",
        "a list of timed operations and load changes",
        "",
        "Written by `duress record`: see [steps](operators.md#steps).",
    ),
    (
        "checkers",
        "a list of checkers, by name or as a map with options",
        "the workload's checkers",
        "The checkers that determine the verdict. A map with `command` adds [a checker program](custom-checks.md).",
    ),
    (
        "log_patterns",
        "a map with `add` and `ignore`, each a regular expression or a list of them, and `marks`",
        "",
        "Additional log lines that make a run invalid, and lines to ignore. See [checkers](checkers.md). `marks` maps names \
         to regular expressions; see [hunting](hunting.md#marks).",
    ),
    (
        "known_findings",
        "a list of maps with `property`, `reason` and optionally `signature`",
        "",
        "Open bugs, which hunts and suites report without failing. See [hunting](hunting.md#known-findings).",
    ),
    ("limits", "a map", "", "Resource limits and service requirements."),
    ("seed", "an integer", "random", "The seed of all random decisions."),
    ("format", "1", "", "Written into repros and stored scenarios: the version of their format."),
    (
        "secrets",
        "a map",
        "",
        "Written into repros and stored scenarios: the [source of each secret](secrets.md#references).",
    ),
];

/// The keys of `hosts`.
const HOSTS: &[Key] = &[
    ("image", "an image name", "", "The container image."),
    ("disk", "a file", "", "The disk image of virtual machines."),
    ("ssh", "a list of destinations", "", "The SSH hosts, such as `user@host`."),
    ("network", "`overlay` or `host`", "`overlay`", "With `host`, nodes use the real network of the SSH hosts."),
    ("keep_agent", "`true` or `false`", "`false`", "Whether the agent binary stays on SSH hosts for later runs."),
    ("clocks", "`process` or `machine`", "`process`", "With `machine`, clock faults change a VM's kernel clock."),
    ("memory_mb", "64 to 1048576", "", "The memory of each container or VM, in MiB."),
    ("cpus", "0.05 to 512", "", "The number of CPUs of each container or VM."),
];

/// The keys of `faults` where they are planned.
const PLAN: &[Key] = &[
    (
        "kinds",
        "a list of kinds, or a map from kinds to weights",
        "`[partition, kill, pause]`",
        "The fault kinds to draw from.",
    ),
    ("interval", "100ms to 24h", "5s", "The time between the starts of consecutive faults."),
    ("duration", "10ms to 24h", "2.5s, at most half the interval", "The length of each fault, varied by up to 25%."),
    ("overlap", "1 to 10", "1", "The maximum number of active faults."),
    (
        "keep_majority",
        "`true` or `false`",
        "`false`",
        "Whether every fault leaves a majority of the nodes alive and connected.",
    ),
    ("grudges", "a list of grudges", "depends on the target", "The grudges that link faults draw from."),
    ("clients", "`stay` or `split`", "`stay`", "Whether client hosts are partitioned too."),
    ("kill", "a list of selectors or hosts", "depends on the target", "The selectors that `kill` draws from."),
    ("pause", "a list of selectors or hosts", "depends on the target", "The selectors that `pause` draws from."),
    (
        "hosts",
        "a list of selectors or hosts",
        "depends on the target",
        "The selectors that all other host faults draw from.",
    ),
    (
        "admin_hosts",
        "a list of selectors or hosts",
        "`hosts` if given, else `[one, leader]`",
        "The selectors of `action`, `remove-node`, `replace-node`, `wipe`, `restore` and `damage`.",
    ),
    ("port", "1 to 65535", "all ports", "The port that link faults are limited to."),
];

/// The keys of a scripted fault, besides its kind.
const SCRIPTED: &[Key] = &[
    ("at", "a duration", "", "The start time, relative to the main phase."),
    ("when", "a trigger", "", "A [trigger](schedules.md#triggers) that starts the fault, instead of `at`."),
    ("after", "a duration", "0s", "The delay after the trigger or the previous step."),
    (
        "duration",
        "a duration",
        "",
        "The time from injection to healing. [Some kinds](schedules.md#faults-without-a-duration) need none.",
    ),
    ("name", "a string", "", "A name for triggers to refer to."),
    ("times", "1 to 1000", "1", "The number of repetitions."),
    ("every", "a duration", "", "The interval between repetitions."),
    ("sequence", "a list of steps", "", "Steps that run one after another."),
    ("parallel", "a list of steps", "", "Steps that start together."),
];

/// The reference of all keys that no target and no workload declares.
pub fn reference() -> String {
    let sections = [
        ("## Scenario", table(SCENARIO)),
        ("### hosts", table(HOSTS)),
        ("### limits", docs::table(LIMITS)),
        ("### faults, planned", table(PLAN) + "\nA kind's name as a key sets its parameters: `delay: {by: 30ms}`.\n"),
        (
            "### faults, scripted",
            table(SCRIPTED) + "\nEach entry has one block or one [fault kind](faults/README.md).\n",
        ),
        ("### Old names", old_names()),
    ];
    sections.map(|(heading, body)| format!("{heading}\n\n{body}")).join("\n")
}

fn old_names() -> String {
    let mut text = String::from("| name | old name | where |\n|---|---|---|\n");
    let values = ("a fault's kind, selector, grudge or role", migration::names::FAULTS);
    for (place, renamed) in migration::scenario::RENAMED.into_iter().chain([values]) {
        for (current, old) in renamed {
            let _ = writeln!(text, "| `{current}` | `{old}` | {place} |");
        }
    }
    text
}

/// The Markdown table of all fault kinds, for `docs/faults/README.md`.
pub fn fault_table() -> String {
    let mut text = String::from("| kind | effect | example value | optional keys |\n|---|---|---|---|\n");
    let mut kinds = Kind::ALL.to_vec();
    kinds.sort_by_key(|(kind, _)| page(*kind));
    for (kind, description) in kinds {
        let (key, value) = if kind.on() == On::Links { ("grudge", "halves") } else { ("hosts", "one") };
        let example = effects::example(kind).map_or(value.to_owned(), |keys| format!("{{{key}: {value}, {keys}}}"));
        let keys = optional_keys(kind).expect("every example is valid");
        let keys: Vec<String> = keys.iter().map(|key| format!("`{key}`")).collect();
        let (_, page) = page(kind);
        let _ = writeln!(text, "| [`{kind}`]({page}.md) | {description} | `{example}` | {} |", keys.join(", "));
    }
    text
}

/// The position and name of the page that describes a kind.
fn page(kind: Kind) -> (u8, &'static str) {
    match kind.default_effects().first() {
        Some(Effect::Links(_)) => (0, "network"),
        Some(Effect::Hosts(HostFault::Clock { .. } | HostFault::Suspend)) => (2, "clocks"),
        Some(Effect::Hosts(HostFault::Disk(_) | HostFault::PowerLoss { .. })) => (3, "disks"),
        Some(Effect::Hosts(HostFault::Lie(_) | HostFault::Stall(_))) => (4, "messages"),
        Some(Effect::Hosts(HostFault::LostReply(_) | HostFault::Failover | HostFault::DnsFailure(_))) => {
            (6, "services")
        }
        Some(Effect::Admin(AdminFault::Data(_))) => (3, "disks"),
        _ if kind.is_admin() => (5, "actions"),
        _ => (1, "processes"),
    }
}

/// The keys that the parser looks for in addition to those of the kind's example.
fn optional_keys(kind: Kind) -> Result<Vec<&'static str>, Problem> {
    let example = document::parse(&format!("{{{}}}", effects::example(kind).unwrap_or_default()), None)?;
    let field = Field { node: &example, path: String::new() };
    let mut fields = field.fields("a map")?;
    effects::read(kind, &mut fields, &field)?;
    Ok(fields.absent())
}

fn table(keys: &[Key]) -> String {
    let mut text = String::from("| key | values | default | description |\n|---|---|---|---|\n");
    for (name, values, default, description) in keys {
        let _ = writeln!(text, "| `{name}` | {values} | {default} | {description} |");
    }
    text
}
