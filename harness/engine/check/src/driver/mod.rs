//! Checks a history against models that the user named or that were guessed from its operations.

#[cfg(test)]
mod reading_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_catalog::detect::{ModelInference, ambiguity};
use duress_checker_api::{Budget, Checker, Class, Initial, Limit, Report, Results, Run, RunView, Settings, Verdict};
use duress_core::history::packed::CompactHistory;
use duress_core::history::{Format, Imported};
use duress_linearizability::registers::{self, PackedOutcome};

use crate::combine::combine;
use crate::nil_reads::read_for_models;
use crate::timer::Timer;
use crate::{CheckedHistory, Error, Input, Model, ModelCheck, Options, ReadHistory, applicable, doubt};

/// The least time for explaining a violation that was found at the end of the budget.
const MIN_EXPLAIN_TIME: Duration = Duration::from_millis(200);

/// The budget for a history that has no scenario.
const DEFAULT_BUDGET: Budget = Budget { time: Duration::from_secs(60), memory_bytes: 1 << 30 };

/// Reads a history and checks it against the models in `options`, or against inferred ones.
///
/// Reading and checking share the time budget. When it ends, the verdict is unknown. Work that cannot be interrupted,
/// such as a blocked read, is then left to finish on a background thread.
///
/// # Errors
/// If the input is unreadable or malformed, no model fits it, or an option would have no effect.
pub fn check(input: impl Into<Input>, options: &Options) -> Result<Results, Error> {
    check_detailed(input.into(), options).map(|checked| checked.results)
}

/// Like [`check`], but also returns the history and the timings, which reports need.
///
/// # Errors
/// As for [`check`].
pub fn check_detailed(input: Input, options: &Options) -> Result<CheckedHistory, Error> {
    let settings = &options.settings(DEFAULT_BUDGET);
    applicable::require_obeyed(&options.models.iter().map(Model::checker).collect::<Vec<_>>(), settings)?;
    let timer = Timer::start(settings.budget.time);
    let name = input.name();
    let plan = doubt::reporting(&options.reading);
    let models = options.models.clone();
    let Some(read) = timer.run(move || read_for_models(&input, plan, &models))? else {
        let read = ReadHistory {
            name,
            history: None,
            bytes: None,
            elapsed: timer.elapsed(),
            unused_columns: Vec::new(),
            doubts: Vec::new(),
        };
        let report = untimed(out_of_time("history", "while reading the history"));
        return Ok(CheckedHistory::new(read, vec![report], settings.budget));
    };
    let ((read, again), plan) = read?;
    let check = |history: &Arc<CompactHistory>| check_history(history, &options.models, settings, timer);
    let mut checked = check(&read.history)?;
    doubt::withhold_doubted(&mut checked, &read.doubts, again.as_ref(), &plan, timer, &check)?;
    // A history in memory has the conventions that its caller chose.
    if plan.nil_read.is_none() && !matches!(again, Some(Input::History(_))) {
        doubt::withhold_discarded(&mut checked, &read.history, &check)?;
    }
    doubt::withhold_violations(&mut checked, &read, again, &plan, timer, &check)?;
    let unfinished = match RunView::imported(&read.history) {
        Some(run) => duress_checker_api::unfinished(&run),
        None => unfinished(read.history.sample()),
    };
    checked.extend(unfinished.map(untimed));
    let ReadHistory { name, history, bytes, elapsed, unused_columns, doubts } = read;
    let read = ReadHistory { name, history: Some(history), bytes, elapsed, unused_columns, doubts };
    Ok(CheckedHistory::new(read, checked, settings.budget))
}

