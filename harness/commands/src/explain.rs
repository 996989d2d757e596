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
  duress explain                     which pages there are
  duress explain checkers            a page
  duress explain split-brain         the part of a page that has this heading
  duress explain ring                what a system does, and its options
  duress explain tutorial | less";

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// A page, or words of a heading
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
            pages.iter().for_each(|(name, title)| println!("{name:<14} {title}"));
            println!("\n{} explain PAGE shows one; words of a heading do, too", program::name());
        }
        return Ok(ExitCode::SUCCESS);
    }
    let (page, text) = lookup(pages, &topic).ok_or_else(|| {
        let names: Vec<&str> = pages.iter().map(|(name, _)| *name).collect();
        Failure::Usage(format!("nothing explains {topic:?}; there are {}", names.join(", ")))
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
