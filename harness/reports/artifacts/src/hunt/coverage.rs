//! Renders a hunt's coverage.

use std::collections::{BTreeMap, BTreeSet};

use duress_engine::hunt::CoverageRow;

/// Maximum number of untested situations that are named.
const MAX_LISTED: usize = 5;

/// Coverage tables with a row per fault and affected role, and a column per cluster state. A zero marks an untested
/// situation, and a dash one that is impossible or not tracked.
///
/// Each table starts with its headings. There are several, because node events such as restarts have different columns
/// than injected faults.
pub fn matrices(situations: &[CoverageRow]) -> Vec<Vec<Vec<String>>> {
    /// (fault, role) → cluster state → count.
    type Rows<'a> = BTreeMap<(&'a str, &'a str), BTreeMap<&'a str, u64>>;
    let group = |fault: &str| match fault {
        "restart" => 1,
        "connection broken" | "fence" | "stopped by a full disk" => 2,
        _ => 0,
    };
    let mut groups: BTreeMap<u8, Rows<'_>> = BTreeMap::new();
    for CoverageRow { event, role, state, count, .. } in situations {
        groups.entry(group(event)).or_default().entry((event, role)).or_default().insert(state, *count);
    }
    let matrix = |rows: &Rows<'_>| {
        let columns: BTreeSet<&str> = rows.values().flat_map(|row| row.keys().copied()).collect();
        let name = |column: &&str| if column.is_empty() { "count".to_owned() } else { (*column).to_owned() };
        let headings = ["fault", "role"].into_iter().map(str::to_owned).chain(columns.iter().map(name));
        let mut matrix = vec![headings.collect()];
        for ((fault, role), row) in rows {
            let cells = columns.iter().map(|column| row.get(column).map_or_else(|| "-".into(), |n| n.to_string()));
            matrix.push([fault, role].map(ToString::to_string).into_iter().chain(cells).collect());
        }
        matrix
    };
    groups.values().map(matrix).collect()
}

/// A sentence about the situations that were never tested, if there are any.
pub fn untested(situations: &[CoverageRow]) -> Option<String> {
    let untested: Vec<String> = situations.iter().filter(|row| row.count == 0).map(describe).collect();
    let (first, more) = untested.split_at(untested.len().min(MAX_LISTED));
    let count = untested.len();
    let all = situations.len();
    let more = if more.is_empty() { "" } else { ", ..." };
    (count > 0).then(|| format!("{count} of {all} situations were never tested: {}{more}", first.join(", ")))
}

/// Describes a situation, as in `leader isolated during an election`.
fn describe(CoverageRow { event: fault, role, state, .. }: &CoverageRow) -> String {
    match fault.as_str() {
        "isolated" => format!("{role} isolated {state}"),
        "restart" => format!("restart {state}"),
        _ => format!("{fault} of {role} {state}"),
    }
}

#[cfg(test)]
mod tests {
    use duress_hunt::Totals;

    use super::*;

    #[test]
    fn zeros_are_shown_and_named() {
        let counts = [
            ("isolated/leader/during an election", 0),
            ("isolated/follower/during an election", 3),
            ("restart/node/with a torn last record", 37),
        ];
        let rows =
            CoverageRow::all(&Totals { coverage: counts.map(|(key, n)| (key.into(), n)).into(), ..Totals::default() });
        assert_eq!(untested(&rows).unwrap(), "1 of 3 situations were never tested: leader isolated during an election");
        assert_eq!(matrices(&rows)[1], [["fault", "role", "with a torn last record"], ["restart", "node", "37"]]);
    }
}
