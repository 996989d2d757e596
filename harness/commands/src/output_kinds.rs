//! The kinds of files that commands write, and how [`duress_engine::output::check`] recognizes an earlier one.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use duress_checker_api::Class;
use duress_engine::output::{OutputKind, head};
use duress_engine::program;
use duress_formats::Format;
use duress_report::ci::outcome_name;
use serde_json::Value;

pub(crate) const JUNIT: OutputKind<'_> = OutputKind { name: "a JUnit report", recognizes: &is_junit };
pub(crate) const SARIF: OutputKind<'_> = OutputKind { name: "a SARIF report", recognizes: &is_sarif };
pub(crate) const MARKDOWN: OutputKind<'_> = OutputKind { name: "a Markdown report", recognizes: &is_markdown };
pub(crate) const HTML: OutputKind<'_> = OutputKind { name: "an HTML report", recognizes: &is_html };
pub(crate) const PERFETTO: OutputKind<'_> = OutputKind { name: "a Perfetto trace", recognizes: &is_perfetto };
pub(crate) const DIAGRAM: OutputKind<'_> = OutputKind { name: "a diagram", recognizes: &is_diagram };
pub(crate) const PATCH: OutputKind<'_> = OutputKind { name: "a patch", recognizes: &is_patch };
pub(crate) const HISTORY: OutputKind<'_> = OutputKind { name: "a history", recognizes: &is_history };
pub(crate) const BUNDLE: OutputKind<'_> = OutputKind { name: "a bundle", recognizes: &is_bundle };
pub(crate) const MAN_PAGE: OutputKind<'_> = OutputKind { name: "a man page", recognizes: &is_man_page };

fn is_junit(file: &Path) -> bool {
    let text = head(file);
    text.starts_with("<?xml") && text.lines().nth(1).is_some_and(|line| line.starts_with("<testsuites name=\"duress\""))
}

fn is_sarif(file: &Path) -> bool {
    let Ok(file) = File::open(file) else { return false };
    let Ok(log) = serde_json::from_reader::<_, Value>(BufReader::new(file)) else { return false };
    log["runs"][0]["tool"]["driver"]["name"] == "Duress"
}

fn is_markdown(file: &Path) -> bool {
    let text = head(file);
    let title = text.lines().next().unwrap_or_default();
    let classes = [Class::Inconclusive, Class::Unavailable, Class::Infrastructure, Class::Bug];
    let mut outcomes = classes.into_iter().map(Some).chain([None]).map(outcome_name);
    let is_of_one_run = ["### ✅ ", "### ❔ ", "### ❌ "].iter().any(|start| title.starts_with(start))
        && outcomes.any(|outcome| title.ends_with(&format!(": {outcome}")));
    is_of_one_run || (title.starts_with("## Duress: ") && title.ends_with(" are valid"))
}

fn is_html(file: &Path) -> bool {
    let text = head(file);
    let title = text.split_once("<title>").and_then(|(_, rest)| rest.split_once(": "));
    text.starts_with("<!DOCTYPE html>") && matches!(title, Some(("valid" | "unknown" | "invalid", _)))
}

fn is_perfetto(file: &Path) -> bool {
    head(file).starts_with("{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n")
}

fn is_diagram(file: &Path) -> bool {
    head(file).starts_with("<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"messages\"")
}

/// Git starts with a line of its own, and diff(1) puts a time after the tab.
fn is_patch(file: &Path) -> bool {
    head(file).lines().next().is_some_and(|line| line.starts_with("--- a/") && line.ends_with('\t'))
}

/// Most formats have no place for the name of their writer. So a history counts if Duress would begin it the same way.
fn is_history(file: &Path) -> bool {
    let text = head(file);
    // DBCop's binary format has one, after five numbers and a length.
    if text.chars().take(80).collect::<String>().contains("\0written by duress") {
        return true;
    }
    let whole_lines = text.rsplit_once('\n').map_or("", |(lines, _)| lines);
    let Ok(history) = duress_formats::read(whole_lines.as_bytes(), &Default::default()) else { return false };
    let mut rewritten = Vec::new();
    if !history.format.is_writable() || duress_formats::write(&history, history.format, &mut rewritten).is_err() {
        return false;
    }
    // Porcupine's format loses the outcomes of some operations.
    history.format == Format::Porcupine || String::from_utf8_lossy(&rewritten).lines().next() == text.lines().next()
}

fn is_bundle(file: &Path) -> bool {
    let Some(archive) = File::open(file).ok().and_then(|file| zip::ZipArchive::new(file).ok()) else { return false };
    ["ISSUE.md", "manifest.json"].iter().all(|name| archive.index_for_name(name).is_some())
}

fn is_man_page(file: &Path) -> bool {
    let text = head(file);
    let title = format!(".TH {}", program::name());
    text.starts_with(r".ie \n(.g .ds Aq") && text.lines().any(|line| line.starts_with(&title))
}
