//! Copies a directory or a file of this machine into a container. A bind mount would fail with an engine on another machine.

use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use duress_containers::{HostDirectory, run_outputs};

/// Copies `source` to the shared volume, as the [`HostDirectory`] with this number. `volume` is `CONTAINER:PATH`.
pub(crate) fn host_directory(engine: &str, volume: &str, number: usize, source: &Path, run: &Path) -> io::Result<()> {
    if !source.try_exists()? {
        return Ok(());
    }
    let hidden = run_outputs(source, run)?;
    let source = source.canonicalize()?;
    let (reader, writer) = io::pipe()?;
    let child = Command::new(engine)
        .args(["cp", "-", volume])
        .stdin(reader)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let written = write_archive(writer, &source, &HostDirectory::new("", number).common(), &hidden);
    let output = child.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()));
    }
    written
}

/// Packs `source` under the name `top`, without sockets, devices and the `hidden` relative paths.
fn write_archive(output: impl Write, source: &Path, top: &Path, hidden: &[PathBuf]) -> io::Result<()> {
    let mut archive = tar::Builder::new(BufWriter::with_capacity(1 << 16, output));
    archive.follow_symlinks(false);
    // Docker rejects sparse entries.
    archive.sparse(false);
    let mut pending = vec![PathBuf::new()];
    while let Some(relative) = pending.pop() {
        // A file's path must not end with a slash.
        let [path, name] = [source, top].map(|base| base.join(&relative).components().collect::<PathBuf>());
        let located = |error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
        let kind = path.symlink_metadata().map_err(located)?.file_type();
        if hidden.contains(&relative) || !(kind.is_dir() || kind.is_file() || kind.is_symlink()) {
            continue;
        }
        archive.append_path_with_name(&path, name).map_err(located)?;
        if kind.is_dir() {
            for entry in fs::read_dir(&path).map_err(located)? {
                pending.push(relative.join(entry?.file_name()));
            }
        }
    }
    archive.into_inner()?.flush()
}
