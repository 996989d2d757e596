//! Translates link faults into rules and verifies them with probes.
//!
//! There are three measurements. Small probes on all links distinguish cut links from open ones and measure latency.
//! Bursts of numbered datagrams on a fault's own links give statistics ([`evidence`]). The target's own connections
//! show resets. A fault that another one masks, such as loss on a cut link, can't be measured, so we only
//! check that the backend reports its rule. The probes and bursts for a fault of one port are sent from that port.

mod evidence;
mod flows;
mod state;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Stage;
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, LinkProbe, Links, ProbeConnection, Rule};
use duress_fault::{Effect, LinkFault, ResolvedFault};
use tokio::time::Instant;

use super::{FaultFindings, InjectedFault, Nemesis, blocking};
use crate::RunError;
use evidence::{
    PROBE_TIMEOUT, affected_count, check_bursts, is_masked, latency_lower_bound, latency_upper_bound, passes_probes,
    plan_bursts,
};
use flows::is_reset;
pub(super) use state::LinkFaultState;
use state::flow_rule;

/// The extra wait for each attempt at a measurement. Failed measurements are retried, because on a busy machine several
/// probes in a row may be late.
pub(super) const EXTRA_WAITS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(100), Duration::from_millis(500), Duration::from_secs(2)];
/// The maximum number of links tested with bursts or connections. Larger sets are sampled evenly.
const MAX_SAMPLED_LINKS: usize = 24;
/// A fault of one port is idle if that port has no traffic for this long.
const MIN_IDLE_TIME: Duration = Duration::from_secs(1);

impl Nemesis {
    pub(super) async fn inject_link_fault(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: LinkFault,
        state: &mut super::FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        for link in &resolved.links {
            state.links.add(link, fault, resolved.port);
        }
        if real { self.set_rules(&state.links, resolved, fault).await } else { Ok(()) }
    }

    pub(super) async fn heal_link_fault(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: LinkFault,
        state: &mut super::FaultState,
    ) -> Result<(), RunError> {
        for link in &resolved.links {
            state.links.release(link, fault, resolved.port);
        }
        self.set_rules(&state.links, resolved, fault).await
    }

    fn links(&self) -> Result<&dyn Links, RunError> {
        Ok(self.cluster.site.links().map_err(duress_deploy_api::Error::from)?)
    }

    /// Atomically installs the current rules of a fault's links.
    async fn set_rules(
        self: &Arc<Self>,
        state: &LinkFaultState,
        resolved: &ResolvedFault,
        fault: LinkFault,
    ) -> Result<(), RunError> {
        let nemesis = self.clone();
        let links = resolved.links.iter();
        if flow_rule(fault, resolved.port).is_some() {
            let rules: Vec<_> = links.map(|link| (link.clone(), state.flow_rules(link))).collect();
            return self.on_site(move || Ok(nemesis.flows()?.set_flow_rules(&rules)?)).await?;
        }
        let rules: Vec<_> = links.map(|link| (link.clone(), state.rule(link, None))).collect();
        self.on_site(move || Ok(nemesis.links()?.set(&rules)?)).await?
    }

    /// Reads the rules and counters of these links from the site.
    async fn read_links(self: &Arc<Self>, links: &BTreeSet<Link>) -> Result<Vec<(Rule, LinkCounters)>, RunError> {
        let nemesis = self.clone();
        let links = links.iter().cloned().collect::<Vec<_>>();
        self.on_site(move || Ok(nemesis.links()?.look(&links)?)).await?
    }

    /// The number of frames on a fault's links that this kind of fault has affected so far; 0 for a host fault.
    pub(super) async fn affected_frames(self: &Arc<Self>, resolved: &ResolvedFault) -> Result<u64, RunError> {
        let Effect::Links(fault) = resolved.effect else { return Ok(0) };
        let seen = self.read_links(&resolved.links).await?;
        Ok(seen.iter().map(|(_, counters)| affected_count(&fault, counters)).sum())
    }

