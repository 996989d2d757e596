//! Comma-separated values (RFC 4180; semicolons and tabs too), one operation per row.

mod cells;

use std::io::Read;

use duress_core::history::Value;
use duress_core::history::syntax::SyntaxError;
use smol_str::{SmolStr, format_smolstr};

use self::cells::Splitter;
use crate::columns::ColumnMap;
use crate::error::ReadError;
use crate::field::Field;
use crate::input::source::Source;
use crate::pairing::Pairing;
use crate::record::{self, Record};
use crate::timestamp::ParsedTimestamp;

/// The supported column separators.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// The separator of a heading: a line that names the function and the times of operations.
pub(crate) fn heading(line: &str) -> Option<char> {
    SEPARATORS.into_iter().find(|separator| record::has_times(line.split(*separator).map(unquoted)))
}

fn unquoted(cell: &str) -> &str {
    cell.trim().trim_matches('"')
}

/// The separator that Excel's `sep=;` line declares.
pub(crate) fn declared_separator(line: &str) -> Option<char> {
    let mut rest = line.trim_matches('"').strip_prefix("sep=")?.chars();
    rest.next().filter(|separator| rest.all(|other| other == *separator))
}

/// The columns of a table, from its first row.
struct Layout {
    separator: char,
    splitter: Splitter,
    /// The name and the meaning of each column.
    columns: Vec<(SmolStr, Option<Field>)>,
    has_heading: bool,
}

pub(crate) fn read<R: Read>(
    source: &mut Source<R>,
    columns: &ColumnMap,
    pairing: &mut Pairing,
) -> Result<(), ReadError> {
    let mut layout: Option<Layout> = None;
    let mut declared = None;
    let mut titles = title_lines(source.window());
    while let Some((mut start, mut end)) = source.line()? {
        let first = &source.window()[start..end];
        if layout.is_none()
            && let Some(separator) = declared_separator(first)
        {
            declared = Some(separator);
            titles = titles.saturating_sub(1);
            continue;
        }
        if titles > 0 {
            titles -= 1;
            if !is_empty_row(first) && !first.starts_with('#') {
                pairing.remark("lines above the header, skipped", source.position(start).line);
            }
            continue;
        }
        // A line break within quotes belongs to the cell.
        let quotes = |text: &str| text.matches('"').count() % 2 == 1;
        let mut open = quotes(first) && !first.starts_with('#');
        while open {
            let length = end - start;
            let Some(longer) = source.extend_line(start)? else { break };
            (start, end) = longer;
            open ^= quotes(&source.window()[start + length..end]);
        }
        let line = source.window()[start..end].trim_end_matches(['\r', '\n']);
        if is_empty_row(line) {
            continue;
        }
        if let Some(comment) = line.strip_prefix('#') {
            let known = layout.as_ref().is_some_and(|layout| {
                comment.matches(layout.separator).count() + 1 == layout.columns.len()
                    && !comment.starts_with([' ', '#'])
            });
            if known {
                let message = "this line may be an operation or a comment; quote the #, or add a space after it";
                return Err(source.locate(SyntaxError::new(start, message)));
            }
            continue;
        }
        let is_first = layout.is_none();
        let layout = layout.get_or_insert_with(|| layout_of(line, declared, columns));
        if is_first && layout.columns.iter().all(|(_, field)| field.is_none()) {
            return Err(source.locate(SyntaxError::new(
                start,
                "no column name was recognized; assign the columns, as in --map process=1,f=2,value=3,call=4,return=5",
            )));
        }
        if is_first && let Some(missing) = columns.missing(&cells_of(line, layout.separator)) {
            return Err(source.locate(SyntaxError::new(start, missing)));
        }
        if is_first && layout.has_heading {
            continue;
        }
        let record = row(line, start, layout, columns);
        let is_short = || open || line.matches(layout.separator).count() + 1 < layout.columns.len();
        if record.is_err()
            && (is_short() || ends_within_time(line, layout))
            && source.is_unterminated(start)
            && pairing.cut_line(source.position(start))
        {
            break;
        }
        let record = record.map_err(|error| source.locate(error))?;
        pairing.record(record, source.position(start))?;
    }
    Ok(())
}

