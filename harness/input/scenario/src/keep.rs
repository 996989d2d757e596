//! The `keep` key: the paths at which the writes of programs outlast the run.

use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::error::Problem;
use crate::fields::Field;
use crate::yaml::list;

/// Each path becomes a mount.
const MAX_PATHS: usize = 64;

/// Relative paths are resolved against `base`.
pub(crate) fn read_kept_paths(field: &Field<'_>, base: &Path) -> Result<Vec<PathBuf>, Problem> {
    let mut paths = Vec::new();
    for item in field.list("a list of paths", MAX_PATHS)? {
        let text = item.text("a path")?;
        let relative = text.strip_prefix("{here}/").unwrap_or(text);
        if relative.is_empty() || relative.starts_with(['~', '{', '$']) {
            return Err(item.mismatch("a path that is absolute or relative to the scenario"));
        }
        let path = std::path::absolute(base.join(relative));
        paths.push(path.map_err(|error| item.problem(format!("cannot resolve {text}: {error}")))?);
    }
    Ok(paths)
}

pub(crate) fn write_kept_paths(paths: &[PathBuf]) -> Value {
    if paths.is_empty() { Value::Null } else { list(paths.iter().map(|path| path.to_string_lossy().into())) }
}
