//! The precedence of files, flags and variables for Redis, etcd and Patroni, and the steps that all products share.

use super::Server;
use crate::Location;
use crate::etcd::environment::parse_flags;
use crate::input::files::File;
use crate::redis::syntax::split_arguments;
use crate::source::{Line, quote};

pub(super) fn split((at, text): &Line) -> Vec<Line> {
    let words = split_arguments(&text.replace('\n', " "))
        .unwrap_or_else(|| text.split_whitespace().map(String::from).collect());
    words.into_iter().map(|word| (at.clone(), word)).collect()
}

impl Server<'_> {
    pub(super) fn gap(&mut self, at: &Location, message: impl Into<String>) {
        self.excerpt.gaps.push((at.clone(), message.into()));
    }

    /// Adds a setting whose value follows `spelling` in a flag or variable, unless the input does not have the value.
    pub(super) fn set(&mut self, at: &Location, spelling: &str, name: &str, values: &[&str]) {
        let is_unknown = values.iter().any(|value| value.contains('$'));
        let is_credential = ["pass", "auth", "user", "announce-ip", "report-host", "report_host"]
            .iter()
            .any(|part| name.contains(part));
        let is_single = values.len() == 1 && !values[0].contains("$@") && !values[0].contains("[@]");
        if !is_unknown || (is_credential && is_single) {
            self.excerpt.set(at, name, values);
            self.excerpt.launch.spellings.insert((at.clone(), name.to_lowercase()), spelling.into());
        } else if name != "port" || !is_single {
            self.gap(at, format!("The value of {} depends on a variable that is not in the input", quote(name)));
        }
    }

    /// Adds a file that the server needs.
    pub(super) fn read_file(&mut self, (at, name): &Line) {
        let path = self.process.resolve(name);
        let file = self.process.files.file(&path).filter(|_| !name.contains('*'));
        self.lacks_file = file.is_none();
        match file {
            Some(file) => self.excerpt.append(&path, &file, &self.process.files),
            None => self.gap(at, format!("The server reads {}, which is not in the input", quote(name))),
        }
    }

    pub(super) fn report_hidden_file(&mut self) {
        if !std::mem::replace(&mut self.lacks_file, true) {
            self.gap(&self.process.at.clone(), "The server's configuration file is not in the input");
        }
    }

    /// Adds the settings that the image's entry point writes.
    pub(super) fn read_generated(&mut self) {
        let settings = self.image.filter(|_| self.process.has_entry_point).map_or("", |image| image.settings);
        for (name, source) in settings.split(' ').filter_map(|pair| pair.split_once('=')) {
            match source.strip_prefix('$').map(|variable| (variable, self.process.substitute(variable))) {
                Some((variable, Some((at, value)))) => self.set(&at, &format!("{variable}="), name, &[&value]),
                Some(_) => {}
                None => self.excerpt.set(&self.process.at, name, &[source]),
            }
        }
    }

    pub(super) fn read_redis(&mut self, arguments: &[Line]) {
        self.read_generated();
        for group in arguments.chunk_by(|_, (_, next)| !next.starts_with("--")) {
            let (at, first) = &group[0];
            let Some(option) = first.strip_prefix("--") else {
                self.read_file(&group[0]);
                group.get(1).inspect(|(at, _)| self.gap(at, "An argument after the file was not read"));
                continue;
            };
            // The server also accepts a name and its values as one argument.
            let words = split(&(at.clone(), option.into()));
            let mut words = words.iter().chain(&group[1..]).map(|(_, word)| word.as_str());
            match (words.next().unwrap_or_default(), &words.collect::<Vec<_>>()[..]) {
                ("sentinel", []) => {}
                ("save", []) => self.excerpt.set(at, "save", &[""]),
                ("include", [path]) => self.read_file(&(at.clone(), (*path).into())),
                (name, values) => self.set(at, &format!("--{name} "), name, values),
            }
        }
    }

    pub(super) fn read_etcd(&mut self, arguments: &[Line]) {
        let flag = parse_flags(arguments).into_iter().rfind(|flag| flag.name == "--config-file");
        // With a file, etcd ignores all other variables and flags.
        if let Some(path) = flag.map(|flag| (flag.at, flag.value)).or(self.process.variable("ETCD_CONFIG_FILE")) {
            return self.read_file(&path);
        }
        let launch = &mut self.excerpt.launch;
        let process = &self.process;
        launch.arguments = Some(arguments.to_vec());
        launch.variables.clone_from(&process.variables);
        let is_setting = |name: &str| crate::etcd::SETTINGS.contains(&name.to_ascii_lowercase().replace('_', "-"));
        launch.variables.retain(|name, _| {
            name.strip_prefix("ETCD_").is_some_and(|rest| is_setting(rest) || !process.substituted.contains(name))
        });
    }

    pub(super) fn read_patroni(&mut self, arguments: &[Line]) {
        let inline =
            ["PATRONI_CONFIGURATION", "SPILO_CONFIGURATION"].iter().find_map(|name| self.process.variable(name));
        match (arguments, inline) {
            ([path, rest @ ..], _) => {
                self.read_file(path);
                rest.first().inspect(|(at, _)| self.gap(at, "An argument after the file was not read"));
                self.excerpt.launch.variables.clone_from(&self.process.variables);
            }
            // Patroni ignores its other variables then.
            (_, Some((at, text))) if !text.starts_with('$') => {
                self.excerpt.append("".as_ref(), &File::embedded(&at, &text, &[]), &self.process.files);
                self.lacks_file = false;
            }
            _ => {
                self.report_hidden_file();
                self.excerpt.launch.variables.clone_from(&self.process.variables);
            }
        }
    }
}
