//! The one check that keeps an output from destroying a file.
//!
//! An output may replace only an earlier output of its own kind, and never an input of its command. Whatever writes to a
//! place that the user has chosen calls [`check`] before the work starts.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Component, Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError};

use crate::{Failure, RunDir};

/// The name of standard input or standard output on a command line.
const STANDARD_STREAM: &str = "-";
/// The length of a [`head`].
const HEAD_BYTES: u64 = 1 << 20;

/// The outputs of this process that have passed [`check`], without links.
static CHECKED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// One kind of output.
#[derive(Clone, Copy)]
pub struct OutputKind<'a> {
    /// A noun with its article, such as "a JUnit report".
    pub name: &'a str,
    /// Whether a regular file that is not empty is an earlier output of this kind.
    pub recognizes: &'a dyn Fn(&Path) -> bool,
}

/// A file that a command is going to write.
#[derive(Clone, Copy)]
pub struct Output<'a> {
    pub path: &'a Path,
    pub kind: OutputKind<'a>,
}

impl<'a> OutputKind<'a> {
    /// An output of this kind.
    pub fn at(self, path: &'a Path) -> Output<'a> {
        Output { path, kind: self }
    }
}

/// Refuses outputs that would replace one of the `inputs`, each other, or a file of another kind. Links are followed.
///
/// # Errors
/// A usage error that names the first such file.
pub fn check(outputs: &[Output<'_>], inputs: &[&Path]) -> Result<(), Failure> {
    let inputs: Vec<Place> = inputs.iter().map(|input| Place::of_input(input)).collect();
    let mut earlier: Vec<(Place, &str)> = Vec::new();
    for Output { path, kind } in outputs {
        if is_stream(path) {
            continue;
        }
        let place = Place::of(path);
        let problem = if inputs.iter().any(|input| input.is_same(&place)) {
            Some("it is an input of this command".to_owned())
        } else if let Some((_, other)) = earlier.iter().find(|(other, _)| other.is_same(&place)) {
            Some(format!("this command also writes {other} there"))
        } else {
            place.obstacle(kind)
        };
        if let Some(problem) = problem {
            let message = format!("cannot write {} to {}: {problem}; choose another name", kind.name, path.display());
            return Err(Failure::Usage(message));
        }
        earlier.push((place, kind.name));
    }
    CHECKED.lock().unwrap_or_else(PoisonError::into_inner).extend(earlier.into_iter().map(|(place, _)| place.path));
    Ok(())
}

/// Whether this process writes to a path without links: as an output, or through a redirection of the shell.
pub(crate) fn is_written(path: &Path) -> bool {
    static REDIRECTED: LazyLock<Vec<PathBuf>> = LazyLock::new(|| {
        ["/dev/stdout", "/dev/stderr"].iter().filter_map(|link| fs::canonicalize(link).ok()).collect()
    });
    let checked = CHECKED.lock().unwrap_or_else(PoisonError::into_inner);
    checked.iter().chain(&*REDIRECTED).any(|output| output == path)
}

/// Whether a path names a pipe, a terminal or an inherited descriptor. Writing to those replaces nothing.
pub fn is_stream(path: &Path) -> bool {
    let is_stream = |kind: fs::FileType| kind.is_fifo() || kind.is_char_device() || kind.is_socket();
    path == Path::new(STANDARD_STREAM)
        || is_descriptor(path)
        || path.metadata().is_ok_and(|found| is_stream(found.file_type()))
}

fn is_descriptor(path: &Path) -> bool {
    let is_listing = |parent: &Path| ["/dev/fd", "/proc/self/fd"].map(Path::new).contains(&parent);
    ["/dev/stdout", "/dev/stderr"].map(Path::new).contains(&path) || path.parent().is_some_and(is_listing)
}

/// Opens an output that has passed [`check`], and creates its directory if necessary. A descriptor is appended to,
/// because it may lead to a log.
pub fn create(path: &Path) -> io::Result<File> {
    let path = if path == Path::new(STANDARD_STREAM) { Path::new("/dev/stdout") } else { path };
    if is_descriptor(path) {
        return File::options().append(true).open(path);
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create(path)
}

/// The start of a file, by which most kinds are recognized. It is empty if the file cannot be read.
pub fn head(file: &Path) -> String {
    let mut bytes = Vec::new();
    let _ = File::open(file).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The file that a path leads to, which may not exist yet.
struct Place {
    path: PathBuf,
    metadata: Option<Metadata>,
}

impl Place {
    fn of_input(path: &Path) -> Place {
        Place::of(if path == Path::new(STANDARD_STREAM) { Path::new("/dev/stdin") } else { path })
    }

    /// Resolves one component at a time, because `new/../file` leads to a file once [`create`] has made `new`.
    fn of(path: &Path) -> Place {
        let mut resolved = PathBuf::new();
        for component in std::path::absolute(path).unwrap_or_else(|_| path.into()).components() {
            match component {
                Component::ParentDir => _ = resolved.pop(),
                _ => resolved.push(component),
            }
            if let Ok(real) = resolved.canonicalize() {
                resolved = real;
            }
        }
        Place { metadata: resolved.metadata().ok(), path: resolved }
    }

    fn is_same(&self, other: &Place) -> bool {
        match (&self.metadata, &other.metadata) {
            (Some(one), Some(other)) => (one.dev(), one.ino()) == (other.dev(), other.ino()),
            _ => self.path == other.path,
        }
    }

    /// The reason why an output of this kind may not go here.
    fn obstacle(&self, kind: &OutputKind<'_>) -> Option<String> {
        let metadata = self.metadata.as_ref()?;
        if !metadata.is_file() {
            return Some(if metadata.is_dir() { "it is a directory" } else { "it is not a regular file" }.into());
        }
        if self.is_in_stored_run() {
            return Some("it belongs to a stored run".into());
        }
        // `mktemp` and failed commands leave empty files.
        if metadata.len() == 0 || (kind.recognizes)(&self.path) {
            return None;
        }
        Some(format!("the file exists, and is not {} from Duress", kind.name))
    }

    /// A run's history and report look like outputs, but are evidence.
    fn is_in_stored_run(&self) -> bool {
        let Some(run) = self.path.parent().and_then(|parent| RunDir::open(parent).ok()) else { return false };
        run.scenario().is_file() && run.history().is_file() && [run.history(), run.report()].contains(&self.path)
    }
}
