//! Reads a systemd service and its drop-ins as a process, as systemd.unit(5) and systemd.service(5) describe them.

use std::path::{Path, PathBuf};

use duress_compose_file::field;

use super::files::{Backing, Content, Context, File, Files, Mount};
use super::inventory::{Inventory, MAX_ITEMS, too_many};
use super::process::{Platform, Probe, ProbeAction, Process};
use crate::accounting::Part;
use crate::etcd::environment::read_assignments;
use crate::launch::{Size, Workload};
use crate::source::{Line, quote};
use crate::{Error, Location};

/// The directories of units, in order of rising precedence.
const UNIT_PATH: [&str; 4] =
    ["usr/lib/systemd/system", "lib/systemd/system", "run/systemd/system", "etc/systemd/system"];

pub(super) fn is_unit(text: &str) -> bool {
    text.split(['\n', '\r']).any(|line| line.trim_end() == "[Service]")
}

/// A key of the section `[Service]`, with the lines of its value.
type Directive = (String, Vec<Line>);

pub(super) fn read<'a>(file: &Location, text: &str, context: &'a Context) -> Result<Inventory<'a>, Error> {
    // `systemctl cat` names the unit in its first line.
    let printed =
        text.lines().next().and_then(|line| line.strip_prefix("# /")).filter(|path| path.ends_with(".service"));
    let name = printed.map_or(&*file.file, Path::new).file_name().unwrap_or_default().to_string_lossy();
    let mut process = Process::new(Platform::Systemd, Workload::new(&name, file), context);
    let directory =
        std::path::absolute(&file.file).ok().and_then(|path| Some(path.parent()?.to_owned())).unwrap_or_default();
    let root = UNIT_PATH
        .iter()
        .find(|place| directory.ends_with(place))
        .and_then(|place| directory.ancestors().nth(place.split('/').count()));
    // A unit outside systemd's directories is a copy, so this machine's /etc says nothing about it.
    let places = match root {
        Some(root) => {
            let content = Content::Local(root.into());
            process.files.mounts.push(Mount {
                content,
                host_path: Some("/".into()),
                ..Mount::new("/", file, Backing::Persistent)
            });
            UNIT_PATH.map(|place| root.join(place)).into()
        }
        None => {
            process.files.loose = Content::Local(directory.clone());
            vec![directory.clone()]
        }
    };
    if let Some(etc) = places.last().filter(|etc| **etc != directory && etc.join(&*name).exists()) {
        return Err(Error::new(file, format!("{} replaces this unit; validate that file", etc.join(&*name).display())));
    }
    let mut directives = Vec::new();
    for part in [File::new(&file.file, text)].into_iter().chain(drop_ins(&mut process, &places).into_values()) {
        parse(&part, &name, &mut directives)?;
    }
    process.working_directory = Some("/".into());
    // Files override `Environment`, and commands see both.
    directives.sort_by_key(|(key, _)| (key.starts_with("Exec"), key == "EnvironmentFile"));
    directives.iter().for_each(|(key, lines)| apply(&mut process, key, lines));
    process.probes.extend(start_timeout(&directives));
    Ok(Inventory { processes: vec![process], ..Inventory::default() })
}

fn drop_ins(process: &mut Process<'_>, places: &[PathBuf]) -> Files {
    let name = &process.name;
    let prefixes = name.match_indices(['-', '@']).map(|(at, _)| format!("{}.service", &name[..=at]));
    let names: Vec<_> = ["service".into()].into_iter().chain(prefixes.take(MAX_ITEMS)).chain([name.clone()]).collect();
    let mut files = Files::new();
    for path in places
        .iter()
        .flat_map(|place| names.iter().map(|name| place.join(format!("{name}.d"))))
        .filter(|path| path.exists())
    {
        match process.files.context.list(&path, "*.conf") {
            Some(found) => files.extend(found),
            None => {
                process.gaps.push((process.at.clone(), format!("The drop-ins in {} cannot be read", path.display())))
            }
        }
    }
    files
}

