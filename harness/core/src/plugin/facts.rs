//! The properties of one configuration of a target.

use std::borrow::Cow;
use std::time::Duration;

use smol_str::{SmolStr, format_smolstr};

/// The topology, guarantees and assumptions of a target configuration. All target-specific decisions of the harness are
/// based on these.
#[derive(Clone, Debug, PartialEq)]
pub struct TargetFacts {
    /// The node groups. Groups that serve clients come first, and there is at least one.
    pub groups: Vec<Group>,
    /// Whether the target has a leader.
    pub leads: bool,
    /// Whether the leader is elected.
    pub elects: bool,
    /// The roles that nodes report.
    pub roles: &'static [&'static str],
    /// The smallest number such that any that many nodes guarantee availability while the rest are down or partitioned.
    /// `None` if there is no such guarantee, or it requires all nodes.
    pub quorum: Option<u16>,
    /// Whether clients should stay with the node that last responded, as when one node serves all requests.
    pub sticky: bool,
    /// Whether all client-facing nodes converge on the same log.
    pub has_log: bool,
    /// Whether a retried request takes effect at most once. If not, clients never retry an indeterminate request.
    pub exactly_once: bool,
    /// Whether a lock may be granted again before the previous lease expires. Clients that check fencing tokens remain
    /// safe.
    pub regrants: bool,
    /// The timeout after which a client tries another node.
    pub attempt_timeout: Duration,
    /// The timeout for a node, or the cluster at startup, to become ready.
    pub ready: Duration,
    /// The convergence time after the last fault, which delays the final reads. Targets with a log wait for their logs
    /// instead.
    pub settle: Duration,
    /// The failure detection timeout. Much shorter faults go unnoticed.
    pub notice: Duration,
    /// The maximum relative clock drift that the guarantees tolerate, in parts per million. `None` if they do not
    /// depend on clock rates.
    pub clock_drift_ppm: Option<u32>,
    /// Whether the target assumes timely messages and no process pauses. If so, its default faults are only those of
    /// its [`Tolerance`](super::Tolerance).
    pub synchronous: bool,
    /// The function of availability probes. Each probe uses a new key (`probe-1`, `probe-2`, …) and the value 1.
    pub probe: &'static str,
    /// The supported functions.
    pub functions: Cow<'static, [&'static str]>,
    /// Whether clients also accept unlisted functions, as user-written clients do.
    pub open: bool,
    /// The strongest guaranteed isolation level, named as for `duress check --level`. Empty if unspecified.
    pub isolation: &'static str,
    /// The number of Byzantine nodes that the guarantees tolerate.
    pub liars: u16,
    /// The guarantees, in one sentence.
    pub promises: Cow<'static, str>,
    /// The assumptions, in one sentence. Empty if there are none.
    pub assumes: Cow<'static, str>,
    /// The findings of static analysis of the configuration.
    pub rules: Vec<Rule>,
}

/// A property that follows from a configuration's settings alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether the rule weakens the guarantees below what workloads check. Violations then depend on chance, so one
    /// passing run proves little. Otherwise the rule is a cost or a risk.
    pub breaks: bool,
    /// The property, as a sentence without a full stop: `there are two nodes, so …`.
    pub what: &'static str,
    /// The reason, in the same form.
    pub why: &'static str,
}

impl Rule {
    /// A rule that breaks a guarantee.
    pub const fn breaks(what: &'static str, why: &'static str) -> Rule {
        Rule { breaks: true, what, why }
    }

    /// A rule that describes a cost or a risk.
    pub const fn costs(what: &'static str, why: &'static str) -> Rule {
        Rule { breaks: false, what, why }
    }
}

impl Default for TargetFacts {
    /// No nodes, no guarantees, and attempt and detection timeouts of 500 ms.
    fn default() -> TargetFacts {
        let timeout = Duration::from_millis(500);
        TargetFacts {
            groups: Vec::new(),
            leads: false,
            elects: false,
            roles: &[],
            quorum: None,
            sticky: false,
            has_log: false,
            exactly_once: false,
            regrants: false,
            attempt_timeout: timeout,
            ready: Duration::from_secs(20),
            settle: Duration::ZERO,
            notice: timeout,
            clock_drift_ppm: None,
            synchronous: false,
            probe: "write",
            functions: Cow::Borrowed(&[]),
            open: false,
            isolation: "",
            liars: 0,
            promises: "".into(),
            assumes: "".into(),
            rules: Vec::new(),
        }
    }
}

/// A group of nodes of the same kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The group's name: `servers`, `sentinels`.
    pub name: SmolStr,
    /// The prefix of node names, which are numbered from 1.
    pub prefix: SmolStr,
    /// The number of nodes.
    pub count: u16,
    /// Whether the nodes serve clients.
    pub serves: bool,
    /// The option that sets the count, if any.
    pub option: Option<&'static str>,
}

impl Group {
    /// The nodes that serve clients: `n1`, `n2`, …; the option [`nodes`](crate::plugin::Opt::nodes) counts
    /// them.
    pub fn servers(count: u16) -> Group {
        let name = SmolStr::new_static("servers");
        let prefix = SmolStr::new_static("n");
        Group { name, prefix, count, serves: true, option: Some("nodes") }
    }

    /// The names of the group's nodes.
    pub fn names(&self) -> impl Iterator<Item = SmolStr> {
        (1..=self.count).map(|number| format_smolstr!("{}{number}", self.prefix))
    }
}

impl TargetFacts {
    /// The total number of nodes.
    pub fn nodes(&self) -> u16 {
        self.groups.iter().map(|group| group.count).sum()
    }

    /// The number of client-facing nodes, which come first.
    pub fn serving_nodes(&self) -> u16 {
        self.groups.iter().take_while(|group| group.serves).map(|group| group.count).sum()
    }

    /// The names of all nodes.
    pub fn names(&self) -> Vec<SmolStr> {
        self.groups.iter().flat_map(Group::names).collect()
    }

    /// The first rule that weakens the guarantees below what workloads check.
    pub fn caveat(&self) -> Option<&'static str> {
        self.rules.iter().find(|rule| rule.breaks).map(|rule| rule.what)
    }

    /// Whether the target supports `function`.
    pub fn serves(&self, function: &str) -> bool {
        self.functions.contains(&function)
    }
}

/// A planted bug: a small, realistic deviation, to test the tester with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bug {
    /// The name, in kebab-case.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The workload that exposes the bug, if a specific one is needed.
    pub workload: Option<&'static str>,
}

/// The name that disables a scenario's planted bug.
pub const NO_BUG: &str = "none";
