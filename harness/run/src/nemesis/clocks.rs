//! Injects and heals clock faults, and measures their effect on the target's processes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::clocks::{Enough, Watch};
use duress_deploy_api::{ErrorKind, Process, ProcessState};
use duress_fault::{ClockChange, Clocks, Resolved};
use smol_str::{SmolStr, format_smolstr};
use tokio::time::Instant;

use super::{Found, InForce, Nemesis, blocking};
use crate::RunError;
use crate::clock_skew::{self, Hand, Skew};

/// Within this time a process must read the skewed clock, and a strobe must flip.
const WATCHED: Duration = Duration::from_millis(700);
/// The delay before looking for a new process after one has exited.
const AGAIN: Duration = Duration::from_millis(5);
/// Rates are measured over at least this long, in nanoseconds.
const SPAN: i64 = 30_000_000;
/// The tolerance for rates, in parts per million.
const TOLERATED_PPM: f64 = 50.0;
/// The tolerance for offsets, in nanoseconds.
const TOLERATED: f64 = 1e6;

impl Nemesis {
    /// Skews the clocks of a fault's hosts, for their current processes and for those that start before the heal.
    pub(super) async fn skew_clocks(
        self: &Arc<Self>,
        resolved: &Resolved,
        (clocks, change): (Clocks, ClockChange),
        real: bool,
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            let (cluster, host) = (self.cluster.clone(), host.clone());
            // The node's lock keeps a restart from missing this fault or applying it twice.
            let skewing = move || {
                cluster.with_process(&host, |process| {
                    let process = process.map(Process::id);
                    let before = process.and_then(|process| cluster.site.clocks().ok()?.read(&host, process).ok());
                    let mut skew = Skew { clocks, change, before, trouble: None, sabotaged: !real };
                    let mut all = cluster.skews.of(&host);
                    all.push(skew.clone());
                    skew.trouble =
                        process.and_then(|process| clock_skew::apply(&*cluster.site, &host, process, &all).err());
                    cluster.skews.add(&host, skew);
                    if process.is_none() {
                        cluster.skews.prepare(&*cluster.site, &host);
                    }
                });
            };
            blocking(skewing).await?;
        }
        Ok(())
    }

    /// Heals a clock fault.
    pub(super) async fn mend_clocks(
        self: &Arc<Self>,
        resolved: &Resolved,
        (clocks, change): (Clocks, ClockChange),
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            let (cluster, name) = (self.cluster.clone(), host.clone());
            let healing = move || {
                cluster.with_process(&name, |process| match (process, cluster.skews.remove(&name, clocks, change)) {
                    (Some(process), Some(skew)) => {
                        clock_skew::heal(&*cluster.site, &name, process.id(), &skew, &cluster.skews.of(&name))
                    }
                    (None, Some(_)) => {
                        // The node is down, but other programs may run on its host.
                        cluster.skews.prepare(&*cluster.site, &name);
                        Ok(())
                    }
                    (_, None) => Ok(()),
                })
            };
            if let Err(trouble) = blocking(healing).await? {
                // The following measurement reports the resulting state.
                tracing::warn!(%host, "clocks not healed: {trouble}");
            }
        }
        Ok(())
    }

    /// Lists problems with the clocks that a fault is about to skew.
    pub(super) async fn wrong_clocks(self: &Arc<Self>, resolved: &Resolved, clocks: Clocks) -> Vec<String> {
        let mut found = Found::default();
        for host in &resolved.hosts {
            self.measure_clocks_of(host, clocks, None, &mut found).await;
        }
        found.wrong
    }

    /// Compares the time that processes see with the expected skew.
    pub(super) async fn measure_clocks(
        self: &Arc<Self>,
        in_force: &InForce,
        (clocks, change): (Clocks, ClockChange),
        stage: Stage,
    ) -> Found {
        let mut found = Found::default();
        let changed = (stage == Stage::Start).then_some(change);
        for host in &in_force.resolved.hosts {
            self.measure_clocks_of(host, clocks, changed, &mut found).await;
        }
        found
    }

    /// Measures one host's clocks, either just after the change `changed` or in a steady state.
    async fn measure_clocks_of(
        self: &Arc<Self>,
        host: &Host,
        clocks: Clocks,
        changed: Option<ClockChange>,
        found: &mut Found,
    ) {
        let all = self.cluster.skews.of(host);
        let trouble = all.last().and_then(|skew| skew.trouble.clone()).filter(|_| changed.is_some());
        let state = self.cluster.process_state(host);
        if let Some(trouble) = trouble {
            return found.wrong.push(format!("{host}: {trouble}"));
        }
        // A paused process reads no clock, and machine-wide clocks can't be bypassed.
        let asks =
            changed.is_some() && state != ProcessState::Stopped && !clock_skew::of_machine(&*self.cluster.site, host);
        let hands = Hand::of(clocks);
        let strobes: Vec<Option<i64>> = hands.iter().map(|hand| clock_skew::strobe(&all, *hand)).collect();
        let of = |(hand, strobe): (&Hand, &Option<i64>)| Enough {
            clock: hand.clock(),
            span_ns: SPAN,
            range_ns: strobe.map_or(0, |by| by.abs() / 2),
            reads: u64::from(asks),
        };
        let enough: Vec<Enough> = hands.iter().zip(&strobes).map(of).collect();
        let seen = match self.watched(host, &enough).await {
            Ok(Some(seen)) => seen,
            // Without a process there is nothing to heal.
            Ok(None) if changed.is_none() => return found.seen.push(format!("{host} has no process")),
            Ok(None) => return found.wrong.push(format!("{host} has no process")),
            Err(words) => return found.wrong.push(format!("{host}: {words}")),
        };
        let processes = match self.verified(host).await {
            Ok(processes) => processes,
            Err(error) => return found.wrong.push(format!("{host}: {error}")),
        };
        if let Some(processes) = processes {
            found.figure("processes", host, processes as f64);
        }
        for (hand, strobe) in hands.iter().zip(strobes) {
            let one = Measured { host, hand: *hand, seen: &seen, strobe, ppm: clock_skew::ppm(&all, *hand) };
            let before = all.last().and_then(|skew| skew.before.as_ref()).map(|state| state.of(hand.clock()));
            let (by, before) = match changed {
                Some(ClockChange::Jump(by)) => (by, before),
                Some(_) => (0, before),
                None => (0, None),
            };
            let mut wrong = one.wrong(clock_skew::touched(&all, *hand));
            wrong.extend(before.and_then(|before| one.wrong_jump(by, before.ahead_ns, before.at_ns)));
            if asks && seen.reads(hand.clock()) == 0 {
                let (clock, watched) = (hand.name(), WATCHED.as_millis());
                wrong.push(format!("no process of {host} read the {clock} clock within {watched} ms"));
            }
            one.figures(&mut found.figures);
            if wrong.is_empty() { found.seen.push(one.words(asks, processes)) } else { found.wrong.append(&mut wrong) }
        }
    }
}

