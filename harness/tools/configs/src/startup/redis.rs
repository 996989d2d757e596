//! Starts Redis, Valkey or Sentinel.

use std::{fs, io};

use super::jail::{self, Outcome};
use super::stand_ins::{Shape, StandIns, shape};
use super::{Entry, Objection, Refusal, Trial, is_typed};
use crate::accounting::is_accounted;
use crate::analysis::Directive;
use crate::redis::DIRECTIVES;
use crate::redis::syntax::split_arguments;
use crate::sandbox::is_plain;
use crate::sandbox::redis::file::{acl_lines, acl_user, quote};
use crate::{Analysis, Product};

/// These lines follow the user's, which the server still checks.
const FOREGROUND: &str = "daemonize no\nsupervised no\nsyslog-enabled no\nlogfile \"\"\nloglevel notice\n";

pub(super) fn entries(analysis: &Analysis, stand_ins: &mut StandIns<'_>) -> io::Result<Vec<Entry>> {
    let directives = analysis.sentinel_directives.as_ref().unwrap_or(&analysis.server_directives);
    let mut entries = Vec::new();
    for Directive { name, arguments, at } in directives {
        let known = DIRECTIVES.get(name);
        let (name, key, arguments) = match &arguments[..] {
            [word, rest @ ..] if name == "sentinel" => {
                (format!("sentinel {}", word.to_lowercase()), word.to_lowercase(), rest)
            }
            all => (name.clone(), known.map_or(name.as_str(), |(key, _)| key).to_owned(), all),
        };
        let unrecognized = analysis.unrecognized.iter().find(|line| line.at == *at && line.name == name);
        let mut objection = known.map_or(Objection::Name, |(_, kind)| Objection::of(kind));
        let words = match (key.as_str(), arguments, unrecognized) {
            (.., Some(line)) => {
                objection = if line.value.is_some() { Objection::Final } else { Objection::Placeholder };
                line.value.clone().map_or(vec!["0".into(); line.arguments.min(8)], |value| vec![value])
            }
            // The settings of modules, which Redis 8 may have built in.
            (_, [value], _)
                if known.is_none()
                    && name == key
                    && is_accounted("redis", &key, "")
                    && is_plain(&key, "-")
                    && is_plain(value, "") =>
            {
                vec![value.clone()]
            }
            _ if known.is_none() && name == key => continue,
            ("user", ..) => acl_user(arguments, &mut stand_ins.names),
            ("rename-command", [kept @ .., new], _) => {
                [kept, &[stand_ins.names.password(&new.to_lowercase())]].concat()
            }
            ("aclfile", [path], _) if !path.is_empty() => {
                let user = |line: &String| {
                    let words: Vec<_> = line.split_ascii_whitespace().skip(1).map(String::from).collect();
                    format!("user {}\n", acl_user(&words, &mut stand_ins.names).join(" "))
                };
                let lines = acl_lines(directives).filter(|_| !analysis.launch.is_container).unwrap_or_default();
                let text: String = lines.iter().map(user).collect();
                fs::write(stand_ins.path("users.acl"), text)?;
                vec![stand_ins.path("users.acl")]
            }
            ("aclfile", [_], _) => arguments.to_vec(),
            _ => match shape(Product::Redis, &key, "", known.is_some_and(|(_, kind)| is_typed(kind))) {
                Shape::Omit => continue,
                shape => substitute(&key, name != key && known.is_none(), shape, arguments, stand_ins)?,
            },
        };
        let value = words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ");
        entries.push(Entry { name, value, at: Some(at.clone()), objection });
    }
    Ok(entries)
}

fn substitute(
    key: &str,
    is_sentinel: bool,
    shape: Shape,
    arguments: &[String],
    stand_ins: &mut StandIns<'_>,
) -> io::Result<Vec<String>> {
    let mut words = match arguments {
        [only] if ["bind", "replicaof"].contains(&key) && only.contains(' ') => {
            split_arguments(only).unwrap_or_default()
        }
        all => all.to_vec(),
    };
    // Sentinel's lines start with the primary's name, and a port follows a host.
    let first = usize::from(is_sentinel && words.len() > 1);
    let count = if shape == Shape::Host && key != "bind" { 1 } else { words.len() };
    for word in
        words.iter_mut().skip(first).take(count).filter(|word| key != "replicaof" || !word.eq_ignore_ascii_case("no"))
    {
        let new = stand_ins.value(shape, word)?;
        // Sentinel tells names from addresses.
        *word = if is_sentinel && shape == Shape::Host && new != *word && key == "monitor" {
            "localhost".into()
        } else {
            new
        };
    }
    Ok(words)
}

pub(super) fn start(trial: &Trial<'_>, entries: &[Entry]) -> io::Result<Option<Refusal>> {
    let lines = entries.iter().flat_map(|entry| [&entry.name, " ", &entry.value, "\n"]);
    fs::write(trial.directory.join("server.conf"), lines.chain([FOREGROUND]).collect::<String>())?;
    let is_sentinel = trial.product == Product::Sentinel;
    let mut command = jail::command(trial.program, trial.directory);
    command.arg("./server.conf").args(is_sentinel.then_some("--sentinel"));
    let marker = if is_sentinel { "Sentinel ID is" } else { "eady to accept" };
    let Outcome::Exited(output) = jail::run(command, |output| output.contains(marker))? else { return Ok(None) };
    let lines = || output.lines().filter(|line| !line.trim().is_empty());
    let last = lines().find(|line| line.contains("Out Of Memory")).or(lines().next_back()).unwrap_or_default();
    let quoted = last.split_once(" # ").map_or(last, |(_, text)| text);
    // Redis 8 takes an unknown name for a module's, and refuses it later.
    let unresolved = lines().find(|line| line.contains(">>> "));
    let is_unknown = ["Bad directive", "Unrecognized sentinel", "Module Configuration", "Unresolved Configuration"]
        .iter()
        .any(|words| output.contains(words));
    let number = output.split("at line ").nth(1).and_then(|rest| rest.split_whitespace().next()?.parse::<usize>().ok());
    let named = Refusal::naming(unresolved.unwrap_or(quoted), entries, is_unknown);
    Ok(Some(Refusal {
        quoted: quoted.into(),
        entry: number.and_then(|number| number.checked_sub(1)).or(named.entry),
        ..named
    }))
}
