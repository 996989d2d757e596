//! Ends a simulation whose programs stay far busier after healing than they were before the first fault.
//!
//! The supervisor's own budget stops only loops that never wait. Nodes that answer each other's messages without end stay
//! below it, and such a run would take minutes. The faults and the load are read from the history, and everything is
//! counted in stops and virtual time, so a replay ends at the same point.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use duress_core::history::{Event, EventKind, Phase, Stage};
use duress_program_sim_api::{Abort, AbortCause};
use duress_supervisor::{Context, Nanos, Subsystem};

/// The number of stops between two checks.
const CHECK_INTERVAL: u64 = 512;
const SECOND: Nanos = 1_000_000_000;
/// The tolerated stops per virtual second: this multiple of the healthy rate, and at least [`MIN_RATE`].
const HEALTHY_MULTIPLE: u64 = 5;
const MIN_RATE: u64 = 20_000;
/// The stops that each operation may add, so that a burst of load is no storm.
const STOPS_PER_OPERATION: u64 = 500;
/// A storm exceeds the tolerated rate by this many stops, and lasts this long. Catching up takes less.
const MIN_EXCESS: u64 = 200_000;
const MIN_DURATION: Nanos = 5 * SECOND;
/// The shortest part of the main phase that gives a healthy rate. Otherwise the rate includes the busier start-up.
const MIN_HEALTHY: Nanos = SECOND / 2;

/// A virtual time, and the number of stops until then.
#[derive(Clone, Copy, Default)]
struct Point {
    time: Nanos,
    stops: u64,
}

impl Point {
    /// The stops per virtual second since an earlier point.
    fn rate_since(self, earlier: Point) -> u64 {
        (self.stops - earlier.stops).saturating_mul(SECOND) / (self.time - earlier.time).max(1)
    }
}

#[derive(Default)]
pub(crate) struct StormWatch {
    path: PathBuf,
    history: Option<File>,
    /// The bytes of the history after its last line break.
    partial: Vec<u8>,
    /// The number of stops at which the next check is due.
    next_check: u64,
    main_phase: Point,
    /// The real time at which the first round began. Only this subsystem follows the history, so it notes that too.
    pub(crate) main_began: Rc<OnceCell<Instant>>,
    /// The rate before the first fault, once there has been one.
    healthy_rate: Option<u64>,
    active_faults: BTreeSet<u64>,
    /// The last point without an excess, and the operations since.
    calm: Point,
    operations: u64,
}

impl StormWatch {
    pub(crate) fn new(directory: &Path) -> StormWatch {
        StormWatch { path: directory.join("history.jsonl"), ..StormWatch::default() }
    }

    fn read_history(&mut self, now: Point) {
        self.history = self.history.take().or_else(|| File::open(&self.path).ok());
        let (Some(history), mut bytes) = (&self.history, std::mem::take(&mut self.partial)) else { return };
        // Without `take`, each call would also ask for the file's size and position.
        let _ = history.take(u64::MAX).read_to_end(&mut bytes);
        self.partial = bytes.split_off(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
        for line in String::from_utf8_lossy(&bytes).lines() {
            if line.contains(r#""type":"invoke""#) {
                self.operations += 1;
            } else if line.contains(r#""type":"fault""#) || line.contains(r#""type":"phase""#) {
                serde_json::from_str(line).into_iter().for_each(|event| self.follow(event, now));
            }
        }
    }

    fn follow(&mut self, Event { kind, .. }: Event, now: Point) {
        match kind {
            EventKind::Phase { phase: Phase::Main } => {
                self.main_phase = now;
                self.main_began.get_or_init(Instant::now);
            }
            EventKind::Fault(fault) if !matches!(fault.kind.as_str(), "exit" | "halt") => {
                let from = Some(self.main_phase).filter(|main| now.time - main.time >= MIN_HEALTHY);
                self.healthy_rate.get_or_insert(now.rate_since(from.unwrap_or_default()));
                match fault.stage {
                    Stage::Start => self.active_faults.insert(fault.fault),
                    Stage::End => self.active_faults.remove(&fault.fault),
                };
                (self.calm, self.operations) = (now, 0);
            }
            _ => {}
        }
    }

    /// The storm, if there is one.
    fn storm(&mut self, now: Point) -> Option<Abort> {
        let healthy = self.healthy_rate.filter(|_| self.active_faults.is_empty())?;
        let duration = now.time - self.calm.time;
        let rate = healthy.saturating_mul(HEALTHY_MULTIPLE).max(MIN_RATE);
        let tolerated = rate.saturating_mul(duration / 1_000) / 1_000_000 + self.operations * STOPS_PER_OPERATION;
        let excess = (now.stops - self.calm.stops).saturating_sub(tolerated);
        if excess == 0 {
            (self.calm, self.operations) = (now, 0);
        }
        (excess >= MIN_EXCESS && duration >= MIN_DURATION).then(|| {
            let observation = format!(
                "a storm of system calls has lasted {} s, with {} calls per virtual second against {healthy} before the \
                 first fault",
                duration / SECOND,
                now.rate_since(self.calm)
            );
            Abort::new(AbortCause::CallStorm, observation).advise("look for messages or retries that never end")
        })
    }
}

impl Subsystem for StormWatch {
    fn name(&self) -> &'static str {
        "storm watch"
    }

    fn settle(&mut self, cx: &mut Context) {
        if cx.stops() >= self.next_check {
            self.next_check = cx.stops() + CHECK_INTERVAL;
            let now = Point { time: cx.now(), stops: cx.stops() };
            self.read_history(now);
            if let Some(reason) = self.storm(now) {
                cx.abort(reason);
            }
        }
    }
}
