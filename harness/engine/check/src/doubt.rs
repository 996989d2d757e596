//! Withholds verdicts that depend on how the history was read.
//!
//! The reader lists the other plausible readings, such as an unused column as the key. An invalid history is read and
//! checked again in each of these ways, so the test works for every model and costs valid histories nothing. A
//! column that raises a [`Doubt`] is tested in the same way, but whatever the verdict.

use std::sync::Arc;

use duress_checker_api::{Class, Report, Verdict};
use duress_core::history::NilRead;
use duress_core::history::packed::CompactHistory;
use duress_formats::{Doubt, OtherReading, other_readings};

use crate::timer::Timer;
use crate::{Error, Input, ModelCheck, ReadHistory, ReadOptions};

type Checked = Vec<(Report, ModelCheck)>;

/// The same options, for a caller of [`withhold_doubted`].
pub(crate) fn reporting(reading: &ReadOptions) -> ReadOptions {
    ReadOptions { reports_doubts: true, ..reading.clone() }
}

/// Makes each verdict unknown that is not the same with and without a doubted column. Returns the first doubt that had
/// this effect.
pub(crate) fn withhold_doubted<'d>(
    checked: &mut Checked,
    doubts: &'d [Doubt],
    again: Option<&Input>,
    reading: &ReadOptions,
    timer: Timer,
    check: &dyn Fn(&Arc<CompactHistory>) -> Result<Checked, Error>,
) -> Result<Option<&'d Doubt>, Error> {
    let mut first = None;
    for doubt in doubts {
        let attempt = again.cloned().zip(doubt.confirmed(reading));
        let read = timer.run(move || attempt.map(|(input, plan)| input.read_repeatable(&plan)))?.flatten();
        let others = match read.map(|read| check(&read?.0.history)) {
            Some(Ok(others)) => others,
            // A column such as `region_status`, which always has one word that is no outcome.
            Some(Err(_)) if doubt.is_constant => continue,
            _ => Vec::new(),
        };
        for (at, (report, _)) in checked.iter_mut().enumerate() {
            let is_same = others.get(at).is_some_and(|(other, _)| other.verdict == report.verdict);
            if report.verdict != Verdict::Unknown && !is_same {
                let summary = format!("The verdict may depend on a column: {}.", doubt.message);
                let without = format!("Without it, {} reports {}: {}", report.checker, report.verdict, report.summary);
                *report =
                    Report::unknown(&report.checker, Class::Inconclusive, summary).with_explanation(vec![without]);
                first = first.or(Some(doubt));
            }
        }
    }
    Ok(first)
}

/// Makes a valid verdict unknown if it rests on nil reads that were discarded by default. Knossos takes those for reads
/// without a result, but a register that has lost its value returns nil too.
pub(crate) fn withhold_discarded(
    checked: &mut Checked,
    history: &CompactHistory,
    check: &dyn Fn(&Arc<CompactHistory>) -> Result<Checked, Error>,
) -> Result<(), Error> {
    let is_valid = |report: &Report| report.verdict == Verdict::Valid;
    let may_discard = history.sample().conventions.nil_read == NilRead::Unknown;
    if !may_discard || !checked.iter().any(|(report, _)| is_valid(report)) || !history.has_nil_read() {
        return Ok(());
    }
    let others = check(&Arc::new(history.with_nil_read(NilRead::Unset)))?;
    for (at, (report, _)) in checked.iter_mut().enumerate().filter(|(_, (report, _))| is_valid(report)) {
        let other = others.get(at).map(|(other, _)| other);
        if other.is_none_or(|other| other.verdict != Verdict::Valid) {
            let summary = "The verdict depends on whether a read of nil found its key unset. Pass --nil-read unset if \
                           so, and --nil-read unknown if such a read has no result.";
            let with_unset =
                other.map(|other| format!("With --nil-read unset, it is {}: {}", other.verdict, other.summary));
            *report = Report::unknown(&report.checker, Class::Inconclusive, summary)
                .with_explanation(Vec::from_iter(with_unset));
        }
    }
    Ok(())
}

/// Makes each violation unknown that an alternative reading may remove. `again` yields the text of `read`, and
/// `check` produced `checked` from it.
pub(crate) fn withhold_violations(
    checked: &mut Checked,
    read: &ReadHistory<Arc<CompactHistory>>,
    again: Option<Input>,
    reading: &ReadOptions,
    timer: Timer,
    check: &dyn Fn(&Arc<CompactHistory>) -> Result<Checked, Error>,
) -> Result<(), Error> {
    let is_invalid = |(report, _): &&(Report, ModelCheck)| report.verdict == Verdict::Invalid;
    if !checked.iter().any(|one| is_invalid(&one)) || matches!(again, Some(Input::History(_))) {
        return Ok(());
    }
    let empty_is_nil = checked.iter().filter(is_invalid).all(|(report, _)| report.checker == "kv");
    for alternative in other_readings(read.history.sample(), &read.unused_columns, reading, empty_is_nil) {
        let again = again.clone();
        let options = alternative.plan.clone();
        // No reports: the text or the time for trying the alternative is lacking.
        let others = match timer.run(move || again.map(|input| input.read_repeatable(&options)))?.flatten() {
            None => Vec::new(),
            Some(Ok((read, _))) if alternative.is_plausible(read.history.expanded()) => match check(&read.history) {
                Ok(others) => others,
                Err(_) => continue,
            },
            Some(_) => continue,
        };
        for (at, (report, _)) in checked.iter_mut().enumerate() {
            let persists = others.get(at).is_some_and(|(other, _)| {
                other.verdict == Verdict::Invalid || (other.is_unsupported() && !report.is_unsupported())
            });
            if report.verdict == Verdict::Invalid && !persists {
                *report = withheld(report, &alternative);
            }
        }
        if !checked.iter().any(|one| is_invalid(&one)) {
            break;
        }
    }
    Ok(())
}

/// The unknown report that replaces a violation which `alternative` may remove.
fn withheld(violation: &Report, alternative: &OtherReading) -> Report {
    let OtherReading { assumption, accept, reject, .. } = alternative;
    let summary = format!("The verdict depends on whether {assumption}. Pass {accept} if so, and otherwise {reject}.");
    let explanation = vec![format!("With {reject}, {} reports invalid: {}", violation.checker, violation.summary)];
    Report::unknown(&violation.checker, Class::Inconclusive, summary).with_explanation(explanation)
}
