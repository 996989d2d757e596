//! Groups the subcommands by task in the top-level help. clap itself prints only one flat list.

use std::fmt::Write;

/// Each heading with its commands, in display order.
const GROUPS: [(&str, &[&str]); 9] = [
    ("Get started", &["run", "init", "doctor", "list", "explain"]),
    ("Find bugs", &["hunt", "suite", "model", "maelstrom", "conform", "schedule"]),
    ("Use many machines", &["campaign", "merge"]),
    ("Investigate and report failures", &["replay", "serve", "diagram", "bundle"]),
    ("Validate a configuration", &["validate", "compare", "classify"]),
    ("Check histories", &["check", "reduce", "convert", "generate"]),
    (
        "Operate a long-running cluster",
        &["up", "down", "ps", "context", "status", "top", "events", "logs", "kv", "lock", "load", "exec", "record"],
    ),
    (
        "Inject and heal faults in a long-running cluster",
        &["fault", "heal", "kill", "power", "restart", "pause", "resume", "leave", "join"],
    ),
    ("Utilities", &["clock", "cleanup", "completions", "man"]),
];

/// The help template of the top-level command. The subcommands stay visible to completions and man pages.
pub(super) fn help_template(command: &clap::Command) -> String {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let row = |name: &str, description: &str| format!("  {literal}{name:<11}{literal:#}  {description}\n");
    let mut template = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let description = command.find_subcommand(name).and_then(clap::Command::get_about);
            template += &row(name, &description.map(|text| text.ansi().to_string()).unwrap_or_default());
        }
    }
    // clap adds this subcommand only when it builds the command.
    template += &row("help", "Show the options and examples of a command");
    template + &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// The template of the top-level `-h`, with the names of each group on one line.
pub(super) fn brief_template(command: &clap::Command) -> String {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let mut template = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = write!(template, "\n{header}{heading}:{header:#}\n  {literal}{}{literal:#}", names.join(" "));
    }
    template + "{after-help}"
}
