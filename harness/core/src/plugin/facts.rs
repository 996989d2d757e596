//! What one configuration of a target is.

use std::borrow::Cow;
use std::time::Duration;

use smol_str::{SmolStr, format_smolstr};

/// What one configuration of a target consists of, promises and assumes. Everything that the core
/// decides by the target, it decides by this.
#[derive(Clone, Debug, PartialEq)]
pub struct Facts {
    /// Its nodes. Groups that clients ask come first, and there is one.
    pub groups: Vec<Group>,
    /// Whether one of its nodes leads.
    pub leads: bool,
    /// Whether that one is elected by the others.
    pub elects: bool,
    /// The roles that a node says it has.
    pub roles: &'static [&'static str],
    /// The least number of nodes, whichever they are, with which it promises to serve while all
    /// others are down or cut off. `None` if it promises that of no number of them, or only of all.
    pub quorum: Option<u16>,
    /// Whether a client does best to go on asking the node that answered it last: where one node
    /// serves everybody.
    pub sticky: bool,
    /// Whether all nodes that clients ask end up with the same log.
    pub has_log: bool,
    /// Whether a request that is repeated takes effect once at most. If not, clients never repeat
    /// one that may have taken effect.
    pub exactly_once: bool,
    /// Whether it may grant a lock anew while the lease of an earlier grant runs. Its tokens tell which is
    /// newer: who heeds them is not harmed.
    pub regrants: bool,
    /// How long its clients wait for a node's answer before they ask another.
    pub attempt_timeout: Duration,
    /// How long a node, or all of it at its start, may take to serve.
    pub ready: Duration,
    /// How long after the last fault its nodes may take to tell each other everything: the last reads wait
    /// for that. Those that have a log are waited for by that.
    pub settle: Duration,
    /// How long it waits before it takes a silent node for dead: faults much shorter than this are
    /// not noticed.
    pub notice: Duration,
    /// By how many parts per million the rates of two clocks may differ for what it promises.
    /// `None` if it relies on no clock's rate.
    pub clock_drift_ppm: Option<u32>,
    /// Whether it relies on messages that are never late, and on nodes that never stand still. Then nothing is done to
    /// it unless somebody asks for that.
    pub synchronous: bool,
    /// The name of the operation by which nodes are asked whether they serve; it is about a thing of
    /// its own each time (`probe-1`, `probe-2`, …), with the value 1.
    pub probe: &'static str,
    /// The names of the operations that it serves.
    pub functions: Cow<'static, [&'static str]>,
    /// Whether its clients answer for whatever else they are asked: those of the user's own making do.
    pub open: bool,
    /// The strongest isolation level that its transactions keep, as `duress check --level` names it; empty
    /// if it says nothing of that.
    pub isolation: &'static str,
    /// How many of its nodes may lie to the others without breaking a promise.
    pub liars: u16,
    /// What it promises, in a sentence.
    pub promises: Cow<'static, str>,
    /// Under which conditions, in a sentence; empty if there are none.
    pub assumes: Cow<'static, str>,
    /// What is known of it without a run.
    pub rules: Vec<Rule>,
}

/// Something that holds of a configuration by its settings alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether it promises less by it than workloads are judged by: what goes wrong then is a matter of chance, and
    /// one run in which nothing did proves little. Otherwise it is a price or a risk.
    pub breaks: bool,
    /// What holds, in a sentence without its end: `there are two nodes, so …`.
    pub what: &'static str,
    /// The reason behind it, likewise.
    pub why: &'static str,
}

impl Rule {
    /// A rule by which a promise breaks.
    pub const fn breaks(what: &'static str, why: &'static str) -> Rule {
        Rule { breaks: true, what, why }
    }

    /// A price or a risk.
    pub const fn costs(what: &'static str, why: &'static str) -> Rule {
        Rule { breaks: false, what, why }
    }
}

impl Default for Facts {
    /// No nodes and no promises; half a second of patience.
    fn default() -> Facts {
        let patience = Duration::from_millis(500);
        Facts {
            groups: Vec::new(),
            leads: false,
            elects: false,
            roles: &[],
            quorum: None,
            sticky: false,
            has_log: false,
            exactly_once: false,
            regrants: false,
            attempt_timeout: patience,
            ready: Duration::from_secs(20),
            settle: Duration::ZERO,
            notice: patience,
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

/// Nodes of one sort.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// What they are: `servers`, `sentinels`.
    pub name: SmolStr,
    /// What each is called: this and a number from one.
    pub prefix: SmolStr,
    /// How many there are.
    pub count: u16,
    /// Whether clients ask them.
    pub serves: bool,
    /// The option that says how many there are, if one does.
    pub option: Option<&'static str>,
}

impl Group {
    /// The nodes that serve clients: `n1`, `n2`, …; the option [`nodes`](crate::plugin::Opt::nodes) counts
    /// them.
    pub fn servers(count: u16) -> Group {
        let (name, prefix) = (SmolStr::new_static("servers"), SmolStr::new_static("n"));
        Group { name, prefix, count, serves: true, option: Some("nodes") }
    }

    /// Their names.
    pub fn names(&self) -> impl Iterator<Item = SmolStr> {
        (1..=self.count).map(|number| format_smolstr!("{}{number}", self.prefix))
    }
}

impl Facts {
    /// How many nodes there are.
    pub fn nodes(&self) -> u16 {
        self.groups.iter().map(|group| group.count).sum()
    }

    /// How many nodes clients ask: the first so many.
    pub fn asked(&self) -> u16 {
        self.groups.iter().take_while(|group| group.serves).map(|group| group.count).sum()
    }

    /// The names of all nodes.
    pub fn names(&self) -> Vec<SmolStr> {
        self.groups.iter().flat_map(Group::names).collect()
    }

    /// The first rule by which it promises less than workloads are judged by.
    pub fn caveat(&self) -> Option<&'static str> {
        self.rules.iter().find(|rule| rule.breaks).map(|rule| rule.what)
    }

    /// Whether it serves operations of this name.
    pub fn serves(&self, function: &str) -> bool {
        self.functions.contains(&function)
    }
}

/// A planted bug: a small, realistic deviation, to test the tester with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bug {
    /// Its name, in kebab-case.
    pub name: &'static str,
    /// What is wrong, in one line.
    pub about: &'static str,
    /// The workload that shows it, if not every one does.
    pub workload: Option<&'static str>,
}

/// The name of no bug, which takes the bug out of a scenario that has one.
pub const NO_BUG: &str = "none";
