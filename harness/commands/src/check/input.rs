//! Histories as they are named on the command line: run directories, files, Jepsen's stores,
//! standard input.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use duress_core::history::{Failed, NilRead};
use duress_formats::compact::{self, Compact, Reopen};
use duress_formats::{
    Columns, Field, Format, Imported, Keys, Options, Order, ReadError, is_history_directory, merge, open_directory,
};

use crate::exit::Failure;
use crate::rundir::RunDir;

// How a history is to be read.
#[derive(Clone, Debug, Args)]
pub(crate) struct Reading {
    /// How it is written: auto, jsonl, json, edn, jepsen-log, history-text, porcupine, records, csv,
    /// calls, intervals; a tool's name (jepsen, maelstrom, knossos, elle, limo, violat, polylin) stands
    /// for what it writes
    #[arg(long, value_name = "FORMAT", default_value = "auto", value_parser = format)]
    format: Named<Option<Format>>,
    /// What a read of nil tells: unset, or unknown [default: by the format]
    #[arg(long, value_name = "MEANING", value_parser = nil_read)]
    nil_read: Option<NilRead>,
    /// What a failed operation tells: drop (nothing), or assert (a cas saw another value) [default:
    /// by the format]
    #[arg(long, value_name = "MEANING", value_parser = failed)]
    failed: Option<Failed>,
    /// Whether values are [key value] tuples: auto, single, or independent
    #[arg(long, value_name = "KEYS", default_value = "auto", value_parser = keys)]
    keys: Keys,
    /// Which column (by number or name) or field of one record per operation is which: process, f, key,
    /// value, result, call, return, type, error; such as process=2,f=3,call=start_ns. In histories with
    /// an entry for each event only time=FIELD
    #[arg(long, value_name = "FIELD=COLUMN", value_delimiter = ',', value_parser = mapped)]
    map: Vec<(Field, String)>,
    /// Which order things happened in: text, or time (by their times; needed where several clients
    /// wrote logs of their own) [default: text, unless the times contradict it, which is an error]
    #[arg(long, value_name = "ORDER", value_parser = order)]
    order: Option<Order>,
    /// The history was cut out of a longer one: operations may have begun before it
    #[arg(long)]
    pub(crate) excerpt: bool,
    /// The longest text that is read, decompressed, such as 512MiB
    #[arg(long, value_name = "SIZE", default_value = "4GiB", value_parser = size)]
    max_bytes: u64,
}

impl Reading {
    fn options(&self) -> Options {
        Options {
            columns: Columns(self.map.clone()),
            order: self.order.unwrap_or_default(),
            excerpt: self.excerpt,
            format: self.format.0,
            nil_read: self.nil_read,
            failed: self.failed,
            keys: self.keys,
            max_bytes: self.max_bytes,
        }
    }

    /// Refuses the options that the reader of `format` does not obey.
    fn require_obeyed(&self, name: &str, format: Format) -> Result<(), Failure> {
        let has_fields = matches!(format, Format::Records | Format::Csv);
        let has_maps = matches!(format, Format::Json | Format::Edn | Format::Porcupine);
        let has_sessions = matches!(format, Format::Plume | Format::Sessions | Format::DbCop);
        let has_own_keys = has_sessions || format == Format::JsonLines;
        let ignored = [
            ("--map", self.map.iter().any(|(field, _)| !(has_fields || has_maps && *field == Field::Time))),
            ("--keys independent", has_own_keys && self.keys == Keys::Independent),
            ("--nil-read unknown", has_sessions && self.nil_read == Some(NilRead::Unknown)),
            ("--failed assert", has_sessions && self.failed == Some(Failed::Assert)),
        ];
        match ignored.iter().find(|(_, is_ignored)| *is_ignored) {
            Some((flag, _)) => {
                Err(Failure::Usage(format!("{name}: {flag} does not apply to the {} format", format.name())))
            }
            None => Ok(()),
        }
    }

    /// Refuses the options that contradict how Duress records a run, for a check by the run's own checkers.
    pub(super) fn require_whole_run(&self, run: &RunDir) -> Result<(), Failure> {
        let Reading { format, nil_read, failed, keys: _, map: _, order, excerpt, max_bytes } = self;
        let history = run.history();
        let name = history.display().to_string();
        self.require_obeyed(&name, Format::JsonLines)?;
        let contradicting = [
            ("--format", format.0.is_some_and(|format| format != Format::JsonLines)),
            ("--nil-read unknown", *nil_read == Some(NilRead::Unknown)),
            ("--failed assert", *failed == Some(Failed::Assert)),
            ("--order time", *order == Some(Order::Time)),
            ("--excerpt", *excerpt),
        ];
        if let Some((flag, _)) = contradicting.iter().find(|(_, contradicts)| *contradicts) {
            return Err(Failure::Usage(format!(
                "{flag} does not apply to a run directory, which is read as it was recorded; \
                 leave {flag} out, or check the file {name}"
            )));
        }
        if history.metadata().is_ok_and(|file| file.len() > *max_bytes) {
            return Err(Failure::Usage(format!("{name} is longer than {max_bytes} bytes; raise --max-bytes")));
        }
        Ok(())
    }
}

