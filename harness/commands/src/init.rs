//! `duress init`: writes the examples, or a starter scenario with the programs that it needs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser};
use duress_adapter::ScenarioTemplate;
use duress_checker_api::text;
use duress_engine::{Failure, files, program};
use duress_report::text::shell_path;

use crate::console;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Write all examples of the manual to ./examples
  duress init examples
  # Write a three-node etcd scenario
  duress init etcd --dir etcd-test
  # Write a Python server, its client and a scenario; check the setup; run it
  duress init exec
  duress doctor kv.yaml
  duress run kv.yaml";

/// The kind that writes all examples, and the directory that it creates.
const ALL_EXAMPLES: &str = "examples";

/// Returns the relative path, the contents and the executable bit of each example file.
pub(crate) type Examples = fn() -> Vec<(&'static str, Vec<u8>, bool)>;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The template to write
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

fn kinds() -> PossibleValuesParser {
    let examples = PossibleValue::new(ALL_EXAMPLES).help("all examples of the manual, in DIR/examples");
    let kinds = templates().map(|template| PossibleValue::new(template.kind).help(template.about));
    PossibleValuesParser::new(kinds.chain([examples]))
}

pub(crate) fn init(args: &InitArgs, examples: Examples) -> Result<ExitCode, Failure> {
    let template = templates().find(|template| template.kind == args.kind);
    let (directory, contents) = match template {
        Some(template) => {
            // Strip the template's folder from the commands in its comments, so that they work in the new directory.
            let files = template
                .files
                .iter()
                .map(|(name, text)| (*name, text.replace(template.folder, "").into_bytes(), false));
            (args.dir.clone(), files.collect())
        }
        None => (args.dir.join(ALL_EXAMPLES), examples()),
    };
    let paths: Vec<PathBuf> = contents.iter().map(|(name, ..)| directory.join(name)).collect();
    let mut writes: Vec<_> = paths.iter().zip(&contents).collect();
    if template.is_none() {
        // Many guides start with `init examples`, so repeating it is not an error.
        writes.retain(|(path, (_, bytes, _))| !(path.is_file() && fs::read(path).is_ok_and(|found| found == *bytes)));
    }
    if let Some((path, _)) = writes.iter().find(|(path, _)| !args.force && path.symlink_metadata().is_ok()) {
        let message = format!("{} already exists; use --force to overwrite it, or another --dir", path.display());
        return Err(Failure::Usage(message));
    }
    for (path, (_, bytes, executable)) in writes {
        write(path, bytes, *executable).map_err(|e| Failure::Usage(format!("cannot write {}: {e}", path.display())))?;
    }
    if args.json {
        let files = paths.iter().map(|path| path.display().to_string()).collect();
        console::json(None, &json::InitOutput { files });
    } else if template.is_some() {
        paths.iter().for_each(|path| println!("Wrote {}", path.display()));
        let (name, file) = (program::name(), shell_path(&paths[0]));
        println!("\nCheck the setup: {name} doctor {file}\nRun the test:    {name} run {file}");
    } else {
        println!(
            "Wrote {} to {}. `duress explain lectures` describes them.",
            text::count(paths.len(), "file"),
            directory.display()
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn write(path: &Path, bytes: &[u8], executable: bool) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    files::replace(path, bytes)?;
    if executable {
        // Deriving the execute bits from the read bits respects the umask.
        let mode = path.metadata()?.permissions().mode();
        fs::set_permissions(path, Permissions::from_mode(mode | ((mode & 0o444) >> 2)))?;
    }
    Ok(())
}
