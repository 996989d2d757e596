//! etcd's environment files, such as `/etc/default/etcd`.
//!
//! A file is read like systemd's `EnvironmentFile`. If it uses `export`, it is meant for a shell, which also allows
//! trailing comments. Variables and commands are never expanded.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use super::{Format, SETTINGS, analyze_yaml, check_enum, record_unknown, rules};
use crate::Impact::{Rejected, Undetermined, Warning};
use crate::analysis::on_off;
use crate::catalog::{Kind, closest};
use crate::launch::Variables;
use crate::shared_rules::{reject_value, warn_ignored};
use crate::source::{Line, Loader, Source, locate};
use crate::yaml::prefixed_integer;
use crate::{Analysis, Error, Location};

/// Variables that service files append to etcd's command line.
const ARGUMENT_VARIABLES: [&str; 5] = ["DAEMON_ARGS", "ETCD_OPTS", "ETCD_ARGS", "ETCD_OPTIONS", "ETCD_EXTRA_ARGS"];

/// A value for one of etcd's flags, from a variable or from a command line.
pub(crate) struct Flag {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) at: Location,
}

/// Whether a line assigns one of etcd's variables.
pub(crate) fn is_assignment(line: &str) -> bool {
    let Some((name, _)) = split_assignment(line) else { return false };
    name.starts_with("ETCD_") || name == "DAEMON_ARGS"
}

pub(super) fn is_environment_file(text: &str) -> bool {
    text.trim_start_matches('\u{feff}').split(['\n', '\r']).any(is_assignment)
}

fn split_assignment(line: &str) -> Option<(&str, &str)> {
    let line = line.trim_start();
    let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let name = name.trim();
    (!name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')).then_some((name, value))
}

pub(super) fn analyze(file: &Source, loader: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    let arguments = analysis.launch.arguments.clone();
    let variables = if arguments.is_some() { analysis.launch.variables.clone() } else { parse(file, analysis) };
    let mut flags = BTreeMap::new();
    let mut command_line = parse_flags(arguments.as_deref().unwrap_or_default());
    for (name, (at, value)) in variables {
        match name.strip_prefix("ETCD_") {
            _ if arguments.is_none() && ARGUMENT_VARIABLES.contains(&&*name) => {
                let words = value.split_whitespace().map(|word| (at.clone(), word.replace(['"', '\''], "")));
                command_line.extend(parse_flags(&words.collect::<Vec<_>>()));
            }
            // etcd treats an empty variable as unset.
            Some(_) if value.is_empty() => {}
            Some(suffix) if !suffix.contains(|c: char| c.is_ascii_lowercase()) => {
                flags.insert(suffix.to_ascii_lowercase().replace('_', "-"), Flag { name, value, at });
            }
            _ => {
                if let Some(known) = intended_variable(&name).filter(|_| !analysis.is_full(Warning)) {
                    warn_ignored(analysis, &name, &at, &known);
                }
                analysis.set(&name, &name, value, &at);
            }
        }
    }
    let config_file = command_line.iter().rfind(|flag| flag.name == "--config-file").or(flags.get("config-file"));
    if let Some(Flag { name, value, at }) = config_file {
        if flags.len() + command_line.len() > 1 {
            let message = format!("With {name}, etcd ignores all other variables and flags");
            analysis.report_at(Warning, name, at, message, "Move them into the YAML file");
        }
        return analyze_yaml(&loader.include(file, at, &locate(file.directory(), value))?, analysis);
    }
    for flag in command_line {
        let name = flag.name.clone();
        let at = flag.at.clone();
        if name.contains(['$', '`']) {
            let message = "The command line contains a variable or a command, which can add any flag";
            analysis.report_undetermined(&name, &at, message, "Write the flags out");
            continue;
        }
        let Some(key) = name.strip_prefix("--") else {
            let advice = "Start each flag with `--`, and attach the value of a boolean with `=`";
            analysis.report_at(Rejected, "", &at, "etcd refuses an argument that is not a flag", advice);
            continue;
        };
        // Go checks every occurrence of a flag.
        if let Some(Err(expected)) =
            SETTINGS.get(key).filter(|_| !flag.value.contains(['$', '`'])).map(|(_, kind)| normalize(kind, &flag.value))
        {
            reject_value(analysis, &name, &flag.value, &at, &expected);
        }
        let variable = flags.insert(key.to_owned(), flag).filter(|earlier| earlier.name != name);
        if let Some(variable) = variable {
            let message = format!("{name} conflicts with the variable {}", variable.name);
            analysis.report_at(Rejected, &name, &at, message, "Remove one of the two");
        }
    }
    let shell = is_for_shell(file) || arguments.is_some();
    let mut resolved = true;
    for (key, Flag { name, value, at }) in &flags {
        let Some((_, kind)) = SETTINGS.get(key) else {
            record_unknown(analysis, key, name, value, at);
            continue;
        };
        // The rule for directories can tell how much of a path is known.
        if value.contains(['$', '`']) && !key.ends_with("-dir") {
            for &guarantee in rules::dependent_guarantees(key) {
                resolved = false;
                let message = format!("The value of {name} depends on another variable or a command");
                let advice = "Write the value out; systemd does not expand it either";
                analysis.report_at(Undetermined(guarantee), name, at, message, advice);
            }
            // The key keeps the rules from reading the unexpanded value.
            analysis.set(&format!("${key}"), name, value, at);
            continue;
        }
        if value.contains('#') && !shell {
            let message = format!("systemd keeps the `#` and the text after it in the value of {name}");
            analysis.report_at(Warning, name, at, message, "Put comments on their own lines");
        }
        match normalize(kind, value) {
            Ok(value) => analysis.set(key, name, value, at),
            Err(expected) => reject_value(analysis, name, value, at, &expected),
        }
    }
    if resolved {
        rules::check(analysis, Format::Environment);
    } else {
        if flags.keys().any(|key| key == "initial-cluster" || key.starts_with("discovery")) {
            analysis.mark_replicated();
        }
        rules::durability(analysis);
    }
    Ok(())
}

/// The variable for the cluster's topology that `name` resembles, apart from its case or its prefix.
fn intended_variable(name: &str) -> Option<String> {
    const TOPOLOGY: [&str; 4] =
        ["initial-cluster", "initial-cluster-state", "initial-cluster-token", "initial-advertise-peer-urls"];
    let unprefixed = name.split_once('_').map_or(name, |(_, rest)| rest);
    let known = [name, unprefixed].into_iter().find_map(|name| closest(name, TOPOLOGY.into_iter()))?;
    Some(format!("ETCD_{}", known.to_ascii_uppercase().replace('-', "_")))
}

fn is_for_shell(file: &Source) -> bool {
    file.text.lines().any(|line| line.trim_start().starts_with("export "))
}

/// The last value of each variable.
fn parse(file: &Source, analysis: &mut Analysis) -> Variables {
    let shell = is_for_shell(file);
    let mut variables = Variables::new();
    for (line, assignment) in read_assignments(&file.text, shell) {
        let at = file.at(line);
        let message = "The line is not an assignment";
        match assignment {
            Some((name, Some(value))) => drop(variables.insert(name, (at, value))),
            Some((name, None)) => {
                analysis.report_undetermined(&name, &at, "A quote is never closed", "Close the quote")
            }
            None if shell => analysis.report_undetermined("", &at, message, "Validate a file without shell commands"),
            None => analysis.report_at(Warning, "", &at, message, "systemd ignores it; write NAME=value"),
        }
    }
    variables
}

/// A name, and its value unless a quote is never closed.
type Assignment = (String, Option<String>);

/// The number of each line that is not a comment, with its assignment if it is one.
pub(crate) fn read_assignments(text: &str, shell: bool) -> Vec<(usize, Option<Assignment>)> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let mut chars = text.chars().peekable();
    let mut line = 1;
    let mut assignments = Vec::new();
    while chars.peek().is_some() {
        let first = line;
        let mut head = String::new();
        while let Some(c) = chars.next_if(|c| *c != '\n' && !head.ends_with('=')) {
            head.push(c);
        }
        let head = head.trim_start();
        if !head.is_empty() && !head.starts_with(['#', ';']) {
            let name = split_assignment(head).filter(|_| shell || !head.starts_with("export "));
            assignments.push((first, name.map(|(name, _)| (name.into(), read_value(&mut chars, &mut line, shell)))));
        }
        chars.by_ref().find(|c| *c == '\n');
        line += 1;
    }
    assignments
}

