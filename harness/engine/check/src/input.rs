//! The sources of a history, and reading from them.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::history::packed::{CompactHistory, OperationOutline};
use duress_core::history::{Conventions, Format, ImportMetadata, Imported, Operation};
use duress_formats::compact::{self, Reopen};
use duress_formats::{Doubt, Order, Parsed, ReadError, merge, open_directory};
use smol_str::SmolStr;

use crate::{Error, Location, ReadOptions, applicable, locate};

/// The source of a history. Text may be in any supported format, and may be compressed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// A file, a Duress run directory, a Jepsen store, or a directory with one file per client.
    Path(PathBuf),
    /// Standard input.
    Stdin,
    /// The contents of a history file.
    Bytes(Arc<[u8]>),
    /// Operations in memory, in the order of their invocations. The indices of their moments define real-time order.
    History(Arc<CompactHistory>),
    /// The logs of several clients, to be merged by their timestamps.
    Merged(Vec<Input>),
}

impl From<PathBuf> for Input {
    fn from(path: PathBuf) -> Input {
        Input::Path(path)
    }
}

impl From<&Path> for Input {
    fn from(path: &Path) -> Input {
        Input::Path(path.into())
    }
}

impl From<Vec<u8>> for Input {
    fn from(bytes: Vec<u8>) -> Input {
        Input::Bytes(bytes.into())
    }
}

impl From<&[u8]> for Input {
    fn from(bytes: &[u8]) -> Input {
        Input::Bytes(bytes.into())
    }
}

impl From<Imported> for Input {
    fn from(history: Imported) -> Input {
        Input::History(Arc::new(history.into()))
    }
}

impl From<Vec<Operation>> for Input {
    fn from(operations: Vec<Operation>) -> Input {
        history_of(operations).into()
    }
}

/// A history with only these operations, in which a nil read means "unset" and a failure carries no information.
pub(crate) fn history_of(operations: Vec<Operation>) -> Imported {
    let last = operations.iter().map(|operation| operation.completed.unwrap_or(operation.invoked).index).max();
    Imported {
        format: Format::Json,
        conventions: Conventions::NATIVE,
        operations,
        nemesis: Vec::new(),
        entries: last.map_or(0, |last| last.saturating_add(1)),
        independent: false,
        events: Vec::new(),
        truncated: false,
        account: ImportMetadata::default(),
    }
}

/// A history that was read.
#[derive(Debug)]
pub struct ReadHistory<H = Imported> {
    /// The name by which reports refer to the input.
    pub name: String,
    pub history: H,
    /// The length of the input in bytes, if known.
    pub bytes: Option<u64>,
    /// The time spent reading.
    pub elapsed: Duration,
    /// The names of the columns that nothing used.
    pub(crate) unused_columns: Vec<SmolStr>,
    pub(crate) doubts: Vec<Doubt>,
}

/// A history, and an input that yields its text again.
pub(crate) type Repeatable = (ReadHistory<Arc<CompactHistory>>, Option<Input>);

impl ReadHistory<Arc<CompactHistory>> {
    pub(crate) fn expanded(self) -> ReadHistory {
        let ReadHistory { name, history, bytes, elapsed, unused_columns, doubts } = self;
        let history =
            Arc::try_unwrap(history).map_or_else(|shared| shared.expanded().clone(), CompactHistory::into_expanded);
        ReadHistory { name, history, bytes, elapsed, unused_columns, doubts }
    }
}

impl Input {
    /// The Duress run directory that this input refers to, if any.
    pub fn run_directory(&self) -> Option<PathBuf> {
        let Input::Path(path) = self else { return None };
        let Ok(Location::Run(directory)) = locate(path) else { return None };
        Some(directory)
    }

    /// The name by which reports refer to the input.
    pub(crate) fn name(&self) -> String {
        match self {
            Input::Path(path) => {
                locate(path).map_or_else(|_| path.clone(), Location::into_history_path).display().to_string()
            }
            Input::Stdin => "standard input".into(),
            Input::Bytes(_) | Input::History(_) => "history".into(),
            Input::Merged(inputs) => inputs.iter().map(Input::name).collect::<Vec<_>>().join(", "),
        }
    }

    /// Reads the history and expands all its operations.
    ///
    /// # Errors
    /// If the input is unreadable or malformed, or an option does not apply to its format.
    pub fn read(&self, reading: &ReadOptions) -> Result<ReadHistory, Error> {
        self.read_repeatable(reading).map(|(read, _)| read.expanded())
    }

