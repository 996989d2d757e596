//! Draws operations as overlapping intervals.

use duress_core::history::Time;

/// One line of a timeline.
pub(super) struct Row {
    /// The text columns: process, hosts, operation and result.
    pub(super) cells: Vec<String>,
    /// The invocation's position in the history and its time.
    pub(super) invoked: (u64, Time),
    /// The completion, or `None` if the operation is indeterminate.
    pub(super) completed: Option<(u64, Time)>,
}

/// The width of a timeline. Terminal reports indent it by two more columns.
const MAX_WIDTH: usize = 78;

/// The indent, and the space between columns.
const GAP: &str = "  ";

/// The maximum number of columns between consecutive events.
const MAX_STEP: usize = 4;

/// Draws rows under headings, within [`MAX_WIDTH`]. Chart columns are the events in order, so overlaps are accurate but
/// widths are not to scale. Times are relative to the earliest invocation. The chart is omitted if it does not fit, and
/// cells that are still too wide continue on the next line.
pub(super) fn draw(headings: &[&str], rows: &[Row]) -> Vec<String> {
    let table = cells(headings, rows);
    let mut widths: Vec<usize> =
        (0..table[0].len()).map(|c| table.iter().map(|row| row[c].len()).max().unwrap_or(0).min(MAX_WIDTH)).collect();
    let total = |widths: &[usize]| widths.iter().map(|width| GAP.len() + width).sum::<usize>();
    for _ in MAX_WIDTH..total(&widths) {
        if let Some(widest) = widths.iter_mut().max() {
            *widest -= 1;
        }
    }
    let bars = chart(rows, MAX_WIDTH.saturating_sub(total(&widths) + GAP.len()));
    let mut lines = Vec::new();
    for (at, row) in table.iter().enumerate() {
        let height = row.iter().zip(&widths).map(|(cell, width)| cell.len().div_ceil(*width)).max().unwrap_or(0);
        for part in 0..height {
            let mut line = String::from(GAP);
            for (cell, width) in row.iter().zip(&widths) {
                line.extend(cell.iter().skip(part * width).chain(std::iter::repeat(&' ')).take(*width));
                line.push_str(GAP);
            }
            line.extend(at.checked_sub(1).and_then(|at| bars.get(at)).map(String::as_str));
            lines.push(line.trim_end().to_string());
        }
    }
    lines
}

/// The characters of each cell, including the headings and the time column.
fn cells(headings: &[&str], rows: &[Row]) -> Vec<Vec<Vec<char>>> {
    let origin = rows.iter().map(|row| row.invoked.1).min().unwrap_or_default();
    let millis = |time: Time| format!("{:.1}", time.duration().saturating_sub(origin.duration()).as_secs_f64() * 1e3);
    let mut table = vec![headings.iter().chain(&["time (ms)"]).map(|heading| heading.chars().collect()).collect()];
    for row in rows {
        let end = row.completed.map_or("?".into(), |(_, time)| millis(time));
        let interval = format!("{}-{end}", millis(row.invoked.1));
        table.push(row.cells.iter().chain([&interval]).map(|cell| cell.chars().collect()).collect());
    }
    table
}

/// One bar per row, or none if the events do not fit into `room` columns.
fn chart(rows: &[Row], room: usize) -> Vec<String> {
    let mut moments: Vec<u64> =
        rows.iter().flat_map(|row| [Some(row.invoked.0), row.completed.map(|c| c.0)]).flatten().collect();
    moments.sort();
    moments.dedup();
    let gaps = moments.len().saturating_sub(1);
    // The last event and the `?` of an open interval take one column each.
    let step = (room.saturating_sub(2) / gaps.max(1)).min(MAX_STEP);
    if step == 0 {
        return Vec::new();
    }
    let column = |moment: u64| moments.partition_point(|m| *m < moment) * step;
    rows.iter().map(|row| bar(column(row.invoked.0), row.completed.map(|c| column(c.0)), gaps * step + 1)).collect()
}

/// `|-----|`, or `|----?` for an interval without a known end.
fn bar(from: usize, to: Option<usize>, width: usize) -> String {
    let mut bar = " ".repeat(from);
    bar.push('|');
    match to {
        Some(to) => {
            bar.push_str(&"-".repeat(to.saturating_sub(from + 1)));
            bar.push('|');
        }
        None => {
            bar.push_str(&"-".repeat(width.saturating_sub(from + 1)));
            bar.push('?');
        }
    }
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fits_the_terminal_without_losing_text() {
        for (count, length) in (1..=40).flat_map(|count| [1, 20, 45, 50, 200].map(|length| (count, length))) {
            let row = |at: u64| Row {
                cells: vec![at.to_string(), "é".repeat(length)],
                invoked: (2 * at, Time(at * 1_000_000)),
                completed: (at != 1).then_some((2 * at + 1, Time(at * 2_000_000))),
            };
            let text = draw(&["process", "operation"], &(0..count).map(row).collect::<Vec<_>>()).join("\n");
            assert!(text.lines().all(|line| line.chars().count() <= 78), "{text}");
            assert_eq!(text.matches('é').count(), count as usize * length, "{text}");
            assert!(count > 8 || length > 20 || text.contains("|-"), "{text}");
        }
    }
}
