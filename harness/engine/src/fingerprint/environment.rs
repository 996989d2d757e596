//! The variables that programs inherit, as far as a result can depend on them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::program_sim::caller_variables;

/// The variables that differ between machines and terminals that run the same programs.
const MACHINE_VARIABLES: [&str; 11] =
    ["_", "HOME", "HOSTNAME", "LOGNAME", "OLDPWD", "PATH", "PWD", "SHLVL", "TERM", "TMPDIR", "USER"];
/// The starts of the variables with which CI systems and schedulers describe a single job.
const JOB_PREFIXES: [&str; 7] = ["BUILDKITE_", "CI_", "CIRCLE_", "GITHUB_", "JOB_COMPLETION_", "RUNNER_", "SLURM_"];
/// Nodes find programs there even if `PATH` does not lead there.
const SERVER_DIRECTORIES: [&str; 2] = ["/usr/sbin", "/sbin"];

/// Variables by name.
pub(super) struct Environment(pub(super) BTreeMap<String, String>);

impl Environment {
    pub(super) fn current() -> Environment {
        Environment(caller_variables())
    }

    /// The variables with these names, unless they only describe the machine or the job.
    pub(super) fn values_of<'a>(&'a self, names: BTreeSet<&'a str>) -> BTreeMap<&'a str, &'a str> {
        let is_own = |name: &str| {
            !MACHINE_VARIABLES.contains(&name) && !JOB_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        };
        let set = names.into_iter().filter_map(|name| Some((name, self.0.get(name)?.as_str())));
        set.filter(|(name, _)| is_own(name)).collect()
    }

    /// The program that a command with this name starts.
    pub(super) fn program(&self, name: &str) -> Option<PathBuf> {
        let listed = self.0.get("PATH").into_iter().flat_map(std::env::split_paths);
        let directories = listed.chain(SERVER_DIRECTORIES.map(PathBuf::from));
        which::which_in(name, std::env::join_paths(directories).ok(), ".").ok()
    }
}
