//! Injects and heals clock faults, and measures their effect on the target's processes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::clocks::{Clock, ClockSamples, SamplingGoal};
use duress_deploy_api::{Deployment, ErrorKind, ProcessId, ProcessState};
use duress_fault::{ClockChange, ClockKind, Clocks, ResolvedFault};
use smol_str::{SmolStr, format_smolstr};
use tokio::time::Instant;

use super::{FaultFindings, InjectedFault, Nemesis, blocking};
use crate::RunError;
use crate::clock_skew::{self, ActiveSkew, combined, kernel_clocks};

/// Within this time a process must read the skewed clock, and a strobe must flip.
const WATCH_TIMEOUT: Duration = Duration::from_millis(700);
/// The delay before looking for a new process after one has exited.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// Rates are measured over at least this long, in nanoseconds.
const MIN_SPAN_NS: i64 = 30_000_000;
/// The tolerance for rates, in parts per million.
const RATE_TOLERANCE_PPM: f64 = 50.0;
/// The tolerance for offsets, in nanoseconds.
const OFFSET_TOLERANCE_NS: f64 = 1e6;

impl Nemesis {
    /// Skews the clocks of a fault's hosts, for their current processes and for those that start before the heal.
    pub(super) async fn skew_clocks(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        (clocks, change): (Clocks, ClockChange),
        real: bool,
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            let cluster = self.cluster.clone();
            let host = host.clone();
            // The node's lock keeps a restart from missing this fault or applying it twice.
            let skewing = move || {
                cluster.with_process(&host, |process| {
                    let mut skew = ActiveSkew { clocks, change, problems: Vec::new(), sabotaged: !real };
                    if let Some(process) = &process {
                        let earlier = cluster.skews.active_on(&host);
                        skew.problems = inject(&*cluster.site, &host, process.id(), &earlier, &skew);
                    }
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
    pub(super) async fn heal_clocks(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        (clocks, change): (Clocks, ClockChange),
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            let cluster = self.cluster.clone();
            let name = host.clone();
            let healing = move || {
                cluster.with_process(&name, |process| match (process, cluster.skews.remove(&name, clocks, change)) {
                    (Some(process), Some(skew)) => {
                        clock_skew::heal(&*cluster.site, &name, process.id(), &skew, &cluster.skews.active_on(&name))
                    }
                    (None, Some(_)) => {
                        // The node is down, but other programs may run on its host.
                        cluster.skews.prepare(&*cluster.site, &name);
                        Ok(())
                    }
                    (_, None) => Ok(()),
                })
            };
            if let Err(failure) = blocking(healing).await? {
                // The following measurement reports the resulting state.
                tracing::warn!(%host, "clocks not healed: {failure}");
            }
        }
        Ok(())
    }

    /// Lists problems with the clocks that a fault is about to skew.
    pub(super) async fn clock_problems(self: &Arc<Self>, resolved: &ResolvedFault, clocks: Clocks) -> Vec<String> {
        let mut findings = FaultFindings::default();
        for host in &resolved.hosts {
            self.measure_clocks_of(host, clocks, false, &mut findings).await;
        }
        findings.problems
    }

    /// Compares the time that processes see with the expected skew.
    pub(super) async fn measure_clocks(
        self: &Arc<Self>,
        active: &InjectedFault,
        clocks: Clocks,
        stage: Stage,
    ) -> FaultFindings {
        let mut findings = FaultFindings::default();
        for host in &active.resolved.hosts {
            self.measure_clocks_of(host, clocks, stage == Stage::Start, &mut findings).await;
        }
        findings
    }

    /// Measures one host's clocks, either just after the injection of its newest fault or in a steady state.
    async fn measure_clocks_of(
        self: &Arc<Self>,
        host: &Host,
        clocks: Clocks,
        is_injected: bool,
        findings: &mut FaultFindings,
    ) {
        let all = self.cluster.skews.active_on(host);
        if is_injected && let Some(skew) = all.last().filter(|skew| !skew.problems.is_empty()) {
            return findings.problems.extend_from_slice(&skew.problems);
        }
        let state = self.cluster.process_state(host);
        // A paused process reads no clock, and machine-wide clocks can't be bypassed.
        let expects_reads =
            is_injected && state != ProcessState::Stopped && !clock_skew::is_machine_wide(&*self.cluster.site, host);
        let kinds = clocks.kinds();
        let strobes: Vec<Option<i64>> = kinds.iter().map(|kind| Some(combined(&all, *kind)?.strobe?.1)).collect();
        let threshold = |(kind, strobe): (&ClockKind, &Option<i64>)| SamplingGoal {
            clock: kernel_clocks(*kind)[0],
            span_ns: MIN_SPAN_NS,
            range_ns: strobe.map_or(0, |by| by.abs() / 2),
            reads: u64::from(expects_reads),
        };
        let enough: Vec<SamplingGoal> = kinds.iter().zip(&strobes).map(threshold).collect();
        let seen = match self.watch_clocks(host, &enough).await {
            Ok(Some(seen)) => seen,
            // Without a process there is nothing to heal.
            Ok(None) if !is_injected => return findings.confirmed.push(format!("{host} has no process")),
            Ok(None) => return findings.problems.push(format!("{host} has no process")),
            Err(error) => return findings.problems.push(format!("{host}: {error}")),
        };
        let processes = match self.verify_clock_use(host).await {
            Ok(processes) => processes,
            Err(error) => return findings.problems.push(format!("{host}: {error}")),
        };
        if let Some(processes) = processes {
            findings.add_metric("processes", host, processes as f64);
        }
        for (kind, strobe) in kinds.iter().zip(strobes) {
            let clock = kernel_clocks(*kind)[0];
            let measurement =
                ClockMeasurement { host, kind: *kind, clock, seen: &seen, strobe, ppm: clock_skew::ppm(&all, *kind) };
            let mut problems = measurement.problems(combined(&all, *kind).is_some());
            if expects_reads && seen.reads(clock) == 0 {
                let clock = kind.name();
                let timeout_ms = self.cluster.timeouts.scaled(WATCH_TIMEOUT).as_millis();
                problems.push(format!("no process of {host} read the {clock} clock within {timeout_ms} ms"));
            }
            measurement.metrics(&mut findings.metrics);
            if problems.is_empty() {
                findings.confirmed.push(measurement.description(expects_reads, processes))
            } else {
                findings.problems.append(&mut problems)
            }
        }
    }

    /// Checks that all processes of a host use its clock, and counts them where the backend can.
    async fn verify_clock_use(&self, host: &Host) -> Result<Option<usize>, RunError> {
        let cluster = self.cluster.clone();
        let host = host.clone();
        Ok(blocking(move || cluster.site.clocks()?.verify(&host)).await??)
    }

    /// Watches a host's process until the thresholds in `enough` are met. If the process exits, watches its successor
    /// if that starts in time. Retries while the program is still loading.
    async fn watch_clocks(&self, host: &Host, enough: &[SamplingGoal]) -> Result<Option<ClockSamples>, RunError> {
        let deadline = Instant::now() + self.cluster.timeouts.scaled(WATCH_TIMEOUT);
        loop {
            let last = Instant::now() >= deadline;
            if let Some(process) = self.cluster.process_id(host) {
                let cluster = self.cluster.clone();
                let name = host.clone();
                let enough = enough.to_vec();
                let watch = move || {
                    cluster.site.clocks()?.watch(&name, process, cluster.timeouts.scaled(WATCH_TIMEOUT), &enough)
                };
                match blocking(watch).await? {
                    Ok(seen) => return Ok(Some(seen)),
                    Err(e) => {
                        let ended = e.kind == ErrorKind::Gone || self.cluster.process_id(host) != Some(process);
                        let alive = !ended && self.cluster.process_state(host) != ProcessState::Gone;
                        if alive && last {
                            return Err(e.into());
                        }
                    }
                }
            }
            if last {
                return Ok(None);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Adds `skew` to a process that has the `earlier` ones, and lists the clocks that did not step as they should.
///
/// The step is measured here, under the node's lock. By the time of the verification, the heal of another fault may
/// have moved the clocks again.
fn inject(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    earlier: &[ActiveSkew],
    skew: &ActiveSkew,
) -> Vec<String> {
    let all = [earlier, std::slice::from_ref(skew)].concat();
    let read = || site.clocks().ok()?.read(host, process).ok();
    let before = read();
    if let Err(error) = clock_skew::apply(site, host, process, &all) {
        return vec![format!("{host}: {error}")];
    }
    let (Some(before), Some(after)) = (before, read()) else { return Vec::new() };
    let expected = if let ClockChange::Jump(by) = skew.change { by } else { 0 };
    let mut problems = Vec::new();
    for &kind in skew.clocks.kinds() {
        let clock = kernel_clocks(kind)[0];
        let moved = after.reading(clock).ahead_ns - before.reading(clock).ahead_ns;
        let elapsed = after.reading(clock).at_ns - before.reading(clock).at_ns;
        // Between the two readings, the clock drifts and strobes under the earlier faults, and then under all.
        let wander = |skews: &[ActiveSkew]| {
            let strobe = combined(skews, kind).and_then(|skew| skew.strobe).map_or(0, |(_, by, _)| by.abs());
            (clock_skew::ppm(skews, kind) / 1e6 * elapsed as f64).abs() + strobe as f64
        };
        if (moved - expected).abs() as f64 > OFFSET_TOLERANCE_NS + wander(earlier) + wander(&all) {
            let name = clock_name(kind, host);
            problems.push(format!("{name} jumped by {}, expected {}", milliseconds(moved), milliseconds(expected)));
        }
    }
    problems
}

/// A clock's name: "the wall clock of n1".
fn clock_name(kind: ClockKind, host: &str) -> String {
    format!("the {} clock of {host}", kind.name())
}

/// The measurement of one clock.
struct ClockMeasurement<'a> {
    host: &'a Host,
    kind: ClockKind,
    clock: Clock,
    seen: &'a ClockSamples,
    /// The expected strobe amplitude.
    strobe: Option<i64>,
    /// The expected drift.
    ppm: f64,
}

impl ClockMeasurement<'_> {
    fn name(&self) -> String {
        clock_name(self.kind, self.host)
    }

    /// Lists deviations in rate and strobe amplitude, and any offset of a clock that is not `skewed`.
    fn problems(&self, skewed: bool) -> Vec<String> {
        let clock = self.clock;
        let (min, max) = self.seen.range(clock);
        let ppm = self.seen.ppm(clock);
        let mut problems = Vec::new();
        if !skewed && !clock.is_monotonic() && (min, max) != (0, 0) {
            problems.push(format!("{} is {}, although no clock fault is active", self.name(), describe_offset(max)));
        }
        match self.strobe {
            Some(by) if ((max - min) as f64 - by.abs() as f64).abs() > self.tolerance() => {
                problems.push(format!(
                    "{} strobes by {}, expected {}",
                    self.name(),
                    milliseconds(max - min),
                    milliseconds(by)
                ));
            }
            // A strobing clock has no meaningful rate.
            Some(_) => {}
            None if (ppm - self.ppm).abs() > RATE_TOLERANCE_PPM => {
                problems.push(format!(
                    "{} {}, but should run {:+.1} ppm fast",
                    self.name(),
                    describe_rate(ppm),
                    self.ppm
                ));
            }
            None => {}
        }
        problems
    }

    fn tolerance(&self) -> f64 {
        OFFSET_TOLERANCE_NS + (self.ppm / 1e6 * self.seen.elapsed(self.clock) as f64).abs()
    }

    fn description(&self, expects_reads: bool, processes: Option<usize>) -> String {
        let clock = self.clock;
        let ahead = self.seen.last.reading(clock).ahead_ns;
        let ppm = self.seen.ppm(clock);
        let mut description = match self.strobe {
            Some(_) => {
                let (min, max) = self.seen.range(clock);
                format!("{} strobes between {} and {}", self.name(), milliseconds(min), milliseconds(max))
            }
            None if ahead == 0 && ppm == 0.0 => format!("{} is correct", self.name()),
            None if ppm.abs() < 0.5 => format!("{} is {}", self.name(), describe_offset(ahead)),
            None => format!("{} is {} and {}", self.name(), describe_offset(ahead), describe_rate(ppm)),
        };
        if let Some(processes @ 2..) = processes {
            description.push_str(&format!(" in all {processes} processes"));
        }
        if expects_reads {
            description.push_str(&format!(
                " (read {} times in {})",
                self.seen.reads(clock),
                milliseconds(self.seen.elapsed(clock))
            ));
        }
        description
    }

    fn metrics(&self, metrics: &mut BTreeMap<SmolStr, f64>) {
        let clock = self.clock;
        let mut put = |name: &str, value: f64| {
            metrics.insert(format_smolstr!("{}_{}_{name}", self.host, self.kind.name()), value);
        };
        put("ahead_ms", self.seen.last.reading(clock).ahead_ns as f64 / 1e6);
        // A strobing clock has no meaningful rate.
        match self.strobe {
            Some(_) => {
                let (min, max) = self.seen.range(clock);
                put("strobe_ms", (max - min) as f64 / 1e6);
            }
            None => put("ppm", self.seen.ppm(clock)),
        }
        put("reads", self.seen.reads(clock) as f64);
    }
}

/// Describes a clock's offset.
fn describe_offset(ahead: i64) -> String {
    format!("{} {}", milliseconds(ahead.abs()), if ahead < 0 { "behind" } else { "ahead" })
}

/// Describes a clock's rate.
fn describe_rate(ppm: f64) -> String {
    match ppm {
        _ if ppm <= -1e6 + RATE_TOLERANCE_PPM => "is frozen".into(),
        _ if ppm < 0.0 => format!("runs {:.1} ppm slow", -ppm),
        _ => format!("runs {ppm:.1} ppm fast"),
    }
}

fn milliseconds(nanos: i64) -> String {
    format!("{:.3} ms", nanos as f64 / 1e6)
}
