//! What is written of a run besides what is said: its page, and files for other programs.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use duress_checkers::models::transactions;
use duress_checkers::{FaultSpan, Report, Run, Verdict, stats};
use duress_core::history::{Event, EventKind, Host, Phase, Stage, Time};
use duress_core::plugin::{Facts, Usual, Value};
use duress_fault::Kind;
use duress_report::ci::{self, Promise, Told};
use duress_report::html::Page;
use duress_report::text::shell_path;
use duress_report::{logs, perfetto, terminal};
use duress_scenario::{Faults, Scenario};

use crate::args::ReportArgs;
use crate::judge::Judged;
use crate::rundir::RunDir;
use crate::{assemble, node_logs, options, out, outputs, program};

/// Writes the CI reports and returns the exit code of the verdict.
pub(crate) fn tell(args: &ReportArgs, told: &[Told], verdict: Verdict, json: bool) -> ExitCode {
    outputs::exit_code(verdict, publish(args, told, json))
}

/// Writes the CI reports that were asked for, and annotations under GitHub Actions. Returns whether all were written.
pub(crate) fn publish(args: &ReportArgs, told: &[Told], json: bool) -> bool {
    let mut written = outputs::publish(args, told);
    if std::env::var_os("GITHUB_ACTIONS").is_some_and(|set| set == "true") {
        for line in ci::annotations(told) {
            out::annotate(&line, json);
        }
        if let Some(summary) = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()) {
            let summary = Path::new(&summary);
            written &= outputs::succeeded(summary, outputs::write(summary, &ci::markdown(told), true));
        }
    }
    written
}

/// The counterexample and every checker's metrics, for `check --explain`.
pub(crate) fn explanation(judged: &Judged) -> String {
    let mut lines = story(judged);
    for report in judged.results.reports.iter().filter(|report| !report.figures.is_empty()) {
        lines.push(format!("{}, metrics", report.checker));
        lines.extend(report.figures.iter().map(|(name, value)| format!("  {name:<28} {value}")));
    }
    lines.join("\n") + "\n\n"
}

/// The smallest story of a run in which a promise was broken.
fn story(judged: &Judged) -> Vec<String> {
    // To have the run again means to pair all its events again.
    let run = if judged.results.verdict == Verdict::Invalid { judged.run() } else { None };
    run.map(|run| story_of(&run, &judged.results.reports)).unwrap_or_default()
}

/// A judged run for other programs. `asked` is the file that the scenario was read from, `again` the command
/// that asks for the same.
pub(crate) fn told(
    judged: &Judged,
    directory: &RunDir,
    scenario: &Scenario,
    asked: Option<&Path>,
    again: &str,
) -> Told {
    let stored = directory.scenario();
    let file = asked.unwrap_or(&stored);
    let promises = Promise::of(&judged.results);
    let worst = judged.results.reports.iter().find(|report| report.verdict == judged.results.verdict);
    let page = directory.report();
    Told {
        name: scenario.name.clone(),
        line: line_of(file),
        file: from_here(file),
        seed: scenario.seed,
        words: worst.map_or_else(String::new, |report| report.summary.clone()),
        promises,
        story: story(judged),
        replay: again.to_owned(),
        attachments: page.is_file().then(|| page.display().to_string()).into_iter().collect(),
        seconds: judged.stored.events.last().map_or(0.0, |event| event.time.seconds()),
    }
}

/// An outage is told from this length on.
const LONG: Duration = Duration::from_secs(1);

/// A path as the present directory sees it, if it is in there.
pub(crate) fn from_here(path: &Path) -> String {
    // Code hosts want it as the repository has it, wherever in it a step runs.
    let within = std::env::var_os("GITHUB_WORKSPACE").filter(|folder| !folder.is_empty());
    if let (Some(folder), Ok(whole)) = (within, std::path::absolute(path))
        && let Ok(inside) = whole.strip_prefix(folder)
    {
        return inside.display().to_string();
    }
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(path).display().to_string()
}

/// The line of a scenario that says what is under test.
pub(crate) fn line_of(file: &Path) -> usize {
    let text = options::read(file).unwrap_or_default();
    let lines = String::from_utf8_lossy(&text);
    lines.lines().position(|line| line.starts_with("target:")).map_or(1, |line| line + 1)
}

