//! Polls a node's values at intervals, and once more at the end of the run.
//!
//! A collector records only changes. The last answer is always recorded, as evidence that the poll still worked.

use std::io;
use std::time::Duration;

use duress_adapter::MonitorReport;
use duress_invariants::observed::MAX_RECORDS;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::collect::Collector;
use crate::observe::Poll;
use crate::pattern::Pattern;
use crate::probe::NodeProber;

/// The pause between attempts to get the last answer.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// An incarnation must answer this often, so that its values can be compared.
const MIN_ANSWERS: u8 = 2;

/// Paces one poll.
#[derive(Clone)]
pub(crate) struct Pacer {
    /// Whether the controller has requested the last answer.
    is_requested: watch::Receiver<bool>,
    /// Held until the last answer has been reported.
    pending: Option<mpsc::Sender<()>>,
    answers: u8,
}

impl Pacer {
    /// A pacer to clone for each poll, and a channel that closes when all of them have their last answer.
    pub(crate) fn new(is_requested: watch::Receiver<bool>) -> (Pacer, mpsc::Receiver<()>) {
        let (pending, all_answered) = mpsc::channel(1);
        (Pacer { is_requested, pending: Some(pending), answers: 0 }, all_answered)
    }

    /// Says that no invariant needs this poll.
    pub(crate) fn waive_last_answer(&mut self) {
        self.pending = None;
    }

    /// Whether a poll that starts now is to give the last answer.
    pub(crate) fn is_last(&self) -> bool {
        self.pending.is_some() && *self.is_requested.borrow()
    }

    /// Counts an answer that has been reported.
    pub(crate) fn answered(&mut self, is_last: bool) {
        self.answers = self.answers.saturating_add(1);
        self.pending.take_if(|_| is_last && self.answers >= MIN_ANSWERS);
    }

    /// Waits until the next poll is due.
    pub(crate) async fn wait(&mut self, interval: Duration) {
        if self.pending.is_none() {
            sleep(interval).await;
        } else if self.is_last() {
            sleep(RETRY_DELAY.min(interval)).await;
        } else {
            _ = timeout(interval, self.is_requested.changed()).await;
        }
    }
}

/// Polls one entry of `target.observe` until `report` fails.
pub(crate) async fn poll_values(
    poll: Poll,
    pattern: Option<Pattern>,
    mut prober: NodeProber,
    mut collector: Collector,
    mut pacer: Pacer,
    report: impl AsyncFn(MonitorReport) -> io::Result<()>,
) -> io::Result<()> {
    loop {
        let is_last = pacer.is_last();
        let facts = prober.probe().await.and_then(|output| match &pattern {
            Some(pattern) => {
                Some(collector.collect_answer(pattern.all(&output).take(MAX_RECORDS + 1).collect(), None, is_last))
            }
            None => {
                let (values, text) = poll.select(&output, &mut collector.numbers)?;
                Some(collector.collect_answer(vec![(values, &text)], None, is_last))
            }
        });
        if let Some(facts) = facts {
            for fact in facts {
                report(fact).await?;
            }
            pacer.answered(is_last);
        }
        pacer.wait(poll.interval).await;
    }
}
