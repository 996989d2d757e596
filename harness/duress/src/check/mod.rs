//! `duress check`: judges a stored run again, or anybody's history.

mod guess;
pub(crate) mod input;
mod reading;
pub(crate) mod reduce;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use duress_checkers::models::registers::{self, Long};
use duress_checkers::models::transactions;
use duress_checkers::transactions::{Level, Levels};
use duress_checkers::{Budget, Class, Initial, Judge, Report, Results, Run, Settings, Verdict};
use duress_history::formats::Imported;
use duress_history::formats::plain::{Part, Plain};
use duress_hunt::Case;
use duress_report::checked::{Checked, Counts, Judgement};
use duress_report::ci::{Promise, Told};
use duress_report::html;

use self::guess::Guess;
use self::input::{Input, ReadHistory, Reading};
use crate::args::ReportArgs;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{judge, out, plugs, program, reports, simulation};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress check duress-runs/paxos-register/latest        judge a stored run again
  duress check history.edn                              the model is guessed from the operations
  duress check store/etcd/latest --model cas-register   a Jepsen store: finds its history.edn
  duress check kv.txt --model kv --explain              Porcupine's text, with the whole story
  duress check h.json.gz --model mutex --html page.html
  zcat h.edn.gz | duress check - --model register,counter --json
  duress check c1.json c2.json c3.json                  the logs of three clients, by their times
  duress check part.edn --excerpt                       a window cut out of a longer history
  duress check kv.edn --initial x=0,y=0                 registers that did not begin with nil
  duress check txns.edn --model list-append --level snapshot-isolation
  duress check --list-models

Formats are told by the text: Jepsen's and Maelstrom's EDN, history.txt and log, operation maps in
JSON (elle-cli's), Porcupine's key-value text, transactions as Plume, PolySI, AWDIT, DBCop and Cobra
keep them, Duress's own; plain, gzip or zstd. docs/checking.md says what each means.

Exit codes: 0 valid, 1 invalid, 2 unknown, 254 the harness failed, 255 the history can't be read or
the command line is wrong.";

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// A run directory, a history, a Jepsen store directory, or - for standard input; several
    /// histories are put together by their times
    #[arg(value_name = "PATH", required_unless_present = "list_models")]
    paths: Vec<PathBuf>,
    /// What to judge it against; several may be given [default: guessed from the operations]
    #[arg(long, value_name = "MODEL", value_delimiter = ',')]
    model: Vec<String>,
    #[command(flatten)]
    reading: Reading,
    /// How long judging may take [default: 60s, or what the run's scenario says]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    budget_time: Option<Duration>,
    /// How much memory searches may use, such as 512MiB [default: 1GiB, or what the scenario says]
    #[arg(long, value_name = "SIZE", value_parser = input::size)]
    budget_memory: Option<u64>,
    /// Confirm each answer of a search by an independent verifier
    #[arg(long)]
    certify: bool,
    /// How many permits the semaphore has, for --model semaphore
    #[arg(long, value_name = "N")]
    permits: Option<u64>,
    /// What was there at first: a value such as 0 or '[1 2]', key by key as x=0,y=0 or '{x 0, y 0}', or
    /// any if nobody knows [default: as the model says, such as nil; any for an excerpt]
    #[arg(long, value_name = "VALUE", value_parser = |text: &str| text.parse::<Initial>(), allow_negative_numbers = true)]
    initial: Option<Initial>,
    /// Which isolation transactions must keep, for --model list-append and rw-register, such as
    /// snapshot-isolation or read-committed; several may be given [default: strict-serializable]
    #[arg(long, alias = "consistency-models", value_name = "LEVEL", value_delimiter = ',', value_parser = level)]
    level: Vec<Level>,
    /// Tell the whole story, with a timeline
    #[arg(long)]
    explain: bool,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    /// Also write the results as one page
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Show the models
    #[arg(long)]
    list_models: bool,
    #[command(flatten)]
    reports: ReportArgs,
}

