//! `duress bundle`: everything that a maintainer needs of a run or a finding, in one file.
//!
//! A bundle is a zip archive: `ISSUE.md`, which says what is wrong to somebody who never heard of Duress;
//! `manifest.json`; the run's own files; and the files that its scenario refers to.
//!
//! The scenario and its files must run again, so [`portable`] masks them reversibly and [`restore`] undoes that. The run's
//! records are only read, and [`mask`] also removes details of the machine from them.

mod archive;
mod detect;
mod files;
mod issue;
mod mask;
mod open;
mod portable;
mod restore;
mod secrets;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_hunt::{BUDGET, Case, Repro, judge, target_checkers};
use serde_json::json;

pub(crate) use self::open::{Bundled, is_bundle, open};
pub(crate) use self::restore::restore;

use self::archive::{Contents, Listed};
use self::issue::Issue;
use self::mask::{Machine, Mask};
use self::portable::Portable;
use self::secrets::Secrets;
use crate::check::input::Input;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::simulated::{simulator, trace};
use crate::{options, out, plugs};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress bundle duress-runs/atc/latest               a run: what happened, logs, report, ISSUE.md
  duress bundle duress-runs/atc-hunt/latest          a hunt with its findings
  duress bundle linearizable.repro.yaml -o bug.zip   a finding alone
  duress replay bug.zip                              whoever has it sees the same

What is in it, and what was masked, is listed. --dry-run lists only.";

#[derive(Debug, Args)]
pub(crate) struct BundleArgs {
    /// A run's or a hunt's directory, or a *.repro.yaml file
    from: PathBuf,
    /// The file to be written [default: duress-NAME.zip]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Say what would be in it, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// Leave out the scripts, configuration and other files that the scenario refers to
    #[arg(long)]
    no_files: bool,
    /// Print what is in it as JSON
    #[arg(long)]
    json: bool,
}

/// Of a longer file only the end is taken, in bytes.
const LONGEST: u64 = 1 << 30;
/// Of each node's log.
const LOG: u64 = 16 << 20;

/// A file of a bundle.
struct Part {
    /// Its name in there.
    name: String,
    from: From,
}

enum From {
    File(PathBuf, u64),
    Text(String),
}