/// A value that was parsed from one of its names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Named<T>(pub(crate) T);

pub(crate) fn format(name: &str) -> Result<Named<Option<Format>>, String> {
    match name {
        // Their formats are told apart by the text.
        "auto" | "maelstrom" | "elle" | "jepsen" => Ok(Named(None)),
        "knossos" => Ok(Named(Some(Format::Edn))),
        "limo" | "violat" => Ok(Named(Some(Format::Calls))),
        "polylin" => Ok(Named(Some(Format::Intervals))),
        "polysi" | "cobra" => Ok(Named(Some(Format::Plume))),
        "awdit" => Ok(Named(Some(Format::Sessions))),
        _ => Format::named(name).map(|format| Named(Some(format))).ok_or_else(|| {
            let names: Vec<&str> = Format::ALL.into_iter().map(Format::name).collect();
            format!("there are auto, {}, jepsen, maelstrom, knossos and elle", names.join(", "))
        }),
    }
}

fn nil_read(name: &str) -> Result<NilRead, String> {
    match name {
        "unset" => Ok(NilRead::Unset),
        "unknown" => Ok(NilRead::Unknown),
        _ => Err("it is unset or unknown".to_string()),
    }
}

fn failed(name: &str) -> Result<Failed, String> {
    match name {
        "drop" => Ok(Failed::Drop),
        "assert" => Ok(Failed::Assert),
        _ => Err("it is drop or assert".to_string()),
    }
}

fn mapped(text: &str) -> Result<(Field, String), String> {
    let known = || format!("there are {}", Field::names().collect::<Vec<_>>().join(", "));
    let (field, column) = text.split_once('=').ok_or_else(|| format!("{text} is no field=column; {}", known()))?;
    let field = Field::named(field).ok_or_else(|| format!("{field} is no field; {}", known()))?;
    Ok((field, column.to_string()))
}

fn order(name: &str) -> Result<Order, String> {
    match name {
        "text" => Ok(Order::Text),
        "time" => Ok(Order::Time),
        _ => Err("it is text or time".to_string()),
    }
}

fn keys(name: &str) -> Result<Keys, String> {
    match name {
        "auto" => Ok(Keys::Auto),
        "single" => Ok(Keys::Single),
        "independent" => Ok(Keys::Independent),
        _ => Err("it is auto, single or independent".to_string()),
    }
}

/// A number of bytes: `4096`, `64KiB`, `1.5GiB`, `2G`.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match text[digits.len()..].to_ascii_lowercase().as_str() {
        "" | "b" => 1u64,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        _ => return Err("units are B, KiB, MiB and GiB".to_string()),
    };
    match digits.trim().parse::<f64>() {
        Ok(number) if number.is_finite() && number >= 0.0 => Ok((number * factor as f64) as u64),
        _ => Err("that is no number of bytes".to_string()),
    }
}

/// Where a history is.
#[derive(Clone, Debug)]
pub(crate) enum Input {
    /// A run of ours.
    Run(RunDir),
    /// A file, or a directory with one file per client.
    File(PathBuf),
    /// Standard input.
    Standard,
}

/// A history that was read.
#[derive(Debug)]
pub(crate) struct ReadHistory<H = Imported> {
    pub(crate) name: String,
    pub(crate) history: H,
    /// How long the file is.
    pub(crate) bytes: Option<u64>,
    pub(crate) took: Duration,
}

/// What a Jepsen store's directory may hold, best first, each perhaps compressed.
const STORED: [&str; 5] = ["history.edn", "history.json", "history.txt", "jepsen.log", "test.jepsen"];

