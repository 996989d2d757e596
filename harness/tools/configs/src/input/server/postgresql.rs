//! PostgreSQL's command line, and the first start of its official image.

use std::path::Path;

use super::Server;
use super::initialization::is_harmless_sql;
use super::settings::split;
use crate::Analysis;
use crate::Impact::Rejected;
use crate::accounting::{Part, is_accounted};
use crate::input::files::Content;
use crate::postgresql::syntax::parse_line;
use crate::source::{Line, quote};

/// The data directory of the official image before release 18.
const OLD_DATA_DIRECTORY: &str = "/var/lib/postgresql/data";

impl Server<'_> {
    pub(super) fn read_postgresql(&mut self, program: &str, arguments: &[Line]) {
        if program.starts_with("pg_ctl") {
            return self.gap(
                &self.process.at.clone(),
                format!("{program} starts the server, with options that were not read"),
            );
        }
        let mut file = None;
        let mut directory = self.process.variable("PGDATA");
        let mut words = arguments.iter();
        let mut flags = Vec::new();
        while let Some((at, word)) = words.next() {
            let (option, attached) = word.split_at_checked(2).unwrap_or((word, ""));
            let mut value = || match attached {
                "" => words.next().map_or((at, ""), |(at, next)| (at, next.as_str())),
                _ => (at, attached),
            };
            let (name, (at, value)) = match option {
                "-c" | "--" => {
                    let (at, assignment) = value();
                    let (name, value) = assignment.split_once('=').unwrap_or(("?", assignment));
                    (name, (at, value))
                }
                "-F" if attached.is_empty() => ("fsync", (at, "off")),
                "-i" if attached.is_empty() => ("listen_addresses", (at, "*")),
                "-p" => ("port", value()),
                "-h" => ("listen_addresses", value()),
                "-k" => ("unix_socket_directories", value()),
                "-N" => ("max_connections", value()),
                "-B" => ("shared_buffers", value()),
                "-D" => {
                    directory = Some((at.clone(), value().1.into()));
                    continue;
                }
                _ => {
                    self.gap(at, format!("The option {} was not read", quote(option)));
                    continue;
                }
            };
            let spelling = format!("{}{name}=", if word == "-c" { "" } else { "--" });
            match name.replace('-', "_").to_ascii_lowercase() {
                name if name == "config_file" => file = Some((at.clone(), value.to_owned())),
                name => flags.push((at, spelling, name, value)),
            }
        }
        self.data_directory = directory.as_ref().map(|(_, directory)| self.process.resolve(directory));
        self.read_generated();
        if self.process.has_entry_point {
            self.read_initialization();
        }
        match file.or_else(|| self.in_data_directory("postgresql.conf")) {
            Some(file) => self.read_file(&file),
            // The file that initdb writes changes no setting that a guarantee depends on.
            None if self.process.has_entry_point => {}
            None => self.report_hidden_file(),
        }
        let in_file = self.excerpt.lines.iter().filter_map(|(_, text)| parse_line(text).ok()?);
        let mut all = in_file.chain(flags.iter().map(|(_, _, name, value)| (name.as_str(), (*value).to_owned())));
        if let Some((_, directory)) = all.rfind(|(name, _)| name.eq_ignore_ascii_case("data_directory")) {
            self.data_directory = Some(self.process.resolve(directory));
        }
        self.in_data_directory("postgresql.auto.conf").inspect(|file| self.read_file(file));
        for (at, spelling, name, value) in flags {
            self.set(at, &spelling, &name, &[value]);
        }
    }

    /// The path of a file in the data directory, if there is evidence that it exists.
    fn in_data_directory(&self, name: &str) -> Option<Line> {
        let path = self.data_directory.as_ref()?.join(name);
        let files = &self.process.files;
        let is_hidden =
            files.mount_of(&path).is_some_and(|mount| match (&mount.content, path.strip_prefix(&mount.path)) {
                _ if mount.path == path => true,
                (Content::Local(root), Ok(rest)) => {
                    !self.process.has_entry_point && root.join(rest).try_exists().is_err()
                }
                _ => false,
            });
        (is_hidden || files.file(&path).is_some()).then(|| (self.process.at.clone(), path.display().to_string()))
    }

    /// Reports a mount with which the official entry point refuses to create a database.
    pub(super) fn check_first_start(&self, analysis: &mut Analysis) {
        let (process, Some(release)) = (&self.process, self.excerpt.launch.release) else { return };
        let default = format!("/var/lib/postgresql/{}/docker", release.major());
        let is_default = process.variable("PGDATA").is_some_and(|(_, directory)| directory == default);
        let old = process.files.mounts.iter().find(|mount| mount.path == Path::new(OLD_DATA_DIRECTORY));
        if let Some(mount) = old.filter(|_| is_default && release.major() >= 18) {
            let message =
                format!("The image of {release} refuses to create a database beside a mount at {OLD_DATA_DIRECTORY}");
            let advice = "Mount one volume at /var/lib/postgresql, and move older data there with pg_upgrade";
            analysis.report_at(Rejected, "volumeMounts", &mount.at, message, advice);
        }
    }

    /// Accounts for the options of initdb, and for the scripts that follow it.
    fn read_initialization(&mut self) {
        const OPTIONS: &str = "POSTGRES_INITDB_ARGS";
        let process = &mut self.process;
        let log = process.variable("POSTGRES_INITDB_WALDIR").or(process.variable("POSTGRES_INITDB_XLOGDIR"));
        self.log_directory = log.map(|(_, directory)| process.resolve(directory));
        let is_known = |word: &str| {
            !word.contains(['$', '`', ';', '&', '|']) && (!word.starts_with('-') || is_accounted("initdb", word, ""))
        };
        if let Some((at, _)) = process.variable(OPTIONS).iter().flat_map(split).find(|(_, word)| !is_known(word)) {
            process.parts.push(Part::unlisted("variable", OPTIONS, &at));
        }
        self.account_initialization("*.s*", |name, text| name.ends_with(".sql") && is_harmless_sql(text));
    }
}