pub(crate) fn check(args: &CheckArgs) -> Result<ExitCode, Failure> {
    if args.list_models {
        crate::list::models();
        return Ok(ExitCode::SUCCESS);
    }
    let chosen: Vec<&dyn Judge> = args.model.iter().map(|name| model(name)).collect::<Result<_, _>>()?;
    let inputs: Vec<Input> = args.paths.iter().map(|path| Input::find(path)).collect::<Result<_, _>>()?;
    if let [Input::Run(directory)] = &inputs[..]
        && chosen.is_empty()
        && args.html.is_none()
        && args.initial.is_none()
        && args.level.is_empty()
    {
        let budget = |scenario: Budget| Budget {
            time: args.budget_time.unwrap_or(scenario.time),
            memory_bytes: args.budget_memory.map_or(scenario.memory_bytes, |bytes| bytes as usize),
        };
        return again(directory, budget, args);
    }
    let budget = Budget {
        time: args.budget_time.unwrap_or(Duration::from_secs(60)),
        memory_bytes: args.budget_memory.map_or(1 << 30, |bytes| bytes as usize),
    };
    // What was there before an excerpt nobody knows.
    let unknown = if args.reading.excerpt { Initial::Any } else { Initial::Usual };
    let initial = args.initial.clone().unwrap_or(unknown);
    let isolation = args.level.iter().fold(Levels::default(), |all, level| all.or(Levels::of(*level)));
    let settings = Settings { budget, certify: args.certify, permits: args.permits, initial, isolation };
    let mut kept = None;
    if let ([input], None) = (&inputs[..], &args.html) {
        let (mut long, text) = input.read_plain(&args.reading)?;
        if let Some((read, plain)) = &mut long
            && let Some((judged, places)) =
                judge_plain(&chosen, read, plain, &settings, &|keys| input.read_part(&args.reading, plain, keys))
        {
            let [operations, ok, failed] = plain.operations;
            let (indeterminate, processes, keys) = (operations - ok - failed, plain.processes, plain.keys);
            let others = plain.others;
            let counts = Counts { operations, ok, failed, indeterminate, processes, keys, others };
            return show(args, read, (counts, &places), judged, budget);
        }
        kept = text;
    }
    let read = Input::read_all(&inputs, &args.reading, kept)?;
    let judged = if chosen.is_empty() {
        let guess = Guess::of(&read.history).map_err(Failure::Usage)?;
        let guess = if matches!(settings.initial, Initial::Given(_)) { guess.begun(&settings.initial) } else { guess };
        let judge = |history| {
            let (reports, judgements) = judge_by(&guess.models, Some(&guess.why), history, &settings)?;
            Ok::<_, Failure>(guess.settle(reports, judgements))
        };
        let (mut report, judgement) = judge(&read.history)?;
        if let Some(other) = reading::refused_adds(&read.history) {
            let verdict = judge(&other)?.0.verdict;
            report = reading::unless(report, "an element was not added where an add answered false", verdict);
        }
        if report.checker == "queue" && reading::drains_out_of_order(&read.history) {
            let what = "a drain lists elements in the order in which they came out";
            report = reading::unless(report, what, Verdict::Invalid);
        }
        (vec![report], vec![judgement])
    } else {
        judge_by(&chosen, None, &read.history, &settings)?
    };
    show(args, &read, (Counts::of(&read.history), &BTreeMap::new()), judged, budget)
}

/// Says what came out.
fn show(
    args: &CheckArgs,
    read: &ReadHistory,
    (counts, places): (Counts, &BTreeMap<usize, usize>),
    (reports, judgements): Judged,
    budget: Budget,
) -> Result<ExitCode, Failure> {
    let results = Results::of(reports);
    let checked = Checked {
        name: &read.name,
        bytes: read.bytes,
        history: &read.history,
        places,
        counts,
        read: read.took,
        judgements: &judgements,
        budget,
        results: &results,
    };
    if let Some(file) = &args.html {
        std::fs::write(file, html::page(&checked))
            .map_err(|e| Failure::infrastructure(&format!("can't write {}", file.display()), e))?;
    }
    let text = if args.json {
        out::json("check", None, checked.json());
        String::new()
    } else {
        checked.text(args.explain, out::options())
    };
    print!("{text}");
    let told = Told {
        name: read.name.clone(),
        file: read.name.clone(),
        words: checked.verdict(),
        promises: Promise::of(&results),
        attachments: args.html.iter().map(|file| file.display().to_string()).collect(),
        seconds: (read.took + judgements.iter().map(|judged| judged.took).sum::<Duration>()).as_secs_f64(),
        ..Told::default()
    };
    Ok(reports::tell(&args.reports, &[told], results.verdict, args.json))
}

/// Judges a stored run again.
fn again(directory: &RunDir, budget: impl FnOnce(Budget) -> Budget, args: &CheckArgs) -> Result<ExitCode, Failure> {
    let (judged, scenario) = judge::again(directory, budget)?;
    let stored = directory.scenario();
    let world = if directory.is_simulated() { " --world sim" } else { "" };
    let again = format!("{} run {}{world}", program::name(), stored.display());
    if !args.reports.no_report {
        let drawn = directory.is_simulated().then(|| simulation::messages(&judged, &Case::of(&scenario)));
        reports::page(&judged, directory, &scenario, again.clone(), drawn.unwrap_or_default());
    }
    reports::show(&judged, directory, &scenario, &again, args.json);
    let told = reports::told(&judged, directory, &scenario, None, &again);
    Ok(reports::tell(&args.reports, &[told], judged.results.verdict, args.json))
}

