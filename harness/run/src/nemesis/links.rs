//! Translates link faults into rules and verifies them with probes.
//!
//! There are three measurements. Small probes on all links distinguish cut links from open ones and measure latency.
//! Bursts of numbered datagrams on a fault's own links give statistics ([`evidence`]). TCP connections opened
//! beforehand show resets. A fault that another one masks, such as loss on a cut link, can't be measured, so we only
//! check that the backend reports its rule.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::links::{Connection, Counters, Link, Links, Probed, Rule, Shots, Volley};
use duress_fault::{Effect, LinkHarm, Resolved};

use super::{Found, InForce, Nemesis, blocking};
use crate::RunError;
use evidence::{SILENCE, harmed, is_hidden, judge, passes_probes, quickest, rule_of, shots, slowest};

/// The extra wait for each attempt at a measurement. Failed measurements are retried, because on a busy machine several
/// probes in a row may be late.
pub(super) const LONGER_WAITS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(100), Duration::from_millis(500), Duration::from_secs(2)];
/// The maximum number of links tested with bursts or connections. Larger sets are sampled evenly.
const LOOKED_AT: usize = 24;

/// The state of the active link faults.
#[derive(Default)]
pub(super) struct Force {
    harms: BTreeMap<Link, Vec<LinkHarm>>,
    /// Connections opened before a reset fault, to observe the reset.
    connections: Mutex<Vec<Box<dyn Connection>>>,
}

impl Force {
    /// The combined rule that the link should have.
    fn rule(&self, link: &Link) -> Rule {
        let harms = self.harms.get(link).into_iter().flatten();
        harms.map(rule_of).fold(Rule::OPEN, Rule::and)
    }

    /// Whether both directions between two hosts are free of faults.
    pub(super) fn is_open_between(&self, a: &Host, b: &Host) -> bool {
        [(a, b), (b, a)].into_iter().all(|(from, to)| self.rule(&(from.clone(), to.clone())).is_open())
    }

    fn rules(&self) -> BTreeMap<Link, Rule> {
        self.harms.keys().map(|link| (link.clone(), self.rule(link))).collect()
    }

    fn release(&mut self, link: &Link, harm: LinkHarm) {
        if let Some(harms) = self.harms.get_mut(link) {
            if let Some(at) = harms.iter().position(|other| *other == harm) {
                harms.swap_remove(at);
            }
            if harms.is_empty() {
                self.harms.remove(link);
            }
        }
    }
}

impl Nemesis {
    pub(super) async fn harm_links(
        self: &Arc<Self>,
        resolved: &Resolved,
        harm: LinkHarm,
        force: &mut super::Force,
        real: bool,
    ) -> Result<(), RunError> {
        if harm == LinkHarm::Reset {
            let links = connectable(resolved, &force.links);
            let connections = self.connect(links).await?.into_iter().flatten().collect();
            *force.links.connections.lock().unwrap_or_else(PoisonError::into_inner) = connections;
        }
        for link in &resolved.links {
            force.links.harms.entry(link.clone()).or_default().push(harm);
        }
        if real { self.set_rules(&force.links, &resolved.links).await } else { Ok(()) }
    }

    pub(super) async fn mend_links(
        self: &Arc<Self>,
        resolved: &Resolved,
        harm: LinkHarm,
        force: &mut super::Force,
    ) -> Result<(), RunError> {
        for link in &resolved.links {
            force.links.release(link, harm);
        }
        self.set_rules(&force.links, &resolved.links).await
    }

    fn links(&self) -> Result<&dyn Links, RunError> {
        Ok(self.cluster.site.links().map_err(duress_deploy_api::Error::from)?)
    }

    /// Atomically installs the current rules of the changed links.
    async fn set_rules(self: &Arc<Self>, force: &Force, changed: &BTreeSet<Link>) -> Result<(), RunError> {
        let rules: Vec<_> = changed.iter().map(|link| (link.clone(), force.rule(link))).collect();
        let nemesis = self.clone();
        blocking(move || Ok(nemesis.links()?.set(&rules)?)).await?
    }

