//! The `semaphore` checker: the permits held never exceed the limit.

use std::collections::BTreeSet;

use duress_checker_api::{AnomalyKind, Checker, Reads, Report, Run, Settings, text};
use duress_core::plugin::{Opt, Opts};

use super::holders::{endpoints, holders, holdings, report_unmatched};
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::by_key;

/// The semaphore checker, with the number of permits if known.
pub(crate) struct Semaphore(Option<u64>);

pub(crate) const SEMAPHORE: Semaphore = Semaphore(None);

const COUNTED: InvariantChecker = InvariantChecker {
    name: "semaphore",
    description: "at most n permits are held at once (--permits n): acquire, release, with an optional permit count",
    check: semaphore,
};

const PERMITS: Opt = Opt::integer("permits", 1..=1_000_000, 1, "Number of permits.").unset();

impl Checker for Semaphore {
    fn name(&self) -> &'static str {
        COUNTED.name
    }

    fn about(&self) -> &'static str {
        COUNTED.description
    }

    fn options(&self) -> &'static [Opt] {
        &[PERMITS]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        Some(Box::new(Semaphore(options.maybe_integer(PERMITS.name))))
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, history: &Run<'_>, settings: &Settings) -> Report {
        COUNTED.check(history, &Settings { permits: settings.permits.or(self.0), ..settings.clone() })
    }
}

fn semaphore(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut granted = 0;
    let mut peak = 0;
    for (key, operations) in by_key(history) {
        let (holdings, unmatched) = holdings(history, &operations, true)?;
        report_unmatched(history, key, &unmatched, &mut findings);
        granted += holdings.iter().map(|holding| holding.acquire).collect::<BTreeSet<_>>().len();
        let mut holding: BTreeSet<usize> = BTreeSet::new();
        let mut sum = 0u128;
        let mut worst = 0;
        for (_, begins, number) in endpoints(&holdings) {
            if !begins {
                holding.remove(&number);
                sum -= u128::from(holdings[number].permits);
                continue;
            }
            holding.insert(number);
            sum += u128::from(holdings[number].permits);
            if let Some(limit) = settings.permits
                && sum > worst.max(u128::from(limit))
            {
                worst = sum;
                let shown = holding.iter().copied().take_while(|_| findings.shows_more());
                let (lines, core) = holders(history, &holdings, shown);
                let message = format!("{sum} permits{} were held at once, but the limit is {limit}.", of_key(key));
                findings.add_explained_violation(AnomalyKind::named("too_many_holders"), message, lines, core);
            }
            peak = peak.max(sum);
        }
    }
    if granted == 0 {
        findings.unknown_reasons.push("No permit was ever granted.".into());
    }
    if settings.permits.is_none() {
        let permits = text::count(usize::try_from(peak).unwrap_or(usize::MAX), "permit");
        findings
            .unknown_reasons
            .push(format!("The number of permits is unknown; set --permits. Peak usage was at least {permits}."));
    }
    findings.metrics.insert("most_held", peak as f64);
    findings.metric("grants", granted);
    let (permits, were) = if peak == 1 { ("permit", "was") } else { ("permits", "were") };
    findings.valid_summary =
        format!("At most {peak} {permits} {were} held at once, in {}.", text::count(granted, "grant"));
    Ok(findings)
}