/// The HTML report in a run's directory, if there is one. A full disk leaves an empty file, which does not count.
pub(crate) fn stored_page(directory: &RunDir) -> Option<PathBuf> {
    Some(directory.report()).filter(|page| page.metadata().is_ok_and(|page| page.is_file() && page.len() > 0))
}

/// Prints the results of a run. `again` is the command that repeats it.
pub(crate) fn show(judged: &Judged, directory: &RunDir, scenario: &Scenario, again: &str, json: bool) {
    show_with(judged, directory, scenario, again, json, stored_page(directory).as_deref());
}

/// Like [`show`], with the HTML report at `page`.
pub(crate) fn show_with(
    judged: &Judged,
    directory: &RunDir,
    scenario: &Scenario,
    again: &str,
    json: bool,
    page: Option<&Path>,
) {
    let caveat = caveat(judged, directory, scenario);
    if json {
        let shown = serde_json::json!({
            "run": directory.path().to_string_lossy(),
            "results": judged.results,
            "caveat": caveat,
            "story": story(judged),
            "again": again,
            "report": page.map(Path::to_string_lossy),
            "anomalies": judged.results.reports.iter().flat_map(transactions::anomalies).collect::<Vec<_>>(),
        });
        return out::json("run", Some(scenario), shown);
    }
    print!("{}", terminal::summary(&judged.results, &judged.facts, caveat.as_deref(), out::options()));
    println!("\nthe whole story: {}", page.unwrap_or(directory.path()).display());
}

/// What has to be known beside the verdict. Why a run in which nothing went wrong proves little, and what proves more, if
/// that is so by the rules of the target's configuration; or what a target that relies on time never promised.
fn caveat(judged: &Judged, directory: &RunDir, scenario: &Scenario) -> Option<String> {
    let facts = scenario.target.facts();
    if judged.results.verdict == Verdict::Invalid && facts.synchronous {
        if scenario.faults != Faults::None {
            return Some(format!(
                "It assumes that {}. What faults beyond that do to it is their price.",
                facts.assumes
            ));
        }
        if !directory.is_simulated() && facts.caveat().is_none() {
            let assumes = &facts.assumes;
            return Some(format!(
                "It assumes that {assumes}. A busy machine can break that; the simulator (--world sim) doesn't."
            ));
        }
    }
    if let Some(price) = price_of_lies(scenario, &[]).filter(|_| judged.results.verdict == Verdict::Invalid) {
        return Some(price);
    }
    let caveat = facts.caveat().filter(|_| judged.results.verdict == Verdict::Valid);
    let name = program::name();
    let proves_little = caveat.map(|caveat| {
        format!(
            "One run proves little here: {caveat}. `{name} hunt {}` tries thousands, and `{name} model {}` every state of a tiny cluster.",
            shell_path(&directory.scenario()),
            asked_of_model(scenario)
        )
    });
    proves_little.or_else(|| price_of_waiting(judged, facts))
}

/// The target, and what was chosen about it, as the model checker is asked for them.
fn asked_of_model(scenario: &Scenario) -> String {
    let chosen = scenario.target.options().iter().filter_map(|(option, value)| match (value, option.usual) {
        (Value::Name(name), Usual::Name(usual)) if *name != usual => {
            Some(format!(" --set target.{}={name}", option.name))
        }
        _ => None,
    });
    std::iter::once(scenario.target.kind().to_owned()).chain(chosen).collect()
}

/// Who waits for everybody is no worse than its word when nobody is served meanwhile: what it assumes, and what wasn't so.
fn price_of_waiting(judged: &Judged, facts: &Facts) -> Option<String> {
    if facts.quorum.is_some() || facts.assumes.is_empty() {
        return None;
    }
    let run = judged.run()?;
    let (from, length) = stats::outage(&run);
    let until = Time(from.0 + length.as_nanos() as u64);
    let holds =
        |fault: &&FaultSpan| fault.start.is_some_and(|start| start < until) && fault.end.is_none_or(|end| end > from);
    let fault = run.faults.iter().find(holds).filter(|_| length >= LONG)?;
    Some(format!(
        "Nobody was served for {:.1} s from {from}, with a fault in force: {}. It assumes that {}.",
        length.as_secs_f64(),
        fault.what,
        facts.assumes
    ))
}

