//! The settings of a running server, as `redis-cli CONFIG GET '*'` and psql's `SHOW ALL` print them.

use std::collections::BTreeMap;

use super::columns::{self, Row, Table, is_name};
use super::excerpt::Excerpt;
use super::inventory::{MAX_ITEMS, too_many};
use crate::accounting::{Part, is_accounted};
use crate::catalog::Kind;
use crate::launch::Workload;
use crate::postgresql::PARAMETERS;
use crate::redis::DIRECTIVES;
use crate::redis::syntax::split_arguments;
use crate::{Error, Location, Product};

/// Settings that every complete listing has, and that the rules depend on.
const REDIS_REQUIRED: [&str; 6] =
    ["appendonly", "appendfsync", "no-appendfsync-on-rewrite", "maxmemory", "maxmemory-policy", "save"];
const POSTGRESQL_REQUIRED: [&str; 5] =
    ["fsync", "full_page_writes", "synchronous_commit", "synchronous_standby_names", "max_wal_senders"];
/// Parameters that describe psql's own session, or the place of the file.
const SESSION: [&str; 6] = [
    "application_name",
    "client_encoding",
    "config_file",
    "transaction_isolation",
    "transaction_read_only",
    "transaction_deferrable",
];

/// The settings of each server in `text`. Empty if it is no such listing.
pub(super) fn excerpts(file: &Location, text: &str) -> Result<Vec<Excerpt>, Error> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let lines: Vec<(usize, &str)> = (1..).zip(text.lines()).collect();
    let is_redis = |rows: &Vec<Row>| mostly(rows, |name| DIRECTIVES.contains(name));
    let redis = [numbered, one_line, alternating, spaced].into_iter().find_map(|style| style(&lines).filter(is_redis));
    let redis = redis.map(Table::of).or_else(|| columns::read(&lines, |name| DIRECTIVES.contains(name)));
    let (product, table, required) = match (redis, columns::read(&lines, |name| PARAMETERS.contains(name))) {
        (Some(table), _) => (Product::Redis, table, &REDIS_REQUIRED[..]),
        (_, Some(table)) => (Product::PostgreSql, table, &POSTGRESQL_REQUIRED[..]),
        _ => return Ok(Vec::new()),
    };
    // A server lists each name once, so a repetition belongs to the next server.
    let mut listings = Vec::<Vec<&Row>>::new();
    let mut counts = BTreeMap::new();
    for row in &table.rows {
        let index: usize = *counts.entry(&row.1).and_modify(|count| *count += 1).or_default();
        if index == MAX_ITEMS {
            return Err(too_many(&file.on(row.0), "listings"));
        }
        listings.resize_with(listings.len().max(index + 1), Vec::new);
        listings[index].push(row);
    }
    let mut excerpts: Vec<_> =
        listings.iter().zip(1..).map(|(rows, number)| excerpt(file, product, rows, required, number)).collect();
    let is_decisive = |name: &str| required.contains(&name) || name == "data_directory";
    let cells = table.unknown.iter().filter(|(_, name, _)| is_decisive(name));
    excerpts[0].parts.extend(cells.map(|(line, _, column)| Part::unlisted("column", column, &file.on(*line))));
    let unread = table.others.iter().filter(|(_, name)| is_decisive(name));
    excerpts[0].gaps.extend(unread.map(|(line, _)| (file.on(*line), "The line is not a row of the listing".into())));
    Ok(excerpts)
}

fn excerpt(file: &Location, product: Product, rows: &[&Row], required: &[&str], number: usize) -> Excerpt {
    let mut excerpt = Excerpt::new(product);
    excerpt.launch.is_running = true;
    excerpt.launch.workload = Some(Workload::new(&format!("listing-{number}"), &file.on(rows[0].0)));
    for (line, name, value) in rows {
        let (kind, is_unset) = match product {
            Product::Redis => (DIRECTIVES.get(name), name == "include" || (value.is_empty() && name != "save")),
            _ => (
                PARAMETERS.get(name),
                value == "(disabled)"
                    || (value.is_empty() && name.starts_with("recovery_target"))
                    || SESSION.contains(&name.as_str()),
            ),
        };
        let at = file.on(*line);
        match kind {
            Some((_, kind)) if !is_unset && kind != Kind::ReadOnly => excerpt.set(&at, name, &[value]),
            None if !is_unset && !is_accounted(product.id(), name, value) => {
                excerpt.parts.push(Part::unlisted("setting", name, &at))
            }
            _ => excerpt.listed.push((at, name.clone())),
        }
    }
    if let Some(missing) = required.iter().find(|required| rows.iter().all(|(_, name, _)| name != *required)) {
        excerpt.gaps.push((file.on(rows[0].0), format!("The listing is incomplete: it does not have {missing}")));
    }
    excerpt
}