/// Whether a row's last cell is its return time, and shorter than its call time.
fn ends_within_time(line: &str, layout: &Layout) -> bool {
    let cells = cells_of(line, layout.separator);
    let cell = |field| cells.get(layout.columns.iter().position(|(_, of)| *of == Some(field))?);
    layout.columns.last().is_some_and(|(_, field)| *field == Some(Field::Return))
        && cell(Field::Return).zip(cell(Field::Call)).is_some_and(|(end, call)| end.len() < call.len())
}

/// Spreadsheets save an empty row as its separators.
fn is_empty_row(line: &str) -> bool {
    line.chars().all(|c| c.is_whitespace() || c == '"' || SEPARATORS.contains(&c))
}

/// The maximum number of lines, such as a title, above the heading.
const MAX_TITLE_LINES: usize = 16;

/// The number of lines above the heading. Zero without a heading, or if a line above it has as many cells.
pub(crate) fn title_lines(text: &str) -> usize {
    let mut widest = 0;
    for (number, line) in text.lines().take(MAX_TITLE_LINES).enumerate() {
        let width = line.split(SEPARATORS).filter(|cell| !unquoted(cell).is_empty()).count();
        if heading(line).is_some() && !line.starts_with('#') {
            return if widest < width { number } else { 0 };
        }
        widest = widest.max(width);
    }
    0
}

fn layout_of(line: &str, declared: Option<char>, columns: &ColumnMap) -> Layout {
    let occurrences = |separator: &char| line.matches(*separator).count();
    let separator = declared.or(heading(line)).or(SEPARATORS.into_iter().max_by_key(occurrences)).unwrap_or(',');
    let cells = cells_of(line, separator);
    let fields: Vec<_> = cells.iter().enumerate().map(|(index, name)| columns.field(Some(name), index)).collect();
    // A heading has no times in the columns of times.
    let mut times = cells.iter().zip(&fields).filter(|(_, field)| matches!(field, Some(Field::Call | Field::Return)));
    let has_heading =
        times.all(|(cell, _)| ParsedTimestamp::from_value(&with_decimal_point(record::parse_untyped(cell))).is_none());
    let name = |index: usize| match cells[index] {
        name if has_heading && !name.is_empty() && !columns.is_numbered(index) => name.into(),
        _ => format_smolstr!("{}", index + 1),
    };
    let columns = fields.into_iter().enumerate().map(|(index, field)| (name(index), field)).collect();
    Layout { separator, splitter: Splitter::new(separator), columns, has_heading }
}

/// Turns `1,5` into `1.5`.
fn with_decimal_point(value: Value) -> Value {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match value.as_text().and_then(|text| text.split_once(',')) {
        Some((whole, fraction)) if is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(fraction) => {
            record::parse_untyped(&format!("{whole}.{fraction}"))
        }
        _ => value,
    }
}

/// The cells of the first line, without their quotes.
fn cells_of(line: &str, separator: char) -> Vec<&str> {
    line.split(separator).map(unquoted).collect()
}

/// The operation of a line that begins at byte `at`.
fn row(line: &str, at: usize, layout: &mut Layout, columns: &ColumnMap) -> Result<Record, SyntaxError> {
    let meanings = &layout.columns;
    let mut cells = layout.splitter.split(line, at)?;
    while cells.len() > meanings.len() && cells.last().is_some_and(|(value, _)| value.is_nil()) {
        cells.pop();
    }
    if cells.len() > meanings.len() {
        return Err(SyntaxError::new(cells[meanings.len()].1, "this row has more columns than the first row"));
    }
    // Missing cells may be truncated, so they cannot be assumed empty.
    if cells.len() < meanings.len() {
        let here = cells.len();
        let there = meanings.len();
        return Err(SyntaxError::new(at, format!("this row has {here} columns, but the first row has {there}")));
    }
    let mut fields = Vec::new();
    let mut unused = Vec::new();
    for ((value, offset), (name, field)) in cells.into_iter().zip(meanings) {
        let is_time = matches!(field, Some(Field::Call | Field::Return));
        let has_decimal_comma = layout.separator == ';' || (is_time && layout.separator != ',');
        let value = if has_decimal_comma { with_decimal_point(value) } else { value };
        match field {
            Some(field) => fields.push((*field, value, offset)),
            None => unused.push((name.clone(), value)),
        }
    }
    Record::with_unused(fields, unused, columns, at)
}
