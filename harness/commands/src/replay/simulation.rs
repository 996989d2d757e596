//! Replays a repro in the simulator. If the run differs from the stored one and misses the violation, nearby seeds are
//! searched, so that the user learns whether the bug is still there.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use duress_checkers::Verdict;
use duress_hunt::{
    BUDGET, Judgement, Nearby, Recurrence, Repro, Simulator, Step, What, judge, search_nearby, story, target_checkers,
    trace,
};
use duress_sim::SimRun;
use serde_json::{Value, json};

use super::ReplayArgs;
use crate::exit::{self, Failure};
use crate::rundir::RunDir;
use crate::simulated::{simulator, write};
use crate::{options, out};

const DEFAULT_SEARCH: Duration = Duration::from_secs(5);
/// The most steps that the sequence chart of `--trace` shows.
const MAX_CHARTED: usize = 2_000;

/// Where a finding comes from.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Source {
    /// A repro file. `edited` is whether it was changed after it was written, if that is known.
    File { edited: Option<bool> },
    /// The scenario and results of a simulated run that is known not to repeat.
    StoredRun,
}

pub(super) fn replay(repro: &Repro, source: Source, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    args.require_stored_times()?;
    let search_time = args.search.as_ref().map_or(Ok(DEFAULT_SEARCH), |text| options::duration("--search", text))?;
    let mut simulator = simulator();
    let run = simulate(simulator.as_mut(), repro, args)?;
    let judgement = judge(&run, &target_checkers(simulator.as_ref(), &repro.case.scenario), &BUDGET);
    let same = run.trace_hash == repro.trace_hash;
    let search = (!same && judgement.of(&repro.property).is_none() && !search_time.is_zero())
        .then(|| Search::run(simulator.as_mut(), repro, search_time, args));

    let recurrence = search.as_ref().and_then(|search| search.nearby.found.as_ref());
    let (shown, violation) = match recurrence {
        Some(found) => (&found.run, Some(&found.violation)),
        None => (&run, judgement.of(&repro.property)),
    };
    let (verdict, summary) = match violation {
        Some(violation) => (Verdict::Invalid, format!("{}: {}", repro.property, violation.summary)),
        None => without_the_violation(repro, &judgement, same),
    };
    let story = story::story(&shown.events, violation.map_or(&[], |violation| &violation.core));
    let explanation = violation.map_or(&[][..], |violation| &violation.explanation);
    let why = (!same).then(|| why_it_differs(repro, source));
    if args.json {
        let result = json!({
            "verdict": verdict,
            "property": repro.property.name(),
            "summary": summary,
            "explanation": explanation,
            "story": story,
            "times": args.times,
            "same_run": same,
            "why_another": why,
            "trace_hash": format!("{:016x}", run.trace_hash),
            "written_by": repro.version,
            "still_occurs": violation.is_some(),
            "search": search.as_ref().map(Search::json),
        });
        out::json("replay", Some(&repro.case.scenario), result);
        return Ok(exit::of(verdict));
    }
    story.iter().for_each(|line| println!("{line}"));
    let sign = if verdict == Verdict::Invalid { "," } else { ":" };
    println!("\n{}{sign} {summary}", verdict.to_string().to_uppercase());
    explanation.iter().for_each(|line| println!("  {line}"));
    let Some(why) = why else {
        let times = if args.times > 1 { format!(", {0} of {0} times", args.times) } else { String::new() };
        println!("repeated exactly{times}: trace hash {:016x}", run.trace_hash);
        return Ok(exit::of(verdict));
    };
    let stored = match source {
        Source::File { .. } => format!(", and the file's is {:016x}", repro.trace_hash),
        Source::StoredRun => String::new(),
    };
    println!(
        "\nTHE RUN DIFFERS from the one that was found: its trace hash is {:016x}{stored}.\n{why}",
        run.trace_hash
    );
    match &search {
        Some(search) => println!("{}", search.text()),
        None if violation.is_some() => println!("The violation still occurs, with the stored seed."),
        None => {}
    }
    Ok(exit::of(verdict))
}

/// Simulates the repro `--times` times, and prints the steps of `--trace`.
fn simulate(simulator: &mut dyn Simulator, repro: &Repro, args: &ReplayArgs) -> Result<SimRun, Failure> {
    let mut steps = Vec::new();
    let mut run = match args.trace {
        true => simulator.traced(&repro.case, &mut |step| steps.push(step)),
        false => simulator.simulate(&repro.case),
    };
    for _ in 1..args.times {
        let again = simulator.simulate(&repro.case);
        if again.trace_hash != run.trace_hash {
            return Err(Failure::Infrastructure("two runs of the same file differ: a fault of the simulator".into()));
        }
        simulator.recycle(std::mem::replace(&mut run, again));
    }
    if args.trace {
        show_trace(repro, &run, steps);
    }
    Ok(run)
}

