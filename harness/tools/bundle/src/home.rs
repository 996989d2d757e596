//! Separates the installed software in a home directory from the user's private files.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The directories into which version managers install runtimes and packages. None of them holds credentials, so the
/// programs of a received bundle may see them.
#[rustfmt::skip]
pub(crate) const RUNTIMES: [&str; 33] = [
    ".asdf", ".bun/bin", ".cache/pypoetry/virtualenvs", ".cargo/bin", ".cargo/git", ".cargo/registry", ".conda/envs",
    ".deno/bin", ".gem/ruby", ".local/bin", ".local/lib", ".local/share/fnm", ".local/share/gem/ruby",
    ".local/share/mise/installs", ".local/share/mise/shims", ".local/share/pipx/venvs", ".local/share/uv/python",
    ".local/share/uv/tools", ".local/share/virtualenvs", ".m2/repository", ".nvm/versions", ".pyenv", ".rbenv", ".rustup",
    ".sdkman/candidates", ".virtualenvs", ".volta", "anaconda3", "go/bin", "go/pkg/mod", "micromamba", "miniconda3",
    "miniforge3",
];

/// The caller's home directory, without links. `None` if it is missing or is the root directory.
pub(crate) fn own() -> Option<PathBuf> {
    std::env::home_dir()?.canonicalize().ok().filter(|home| home.parent().is_some())
}

/// Whether a directory is the caller's home directory or lies above it.
pub(crate) fn is_within(directory: &Path) -> bool {
    directory.parent().is_none() || own().is_some_and(|home| home.starts_with(directory))
}

/// The one of the [`RUNTIMES`] that holds a path, which is relative to a home directory.
pub(crate) fn runtime_of(relative: &Path) -> Option<&'static str> {
    RUNTIMES.into_iter().find(|runtime| relative.starts_with(runtime))
}

/// Whether a path is in the caller's home directory, and either is hidden or cannot be read by every user. Programs and
/// [`RUNTIMES`] are often installed in hidden directories, so only their modes count.
pub(crate) fn is_private(path: &Path) -> bool {
    let Some(home) = own() else { return false };
    let Ok(relative) = path.strip_prefix(&home) else { return false };
    let mode = |path: &Path| path.symlink_metadata().map_or(0, |file| file.mode());
    if runtime_of(relative).is_some() {
        return mode(path) & 0o004 == 0;
    }
    let is_closed = path.ancestors().take_while(|inner| *inner != home).any(|inner| mode(inner) & 0o004 == 0);
    let is_program = path.is_file() && mode(path) & 0o001 != 0 && path.parent().is_some_and(|dir| dir.ends_with("bin"));
    is_closed || (is_hidden(relative) && !is_program)
}

/// Whether any name in a relative path starts with a dot.
fn is_hidden(relative: &Path) -> bool {
    relative.iter().any(|name| name.as_encoded_bytes().starts_with(b"."))
}
