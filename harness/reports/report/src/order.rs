//! The order in which reports show nodes: n2 comes before n10. Stored results keep the order of their keys.

use duress_checker_api::{Report, Table};

/// The sort key of a name, which compares its first number by value.
pub fn name_key(name: &str) -> (&str, usize, &str) {
    let (prefix, rest) = name.split_at(name.find(|c: char| c.is_ascii_digit()).unwrap_or(name.len()));
    (prefix, rest.bytes().take_while(u8::is_ascii_digit).count(), rest)
}

/// The metrics of a report, some of which are named after a node, and its counts of anomalies.
pub fn metrics(report: &Report) -> Vec<(String, f64)> {
    let counts = report.counts.iter().map(|(kind, count)| (kind.signature(), *count as f64));
    let mut metrics: Vec<_> =
        report.metrics.iter().map(|(name, value)| (name.to_string(), *value)).chain(counts).collect();
    metrics.sort_by(|(one, _), (other, _)| name_key(one).cmp(&name_key(other)));
    metrics
}

/// The rows of a table. If it has one for each node, they follow any others, such as a total.
pub(crate) fn rows(table: &Table) -> Vec<&Vec<String>> {
    let mut rows = Vec::from_iter(&table.rows);
    if table.columns.first().is_some_and(|column| ["node", "served by"].contains(&column.as_str())) {
        rows.sort_by_key(|row| row.first().map(|name| name_key(name)).filter(|(_, digits, _)| *digits > 0));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tables_of_nodes_are_sorted_by_number() {
        for (column, expected) in [("served by", "total c1 n1 n2 n10"), ("fault", "total n1 n10 n2 c1")] {
            let cells = ["total", "n1", "n10", "n2", "c1"].map(|name| vec![name.to_owned()]);
            let table = Table { title: "test".into(), columns: vec![column.into()], rows: cells.into() };
            assert_eq!(Vec::from_iter(rows(&table).iter().map(|row| &*row[0])).join(" "), expected);
        }
    }
}
