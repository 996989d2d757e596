//! Sequential consistency of registers.
//!
//! Lamport, *How to Make a Multiprocessor Computer That Correctly Executes Multiprocess Programs* (1979): some total
//! order extends process order and makes every read return the last write, regardless of real time. Written values are
//! unique, so each read's source is known. Two rules are applied to a fixed point: a write to the register that
//! precedes a read precedes its source, and a write that follows the source follows the read. A cycle is a violation.
//! Otherwise `super::search` looks for a total order.
//!
//! For one register (`sequential-per-key`, or coherence) no search is needed: Cantin, Lipasti and Smith, *The
//! Complexity of Verifying Memory Coherence and Consistency*, TPDS 2005. The general problem is NP-complete (Gibbons
//! and Korach, *Testing Shared Memories*, SIAM J. Comput. 1997), so the verdict is unknown if the budget runs out.

use duress_checker_api::{Deadline, Limit, Run, Settings};

use super::order::{Order, Why};
use super::search::{self, Search};
use super::versions::Versions;
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};

pub(crate) const SEQUENTIAL: Judgement = Judgement {
    name: "sequential",
    about: "registers together are sequentially consistent: read, write v, cas [from to], each value written once",
    judge: |history, settings| judge(history, settings, false),
};

pub(crate) const SEQUENTIAL_PER_KEY: Judgement = Judgement {
    name: "sequential-per-key",
    about: "the same, each register by itself (coherence)",
    judge: |history, settings| judge(history, settings, true),
};

fn judge(history: &Run<'_>, settings: &Settings, per_key: bool) -> Result<Findings, Unfit> {
    let deadline = Deadline::after(settings.budget.time);
    let memory = settings.budget.memory_bytes;
    let versions = Versions::read(history, &settings.initial)?;
    let mut findings = Findings::default();
    versions.tell_thin_air(&mut findings);
    if per_key {
        for versions in versions.split() {
            one(&versions, &of_key(versions.keys[0]), deadline, memory, &mut findings);
        }
    } else {
        one(&versions, "", deadline, memory, &mut findings);
    }
    Ok(versions.finish(findings, "sequentially consistent"))
}

fn one(versions: &Versions<'_>, of: &str, deadline: Deadline, memory: usize, findings: &mut Findings) {
    if Order::bytes(versions) > memory {
        findings.give_up(Limit::Memory, &format!("the order{of} of {} sessions is too large", versions.sessions.len()));
        return;
    }
    let mut order = Order::new(versions, deadline);
    match saturate(&mut order, deadline) {
        Saturated::Circle(circle) => {
            let sentence = format!("No order of the operations{of} agrees with each process and each read.");
            let (lines, core) = order.story(circle, true);
            findings.wrong_because(sentence, lines, core);
        }
        Saturated::Late => findings.give_up(Limit::Time, &format!("the implied order{of} is incomplete")),
        Saturated::Done => match search::order(&order, deadline, memory) {
            Search::Order(_) => {}
            Search::None => {
                let sentence = format!("No order of the operations{of} agrees with each process and each read.");
                let lines = vec!["Every order was tried; no small part of them shows it.".into()];
                findings.wrong_because(sentence, lines, Vec::new());
            }
            Search::Limit { limit, placed } => {
                findings.give_up(limit, &format!("{placed} of {} operations{of} ordered", versions.accesses.len()));
            }
        },
    }
}

enum Saturated {
    Done,
    Circle(Vec<usize>),
    Late,
}

/// Adds implied edges until a fixed point.
fn saturate(order: &mut Order<'_, '_>, deadline: Deadline) -> Saturated {
    let versions = order.versions;
    let writes = versions.writes();
    loop {
        if deadline.passed() {
            return Saturated::Late;
        }
        if let Err(circle) = order.tick() {
            return Saturated::Circle(circle);
        }
        if deadline.passed() {
            return Saturated::Late;
        }
        let mut follows: Vec<(usize, usize, Why)> = Vec::new();
        for (at, read) in versions.accesses.iter().enumerate().filter(|(_, access)| access.read.is_some()) {
            if at % 1024 == 0 && deadline.passed() {
                return Saturated::Late;
            }
            for (session, places) in &writes[read.key] {
                let access = |n: usize| versions.sessions[*session][places[n]];
                // The session's last write before the read precedes the read's source.
                let known = if *session == read.session { read.place } else { order.known(at, *session) };
                let last = places.partition_point(|place| *place < known).checked_sub(1).map(access);
                match (last, read.source) {
                    (Some(last), Some(source)) if last != source && !order.precedes(last, source) => {
                        follows.push((last, source, Why::SeenBy(at)));
                    }
                    // No write may precede a read of the initial value, so this edge closes a cycle.
                    (Some(last), None) => follows.push((at, last, Why::Unset)),
                    _ => {}
                }
                // The session's first write after the source follows the read.
                let first = match read.source {
                    None => 0,
                    Some(source) => places.partition_point(|place| {
                        let write = versions.sessions[*session][*place];
                        write == source || !order.precedes(source, write)
                    }),
                };
                if let Some(first) = (first < places.len()).then(|| access(first))
                    && first != at
                    && !order.precedes(at, first)
                {
                    follows.push((at, first, read.source.map_or(Why::Unset, Why::Overtaken)));
                }
            }
        }
        if follows.is_empty() {
            return Saturated::Done;
        }
        for (before, after, why) in follows {
            order.add(before, after, why);
        }
    }
}
