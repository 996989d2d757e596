//! MongoDB: computes the effective settings of `mongod` from its file and its flags.

pub(crate) mod rules;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::Impact::Rejected;
use crate::analysis::on_off;
use crate::catalog::{Catalog, Kind};
use crate::shared_rules::reject_value;
use crate::source::{Line, Loader, Source, quote};
use crate::yaml::{self, Node};
use crate::{Analysis, Error, Location, unrecognized};

pub(crate) static OPTIONS: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(include_str!("options.txt")));

/// The log message of a server that accepts connections. Releases differ in the case of the first letter.
pub(crate) const READY: &str = "aiting for connections";
/// The beginning of the keys of server parameters.
pub(crate) const PARAMETER: &str = "setParameter.";
/// The flags that take `true` or `false`. All other booleans are switches.
const BOOLEAN_FLAGS: [&str; 3] = ["--enableMajorityReadConcern", "--wiredTigerIndexPrefixCompression", "--serverless"];

/// Whether the top-level keys of a YAML file, or else its lines, are those of `mongod`.
pub(crate) fn is_file(keys: &[String], lines: &[&str]) -> bool {
    let is_section = |key: &&String| OPTIONS.starting_with(key.split('.').next().unwrap_or_default()).next().is_some();
    let is_flag = |line: &&&str| line.split_once('=').is_some_and(|(name, _)| OPTIONS.contains(&flag(name)));
    let marks = ["systemLog", "processManagement", "dbPath", "dbpath", "bindIp", "replSet", "wiredTiger"];
    let (known, all) = match keys.len() {
        0 => (lines.iter().filter(is_flag).count(), lines.len()),
        all => (keys.iter().filter(is_section).count(), all),
    };
    known * 2 > all && lines.iter().any(|line| marks.iter().any(|mark| line.contains(mark)))
}

fn flag(name: &str) -> String {
    format!("--{}", name.trim())
}

pub(crate) fn analyze(file: &Source, _: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    // The first releases had lines of the form `flag=value`, which the server still reads.
    let first = file.text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    if first.and_then(|line| line.chars().find(|c| "=:".contains(*c))) == Some('=') {
        read_assignments(file, analysis);
    } else if let Some(document) = yaml::load(file, analysis)? {
        read_section(file, "", &document.root, analysis);
    }
    read_flags(&analysis.launch.arguments.clone().unwrap_or_default(), analysis);
    rules::startup(analysis);
    rules::writes(analysis);
    Ok(())
}

fn read_assignments(file: &Source, analysis: &mut Analysis) {
    for (at, line) in file.lines() {
        match line.split('#').next().unwrap_or_default().trim() {
            "" => {}
            line => match line.split_once('=') {
                Some((name, value)) => apply(analysis, &flag(name), value.trim(), &at),
                None => analysis.report_at(Rejected, "", &at, "The line is no setting", "Write `key: value` lines"),
            },
        }
    }
}

fn read_section(file: &Source, prefix: &str, section: &Node, analysis: &mut Analysis) {
    for entry in section.entries() {
        let name = format!("{prefix}{}", entry.key);
        let at = file.at(entry.location);
        if entry.value.is_map() && !name.starts_with(PARAMETER) {
            read_section(file, &format!("{name}."), &entry.value, analysis);
        } else if OPTIONS.starting_with(&format!("{name}.")).next().is_some() {
            let advice = "Indent its settings below it, or remove it";
            analysis.report_at(Rejected, &name, &at, format!("The section {} is empty", quote(&name)), advice);
        } else if !entry.value.items().is_empty() && OPTIONS.get(&name).is_some_and(|(_, kind)| kind != Kind::List) {
            reject_value(analysis, &name, yaml::text(&entry.value), &at, "a single value");
        } else if name.starts_with('-') {
            unrecognized::name(analysis, &OPTIONS, name.trim_start_matches('-'), &at);
        } else {
            apply(analysis, &name, yaml::text(&entry.value), &at);
        }
    }
}

/// A flag, with its value if it has one.
pub(crate) struct Flag {
    pub(crate) at: Location,
    pub(crate) name: String,
    pub(crate) value: Option<String>,
}

pub(crate) fn parse_flags(arguments: &[Line]) -> Vec<Flag> {
    let mut words = arguments.iter().peekable();
    let mut flags = Vec::new();
    while let Some((at, word)) = words.next() {
        let (name, attached) = word.split_once('=').map_or((&**word, None), |(name, value)| (name, Some(value.into())));
        let name = if name == "-f" { "--config" } else { name };
        let takes_value = attached.is_none()
            && (BOOLEAN_FLAGS.contains(&name) || !matches!(OPTIONS.get(name), Some((_, Kind::Bool))));
        let next = words.next_if(|(_, next)| takes_value && name.starts_with("--") && !next.starts_with('-'));
        flags.push(Flag { at: at.clone(), name: name.into(), value: attached.or(next.map(|(_, next)| next.clone())) });
    }
    flags
}

fn read_flags(arguments: &[Line], analysis: &mut Analysis) {
    let mut seen = BTreeSet::new();
    for Flag { at, name, value } in parse_flags(arguments) {
        let is_switch = matches!(OPTIONS.get(&name), Some((_, Kind::Bool))) && !BOOLEAN_FLAGS.contains(&&*name);
        let mistake = match &value {
            _ if name == "run" || name == "--verbose" || name.trim_end_matches('v') == "-" => continue,
            _ if !OPTIONS.contains(&name) || !name.starts_with("--") => None,
            _ if !seen.insert(name.clone()) && name != "--setParameter" => Some("is given twice"),
            Some(_) if is_switch => Some("takes no value"),
            None if !is_switch && !BOOLEAN_FLAGS.contains(&&*name) => Some("needs a value"),
            _ => None,
        };
        analysis.launch.spellings.insert((at.clone(), name.to_lowercase()), format!("{name}="));
        match mistake {
            Some(mistake) => analysis.report_at(Rejected, &name, &at, format!("{name} {mistake}"), "Correct the flag"),
            None if name.starts_with("--") => apply(analysis, &name, value.as_deref().unwrap_or("true"), &at),
            None => analysis.report_at(Rejected, &name, &at, format!("{} is no flag", quote(&name)), "Remove it"),
        }
    }
}

fn apply(analysis: &mut Analysis, name: &str, value: &str, at: &Location) {
    if let ("--setParameter", Some((parameter, value))) = (name, value.split_once('=')) {
        return analysis.set(&format!("{PARAMETER}{parameter}"), parameter, value, at);
    }
    if name.starts_with(PARAMETER) || name.starts_with("systemLog.component.") {
        return analysis.set(name, name, value, at);
    }
    let Some((key, kind)) = OPTIONS.get(name) else { return unrecognized::name(analysis, &OPTIONS, name, at) };
    let canonical = match kind {
        Kind::Bool => value.parse().map(on_off).map_err(|_| "true or false"),
        Kind::Number { integer: true, .. } => value.parse::<i64>().map(|one| one.to_string()).map_err(|_| "an integer"),
        Kind::Number { .. } => value.parse::<f64>().map(|one| one.to_string()).map_err(|_| "a number"),
        _ => Ok(value.into()),
    };
    match canonical {
        Ok(canonical) => analysis.set(key, name, canonical, at),
        Err(expected) => reject_value(analysis, name, value, at, expected),
    }
}
