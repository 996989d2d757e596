//! Keeps a run from being valid if its options need revisions and its feed has none.

use duress_checker_api::{Checker, Class, Obligation, Report, Run, Settings};

use crate::poll::{Batch, WATCH};

const NAME: &str = "watch-revisions";

/// Without revisions, no compaction or replay is generated, and deletions cannot be checked.
pub(crate) struct HasRevisions;

impl Checker for HasRevisions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "events have the revisions that deletions, compactions and replays need: watch -> events"
    }

    /// The watch checker already requires input.
    fn obligations(&self) -> Vec<Obligation> {
        Vec::new()
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let polls = run.operations.iter().filter(|operation| operation.op.name() == WATCH);
        let mut events = polls.filter_map(|poll| Batch::parse(poll.result.as_ref()?)).flat_map(|batch| batch.events);
        if events.all(|event| event.revision.is_some()) {
            return Report::silent(NAME);
        }
        let summary = "The feed has no revisions, so `deletes`, `compactions` and `replays` tested nothing. Declare the \
                       `revision` of `watch`, or remove those options.";
        Report::unknown(NAME, Class::Inconclusive, summary)
    }
}
