//! `duress bundle`: packs a run or a finding into one file for a bug report.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_bundle::{Bundle, BundleEntry, BundleSource, FileScope, Verification};
use duress_checker_api::text::count;
use duress_engine::{Failure, exit};

use crate::console;
use crate::frontend::engine;
use crate::json;
use crate::output_kinds::BUNDLE;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Pack a run: history, logs, HTML report and ISSUE.md
  duress bundle duress-runs/atc/latest
  # Pack a hunt with its findings
  duress bundle duress-runs/atc-hunt/latest
  # Pack one repro file, then reproduce the bug from the bundle
  duress bundle linearizable.repro.yaml -o bug.zip
  duress replay bug.zip
  # Pack a finding in programs with its dependencies, libraries and images
  duress bundle duress-runs/store-hunt/latest --standalone

The command lists the packed files and the masked credentials. It replays the bundle of a finding in simulated
programs, and exits with 2 if that replay lacks the violation.";

#[derive(Debug, Args)]
pub(crate) struct BundleArgs {
    /// The directory of a run, hunt, shard or merge, or a *.repro.yaml file
    from: PathBuf,
    /// The output file [default: duress-NAME.zip]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// List the contents without writing the bundle
    #[arg(long)]
    dry_run: bool,
    /// Leave out the project's files, so that a replay needs a checkout
    #[arg(long)]
    no_files: bool,
    /// Also pack the images, and the dependencies, libraries and interpreter files that a simulated run has read, so that
    /// a replay needs only Duress
    #[arg(long, conflicts_with = "no_files")]
    standalone: bool,
    /// Allow the replay of a run or a repro that was made elsewhere, which starts the programs of its scenario
    #[arg(long)]
    allow_programs: bool,
    /// Print the list of contents as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn bundle(args: &BundleArgs) -> Result<ExitCode, Failure> {
    let source = BundleSource::open(engine(), &args.from, args.allow_programs)?;
    let output = args.output.as_deref().unwrap_or(source.default_name()).to_owned();
    let is_stdout = output.as_os_str() == "-";
    if args.json && !args.dry_run && is_stdout {
        return Err(Failure::Usage("--json and `-o -` both write to standard output; pass a file name to -o".into()));
    }
    if !args.dry_run {
        duress_engine::output::check(&[BUNDLE.at(&output)], &[&args.from])?;
    }
    let scope = match (args.no_files, args.standalone) {
        (true, _) => FileScope::Nothing,
        (false, false) => FileScope::Project,
        (false, true) => FileScope::Standalone,
    };
    let mut bundle = source.pack(engine(), &output, scope)?;
    let verification = if args.dry_run { None } else { bundle.verify(engine())? };
    let listed = match (args.dry_run, is_stdout) {
        (true, _) => bundle.write(&mut io::sink()),
        (false, true) => bundle.write(&mut io::stdout()),
        (false, false) => bundle.save(&output),
    };
    let listed = listed.map_err(|e| Failure::infrastructure(&format!("cannot write {}", output.display()), e))?;
    if args.json {
        let file =
            |file: &BundleEntry| json::FileRow { name: file.name.to_string(), bytes: file.bytes, masked: file.masked };
        let files: Vec<_> = listed.iter().map(file).collect();
        let written = (!args.dry_run).then(|| output.to_string_lossy());
        let masked = bundle.masked();
        console::json(
            Some(&bundle.scenario),
            &json::BundleOutput {
                file: written.as_ref().map(ToString::to_string),
                files,
                masked: masked.iter().map(ToString::to_string).collect(),
                replay: verification.as_ref().map(Into::into),
            },
        );
    } else if args.dry_run {
        print_listing(&bundle, &listed);
        println!("Dry run: nothing was written.");
    } else if !is_stdout {
        print_listing(&bundle, &listed);
        if verification == Some(Verification::Exact) {
            println!("The bundle was replayed, and repeats the recorded run.");
        }
        println!(
            "Wrote {}. Use its ISSUE.md as the text of your bug report.\nReplay: {}",
            output.display(),
            bundle.replay_command
        );
    }
    verification.iter().filter_map(warning).for_each(|warning| engine().warn(&warning));
    Ok(if matches!(verification, Some(Verification::Missed(_))) { exit::UNKNOWN.into() } else { ExitCode::SUCCESS })
}

fn warning(verification: &Verification) -> Option<String> {
    Some(match verification {
        Verification::Exact => return None,
        Verification::Differs(cause) => {
            format!("warning: the bundle's replay has the violation, but differs from the recorded run.\n{cause}")
        }
        Verification::Missed(cause) => format!("UNKNOWN: the bundle's replay lacks the recorded violation.\n{cause}"),
        Verification::NotAllowed => "note: the bundle was not replayed, because its run was made elsewhere. To replay \
                                     it, read its scenario and pass --allow-programs"
            .into(),
    })
}

impl From<&Verification> for json::BundleReplay {
    fn from(verification: &Verification) -> json::BundleReplay {
        match verification {
            Verification::Exact => json::BundleReplay::Exact,
            Verification::Differs(_) => json::BundleReplay::Differs,
            Verification::Missed(_) => json::BundleReplay::Missed,
            Verification::NotAllowed => json::BundleReplay::NotAllowed,
        }
    }
}

fn print_listing(bundle: &Bundle, listed: &[BundleEntry]) {
    /// Installed files are summed up by this many names of their paths, as in `files/project/node_modules`.
    const FOLDER_DEPTH: usize = 3;
    let print = |bytes: u64, name: &str, masked: usize| {
        let masked = if masked > 0 { format!("  {masked} masked") } else { String::new() };
        println!("{:>10.1} KiB  {name}{masked}", bytes as f64 / 1024.0);
    };
    let mut folders: BTreeMap<String, Vec<&BundleEntry>> = BTreeMap::new();
    for entry in listed {
        if entry.is_installed {
            let folder: Vec<&str> = entry.name.split('/').take(FOLDER_DEPTH).collect();
            folders.entry(folder.join("/")).or_default().push(entry);
        } else {
            print(entry.bytes, &entry.name, entry.masked);
        }
    }
    for (folder, entries) in folders {
        let name = format!("{folder} ({})", count(entries.len(), "installed file"));
        print(entries.iter().map(|entry| entry.bytes).sum(), &name, entries.iter().map(|entry| entry.masked).sum());
    }
    println!("\nMasked: {}", if bundle.masked().is_empty() { "nothing".into() } else { bundle.masked().join("; ") });
    for (path, reason) in &bundle.omitted {
        println!("Not included: {} ({reason})", path.display());
    }
    for path in bundle.dependencies() {
        println!("Left to the recipient's checkout: {}", path.display());
    }
}
