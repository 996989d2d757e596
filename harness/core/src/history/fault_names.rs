//! Standard spellings of kinds, selectors, grudges and roles that were released under another name.
//!
//! Histories, JSON and stored files use the released names. Input accepts both.

/// Every renamed kind, selector, grudge and role, as `(standard, released)`.
pub const RENAMED: &[(&str, &str)] = &[
    ("kill", "crash"),
    ("leader", "primary"),
    ("follower", "backup"),
    ("followers", "backups"),
    ("leader-and-follower", "primary-and-backup"),
    ("leader-alone", "primary-alone"),
    ("leader-minority", "primary-minority"),
];

/// The standard spelling of a name in either spelling.
pub fn standard(name: &str) -> &str {
    RENAMED.iter().find(|(_, released)| *released == name).map_or(name, |(standard, _)| standard)
}

/// The released spelling of a name in either spelling.
pub fn released(name: &str) -> &str {
    RENAMED.iter().find(|(standard, _)| *standard == name).map_or(name, |(_, released)| released)
}

/// Converts a fault's description from a history to the standard spellings. Only the leading kind and the trailing
/// selector or grudge change, so host names and quoted output stay intact.
///
/// ```
/// use duress_core::history::fault_names::standard_description;
///
/// assert_eq!(standard_description("crash: n1 (primary)"), "kill: n1 (leader)");
/// ```
pub fn standard_description(description: &str) -> String {
    let Some((kind, rest)) = description.split_once(": ") else { return description.to_owned() };
    let kind = standard(kind);
    let named = rest.rsplit_once(" (").and_then(|(hosts, tail)| Some((hosts, tail.split_at(tail.find([',', ')'])?))));
    match named {
        Some((hosts, (name, tail))) => format!("{kind}: {hosts} ({}{tail}", standard(name)),
        None => format!("{kind}: {rest}"),
    }
}