/// Reads a history that is to be minimized.
///
/// # Errors
/// As for [`Input::read`], and if the history has a violation that another plausible reading removes.
pub fn read_unambiguous(input: &Input, options: &Options) -> Result<ReadHistory, Error> {
    let settings = &options.settings(DEFAULT_BUDGET);
    let ((read, again), plan) = read_for_models(input, doubt::reporting(&options.reading), &options.models)?;
    if !read.doubts.is_empty()
        || !duress_formats::other_readings(read.history.sample(), &read.unused_columns, &plan, false).is_empty()
    {
        let timer = Timer::start(settings.budget.time);
        let check = |history: &Arc<CompactHistory>| check_history(history, &options.models, settings, timer);
        let mut checked = check(&read.history)?;
        if let Some(doubt) = doubt::withhold_doubted(&mut checked, &read.doubts, again.as_ref(), &plan, timer, &check)?
        {
            return Err(Error::Usage(format!("{}: {}", read.name, doubt.message)));
        }
        checked.retain(|(report, _)| report.verdict == Verdict::Invalid);
        doubt::withhold_violations(&mut checked, &read, again, &plan, timer, &check)?;
        if let Some((report, _)) = checked.iter().find(|(report, _)| report.verdict != Verdict::Invalid) {
            return Err(Error::Usage(format!("{}: {}", read.name, report.summary)));
        }
    }
    Ok(read.expanded())
}

/// Checks a history against `models`, or against inferred ones if there are none.
fn check_history(
    history: &Arc<CompactHistory>,
    models: &[Model],
    settings: &Settings,
    timer: Timer,
) -> Result<Vec<(Report, ModelCheck)>, Error> {
    match models {
        [] => check_inferred(history, settings, timer).map(|checked| vec![checked]),
        chosen => check_models(chosen, None, history, settings, timer),
    }
}

/// Pairs a report that no model produced with an empty [`ModelCheck`].
fn untimed(report: Report) -> (Report, ModelCheck) {
    let model_check = ModelCheck { model: report.checker.to_string(), guess: None, elapsed: Duration::ZERO };
    (report, model_check)
}

fn out_of_time(checker: &str, during: &str) -> Report {
    let summary = format!("The check ran out of time {during}; raise --time-limit.");
    let mut report = Report::unknown(checker, Class::Inconclusive, summary);
    report.give_up(Limit::Time);
    report
}

/// An unknown report if this is the history of a Duress run that was cut short or whose target did not recover. An
/// excerpt is not expected to contain the end of its run.
pub(crate) fn unfinished(history: &Imported) -> Option<Report> {
    match history.format {
        _ if history.account.excerpt => None,
        Format::JsonLines => duress_checker_api::unfinished(&Run::imported(history)),
        _ => history.truncated.then(|| {
            Report::unknown("complete", Class::Inconclusive, "The history was converted from an interrupted run.")
        }),
    }
}

/// Checks a history against every model that fits it, and merges their reports into one.
fn check_inferred(
    history: &Arc<CompactHistory>,
    settings: &Settings,
    timer: Timer,
) -> Result<(Report, ModelCheck), Error> {
    let shared = history.clone();
    let inspect = move || {
        let sample = shared.sample();
        (
            ModelInference::infer(sample),
            ambiguity::has_refused_adds(sample)
                .then(|| ambiguity::refused_adds(shared.expanded()))
                .flatten()
                .map(CompactHistory::from),
            ambiguity::drains_out_of_order(sample),
        )
    };
    let Some((guess, with_refused_adds, drains_out_of_order)) = timer.run(inspect)? else {
        return Ok(untimed(out_of_time("history", "while inferring the model")));
    };
    let guess = match guess {
        Ok(guess) => guess.with_settings(settings),
        Err(message) => return check_known_prefix(history, settings, timer).ok_or(Error::Usage(message.to_string())),
    };
    applicable::require_obeyed(&guess.models, settings)?;
    let models: Vec<Model> = guess.models.iter().copied().map(Model::built_in).collect();
    let check = |history: &Arc<CompactHistory>| {
        check_models(&models, Some(&guess.reason), history, settings, timer).map(|checked| combine(&guess, checked))
    };
    let (mut report, model_check) = check(history)?;
    if let Some(other) = with_refused_adds {
        let (other, _) = check(&Arc::new(other))?;
        report = match other.gave_up() {
            true => other,
            false => ambiguity::unknown_if_ambiguous(report, "an add that returned false had no effect", other.verdict),
        };
    }
    if report.checker == "queue" && drains_out_of_order {
        let assumption = "a drain lists elements in dequeue order";
        report = ambiguity::unknown_if_ambiguous(report, assumption, Verdict::Invalid);
    }
    Ok((report, model_check))
}

