//! Checks a history against models that the user named or that were guessed from its operations.

#[cfg(test)]
mod tests;
mod timer;

use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_checkers::models::registers::{self, Long};
use duress_checkers::models::{containers, transactions};
use duress_checkers::wgl::Limit;
use duress_checkers::{Budget, Class, Initial, Judge, Report, Results, Run, Settings, Verdict};
use duress_formats::compact::Compact;
use duress_formats::{self as formats, Format, Imported};
use duress_report::checked::{Checked, Judgement};

use self::timer::Timer;
use super::guess::Guess;
use super::input::{Input, ReadHistory, Reading};
use super::{applicable, reading};
use crate::exit::Failure;

/// The least time for explaining a violation that was found at the end of the budget.
const MIN_EXPLAIN_TIME: Duration = Duration::from_millis(200);

/// A history and the results of checking it.
pub(super) struct CheckedHistory {
    pub(super) results: Results,
    /// The history is `None` if the budget ended first. It is never dropped: freeing millions of operations would only
    /// delay the end of the process.
    read: ManuallyDrop<ReadHistory<Option<Arc<Compact>>>>,
    /// The operations that reports cite, if the history is packed.
    cited: Imported,
    /// The index in `cited` of each of them.
    places: BTreeMap<usize, usize>,
    /// The model behind each report.
    judgements: Vec<Judgement>,
    budget: Budget,
}

impl CheckedHistory {
    fn new(read: ReadHistory<Option<Arc<Compact>>>, checked: Vec<(Report, Judgement)>, budget: Budget) -> Self {
        let (reports, judgements): (Vec<Report>, _) = checked.into_iter().unzip();
        let (mut cited, mut places) = (no_history(), BTreeMap::new());
        if let Some(history) = read.history.as_ref().filter(|history| history.is_packed()) {
            let orders = reports.iter().flat_map(|report| &report.orders);
            let in_orders = orders.flat_map(|end| end.order.iter().chain([&end.impossible]));
            let mut numbers: Vec<usize> =
                reports.iter().flat_map(|report| &report.core).chain(in_orders).copied().collect();
            numbers.sort_unstable();
            numbers.dedup();
            places.extend(numbers.iter().copied().zip(0..));
            cited = history.select(numbers).history;
        }
        CheckedHistory {
            results: Results::of(reports),
            read: ManuallyDrop::new(read),
            cited,
            places,
            judgements,
            budget,
        }
    }

    /// The view that the reporters take.
    pub(super) fn view(&self) -> Checked<'_> {
        let whole = self.read.history.as_deref();
        Checked {
            name: &self.read.name,
            bytes: self.read.bytes,
            whole,
            history: whole.filter(|whole| !whole.is_packed()).map_or(&self.cited, Compact::expanded),
            places: &self.places,
            read: self.read.took,
            judgements: &self.judgements,
            budget: self.budget,
            results: &self.results,
        }
    }
}

fn no_history() -> Imported {
    Imported {
        format: Format::Edn,
        conventions: formats::Conventions::OWN,
        operations: Vec::new(),
        nemesis: Vec::new(),
        entries: 0,
        independent: false,
        events: Vec::new(),
        truncated: false,
        account: formats::Account::default(),
    }
}