    /// Reads the rules and counters of these links from the site.
    async fn look(self: &Arc<Self>, links: &BTreeSet<Link>) -> Result<Vec<(Rule, Counters)>, RunError> {
        let (nemesis, links) = (self.clone(), links.iter().cloned().collect::<Vec<_>>());
        blocking(move || Ok(nemesis.links()?.look(&links)?)).await?
    }

    /// The number of frames on a fault's links that this kind of fault has affected so far; 0 for a host fault.
    pub(super) async fn harmed_frames(self: &Arc<Self>, resolved: &Resolved) -> Result<u64, RunError> {
        let Effect::Links(harm) = resolved.effect else { return Ok(0) };
        let seen = self.look(&resolved.links).await?;
        Ok(seen.iter().map(|(_, counters)| harmed(&harm, counters)).sum())
    }

    /// Probes all links and lists those that don't behave as expected.
    pub(super) async fn wrong_links(self: &Arc<Self>, force: &super::Force) -> Result<Vec<String>, RunError> {
        Ok(self.probe(&force.links).await?.wrong)
    }

    /// Lists problems on a fault's links before injection or after the heal. Links without other faults must deliver
    /// every datagram once, intact and in order.
    pub(super) async fn wrong_volley(
        self: &Arc<Self>,
        resolved: &Resolved,
        force: &super::Force,
    ) -> Result<Vec<String>, RunError> {
        let links = open_links(resolved, &force.links);
        let mut wrong = Vec::new();
        for longer in LONGER_WAITS {
            let shots = Shots { count: 10, size: 1400, every: Duration::ZERO, wait: SILENCE + longer };
            let volleys = self.fire(links.clone(), vec![shots]).await?;
            let harmed = |v: &Volley| v.arrived() < v.sent || v.copies + v.damaged + v.overtaken > 0;
            wrong = links
                .iter()
                .zip(volleys.first().into_iter().flatten())
                .filter(|(_, volley)| harmed(volley))
                .map(|((from, to), volley)| {
                    let (arrived, sent) = (volley.arrived(), volley.sent);
                    format!("of {sent} datagrams over the open link {from} -> {to} {arrived} arrived, {} of them twice, {} damaged and {} out of order", volley.copies, volley.damaged, volley.overtaken)
                })
                .collect();
            if wrong.is_empty() {
                break;
            }
        }
        Ok(wrong)
    }

    /// Verifies one stage of a link fault.
    pub(super) async fn measure_links(
        self: &Arc<Self>,
        in_force: &InForce,
        harm: LinkHarm,
        force: &super::Force,
        stage: Stage,
    ) -> Result<Found, RunError> {
        let resolved = &in_force.resolved;
        let probed = self.probe(&force.links).await?;
        let mut found = Found { wrong: probed.wrong, ..Found::default() };
        for (name, figure) in [
            ("links", resolved.links.len() as f64),
            ("probes_arrived", probed.arrived as f64),
            ("probes_silent", probed.silent as f64),
        ] {
            found.figures.insert(name.into(), figure);
        }
        let word = if harm == LinkHarm::Cut { "dropped" } else { "harmed" };
        match stage {
            Stage::Start => {
                let (silent, arrived) = (probed.silent, probed.arrived);
                found.seen.push(format!("probes: {silent} links silent, {arrived} open, all as claimed"));
                let counts = match harm {
                    LinkHarm::Cut => true,
                    LinkHarm::Reset => self.see_resets(resolved, &force.links, &mut found).await?,
                    _ => self.see_volleys(resolved, harm, &force.links, &mut found).await?,
                };
                if counts && self.harmed_frames(resolved).await? == in_force.harmed_before {
                    found.wrong.push(format!("no frame was {word} on the links that are hit"));
                }
            }
            Stage::End => {
                found.seen.push("probes: the links carry frames again".into());
                match harm {
                    LinkHarm::Cut => {}
                    LinkHarm::Reset => {
                        let made = self.connect(connectable(resolved, &force.links)).await?;
                        found
                            .wrong
                            .extend(made.into_iter().filter_map(|made| {
                                made.and_then(|made| made.carry().map_err(|e| e.to_string())).err()
                            }));
                    }
                    _ => found.wrong.extend(self.wrong_volley(resolved, force).await?),
                }
            }
        }
        let harmed = self.harmed_frames(resolved).await?.saturating_sub(in_force.harmed_before);
        found.figures.insert(format!("frames_{word}").into(), harmed as f64);
        found.seen.push(format!("{harmed} frames were {word}"));
        Ok(found)
    }

