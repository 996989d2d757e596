//! Finds the page or section of the documentation that explains a topic.

use duress_engine::program;

use crate::list;

/// The name and the Markdown text of each page.
pub(super) type Pages = &'static [(&'static str, &'static str)];

/// The page of all options.
const REFERENCE_PAGE: &str = "reference";

/// The pages whose tables describe faults, checkers and other plugins, the most detailed first.
const TABLE_PAGES: [&str; 13] = [
    "network",
    "processes",
    "clocks",
    "disks",
    "messages",
    "services",
    "faults",
    "checkers",
    "violations",
    "checking",
    "transactions",
    "targets",
    "backends",
];

/// The name of the best page for a lowercase `topic`, and the text to show.
pub(super) fn lookup(pages: Pages, topic: &str) -> Option<(&'static str, String)> {
    let entry = || listed(pages, topic);
    let found =
        exact(pages, topic).or_else(entry).or_else(|| find(pages, topic).map(|(page, text)| (page, text.to_owned())));
    let (page, mut text) = found?;
    // Append a target's options, which are on the reference page.
    let options = pages
        .iter()
        .filter(|(name, _)| *name == REFERENCE_PAGE && page != REFERENCE_PAGE)
        .flat_map(|(_, text)| sections(text));
    if let Some((_, section)) = options.into_iter().find(|(heading, _)| *heading == topic) {
        text = format!("{}\n\n{section}", text.trim_end());
    }
    // Strip a leading HTML comment, which is meant for the page's editors.
    let text = match text.split_once("-->\n") {
        Some((comment, rest)) if comment.starts_with("<!--") => rest.trim_start(),
        _ => &text,
    };
    Some((page, text.to_owned()))
}

pub(super) fn title(text: &str) -> &str {
    text.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default()
}

/// Finds a page by its name, or a section by its exact heading.
fn exact(pages: Pages, topic: &str) -> Option<(&'static str, String)> {
    if let Some((page, text)) = pages.iter().find(|(name, _)| *name == topic) {
        return Some((page, (*text).to_owned()));
    }
    let is = |heading: &str| heading.to_lowercase().replace('`', "") == topic;
    let section = |(page, text): &(&'static str, &'static str)| {
        sections(text).into_iter().find(|(heading, _)| is(heading)).map(|(_, section)| (*page, section.to_owned()))
    };
    // Prefer a target's description to its options, which `lookup` appends.
    pages.iter().filter(|(name, _)| *name != REFERENCE_PAGE).find_map(section)
}

/// The description that `list` gives for a name, with the matching row of a documentation table.
fn listed(pages: Pages, topic: &str) -> Option<(&'static str, String)> {
    let topic = duress_core::migration::names::current(topic);
    let description = list::description(topic)?;
    let first = |line: &str| line.strip_prefix('|')?.split('|').next().map(|cell| cell.trim().replace('`', ""));
    let row = |(page, text): &(&'static str, &'static str)| {
        let row = text.lines().find(|line| first(line).as_deref() == Some(topic))?;
        let cells: Vec<&str> = row.trim_matches('|').split(" | ").skip(1).map(str::trim).collect();
        Some((*page, cells.join("\n\n")))
    };
    // Tables on other pages use the same words for other things, such as commands and scenario keys.
    let tables = TABLE_PAGES.iter().filter_map(|name| pages.iter().find(|(page, _)| page == name));
    let selects_hosts = duress_fault::Selector::named(topic).is_some() || duress_fault::Grudge::named(topic).is_some();
    let default_page = if selects_hosts { "schedules" } else { "checkers" };
    // The first matching row on a page is the description.
    let (page, more) = tables.filter_map(row).next().unwrap_or((default_page, String::new()));
    let more = if more.is_empty() { more } else { format!("\n\n{more}") };
    Some((page, format!("# {topic}\n\n{description}{more}\n\nMore: {} explain {page}", program::name())))
}

