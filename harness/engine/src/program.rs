//! The name and version of the running executable.

use std::path::Path;
use std::sync::{LazyLock, OnceLock};

/// The file name in `argv[0]`, or `duress` if there is none.
pub fn name() -> &'static str {
    static NAME: LazyLock<String> = LazyLock::new(|| {
        let started = std::env::args_os().next();
        let name = started.as_deref().and_then(|path| Path::new(path).file_name()?.to_str().map(str::to_owned));
        name.unwrap_or_else(|| "duress".to_owned())
    });
    &NAME
}

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Records the commit that the executable was built from, for `--version`, repro files and JSON. The first call wins.
pub fn built_from(commit: Option<&'static str>) {
    if let Some(commit) = commit {
        let _ = COMMIT.set(commit);
    }
}

/// The commit that this program is built from, if it is known.
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The version, with the commit.
pub fn version() -> String {
    let commit = commit().map_or_else(String::new, |commit| format!(" ({commit})"));
    format!("{}{commit}", env!("CARGO_PKG_VERSION"))
}
