//! Tables of settings: psql's aligned, unaligned, expanded and CSV formats, with or without a header.

use crate::accounting::is_accounted;

/// Two spaces stand for columns that are only aligned.
const SEPARATORS: [&str; 6] = ["|", "│", "\t", ",", ";", "  "];
const VALUE_COLUMNS: [&str; 3] = ["setting", "current_setting", "value"];

/// A line number, a name and a value.
pub(super) type Row = (usize, String, String);

pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    /// The cells whose meaning is not known: their line, setting and column.
    pub(super) unknown: Vec<Row>,
    /// The lines that are no rows.
    pub(super) others: Vec<(usize, String)>,
    has_header: bool,
}

/// The table in `lines`, if most of them are rows about known settings.
pub(super) fn read(lines: &[(usize, &str)], is_known: impl Fn(&str) -> bool) -> Option<Table> {
    let known = |table: &Table| table.rows.iter().filter(|(_, name, _)| is_known(name)).count();
    let tables = SEPARATORS.into_iter().filter_map(|separator| {
        let table = parse(lines, separator);
        // A configuration file can have tabs between names and values too, but no description or empty value.
        let is_listing = |(_, text): &(usize, &str)| match &cells(text, "\t")[..] {
            [name, value] => is_name(name) && value.is_empty(),
            [name, value, third, ..] => is_name(name) && is_name(value) && !text.contains('#') && third.ends_with('.'),
            _ => false,
        };
        let is_table =
            table.has_header || !separator.trim().is_empty() || (separator == "\t" && lines.iter().any(is_listing));
        (is_table && table.rows.len() > table.others.len() && known(&table) * 2 > table.rows.len()).then_some(table)
    });
    tables.rev().max_by_key(known)
}

fn parse(lines: &[(usize, &str)], separator: &str) -> Table {
    let mut table = Table::default();
    let mut header = Vec::<String>::new();
    let mut record = None::<(usize, Vec<(String, String)>)>;
    for &(line, text) in lines {
        let mut cells = cells(text, separator);
        let is = |index: usize, name: &str| cells.get(index).is_some_and(|cell| cell.eq_ignore_ascii_case(name));
        let has = |name: &str| (0..cells.len()).any(|index| is(index, name));
        if cells.len() < 2 || cells.iter().all(|cell| !is_name(cell)) {
            table.others.extend(
                text.split([' ', '\t', '=', ',', '|'])
                    .find(|word| !word.is_empty())
                    .filter(|word| is_name(word))
                    .map(|word| (line, word.to_lowercase())),
            );
        } else if has("name")
            && (cells.len() > 2 || VALUE_COLUMNS.iter().chain(&["boot_val", "reset_val"]).any(|name| has(name)))
        {
            (header, table.has_header) = (cells.iter().map(|cell| cell.to_lowercase()).collect(), true);
        } else if is(0, "name") {
            record
                .replace((line, vec![("name".into(), cells.remove(1))]))
                .inspect(|(line, fields)| table.add(*line, fields));
        } else if let Some((_, fields)) = &mut record {
            fields.push((cells.remove(0), cells.join(separator)));
        } else {
            let is_description = cells.len() > 2 && cells[2..].concat().contains([' ', '.']);
            let default = ["name", "setting", if is_description { "description" } else { "3" }].map(String::from);
            let names = if header.is_empty() { &default[..cells.len().min(3)] } else { &header };
            let value = names.iter().position(|name| VALUE_COLUMNS.contains(&&**name)).unwrap_or(0);
            if cells.len() > names.len() {
                // A command can contain a bar, and a description the other separators.
                let start = if separator == "|" && names.len() <= 3 { value } else { names.len() - 1 };
                let joined = cells.drain(start..=start + cells.len() - names.len()).collect::<Vec<_>>().join(separator);
                cells.insert(start, joined);
            } else if separator == "  " && cells.len() < names.len() {
                cells.insert(value.min(cells.len()), String::new());
            }
            table.add(line, &Vec::from_iter(names.iter().cloned().zip(cells)));
        }
    }
    record.inspect(|(line, fields)| table.add(*line, fields));
    table
}

impl Table {
    pub(super) fn of(rows: Vec<Row>) -> Table {
        Table { rows, ..Table::default() }
    }

    fn add(&mut self, line: usize, fields: &[(String, String)]) {
        let get =
            |names: &[&str]| fields.iter().find(|(name, _)| names.contains(&&**name)).map(|(_, cell)| cell.clone());
        let Some(name) = get(&["name"]).filter(|name| is_name(name)).map(|name| name.to_lowercase()) else { return };
        let value = get(&VALUE_COLUMNS);
        let is_known = |(column, cell): &&(String, String)| {
            cell.is_empty()
                || Some(cell) == value.as_ref()
                || (!VALUE_COLUMNS.contains(&&**column) && is_accounted("columns", column, cell))
        };
        self.unknown.extend(
            fields.iter().filter(|field| !is_known(field)).map(|(column, _)| (line, name.clone(), column.clone())),
        );
        // No setting accepts this text.
        self.rows.push((line, name, value.unwrap_or("(no setting column)".into())));
    }
}

fn cells(text: &str, separator: &str) -> Vec<String> {
    if separator == "  " {
        return text.split(separator).map(str::trim).filter(|cell| !cell.is_empty()).map(String::from).collect();
    }
    if "|│".contains(separator) {
        let inner = text.trim().strip_prefix(separator).and_then(|rest| rest.strip_suffix(separator));
        return inner.unwrap_or(text).split(separator).map(|cell| cell.trim().into()).collect();
    }
    let mut is_quoted = false;
    let cells = text.split(|c| {
        is_quoted ^= c == '"';
        !is_quoted && separator.starts_with(c)
    });
    let unquote = |cell: &str| Some(cell.strip_prefix('"')?.strip_suffix('"')?.replace("\"\"", "\""));
    cells.map(str::trim).map(|cell| unquote(cell).unwrap_or_else(|| cell.into())).collect()
}
