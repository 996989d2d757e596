//! Faults that fail single requests: lost replies and failed name lookups. No probe is sent, so the evidence is the number
//! of the target's own requests that a fault has met.

use std::collections::BTreeMap;

use duress_core::history::{Host, Stage};
use duress_fault::HostFault;

use super::{FaultFindings, InjectedFault, Nemesis};
use crate::RunError;

#[derive(Default)]
pub(super) struct RequestFaultState {
    /// By fault and node.
    active: BTreeMap<(u64, Host), HostFault>,
    /// The requests that had failed on each fault's nodes before it began.
    failed_before: BTreeMap<u64, u64>,
    /// The requests that failed during each healed fault.
    failed: BTreeMap<u64, u64>,
}

impl RequestFaultState {
    /// The fault of the same kind that applies to a node: the largest loss, or the latest failure of lookups.
    fn effective(&self, host: &Host, like: HostFault) -> Option<HostFault> {
        let alike = self.active.iter().filter(|((_, node), fault)| node == host && fault.kind() == like.kind());
        alike.map(|(_, fault)| *fault).max_by_key(|fault| lost_share(*fault))
    }
}

fn lost_share(fault: HostFault) -> u32 {
    if let HostFault::LostReply(share) = fault { share.parts() } else { 0 }
}

impl Nemesis {
    pub(super) fn fail_requests(
        &self,
        active: &InjectedFault,
        fault: HostFault,
        state: &mut RequestFaultState,
        real: bool,
    ) -> Result<(), RunError> {
        state.failed_before.insert(active.number, self.failed_requests(active, fault)?);
        state.active.extend(active.resolved.hosts.iter().map(|host| ((active.number, host.clone()), fault)));
        if real { self.install_request_faults(active, fault, state) } else { Ok(()) }
    }

    pub(super) fn heal_requests(
        &self,
        active: &InjectedFault,
        fault: HostFault,
        state: &mut RequestFaultState,
    ) -> Result<(), RunError> {
        state.active.retain(|(number, _), _| *number != active.number);
        self.install_request_faults(active, fault, state)?;
        let before = state.failed_before.remove(&active.number).unwrap_or_default();
        state.failed.insert(active.number, self.failed_requests(active, fault)? - before);
        Ok(())
    }

    pub(super) fn measure_requests(
        &self,
        active: &InjectedFault,
        fault: HostFault,
        state: &RequestFaultState,
        stage: Stage,
    ) -> Result<FaultFindings, RunError> {
        let mut findings = FaultFindings::default();
        let hosts = active.resolved.hosts.join(", ");
        for host in &active.resolved.hosts {
            if self.installed(host, fault)?.0 != state.effective(host, fault) {
                findings.problems.push(format!("a different rule is active on {host}"));
            }
        }
        let Some(&failed) = state.failed.get(&active.number).filter(|_| stage == Stage::End) else {
            findings.confirmed.push(format!("the rule is active on {hosts}"));
            return Ok(findings);
        };
        let (metric, noun, idle) = match fault {
            HostFault::LostReply(_) => {
                ("replies_lost", "replies lost", "lost no reply; select a server, or raise `share`")
            }
            _ => ("queries_failed", "DNS queries failed", "looked up no name; add a fault that breaks connections"),
        };
        findings.metrics.insert(metric.into(), failed as f64);
        findings.confirmed.push(format!("{failed} {noun}"));
        if failed == 0 {
            findings.record_idle(format!("{hosts} {idle}"));
        }
        Ok(findings)
    }

    fn install_request_faults(
        &self,
        active: &InjectedFault,
        fault: HostFault,
        state: &RequestFaultState,
    ) -> Result<(), RunError> {
        for host in &active.resolved.hosts {
            match (fault, &self.cluster.dns, state.effective(host, fault)) {
                (_, Some(dns), Some(HostFault::DnsFailure(how))) => dns.lock().of(host).failure = Some(how),
                (HostFault::DnsFailure(_), Some(dns), _) => dns.lock().of(host).failure = None,
                (_, _, loss) => self.flows()?.lose_replies(host, loss.map_or(0, lost_share))?,
            }
        }
        Ok(())
    }

    /// The fault of the same kind that the fabric or the resolver reports for a node, and the requests that it has failed.
    fn installed(&self, host: &Host, like: HostFault) -> Result<(Option<HostFault>, u64), RunError> {
        if let (HostFault::DnsFailure(_), Some(dns)) = (like, &self.cluster.dns) {
            let mut resolvers = dns.lock();
            let own = resolvers.of(host);
            return Ok((own.failure.map(HostFault::DnsFailure), own.failed));
        }
        let loss = self.flows()?.reply_loss(host)?;
        Ok(((loss.share > 0).then(|| HostFault::LostReply(duress_fault::Share::ppm(loss.share))), loss.lost))
    }

    fn failed_requests(&self, active: &InjectedFault, fault: HostFault) -> Result<u64, RunError> {
        active.resolved.hosts.iter().map(|host| Ok(self.installed(host, fault)?.1)).sum()
    }
}
