//! The option files and flags of MySQL and MariaDB, and the first start of their official images.

use std::path::Path;
use std::time::Duration;

use super::Server;
use super::initialization::is_harmless_sql;
use crate::Impact::Rejected;
use crate::catalog::Kind;
use crate::input::files::{Backing, Content, File, Files, Mount};
use crate::mysql::syntax::Name;
use crate::outages::THREAT;
use crate::source::{Line, quote};
use crate::{Analysis, Product};

/// The files that the server looks for, in order.
const DEFAULT_FILES: [&str; 2] = ["/etc/my.cnf", "/etc/mysql/my.cnf"];
/// Those of Bitnami's images, in `/opt/bitnami/PRODUCT/conf`.
const BITNAMI_FILES: [&str; 3] = ["my.cnf", "bitnami/my_custom.cnf", "my_custom.cnf"];
const UPGRADE: &str = "MARIADB_AUTO_UPGRADE";
/// The time that InnoDB may need to write its dirty pages.
const SHUTDOWN: Duration = Duration::from_secs(120);

impl Server<'_> {
    pub(super) fn read_mysql(&mut self, arguments: &[Line]) {
        let mut words = arguments.iter().peekable();
        let mut flags = Vec::new();
        let mut files = Vec::new();
        let mut has_defaults = true;
        while let Some((at, word)) = words.next() {
            let option = match word.split_at_checked(2) {
                Some(("--", option)) => option,
                Some(("-u", "")) => "user",
                _ => {
                    self.gap(at, format!("The argument {} was not read", quote(word)));
                    continue;
                }
            };
            let (name, value) = option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value)));
            let takes_value = Name::resolve(self.excerpt.product, None, name).kind != Some(Kind::Bool);
            let next = words.next_if(|(_, next)| value.is_none() && takes_value && !next.starts_with('-'));
            match (name, value.or(next.map(|(_, next)| next.as_str()))) {
                ("no-defaults", None) => has_defaults = false,
                ("defaults-file" | "defaults-extra-file", Some(path)) => {
                    has_defaults &= name != "defaults-file";
                    files.push((at.clone(), path.to_owned()));
                }
                ("defaults-group-suffix", _) => self.gap(at, "The groups with a suffix were not read"),
                (name, value) => flags.push((at, name, value)),
            }
        }
        // A new setting is a flag, which overrides every file.
        let additions = self.excerpt.launch.additions.clone();
        if has_defaults {
            self.read_default_files();
        }
        files.iter().for_each(|file| self.read_file(file));
        self.excerpt.launch.additions = additions;
        for (at, name, value) in flags {
            self.set(at, &format!("--{name}="), name, value.as_slice());
        }
        self.account_initialization("*.s*", |name, text| name.ends_with(".sql") && is_harmless_sql(text));
    }

    fn read_default_files(&mut self) {
        if self.image.is_some_and(|image| !image.is_official) && self.process.has_entry_point {
            let directory = format!("/opt/bitnami/{}/conf", self.excerpt.product.id());
            for path in BITNAMI_FILES.map(|name| format!("{directory}/{name}")) {
                if self.process.files.file(path.as_ref()).is_some() {
                    self.read_file(&(self.process.at.clone(), path));
                }
            }
            // The entry point passes these as flags.
            return self.read_generated();
        }
        if self.image.is_some_and(|image| image.is_official) {
            self.read_generated();
            self.add_image_files();
        }
        for path in DEFAULT_FILES {
            let files = &self.process.files;
            if files.find(path.as_ref()).map_or(files.mount_of(path.as_ref()).is_some(), |all| !all.is_empty()) {
                self.read_file(&(self.process.at.clone(), path.into()));
            }
        }
        if self.excerpt.files.is_empty() {
            self.report_hidden_file();
        }
    }

    /// Adds the image's own files, where no mount hides them. They change no setting that a guarantee depends on.
    fn add_image_files(&mut self) {
        let at = self.process.image.as_ref().map_or(&self.process.at, |(at, _)| at).clone();
        let file = |name: &str, directories: &[&str]| {
            let lines = directories.iter().map(|directory| (at.clone(), format!("!includedir /etc/mysql/{directory}")));
            Files::from([(name.to_owned(), File(lines.collect()).into())])
        };
        let mounts = match (self.excerpt.product, self.excerpt.launch.release.map(|release| release.major())) {
            (Product::MariaDb, _) => vec![("/etc/mysql", file("my.cnf", &["mariadb.conf.d", "conf.d"]))],
            (_, Some(5)) => vec![("/etc/my.cnf", file("", &["conf.d", "mysql.conf.d"])), ("/etc/mysql", Files::new())],
            _ => vec![("/etc/my.cnf", file("", &["conf.d"])), ("/etc/mysql", Files::new())],
        };
        for (path, files) in mounts {
            if self.process.files.mount_of(Path::new(path)).is_none() {
                let mount = Mount::new(path, &at, Backing::Temporary("the container's own files".into()));
                self.process.files.mounts.push(Mount { content: Content::Files(files), ..mount });
            }
        }
    }

    /// Checks the variables that the official entry points read.
    pub(super) fn check_mysql_entry_point(&self, analysis: &mut Analysis) {
        let is_root = |(_, name): &Line| name == "root" && self.excerpt.product == Product::MySql;
        if let Some((at, _)) = self.process.variable("MYSQL_USER").filter(is_root) {
            let message = "The image refuses to create a database with MYSQL_USER=root";
            analysis.report_at(Rejected, "MYSQL_USER", &at, message, "Remove it, and set MYSQL_ROOT_PASSWORD");
        }
        let is_hasty = self.process.limits.grace_period.is_none_or(|time| time < SHUTDOWN);
        if let Some((at, _)) = self.process.variable(UPGRADE).filter(|_| is_hasty) {
            let message =
                "A new series cannot recover the files of a server that was killed at the end of its grace period";
            let advice = "Give the container at least two minutes to stop";
            analysis.report_availability(THREAT, UPGRADE, Some(&at), message, advice);
        }
    }
}
