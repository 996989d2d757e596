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
use duress_engine::output::{self, OutputKind};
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
    /// Rename files that are in the way to NAME.orig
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
    let mut in_the_way = Vec::new();
    for (path, (_, bytes, _)) in paths.iter().zip(&contents) {
        // Many guides start with `init examples`, so repeating it is not an error. An edited file is the user's.
        let is_unchanged = |file: &Path| fs::read(file).is_ok_and(|found| found == *bytes);
        let kind = OutputKind { name: "an unchanged template", recognizes: &is_unchanged };
        if path.is_symlink() || output::check(&[kind.at(path)], &[]).is_err() {
            in_the_way.push(path);
        }
    }
    if let Some(path) = in_the_way.first().filter(|_| !args.force) {
        let message = format!("{} already exists; use --force to rename it, or another --dir", path.display());
        return Err(Failure::Usage(message));
    }
    for path in in_the_way {
        let renamed = set_aside(path).map_err(|e| Failure::Usage(format!("cannot rename {}: {e}", path.display())))?;
        engine().warn(&format!("Renamed {} to {}", path.display(), renamed.display()));
    }
    for (path, (_, bytes, executable)) in paths.iter().zip(&contents) {
        write(path, bytes, *executable).map_err(|e| Failure::Usage(format!("cannot write {}: {e}", path.display())))?;
    }
    if args.json {
        let files = paths.iter().map(|path| path.display().to_string()).collect();
        console::json(None, &json::InitOutput { files });
    } else if template.is_some() {
        paths.iter().for_each(|path| println!("Wrote {}", path.display()));
        let name = program::name();
        let file = shell_path(&paths[0]);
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

/// Gives a file the first free name among `NAME.orig`, `NAME.orig2`, …, and returns that.
fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let numbers = std::iter::once(String::new()).chain((2..1000).map(|number: u32| number.to_string()));
    let mut names = numbers.map(|number| path.with_added_extension(format!("orig{number}")));
    let free = names.find(|name| name.symlink_metadata().is_err()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(path, &free).map(|()| free)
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
