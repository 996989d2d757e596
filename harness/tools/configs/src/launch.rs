//! The context that a manifest, a Compose file, a unit or a listing adds to a server's own file.

use std::collections::BTreeMap;

use crate::Location;
use crate::source::Line;

pub(crate) type Variables = BTreeMap<String, Line>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Launch {
    /// The variables that etcd or Patroni reads itself.
    pub(crate) variables: Variables,
    /// The arguments of an etcd without a file.
    pub(crate) arguments: Option<Vec<Line>>,
    /// Whether a running server printed the settings, which proves that it accepts them.
    pub(crate) is_running: bool,
    /// Whether the paths are those of a container, so that its mounts decide what persists.
    pub(crate) is_container: bool,
    /// The major release of the image.
    pub(crate) release: Option<u32>,
    /// The settings that flags or variables supply, each with the text that precedes its value there.
    pub(crate) spellings: BTreeMap<(Location, String), String>,
    pub(crate) additions: Additions,
    pub(crate) workload: Option<Workload>,
}

/// The place for a setting that the input lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Additions {
    /// The end of the main file.
    #[default]
    File,
    /// The line after this one, in a file that the input holds or names.
    After(Location),
    /// The command line, after this word.
    Arguments(Line),
    /// A new command line, next to the image.
    NewArguments(Location),
    /// A variable with flags.
    Variable(&'static str),
}

/// The Kubernetes workload, Compose service, unit or listing that a server comes from.
#[derive(Clone, Debug)]
pub(crate) struct Workload {
    pub(crate) name: String,
    pub(crate) at: Location,
    /// The names and addresses by which other servers reach it.
    pub(crate) aliases: Vec<String>,
    /// `None` if the same definition may run on other hosts too.
    pub(crate) replicas: Option<usize>,
    /// The machine of all replicas, if the input fixes it.
    pub(crate) host: Option<String>,
}

impl Workload {
    pub(crate) fn new(name: &str, at: &Location) -> Workload {
        Workload { name: name.into(), at: at.clone(), aliases: vec![name.into()], replicas: None, host: None }
    }
}
