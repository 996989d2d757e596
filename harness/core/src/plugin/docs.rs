//! Renders plugin descriptions as Markdown, for the generated parts of `docs/reference.md`.

use std::fmt::Write;

use crate::plugin::{Kind, Opt, Opts, Plugs, Target, Usual, Value, Workload, duration};

/// Renders the reference of all targets and workloads.
pub fn reference(plugs: &Plugs<'_>) -> String {
    let mut text = String::from("## Targets\n");
    for target in plugs.targets {
        text += &format!("\n{}", self::target(*target));
    }
    text += "\n## Workloads\n";
    for workload in plugs.workloads {
        text += &format!("\n{}", self::workload(*workload));
    }
    text
}

/// Renders a target's options and its default guarantees.
pub fn target(target: &dyn Target) -> String {
    let mut text = format!("### {}\n\n{}.\n\n{}", target.name(), capital(target.about()), table(target.options()));
    if let Ok(facts) = target.facts(&Opts::usual(target.options())) {
        text += &format!("\nServes {}.", names(&facts.functions));
        for (what, words) in [("Promises", facts.promises), ("Assumes", facts.assumes)] {
            if !words.is_empty() {
                text += &format!(" {what}, with these defaults: {words}.");
            }
        }
        text += "\n";
    }
    text
}

/// A workload: its options.
pub fn workload(workload: &dyn Workload) -> String {
    let options = Opts::usual(workload.options());
    format!(
        "### {}\n\n{}.\n\n{}\nAsks for {}.\n",
        workload.name(),
        capital(workload.about()),
        table(workload.options()),
        names(&workload.functions(&options))
    )
}

/// A table of options.
pub fn table(options: &[Opt]) -> String {
    let mut text = String::from("| option | is | default | |\n|---|---|---|---|\n");
    for (path, option) in all(options) {
        let empty = if option.optional { ", or empty" } else { "" };
        // Writing to a `String` cannot fail.
        let _ = writeln!(
            text,
            "| `{path}` | {}{empty} | {} | {} |",
            possible(&option.kind),
            usual(option),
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
        found.push((option.name.to_owned(), option));
        let (inner, between) = match option.kind {
            Kind::Group(inner) => (inner, "."),
            Kind::Groups(inner) => (inner, ".NAME."),
            Kind::List(inner) => (inner, ".N."),
            _ => continue,
        };
        found.extend(all(inner).into_iter().map(|(path, of)| (format!("{}{between}{path}", option.name), of)));
    }
    found
}

/// Describes the values that an option accepts.
pub fn possible(kind: &Kind) -> String {
    match kind {
        Kind::Integer { least, most } => format!("{least} to {most}"),
        Kind::Percent => "0% to 100%".into(),
        Kind::Number { least, most } => format!("a number, {least} to {most}"),
        Kind::Duration { least, most } => format!("{} to {}", duration::format(*least), duration::format(*most)),
        Kind::Flag => "`true` or `false`".into(),
        Kind::Choice(of) => {
            let names: Vec<&str> = of.iter().map(|(name, _)| *name).collect();
            self::names(&names)
        }
        Kind::Text { wanted, .. } => (*wanted).into(),
        Kind::Weights { names, most } => format!("weights from 0 to {most} for {}", self::names(names)),
        Kind::Bug => "a bug of this target (`duress list bugs`), or `none`".into(),
        Kind::Words => "a list of texts".into(),
        Kind::Pairs => "names with a text each".into(),
        Kind::Folder => "a directory".into(),
        Kind::File => "a file".into(),
        Kind::Group(_) => "a map".into(),
        Kind::Groups(_) => "names with a map each".into(),
        Kind::List(_) => "a list of maps".into(),
    }
}

/// Describes an option's default.
pub fn usual(option: &Opt) -> String {
    match option.usual {
        Usual::Integer(number) => number.to_string(),
        Usual::Number(number) => number.to_string(),
        Usual::Duration(time) => duration::format(time),
        Usual::Flag(flag) => format!("`{flag}`"),
        Usual::Name(name) => format!("`{name}`"),
        Usual::Weights(weights) => weights.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        Usual::Nothing => "empty".into(),
        Usual::From { words, .. } => words.into(),
    }
}

/// A value as it would be typed.
pub fn typed(value: &Value) -> String {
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
    if let Kind::Choice(of) = option.kind {
        let each: Vec<String> = of.iter().map(|(name, about)| format!("`{name}`: {about}")).collect();
        text += &format!(" {}.", each.join("; "));
    }
    if let Some((from, to)) = option.hunted {
        let unit = if matches!(option.kind, Kind::Duration { .. }) { "ms" } else { "" };
        text += &format!(" Hunts draw it from {from}{unit} to {to}{unit} where it is the default.");
    }
    text.replace('|', "\\|")
}

fn names(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    quoted.join(", ")
}

fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Replaces the text between `<!-- begin generated: NAME -->` and `<!-- end generated: NAME -->`. `None` if a marker is
/// missing.
pub fn filled(text: &str, name: &str, with: &str) -> Option<String> {
    let (begin, end) = (format!("<!-- begin generated: {name} -->\n"), format!("<!-- end generated: {name} -->"));
    let (before, rest) = text.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{begin}\n{}\n\n{end}{after}", with.trim()))
}