pub(crate) fn bundle(args: &BundleArgs) -> Result<ExitCode, Failure> {
    let (name, mut parts, repro) = gather(&args.from)?;
    let scenario = match &repro {
        Some(repro) => repro.case.scenario.clone(),
        None => options::stored(&run_directory(&args.from)?)?,
    };
    let results = parts.iter().find(|part| part.name == "results.json").and_then(|part| match &part.from {
        From::File(path, _) => serde_json::from_slice(&std::fs::read(path).ok()?).ok(),
        From::Text(text) => serde_json::from_str(text).ok(),
    });
    let default_name = PathBuf::from(format!("duress-{name}.zip"));
    let output = args.output.as_ref().unwrap_or(&default_name);
    let is_stdout = output.as_os_str() == "-";
    if args.json && !args.dry_run && is_stdout {
        return Err(Failure::Usage("--json and `-o -` both want the standard output; name a file by -o".into()));
    }
    let has_programs = plugs::of(&scenario)?.programs().is_some();
    let portable = has_programs.then(|| Portable::new(&scenario.to_yaml(), !args.no_files)).transpose();
    let portable = portable.map_err(|e| Failure::infrastructure("can't mask the scenario", e))?;
    let no_secrets = Secrets::default();
    let secrets = portable.as_ref().map_or(&no_secrets, |portable| &portable.secrets);
    let mask = Mask::new(secrets, &Machine::this()).map_err(|e| Failure::infrastructure("can't mask the run", e))?;
    if secrets.iter().next().is_some() && parts.extract_if(.., |part| part.name == RunDir::CAPTURE).count() > 0 {
        eprintln!("warning: {} is left out, because credentials in captured frames can't be masked", RunDir::CAPTURE);
    }
    let simulated = is_simulated(&args.from);
    let issue = Issue {
        scenario: &scenario,
        repro: repro.as_ref(),
        results: results.as_ref(),
        portable: portable.as_ref(),
        mask: &mask,
        simulated,
    };
    let attachment = output.file_name().filter(|_| !is_stdout).map_or(&*default_name, Path::new);
    let command = issue.command(output);
    parts.push(Part { name: "ISSUE.md".into(), from: From::Text(issue.text(attachment)) });
    let contents = Contents { parts, portable, mask, simulated };
    let listed = store(&contents, output, args.dry_run);
    let listed = listed.map_err(|e| Failure::infrastructure(&format!("can't write {}", output.display()), e))?;
    if args.json {
        let file = |file: &Listed| json!({ "name": file.name, "bytes": file.bytes, "masked": file.masked });
        let files: Vec<_> = listed.iter().map(file).collect();
        let written = (!args.dry_run).then(|| output.to_string_lossy());
        let masked = &contents.mask.descriptions;
        out::json("bundle", Some(&scenario), json!({ "file": written, "files": files, "masked": masked }));
    } else if args.dry_run {
        print_listing(&contents, &listed);
        println!("nothing was written");
    } else if !is_stdout {
        print_listing(&contents, &listed);
        println!("{}: attach it, and begin with its ISSUE.md\nreplay: {command}", output.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes the bundle to `output`, which may be `-`, a pipe or a device.
fn store(contents: &Contents, output: &Path, dry_run: bool) -> io::Result<Vec<Listed>> {
    let is_stdout = output.as_os_str() == "-";
    // `/dev/stdout` may lead to a regular file, and must not be replaced.
    let is_descriptor = ["/dev/stdout", "/dev/fd", "/proc"].iter().any(|start| output.starts_with(start));
    if dry_run || is_stdout || is_descriptor || output.metadata().is_ok_and(|there| !there.is_file()) {
        let (listed, whole) = contents.write(io::Cursor::new(Vec::new()))?;
        match () {
            () if dry_run => {}
            () if is_stdout => io::stdout().write_all(whole.get_ref())?,
            () => File::options().write(true).open(output)?.write_all(whole.get_ref())?,
        }
        return Ok(listed);
    }
    // The bundle gets its name only when it is complete. `create_new` never follows a link.
    let partial = output.with_extension(format!("zip.{}.part", options::fresh_seed()));
    let written = contents.write(BufWriter::new(File::create_new(&partial)?)).and_then(|(listed, mut to)| {
        to.flush()?;
        std::fs::rename(&partial, output).map(|()| listed)
    });
    written.inspect_err(|_| _ = std::fs::remove_file(&partial))
}

fn print_listing(contents: &Contents, listed: &[Listed]) {
    for Listed { name, bytes, masked } in listed {
        let masked = if *masked > 0 { format!("  {masked} masked") } else { String::new() };
        println!("{:>10.1} KiB  {name}{masked}", *bytes as f64 / 1024.0);
    }
    println!("\nmasked: {}", contents.mask.descriptions.join("; "));
    for path in contents.portable.iter().flat_map(|portable| &portable.external) {
        println!("not included: {}", path.display());
    }
}

/// The run or hunt at `from`, which may also be a scenario's folder of runs.
fn run_directory(from: &Path) -> Result<RunDir, Failure> {
    match RunDir::open(from) {
        Ok(directory) if directory.scenario().is_file() => Ok(directory),
        _ => match Input::find(from)? {
            Input::Run(directory) => Ok(directory),
            _ => Err(Failure::Usage(format!("{} is neither a run, a hunt nor a finding", from.display()))),
        },
    }
}

/// Whether this is a run of the simulator.
fn is_simulated(from: &Path) -> bool {
    from.is_dir() && run_directory(from).is_ok_and(|directory| directory.is_simulated())
}

type Gathered = (String, Vec<Part>, Option<Repro>);

/// The files of what is to be bundled, and the finding, if there is one.
fn gather(from: &Path) -> Result<Gathered, Failure> {
    if from.is_file() {
        let repro = read_repro(from)?;
        let part = Part { name: "finding.repro.yaml".into(), from: From::File(from.into(), LONGEST) };
        return Ok((repro.case.scenario.name.clone(), vec![part], Some(repro)));
    }
    let directory = run_directory(from)?;
    let mut parts = Vec::new();
    let mut add = |name: String, path: PathBuf, most: u64| {
        // A link anywhere in the path of a received run could lead to any file of this machine.
        if path.canonicalize().is_ok_and(|real| real == path && real.is_file()) {
            parts.push(Part { name, from: From::File(path, most) });
        }
    };
    for name in [
        "scenario.yaml",
        "results.json",
        "run.json",
        "hunt.json",
        "coverage.json",
        "history.jsonl",
        trace::FILE,
        "run.script",
        "report.html",
        "duress.log",
        RunDir::CAPTURE,
    ] {
        add(name.into(), directory.path().join(name), LONGEST);
    }
    let inside = |folder: PathBuf| {
        let mut entries: Vec<PathBuf> =
            std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        entries.sort();
        entries.into_iter().filter_map(|path| Some((path.file_name()?.to_str()?.to_owned(), path)))
    };
    for log in crate::node_logs::list(&directory, []) {
        add(format!("nodes/{}/{}", log.node, log.file), log.path, LOG);
    }
    let mut first = None;
    for (name, path) in inside(directory.path().into()).filter(|(name, _)| name.ends_with(".repro.yaml")) {
        first = first.or(Some(read_repro(&path)?));
        add(name, path, LONGEST);
    }
    if first.is_none() && directory.is_simulated() && directory.history().is_file() {
        // The same run again gives what makes it exactly repeatable elsewhere.
        first = simulated(&directory)?;
        parts.extend(
            first.iter().map(|repro| Part { name: "run.repro.yaml".into(), from: From::Text(repro.to_yaml()) }),
        );
    }
    let name = options::stored(&directory)?.name;
    Ok((name, parts, first))
}

fn read_repro(path: &Path) -> Result<Repro, Failure> {
    let repro = Repro::parse(&options::read(path)?, &path.display().to_string(), &plugs::all());
    let repro = repro.map_err(|error| Failure::Usage(error.to_string()))?;
    crate::assemble::can_be_simulated(&repro.case.scenario)?;
    if let Some(mismatch) = trace::repro_mismatch(&repro, &simulator().simulate(&repro.case)) {
        eprintln!("warning: {}: {mismatch}. The file is packed as it is.", path.display());
    }
    Ok(repro)
}

/// A repro of a simulated run. `None` if the run has no violation, or if this version simulates a different run.
fn simulated(directory: &RunDir) -> Result<Option<Repro>, Failure> {
    let history = crate::judge::history(directory).map(|stored| stored.events).unwrap_or_default();
    let Some((case, _)) = trace::repeat(directory, &options::stored(directory)?, &history) else {
        eprintln!("warning: {}. The stored files are packed without a repro.", trace::mismatch(directory));
        return Ok(None);
    };
    // A repro file does not count bytes, which is part of the trace.
    let case = Case { weighs: false, ..case };
    let mut simulator = simulator();
    let run = simulator.simulate(&case);
    let checkers = target_checkers(simulator.as_ref(), &case.scenario);
    let first = judge(&run, &checkers, &BUDGET).violations.into_iter().next();
    Ok(first.map(|violation| Repro {
        version: crate::version(),
        property: violation.property,
        summary: violation.summary,
        trace_hash: run.trace_hash,
        case,
    }))
}

#[cfg(test)]
mod tests;