    /// Probes all links and lists those that don't behave as expected.
    pub(super) async fn link_problems(self: &Arc<Self>, state: &super::FaultState) -> Result<Vec<String>, RunError> {
        Ok(self.probe(&state.links, None).await?.problems)
    }

    /// Lists problems on a fault's links before injection or after the heal. Links without other faults must deliver
    /// every datagram once, intact and in order.
    pub(super) async fn burst_problems(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &super::FaultState,
    ) -> Result<Vec<String>, RunError> {
        self.unclean_links(resolved, &state.links, resolved.port).await
    }

    /// Lists a fault's links that should be open on `port`, but do not deliver a burst faithfully.
    async fn unclean_links(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &LinkFaultState,
        port: Option<u16>,
    ) -> Result<Vec<String>, RunError> {
        let links = open_links(resolved, state, port);
        let mut problems = Vec::new();
        for longer in EXTRA_WAITS.map(|wait| self.cluster.timeouts.scaled(wait)) {
            let specs = BurstSpec { count: 10, size: 1400, every: Duration::ZERO, wait: PROBE_TIMEOUT + longer };
            let bursts = self.send_bursts(links.clone(), vec![specs], port).await?;
            let affected = |v: &BurstResult| v.arrived() < v.sent || v.copies + v.damaged + v.overtaken > 0;
            problems = links
                .iter()
                .zip(bursts.first().into_iter().flatten())
                .filter(|(_, burst)| affected(burst))
                .map(|((from, to), burst)| {
                    let arrived = burst.arrived();
                    let sent = burst.sent;
                    format!("open link {from} -> {to}: {arrived} of {sent} datagrams arrived, {} duplicated, {} corrupted, {} reordered", burst.copies, burst.damaged, burst.overtaken)
                })
                .collect();
            if problems.is_empty() {
                break;
            }
        }
        Ok(problems)
    }

    /// Verifies one stage of a link fault.
    pub(super) async fn measure_links(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: LinkFault,
        state: &super::FaultState,
        stage: Stage,
    ) -> Result<FaultFindings, RunError> {
        let resolved = &active.resolved;
        if is_reset(resolved) {
            return self.measure_reset(active, state, stage).await;
        }
        let probed = self.probe(&state.links, resolved.port).await?;
        let mut findings = FaultFindings { problems: probed.problems, ..FaultFindings::default() };
        for (name, value) in [
            ("links", resolved.links.len() as f64),
            ("probes_arrived", probed.arrived as f64),
            ("probes_silent", probed.silent as f64),
        ] {
            findings.metrics.insert(name.into(), value);
        }
        let verb = if fault == LinkFault::Cut { "dropped" } else { "affected" };
        match stage {
            Stage::Start => {
                let silent = probed.silent;
                let arrived = probed.arrived;
                let scope = resolved.port.map(|port| format!("port {port}: ")).unwrap_or_default();
                findings.confirmed.push(format!("{scope}{silent} links blocked, {arrived} open"));
                let counts = match fault {
                    LinkFault::Cut => true,
                    _ => self.verify_with_bursts(resolved, fault, &state.links, &mut findings).await?,
                };
                if resolved.port.is_some() {
                    self.verify_other_ports(resolved, &state.links, &mut findings).await?;
                }
                if counts && self.affected_frames(resolved).await? == active.affected_before {
                    findings.problems.push(format!("no frame was {verb} on the faulty links"));
                }
            }
            Stage::End => {
                findings.confirmed.push("the links are restored".into());
                if fault != LinkFault::Cut {
                    findings.problems.extend(self.burst_problems(resolved, state).await?);
                }
            }
        }
        let affected = self.affected_frames(resolved).await?.saturating_sub(active.affected_before);
        findings.metrics.insert(format!("frames_{verb}").into(), affected as f64);
        findings.confirmed.push(format!("{affected} frames {verb}"));
        if let Some(port) = resolved.port {
            // The probes use the port themselves, so only the later frames show that the target does.
            let (since, by_probes) = *active.probed.get_or_init(|| (Instant::now(), affected));
            let affects_all = matches!(fault, LinkFault::Cut | LinkFault::Delay { .. });
            if affects_all && affected == by_probes && since.elapsed() >= MIN_IDLE_TIME {
                findings.record_idle(format!("the target sent nothing through port {port}; check `links` and `port`"));
            }
        }
        Ok(findings)
    }