impl Input {
    /// Finds what a path names.
    pub(crate) fn find(path: &Path) -> Result<Input, Failure> {
        if path == Path::new("-") {
            return Ok(Input::Standard);
        }
        let kind =
            std::fs::metadata(path).map_err(|e| Failure::Usage(format!("can't read {}: {e}", path.display())))?;
        if !kind.is_dir() {
            return Ok(Input::File(path.to_path_buf()));
        }
        for directory in [path.to_path_buf(), path.join("latest"), path.join("current")] {
            let run = RunDir::open(&directory).ok().filter(|run| run.scenario().is_file() && run.history().is_file());
            if let Some(run) = run {
                return Ok(Input::Run(run));
            }
            for name in STORED {
                for ending in ["", ".gz", ".zst", ".xz"] {
                    let file = directory.join(format!("{name}{ending}"));
                    if file.is_file() {
                        return Ok(Input::File(file));
                    }
                }
            }
        }
        if is_history_directory(path) {
            return Ok(Input::File(path.to_path_buf()));
        }
        Err(Failure::Usage(format!(
            "{} is neither a run directory (no scenario.yaml and history.jsonl) nor a Jepsen store (no {}), and has no \
             Cobra logs (T*.log) or etcd report (client-*/operations.json)",
            path.display(),
            STORED.join(", ")
        )))
    }

    /// The name by which reports refer to the input.
    pub(super) fn name(&self) -> String {
        self.path().map_or("standard input".to_string(), |path| path.display().to_string())
    }

    fn path(&self) -> Option<PathBuf> {
        match self {
            Input::Standard => None,
            Input::File(path) => Some(path.clone()),
            Input::Run(run) => Some(run.history()),
        }
    }

    /// Reads one or more histories as one. Several are merged in the order of their times.
    pub(super) fn read_all(inputs: &[Input], reading: &Reading) -> Result<ReadHistory<Compact>, Failure> {
        if let [one] = inputs {
            return one.read_compact(reading);
        }
        if reading.order == Some(Order::Text) {
            let message = "several histories can only be put in order by their times: leave --order text out";
            return Err(Failure::Usage(message.to_string()));
        }
        let start = Instant::now();
        // Each by itself is read as it stands.
        let each = Reading { order: Some(Order::Text), ..reading.clone() };
        let (mut names, mut histories, mut bytes) = (Vec::new(), Vec::new(), Some(0));
        for input in inputs {
            let read = input.read(&each)?;
            bytes = bytes.zip(read.bytes).map(|(sum, more)| sum + more);
            names.push(read.name.clone());
            histories.push((read.name, read.history));
        }
        let history = merge(histories).map_err(Failure::Usage)?.into();
        Ok(ReadHistory { name: names.join(", "), history, bytes, took: start.elapsed() })
    }

    /// Reads the history and expands all its operations.
    pub(crate) fn read(&self, reading: &Reading) -> Result<ReadHistory, Failure> {
        let ReadHistory { name, history, bytes, took } = self.read_compact(reading)?;
        Ok(ReadHistory { name, history: history.into_expanded(), bytes, took })
    }

    fn read_compact(&self, reading: &Reading) -> Result<ReadHistory<Compact>, Failure> {
        let (name, path, start) = (self.name(), self.path(), Instant::now());
        let open = || -> io::Result<Box<dyn Read>> {
            match &path {
                None => Ok(Box::new(io::stdin().lock())),
                Some(path) if path.is_dir() => open_directory(path, reading.max_bytes),
                Some(path) => match File::open(path) {
                    Ok(file) => Ok(Box::new(file)),
                    Err(error) => Err(io::Error::other(format!("{name}: {error}"))),
                },
            }
        };
        let from = open().map_err(|error| Failure::Usage(format!("can't read {error}")))?;
        // A pipe has no length, and cannot be opened twice.
        let file = path.as_ref().and_then(|path| path.metadata().ok()).filter(|metadata| metadata.is_file());
        let reopen = file.is_some().then_some(&open as Reopen<'_>);
        let history = compact::read(from, reopen, &reading.options()).map_err(|error| unreadable(&name, &error))?;
        reading.require_obeyed(&name, history.sample().format)?;
        let bytes = file.map(|metadata| metadata.len()).filter(|length| *length > 0);
        Ok(ReadHistory { name: name.clone(), history, bytes, took: start.elapsed() })
    }
}

fn unreadable(name: &str, error: &ReadError) -> Failure {
    match error.line {
        0 => Failure::Usage(format!("{name}: {}", error.message)),
        _ => Failure::Usage(format!("{name}:{}:{}: {}", error.line, error.column, error.message)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        for (text, bytes) in
            [("4096", 4096), ("64KiB", 64 << 10), ("1.5GiB", 3 << 29), ("2g", 2 << 30), ("10 MiB", 10 << 20)]
        {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "GiB", "-1", "1TiB", "nan", "1e999"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
