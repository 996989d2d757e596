//! The evidence that a report gives for obligations.

use super::Report;
use crate::coverage::Coverage;
use crate::evidence::Evidence;
use crate::obligation::Obligation;
use crate::verdict::{Class, Verdict};

impl Report {
    /// Adds evidence. Its counts add to the coverage.
    pub fn with(mut self, evidence: Evidence) -> Report {
        if self.verdict == Verdict::Valid
            && let Some((class, reason)) = &evidence.shortfall
        {
            self.verdict = Verdict::Unknown;
            self.class = Some(*class);
            self.summary.clone_from(reason);
        }
        let measure = evidence.obligation.measure().filter(|_| evidence.counts.is_some());
        self.evidence.push(evidence);
        if let Some(label) = measure {
            let alike = self.evidence.iter().filter(|one| one.obligation.measure() == measure);
            let (examined, total) =
                alike.filter_map(|one| one.counts).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
            self.cover(label, examined, total);
        }
        self
    }

    /// Adds the evidence for an [`Obligation::Input`] that has none. The checker had no input if it is inconclusive
    /// for no other reason, although it examined and understood all that there was.
    pub(crate) fn with_input(self, input: Obligation) -> Report {
        if self.evidence.iter().any(|evidence| evidence.obligation == input) {
            return self;
        }
        let lacks_input = self.verdict == Verdict::Unknown
            && self.class == Some(Class::Inconclusive)
            && !self.gave_up()
            && !self.is_unsupported()
            && self.coverage.iter().all(Coverage::is_complete)
            && self.evidence.iter().all(|evidence| evidence.shortfall.is_none());
        let shortfall = lacks_input.then(|| self.summary.clone());
        self.with(Evidence::new(input, shortfall))
    }
}