    /// Evidence for a fault that is due before its probes finish: the links have its rules, and have applied them
    /// to at least one frame. `None` if that is not so yet.
    pub(super) async fn counter_evidence(
        self: &Arc<Self>,
        in_force: &InForce,
        force: &super::Force,
    ) -> Result<Option<Found>, RunError> {
        let resolved = &in_force.resolved;
        let frames = self.harmed_frames(resolved).await?.saturating_sub(in_force.harmed_before);
        let hidden = matches!(resolved.effect, Effect::Links(harm)
            if harm != LinkHarm::Cut && resolved.links.iter().all(|link| is_hidden(&harm, &force.links.rule(link))));
        if (frames == 0 && !hidden) || !self.wrong_rules(resolved, &force.links).await?.is_empty() {
            return Ok(None);
        }
        let links = resolved.links.len();
        let word = if resolved.effect == Effect::Links(LinkHarm::Cut) { "dropped" } else { "harmed" };
        let seen = format!("{links} links have the rule and applied it to {frames} frames; the probes were cut short");
        let figures = [("links".into(), links as f64), (format!("frames_{word}").into(), frames as f64)].into();
        Ok(Some(Found { seen: vec![seen], figures, ..Found::default() }))
    }

    /// Lists a fault's links whose installed rule differs from the expected one.
    async fn wrong_rules(self: &Arc<Self>, resolved: &Resolved, force: &Force) -> Result<Vec<String>, RunError> {
        let seen = self.look(&resolved.links).await?;
        let unset = resolved.links.iter().zip(seen).filter(|(link, (rule, _))| *rule != force.rule(link));
        Ok(unset.map(|((from, to), _)| format!("another rule is in force on the link {from} -> {to}")).collect())
    }

    /// Verifies that the connections opened beforehand were reset. Returns false if other faults prevented opening any.
    async fn see_resets(
        self: &Arc<Self>,
        resolved: &Resolved,
        force: &Force,
        found: &mut Found,
    ) -> Result<bool, RunError> {
        found.wrong.extend(self.wrong_rules(resolved, force).await?);
        let connections = std::mem::take(&mut *force.connections.lock().unwrap_or_else(PoisonError::into_inner));
        let count = connections.len();
        if count == 0 {
            found.seen.push(format!("{} links have the rule, which other faults hide", resolved.links.len()));
            return Ok(false);
        }
        let reset = |all: Vec<Box<dyn Connection>>| {
            all.into_iter().filter_map(|one| one.see_reset().err().map(|e| e.to_string())).collect::<Vec<_>>()
        };
        found.wrong.extend(blocking(move || reset(connections)).await?);
        found.figures.insert("connections_reset".into(), count as f64);
        found.seen.push(format!("{count} connections were reset at both ends"));
        Ok(true)
    }

    /// Verifies a fault with probe bursts on its links, or from the installed rules if other faults mask it. Returns
    /// true if the bursts must have moved the frame counters.
    async fn see_volleys(
        self: &Arc<Self>,
        resolved: &Resolved,
        harm: LinkHarm,
        force: &Force,
        found: &mut Found,
    ) -> Result<bool, RunError> {
        found.wrong.extend(self.wrong_rules(resolved, force).await?);
        let (hidden, seen): (Vec<&Link>, Vec<&Link>) =
            resolved.links.iter().partition(|link| is_hidden(&harm, &force.rule(link)));
        if seen.is_empty() {
            found.seen.push(format!("{} links have the rule, which other faults hide", hidden.len()));
            return Ok(false);
        }
        let links = spread(seen);
        let rules: Vec<Rule> = links.iter().map(|link| force.rule(link)).collect();
        let patience = rules.iter().map(slowest).max().unwrap_or_default();
        let mut wrong = String::new();
        for longer in LONGER_WAITS {
            let shots = shots(&harm, links.len(), patience + longer);
            if shots.is_empty() {
                return Ok(false);
            }
            let volleys = self.fire(links.clone(), shots.clone()).await?;
            let (good, words, figures) = judge(&harm, &rules, &shots, &volleys);
            found.figures.extend(figures.into_iter().map(|(name, figure)| (name.into(), figure)));
            if good {
                found.seen.push(words);
                return Ok(true);
            }
            wrong = words;
        }
        found.wrong.push(format!("{wrong}, which doesn't fit a {harm}"));
        Ok(true)
    }