/// The verdict and summary of a replay that did not show the stored violation. A search covers a sample of seeds only, so
/// a run that differs is never valid.
fn without_the_violation(repro: &Repro, judgement: &Judgement, same: bool) -> (Verdict, String) {
    let property = &repro.property;
    if !judgement.violations.is_empty() {
        let others: Vec<&str> = judgement.violations.iter().map(|v| v.property.name()).collect();
        return (Verdict::Invalid, format!("but not {property}: {} is violated", others.join(", ")));
    }
    match &judgement.unknown {
        Some(why) => (Verdict::Unknown, why.clone()),
        None if same => (Verdict::Valid, format!("{property} is not violated any more")),
        None => (Verdict::Unknown, format!("{property} is not violated, in a run that is not the one that was found")),
    }
}

fn why_it_differs(repro: &Repro, source: Source) -> String {
    let (then, now) = (&repro.version, crate::version());
    match source {
        Source::StoredRun => "The bundle has no repro file, so the stored scenario was simulated again.".into(),
        Source::File { edited: Some(true) } => "The file was edited after it was written.".into(),
        _ if *then == now => format!(
            "The file is as it was written, by this version of Duress, {now}: its code was changed without a commit."
        ),
        _ => format!(
            "The code of the cluster or of the simulator has changed: the file was written by Duress {then}, this is {now}."
        ),
    }
}

/// A finished search of nearby seeds.
struct Search {
    nearby: Nearby,
    elapsed: Duration,
    /// The repro file of the run that was found, if it could be written.
    file: Option<PathBuf>,
}

impl Search {
    fn run(simulator: &mut dyn Simulator, repro: &Repro, time: Duration, args: &ReplayArgs) -> Search {
        let began = Instant::now();
        let nearby = search_nearby(&repro.case, &repro.property, simulator, |runs| runs == 0 || began.elapsed() < time);
        let elapsed = began.elapsed();
        let file = nearby.found.as_ref().and_then(|found| {
            save(found, args).inspect_err(|failure| eprintln!("warning: the new repro is not kept: {failure}")).ok()
        });
        Search { nearby, elapsed, file }
    }

    fn json(&self) -> Value {
        json!({
            "runs": self.nearby.runs,
            "other": self.nearby.other,
            "unknown": self.nearby.unknown,
            "elapsed_s": self.elapsed.as_secs_f64(),
            "seed": self.nearby.found.as_ref().map(|found| found.case.seed().0),
            "repro": self.file.as_ref().map(|file| file.to_string_lossy()),
        })
    }

    fn text(&self) -> String {
        let Nearby { runs, other, unknown, found } = &self.nearby;
        if let Some(found) = found {
            let file = self.file.as_ref().map(|file| format!("\nNew repro: {}", file.display()));
            return format!(
                "The violation still occurs: the run above has the same schedule and seed {} (run {runs} of the search).{}",
                found.case.seed().0,
                file.unwrap_or_default()
            );
        }
        let seconds = self.elapsed.as_secs_f64();
        let mut text = format!(
            "The violation no longer occurs in {runs} runs with the same schedule and nearby seeds ({seconds:.1} s)."
        );
        for (count, outcome) in [(other, "violated another property"), (unknown, "had no verdict")] {
            if *count > 0 {
                text += &format!(" {count} of these runs {outcome}.");
            }
        }
        text + "\nThat is evidence of a fix, not proof: `--search 1m` tries more seeds, and `hunt` tries other schedules."
    }
}

/// Writes a repro file that this version repeats exactly.
fn save(found: &Recurrence, args: &ReplayArgs) -> Result<PathBuf, Failure> {
    let repro = Repro {
        version: crate::version(),
        property: found.violation.property.clone(),
        summary: found.violation.summary.clone(),
        trace_hash: found.run.trace_hash,
        case: found.case.clone(),
    };
    let directory = RunDir::create(&args.out, &format!("{}-replay", repro.case.scenario.name))?;
    let file = directory.path().join(format!("{}.repro.yaml", repro.property));
    write(&file, repro.to_yaml().as_bytes()).map(|()| file)
}

fn show_trace(repro: &Repro, run: &SimRun, mut steps: Vec<Step>) {
    let noted =
        run.events.iter().filter_map(|event| Some(Step { at: event.time, what: What::Noted(story::noted(event)?) }));
    steps.extend(noted);
    // Stable: at the same moment, what happened inside comes before what the history says of it.
    steps.sort_by_key(|step| step.at);
    for step in &steps {
        println!("{}", trace::line(step));
    }
    println!("\n{}", trace::chart(&repro.case.scenario.node_names(), &steps[..steps.len().min(MAX_CHARTED)]));
    if steps.len() > MAX_CHARTED {
        println!("… {} more steps are in the log above", steps.len() - MAX_CHARTED);
    }
}