/// Reads `inputs` as one history and checks it against `chosen`, or against guessed models if that is empty. Reading
/// and checking share the time budget.
pub(super) fn check(
    inputs: &[Input],
    reading: &Reading,
    chosen: &[&'static dyn Judge],
    settings: &Settings,
) -> Result<CheckedHistory, Failure> {
    applicable::require_obeyed(chosen, settings)?;
    let timer = Timer::start(settings.budget.time);
    let (owned, reading) = (inputs.to_vec(), reading.clone());
    let Some(read) = timer.run(move || Input::read_all(&owned, &reading))? else {
        let name = inputs.iter().map(Input::name).collect::<Vec<_>>().join(", ");
        let read = ReadHistory { name, history: None, bytes: None, took: timer.elapsed() };
        let report = untimed(out_of_time("history", "while reading the history"));
        return Ok(CheckedHistory::new(read, vec![report], settings.budget));
    };
    let ReadHistory { name, history, bytes, took } = read?;
    let history = Arc::new(history);
    let mut checked = match chosen {
        [] => vec![check_by_guess(&history, settings, timer)?],
        _ => check_by(chosen, None, &history, settings, timer)?,
    };
    checked.extend(unfinished(history.sample()).map(untimed));
    Ok(CheckedHistory::new(ReadHistory { name, history: Some(history), bytes, took }, checked, settings.budget))
}

/// Pairs a report that no model made with an empty judgement.
fn untimed(report: Report) -> (Report, Judgement) {
    let judgement = Judgement { model: report.checker.to_string(), guess: None, took: Duration::ZERO };
    (report, judgement)
}

fn out_of_time(checker: &str, during: &str) -> Report {
    let summary = format!("The check ran out of time {during}; raise --budget-time.");
    let mut report = Report::unknown(checker, Class::Inconclusive, summary);
    report.give_up(Limit::Time);
    report
}

/// An unknown report if this is the history of a Duress run that was cut short or whose target did not recover. An
/// excerpt is not expected to contain the end of its run.
pub(super) fn unfinished(history: &Imported) -> Option<Report> {
    match history.format {
        _ if history.account.excerpt => None,
        Format::JsonLines => duress_checkers::unfinished(&Run::imported(history)),
        _ => history.truncated.then(|| {
            Report::unknown("complete", Class::Inconclusive, "The history was converted from a run that was cut short.")
        }),
    }
}

/// Checks a history against every model that fits it, and merges their reports into one.
fn check_by_guess(history: &Arc<Compact>, settings: &Settings, timer: Timer) -> Result<(Report, Judgement), Failure> {
    let shared = history.clone();
    let inspect = move || {
        let sample = shared.sample();
        (Guess::of(sample), reading::refused_adds(sample).map(Compact::from), reading::drains_out_of_order(sample))
    };
    let Some((guess, with_refused_adds, drains_out_of_order)) = timer.run(inspect)? else {
        return Ok(untimed(out_of_time("history", "while inferring the model")));
    };
    let guess = guess.map_err(Failure::Usage)?.given(settings);
    applicable::require_obeyed(&guess.models, settings)?;
    let check = |history: &Arc<Compact>| {
        let (reports, judgements) =
            check_by(&guess.models, Some(&guess.why), history, settings, timer)?.into_iter().unzip();
        Ok::<_, Failure>(guess.settle(reports, judgements))
    };
    let (mut report, judgement) = check(history)?;
    if let Some(other) = with_refused_adds {
        let (other, _) = check(&Arc::new(other))?;
        report = match other.gave_up() {
            true => other,
            false => reading::unless(report, "an element was not added where an add answered false", other.verdict),
        };
    }
    if report.checker == "queue" && drains_out_of_order {
        let what = "a drain lists elements in the order in which they came out";
        report = reading::unless(report, what, Verdict::Invalid);
    }
    Ok((report, judgement))
}

/// Checks a history against each model in turn. Each gets what is left of the time budget.
fn check_by(
    models: &[&'static dyn Judge],
    guess: Option<&str>,
    history: &Arc<Compact>,
    settings: &Settings,
    timer: Timer,
) -> Result<Vec<(Report, Judgement)>, Failure> {
    if let Some(model) = models.iter().find(|model| !model.heeds(&settings.initial))
        && matches!(settings.initial, Initial::Given(_))
    {
        return Err(Failure::Usage(format!("{} always begins as it does; it takes no --initial", model.name())));
    }
    let check = |&model: &&'static dyn Judge| {
        let (start, history, settings) = (Instant::now(), history.clone(), settings.clone());
        let report = timer.run(move || {
            check_packed(model.name(), &history, &settings, timer)
                .unwrap_or_else(|| check_expanded(model, &history, &settings, timer))
        })?;
        let report = report.unwrap_or_else(|| out_of_time(model.name(), &format!("in the {} checker", model.name())));
        Ok((
            report,
            Judgement { model: model.name().to_string(), guess: guess.map(String::from), took: start.elapsed() },
        ))
    };
    models.iter().map(check).collect()
}

fn with_time(settings: &Settings, time: Duration) -> Settings {
    Settings { budget: Budget { time, ..settings.budget }, ..settings.clone() }
}

/// The report of a model that works on packed histories. `None` if the history has to be expanded.
fn check_packed(model: &str, history: &Compact, settings: &Settings, timer: Timer) -> Option<Report> {
    let remaining = || with_time(settings, timer.remaining());
    if let Some(plain) = history.transactions() {
        return transactions::plain(model, plain, &remaining()).map(|(report, _)| report);
    }
    let Some(plain) = history.registers() else { return containers::check_packed(model, history, &remaining()) };
    Some(match registers::plain(model, &plain, &remaining())? {
        Long::Told(report) => *report,
        Long::Invalid(keys) => {
            let part = history.select(history.table()?.on_keys(&keys));
            let settings = with_time(settings, timer.remaining().max(MIN_EXPLAIN_TIME));
            registers::told(model, &part, &plain, keys.len(), &settings)
        }
    })
}

/// A model that needs to know the initial state can only raise doubts about a history whose initial state is unknown.
fn check_expanded(model: &dyn Judge, history: &Compact, settings: &Settings, timer: Timer) -> Report {
    let history = history.expanded();
    let account = &history.account;
    let run = Run { excerpt: account.excerpt, before: account.before.clone(), ..Run::imported(history) };
    let report = duress_checkers::judge(model, &run, &with_time(settings, timer.remaining()));
    if settings.initial != Initial::Any || model.heeds(&Initial::Any) || report.verdict != Verdict::Invalid {
        return report;
    }
    let summary =
        format!("It may be due to what was before, which {} can't do without: {}", model.name(), report.summary);
    Report { explanation: report.explanation, ..Report::unknown(model.name(), Class::Inconclusive, summary) }
}
