//! Records as text: comma-separated values (RFC 4180; semicolons and tabs too), and PolyLin's lines
//! `operation value start end`.

use std::io::Read;

use super::pairing::Pairing;
use super::record::{self, Columns, Field, Record};
use super::{Fault, ReadError, Source, Value};

/// What may stand between columns.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Which separator a heading has, if it names the times of operations.
pub(super) fn heading(line: &str) -> Option<char> {
    SEPARATORS.into_iter().find(|separator| record::has_times(line.split(*separator).map(unquoted)))
}

fn unquoted(cell: &str) -> &str {
    cell.trim().trim_matches('"')
}

pub(super) fn read<R: Read>(source: &mut Source<R>, columns: &Columns, pairing: &mut Pairing) -> Result<(), ReadError> {
    let mut fields: Option<(char, Vec<Option<Field>>, bool)> = None;
    while let Some((mut start, mut end)) = source.line()? {
        // A line break within quotes belongs to the cell.
        let quotes = |text: &str| text.matches('"').count() % 2 == 1;
        let first = &source.window()[start..end];
        let mut open = quotes(first) && !first.starts_with('#');
        while open {
            let length = end - start;
            let Some(longer) = source.longer(start)? else { break };
            (start, end) = longer;
            open ^= quotes(&source.window()[start + length..end]);
        }
        let line = source.window()[start..end].trim_end_matches(['\r', '\n']);
        if line.trim().is_empty() {
            continue;
        }
        if let Some(comment) = line.strip_prefix('#') {
            let known = fields.as_ref().is_some_and(|(separator, meanings, _)| {
                comment.matches(*separator).count() + 1 == meanings.len() && !comment.starts_with([' ', '#'])
            });
            if known {
                let words = "this may be an operation or a comment: put the # in quotes, or a blank behind it";
                return Err(source.locate(Fault::new(start, words)));
            }
            continue;
        }
        let is_first = fields.is_none();
        let (separator, meanings, is_heading) = fields.get_or_insert_with(|| columns_of(line, columns));
        if is_first && meanings.iter().all(Option::is_none) {
            return Err(source.locate(Fault::new(
                start,
                "this names no column that is known; --map says which is which, as in --map \
                 process=1,f=2,value=3,call=4,return=5",
            )));
        }
        if is_first && let Some(missing) = columns.missing(&cells_of(line, *separator)) {
            return Err(source.locate(Fault::new(start, missing)));
        }
        if is_first && *is_heading {
            continue;
        }
        let record = row(line, start, *separator, meanings);
        push(source, record, start, pairing)?;
    }
    Ok(())
}

/// The separator and the columns' meanings by the first line, and whether that is a heading.
fn columns_of(line: &str, columns: &Columns) -> (char, Vec<Option<Field>>, bool) {
    let often = |separator: &char| line.matches(*separator).count();
    let separator = heading(line).or(SEPARATORS.into_iter().max_by_key(often)).unwrap_or(',');
    let cells = cells_of(line, separator);
    let named = |(place, name): (usize, &&str)| columns.field(Some(name), place);
    let fields: Vec<Option<Field>> = cells.iter().enumerate().map(named).collect();
    // A heading has no numbers where times are.
    let times = cells.iter().zip(&fields).filter(|(_, field)| matches!(field, Some(Field::Call | Field::Return)));
    let is_heading =
        times.into_iter().all(|(cell, _)| !matches!(record::plain(cell), Value::Int(_) | Value::Number(_)));
    (separator, fields, is_heading)
}

/// The cells of the first line, without their quotes.
fn cells_of(line: &str, separator: char) -> Vec<&str> {
    line.split(separator).map(unquoted).collect()
}