/// What faults beyond the target's assumptions do to it, if nodes or disks lie to it.
pub(crate) fn price_of_lies(scenario: &Scenario, also: &[Kind]) -> Option<String> {
    let mut kinds = also.to_vec();
    match &scenario.faults {
        Faults::None => {}
        Faults::Planned(plan) => kinds.extend(&plan.kinds),
        Faults::Scripted(faults) => kinds.extend(faults.iter().map(|timed| timed.fault.kind())),
    }
    if kinds.contains(&Kind::Byzantine) {
        let stands = match scenario.target.facts().liars {
            0 => "It assumes that no node lies".to_owned(),
            liars => format!("It is made for {liars} of its nodes, at most, that may lie"),
        };
        return Some(format!("{stands}. What lies beyond that do to it is their price."));
    }
    let disks = kinds.iter().find(|kind| matches!(kind, Kind::BitFlip | Kind::SyncLies))?;
    Some(format!("It assumes that what was synced stays as it is. What {} does to it is its price.", disks.name()))
}

/// Writes the HTML report into the run's directory. A failure is printed and does not change the verdict.
pub(crate) fn page(judged: &Judged, directory: &RunDir, scenario: &Scenario, again: String, diagram: String) {
    store_page(&render_page(judged, directory, scenario, again, diagram), directory);
}