    /// Also returns an input that yields the same text again. A pipe is copied for that, unless it is too long.
    pub(crate) fn read_repeatable(&self, reading: &ReadOptions) -> Result<Repeatable, Error> {
        let copy = RefCell::new(Some(Vec::new()));
        let read = match self {
            Input::Path(path) if path.exists() && !path.is_file() && !path.is_dir() => {
                read_text(&self.name(), &|| Ok(Box::new(Tee(open_file(path)?, &copy))), None, reading)
            }
            Input::Stdin => read_text(&self.name(), &|| Ok(Box::new(Tee(io::stdin().lock(), &copy))), None, reading),
            Input::Merged(inputs) => return read_merged(inputs, reading),
            Input::Path(path) => {
                return Ok((read_path(&locate(path)?.into_history_path(), reading)?, Some(self.clone())));
            }
            Input::Bytes(bytes) => {
                let read = read_text(&self.name(), &|| Ok(Box::new(&bytes[..])), Some(bytes.len() as u64), reading)?;
                return Ok((read, Some(self.clone())));
            }
            Input::History(history) => {
                applicable::require_obeyed_in_memory(reading, history.sample())?;
                require_ordered(history)?;
                let name = self.name();
                let history = history.clone();
                return Ok((
                    ReadHistory {
                        name,
                        history,
                        bytes: None,
                        elapsed: Duration::ZERO,
                        unused_columns: Vec::new(),
                        doubts: Vec::new(),
                    },
                    Some(self.clone()),
                ));
            }
        }?;
        Ok((read, copy.into_inner().map(Input::from)))
    }
}

/// The longest pipe that can be read a second time, in bytes.
const MAX_COPY: usize = 256 << 20;

/// Copies the bytes that are read. The copy becomes `None` above [`MAX_COPY`].
struct Tee<'c, R>(R, &'c RefCell<Option<Vec<u8>>>);

impl<R: Read> Read for Tee<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        let mut copy = self.1.borrow_mut();
        copy.take_if(|copy| copy.len() + length > MAX_COPY);
        copy.iter_mut().for_each(|copy| copy.extend_from_slice(&buffer[..length]));
        Ok(length)
    }
}

fn open_file(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
}

fn read_path(path: &Path, reading: &ReadOptions) -> Result<ReadHistory<Arc<CompactHistory>>, Error> {
    let name = path.display().to_string();
    let open = || -> io::Result<Box<dyn Read>> {
        if path.is_dir() {
            return open_directory(path, reading.max_bytes);
        }
        Ok(Box::new(open_file(path)?))
    };
    let file = path.metadata().ok().filter(|metadata| metadata.is_file());
    read_text(&name, &open, file.map(|metadata| metadata.len()), reading)
}

/// An input without a `length`, such as a pipe, is opened only once.
fn read_text(
    name: &str,
    open: Reopen<'_>,
    length: Option<u64>,
    reading: &ReadOptions,
) -> Result<ReadHistory<Arc<CompactHistory>>, Error> {
    let start = Instant::now();
    let from = open().map_err(|error| Error::Usage(format!("cannot read {error}")))?;
    let Parsed { history, unused_columns, doubts, .. } =
        compact::parse(from, length.and(Some(open)), reading).map_err(|error| unreadable(name, &error))?;
    applicable::require_obeyed_by_reader(reading, name, history.sample().format)?;
    let bytes = length.filter(|length| *length > 0);
    Ok(ReadHistory {
        name: name.into(),
        history: Arc::new(history),
        bytes,
        elapsed: start.elapsed(),
        unused_columns,
        doubts,
    })
}

/// Reads several histories and merges them in the order of their times.
fn read_merged(inputs: &[Input], reading: &ReadOptions) -> Result<Repeatable, Error> {
    if reading.order == Order::Text {
        let message = "multiple histories are merged by timestamp; remove --order text";
        return Err(Error::Usage(message.to_string()));
    }
    let start = Instant::now();
    // Each input keeps its file order until the merge.
    let mut each = reading.clone();
    each.order = Order::Text;
    let mut names = Vec::new();
    let mut histories = Vec::new();
    let mut bytes = Some(0);
    let mut repeated = Vec::new();
    let mut unused_columns = Vec::new();
    let mut doubts = Vec::new();
    for input in inputs {
        let (read, again) = input.read_repeatable(&each)?;
        let read = read.expanded();
        repeated.push(again);
        bytes = bytes.zip(read.bytes).map(|(sum, more)| sum + more);
        names.push(read.name.clone());
        doubts.extend(read.doubts);
        for column in read.unused_columns {
            if !unused_columns.contains(&column) {
                unused_columns.push(column);
            }
        }
        histories.push((read.name, read.history));
    }
    let history = Arc::new(merge(histories).map_err(|error| Error::Usage(error.to_string()))?.into());
    let again = repeated.into_iter().collect::<Option<_>>().map(Input::Merged);
    Ok((
        ReadHistory { name: names.join(", "), history, bytes, elapsed: start.elapsed(), unused_columns, doubts },
        again,
    ))
}

/// Verifies the order that readers guarantee and checkers rely on.
fn require_ordered(history: &CompactHistory) -> Result<(), Error> {
    let mut previous = None;
    for at in 0..history.counts().operations {
        let OperationOutline { invoked, completed, .. } = history.outline(at);
        if previous.replace(invoked.index) >= Some(invoked.index) {
            return Err(Error::Usage(format!("operation {at} must be invoked after operation {}", at - 1)));
        }
        if completed.is_some_and(|completed| completed.index <= invoked.index) {
            return Err(Error::Usage(format!("operation {at} must complete after its invocation")));
        }
    }
    Ok(())
}

fn unreadable(name: &str, error: &ReadError) -> Error {
    match error.line {
        0 => Error::Usage(format!("{name}: {}", error.message)),
        _ => Error::Usage(format!("{name}:{}:{}: {}", error.line, error.column, error.message)),
    }
}