/// The lines that are no comments. systemd also ends a line at a carriage return, and skips a byte order mark.
fn logical_lines(file: &File) -> Vec<(&Location, &str)> {
    let mut lines = Vec::new();
    for (at, text) in &file.0 {
        for line in text.strip_suffix('\r').unwrap_or(text).split('\r') {
            let line = line.trim_start_matches('\u{feff}').trim();
            if !line.starts_with(['#', ';']) {
                lines.push((at, line));
            }
        }
    }
    lines
}

/// Adds the directives of one file. An empty value removes the earlier ones of its key.
fn parse(file: &File, name: &str, directives: &mut Vec<Directive>) -> Result<(), Error> {
    let mut lines = logical_lines(file).into_iter();
    let mut is_service = false;
    while let Some((at, text)) = lines.next() {
        if text.starts_with('[') {
            is_service = text == "[Service]";
        }
        let Some((key, first)) = text.split_once('=') else { continue };
        let mut value = Vec::new();
        let mut next = Some((at, first.trim_start()));
        while let Some((at, text)) = next {
            let continues = (text.len() - text.trim_end_matches('\\').len()) % 2 == 1;
            value.push((at.clone(), specify(&text[..text.len() - usize::from(continues)], name)));
            next = if continues { lines.next() } else { None };
        }
        match (is_service, first.is_empty()) {
            (false, _) => {}
            (true, true) => directives.retain(|(earlier, _)| earlier != key.trim()),
            _ if directives.len() == MAX_ITEMS => return Err(too_many(at, "directives")),
            _ => directives.push((key.trim().into(), value)),
        }
    }
    Ok(())
}

/// Replaces specifiers such as `%i`. One that depends on the host becomes a variable without a value.
fn specify(text: &str, name: &str) -> String {
    let stem = name.strip_suffix(".service").filter(|stem| stem.len() < 100).unwrap_or("$UNIT");
    let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
    let mut chars = text.chars();
    let mut result = String::new();
    while let Some(c) = chars.next() {
        match if c == '%' { chars.next() } else { None } {
            None | Some('%') => result.push(c),
            Some('N') => result += stem,
            Some('p') => result += prefix,
            Some('i') if !instance.is_empty() => result += instance,
            Some('S') => result += "/var/lib",
            Some('E') => result += "/etc",
            Some('t') => result += "/run",
            Some('T') => result += "/tmp",
            Some(other) => result += &format!("$(%{other})"),
        }
    }
    result
}

/// Splits a value into words, with their quotes removed.
fn split(lines: &[Line]) -> Vec<Line> {
    let mut words = Vec::new();
    let mut word = None::<Line>;
    let mut quote = None;
    let mut chars = lines.iter().flat_map(|(at, text)| text.chars().chain([' ']).map(move |c| (at, c)));
    while let Some((at, c)) = chars.next() {
        if quote.is_none() && c.is_ascii_whitespace() {
            words.extend(word.take());
            continue;
        }
        let text = &mut word.get_or_insert_with(|| (at.clone(), String::new())).1;
        match c {
            _ if quote == Some(c) => quote = None,
            '"' | '\'' if quote.is_none() => quote = Some(c),
            // Escapes such as `\x41` are not decoded, so their text is unknown.
            '\\' => text.extend(chars.next().map(|(_, c)| if c.is_alphanumeric() { '$' } else { c })),
            _ => text.push(c),
        }
    }
    words.into_iter().chain(word).collect()
}

/// `$NAME` as a whole word becomes any number of words, and `${NAME}` a part of one.
fn command(process: &mut Process<'_>, lines: &[Line]) -> Vec<Line> {
    let mut words = Vec::new();
    let is_complete = process.missing_variables.is_empty();
    for (at, word) in split(lines) {
        let word = if words.is_empty() { word.trim_start_matches(['-', '+', '!']) } else { &word };
        let mut value = |name: &str| {
            // systemd sets some variables itself.
            let is_unset = is_complete && !name.ends_with("_DIRECTORY") && !["HOME", "USER", "MAINPID"].contains(&name);
            process
                .substitute(name)
                .unwrap_or_else(|| (at.clone(), if is_unset { String::new() } else { format!("${name}") }))
        };
        if let Some(name) = word.strip_prefix('$').filter(|name| name.chars().all(|c| c.is_alphanumeric() || c == '_'))
        {
            words.extend(split(&[value(name)]));
            continue;
        }
        let piece = |text: &str| {
            let mut parts = text.split("${");
            let first = parts.next().unwrap_or_default().to_owned();
            parts.fold(first, |all, part| {
                all + &part.split_once('}').map_or("$".into(), |(name, rest)| value(name).1 + rest)
            })
        };
        words.push((at.clone(), word.split("$$").map(piece).collect::<Vec<_>>().join("$")));
    }
    words
}

