//! A summary in Markdown, for the page of a job or a comment.

use std::fmt::Write;

use duress_checker_api::Verdict;

use super::{Told, word};
use crate::text::markdown as escaped;

/// GitHub takes summaries of up to 1 MiB.
const LONGEST: usize = 1_000_000;

/// Renders a summary of all runs, failures first.
pub fn markdown(all: &[Told]) -> String {
    let mut sorted: Vec<&Told> = all.iter().collect();
    sorted.sort_by_key(|told| std::cmp::Reverse(told.verdict()));
    let mut text = String::new();
    if all.len() > 1 {
        let bad = all.iter().filter(|told| told.verdict() != Verdict::Valid).count();
        let _ = writeln!(text, "## Duress: {} of {} are valid\n", all.len() - bad, all.len());
        text.push_str("| | scenario | outcome | |\n|---|---|---|---|\n");
        for told in &sorted {
            let _ = writeln!(
                text,
                "| {} | {} | {} | {} |",
                sign(told),
                escaped(&told.name),
                word(told.class()),
                escaped(&told.words)
            );
        }
        text.push('\n');
    }
    for (at, told) in sorted.iter().enumerate() {
        if all.len() > 1 && told.verdict() == Verdict::Valid {
            continue;
        }
        let part = one(told);
        if text.len() + part.len() > LONGEST {
            let _ = writeln!(text, "{} more are in the reports.", sorted.len() - at);
            break;
        }
        text.push_str(&part);
    }
    text
}

fn sign(told: &Told) -> &'static str {
    match told.verdict() {
        Verdict::Valid => "✅",
        Verdict::Unknown => "❔",
        Verdict::Invalid => "❌",
    }
}

fn one(told: &Told) -> String {
    let mut text =
        format!("### {} {}: {}\n\n{}\n\n", sign(told), escaped(&told.name), word(told.class()), escaped(&told.words));
    for point in &told.story {
        let _ = writeln!(text, "{}", escaped(point));
    }
    if !told.story.is_empty() {
        text.push('\n');
    }
    if !told.replay.is_empty() {
        // Prevent the command from closing the code fence.
        let _ = writeln!(text, "```sh\n{}\n```\n", told.replay.replace("```", "'''"));
    }
    text.push_str("| promise | | |\n|---|---|---|\n");
    for promise in &told.promises {
        let _ = writeln!(text, "| {} | {} | {} |", escaped(&promise.name), promise.verdict, escaped(&promise.summary));
    }
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrong_comes_first_and_no_text_becomes_markup() {
        let text = markdown(&super::super::examples());
        assert!(text.starts_with("## Duress: 0 of 2 are valid\n\n| | scenario"), "{text}");
        assert!(text.find("atc").unwrap() < text.find("ring").unwrap(), "{text}");
        assert!(text.contains("1. At 1s: &lt;n1&gt; is cut off.\n2. At 2s"), "{text}");
        let mut many = super::super::examples();
        many[0].story = vec!["x".repeat(10_000); 10];
        let many = vec![many[0].clone(); 300];
        let text = markdown(&many);
        assert!(text.len() < 1 << 20 && text.contains("more are in the reports"), "{}", text.len());
    }
}
