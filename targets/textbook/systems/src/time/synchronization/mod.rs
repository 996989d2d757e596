//! Clock synchronization after F. Cristian, "Probabilistic Clock Synchronization" (1989); R. Gusella and S. Zatti, "The
//! Accuracy of the Clock Synchronization Achieved by TEMPO in Berkeley UNIX 4.3BSD" (1989); and RFC 5905.
//!
//! All three read a remote clock, and assume that the reading was taken halfway through the round trip. The error is half
//! the difference between the two delays, and so at most half the round trip. Times are in microseconds. They are `i128`
//! in calculations, so that no message can cause an overflow.

mod target;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, peers};
use serde::{Deserialize, Serialize};

use self::target::{Algorithm, Config, MAX_DRIFT_PPM};

const ROOT: NodeId = NodeId(0);
/// The number of readings in NTP's clock filter.
const FILTER_LENGTH: usize = 8;

/// A node with a skewed clock.
#[derive(Clone, Debug, Hash)]
pub struct ClockSync {
    config: Shared<Config>,
    /// The latest estimates of the reference time.
    estimates: VecDeque<Estimate>,
    /// On the Berkeley coordinator, the latest reading of each other clock.
    readings: BTreeMap<NodeId, Estimate>,
}

/// The difference between another clock and this node's.
#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub struct Estimate {
    offset: i64,
    /// The maximum error of the offset, at the time `taken_at` on this node's clock.
    error: i64,
    taken_at: i64,
}

impl Estimate {
    fn new(offset: i128, error: i128, taken_at: i128) -> Estimate {
        Estimate { offset: offset as i64, error: error as i64, taken_at: taken_at as i64 }
    }

    /// The offset and its error at `now`. The two clocks may drift in opposite directions, and rounding adds a little.
    fn at(&self, now: i128) -> (i128, i128) {
        let drift = (now - i128::from(self.taken_at)).abs() * 2 * i128::from(MAX_DRIFT_PPM) / 1_000_000;
        (self.offset.into(), i128::from(self.error) + drift + 2)
    }
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks for the time. The reply repeats the sender's clock reading.
    Poll(i64),
    Time {
        time: i64,
        error: i64,
        polled_at: i64,
    },
    Adjust(Estimate),
}

impl ClockSync {
    /// The node's unsynchronized clock.
    fn clock(&self, cx: &Cx<Self>) -> i128 {
        cx.now.wall.as_micros() as i128 + i128::from(self.config.skews[usize::from(cx.me.0)])
    }

    /// The reference time and its error bound.
    fn time(&self, cx: &Cx<Self>) -> Option<(i128, i128)> {
        let now = self.clock(cx);
        if cx.me == ROOT && self.config.algorithm != Algorithm::Berkeley {
            return Some((now, 1));
        }
        let (offset, error) = self.estimates.iter().map(|estimate| estimate.at(now)).min_by_key(|(_, error)| *error)?;
        Some((now + offset, error))
    }

    fn adopt(&mut self, estimate: Estimate) {
        self.estimates.push_front(estimate);
        self.estimates.truncate(if self.config.algorithm == Algorithm::Ntp { FILTER_LENGTH } else { 1 });
    }

    /// Tells each node how far its clock is from the average, once all have been read.
    fn average(&mut self, cx: &mut Cx<Self>) {
        let now = self.clock(cx);
        let nodes = self.config.skews.len();
        let readings = self.readings.iter().map(|(node, reading)| (*node, reading.at(now))).chain([(ROOT, (0, 0))]);
        if self.readings.len() + 1 < nodes {
            return;
        }
        let sums = readings.clone().fold((0, 0), |sums, (_, (offset, error))| (sums.0 + offset, sums.1 + error));
        let mean = sums.0 / nodes as i128;
        let mean_error = sums.1 / nodes as i128;
        for (node, (offset, error)) in readings {
            cx.send(node, Message::Adjust(Estimate::new(mean - offset, mean_error + error, now + offset)));
        }
    }
}

impl System for ClockSync {
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        ClockSync { config: config.into(), estimates: VecDeque::new(), readings: BTreeMap::new() }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let poll = Message::Poll(self.clock(cx) as i64);
        match (self.config.algorithm == Algorithm::Berkeley, cx.me == ROOT) {
            (true, true) => {
                self.average(cx);
                peers(self.config.skews.len() as u16, ROOT).for_each(|node| cx.send(node, poll.clone()));
            }
            (false, false) => cx.send(self.config.server_of(cx.me), poll),
            _ => return None,
        }
        Some(self.config.poll_every)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        (request.op.name() == "time").then_some(())?;
        match self.time(cx) {
            Some((time, error)) => {
                cx.ok(id, Value::record([("error-us", (error as i64).into()), ("time-us", (time as i64).into())]))
            }
            None => cx.fail(id, "unsynchronized"),
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let now = self.clock(cx);
        let is_berkeley = self.config.algorithm == Algorithm::Berkeley;
        match message {
            Message::Poll(polled_at) => {
                if let Some((time, error)) = if is_berkeley { Some((now, 1)) } else { self.time(cx) } {
                    cx.reply(from, Message::Time { time: time as i64, error: error as i64, polled_at });
                }
            }
            Message::Time { time, error, polled_at } => {
                let round_trip = now - i128::from(polled_at);
                let error = i128::from(error) + round_trip.min(self.config.max_asymmetry.into()) / 2;
                let reading = Estimate::new(i128::from(time) + round_trip / 2 - now, error, polled_at.into());
                match is_berkeley {
                    true => _ = self.readings.insert(from.node, reading),
                    false => self.adopt(reading),
                }
            }
            Message::Adjust(estimate) => self.adopt(estimate),
        }
    }
}
