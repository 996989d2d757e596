//! The queue in front of a node or service, which applies the simulated latency.
//!
//! Latency is added after a message has crossed the network. A partition therefore affects the messages sent
//! during it, whatever their latency.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::plugin::Opts;
use duress_core::seed::Seed;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// A mailbox refuses messages beyond this many bytes.
const MAX_BYTES: usize = 128 << 20;

/// The latency of messages between servers.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Latency {
    mean: Duration,
    distribution: Distribution,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Distribution {
    Constant,
    Uniform,
    Exponential,
}

impl Latency {
    pub(crate) fn from_options(options: &Opts) -> Latency {
        let distribution = match options.choice("latency_dist") {
            "uniform" => Distribution::Uniform,
            "exponential" => Distribution::Exponential,
            _ => Distribution::Constant,
        };
        Latency { mean: options.duration("latency"), distribution }
    }

    /// The inverse of the distribution function, for `p` in `0..1`.
    fn quantile(self, p: f64) -> Duration {
        self.mean.mul_f64(match self.distribution {
            Distribution::Constant => 1.0,
            Distribution::Uniform => 2.0 * p,
            Distribution::Exponential => (1.0 - p).max(1e-6).ln().abs(),
        })
    }
}

/// Lines of JSON, ordered by the time at which they are due. There is one consumer.
#[derive(Debug)]
pub(crate) struct Mailbox {
    latency: Latency,
    seed: Seed,
    queue: Mutex<Queue>,
    pushed: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    /// By due time, then by order of arrival.
    lines: BTreeMap<(Instant, u64), String>,
    bytes: usize,
    arrivals: u64,
}

impl Mailbox {
    pub(crate) fn new(latency: Latency, seed: Seed) -> Mailbox {
        Mailbox { latency, seed, queue: Mutex::default(), pushed: Notify::new() }
    }

    /// Queues a line, with latency if it is `delayed`. Returns false if the mailbox is full.
    pub(crate) fn push(&self, line: String, delayed: bool) -> bool {
        let mut queue = self.queue.lock();
        if queue.bytes + line.len() > MAX_BYTES {
            return false;
        }
        let number = queue.arrivals;
        let delay = if delayed { self.latency.quantile(self.seed.decide(&[number]).unit()) } else { Duration::ZERO };
        queue.arrivals += 1;
        queue.bytes += line.len();
        queue.lines.insert((Instant::now() + delay, number), line);
        self.pushed.notify_one();
        true
    }

    /// Waits for the next line that is due.
    pub(crate) async fn pop(&self) -> String {
        loop {
            let due = {
                let mut queue = self.queue.lock();
                match queue.lines.first_entry() {
                    Some(first) if first.key().0 <= Instant::now() => {
                        let line = first.remove();
                        queue.bytes -= line.len();
                        return line;
                    }
                    first => first.map(|first| first.key().0),
                }
            };
            match due {
                Some(due) => drop(timeout_at(due, self.pushed.notified()).await),
                None => self.pushed.notified().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_distribution_has_the_given_mean() {
        for distribution in [Distribution::Constant, Distribution::Uniform, Distribution::Exponential] {
            let latency = Latency { mean: Duration::from_millis(100), distribution };
            let sum: Duration = (0..1000).map(|step| latency.quantile(f64::from(step) / 1000.0)).sum();
            assert!((99.0..=101.0).contains(&sum.as_secs_f64()), "{distribution:?}: {sum:?}");
        }
    }

    #[tokio::test]
    async fn client_messages_overtake_delayed_ones_and_keep_their_order() {
        let latency = Latency { mean: Duration::from_secs(3600), distribution: Distribution::Constant };
        let mailbox = Mailbox::new(latency, Seed(0));
        for (line, delayed) in [("gossip", true), ("first", false), ("second", false)] {
            assert!(mailbox.push(line.into(), delayed));
        }
        assert_eq!([mailbox.pop().await, mailbox.pop().await], ["first", "second"]);
    }
}
