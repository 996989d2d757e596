//! Hides the output of runs in a mounted directory. It grows with every run, so no two runs would see the same files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use nix::sys::stat::{Mode, SFlag, mknod};

/// The default directory of runs.
const RUNS: &str = "duress-runs";

/// The directories of runs in `source`, as relative paths: that of `run`, and the default ones. None contains another.
pub fn run_outputs(source: &Path, run: &Path) -> io::Result<Vec<PathBuf>> {
    let source = source.canonicalize()?;
    let mut candidates = BTreeSet::from([PathBuf::from(RUNS)]);
    if let Ok(inside) = env::current_dir().unwrap_or_default().strip_prefix(&source) {
        candidates.extend(inside.ancestors().map(|directory| directory.join(RUNS)));
    }
    if let Ok(inside) = run.canonicalize()?.strip_prefix(&source) {
        // A run, or the hunt that it belongs to, is in `RUNS/SCENARIO/TIME`.
        let time = inside.iter().position(|name| is_time(name.as_encoded_bytes())).unwrap_or_default();
        candidates.insert(inside.iter().take(time.saturating_sub(1).max(1)).collect());
    }
    let mut outputs: Vec<PathBuf> = Vec::new();
    for candidate in candidates {
        if !outputs.iter().any(|outer| candidate.starts_with(outer)) {
            outputs.push(candidate);
        }
    }
    Ok(outputs)
}

/// Whether a name starts like `20270102T130218Z`.
fn is_time(name: &[u8]) -> bool {
    name.get(8) == Some(&b'T') && name.get(15) == Some(&b'Z') && name[..8].iter().all(u8::is_ascii_digit)
}

/// Makes `mask` a layer of overlayfs that has a whiteout for each of these relative paths of `source`.
pub(super) fn hide(source: &Path, outputs: &[&Path], mask: &Path) -> io::Result<()> {
    for output in outputs {
        let whiteout = mask.join(output);
        if !source.join(output).exists() || whiteout.exists() {
            continue;
        }
        // A directory shows the attributes of its highest layer.
        for parent in output.ancestors().skip(1) {
            fs::create_dir_all(mask.join(parent))?;
            fs::set_permissions(mask.join(parent), source.join(parent).metadata()?.permissions())?;
        }
        mknod(&whiteout, SFlag::S_IFCHR, Mode::empty(), 0)?;
    }
    Ok(())
}