    /// Sends probe bursts over links, one after another.
    async fn fire(self: &Arc<Self>, links: Vec<Link>, shots: Vec<Shots>) -> Result<Vec<Vec<Volley>>, RunError> {
        let nemesis = self.clone();
        blocking(move || {
            let _alone = nemesis.probing.lock().unwrap_or_else(PoisonError::into_inner);
            let site = nemesis.links()?;
            shots.iter().map(|shots| Ok(site.volley(&links, shots)?)).collect()
        })
        .await?
    }

    /// Makes a connection over each of these links.
    async fn connect(self: &Arc<Self>, links: Vec<Link>) -> Result<Vec<Result<Box<dyn Connection>, String>>, RunError> {
        let nemesis = self.clone();
        let connect = move || {
            let site = nemesis.links()?;
            Ok(links.iter().map(|link| site.connect(link).map_err(|e| e.to_string())).collect())
        };
        blocking(connect).await?
    }

    /// Probes every link and compares the result with its rule.
    async fn probe(self: &Arc<Self>, force: &Force) -> Result<LinksMeasured, RunError> {
        let mut measured = LinksMeasured::default();
        let rules = Arc::new(force.rules());
        for longer in LONGER_WAITS {
            let (nemesis, rules) = (self.clone(), rules.clone());
            measured = blocking(move || nemesis.probe_links(&rules, SILENCE + longer)).await??;
            if measured.wrong.is_empty() {
                break;
            }
        }
        Ok(measured)
    }

    fn probe_links(&self, rules: &BTreeMap<Link, Rule>, silence: Duration) -> Result<LinksMeasured, RunError> {
        let _alone = self.probing.lock().unwrap_or_else(PoisonError::into_inner);
        let longest = rules.values().map(slowest).max().unwrap_or_default();
        let mut measured = LinksMeasured::default();
        for Probed { link, latency } in self.links()?.probe(silence + longest)? {
            let reached = latency.is_some();
            *(if reached { &mut measured.arrived } else { &mut measured.silent }) += 1;
            let rule = rules.get(&link).copied().unwrap_or(Rule::OPEN);
            let (a, b) = link;
            if passes_probes(&rule).is_some_and(|expected| expected != reached) {
                let claim = if reached { "carries frames though it is cut" } else { "is silent though it is open" };
                measured.wrong.push(format!("link {a} -> {b} {claim}"));
            }
            if let Some(latency) = latency
                && latency < quickest(&rule)
            {
                let delay = quickest(&rule);
                measured.wrong.push(format!("link {a} -> {b} takes {latency:?}, less than its delay of {delay:?}"));
            }
        }
        Ok(measured)
    }
}

/// Up to [`MAX_SAMPLED_LINKS`] of a fault's links that are currently open.
fn open_links(resolved: &Resolved, force: &Force) -> Vec<Link> {
    spread(resolved.links.iter().filter(|link| force.rule(link).is_open()).collect())
}

/// Like [`open_links`], but open in both directions, as a connection requires.
fn connectable(resolved: &Resolved, force: &Force) -> Vec<Link> {
    spread(resolved.links.iter().filter(|(from, to)| force.is_open_between(from, to)).collect())
}

/// An even sample of up to [`MAX_SAMPLED_LINKS`] links.
fn spread(links: Vec<&Link>) -> Vec<Link> {
    let step = links.len().div_ceil(LOOKED_AT).max(1);
    links.into_iter().step_by(step).cloned().collect()
}

/// The result of probing all links.
#[derive(Default)]
struct LinksMeasured {
    arrived: usize,
    silent: usize,
    wrong: Vec<String>,
}
