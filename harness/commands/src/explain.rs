//! `duress explain`: the documentation, in the program.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use crate::exit::Failure;
use crate::{list, out, program};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress explain                     which pages there are
  duress explain checkers            a page
  duress explain split-brain         the part of a page that has this heading
  duress explain ring                what a system does, and its options
  duress explain tutorial | less";

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// A page, or words of a heading
    topic: Vec<String>,
    /// Print it as JSON
    #[arg(long)]
    json: bool,
}

/// The page of all options.
const OPTIONS: &str = "reference";

/// Each page with its name and text; `build.rs` lists them.
const PAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

pub(crate) fn explain(args: &ExplainArgs) -> Result<ExitCode, Failure> {
    let topic = args.topic.join(" ").to_lowercase();
    if topic.is_empty() {
        let pages: Vec<_> = PAGES.iter().map(|(name, text)| (*name, title(text))).collect();
        if args.json {
            let pages: Vec<_> = pages.iter().map(|(name, title)| json!({ "name": name, "title": title })).collect();
            out::json("explain", None, json!({ "pages": pages }));
        } else {
            pages.iter().for_each(|(name, title)| println!("{name:<14} {title}"));
            println!("\n{} explain PAGE shows one; words of a heading do, too", program::name());
        }
        return Ok(ExitCode::SUCCESS);
    }
    let entry = || listed(&topic);
    let found = exact(&topic).or_else(entry).or_else(|| find(&topic).map(|(page, text)| (page, text.to_owned())));
    let (page, mut text) = found.ok_or_else(|| {
        let names: Vec<&str> = PAGES.iter().map(|(name, _)| *name).collect();
        Failure::Usage(format!("nothing explains {topic:?}; there are {}", names.join(", ")))
    })?;
    // What can be said of a system is on a page of its own.
    let options =
        PAGES.iter().filter(|(name, _)| *name == OPTIONS && page != OPTIONS).flat_map(|(_, text)| parts(text));
    if let Some((_, part)) = options.into_iter().find(|(heading, _)| *heading == topic) {
        text = format!("{}\n\n{part}", text.trim_end());
    }
    // Who reads it here doesn't change it.
    let text = match text.split_once("-->\n") {
        Some((comment, rest)) if comment.starts_with("<!--") => rest.trim_start(),
        _ => &text,
    };
    match args.json {
        true => out::json("explain", None, json!({ "page": page, "text": text })),
        false => out::write(format!("{}\n", text.trim_end()).as_bytes()),
    }
    Ok(ExitCode::SUCCESS)
}

fn title(text: &str) -> &str {
    text.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default()
}

/// A page by its name, or a part by its whole heading.
fn exact(topic: &str) -> Option<(&'static str, String)> {
    if let Some((page, text)) = PAGES.iter().find(|(name, _)| *name == topic) {
        return Some((page, (*text).to_owned()));
    }
    let is = |heading: &str| heading.to_lowercase().replace('`', "") == topic;
    let part = |(page, text): &(&'static str, &'static str)| {
        parts(text).into_iter().find(|(heading, _)| is(heading)).map(|(_, part)| (*page, part.to_owned()))
    };
    // What can be said of a system comes after what it does.
    PAGES.iter().filter(|(name, _)| *name != OPTIONS).find_map(part)
}

/// What `list` says of a name, with the row of a table that is about it.
fn listed(topic: &str) -> Option<(&'static str, String)> {
    let about = list::about(topic)?;
    let first = |line: &str| line.strip_prefix('|')?.split('|').next().map(|cell| cell.trim().replace('`', ""));
    let row = |(page, text): &(&'static str, &'static str)| {
        let row = text.lines().find(|line| first(line).as_deref() == Some(topic))?;
        let cells: Vec<&str> = row.trim_matches('|').split(" | ").skip(1).map(str::trim).collect();
        Some((*page, cells.join("\n\n")))
    };
    // Lists of everything say little of each.
    let tables =
        PAGES.iter().filter(|(name, text)| ![OPTIONS, "bugs"].contains(name) && !text.starts_with("# Faults\n"));
    // Each page begins with what its things do.
    let (page, more) = tables.filter_map(row).next().unwrap_or(("checkers", String::new()));
    let more = if more.is_empty() { more } else { format!("\n\n{more}") };
    Some((page, format!("# {topic}\n\n{about}{more}\n\nMore: {} explain {page}", program::name())))
}

/// A page by its name, or the part of a page whose heading has these words.
fn find(topic: &str) -> Option<(&'static str, &'static str)> {
    if let Some(page) = PAGES.iter().find(|(name, _)| *name == topic) {
        return Some(*page);
    }
    let plain = |text: &str| text.to_lowercase().replace(['-', '`', '*'], " ");
    let (words, topic) = (plain(topic), topic.replace(' ', "-"));
    let parts: Vec<_> =
        PAGES.iter().flat_map(|(name, text)| parts(text).into_iter().map(move |part| (*name, part))).collect();
    let fits = |text: &str| plain(text).contains(&words) || text.to_lowercase().contains(&topic);
    // The shortest heading is most about it; without one, the shortest part that names it.
    let about = |(page, (heading, _)): &&(&str, (&str, &str))| (heading.len(), *page == OPTIONS);
    let named = parts.iter().filter(|(_, (heading, _))| fits(heading)).min_by_key(about);
    let told = || parts.iter().filter(|(_, (_, part))| fits(part)).min_by_key(|(_, (_, part))| part.len());
    named.or_else(told).map(|(name, (_, part))| (*name, *part))
}

/// The parts of a page, each with its heading, up to the next heading of the same or a higher level.
fn parts(text: &'static str) -> Vec<(&'static str, &'static str)> {
    let mut headings: Vec<(usize, usize)> = Vec::new();
    let (mut at, mut code) = (0, false);
    for line in text.split_inclusive('\n') {
        code ^= line.starts_with("```");
        let level = line.bytes().take_while(|byte| *byte == b'#').count();
        if !code && (1..=4).contains(&level) && line[level..].starts_with(' ') {
            headings.push((at, level));
        }
        at += line.len();
    }
    let part = |(number, (start, level)): (usize, &(usize, usize))| {
        let end = headings[number + 1..].iter().find(|(_, next)| next <= level).map_or(text.len(), |(at, _)| *at);
        let part = &text[*start..end];
        (part.lines().next().unwrap_or_default().trim_start_matches('#').trim(), part)
    };
    headings.iter().enumerate().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_names_and_parts_are_found_by_their_headings() {
        assert!(PAGES.len() > 15 && PAGES.iter().all(|(_, text)| !title(text).is_empty()));
        assert!(find("checkers").unwrap().1.contains("# Checkers"));
        assert!(find("disks").is_some() && find("faults").is_some());
        let part = find("exit codes").unwrap().1;
        assert!(part.starts_with("## Exit codes") && part.contains("254"), "{part}");
        assert!(find("split-brain").unwrap().1.to_lowercase().contains("split-brain"), "it has no heading");
        assert_eq!(find("ring").unwrap().0, "targets");
        assert!(find("no such thing at all").is_none());
        for fault in ["partition", "crash", "power-loss", "suspend"] {
            let (_, text) = listed(fault).unwrap();
            assert!(text.starts_with(&format!("# {fault}")) && text.lines().count() > 6, "{text}");
        }
    }
}
