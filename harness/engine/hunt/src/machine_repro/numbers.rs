//! The numbers of messages and syncs in a repro file.

use std::collections::BTreeSet;

use duress_fault::Host;
use duress_machine_sim::{Numbering, Numbers};
use serde::{Deserialize, Serialize};

use super::{MAX_NAMES, ParseResult, check_count, clip_name};

/// The maximum number of messages and syncs over all links.
const MAX_NUMBERS: usize = 50_000;

/// The message numbers of one link. A link from a node to itself stands for the node's disk syncs.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NumbersRow {
    from: String,
    to: String,
    /// When each was sent, in nanoseconds since the run began, and its number: `52034511:7 52100000:8`.
    sent: String,
}

pub(super) fn write(numbering: &Numbering) -> Option<Vec<NumbersRow>> {
    let Numbering::Replayed(numbers) = numbering else { return None };
    let rows = numbers.links().iter().map(|((from, to), sent)| {
        let sent: Vec<String> = sent.iter().map(|(at, number)| format!("{at}:{number}")).collect();
        NumbersRow { from: from.to_string(), to: to.to_string(), sent: sent.join(" ") }
    });
    Some(rows.collect())
}

pub(super) fn read(rows: Option<&Vec<NumbersRow>>, hosts: &BTreeSet<Host>) -> ParseResult<Numbering> {
    let Some(rows) = rows else { return Ok(Numbering::Counted) };
    check_count("numbers", rows.len(), MAX_NAMES)?;
    let mut links = Vec::new();
    let mut seen = BTreeSet::new();
    let mut count = 0;
    for (row, NumbersRow { from, to, sent }) in rows.iter().enumerate() {
        let host = |name: &String| {
            let unknown = || format!("numbers[{row}]: unknown host `{}`", clip_name(name));
            hosts.get(name.as_str()).cloned().ok_or_else(unknown)
        };
        let pair = |text: &str| {
            let (at, number) = text.split_once(':')?;
            Some((at.parse::<u64>().ok()?, number.parse::<u64>().ok()?))
        };
        let numbers: Option<Vec<(u64, u64)>> = sent.split_whitespace().map(pair).collect();
        let numbers = numbers.filter(|numbers| numbers.is_sorted_by_key(|(at, _)| *at));
        let numbers = numbers.ok_or_else(|| {
            format!(
                "numbers[{row}].sent must be TIME:NUMBER pairs in ascending time order, such as 52034511:7 52100000:8"
            )
        })?;
        count += numbers.len();
        check_count("numbers", count, MAX_NUMBERS)?;
        let link = (host(from)?, host(to)?);
        if !seen.insert(link.clone()) {
            return Err(format!("numbers[{row}]: duplicate link"));
        }
        links.push((link, numbers));
    }
    Ok(Numbering::Replayed(Numbers::new(links)))
}