    /// Evidence for a fault that is due before its probes finish: the links have its rules, and have applied them
    /// to at least one frame. `None` if that is not so yet.
    pub(super) async fn counter_evidence(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &super::FaultState,
    ) -> Result<Option<FaultFindings>, RunError> {
        let resolved = &active.resolved;
        let frames = self.affected_frames(resolved).await?.saturating_sub(active.affected_before);
        let hidden = matches!(resolved.effect, Effect::Links(fault)
            if fault != LinkFault::Cut && resolved.links.iter().all(|link| is_masked(&fault, &state.links.rule(link, resolved.port))));
        if (frames == 0 && !hidden) || !self.rule_problems(resolved, &state.links).await?.is_empty() {
            return Ok(None);
        }
        let links = resolved.links.len();
        let verb = if resolved.effect == Effect::Links(LinkFault::Cut) { "dropped" } else { "affected" };
        let seen = format!("{links} links have the rule and applied it to {frames} frames; the probes were cut short");
        let mut findings = FaultFindings { confirmed: vec![seen], ..FaultFindings::default() };
        findings.metrics.insert("links".into(), links as f64);
        findings.metrics.insert(format!("frames_{verb}").into(), frames as f64);
        Ok(Some(findings))
    }

    /// Lists a fault's links whose installed rule differs from the expected one.
    pub(super) async fn rule_problems(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &LinkFaultState,
    ) -> Result<Vec<String>, RunError> {
        let seen = self.read_links(&resolved.links).await?;
        let mut problems = Vec::new();
        for (link, (rule, _)) in resolved.links.iter().zip(seen) {
            let flows = self.links()?.flows().map(|flows| flows.flow_rules(link)).transpose()?.unwrap_or_default();
            if rule != state.rule(link, None) || flows != state.flow_rules(link) {
                problems.push(format!("a different rule is active on the link {} -> {}", link.0, link.1));
            }
        }
        Ok(problems)
    }

    /// Verifies a fault with probe bursts on its links, or from the installed rules if other faults mask it. Returns
    /// true if the bursts must have moved the frame counters.
    async fn verify_with_bursts(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: LinkFault,
        state: &LinkFaultState,
        findings: &mut FaultFindings,
    ) -> Result<bool, RunError> {
        findings.problems.extend(self.rule_problems(resolved, state).await?);
        let (hidden, seen): (Vec<&Link>, Vec<&Link>) =
            resolved.links.iter().partition(|link| is_masked(&fault, &state.rule(link, resolved.port)));
        if seen.is_empty() {
            findings.confirmed.push(format!("{} links have the rule, but other faults mask its effect", hidden.len()));
            return Ok(false);
        }
        let links = sample_evenly(seen);
        let rules: Vec<Rule> = links.iter().map(|link| state.rule(link, resolved.port)).collect();
        let max_latency = rules.iter().map(latency_upper_bound).max().unwrap_or_default();
        let mut problems = String::new();
        for longer in EXTRA_WAITS.map(|wait| self.cluster.timeouts.scaled(wait)) {
            let specs = plan_bursts(&fault, links.len(), max_latency + longer);
            if specs.is_empty() {
                return Ok(false);
            }
            let bursts = self.send_bursts(links.clone(), specs.clone(), resolved.port).await?;
            let (good, description, metrics) = check_bursts(&fault, &rules, &specs, &bursts);
            findings.metrics.extend(metrics.into_iter().map(|(name, value)| (name.into(), value)));
            if good {
                findings.confirmed.push(description);
                return Ok(true);
            }
            problems = description;
        }
        findings.problems.push(format!("{problems}, which is inconsistent with {fault}"));
        Ok(true)
    }

