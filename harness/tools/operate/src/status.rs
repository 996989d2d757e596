//! Formats a cluster's status for `status` and `top`.

use duress_real_run::{LiveNodeStatus, RunStatus};

/// Operations per second between two status snapshots.
pub fn rate(before: &RunStatus, now: &RunStatus) -> f64 {
    let total = |status: &RunStatus| (status.ok + status.fail + status.info) as f64;
    (total(now) - total(before)) / (now.seconds - before.seconds).max(0.001)
}

/// Whether a node was never added to the membership, or has been removed.
pub fn is_absent(node: &LiveNodeStatus) -> bool {
    node.state == LiveNodeStatus::ABSENT
}

/// A node's row in the status table.
pub fn cells(node: &LiveNodeStatus, wide: bool) -> Vec<String> {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    let number = |number: Option<u64>| or_dash(number.map(|number| number.to_string()));
    let clock = match node.ahead_ns {
        ahead if ahead.abs() < 1_000_000 => "ok".to_owned(),
        ahead => format!("{:+.0} ms", ahead as f64 / 1e6),
    };
    let lead = if node.leads { " *" } else { "" };
    let links =
        if node.faulty_from.is_empty() { "ok".into() } else { format!("faulty from {}", node.faulty_from.join(",")) };
    let mut cells = vec![
        node.name.to_string(),
        node.state.clone(),
        or_dash(node.role.clone()) + lead,
        number(node.term),
        number(node.behind),
        clock,
        links,
    ];
    if wide {
        cells.extend([number(node.index), or_dash(node.address.map(|address| address.to_string()))]);
    }
    cells
}

/// The column headings for [`cells`].
pub const HEADINGS: [&str; 9] = ["node", "process", "role", "term", "lag", "clock", "links", "index", "address"];
