//! `duress bundle`: packs a run or a finding into one file for a bug report.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_bundle::{Bundle, BundleEntry, BundleSource};
use duress_engine::Failure;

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
  # Pack a finding in programs together with its libraries and images
  duress bundle set.repro.yaml --standalone --allow-programs

The command lists the packed files and the masked credentials.";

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
    /// Leave out the scripts, configuration and other files that the scenario refers to
    #[arg(long)]
    no_files: bool,
    /// Also pack the images, and the libraries and interpreter files that a simulated run reads, so that a replay needs only
    /// Duress. These are not masked
    #[arg(long, conflicts_with = "no_files")]
    standalone: bool,
    /// Allow --standalone to repeat the run, which starts the programs of its scenario
    #[arg(long, requires = "standalone")]
    allow_programs: bool,
    /// Print the list of contents as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn bundle(args: &BundleArgs) -> Result<ExitCode, Failure> {
    let mut source = BundleSource::open(engine(), &args.from)?;
    let output = args.output.as_deref().unwrap_or(source.default_name()).to_owned();
    let is_stdout = output.as_os_str() == "-";
    if args.json && !args.dry_run && is_stdout {
        return Err(Failure::Usage("--json and `-o -` both write to standard output; pass a file name to -o".into()));
    }
    if !args.dry_run {
        duress_engine::output::check(&[BUNDLE.at(&output)], &[&args.from])?;
    }
    if args.standalone {
        source.make_standalone(engine(), args.allow_programs)?;
    }
    let bundle = source.pack(engine(), &output, !args.no_files)?;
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
            },
        );
    } else if args.dry_run {
        print_listing(&bundle, &listed);
        println!("Dry run: nothing was written.");
    } else if !is_stdout {
        print_listing(&bundle, &listed);
        println!(
            "Wrote {}. Use its ISSUE.md as the text of your bug report.\nReplay: {}",
            output.display(),
            bundle.replay_command
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn print_listing(bundle: &Bundle, listed: &[BundleEntry]) {
    for BundleEntry { name, bytes, masked } in listed {
        let masked = if *masked > 0 { format!("  {masked} masked") } else { String::new() };
        println!("{:>10.1} KiB  {name}{masked}", *bytes as f64 / 1024.0);
    }
    println!("\nMasked: {}", bundle.masked().join("; "));
    for path in bundle.external_paths() {
        println!("Not included: {}", path.display());
    }
}
