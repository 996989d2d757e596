//! `duress explain`: shows the built-in documentation.

mod search;

use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, program};

use self::search::{Pages, lookup, title};
use crate::console;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # List the pages of the manual
  duress explain
  # Show a page
  duress explain tutorial | less
  # Show the section with this heading
  duress explain split-brain
  # Describe a target and its options
  duress explain ring";

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// A page name, or words from a heading
    topic: Vec<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn explain(args: &ExplainArgs, pages: Pages) -> Result<ExitCode, Failure> {
    let topic = args.topic.join(" ").to_lowercase();
    if topic.is_empty() {
        let pages: Vec<_> = pages.iter().map(|(name, text)| (*name, title(text))).collect();
        if args.json {
            let pages: Vec<_> = pages
                .iter()
                .map(|(name, title)| json::PageRow { name: name.to_string(), title: title.to_string() })
                .collect();
            console::json(None, &json::ExplainOutput { pages: Some(pages), ..Default::default() });
        } else {
            pages.iter().for_each(|(name, title)| println!("{name:<16} {title}"));
            println!("\nRun `{} explain TOPIC` with a page name or words from a heading.", program::name());
        }
        return Ok(ExitCode::SUCCESS);
    }
    let (page, text) = lookup(pages, &topic).ok_or_else(|| {
        let names: Vec<&str> = pages.iter().map(|(name, _)| *name).collect();
        Failure::Usage(format!("no documentation matches {topic:?}; available pages: {}", names.join(", ")))
    })?;
    match args.json {
        true => console::json(
            None,
            &json::ExplainOutput { page: Some(page.to_string()), text: Some(text.to_string()), ..Default::default() },
        ),
        false => console::write(format!("{}\n", text.trim_end()).as_bytes()),
    }
    Ok(ExitCode::SUCCESS)
}
