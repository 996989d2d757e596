//! The `semaphore` checker: the permits held never exceed the limit.

use std::collections::BTreeSet;

use duress_checker_api::{Judge, Report, Run, Settings, text};
use duress_core::plugin::{Opt, Opts};

use super::holders::{holders, holdings, moments, tell_strange};
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::by_key;

/// The semaphore checker, with the number of permits if known.
pub(crate) struct Semaphore(Option<u64>);

pub(crate) const SEMAPHORE: Semaphore = Semaphore(None);

const COUNTED: Judgement = Judgement {
    name: "semaphore",
    about: "at most n permits are held at once (--permits n): acquire, release, each of one permit or of the value's",
    judge: semaphore,
};

const PERMITS: Opt = Opt::integer("permits", 1..=1_000_000, 1, "How many permits there are.").unset();

impl Judge for Semaphore {
    fn name(&self) -> &'static str {
        COUNTED.name
    }

    fn about(&self) -> &'static str {
        COUNTED.about
    }

    fn options(&self) -> &'static [Opt] {
        &[PERMITS]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        Some(Box::new(Semaphore(options.maybe_integer(PERMITS.name))))
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        COUNTED.judge(history, &Settings { permits: settings.permits.or(self.0), ..settings.clone() })
    }
}

fn semaphore(history: &Run<'_>, settings: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let (mut granted, mut most) = (0, 0);
    for (key, operations) in by_key(history) {
        let (holdings, strange) = holdings(history, &operations, true)?;
        tell_strange(history, key, &strange, &mut findings);
        granted += holdings.iter().map(|holding| holding.acquire).collect::<BTreeSet<_>>().len();
        let mut holding: BTreeSet<usize> = BTreeSet::new();
        let (mut sum, mut worst) = (0u128, 0);
        for (_, begins, number) in moments(&holdings) {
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
                let sentence = format!("{sum} permits{} were held at once, of {limit}.", of_key(key));
                findings.wrong_because(sentence, lines, core);
            }
            most = most.max(sum);
        }
    }
    if granted == 0 {
        findings.doubts.push("No permit was ever granted.".into());
    }
    if settings.permits.is_none() {
        let permits = text::count(usize::try_from(most).unwrap_or(usize::MAX), "permit");
        findings.doubts.push(format!(
            "How many permits there are is not known (--permits); up to {permits} were surely held at once."
        ));
    }
    findings.figures.insert("most_held", most as f64);
    findings.figure("grants", granted);
    let (permits, were) = if most == 1 { ("permit", "was") } else { ("permits", "were") };
    findings.fine =
        format!("Never more than {most} {permits} {were} held at once, in {}.", text::count(granted, "grant"));
    Ok(findings)
}
