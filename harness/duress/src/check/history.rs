//! Checks a history against models that the user named or that were guessed from its operations.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use duress_checkers::models::registers::{self, Long};
use duress_checkers::models::transactions;
use duress_checkers::{Budget, Class, Initial, Judge, Report, Results, Run, Settings, Verdict};
use duress_history::formats::plain::{Part, Plain};
use duress_history::formats::{Format, Imported};
use duress_report::checked::{Checked, Counts, Judgement};

use super::guess::Guess;
use super::input::{Input, Kept, ReadHistory, Reading};
use super::{applicable, reading};
use crate::exit::Failure;

/// A history and the results of checking it.
pub(super) struct CheckedHistory {
    pub(super) results: Results,
    read: ReadHistory,
    counts: Counts,
    /// Where each operation that a report mentions is in `read`, unless that is at its own number.
    places: BTreeMap<usize, usize>,
    /// The model behind each report.
    judgements: Vec<Judgement>,
    budget: Budget,
    /// Set if `read` holds only some operations, with the text of an input that cannot be opened twice.
    abridged: Option<Kept>,
}

impl CheckedHistory {
    /// The view that the reporters take.
    pub(super) fn view(&self) -> Checked<'_> {
        Checked {
            name: &self.read.name,
            bytes: self.read.bytes,
            history: &self.read.history,
            places: &self.places,
            counts: self.counts,
            read: self.read.took,
            judgements: &self.judgements,
            budget: self.budget,
            results: &self.results,
        }
    }

    /// Loads the operations that the fast path left out, for a report that draws them all. Nothing is checked again.
    pub(super) fn load_all_operations(&mut self, inputs: &[Input], reading: &Reading) -> Result<(), Failure> {
        if let Some(kept) = self.abridged.take() {
            self.read.history = Input::read_all(inputs, reading, kept)?.history;
            self.places.clear();
        }
        Ok(())
    }
}

/// Reports, and the model behind each.
type Reports = (Vec<Report>, Vec<Judgement>);

/// Reads `inputs` as one history and checks it against `chosen`, or against guessed models if that is empty.
pub(super) fn check(
    inputs: &[Input],
    reading: &Reading,
    chosen: &[&dyn Judge],
    settings: &Settings,
) -> Result<CheckedHistory, Failure> {
    applicable::require_obeyed(chosen, settings)?;
    let budget = settings.budget;
    let mut kept = None;
    if let [input] = inputs {
        let (long, text) = input.read_plain(reading)?;
        if let Some((mut read, plain)) = long
            && let Some(((reports, judgements), places)) =
                check_plain(chosen, &mut read, &plain, settings, &|keys| input.read_part(reading, &plain, keys))
        {
            let Plain { operations: [operations, ok, failed], processes, keys, others, .. } = plain;
            let indeterminate = operations - ok - failed;
            let counts = Counts { operations, ok, failed, indeterminate, processes, keys, others };
            let (results, abridged) = (Results::of(reports), Some(text));
            return Ok(CheckedHistory { results, read, counts, places, judgements, budget, abridged });
        }
        kept = text;
    }
    let read = Input::read_all(inputs, reading, kept)?;
    let history = &read.history;
    let (mut reports, mut judgements) =
        if chosen.is_empty() { check_by_guess(history, settings)? } else { check_by(chosen, None, history, settings)? };
    if let Some(report) = unfinished(history) {
        judgements.push(Judgement { model: report.checker.to_string(), guess: None, took: Duration::ZERO });
        reports.push(report);
    }
    let (results, counts) = (Results::of(reports), Counts::of(history));
    Ok(CheckedHistory { results, read, counts, places: BTreeMap::new(), judgements, budget, abridged: None })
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
fn check_by_guess(history: &Imported, settings: &Settings) -> Result<Reports, Failure> {
    let guess = Guess::of(history).map_err(Failure::Usage)?.given(settings);
    applicable::require_obeyed(&guess.models, settings)?;
    let check = |history| {
        let (reports, judgements) = check_by(&guess.models, Some(&guess.why), history, settings)?;
        Ok::<_, Failure>(guess.settle(reports, judgements))
    };
    let (mut report, judgement) = check(history)?;
    if let Some(other) = reading::refused_adds(history) {
        let verdict = check(&other)?.0.verdict;
        report = reading::unless(report, "an element was not added where an add answered false", verdict);
    }
    if report.checker == "queue" && reading::drains_out_of_order(history) {
        let what = "a drain lists elements in the order in which they came out";
        report = reading::unless(report, what, Verdict::Invalid);
    }
    Ok((vec![report], vec![judgement]))
}

/// The fast path for a long history in compact form. `None` if the history must be read in full. The operations that
/// reports mention are appended to `read`, and the returned map says where each operation number went.
fn check_plain(
    chosen: &[&dyn Judge],
    read: &mut ReadHistory,
    plain: &Plain,
    settings: &Settings,
    again: &dyn Fn(&[u32]) -> Option<Part>,
) -> Option<(Reports, BTreeMap<usize, usize>)> {
    let guess = if chosen.is_empty() { Some(Guess::of(&read.history).ok()?.given(settings)) } else { None };
    let models = guess.as_ref().map_or(chosen, |guess| &guess.models);
    // The general path reports the error.
    applicable::require_obeyed(models, settings).ok()?;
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
    // If one model has no fast path, all take the general one.
    let all: Vec<_> = models.iter().map(judge).collect::<Option<_>>()?;
    (!all.is_empty()).then(|| (all.into_iter().unzip(), places))
}

/// Checks a history against each model; the models share the time budget. A model that needs to know the initial state
/// can only raise doubts about a history whose initial state is unknown.
fn check_by(
    models: &[&dyn Judge],
    guess: Option<&str>,
    history: &Imported,
    settings: &Settings,
) -> Result<Reports, Failure> {
    if let Some(model) = models.iter().find(|model| !model.heeds(&settings.initial))
        && matches!(settings.initial, Initial::Given(_))
    {
        return Err(Failure::Usage(format!("{} always begins as it does; it takes no --initial", model.name())));
    }
    let begun = Instant::now();
    let account = &history.account;
    let run = Run { excerpt: account.excerpt, before: account.before.clone(), ..Run::imported(history) };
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
    Ok(models.iter().map(judge).unzip())
}
