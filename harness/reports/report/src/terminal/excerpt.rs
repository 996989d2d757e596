//! Shortens a checker's explanation for the default summary.

/// The number of leading lines kept of a long counterexample.
const HEAD_LINES: usize = 12;
/// The number of trailing lines kept, which contain the impossible operation.
const TAIL_LINES: usize = 6;

/// The first counterexample of an explanation, with its interval chart narrowed to `width` columns.
pub fn excerpt(explanation: &[String], width: usize) -> Vec<String> {
    let omitted = |count| format!("… {} (use -v)", duress_checker_api::text::count(count, "more line"));
    let end = first_counterexample(explanation);
    let mut lines = explanation[..end].to_vec();
    let middle = HEAD_LINES..end.saturating_sub(TAIL_LINES);
    if middle.len() > 1 {
        let note = omitted(middle.len());
        lines.splice(middle, [note]);
    }
    for rows in lines.chunk_by_mut(|a, b| interval(a).is_some() && interval(b).is_some()) {
        narrow_chart(rows, width);
    }
    lines.extend((end < explanation.len()).then(|| omitted(explanation.len() - end)));
    lines
}

/// The number of lines before the second counterexample. Each is a heading, an indented block and closing sentences.
fn first_counterexample(lines: &[String]) -> usize {
    let indented = |at: usize| lines.get(at).is_some_and(|line| line.starts_with(' '));
    let Some(block_end) = (1..lines.len()).find(|at| indented(at - 1) && !indented(*at)) else { return lines.len() };
    match (block_end..lines.len()).find(|at| indented(at + 1)) {
        Some(heading) => (block_end..heading).find(|at| !lines[*at].starts_with(char::is_uppercase)).unwrap_or(heading),
        None => lines.len(),
    }
}

/// Splits a row that ends in `|---|` or `|---?` into its cells and the first and last column of that bar.
fn interval(row: &str) -> Option<(&str, [usize; 2])> {
    let (cells, bar) = row.rsplit_once(' ')?;
    let is_bar = bar.strip_prefix('|')?.strip_suffix(['|', '?'])?.bytes().all(|byte| byte == b'-');
    let start = cells.chars().count() + 1;
    is_bar.then(|| (cells.trim_end(), [start, start + bar.len() - 1]))
}

/// Redraws the bars with the same overlaps in fewer columns, or drops them if even that does not fit.
fn narrow_chart(rows: &mut [String], width: usize) {
    let mut columns: Vec<usize> = rows.iter().filter_map(|row| interval(row)).flat_map(|(_, ends)| ends).collect();
    columns.sort_unstable();
    columns.dedup();
    if columns.last().is_none_or(|last| *last < width) {
        return;
    }
    let step = width.saturating_sub(columns[0] + 1) / (columns.len() - 1);
    for row in rows {
        let Some((cells, ends)) = interval(row) else { continue };
        let [from, to] = ends.map(|end| columns[0] + step * columns.partition_point(|column| *column < end));
        *row = match step {
            0 => cells.to_owned(),
            _ => format!("{cells:<from$}|{}{}", "-".repeat(to - from - 1), &row[row.len() - 1..]),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_chart_keeps_its_overlaps() {
        let rows = ["write  |-----------?", "read       |---|"].map(String::from);
        assert_eq!(excerpt(&rows, 20), rows);
        assert_eq!(excerpt(&rows, 14), ["write  |-----?", "read     |-|"]);
        assert_eq!(excerpt(&rows, 9), ["write", "read"]);
    }

    #[test]
    fn a_long_counterexample_keeps_both_ends() {
        let lines = excerpt(&(0..100).map(|at| format!("  {at}")).collect::<Vec<_>>(), 80);
        assert_eq!([&lines[0], &lines[HEAD_LINES], lines.last().unwrap()], ["  0", "… 82 more lines (use -v)", "  99"]);
    }
}
