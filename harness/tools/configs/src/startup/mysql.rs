//! Starts MySQL or MariaDB on a new data directory.

use std::{fs, io};

use super::jail::{self, Outcome};
use super::stand_ins::{Shape, StandIns, shape};
use super::{Entry, Objection, Refusal, Trial, is_typed};
use crate::mysql::syntax::Name;
use crate::mysql::{READY, is_of_plugin};
use crate::sandbox::is_plain;
use crate::{Analysis, Product};

/// These follow the user's options. They save time, and keep the server in its directory.
const OWN: &str = "--datadir=DIR/data --socket=DIR/socket --pid-file=DIR/pid --skip-networking --loose-mysqlx=0 \
                   --loose-innodb-redo-log-capacity=8M --loose-innodb-log-file-size=8M --innodb-use-native-aio=0";

/// Each value is the text that follows the option's name.
pub(super) fn entries(analysis: &Analysis, stand_ins: &mut StandIns<'_>) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for directive in &analysis.server_directives {
        let Name { key, kind, .. } = Name::resolve(analysis.product, analysis.launch.release, &directive.name);
        let value = directive.arguments.first();
        if kind.is_some() && !is_of_plugin(&key) && shape(Product::MySql, &key, "", true) == Shape::Copy {
            let value = match value {
                None => String::new(),
                Some(text) if kind.is_some_and(is_typed) || text.is_empty() || is_plain(text, "_-+,.: ") => {
                    format!("={text}")
                }
                Some(text) if text.contains('/') => format!("={}", stand_ins.value(Shape::File, text)?),
                Some(_) => continue,
            };
            let name = directive.name.clone();
            let at = Some(directive.at.clone());
            entries.push(Entry { name, value, at, objection: Objection::Name });
        }
    }
    entries.extend(analysis.unrecognized.iter().map(|line| Entry {
        name: line.name.clone(),
        value: "=0".into(),
        at: Some(line.at.clone()),
        objection: Objection::Placeholder,
    }));
    Ok(entries)
}

pub(super) fn start(trial: &Trial<'_>, entries: &[Entry]) -> io::Result<Option<Refusal>> {
    let data = trial.directory.join("data");
    if data.exists() {
        fs::remove_dir_all(&data)?;
    }
    fs::create_dir(&data)?;
    let run = |step: &str| {
        let mut command = jail::command(trial.program, trial.directory);
        command.arg("--no-defaults").args(entries.iter().map(|entry| format!("--{}{}", entry.name, entry.value)));
        command
            .args(OWN.split_whitespace().map(|one| one.replace("DIR", &trial.directory.to_string_lossy())))
            .arg(step);
        jail::run(command, |output| output.contains(READY))
    };
    // MariaDB needs no system tables, and MySQL creates them with the user's options, as its image does.
    let mut outcome =
        run(if trial.product == Product::MySql { "--initialize-insecure" } else { "--skip-grant-tables" })?;
    if trial.product == Product::MySql && matches!(&outcome, Outcome::Exited(output) if !output.contains("[ERROR]")) {
        outcome = run("--log-error-verbosity=3")?;
    }
    let Outcome::Exited(output) = outcome else { return Ok(None) };
    let errors = output.lines().filter(|line| line.contains("[ERROR]") || line.contains("Error while setting"));
    // MariaDB goes on without its system tables.
    let mut causes = errors.filter(|line| !line.contains("mysql.") && !line.contains("Missing system table"));
    let line = causes.next().or(output.lines().next_back()).unwrap_or_default();
    let quoted = line.rsplit("] ").next().unwrap_or(line).replace(&format!("{}: ", trial.program.display()), "");
    let is_unknown_name = quoted.contains("unknown variable") || quoted.contains("unknown option");
    Ok(Some(Refusal::naming(&quoted, entries, is_unknown_name)))
}