fn mostly(rows: &[Row], is_known: impl Fn(&str) -> bool) -> bool {
    rows.iter().filter(|(_, name, _)| is_known(name)).count() * 2 > rows.len()
}

fn pairs(items: &[(usize, String)]) -> Option<Vec<Row>> {
    let row = |pair: &[(usize, String)]| match pair {
        [(line, name), (_, value)] if is_name(name) => Some((*line, name.clone(), value.clone())),
        _ => None,
    };
    items.chunks(2).map(row).collect()
}

/// `1) "name"` and `2) "value"`, or RESP3's `1# "name" => "value"`. Other lines are prompts.
fn numbered(lines: &[(usize, &str)]) -> Option<Vec<Row>> {
    let mut items = Vec::new();
    for (line, text) in lines {
        let text = text.trim_start();
        let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
        if let Some(rest) = rest.strip_prefix([')', '#']).filter(|_| rest.len() < text.len()) {
            match &split_arguments(rest)?[..] {
                [item] => items.push((*line, item.clone())),
                [name, _, value] => items.extend([(*line, name.clone()), (*line, value.clone())]),
                _ => return None,
            }
        }
    }
    pairs(&items)
}

/// The output of `--csv` and `--json`.
fn one_line(lines: &[(usize, &str)]) -> Option<Vec<Row>> {
    let parse = |line: usize, text: &str| {
        let json = if text.starts_with('"') { format!("[{text}]") } else { text.into() };
        let items: Vec<String> = match serde_json::from_str::<BTreeMap<String, String>>(&json) {
            Ok(map) => map.into_iter().flat_map(<[String; 2]>::from).collect(),
            Err(_) => serde_json::from_str(&json).ok()?,
        };
        pairs(&items.into_iter().map(|item| (line, item)).collect::<Vec<_>>())
    };
    let each = lines.iter().filter(|(_, text)| !text.is_empty()).map(|(line, text)| parse(*line, text));
    let each = each.collect::<Option<Vec<_>>>().map(|listings| listings.concat());
    each.or_else(|| parse(1, &lines.iter().map(|(_, text)| *text).collect::<String>()))
}

/// Names and values on alternate lines, which is the default in a pipe.
fn alternating(lines: &[(usize, &str)]) -> Option<Vec<Row>> {
    let start = lines.iter().position(|(_, text)| !text.is_empty() && !text.starts_with("Warning: "))?;
    let end = lines.iter().rposition(|(_, text)| !text.is_empty())?;
    let mut items: Vec<_> =
        lines.get(start..=end)?.iter().map(|(line, text)| (*line, text.trim_end().to_owned())).collect();
    // The last value may be empty.
    if items.len() > 1 && items.len() % 2 == 1 {
        items.push((end, String::new()));
    }
    pairs(&items)
}

/// RESP3 in a pipe: `name value` without quotes. Unlike a file, it has the settings that are empty.
fn spaced(lines: &[(usize, &str)]) -> Option<Vec<Row>> {
    let row = |(line, text): &(usize, &str)| {
        let (name, value) = text.split_once(' ').unwrap_or((text, ""));
        is_name(name).then(|| (*line, name.to_owned(), value.to_owned()))
    };
    let is_output = |(_, text): &&(usize, &str)| !text.is_empty() && !text.starts_with("Warning: ");
    let rows: Vec<Row> = lines.iter().filter(is_output).map(row).collect::<Option<_>>()?;
    (rows.iter().filter(|(_, _, value)| value.is_empty()).count() >= 5).then_some(rows)
}
