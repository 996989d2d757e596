//! Inspects the processes, mounts and interfaces of this machine.

/// Processes that carry this mark in their environment.
pub(crate) fn marked(mark: &str) -> Vec<i32> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
        if environment.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes()) {
            found.push(pid);
        }
    }
    found
}

/// A process and its descendants. Start times guard against PID reuse.
pub(crate) fn family(pid: u32) -> Vec<(u32, String)> {
    let Some(started) = started(pid) else { return Vec::new() };
    let mut found = vec![(pid, started)];
    for task in std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(task.path().join("children")).unwrap_or_default();
        found.extend(children.split_whitespace().filter_map(|child| child.parse().ok()).flat_map(family));
    }
    found
}

/// The start time of a process, if it exists.
pub(crate) fn started(pid: u32) -> Option<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // Skip the command name, which may contain any character.
    stat.rsplit_once(')')?.1.split_whitespace().nth(19).map(String::from)
}

/// Mounts and interfaces of this machine, to be compared before and after.
pub(crate) fn machine() -> (String, Vec<String>) {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let mut interfaces: Vec<String> = std::fs::read_dir("/sys/class/net")
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    interfaces.sort();
    (mounts, interfaces)
}
