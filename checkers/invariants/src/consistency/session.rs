//! Session guarantees of registers.
//!
//! Terry et al., *Session Guarantees for Weakly Consistent Replicated Data* (PDIS 1994), checked per register on
//! histories with unique writes. A session is a process. Each guarantee constrains the version order:
//!
//! - *monotonic writes*: a session's writes take effect in session order;
//! - *read your writes*: a read returns the session's last write or a later version;
//! - *monotonic reads*: a read returns the version that the session last read, or a later one;
//! - *writes follow reads*: a write follows the version that the session last read.
//!
//! The initial value is the first version. A guarantee is violated if no version order satisfies it. One guarantee
//! alone constrains little, since clients observe versions only by reading. So read-your-writes and monotonic-reads
//! assume monotonic writes, and the other two assume monotonic reads; `session` checks all four. Each constraint is an
//! edge between versions, and a violation is a cycle through an edge of the checked guarantee. Expected linear time.
//!
//! Guarantees across registers are part of `causal`.

use std::collections::{HashMap, VecDeque};

use duress_checker_api::{AnomalyKind, Run, Settings};

use self::SessionGuarantee::{MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
use super::versions::RegisterHistory;
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionGuarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

pub(crate) const READ_YOUR_WRITES: InvariantChecker = InvariantChecker {
    name: "read-your-writes",
    description: "a session reads its own write or a later one: read, write v, cas [from to], with unique values",
    check: |history, settings| check(history, settings, &[ReadYourWrites], &[MonotonicWrites]),
};

pub(crate) const MONOTONIC_READS: InvariantChecker = InvariantChecker {
    name: "monotonic-reads",
    description: "a session never reads an older version of a register than it has already read",
    check: |history, settings| check(history, settings, &[MonotonicReads], &[MonotonicWrites]),
};

pub(crate) const MONOTONIC_WRITES: InvariantChecker = InvariantChecker {
    name: "monotonic-writes",
    description: "a session's writes to a register take effect in order",
    check: |history, settings| check(history, settings, &[MonotonicWrites], &[MonotonicReads]),
};

pub(crate) const WRITES_FOLLOW_READS: InvariantChecker = InvariantChecker {
    name: "writes-follow-reads",
    description: "a write to a register is ordered after the versions that its session has read",
    check: |history, settings| check(history, settings, &[WritesFollowReads], &[MonotonicReads]),
};

pub(crate) const SESSION: InvariantChecker = InvariantChecker {
    name: "session",
    description: "read-your-writes, monotonic-reads, monotonic-writes and writes-follow-reads together",
    check: |history, settings| {
        check(history, settings, &[ReadYourWrites, MonotonicReads, MonotonicWrites, WritesFollowReads], &[])
    },
};

/// The index of a writing access. One extra index denotes the initial value.
type Version = usize;

struct VersionEdge {
    from: Version,
    to: Version,
    /// `None` for edges from the initial version.
    kind: Option<SessionGuarantee>,
    /// The two operations of a session that imply the edge.
    by: [usize; 2],
}

fn check(
    history: &Run<'_>,
    settings: &Settings,
    checked: &[SessionGuarantee],
    assumed: &[SessionGuarantee],
) -> Result<Findings, UnsupportedInput> {
    let versions = RegisterHistory::read(history, &settings.initial)?;
    let mut findings = Findings::default();
    versions.report_thin_air(&mut findings);
    let mut cycles = Vec::new();
    for register in versions.split() {
        let edges = edges(&register, checked, assumed);
        if let Some((cycle, kind)) = cycle(register.accesses.len() + 1, &edges, checked) {
            cycles.push((register, cycle.iter().map(|at| edges[*at].by).collect::<Vec<_>>(), kind));
        }
    }
    for (register, steps, kind) in cycles {
        let (guarantee, name) = match kind {
            ReadYourWrites => ("read_your_writes", "did not read its own write"),
            MonotonicReads => ("monotonic_reads", "read a newer version and then an older version"),
            MonotonicWrites => ("monotonic_writes", "had a write ordered before its earlier write"),
            WritesFollowReads => ("writes_follow_reads", "had a write ordered before its earlier read"),
        };
        let mut lines = vec!["No version order satisfies all of these:".to_string()];
        lines.extend(
            steps.iter().map(|[a, b]| format!("  {} precedes {}", register.describe(*a), register.describe(*b))),
        );
        let process = history.operations[register.operation(steps[0][1])].process.0;
        let core = steps.iter().flatten().map(|at| register.operation(*at));
        let sources = steps.iter().flatten().filter_map(|at| Some(register.operation(register.accesses[*at].source?)));
        let core = core.chain(sources).collect();
        findings.add_explained_violation(
            AnomalyKind::named(guarantee),
            format!("Process {process} {name}{}.", of_key(register.keys[0])),
            lines,
            core,
        );
    }
    Ok(versions.finish(findings, "consistent with the session guarantees"))
}

/// The version-order edges that the guarantees imply for one register.
fn edges(
    versions: &RegisterHistory<'_>,
    checked: &[SessionGuarantee],
    assumed: &[SessionGuarantee],
) -> Vec<VersionEdge> {
    let first = versions.accesses.len();
    let mut edges: Vec<VersionEdge> = Vec::new();
    for (at, access) in versions.accesses.iter().enumerate() {
        if access.write.is_some() {
            edges.push(VersionEdge { from: first, to: at, kind: None, by: [at, at] });
        }
    }
    let wanted = |guarantee| checked.contains(&guarantee) || assumed.contains(&guarantee);
    for session in &versions.sessions {
        // Track the last write, the last read with its version, and the latest reads of the last two distinct
        // non-initial versions.
        let mut wrote: Option<usize> = None;
        let mut read: Option<(usize, Version)> = None;
        let mut seen: [Option<(usize, Version)>; 2] = [None; 2];
        for &at in session {
            let access = &versions.accesses[at];
            let mut add_edge = |from: Option<(usize, Version)>, to: Version, kind| {
                if let (Some((by, from)), true) = (from, wanted(kind))
                    && from != to
                    && from != first
                {
                    edges.push(VersionEdge { from, to, kind: Some(kind), by: [by, at] });
                }
            };
            if access.read.is_some() {
                let shown = access.source.unwrap_or(first);
                add_edge(wrote.map(|at| (at, at)), shown, ReadYourWrites);
                add_edge(read, shown, MonotonicReads);
                read = Some((at, shown));
                if shown != first {
                    let other = if seen[0].is_some_and(|(_, last)| last == shown) { seen[1] } else { seen[0] };
                    seen = [read, other];
                }
            }
            if access.write.is_some() {
                add_edge(wrote.map(|at| (at, at)), at, MonotonicWrites);
                // The written version may have been read earlier, even by this access.
                let before = seen.into_iter().flatten().find(|(_, shown)| *shown != at);
                add_edge(before, at, WritesFollowReads);
                wrote = Some(at);
            }
        }
    }
    edges
}

/// A shortest cycle that starts with an edge of a checked guarantee, and that guarantee. Picks the edge that a session
/// completed first.
fn cycle(
    versions: usize,
    edges: &[VersionEdge],
    checked: &[SessionGuarantee],
) -> Option<(Vec<usize>, SessionGuarantee)> {
    let mut after: HashMap<Version, Vec<usize>> = HashMap::new();
    for (at, edge) in edges.iter().enumerate() {
        after.entry(edge.from).or_default().push(at);
    }
    let component = components(versions, edges, &after);
    let broken = |edge: &&(usize, &VersionEdge)| {
        edge.1.kind.is_some_and(|kind| checked.contains(&kind)) && component[edge.1.from] == component[edge.1.to]
    };
    let edges_in_order = edges.iter().enumerate().collect::<Vec<_>>();
    let (at, edge) = edges_in_order.iter().filter(broken).min_by_key(|(_, edge)| edge.by[1])?;
    // Search from the edge's target back to its source.
    let mut by: HashMap<Version, usize> = HashMap::new();
    let mut queue = VecDeque::from([edge.to]);
    while let Some(version) = queue.pop_front().filter(|version| *version != edge.from) {
        for next in after.get(&version).into_iter().flatten() {
            let to = edges[*next].to;
            if to != edge.to && !by.contains_key(&to) {
                by.insert(to, *next);
                queue.push_back(to);
            }
        }
    }
    let mut path = vec![*at];
    let mut version = edge.from;
    while version != edge.to {
        let step = *by.get(&version)?;
        path.push(step);
        version = edges[step].from;
    }
    path[1..].reverse();
    // Edges from the initial version need no explanation.
    path.retain(|at| edges[*at].kind.is_some());
    Some((path, edge.kind?))
}

/// The strongly connected component of each version. Iterative form of Tarjan, *Depth-first search and linear graph
/// algorithms*, 1972.
fn components(versions: usize, edges: &[VersionEdge], after: &HashMap<Version, Vec<usize>>) -> Vec<usize> {
    const NONE: usize = usize::MAX;
    let next = |version: Version, n: usize| after.get(&version).and_then(|edges| edges.get(n)).copied();
    let mut number = vec![NONE; versions];
    let mut low = vec![NONE; versions];
    let mut component = vec![NONE; versions];
    let mut open = Vec::new();
    let mut count = 0;
    for root in 0..versions {
        if number[root] != NONE {
            continue;
        }
        let mut dfs_stack: Vec<(Version, usize)> = vec![(root, 0)];
        while let Some((version, n)) = dfs_stack.pop() {
            if n == 0 {
                number[version] = count;
                low[version] = count;
                count += 1;
                open.push(version);
            }
            match next(version, n).map(|edge| edges[edge].to) {
                Some(to) => {
                    dfs_stack.push((version, n + 1));
                    if number[to] == NONE {
                        dfs_stack.push((to, 0));
                    } else if component[to] == NONE {
                        low[version] = low[version].min(number[to]);
                    }
                }
                None => {
                    if low[version] == number[version] {
                        while let Some(member) = open.pop() {
                            component[member] = version;
                            if member == version {
                                break;
                            }
                        }
                    }
                    if let Some((parent, _)) = dfs_stack.last() {
                        low[*parent] = low[*parent].min(low[version]);
                    }
                }
            }
        }
    }
    component
}
