//! Combines the active link faults into the rules that each link should have.

use std::collections::HashMap;

use duress_core::history::Host;
use duress_deploy_api::flows::FlowRule;
use duress_deploy_api::links::{Link, Rule};
use duress_fault::LinkFault;

use super::evidence::rule_of;

/// The state of the active link faults.
#[derive(Default)]
pub(in crate::nemesis) struct LinkFaultState {
    /// The faults of each link, with the port that they are limited to.
    faults: HashMap<Link, Vec<(LinkFault, Option<u16>)>>,
}

/// The rule of a fault that a link's own [`Rule`] cannot express.
pub(super) fn flow_rule(fault: LinkFault, port: Option<u16>) -> Option<FlowRule> {
    let reset_after = if let LinkFault::ResetAfter { bytes } = fault { Some(bytes) } else { None };
    (port.is_some() || reset_after.is_some()).then(|| FlowRule { port, rule: rule_of(&fault), reset_after })
}

impl LinkFaultState {
    /// The combined rule for a port of the link. `None` stands for the ports without faults of their own.
    pub(super) fn rule(&self, link: &Link, port: Option<u16>) -> Rule {
        let faults = self.faults.get(link).into_iter().flatten().filter(|(_, only)| only.is_none() || *only == port);
        faults.map(|(fault, _)| rule_of(fault)).fold(Rule::OPEN, Rule::combine)
    }

    pub(super) fn rules(&self, port: Option<u16>) -> HashMap<Link, Rule> {
        self.faults.keys().map(|link| (link.clone(), self.rule(link, port))).collect()
    }

    pub(super) fn flow_rules(&self, link: &Link) -> Vec<FlowRule> {
        self.faults.get(link).into_iter().flatten().filter_map(|(fault, port)| flow_rule(*fault, *port)).collect()
    }

    /// Whether both directions between two hosts are free of faults, apart from those of single ports.
    pub(in crate::nemesis) fn is_open_between(&self, a: &Host, b: &Host) -> bool {
        let links = [(a.clone(), b.clone()), (b.clone(), a.clone())];
        links.iter().filter_map(|link| self.faults.get(link)).flatten().all(|(_, port)| port.is_some())
    }

    pub(super) fn add(&mut self, link: &Link, fault: LinkFault, port: Option<u16>) {
        self.faults.entry(link.clone()).or_default().push((fault, port));
    }

    pub(super) fn release(&mut self, link: &Link, fault: LinkFault, port: Option<u16>) {
        if let Some(faults) = self.faults.get_mut(link) {
            if let Some(at) = faults.iter().position(|other| *other == (fault, port)) {
                faults.remove(at);
            }
            if faults.is_empty() {
                self.faults.remove(link);
            }
        }
    }
}
