//! The user, the variables and the directories that the programs of a replay see.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_deploy_api::view::Surroundings;

use crate::program_sim::{RunFingerprint, caller_variables};

/// The directory of the simulator's own files.
const SIMULATOR_FILES: &str = "/duress";

/// The surroundings of an exact replay. `directories` put the files at hand at their recorded paths.
pub fn as_recorded(
    recorded: &RunFingerprint,
    directories: BTreeMap<PathBuf, Vec<PathBuf>>,
    root: Option<PathBuf>,
) -> Surroundings {
    let mut surroundings = Surroundings { variables: None, user: recorded.user, root, directories };
    let mut variables = recorded.variables();
    // This machine may have a runtime in another place, such as another version's directory of nvm.
    let is_missing = |path: &Path| {
        path.is_absolute() && !path.starts_with(SIMULATOR_FILES) && !surroundings.on_machine(path).exists()
    };
    if recorded.paths().any(is_missing)
        && let (Some(path), Ok(own)) = (variables.get_mut("PATH"), std::env::var("PATH"))
        && *path != own
    {
        *path = format!("{path}:{own}");
    }
    surroundings.variables = Some(variables);
    surroundings
}

/// The surroundings in which the checkout at hand is tested: the caller's. A variable that the finding needs and the
/// caller lacks has its recorded value, because the bug would otherwise seem to be fixed.
pub fn as_caller(recorded: Option<&RunFingerprint>) -> Surroundings {
    let mut variables = recorded.map(RunFingerprint::needed_variables).unwrap_or_default();
    variables.retain(|name, _| std::env::var_os(name).is_none());
    if variables.is_empty() {
        return Surroundings::default();
    }
    variables.extend(caller_variables());
    Surroundings { variables: Some(variables), ..Surroundings::default() }
}
