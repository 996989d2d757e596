//! The old names of kinds, selectors, grudges and roles.

/// Each name of a fault's parts that has changed, as `(current, old)`.
pub const FAULTS: &[(&str, &str)] = &[
    ("kill", "crash"),
    ("leader", "primary"),
    ("follower", "backup"),
    ("followers", "backups"),
    ("leader-and-follower", "primary-and-backup"),
    ("leader-alone", "primary-alone"),
    ("leader-minority", "primary-minority"),
];

/// The current name of a kind, a selector, a grudge or a role.
pub fn current(name: &str) -> &str {
    FAULTS.iter().find(|(_, old)| *old == name).map_or(name, |(current, _)| current)
}

/// Whether a current name has replaced an old one. Scenarios could give such a name to a group of nodes.
pub fn is_replacement(name: &str) -> bool {
    FAULTS.iter().any(|(current, _)| *current == name)
}

/// The current name of the checker that is stored with a workload's default checkers. The checker of the set workload
/// was first called `set`, which is now the name of a model.
pub fn default_checker<'a>(name: &'a str, workload: &str) -> &'a str {
    if name == "set" && workload == "set" { "set-replicas" } else { name }
}
