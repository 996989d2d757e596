//! Renders plugin descriptions as Markdown, for the generated parts of `docs/reference.md`.

use std::fmt::Write;

use crate::plugin::{Opt, OptionDefault, OptionKind, Opts, PluginCatalog, Target, Value, Workload, duration};

/// Renders the reference of all targets and workloads.
pub fn reference(plugins: &PluginCatalog<'_>) -> String {
    let mut text = String::from("## Targets\n");
    for target in plugins.targets {
        text += &format!("\n{}", self::target(*target));
    }
    text += "\n## Workloads\n";
    for workload in plugins.workloads {
        text += &format!("\n{}", self::workload(*workload));
    }
    text
}

/// Renders a target's options and its default guarantees.
pub fn target(target: &dyn Target) -> String {
    let mut text = format!("### {}\n\n{}.\n\n{}", target.name(), capitalize(target.about()), table(target.options()));
    if let Ok(facts) = target.facts(&Opts::defaults(target.options())) {
        text += &format!("\n- Operations: {}\n", names(&facts.functions));
        for (label, words) in [("Guarantees", facts.promises), ("Assumptions", facts.assumes)] {
            if !words.is_empty() {
                text += &format!("- {label} (with the default options): {words}\n");
            }
        }
    }
    text
}

/// A workload: its options.
pub fn workload(workload: &dyn Workload) -> String {
    let options = Opts::defaults(workload.options());
    format!(
        "### {}\n\n{}.\n\n{}\nRequired operations: {}.\n",
        workload.name(),
        capitalize(workload.about()),
        table(workload.options()),
        names(&workload.functions(&options))
    )
}

/// A table of options.
pub fn table(options: &[Opt]) -> String {
    let mut text = String::from("| option | values | default | description |\n|---|---|---|---|\n");
    for (path, option) in all(options) {
        let empty = if option.optional { ", or empty" } else { "" };
        // Writing to a `String` cannot fail.
        let _ = writeln!(
            text,
            "| `{path}` | {}{empty} | {} | {} |",
            describe_kind(&option.kind),
            describe_default(option),
            meaning(option)
        );
    }
    text
}

/// Flattens nested options, pairing each with its dotted path. `NAME` stands for a user-defined name and `N` for a list
/// index.
pub fn all(options: &[Opt]) -> Vec<(String, &Opt)> {
    let mut found = Vec::new();
    for option in options {
        let name = option.name;
        found.push((name.to_owned(), option));
        let (inner, between) = match option.kind {
            OptionKind::Group(inner) => (inner, "."),
            OptionKind::Groups(inner) => (inner, ".NAME."),
            OptionKind::List(inner) => (inner, ".N."),
            _ => continue,
        };
        let inner = all(inner).into_iter();
        found.extend(inner.map(|(path, nested)| (format!("{name}{between}{path}"), nested)));
    }
    found
}

/// Describes the values that an option accepts.
pub fn describe_kind(kind: &OptionKind) -> String {
    match kind {
        OptionKind::Integer { least: min, most: max } => format!("{min} to {max}"),
        OptionKind::Percent => "0% to 100%".into(),
        OptionKind::Number { least: min, most: max } => format!("a number, {min} to {max}"),
        OptionKind::Duration { least: min, most: max } => {
            format!("{} to {}", duration::format(*min), duration::format(*max))
        }
        OptionKind::Flag => "`true` or `false`".into(),
        OptionKind::Choice(choices) => {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            self::names(&names)
        }
        OptionKind::Text { wanted, .. } => (*wanted).into(),
        OptionKind::Weights { names, most: max } => format!("weights from 0 to {max} for {}", self::names(names)),
        OptionKind::Bug => "a planted bug (`duress list bugs`), or `none`".into(),
        OptionKind::Words => "a list of strings".into(),
        OptionKind::Pairs => "a map of strings".into(),
        OptionKind::Folder => "a directory".into(),
        OptionKind::File => "a file".into(),
        OptionKind::Group(_) => "a map".into(),
        OptionKind::Groups(_) => "a map of maps".into(),
        OptionKind::List(_) => "a list of maps".into(),
    }
}

/// Describes an option's default.
pub fn describe_default(option: &Opt) -> String {
    match option.usual {
        OptionDefault::Integer(number) => number.to_string(),
        OptionDefault::Number(number) => number.to_string(),
        OptionDefault::Duration(time) => duration::format(time),
        OptionDefault::Flag(flag) => format!("`{flag}`"),
        OptionDefault::Name(name) => format!("`{name}`"),
        OptionDefault::Weights(weights) => weights.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        OptionDefault::Nothing => "empty".into(),
        OptionDefault::From { words, .. } => words.into(),
    }
}

/// A value as it would be typed.
pub fn format_value(value: &Value) -> String {
    match value {
        Value::Integer(number) => number.to_string(),
        Value::Number(number) => number.to_string(),
        Value::Duration(time) => duration::format(*time),
        Value::Flag(flag) => flag.to_string(),
        Value::Name(name) => (*name).into(),
        Value::Text(text) => text.to_string(),
        Value::Weights(weights) => format!("{weights:?}"),
        Value::Words(words) => format!("{words:?}"),
        Value::Pairs(pairs) => format!("{pairs:?}"),
        Value::Group(options) => format!("{options:?}"),
        Value::Groups(groups) => format!("{groups:?}"),
        Value::List(list) => format!("{list:?}"),
        Value::Nothing => "null".into(),
    }
}

fn meaning(option: &Opt) -> String {
    let mut text = option.doc.to_owned();
    if let OptionKind::Choice(choices) = option.kind {
        let each: Vec<String> = choices.iter().map(|(name, description)| format!("`{name}`: {description}")).collect();
        text += &format!(" {}.", each.join("; "));
    }
    if let Some((from, to)) = option.hunted {
        let unit = if matches!(option.kind, OptionKind::Duration { .. }) { "ms" } else { "" };
        text += &format!(" Unless it is set, hunts may vary it from {from}{unit} to {to}{unit}.");
    }
    text.replace('|', "\\|")
}

fn names(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    quoted.join(", ")
}

fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Replaces the text between `<!-- begin generated: NAME -->` and `<!-- end generated: NAME -->`. `None` if a marker is
/// missing.
pub fn replace_generated(text: &str, name: &str, with: &str) -> Option<String> {
    let begin = format!("<!-- begin generated: {name} -->\n");
    let end = format!("<!-- end generated: {name} -->");
    let (before, rest) = text.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{begin}\n{}\n\n{end}{after}", with.trim()))
}
