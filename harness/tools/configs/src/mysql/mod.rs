//! MySQL and MariaDB: computes the server's effective options from an option file and its includes.

pub(crate) mod replication;
pub(crate) mod rules;
pub(crate) mod syntax;

use std::sync::LazyLock;

use self::syntax::{BEGIN_INCLUDE, END_INCLUDE, Entry, Modifier, Name};
use crate::Impact::{Rejected, Warning};
use crate::accounting::Part;
use crate::analysis::{Directive, on_off};
use crate::catalog::{Catalog, Kind};
use crate::launch::Additions;
use crate::release::Fork;
use crate::shared_rules::reject_value;
use crate::source::{Line, Loader, Source, locate, quote};
use crate::{Analysis, Error, Guarantee, Location, Product, gaps, unrecognized};

pub(crate) static OPTIONS: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(include_str!("options.txt")));

/// The log message of a server that accepts connections.
pub(crate) const READY: &str = "ready for connections";

/// The beginnings of the options that a plugin supplies. Plugins can be installed in the data directory, so no release
/// decides whether the server knows them.
const PLUGINS: &str = "group_replication rpl_semi_sync_ clone validate_password connection_control keyring_ mysqlx \
    rewriter version_tokens feedback server_audit audit_log simple_password_check cracklib_ file_key_management";

pub(crate) fn is_of_plugin(key: &str) -> bool {
    key.contains('.') || PLUGINS.split_whitespace().any(|start| key.starts_with(start))
}

/// The product that reads an option file, if it has a group for a server.
pub(crate) fn detect(lines: &[&str]) -> Option<Product> {
    let mut has_server = false;
    let mut is_mariadb = false;
    for entry in lines.iter().map(|line| syntax::parse_line(line)) {
        match entry {
            Entry::Group(group) => {
                is_mariadb |= group.starts_with("mariadb") || ["galera", "client-server"].contains(&&*group);
                has_server |= group.starts_with("mysqld");
            }
            Entry::Option { name, .. } if has_server && !is_mariadb => {
                let knows = |product, fork: Fork| fork.ever_has(&Name::resolve(product, None, name).key);
                is_mariadb = knows(Product::MariaDb, Fork::MariaDb) && !knows(Product::MySql, Fork::MySql);
            }
            _ => {}
        }
    }
    (is_mariadb || has_server).then_some(if is_mariadb { Product::MariaDb } else { Product::MySql })
}

pub(crate) fn analyze(file: &Source, loader: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    let mut reader = Reader { loader, analysis, files: vec![Place::Start], gaps: Vec::new() };
    reader.read(file)?;
    let gaps = reader.gaps;
    // The end of the file may belong to a client's group.
    if let (Additions::File | Additions::After(_), Some(last)) =
        (&analysis.launch.additions, analysis.server_directives.last())
    {
        analysis.launch.additions = Additions::After(last.at.clone());
    }
    rules::startup(analysis);
    rules::durability(analysis);
    replication::check(analysis);
    for (at, message) in gaps {
        gaps::report_gap(analysis, &at, &message, "Validate on the server, or copy the included files to that path");
    }
    Ok(())
}

/// The kind of group that a line of an option file is in.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    /// No group has begun.
    Start,
    Server,
    /// The servers of one series, when the release is not known.
    Series,
    OtherProgram,
    /// The server has given up on this file.
    Skipped,
}

struct Reader<'a> {
    loader: &'a mut Loader,
    analysis: &'a mut Analysis,
    /// The place in each open file, outermost first.
    files: Vec<Place>,
    gaps: Vec<Line>,
}

