//! Rules for the manual: links resolve, the contents list every page, and commands are in blocks that CI runs.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

use crate::workspace::{assert_none, root};

/// The Markdown files of the repository's root, `docs` and `examples`, with their text.
fn pages() -> Vec<(PathBuf, String)> {
    let entries = |folder: &Path| folder.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut folders = vec![root().join(""), root().join("docs"), root().join("examples")];
    folders.extend(entries(&root().join("docs")).chain(entries(&root().join("examples"))));
    let files = folders.iter().flat_map(|folder| entries(folder));
    let files = files.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    files.map(|path| (path.clone(), read_to_string(path).unwrap())).collect()
}

/// The text outside code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("\n```").step_by(2)
}

/// Whether a heading has this anchor, as GitHub derives it.
fn has_anchor(text: &str, anchor: &str) -> bool {
    prose(text).flat_map(str::lines).filter(|line| line.starts_with('#')).any(|heading| {
        let slug = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        slug.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).eq(anchor.chars())
    })
}

#[test]
fn links_resolve() {
    let mut problems = Vec::new();
    for (page, text) in pages() {
        let links = prose(&text).flat_map(|part| part.split("](").skip(1)).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !file.exists() || !(anchor.is_empty() || has_anchor(&read_to_string(file).unwrap(), anchor)) {
                problems.push(format!("{}: broken link {link}", page.display()));
            }
        }
    }
    assert_none(problems);
}

#[test]
fn the_contents_list_every_page() {
    let contents = read_to_string(root().join("docs/SUMMARY.md")).unwrap();
    assert_none(pages().iter().filter_map(|(page, _)| {
        let name = page.strip_prefix(root().join("docs")).ok()?.to_str()?;
        let listed = name == "SUMMARY.md" || contents.contains(&format!("({name})"));
        (!listed).then(|| format!("{name} is missing from docs/SUMMARY.md"))
    }));
}

/// The end-to-end tests run only lines that start with `$ `. The command reference quotes `--help`.
#[test]
fn commands_are_marked_for_testing() {
    let mut problems = Vec::new();
    for (page, text) in pages().iter().filter(|(page, _)| !page.ends_with("commands.md")) {
        let commands = text.lines().filter(|line| line.trim_start().starts_with("duress ") && !line.contains(" = "));
        problems.extend(commands.map(|line| format!("{}: `{line}` needs `$ ` and a console block", page.display())));
    }
    assert_none(problems);
}
