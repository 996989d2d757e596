//! Packs and reads bundles.

use std::path::{Path, PathBuf};

use duress_bundle::{BundleContent, BundleSource, FileScope};
use duress_engine::{Engine, Failure, replay};
use duress_hunt::Repro;

use super::error::ToolError;

/// The contents of a bundle.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BundleReport {
    /// The paths within the archive. `ISSUE.md` is the text of a bug report.
    pub files: Vec<String>,
    /// Descriptions of the credentials and the details of this machine that were masked.
    pub masked: Vec<String>,
    /// The paths that the scenario needs and the bundle lacks.
    pub external: Vec<PathBuf>,
}

/// Packs a repro file, or the directory of a run or a hunt, into the zip archive `to`. Unlike the command, this does not
/// replay the bundle.
///
/// # Errors
/// If `from` is none of these, its scenario needs a plugin that is not in `plugins`, or `to` cannot be written.
pub fn bundle(
    plugins: impl Into<Engine>,
    from: impl AsRef<Path>,
    to: impl AsRef<Path>,
) -> Result<BundleReport, ToolError> {
    let engine = plugins.into();
    let to = to.as_ref();
    let bundle = BundleSource::open(&engine, from.as_ref(), false)?.pack(&engine, to, FileScope::Project)?;
    let entries = bundle.save(to).map_err(|e| ToolError::Write(to.to_owned(), e))?;
    Ok(BundleReport {
        files: entries.into_iter().map(|entry| entry.name).collect(),
        masked: bundle.masked().to_vec(),
        external: bundle.omitted.keys().chain(bundle.dependencies()).cloned().collect(),
    })
}

/// Verifies a bundle, and returns its finding for [`replay`](crate::replay()).
///
/// # Errors
/// If the bundle is damaged, has no repro of state machines, or needs a plugin that is not in `plugins`.
pub fn read_bundle(plugins: impl Into<Engine>, path: impl AsRef<Path>) -> Result<Repro, ToolError> {
    let path = path.as_ref();
    match duress_bundle::open(path)?.0 {
        BundleContent::Finding(bytes, name) if replay::ReproHeader::parse(&bytes, &name)?.is_none() => {
            replay::parse(&plugins.into(), &bytes, &name, path)?;
            Ok(Repro::from_text(String::from_utf8_lossy(&bytes).into_owned()))
        }
        _ => Err(Failure::Usage(format!("{} has no repro of state machines: call `replay_processes`", path.display()))
            .into()),
    }
}
