//! `duress bundle`: everything that a maintainer needs of a run or a finding, in one file.
//!
//! A bundle is a zip archive: `ISSUE.md`, which says what is wrong to somebody who never heard of Duress;
//! `manifest.json`; and the run's own files. What tells of the machine's owner is masked, and said.

mod issue;
mod mask;
mod open;

use std::fs::File;
use std::hash::Hasher;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_hunt::{BUDGET, Case, Repro, judge, target_checkers};
use serde_json::json;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

pub(crate) use self::open::{Bundled, is_bundle, open};

use self::mask::Mask;
use crate::check::input::Input;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::simulated::simulator;
use crate::{options, out, plugs, program};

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
        None => options::stored(&RunDir::open(&args.from).map_err(|e| Failure::Usage(e.to_string()))?)?,
    };
    let results = parts.iter().find(|part| part.name == "results.json").and_then(|part| match &part.from {
        From::File(path, _) => serde_json::from_slice(&std::fs::read(path).ok()?).ok(),
        From::Text(text) => serde_json::from_str(text).ok(),
    });
    let mask = Mask::of(&scenario);
    let simulated = is_simulated(&args.from);
    parts.push(Part {
        name: "ISSUE.md".into(),
        from: From::Text(issue::text(&scenario, repro.as_ref(), results.as_ref(), simulated)),
    });
    let output = args.output.clone().unwrap_or_else(|| PathBuf::from(format!("duress-{name}.zip")));
    if args.json && !args.dry_run && output.as_os_str() == "-" {
        return Err(Failure::Usage("--json and `-o -` both want the standard output; name a file by -o".into()));
    }
    let special = output.as_os_str() == "-" || output.metadata().is_ok_and(|there| !there.is_file());
    let written = if args.dry_run || special {
        write(&parts, &mask, simulated, io::Cursor::new(Vec::new())).and_then(|(listed, whole)| {
            match () {
                () if args.dry_run => {}
                // A device, or whoever reads from a pipe.
                () if output.as_os_str() == "-" => io::stdout().write_all(whole.get_ref())?,
                () => File::options().write(true).open(&output)?.write_all(whole.get_ref())?,
            }
            Ok(listed)
        })
    } else {
        // A bundle that is cut short is none: it gets its name when it is whole.
        let fresh = output.with_extension("zip.part");
        File::create(&fresh).and_then(|file| write(&parts, &mask, simulated, BufWriter::new(file))).and_then(
            |(listed, mut to)| {
                to.flush()?;
                std::fs::rename(&fresh, &output).map(|()| listed)
            },
        )
    };
    let listed = written.map_err(|e| Failure::infrastructure(&format!("can't write {}", output.display()), e))?;
    if args.json {
        let files: Vec<_> = listed
            .iter()
            .map(|(name, bytes, masked)| json!({ "name": name, "bytes": bytes, "masked": masked }))
            .collect();
        let masked: Vec<_> = mask.what().collect();
        out::json(
            "bundle",
            Some(&scenario),
            json!({ "file": (!args.dry_run).then_some(output), "files": files, "masked": masked }),
        );
        return Ok(ExitCode::SUCCESS);
    }
    if output.as_os_str() == "-" && !args.dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    for (name, bytes, masked) in &listed {
        let masked = if *masked > 0 { format!("  {masked} masked") } else { String::new() };
        println!("{:>10.1} KiB  {name}{masked}", *bytes as f64 / 1024.0);
    }
    println!("\nmasked: {}", mask.what().collect::<Vec<_>>().join("; "));
    if args.dry_run {
        println!("nothing was written");
    } else {
        println!(
            "{}: attach it, and begin with its ISSUE.md\nreplay: {} replay {0}",
            output.display(),
            program::name()
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// Whether this is a run of the simulator.
fn is_simulated(from: &Path) -> bool {
    RunDir::open(from).is_ok_and(|directory| directory.is_simulated())
}

type Gathered = (String, Vec<Part>, Option<Repro>);

/// The files of what is to be bundled, and the finding, if there is one.
fn gather(from: &Path) -> Result<Gathered, Failure> {
    if from.is_file() {
        let repro = read_repro(from)?;
        let part = Part { name: "finding.repro.yaml".into(), from: From::File(from.into(), LONGEST) };
        return Ok((repro.case.scenario.name.clone(), vec![part], Some(repro)));
    }
    let directory = match RunDir::open(from) {
        Ok(directory) if directory.scenario().is_file() => directory,
        // It may be the folder of several runs.
        _ => match Input::find(from)? {
            Input::Run(directory) => directory,
            _ => return Err(Failure::Usage(format!("{} is neither a run, a hunt nor a finding", from.display()))),
        },
    };
    let mut parts = Vec::new();
    let mut add = |name: String, path: PathBuf, most: u64| {
        // Links lead to who knows where.
        if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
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
    repro.map_err(|error| Failure::Usage(error.to_string()))
}

/// The finding that a simulated run is; nothing if nothing was wrong with it.
fn simulated(directory: &RunDir) -> Result<Option<Repro>, Failure> {
    let case = Case::of(&options::stored(directory)?);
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

/// A file's name, its length, and how much in it was masked.
type Listed = (String, u64, usize);

fn write<W: Write + Seek>(parts: &[Part], mask: &Mask, simulated: bool, to: W) -> io::Result<(Vec<Listed>, W)> {
    let mut zip = ZipWriter::new(to);
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated).large_file(true);
    let mut listed = Vec::new();
    let mut hashes = serde_json::Map::new();
    for part in parts {
        zip.start_file(&part.name, options)?;
        let mut digest = duress_sim::Digest::default();
        let (mut bytes, mut masked) = (0, 0);
        let mut lines = lines(&part.from)?;
        let mut line = Vec::new();
        while lines.read_until(b'\n', &mut line)? > 0 {
            if part.name != RunDir::CAPTURE {
                masked += mask.apply(&mut line);
            }
            digest.write(&line);
            bytes += line.len() as u64;
            zip.write_all(&line)?;
            line.clear();
        }
        hashes.insert(part.name.clone(), json!({ "bytes": bytes, "xxh3": format!("{:016x}", digest.finish()) }));
        listed.push((part.name.clone(), bytes, masked));
    }
    let manifest = json!({
        "format": open::FORMAT,
        "duress": env!("CARGO_PKG_VERSION"),
        "commit": crate::commit(),
        "machine": machine(),
        "simulated": simulated,
        "files": hashes,
    });
    zip.start_file(open::MANIFEST, options)?;
    zip.write_all(format!("{manifest:#}\n").as_bytes())?;
    Ok((listed, zip.finish()?))
}

/// The end of a file, from a line's beginning.
fn lines(from: &From) -> io::Result<Box<dyn BufRead + '_>> {
    match from {
        From::Text(text) => Ok(Box::new(text.as_bytes())),
        From::File(path, most) => {
            let mut file = File::open(path)?;
            let skipped = file.metadata()?.len().saturating_sub(*most);
            file.seek(SeekFrom::Start(skipped))?;
            let mut lines = BufReader::with_capacity(1 << 18, file);
            if skipped > 0 {
                lines.read_until(b'\n', &mut Vec::new())?;
            }
            Ok(Box::new(lines))
        }
    }
}

/// What may matter of the machine, and tells nothing of whose it is.
fn machine() -> serde_json::Value {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let memory =
        read("/proc/meminfo").lines().next().and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
    let system = read("/etc/os-release");
    let system =
        system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME=")).unwrap_or_default().trim_matches('"');
    json!({
        "kernel": read("/proc/sys/kernel/osrelease").trim(),
        "system": system,
        "architecture": std::env::consts::ARCH,
        "cores": std::thread::available_parallelism().map_or(1, usize::from),
        "memory_mb": memory.map(|kib| kib / 1024),
    })
}
