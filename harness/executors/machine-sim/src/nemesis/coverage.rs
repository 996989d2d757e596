//! Counts which faults hit which roles in which cluster states.

use duress_fault::{Effect, LinkFault, ResolvedFault};
use duress_target_api::Role;

use crate::host::role_name;
use crate::state::ActiveRun;

impl ActiveRun<'_> {
    /// Counts that a node replaces its log by a snapshot.
    pub(crate) fn cover_snapshot(&mut self, node: usize) {
        let roles = self.roles();
        let context = self.situation(&roles);
        let role = roles[node].map_or("dead node", role_name);
        self.s.coverage.count("snapshot", role, context);
    }

    fn roles(&self) -> Vec<Option<Role>> {
        (0..self.plan.config.nodes.len()).map(|node| self.status(node).map(|status| status.role)).collect()
    }

    /// Counts the roles that a fault hits, with the cluster's state.
    pub(super) fn cover(&mut self, resolved: &ResolvedFault) {
        let nodes = self.plan.config.nodes.len();
        let roles = self.roles();
        let context = self.situation(&roles);
        let role = |host: usize| match roles.get(host) {
            None => "client",
            Some(None) => "dead node",
            Some(Some(role)) => role_name(*role),
        };
        let links = self.links_of(resolved);
        if links.is_empty() {
            for host in self.victims(resolved) {
                self.s.coverage.count(resolved.kind, role(host), context);
            }
            return;
        }
        // Per host: whether one of its links is hit, and how many of those come from nodes.
        let mut hits = vec![(false, 0); nodes + self.plan.config.clients.len()];
        for (from, to) in links {
            (hits[from].0, hits[to].0) = (true, true);
            hits[to].1 += usize::from(from < nodes);
        }
        // A node that can't hear a majority of the nodes, itself included, is isolated.
        for (node, (hit, incoming)) in hits.into_iter().take(nodes).enumerate() {
            let isolated = resolved.effect == Effect::Links(LinkFault::Cut) && (nodes - incoming) * 2 <= nodes;
            if isolated {
                self.s.coverage.count("isolated", role(node), context);
            } else if hit {
                self.s.coverage.count(resolved.kind, role(node), context);
            }
        }
    }

    /// Describes the cluster's state.
    fn situation(&self, roles: &[Option<Role>]) -> &'static str {
        let any = |wanted: Role| roles.iter().flatten().any(|role| *role == wanted);
        let leaders = roles.iter().flatten().filter(|role| role.leads()).count();
        let leaderless = any(Role::Replica);
        if any(Role::Candidate) {
            "during an election"
        } else if leaders > 1 {
            "with two leaders"
        } else if leaders == 0 && !leaderless {
            "without a leader"
        } else if any(Role::Recovering) {
            "while a node recovers"
        } else if self.s.busy_slots > 0 {
            "with operations under way"
        } else {
            "at rest"
        }
    }
}
