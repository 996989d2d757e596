//! `duress suite`: runs many scenarios against their expected results, and writes one report.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_checker_api::{Class, Verdict};
use duress_engine::{Failure, exit, scenario};
use duress_report::ci::outcome_name;
use duress_suite::bisect::{Bisection, TestedCommit};
use duress_suite::{EntryResult, Options, Partition, Progress, Suite, SuiteResult, bisect};

use crate::args::ReportArgs;
use crate::check::input::size;
use crate::frontend::engine;
use crate::json;
use crate::{console, report_files, reports};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress suite examples/ci/suite.yaml
  duress suite suite.yaml --time 20m --jobs 4 --junit junit.xml
  duress suite suite.yaml --partition hash:2/5         the second of five machines
  duress suite suite.yaml --resume                     go on where the last one was ended
  duress suite suite.yaml --bisect v1.2 main -- make   which commit broke it? Each is built by `make`

A suite names scenarios and what must come of each:

  runs:
    - scenario: paxos.yaml                 # expect: valid
    - scenario: atc.yaml
      expect: {invalid: linearizable}
      world: sim
    - scenario: queue.yaml
      hunt: 60s
      expect: {known: https://example.org/issues/7 until 2027-01-31}
      set: {target.nodes: 5}

Only what the infrastructure failed is tried again. Exit codes: 0 everything as expected; 1 something
else came of a scenario; 2 of some it can't be told, or time was over; 254 the harness failed; 255 usage.";

#[derive(Debug, Args)]
pub(crate) struct SuiteArgs {
    /// The suite's file
    file: PathBuf,
    /// Number of entries to run in parallel [default: half the cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    /// Time limit for the whole suite; entries that have not started by then are unknown
    #[arg(long, value_name = "DURATION")]
    time: Option<String>,
    /// Free memory required to start an entry while others are running, such as 2GiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    memory: Option<u64>,
    /// Run only one shard of the entries, such as hash:2/5 for the second of five
    #[arg(long, value_name = "PART")]
    partition: Option<Partition>,
    /// Reuse the last results of entries whose scenario, files, expectation and Duress binary are unchanged
    #[arg(long)]
    resume: bool,
    /// Directory for stored runs
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reports: ReportArgs,
    /// Find the commit that broke the suite, between a passing and a failing commit
    #[arg(long, num_args = 2, value_names = ["GOOD", "BAD"])]
    #[arg(conflicts_with_all = ["partition", "resume", "junit", "sarif", "markdown"])]
    bisect: Option<Vec<String>>,
    /// With --bisect: the build command, run in each commit's worktree
    #[arg(last = true, requires = "bisect")]
    build: Vec<String>,
}

pub(crate) fn suite(args: &SuiteArgs) -> Result<ExitCode, Failure> {
    report_files::begin(&args.reports, None);
    let suite = duress_suite::read(&args.file)?;
    if let Some([good, bad]) = args.bisect.as_deref() {
        return run_bisection(args, &suite, good, bad);
    }
    let time = args.time.as_ref().map(|text| scenario::duration("--time", text)).transpose()?;
    let ReportArgs { no_report, junit, sarif, markdown } = &args.reports;
    let options = Options {
        jobs: args.jobs,
        time,
        memory: args.memory,
        partition: args.partition,
        resume: args.resume,
        out: args.out.clone(),
        html_report: !no_report,
        ci_reports: junit.is_some() || sarif.is_some() || markdown.is_some(),
    };
    let outcome = duress_suite::run(engine(), suite, &options, &|progress| show_progress(args, progress))?;
    let SuiteResult { ref suite, entries: ref results, verdict, class, ref directory } = outcome;
    if args.json {
        console::json(
            None,
            &json::SuiteOutput {
                suite: suite.name.to_string(),
                run: directory.path().to_string_lossy().into_owned(),
                verdict,
                outcome: outcome_name(class).to_string(),
                entries: results.clone(),
            },
        );
    } else {
        println!("\n{}", outcome.summary());
        if directory.report().is_file() {
            println!("the whole story: {}", directory.report().display());
        }
    }
    let code = reports::publish_with_exit_code(&args.reports, &outcome.ci_reports(), verdict, args.json);
    // An unknown verdict caused by the infrastructure exits as a harness failure.
    let harness = class == Some(Class::Infrastructure) && verdict == Verdict::Unknown;
    Ok(if harness { Failure::Infrastructure(String::new()).code() } else { code })
}

fn show_progress(args: &SuiteArgs, progress: Progress<'_>) {
    match progress {
        Progress::CiReports(finished) => report_files::progress(&args.reports, finished),
        _ if args.json => {}
        Progress::Started { name, count, reused, outdated, directory } => {
            println!("{name}: {count} scenarios, {reused} done before; kept in {}", directory.display());
            if !outdated.is_empty() {
                println!("run again because their inputs may have changed: {}", outdated.join(", "));
            }
            println!();
        }
        Progress::Finished(result) => println!("{}", result_line(result)),
    }
}

/// `ok       atc   12.3 s  As expected: …`.
fn result_line(result: &EntryResult) -> String {
    let label = match result.verdict {
        Verdict::Valid => "ok",
        Verdict::Unknown => "unknown",
        Verdict::Invalid => "FAILED",
    };
    let tries = if result.tries > 1 { format!(" ({} tries)", result.tries) } else { String::new() };
    format!("{label:<8} {:<24} {:>6.1} s{tries}  {}", result.name, result.seconds, result.words)
}

fn run_bisection(args: &SuiteArgs, suite: &Suite, good: &str, bad: &str) -> Result<ExitCode, Failure> {
    let options = bisect::Options {
        file: &args.file,
        build: &args.build,
        time: args.time.clone(),
        jobs: args.jobs,
        out: &args.out,
    };
    let show = |tested: &TestedCommit| {
        if !args.json {
            let label = format!("{:?}", tested.came).to_lowercase();
            println!("{label:<8} {:.10}  {}\n{:21}{}", tested.commit, tested.subject, "", tested.words);
        }
    };
    let Bisection { good, bad, subject, date, unsure, tested: tried } =
        bisect::bisect(engine(), suite, good, bad, &options, &show)?;
    if args.json {
        let first = (unsure == 0).then(|| json::CommitRow {
            commit: bad.to_string(),
            subject: subject.to_string(),
            date: date.to_string(),
        });
        let output = json::BisectOutput {
            suite: suite.name.to_string(),
            good: good.to_string(),
            bad: bad.to_string(),
            first_bad: first,
            tried,
        };
        console::json(None, &output);
    } else if unsure == 0 {
        println!("\nThe first bad commit is {bad} of {date}: {subject}");
    } else {
        println!("\nIt is {bad:.10} ({subject}) or one of {unsure} before it of which it can't be told.");
    }
    Ok(if unsure == 0 { ExitCode::SUCCESS } else { exit::code_for(Verdict::Unknown) })
}