impl Nemesis {
    /// Checks that all processes of a host use its clock, and counts them where the backend can.
    async fn verified(&self, host: &Host) -> Result<Option<usize>, RunError> {
        let (cluster, host) = (self.cluster.clone(), host.clone());
        Ok(blocking(move || cluster.site.clocks()?.verify(&host)).await??)
    }

    /// Watches a host's process until the thresholds in `enough` are met. If the process exits, watches its successor
    /// if that starts in time. Retries while the program is still loading.
    async fn watched(&self, host: &Host, enough: &[Enough]) -> Result<Option<Watch>, String> {
        let deadline = Instant::now() + WATCHED;
        loop {
            let last = Instant::now() >= deadline;
            if let Some(process) = self.cluster.process_id(host) {
                let (cluster, name, enough) = (self.cluster.clone(), host.clone(), enough.to_vec());
                let watch = move || cluster.site.clocks()?.watch(&name, process, WATCHED, &enough);
                match blocking(watch).await {
                    Ok(Ok(seen)) => return Ok(Some(seen)),
                    Ok(Err(e)) => {
                        let ended = e.kind == ErrorKind::Gone || self.cluster.process_id(host) != Some(process);
                        let lives = !ended && self.cluster.process_state(host) != ProcessState::Gone;
                        if lives && last {
                            return Err(e.to_string());
                        }
                    }
                    Err(e) => return Err(e.to_string()),
                }
            }
            if last {
                return Ok(None);
            }
            tokio::time::sleep(AGAIN).await;
        }
    }
}

/// The measurement of one clock.
struct Measured<'a> {
    host: &'a Host,
    hand: Hand,
    seen: &'a Watch,
    /// The expected strobe amplitude.
    strobe: Option<i64>,
    /// The expected drift.
    ppm: f64,
}