/// The operation of a line that begins at byte `at`.
fn row(line: &str, at: usize, separator: char, meanings: &[Option<Field>]) -> Result<Record, Fault> {
    let cells = cells(line, at, separator)?;
    if cells.len() > meanings.len() {
        return Err(Fault::new(cells[meanings.len()].1, "there are more columns than in the first line"));
    }
    // What was cut off is not known to have been empty.
    if cells.len() < meanings.len() {
        let (here, there) = (cells.len(), meanings.len());
        return Err(Fault::new(at, format!("there are {here} columns, and {there} in the first line")));
    }
    let fields = cells.into_iter().zip(meanings);
    Record::of(fields.filter_map(|((value, spot), field)| Some(((*field)?, value, spot))).collect(), at)
}

/// The cells of a line, each with its place. Quotes say nothing of what a cell is: some writers put all in them.
fn cells(line: &str, at: usize, separator: char) -> Result<Vec<(Value, usize)>, Fault> {
    let mut cells = Vec::new();
    let mut from = 0;
    loop {
        let rest = &line[from..];
        let blank = rest.len() - rest.trim_start_matches(' ').len();
        let spot = at + from;
        let Some(quoted) = rest[blank..].strip_prefix('"') else {
            let end = rest.find(separator).unwrap_or(rest.len());
            cells.push((record::plain(&rest[..end]), spot));
            if end == rest.len() {
                return Ok(cells);
            }
            from += end + separator.len_utf8();
            continue;
        };
        let mut text = String::new();
        let mut parts = quoted.split('"').peekable();
        let mut length = 0;
        loop {
            let Some(part) = parts.next() else { return Err(Fault::new(spot, "this quote is never closed")) };
            text.push_str(part);
            length += part.len() + 1;
            match parts.peek() {
                // Two quotes are one.
                Some(next) if next.is_empty() && quoted[length..].starts_with('"') => {
                    parts.next();
                    text.push('"');
                    length += 1;
                }
                Some(_) => break,
                None => return Err(Fault::new(spot, "this quote is never closed")),
            }
        }
        cells.push((record::plain(&text), spot));
        let after = &quoted[length..];
        let gap = after.len() - after.trim_start_matches(' ').len();
        from = line.len() - after.len() + gap;
        match line[from..].chars().next() {
            None => return Ok(cells),
            Some(next) if next == separator => from += separator.len_utf8(),
            Some(_) => return Err(Fault::new(at + from, "there is something after the closing quote")),
        }
    }
}

fn push<R: Read>(
    source: &mut Source<R>,
    record: Result<Record, Fault>,
    at: usize,
    pairing: &mut Pairing,
) -> Result<(), ReadError> {
    match record {
        Ok(record) => {
            let place = source.place(at);
            pairing.record(record, place)
        }
        Err(fault) => Err(source.locate(fault)),
    }
}

/// Whether a line is one of PolyLin's.
pub(super) fn is_interval(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    matches!(words[..], [name, _, start, end] if name.starts_with(|c: char| c.is_alphabetic())
        && [start, end].iter().all(|time| time.parse::<u64>().is_ok()))
}

/// Reads PolyLin's lines; `#` begins a comment. What takes something out says what, and -1 is nothing.
pub(super) fn intervals<R: Read>(source: &mut Source<R>, pairing: &mut Pairing) -> Result<(), ReadError> {
    while let Some((start, end)) = source.line()? {
        let line = &source.window()[start..end];
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        let words: Vec<Value> = line.split_whitespace().map(record::plain).collect();
        let record = match <[Value; 4]>::try_from(words) {
            Ok([name, value, call, returned]) => {
                let named = matches!(&name, Value::Text(name) if record::only_gives(&super::Function::named(name)));
                let value = if named && value == Value::Int(-1) { Value::Nil } else { value };
                let fields = [Field::Function, Field::Value, Field::Call, Field::Return].into_iter();
                Record::of(fields.zip([name, value, call, returned]).map(|(f, v)| (f, v, start)).collect(), start)
            }
            Err(_) => Err(Fault::new(start, "a line must be: operation value start end")),
        };
        push(source, record, start, pairing)?;
    }
    Ok(())
}
