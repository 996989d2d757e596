//! A summary in Markdown, for the page of a job or a comment.

use std::fmt::Write;

use duress_checker_api::Verdict;
use duress_checker_api::text::{count, pluralize};

use super::{CiRun, outcome_name};
use crate::text::markdown as escaped;

/// GitHub accepts summaries of up to 1 MiB.
const MAX_BYTES: usize = 1_000_000;

/// Renders a summary of all runs, failures first.
pub fn markdown(all: &[CiRun]) -> String {
    let mut sorted: Vec<&CiRun> = all.iter().collect();
    sorted.sort_by_key(|run| std::cmp::Reverse(run.verdict()));
    let mut text = String::new();
    if all.len() > 1 {
        let bad = all.iter().filter(|run| run.verdict() != Verdict::Valid).count();
        let _ = writeln!(text, "## Duress: {} of {} are valid\n", all.len() - bad, all.len());
        text.push_str("| | scenario | outcome | summary |\n|---|---|---|---|\n");
        for run in &sorted {
            let _ = writeln!(
                text,
                "| {} | {} | {} | {} |",
                sign(run),
                escaped(&run.name),
                outcome_name(run.class()),
                escaped(&run.summary)
            );
        }
        text.push('\n');
    }
    for (at, run) in sorted.iter().enumerate() {
        if all.len() > 1 && run.verdict() == Verdict::Valid {
            continue;
        }
        let part = render_run(run);
        if text.len() + part.len() > MAX_BYTES {
            let _ = writeln!(
                text,
                "{} {} omitted; see the HTML reports.",
                count(sorted.len() - at, "more run"),
                pluralize(sorted.len() - at, "is", "are")
            );
            break;
        }
        text.push_str(&part);
    }
    text
}

fn sign(run: &CiRun) -> &'static str {
    match run.verdict() {
        Verdict::Valid => "✅",
        Verdict::Unknown => "❔",
        Verdict::Invalid => "❌",
    }
}

fn render_run(run: &CiRun) -> String {
    let mut text = format!(
        "### {} {}: {}\n\n{}\n\n",
        sign(run),
        escaped(&run.name),
        outcome_name(run.class()),
        escaped(&run.summary)
    );
    for check in run.checks.iter().filter(|check| !check.opening.is_empty()) {
        // No content can close an indented code block.
        for line in &check.opening {
            let _ = writeln!(text, "    {}", line.replace(char::is_control, " "));
        }
        text.push('\n');
    }
    for point in &run.counterexample {
        let _ = writeln!(text, "{}", escaped(point));
    }
    if !run.counterexample.is_empty() {
        text.push('\n');
    }
    if !run.replay.is_empty() {
        // Prevent the command from closing the code fence.
        let _ = writeln!(text, "```sh\n{}\n```\n", run.replay.replace("```", "'''"));
    }
    text.push_str("| checker | verdict | summary |\n|---|---|---|\n");
    for check in &run.checks {
        let _ = writeln!(text, "| {} | {} | {} |", escaped(&check.name), check.verdict, escaped(&check.summary));
    }
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_failures_first_and_escapes_markup() {
        let text = markdown(&super::super::examples());
        assert!(text.starts_with("## Duress: 0 of 2 are valid\n\n| | scenario"), "{text}");
        assert!(text.find("atc").unwrap() < text.find("ring").unwrap(), "{text}");
        assert!(text.contains("1. At 1s: &lt;n1&gt; is cut off.\n2. At 2s"), "{text}");
        let mut many = super::super::examples();
        many[0].counterexample = vec!["x".repeat(10_000); 10];
        let many = vec![many[0].clone(); 300];
        let text = markdown(&many);
        assert!(text.len() < 1 << 20 && text.contains("more runs are omitted"), "{}", text.len());
    }
}