fn apply(process: &mut Process<'_>, key: &str, lines: &[Line]) {
    let (at, text) = &lines[0];
    process.account_field("unit", key, text, at);
    let temporary = |path: &str| Mount::new(path, at, Backing::Temporary(format!("a temporary file system of {key}")));
    match key {
        "Environment" => {
            for (at, word) in split(lines) {
                word.split_once('=').inspect(|(name, value)| process.set_variable(name, &at, value));
            }
        }
        "EnvironmentFile" => {
            let path = text.trim_start_matches('-');
            let files = process.files.find(path.as_ref()).filter(|files| !files.is_empty() || path != text);
            if files.is_none() {
                process.missing_variables.push(Part::new(
                    path,
                    at,
                    format!("The variables in {} are not in the input", quote(path)),
                ));
            }
            for file in files.unwrap_or_default().values() {
                for (line, assignment) in read_assignments(&file.text(), false) {
                    match assignment {
                        Some((name, Some(value))) => process.set_variable(&name, &file.at().on(line), &value),
                        Some(_) => process.gaps.push((file.at().on(line), "A quote is never closed".into())),
                        None => {}
                    }
                }
            }
        }
        "WorkingDirectory" => process.working_directory = Some(text.trim_start_matches('-').into()),
        "MemoryMax" | "MemoryLimit" => {
            process.limits.memory = field::bytes(text).map(|bytes| Size { bytes: bytes as f64, at: at.clone() });
        }
        "PrivateTmp" if !["no", "false", "off", "0"].contains(&&**text) => {
            process.files.mounts.extend(["/tmp", "/var/tmp"].map(temporary))
        }
        "TemporaryFileSystem" | "BindPaths" => {
            for (_, word) in split(lines).iter().take(MAX_ITEMS) {
                let mut fields = word.trim_start_matches('-').split(':');
                let first = fields.next().unwrap_or_default();
                let bound = Mount {
                    host_path: Some(first.into()),
                    ..Mount::new(fields.next().unwrap_or(first), at, Backing::Persistent)
                };
                process.files.mounts.push(if key == "BindPaths" { bound } else { temporary(first) });
            }
        }
        "ExecStart" => {
            if !process.words.is_empty() || text.starts_with(['@', ':']) {
                process.gaps.push((at.clone(), "ExecStart is set twice, or has a prefix that was not read".into()));
            }
            (process.at, process.words) = (at.clone(), command(process, lines));
        }
        "ExecStartPre" | "ExecStartPost" | "ExecStop" | "ExecStopPost" | "ExecCondition" => {
            let words = command(process, lines);
            process.hooks.extend(words.split(|(_, word)| word == ";").map(|words| (key.into(), words.to_vec())));
        }
        _ => {}
    }
}

/// The time for which systemd waits for a server that says when it is ready.
fn start_timeout(directives: &[Directive]) -> Option<Probe> {
    const DEFAULT_SECONDS: u64 = 90;
    let last = |keys: &[&str]| Some(&directives.iter().rfind(|(key, _)| keys.contains(&&**key))?.1[0]);
    let (kind, _) = last(&["Type"]).filter(|(_, kind)| kind.starts_with("notify"))?;
    let (at, seconds) = match last(&["TimeoutStartSec", "TimeoutSec"]) {
        None => (kind, DEFAULT_SECONDS),
        Some((at, text)) => {
            let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
            // Zero, `infinity` and the longer units leave enough time.
            let (_, factor) =
                [("", 1), ("s", 1), ("sec", 1), ("m", 60), ("min", 60)].into_iter().find(|one| one.0 == unit)?;
            (at, number.parse::<u64>().ok().filter(|number| *number > 0)?.saturating_mul(factor))
        }
    };
    Some(Probe { name: "TimeoutStartSec", at: at.clone(), action: ProbeAction::Connection, seconds })
}