/// An isolation level, by any name that people have for it; Elle's users write them with a colon.
pub(crate) fn level(name: &str) -> Result<Level, String> {
    Level::named(name).ok_or_else(|| {
        let names: Vec<&str> = Level::ALL.iter().map(|level| level.name()).collect();
        format!("there are {}", names.join(", "))
    })
}

/// The model of a name, or what else there is.
fn model(name: &str) -> Result<&'static dyn Judge, Failure> {
    plugs::judge(name).ok_or_else(|| {
        let names: Vec<&str> = plugs::judges().iter().map(|model| model.name()).collect();
        Failure::Usage(format!("there is no model {name:?}; there are {}", names.join(", ")))
    })
}

/// Reports, and what each was judged against.
type Judged = (Vec<Report>, Vec<Judgement>);

/// Judges a long history without reading all there is to say of it. `None`: there is more to say. The operations
/// that reports name are added to what was read; where each then stands is said by its number.
fn judge_plain(
    chosen: &[&dyn Judge],
    read: &mut ReadHistory,
    plain: &Plain,
    settings: &Settings,
    again: &dyn Fn(&[u32]) -> Option<Part>,
) -> Option<(Judged, BTreeMap<usize, usize>)> {
    let guess = if chosen.is_empty() { Some(Guess::of(&read.history).ok()?) } else { None };
    let models = guess.as_ref().map_or(chosen, |guess| &guess.models);
    let why = guess.as_ref().map(|guess| guess.why.clone());
    let named = &mut read.history.operations;
    let mut places = BTreeMap::new();
    let judge = |model: &&dyn Judge| {
        let start = Instant::now();
        let report = match registers::plain(model.name(), plain, settings) {
            Some(Long::Told(report)) => *report,
            Some(Long::Invalid(keys)) => {
                let part = again(&keys)?;
                let report = registers::told(model.name(), &part, plain, keys.len(), settings);
                places.extend(part.numbers.into_iter().zip(named.len()..));
                named.extend(part.history.operations);
                report
            }
            None => {
                let (report, operations) = transactions::plain(model.name(), plain, settings)?;
                places.extend(report.core.iter().copied().zip(named.len()..));
                named.extend(operations);
                report
            }
        };
        Some((report, Judgement { model: model.name().to_string(), guess: why.clone(), took: start.elapsed() }))
    };
    // What nobody judges is for the others to tell.
    let all: Vec<_> = models.iter().map(judge).collect::<Option<_>>()?;
    (!all.is_empty()).then(|| (all.into_iter().unzip(), places))
}

/// Judges a history by each model; they share the budget's time. A model that panics says nothing
/// of the history. One that can't begin otherwise than as usual is not asked to; of an excerpt its
/// findings are doubts.
fn judge_by(
    models: &[&dyn Judge],
    guess: Option<&str>,
    history: &Imported,
    settings: &Settings,
) -> Result<Judged, Failure> {
    if let Some(model) = models.iter().find(|model| !model.heeds(&settings.initial))
        && matches!(settings.initial, Initial::Given(_))
    {
        return Err(Failure::Usage(format!("{} always begins as it does; it takes no --initial", model.name())));
    }
    let begun = Instant::now();
    let run = Run::imported(history);
    let judge = |model: &&dyn Judge| {
        let start = Instant::now();
        let time = settings.budget.time.saturating_sub(begun.elapsed());
        let settings = Settings { budget: Budget { time, ..settings.budget }, ..settings.clone() };
        let mut report = duress_checkers::judge(*model, &run, &settings);
        if settings.initial == Initial::Any && !model.heeds(&Initial::Any) && report.verdict == Verdict::Invalid {
            let summary = format!(
                "It may be due to what was before, which {} can't do without: {}",
                model.name(),
                report.summary
            );
            report = Report {
                explanation: report.explanation,
                ..Report::unknown(model.name(), Class::Inconclusive, summary)
            };
        }
        let (model, guess) = (model.name().to_string(), guess.map(String::from));
        (report, Judgement { model, guess, took: start.elapsed() })
    };
    // A run of ours that did not come to a good end is never valid.
    let ended = duress_checkers::unfinished(&run).map(|report| {
        let model = report.checker.to_string();
        (report, Judgement { model, guess: None, took: Duration::ZERO })
    });
    Ok(models.iter().map(judge).chain(ended).unzip())
}