/// Reads a value up to the end of its last line, counting the lines that it spans. `None` if a quote is unclosed.
fn read_value(chars: &mut Peekable<Chars<'_>>, line: &mut usize, shell: bool) -> Option<String> {
    let mut value = String::new();
    // The length of the value without trailing white space that is outside quotes.
    let mut length = 0;
    let mut quote = None;
    // systemd recognizes a quote only at the start of a value or after another quoted part.
    let mut bare = false;
    while let Some(c) = chars.next_if(|c| *c != '\n' || quote.is_some()) {
        *line += usize::from(c == '\n');
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None, '"' | '\'') if shell || !bare => quote = Some(c),
            (None | Some('"'), '\\') => match chars.next() {
                Some('\n') => *line += 1,
                Some(escaped) if quote.is_some() && !"\"\\`$".contains(escaped) => value.extend([c, escaped]),
                escaped => value.extend(escaped),
            },
            (None, '#') if shell && value.len() > length => break,
            (None, ' ' | '\t') => {
                if bare || shell {
                    value.push(c);
                }
                continue;
            }
            _ => {
                bare |= quote.is_none();
                value.push(c);
            }
        }
        length = value.len();
    }
    value.truncate(length);
    quote.is_none().then_some(value)
}

/// The flags of a command line. A flag without a value is a boolean that is set. A word that is no flag is its own name.
pub(crate) fn parse_flags(words: &[Line]) -> Vec<Flag> {
    let mut words = words.iter().peekable();
    let mut flags = Vec::new();
    while let Some((at, word)) = words.next() {
        let Some(flag) = word.strip_prefix("--").or(word.strip_prefix('-')) else {
            flags.push(Flag { name: word.clone(), value: String::new(), at: at.clone() });
            continue;
        };
        let (key, value) = flag.split_once('=').unwrap_or_else(|| {
            let takes =
                |(_, next): &&Line| SETTINGS.get(flag).map_or(!next.starts_with('-'), |(_, kind)| kind != Kind::Bool);
            (flag, words.next_if(takes).map_or("true", |(_, next)| next))
        });
        flags.push(Flag { name: format!("--{key}"), value: value.into(), at: at.clone() });
    }
    flags
}

/// The canonical form of a value by the rules of Go's `flag` package, or a description of the valid values.
fn normalize(kind: Kind, value: &str) -> Result<String, String> {
    match kind {
        Kind::Bool => match value {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(on_off(true)),
            "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(on_off(false)),
            _ => Err("true or false".into()),
        },
        Kind::Number { unit: "ns", .. } if value == "0" || value.ends_with(['s', 'm', 'h']) => Ok(value.into()),
        Kind::Number { unit: "ns", .. } => Err("a duration with a unit, such as 5s".into()),
        Kind::Number { min, max, .. } => prefixed_integer(value)
            .filter(|number| (min..=max).contains(&(*number as f64)))
            .map(|number| number.to_string())
            .ok_or_else(|| "a whole number without a unit".into()),
        _ => check_enum(kind, value),
    }
}
