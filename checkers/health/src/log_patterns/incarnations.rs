//! Relates the failures in a log to what became of the process that wrote them.

use std::ops::Range;
use std::sync::LazyLock;

use duress_checker_api::Run;
use duress_checker_api::evidence::CausalLink;
use duress_core::history::exits::{ExcusedExit, StartupLog};
use duress_core::history::fault_details::StackFrame;
use duress_core::history::observed::SidecarExit;
use duress_core::history::{EventKind, Host, TypedFact};
use regex_lite::Regex;

use super::NAME;
use super::context::regex;
use super::scan::Match;
use super::signatures::Severity;
use super::site::Site;
use crate::crashes::{self, LoggedCrash};

/// The reports of failures that end only a thread, a task or a request.
static SURVIVABLE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r"Exception |exception |Traceback|panicked at|panic serving|WARNING: |Warning: |ncaught|nhandled|: runtime error: ",
    )
});
/// The reports with which a runtime ends the process, however much it prints afterwards.
static FATAL: LazyLock<Regex> = LazyLock::new(|| regex(r#"\bpanic: |thread ['"]main['"]"#));
static ASSERTION: LazyLock<Regex> = LazyLock::new(|| regex(r"(?i)assert|check failed|invariant"));

/// The starts and ends of the nodes' processes, as positions in their logs.
#[derive(Debug, Default)]
pub(super) struct Incarnations {
    startups: Vec<StartupLog>,
    /// The logs whose program has exited at an unknown position. `None` if nothing is known about the processes.
    with_other_exits: Option<Vec<String>>,
    /// The signatures of the unclear failures after which a program went on to serve.
    handled: Vec<String>,
    /// The logs of the processes whose exit a restart policy has excused.
    restarted: Vec<(Host, Range<u64>)>,
    /// Each unexpected exit, with the failures that announced it.
    crashes: Vec<(LoggedCrash, Vec<Site>)>,
}

/// Whether a failure can be the one that ended the process which wrote these bytes of the log.
fn ends_process(found: &Match<'_>, log: &Range<u64>) -> bool {
    if !log.contains(&found.offset()) {
        return false;
    }
    let line = found.context.line;
    let may_survive = found.is_added || (SURVIVABLE.is_match(line) && !FATAL.is_match(line));
    let is_last = found.record.lines().last().is_some_and(|last| found.start + last.end >= log.end);
    !may_survive || is_last || found.severity == Severity::Unclear
}

impl Incarnations {
    pub(super) fn of(run: &Run<'_>) -> Incarnations {
        let excused = ExcusedExit::all(run.events).into_iter();
        let crashes = crashes::logged(run);
        let mut with_other_exits =
            Vec::from_iter(crashes.iter().filter(|one| one.log.is_empty()).map(|one| one.node.to_string()));
        for (node, exit) in ExcusedExit::all(run.events).into_iter().filter(|(_, exit)| exit.log.is_none()) {
            with_other_exits.push(exit.sidecar.map_or_else(|| node.to_string(), |name| format!("{node}/{name}.log")));
        }
        let sidecars = run.events.iter().filter_map(|event| match &event.kind {
            EventKind::Fact(fact) => SidecarExit::from_fact(fact),
            _ => None,
        });
        with_other_exits.extend(sidecars.map(|exit| format!("{}/{}.log", exit.node, exit.name)));
        Incarnations {
            with_other_exits: Some(with_other_exits),
            startups: StartupLog::all(run.events).into_iter().map(|(_, startup)| startup).collect(),
            handled: Vec::new(),
            restarted: excused.filter_map(|(node, exit)| Some((node.clone(), exit.log?))).collect(),
            crashes: crashes.into_iter().map(|crash| (crash, Vec::new())).collect(),
        }
    }

    /// Whether the program has gone on after it printed this: it has served, or has not exited by itself.
    pub(super) fn is_handled(&mut self, log: &str, found: &Match<'_>) -> bool {
        if found.severity != Severity::Unclear {
            return false;
        }
        let has_crashed =
            self.crashes.iter().any(|(crash, _)| crash.node == log && crash.log.contains(&found.offset()));
        if !has_crashed && self.with_other_exits.as_ref().is_some_and(|logs| logs.iter().all(|other| other != log)) {
            return true;
        }
        let signature = Site::of(&found.context).signature();
        if self.handled.contains(&signature) {
            return true;
        }
        let is_early = self.startups.iter().any(|startup| startup.name == log && found.offset() < startup.bytes);
        if is_early {
            self.handled.push(signature);
        }
        is_early
    }

    /// Whether this is the error with which a process exited under its restart policy. A failed assertion never is.
    pub(super) fn is_excused(&self, log: &str, found: &Match<'_>) -> bool {
        found.severity <= Severity::Abort
            && self.restarted.iter().any(|(node, bytes)| node == log && ends_process(found, bytes))
            && !ASSERTION.is_match(found.context.line)
            && !ASSERTION.is_match(found.context.message())
    }

    /// Notes a failure, which may announce an unexpected exit.
    pub(super) fn note_failure(&mut self, log: &str, found: &Match<'_>) {
        for (crash, sites) in &mut self.crashes {
            if crash.node == log && sites.len() < super::MAX_QUOTED && ends_process(found, &crash.log) {
                sites.push(found.site());
            }
        }
    }

    /// Links each exit with its failures among the `reported` signatures. A message with a place in the source names the
    /// incident. So does any other message, unless the exit has a backtrace.
    pub(super) fn links(&self, reported: &[String]) -> Vec<CausalLink> {
        let mut links = Vec::new();
        for (crash, sites) in &self.crashes {
            // An exit that also occurs without any message has another cause too.
            if self.crashes.iter().any(|(other, sites)| other.signature == crash.signature && sites.is_empty()) {
                continue;
            }
            let exit = (crashes::NAME, crash.signature.as_str());
            let sites: Vec<&Site> = sites.iter().filter(|site| reported.contains(&site.signature())).collect();
            let Some(main) = sites.iter().rfind(|site| site.is_located()).or(sites.last()) else { continue };
            let message = main.signature();
            let has_backtrace = crash.signature.contains(StackFrame::SIGNATURE_SEPARATOR);
            links.push(match !main.is_located() && has_backtrace {
                true => CausalLink::new(exit, (NAME, &message)),
                false => CausalLink::new((NAME, &message), exit),
            });
        }
        links
    }
}