/// The violation in a history of registers that precedes its first unknown function, if there is one.
fn check_known_prefix(
    history: &Arc<CompactHistory>,
    settings: &Settings,
    timer: Timer,
) -> Option<(Report, ModelCheck)> {
    let mut known = history.sample().operations.iter().map(|operation| operation.op.name());
    let first_update = known.find(|function| !matches!(*function, "read" | "get"))?;
    let model = Model::named("register").ok().filter(|_| matches!(first_update, "write" | "put"))?;
    applicable::require_obeyed(&[model.checker()], settings).ok()?;
    let reason = Some("the history begins with reads and writes");
    check_models(&[model], reason, history, settings, timer)
        .ok()?
        .pop()
        .filter(|(one, _)| one.verdict == Verdict::Invalid)
}

/// Checks a history against each model in turn. Each gets what is left of the time budget.
fn check_models(
    models: &[Model],
    guess: Option<&str>,
    history: &Arc<CompactHistory>,
    settings: &Settings,
    timer: Timer,
) -> Result<Vec<(Report, ModelCheck)>, Error> {
    if let Some(model) = models.iter().find(|model| !model.checker().supports(&settings.initial))
        && matches!(settings.initial, Initial::Given(_))
    {
        return Err(Error::Usage(format!("{} has a fixed initial state and does not accept --initial", model.name())));
    }
    let check = |model: &Model| {
        let start = Instant::now();
        let owned = model.clone();
        let history = history.clone();
        let settings = settings.clone();
        let report = timer.run(move || {
            let packed = owned.built_in_name().and_then(|name| check_packed(name, &history, &settings, timer));
            packed.unwrap_or_else(|| check_expanded(owned.checker(), &history, &settings, timer))
        })?;
        let report = report.unwrap_or_else(|| out_of_time(model.name(), &format!("in the {} checker", model.name())));
        Ok((
            report,
            ModelCheck { model: model.name().to_string(), guess: guess.map(String::from), elapsed: start.elapsed() },
        ))
    };
    models.iter().map(check).collect()
}

fn with_time(settings: &Settings, time: Duration) -> Settings {
    Settings { budget: Budget { time, ..settings.budget }, ..settings.clone() }
}

/// The report of a model that works on packed histories. `None` if the history has to be expanded.
fn check_packed(model: &str, history: &CompactHistory, settings: &Settings, timer: Timer) -> Option<Report> {
    let remaining = || with_time(settings, timer.remaining());
    if let Some(view) = history.transactions() {
        return duress_isolation::checker::examine_packed(model, view, &remaining());
    }
    let Some(view) = history.registers() else {
        return duress_catalog::models::examine_packed(model, history, &remaining());
    };
    Some(match registers::examine_packed(model, &view, &remaining())? {
        PackedOutcome::Examined(report) => *report,
        PackedOutcome::Invalid(keys) => {
            let part = history.select(history.table()?.on_keys(&keys));
            let settings = with_time(settings, timer.remaining().max(MIN_EXPLAIN_TIME));
            registers::examine_invalid(model, &part, &view, keys.len(), &settings)
        }
        _ => return None,
    })
}

/// A model that needs to know the initial state can only raise doubts about a history whose initial state is unknown.
fn check_expanded(model: &dyn Checker, history: &CompactHistory, settings: &Settings, timer: Timer) -> Report {
    let examine =
        |run: &RunView<'_>| duress_checker_api::run_checker(model, run, &with_time(settings, timer.remaining()));
    let report = RunView::imported(history).map(|run| examine(&run)).unwrap_or_else(|| {
        let history = history.expanded();
        let account = &history.account;
        examine(&(&Run { excerpt: account.excerpt, before: account.before.clone(), ..Run::imported(history) }).into())
    });
    if settings.initial != Initial::Any || model.supports(&Initial::Any) || report.verdict != Verdict::Invalid {
        return report;
    }
    let summary = format!(
        "{} needs a known initial state (--initial) to confirm this violation: {}",
        model.name(),
        report.summary
    );
    Report::unknown(model.name(), Class::Inconclusive, summary).with_explanation(report.explanation)
}