impl Measured<'_> {
    /// The clock's name: "the wall clock of n1".
    fn name(&self) -> String {
        format!("the {} clock of {}", self.hand.name(), self.host)
    }

    /// Lists deviations in rate and strobe amplitude, and any offset of a clock that is not `skewed`.
    fn wrong(&self, touched: bool) -> Vec<String> {
        let clock = self.hand.clock();
        let ((least, most), ppm) = (self.seen.range(clock), self.seen.ppm(clock));
        let mut wrong = Vec::new();
        if !touched && !clock.ascends() && (least, most) != (0, 0) {
            wrong.push(format!("{} is {}, and nothing is in force", self.name(), off(most)));
        }
        match self.strobe {
            Some(by) if ((most - least) as f64 - by.abs() as f64).abs() > self.tolerated() => {
                wrong.push(format!(
                    "{} flips by {}, not by {}",
                    self.name(),
                    milliseconds(most - least),
                    milliseconds(by)
                ));
            }
            // A strobing clock has no meaningful rate.
            Some(_) => {}
            None if (ppm - self.ppm).abs() > TOLERATED_PPM => {
                wrong.push(format!("{} {}, but should run {:+.1} ppm fast", self.name(), runs(ppm), self.ppm));
            }
            None => {}
        }
        wrong
    }

    /// Checks that the clock jumped by `by`, given its offset `ahead` at time `at`.
    fn wrong_jump(&self, by: i64, ahead: i64, at: i64) -> Option<String> {
        let first = self.seen.first.of(self.hand.clock());
        let gained = self.ppm / 1e6 * (first.at_ns - at) as f64;
        let moved = (first.ahead_ns - ahead) as f64;
        // Between `at` and the change, the clock drifted at a different rate.
        let slack = self.tolerated() + gained.abs() + self.strobe.map_or(0.0, |by| by.abs() as f64);
        let off = moved - by as f64;
        (off.abs() > slack).then(|| {
            format!("{} has moved by {}, not by {}", self.name(), milliseconds(moved as i64), milliseconds(by))
        })
    }

    fn tolerated(&self) -> f64 {
        TOLERATED + (self.ppm / 1e6 * self.seen.took(self.hand.clock()) as f64).abs()
    }

    fn words(&self, asks: bool, processes: Option<usize>) -> String {
        let clock = self.hand.clock();
        let (ahead, ppm) = (self.seen.last.of(clock).ahead_ns, self.seen.ppm(clock));
        let mut words = match self.strobe {
            Some(_) => {
                let (least, most) = self.seen.range(clock);
                format!("{} flips between {} and {}", self.name(), milliseconds(least), milliseconds(most))
            }
            None if ahead == 0 && ppm == 0.0 => format!("{} is true", self.name()),
            None if ppm.abs() < 0.5 => format!("{} is {}", self.name(), off(ahead)),
            None => format!("{} is {} and {}", self.name(), off(ahead), runs(ppm)),
        };
        if let Some(processes @ 2..) = processes {
            words.push_str(&format!(" in all {processes} processes"));
        }
        if asks {
            words.push_str(&format!(
                " (asked {} times in {})",
                self.seen.reads(clock),
                milliseconds(self.seen.took(clock))
            ));
        }
        words
    }

    fn figures(&self, figures: &mut BTreeMap<SmolStr, f64>) {
        let clock = self.hand.clock();
        let mut put = |what: &str, value: f64| {
            figures.insert(format_smolstr!("{}_{}_{what}", self.host, self.hand.name()), value);
        };
        put("ahead_ms", self.seen.last.of(clock).ahead_ns as f64 / 1e6);
        // A strobing clock has no meaningful rate.
        if self.strobe.is_none() {
            put("ppm", self.seen.ppm(clock));
        }
        put("reads", self.seen.reads(clock) as f64);
    }
}

/// Describes a clock's offset.
fn off(ahead: i64) -> String {
    format!("{} {}", milliseconds(ahead.abs()), if ahead < 0 { "behind" } else { "ahead" })
}

/// Describes a clock's rate.
fn runs(ppm: f64) -> String {
    match ppm {
        _ if ppm <= -1e6 + TOLERATED_PPM => "stands still".into(),
        _ if ppm < 0.0 => format!("runs {:.1} ppm slow", -ppm),
        _ => format!("runs {ppm:.1} ppm fast"),
    }
}

fn milliseconds(nanos: i64) -> String {
    format!("{:.3} ms", nanos as f64 / 1e6)
}