    /// Sends probe bursts over links, one after another.
    async fn send_bursts(
        self: &Arc<Self>,
        links: Vec<Link>,
        specs: Vec<BurstSpec>,
        port: Option<u16>,
    ) -> Result<Vec<Vec<BurstResult>>, RunError> {
        let nemesis = self.clone();
        self.on_site(move || {
            let _guard = nemesis.probing.lock();
            let send = |spec| match port {
                Some(port) => Ok(nemesis.flows()?.burst_on_port(port, &links, spec)?),
                None => Ok(nemesis.links()?.volley(&links, spec)?),
            };
            specs.iter().map(send).collect()
        })
        .await?
    }

    /// Makes a connection over each of these links.
    async fn connect(
        self: &Arc<Self>,
        links: Vec<Link>,
    ) -> Result<Vec<Result<Box<dyn ProbeConnection>, String>>, RunError> {
        let nemesis = self.clone();
        let connect = move || {
            let site = nemesis.links()?;
            Ok(links.iter().map(|link| site.connect(link).map_err(|e| e.to_string())).collect())
        };
        blocking(connect).await?
    }

    /// Probes every link and compares the result with its rule.
    async fn probe(self: &Arc<Self>, state: &LinkFaultState, port: Option<u16>) -> Result<ProbeSummary, RunError> {
        let mut measured = ProbeSummary::default();
        let rules = Arc::new(state.rules(port));
        for longer in EXTRA_WAITS.map(|wait| self.cluster.timeouts.scaled(wait)) {
            let nemesis = self.clone();
            let rules = rules.clone();
            measured = self.on_site(move || nemesis.probe_links(&rules, port, PROBE_TIMEOUT + longer)).await??;
            if measured.problems.is_empty() {
                break;
            }
        }
        Ok(measured)
    }

    fn probe_links(
        &self,
        rules: &HashMap<Link, Rule>,
        port: Option<u16>,
        timeout: Duration,
    ) -> Result<ProbeSummary, RunError> {
        let _guard = self.probing.lock();
        let max_latency = rules.values().map(latency_upper_bound).max().unwrap_or_default();
        let mut measured = ProbeSummary::default();
        let probes = match port {
            Some(port) => self.flows()?.probe_port(port, timeout + max_latency)?,
            None => self.links()?.probe(timeout + max_latency)?,
        };
        for LinkProbe { link, latency } in probes {
            let reached = latency.is_some();
            *(if reached { &mut measured.arrived } else { &mut measured.silent }) += 1;
            let rule = rules.get(&link).copied().unwrap_or(Rule::OPEN);
            let (a, b) = link;
            if passes_probes(&rule).is_some_and(|expected| expected != reached) {
                let claim = if reached { "should be blocked but is open" } else { "should be open but is blocked" };
                measured.problems.push(format!("link {a} -> {b} {claim}"));
            }
            if let Some(latency) = latency
                && latency < latency_lower_bound(&rule)
            {
                let delay = latency_lower_bound(&rule);
                measured
                    .problems
                    .push(format!("link {a} -> {b} has a latency of {latency:?}, less than its delay of {delay:?}"));
            }
        }
        Ok(measured)
    }
}

/// Up to [`MAX_SAMPLED_LINKS`] of a fault's links that are currently open.
fn open_links(resolved: &ResolvedFault, state: &LinkFaultState, port: Option<u16>) -> Vec<Link> {
    sample_evenly(resolved.links.iter().filter(|link| state.rule(link, port).is_open()).collect())
}

/// Like [`open_links`], but open in both directions, as a connection requires.
fn connectable(resolved: &ResolvedFault, state: &LinkFaultState) -> Vec<Link> {
    sample_evenly(resolved.links.iter().filter(|(from, to)| state.is_open_between(from, to)).collect())
}

/// An even sample of up to [`MAX_SAMPLED_LINKS`] links.
fn sample_evenly(links: Vec<&Link>) -> Vec<Link> {
    let step = links.len().div_ceil(MAX_SAMPLED_LINKS).max(1);
    links.into_iter().step_by(step).cloned().collect()
}

/// The result of probing all links.
#[derive(Default)]
struct ProbeSummary {
    arrived: usize,
    silent: usize,
    problems: Vec<String>,
}