/// The HTML report of a run.
pub(crate) fn render_page(
    judged: &Judged,
    directory: &RunDir,
    scenario: &Scenario,
    again: String,
    diagram: String,
) -> String {
    let Some(run) = judged.run() else { return String::new() };
    let reports = &judged.results.reports;
    let facts = scenario.target.facts();
    let stored = shell_path(&directory.scenario());
    let mut commands = vec![("asks for the same", again)];
    let name = program::name();
    if judged.results.verdict == Verdict::Invalid && assemble::can_be_simulated(scenario).is_ok() {
        commands.push(("looks for it in the simulator, and makes it small", format!("{name} hunt {stored}")));
    }
    commands.push(("judges it again", format!("{name} check {}", shell_path(directory.path()))));
    let (from, to) = window(&run, reports);
    let began = run.header.as_ref().map_or(0, |header| header.started_unix_ms);
    let tails = node_logs::tails(directory);
    let texts = tails.iter().map(|(node, log)| (node.as_str(), log.as_str()));
    let page = Page {
        name: &scenario.name,
        verdict: headline(judged),
        subject: options::describe(scenario),
        promised: [&facts.promises, &facts.assumes]
            .iter()
            .filter(|words| !words.is_empty())
            .map(|words| words.to_string())
            .collect(),
        story: story_of(&run, reports),
        commands,
        facts: judged.facts.clone(),
        results: Some(&judged.results),
        run: Some(&run),
        diagram,
        logs: if began > 0 { logs::merged(texts, began, from, to) } else { Vec::new() },
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    page.html()
}

/// Writes a page into a run's directory.
pub(crate) fn keep(page: &Page<'_>, directory: &RunDir) {
    store_page(&page.html(), directory);
}

fn store_page(html: &str, directory: &RunDir) {
    if let Err(error) = std::fs::write(directory.report(), html) {
        eprintln!("{}: there is no report: {}: {error}", program::name(), directory.report().display());
    }
}

/// Writes every operation and fault of a run as a Perfetto trace, if `file` is given. Returns `false` if that fails.
pub(crate) fn trace(judged: &Judged, file: Option<&Path>) -> bool {
    let Some((file, run)) = file.and_then(|file| Some((file, judged.run()?))) else { return true };
    let written = File::create(file).map(BufWriter::new).and_then(|mut to| {
        perfetto::write(&run, &mut to)?;
        to.flush()
    });
    outputs::succeeded(file, written)
}

/// The verdict, and the first that was found wrong.
fn headline(judged: &Judged) -> String {
    let results = &judged.results;
    let first = results.reports.iter().find(|report| report.verdict == results.verdict);
    match results.verdict {
        Verdict::Valid => "Valid: no promise was broken, and every fault was proven to have happened.".into(),
        Verdict::Invalid => format!("Invalid: {}", first.map_or("", |report| &report.summary)),
        Verdict::Unknown => format!(
            "Unknown ({}): {}",
            ci::word(results.class),
            first.map_or("nothing was judged", |report| &report.summary)
        ),
    }
}

/// What shows that something is wrong: the first report that names operations.
fn shown(reports: &[Report]) -> Option<&Report> {
    let invalid = || reports.iter().filter(|report| report.verdict == Verdict::Invalid);
    invalid().find(|report| !report.core.is_empty()).or_else(|| invalid().next())
}

/// From when to when it went wrong: that of the operations that show it, or all.
pub(crate) fn window(run: &Run<'_>, reports: &[Report]) -> (Time, Time) {
    let core = shown(reports).map_or(&[][..], |report| &report.core);
    let operations: Vec<_> = core.iter().filter_map(|at| run.operations.get(*at)).collect();
    let from = operations.iter().map(|operation| operation.began()).min();
    let to = operations.iter().map(|operation| operation.ended().unwrap_or(run.end)).max();
    // What led to it began a little earlier.
    from.zip(to)
        .map_or((Time(0), run.end), |(from, to)| (Time(from.0.saturating_sub(300_000_000)), Time(to.0 + 50_000_000)))
}

/// So many points are told of what a judge says in words only.
const TOLD: usize = 12;

/// The smallest story: the operations that show what is wrong, the faults in force then, and who led.
pub(crate) fn story_of(run: &Run<'_>, reports: &[Report]) -> Vec<String> {
    let Some(report) = shown(reports) else { return Vec::new() };
    let spans: Vec<_> = report.core.iter().filter_map(|at| run.spans.get(*at)).collect();
    let (Some(first), Some(last)) = (
        spans.iter().map(|span| span.invoked).min(),
        spans.iter().map(|span| span.completed.unwrap_or(span.invoked)).max(),
    ) else {
        return report.explanation.iter().take(TOLD).map(|line| line.trim().to_owned()).collect();
    };
    let mut places: Vec<usize> = spans.iter().flat_map(|span| [Some(span.invoked), span.completed]).flatten().collect();
    // What was asked before the work began is not told.
    places.extend(run.phases.iter().filter(|(phase, ..)| *phase == Phase::Main).map(|(.., at)| *at));
    places.extend(faults(&run.events[..=last], first));
    places.extend(leaders(&run.events[..=last], first));
    places.sort_unstable();
    places.dedup();
    let events: Vec<Event> = places.into_iter().map(|at| run.events[at].clone()).collect();
    duress_hunt::story::story(&events, &[])
}

/// Where faults begin and end that were in force at `first` or later.
fn faults(events: &[Event], first: usize) -> Vec<usize> {
    let mut open = std::collections::BTreeMap::new();
    let mut places = Vec::new();
    for (at, event) in events.iter().enumerate() {
        let EventKind::Fault(fault) = &event.kind else { continue };
        if fault.stage == Stage::Start {
            open.insert(fault.fault, at);
        } else if at >= first {
            places.extend(open.remove(&fault.fault).into_iter().chain([at]));
        } else {
            open.remove(&fault.fault);
        }
    }
    places.extend(open.into_values());
    places
}

/// Where nodes begin or cease to lead: all from `first` on, and for each the last before.
fn leaders(events: &[Event], first: usize) -> Vec<usize> {
    let mut known: std::collections::BTreeMap<&Host, (bool, Option<u64>, usize)> = Default::default();
    let mut places = Vec::new();
    for (at, event) in events.iter().enumerate() {
        let EventKind::Observation(report) = &event.kind else { continue };
        let before = known.get(&report.node);
        let changed =
            before.is_none_or(|(leads, term, _)| *leads != report.leads || (report.leads && *term != report.term));
        if report.role.is_none() || !changed {
            continue;
        }
        if at >= first && (report.leads || before.is_some_and(|(leads, ..)| *leads)) {
            places.push(at);
        }
        if at < first || report.leads || before.is_some() {
            known.insert(&report.node, (report.leads, report.term, at));
        }
    }
    places.extend(known.values().filter(|(leads, _, at)| *leads && *at < first).map(|(.., at)| *at));
    places
}