impl Reader<'_> {
    fn read(&mut self, file: &Source) -> Result<(), Error> {
        for (at, text) in file.lines() {
            let depth = self.files.len() - 1;
            let place = self.files[self.files.len() - 1];
            match (syntax::parse_line(text), place) {
                _ if text == BEGIN_INCLUDE && file.is_embedded() => {
                    self.files.push(if place == Place::Skipped { place } else { Place::Start });
                }
                _ if text == END_INCLUDE && file.is_embedded() && depth > 0 => drop(self.files.pop()),
                (Entry::Nothing, _) | (_, Place::Skipped) | (Entry::Option { .. }, Place::OtherProgram) => {}
                (Entry::Group(group), _) => self.files[depth] = self.place_of(&group),
                (Entry::UnclosedGroup, _) => self.give_up(&at, "The group's name has no closing bracket"),
                (Entry::Option { .. }, Place::Start) if text.starts_with('\u{feff}') => {
                    self.give_up(&at, "The file starts with a byte order mark");
                }
                (Entry::Option { .. }, Place::Start) => self.give_up(&at, "An option precedes the first group"),
                (Entry::Option { name, .. }, Place::Series) => {
                    let message = format!("{} applies to one series, and the release is not known", quote(name));
                    self.analysis.report_part(&Part::new(name, &at, message), &Guarantee::OF_DATA);
                }
                (Entry::Option { name, value }, Place::Server) => apply(self.analysis, name, value, &at),
                (Entry::Include(path), _) => self.include(file, &at, path, false)?,
                (Entry::IncludeDirectory(path), _) => self.include(file, &at, path, true)?,
            }
        }
        Ok(())
    }

    fn place_of(&self, group: &str) -> Place {
        let (program, series) = group.split_once('-').unwrap_or((group, ""));
        let is_mariadb = self.analysis.product == Product::MariaDb;
        let is_server = program == "mysqld" || (is_mariadb && ["mariadb", "mariadbd"].contains(&program));
        match self.analysis.launch.release {
            _ if group == "server" || (is_mariadb && ["galera", "client-server"].contains(&group)) => Place::Server,
            _ if is_server && group == program => Place::Server,
            Some(release) if is_server && release.series_text() == series => Place::Server,
            None if is_server && series.starts_with(|c: char| c.is_ascii_digit()) => Place::Series,
            _ => Place::OtherProgram,
        }
    }

    /// A mistake in the main file ends the server, and one in an included file only ends that file.
    fn give_up(&mut self, at: &Location, mistake: &str) {
        let advice = "Begin the file with a group such as [mysqld], and save it as UTF-8 without a byte order mark";
        match &mut self.files[..] {
            [_, .., own] => {
                *own = Place::Skipped;
                self.analysis.report_at(Warning, "", at, format!("{mistake}, so the server skips the file"), advice);
            }
            main => {
                main.fill(Place::OtherProgram);
                self.analysis.report_at(Rejected, "", at, mistake, advice);
            }
        }
    }

    fn include(&mut self, parent: &Source, at: &Location, name: &str, is_directory: bool) -> Result<(), Error> {
        let path = locate(parent.directory(), name);
        if parent.is_embedded() || !path.exists() {
            self.gaps.push((at.clone(), format!("The included {} is not on this machine", quote(name))));
            return Ok(());
        }
        let paths = if is_directory { self.loader.list(at, &path, ".cnf")? } else { vec![path] };
        for path in paths {
            let file = self.loader.include(parent, at, &path)?;
            self.files.push(Place::Start);
            self.read(&file)?;
            self.files.pop();
        }
        Ok(())
    }
}

fn apply(analysis: &mut Analysis, spelling: &str, value: Option<String>, at: &Location) {
    let product = analysis.product;
    let release = analysis.launch.release;
    let Name { key, kind, modifier, is_loose } = Name::resolve(product, release, spelling);
    let is_absent = kind.is_none() || release.is_some_and(|release| !release.has(&key));
    if kind.is_none() && !is_of_plugin(&key) && !is_loose && !loads_plugins(analysis) {
        return unrecognized::name(analysis, &OPTIONS, spelling, at);
    }
    if is_loose && is_absent && release.is_some() && !is_of_plugin(&key) && !loads_plugins(analysis) {
        return;
    }
    let directive = Directive { name: spelling.into(), arguments: Vec::from_iter(value.clone()), at: at.clone() };
    analysis.server_directives.push(directive);
    let value = match modifier {
        Modifier::None => value,
        Modifier::Limit => return,
        _ => Some(u8::from((modifier == Modifier::Enable) != (value.as_deref() == Some("0"))).to_string()),
    };
    let canonical = match (kind, value) {
        // The value of this option is a file name, even if it is `0`.
        (_, value) if key == "log_bin" => match value.filter(|name| name.contains('/')) {
            _ if modifier == Modifier::Disable => on_off(false),
            path => path.unwrap_or(on_off(true)),
        },
        (Some(Kind::Bool), value) => on_off(value.is_none_or(|value| syntax::is_true(&value))),
        (Some(Kind::Memory), None) => return,
        (Some(Kind::Memory), Some(value)) => match syntax::number(&value) {
            Some(number) => number.to_string(),
            None => return reject_value(analysis, spelling, &value, at, "an integer, which may end in K, M or G"),
        },
        (_, Some(value)) if key == "plugin_load_add" => format!("{};{value}", analysis.value(&key).unwrap_or_default()),
        (_, value) => value.unwrap_or_default(),
    };
    analysis.set(&key, spelling, canonical, at);
}

fn loads_plugins(analysis: &Analysis) -> bool {
    ["plugin_load", "plugin_load_add", "early_plugin_load"].iter().any(|key| analysis.settings.contains_key(*key))
}
