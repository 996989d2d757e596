//! `duress init`: writes a ready-to-run starter scenario and the programs that it needs.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_adapter::ScenarioTemplate;
use duress_engine::{Failure, files, program};
use duress_report::text::shell_path;

use crate::console;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress init exec                  a store in Python, its client and their scenario, to put yours in their place
  duress init etcd --dir etcd-test  three nodes of etcd, asked by HTTP
  duress doctor kv.yaml             then: does each part of it work?
  duress run kv.yaml                and: does it keep its promise?";

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The template
    #[arg(value_name = "KIND", value_parser = kinds())]
    kind: String,
    /// Output directory
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Overwrite existing files
    #[arg(long)]
    force: bool,
    /// Print the written files as JSON
    #[arg(long)]
    json: bool,
}

/// The templates of all targets.
fn templates() -> impl Iterator<Item = &'static ScenarioTemplate> {
    engine().targets().flat_map(|adapter| adapter.starts())
}

fn kinds() -> clap::builder::PossibleValuesParser {
    let kinds = templates().map(|template| clap::builder::PossibleValue::new(template.kind).help(template.about));
    clap::builder::PossibleValuesParser::new(kinds)
}

pub(crate) fn init(args: &InitArgs) -> Result<ExitCode, Failure> {
    let template = templates().find(|template| template.kind == args.kind);
    let template = template.ok_or_else(|| Failure::Usage(format!("there is nothing to begin {} from", args.kind)))?;
    let path = |name: &str| args.dir.join(name);
    let existing = template.files.iter().map(|(name, _)| path(name)).find(|path| path.symlink_metadata().is_ok());
    if let Some(existing) = existing.filter(|_| !args.force) {
        let message = format!("{} is there already; choose another --dir, or --force", existing.display());
        return Err(Failure::Usage(message));
    }
    let failed = |path: &Path, e| Failure::Usage(format!("can't write {}: {e}", path.display()));
    std::fs::create_dir_all(&args.dir).map_err(|e| failed(&args.dir, e))?;
    for (name, text) in template.files {
        // Strip the template's folder from the commands in its comments, so that they work in the new directory.
        files::replace(&path(name), text.replace(template.folder, "").as_bytes())
            .map_err(|e| failed(&path(name), e))?;
    }
    let files: Vec<String> = template.files.iter().map(|(name, _)| path(name).display().to_string()).collect();
    if args.json {
        console::json(None, &json::InitOutput { files });
        return Ok(ExitCode::SUCCESS);
    }
    files.iter().for_each(|file| println!("wrote {file}"));
    let scenario = path(template.files[0].0);
    let (name, file) = (program::name(), shell_path(&scenario));
    println!("\n{name} doctor {file}    proves each part of it alone\n{name} run {file}       runs it");
    Ok(ExitCode::SUCCESS)
}