/// Finds a page by its name, or a section whose heading contains the topic.
fn find(pages: Pages, topic: &str) -> Option<(&'static str, &'static str)> {
    if let Some(page) = pages.iter().find(|(name, _)| *name == topic) {
        return Some(*page);
    }
    let plain = |text: &str| text.to_lowercase().replace(['-', '`', '*'], " ");
    let words = plain(topic);
    let topic = topic.replace(' ', "-");
    let sections: Vec<_> =
        pages.iter().flat_map(|(name, text)| sections(text).into_iter().map(move |section| (*name, section))).collect();
    let matches = |text: &str| plain(text).contains(&words) || text.to_lowercase().contains(&topic);
    // Prefer the shortest matching heading, then the shortest section that mentions the topic.
    let rank = |(page, (heading, _)): &&(&str, (&str, &str))| (heading.len(), *page == REFERENCE_PAGE);
    let named = sections.iter().filter(|(_, (heading, _))| matches(heading)).min_by_key(rank);
    let mentioned =
        || sections.iter().filter(|(_, (_, section))| matches(section)).min_by_key(|(_, (_, section))| section.len());
    named.or_else(mentioned).map(|(name, (_, section))| (*name, *section))
}

/// The sections of a page with their headings. Each extends to the next heading of the same or a higher level.
fn sections(text: &'static str) -> Vec<(&'static str, &'static str)> {
    let mut headings: Vec<(usize, usize)> = Vec::new();
    let mut at = 0;
    let mut code = false;
    for line in text.split_inclusive('\n') {
        code ^= line.starts_with("```");
        let level = line.bytes().take_while(|byte| *byte == b'#').count();
        if !code && (1..=4).contains(&level) && line[level..].starts_with(' ') {
            headings.push((at, level));
        }
        at += line.len();
    }
    let section = |(number, (start, level)): (usize, &(usize, usize))| {
        let end = headings[number + 1..].iter().find(|(_, next)| next <= level).map_or(text.len(), |(at, _)| *at);
        let section = &text[*start..end];
        (section.lines().next().unwrap_or_default().trim_start_matches('#').trim(), section)
    };
    headings.iter().enumerate().map(section).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the pages at run time, so that editing one does not rebuild these tests.
    fn read_pages() -> Pages {
        let mut pages = Vec::new();
        for folder in ["", "faults"] {
            let entries = std::fs::read_dir(format!("{}/../../docs/{folder}", env!("CARGO_MANIFEST_DIR"))).unwrap();
            let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
            files.sort();
            for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "md")) {
                let name = file.file_stem().unwrap().to_str().unwrap().replace("README", folder);
                pages.push((&*name.leak(), &*std::fs::read_to_string(file).unwrap().leak()));
            }
        }
        pages.retain(|(name, _)| !["", "SUMMARY"].contains(name));
        pages.leak()
    }

    #[test]
    fn pages_have_names_and_parts_are_found_by_their_headings() {
        let pages = read_pages();
        assert!(pages.len() > 15 && pages.iter().all(|(_, text)| !title(text).is_empty()));
        assert!(find(pages, "checkers").unwrap().1.contains("# Choose what a run checks"));
        assert!(find(pages, "disks").is_some() && find(pages, "faults").is_some());
        let section = find(pages, "and exit codes").unwrap().1;
        assert!(section.starts_with("## Verdicts and exit codes") && section.contains("254"), "{section}");
        let heading = find(pages, "split-brain").unwrap().1.lines().next().unwrap();
        assert!(heading.to_lowercase().replace('-', " ").contains("split brain"), "{heading}");
        assert_eq!(find(pages, "ring").unwrap().0, "targets");
        assert!(find(pages, "no such thing at all").is_none());
        assert_eq!(listed(pages, "crash"), listed(pages, "kill"));
        assert_eq!(listed(pages, "leader-alone").unwrap().0, "schedules");
        for fault in ["partition", "kill", "power-loss", "suspend"] {
            let (_, text) = listed(pages, fault).unwrap();
            assert!(text.starts_with(&format!("# {fault}")) && text.lines().count() > 6, "{text}");
        }
    }
}
