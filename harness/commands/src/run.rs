//! `duress run`, as the user starts it: makes the run directory, has the back end start the harness,
//! waits for it, and judges what was recorded.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::Path;
use std::process::{ExitCode, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use duress_checkers::{Class, Verdict};
use duress_core::seed::Seed;
use duress_deploy_api::{Backend, Family, HostSpec, Inside};
use duress_fault::Kind;
use duress_report::ci::Promise;
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use crate::args::RunArgs;
use crate::exit::{self, Failure};
use crate::rundir::RunDir;
use crate::{assemble, backends, judge, onlooker, options, out, outputs, plugs, reports, signals};

pub(crate) fn run(args: &RunArgs) -> Result<ExitCode, Failure> {
    outputs::begin(&args.reports, args.perfetto.as_deref());
    let asked = &args.asked;
    let scenario = options::scenario(asked, args.time.as_deref())?;
    if args.stop_on_violation && onlooker::of(&scenario).is_none() {
        return Err(Failure::Usage(format!(
            "--stop-on-violation can't follow {}: use --workload register, list-append, rw-register or write-skew",
            scenario.workload.kind()
        )));
    }
    let backend = backend(&args.world)?;
    check(backend, &scenario)?;
    if args.pcap
        && let Some(lacking) = backend.lacks(Family::Frames, &scenario.hosts)
    {
        return Err(Failure::Infrastructure(format!("--pcap needs {}: {}", lacking.needs, lacking.why)));
    }
    let directory = RunDir::create(&asked.out, &scenario.name)?;
    std::fs::write(directory.scenario(), scenario.to_yaml())
        .map_err(|e| Failure::infrastructure(&format!("can't write {}", directory.scenario().display()), e))?;
    if !asked.json {
        announce(backend, &scenario, directory.path(), args);
    }
    let how = How { quiet: asked.json, stop_on_violation: args.stop_on_violation, pcap: args.pcap, hand: None };
    let again = options::again(&scenario, args);
    let mut seen = None;
    let show = |judged: &judge::Judged| {
        if !args.reports.no_report {
            reports::page(judged, &directory, &scenario, again.clone(), String::new());
        }
        reports::show(judged, &directory, &scenario, &again, asked.json);
        seen = Some(reports::told(judged, &directory, &scenario, asked.scenario.as_deref(), &again));
    };
    let judged = match carry_out(backend, &directory, &scenario, how, show) {
        Ok(judged) => judged,
        Err(failure) => {
            // Who reads reports only is to hear of it, too.
            if let Some(mut told) = seen {
                told.words = failure.to_string();
                told.promises.push(Promise {
                    name: "carried out".into(),
                    verdict: Verdict::Unknown,
                    class: Some(Class::Infrastructure),
                    summary: failure.to_string(),
                    explanation: Vec::new(),
                });
                reports::tell(&args.reports, &[told], Verdict::Unknown, asked.json);
            }
            return Err(failure);
        }
    };
    let traced = reports::trace(&judged, args.perfetto.as_deref());
    let told = reports::told(&judged, &directory, &scenario, asked.scenario.as_deref(), &again);
    let written = reports::publish(&args.reports, &[told], asked.json);
    Ok(outputs::exit_code(judged.results.verdict, written && traced))
}

/// The back end of a world that is no simulator.
pub(crate) fn backend(world: &str) -> Result<&'static dyn Backend, Failure> {
    backends::named(world).ok_or_else(|| Failure::Usage(format!("{world} is no world of real processes")))
}

/// No cluster of real processes has more nodes. Every host is heard from every other one before anything begins, and where
/// there are forty some of that is lost.
const MOST_NODES: u16 = 32;

/// Whether a back end has what the scenario's faults need. They are never left out, so it is said
/// before anything begins.
pub(crate) fn check(backend: &dyn Backend, scenario: &Scenario) -> Result<(), Failure> {
    let nodes = scenario.target.nodes();
    if nodes > MOST_NODES {
        return Err(Failure::Usage(format!(
            "{nodes} nodes are more than real networks have here, which is {MOST_NODES}; simulate them: \
             `--world sim`, or `duress hunt`"
        )));
    }
    let Some(seed) = scenario.seed else { return Ok(()) };
    let heal_first = scenario.heal_first().is_some();
    let schedule = scenario.schedule(Seed(seed));
    let impossible = schedule.faults().iter().find_map(|timed| match timed.fault.kind() {
        kind @ Kind::NewAddress => Some((kind, "are told each other's addresses when they are started")),
        kind @ (Kind::Byzantine | Kind::Adversary) => Some((kind, "say to each other what nobody here understands")),
        _ => None,
    });
    if let (Some((kind, why)), Some(_)) = (impossible, plugs::of(scenario)?.programs()) {
        return Err(Failure::Usage(format!(
            "{kind} can't be had here: somebody else's programs {why}; leave it out of `faults`"
        )));
    }
    let places = assemble::places(scenario)?;
    if let Some(programs) = plugs::of(scenario)?.programs() {
        programs.warnings(scenario.target.options()).iter().for_each(|warning| eprintln!("warning: {warning}"));
    }
    let clients = scenario.client_names().into_iter().map(HostSpec::new);
    let hosts: Vec<HostSpec> = scenario.node_names().into_iter().map(HostSpec::node).chain(clients).collect();
    backend.check(&hosts, &places).map_err(|e| Failure::Infrastructure(e.to_string()))?;
    duress_run::check(backend, &places, schedule.faults(), heal_first)
        .map_err(|refusal| Failure::Infrastructure(refusal.to_string()))
}

/// How a run is carried out, apart from its scenario.
#[derive(Clone, Copy, Debug)]
pub(crate) struct How<'h> {
    /// Show nothing while it goes on.
    pub(crate) quiet: bool,
    /// End the main phase when a violation shows.
    pub(crate) stop_on_violation: bool,
    /// Capture every frame.
    pub(crate) pcap: bool,
    /// The socket on which the cluster listens to whoever keeps it, until it is told to end.
    pub(crate) hand: Option<&'h Path>,
}

impl How<'_> {
    /// To its end, without a word.
    pub(crate) const QUIET: How<'static> = How { quiet: true, stop_on_violation: false, pcap: false, hand: None };
}

/// Carries out the run of a directory that holds its scenario, and judges it; `show` sees the
/// judgement even if the run was not carried out to its end.
pub(crate) fn carry_out(
    backend: &dyn Backend,
    directory: &RunDir,
    scenario: &Scenario,
    how: How<'_>,
    show: impl FnOnce(&judge::Judged),
) -> Result<judge::Judged, Failure> {
    let (status, stops) = inside(backend, directory.path(), how)?;
    if status.code() == Some(exit::USAGE.into()) {
        stops.over();
        let log = directory.log();
        return Err(Failure::Usage(format!("the scenario is misconfigured; the reason is in {}", log.display())));
    }
    // A run that could not be carried out is judged all the same, for whoever looks into it.
    let mut judged = judge::judge(directory, scenario);
    // The first is how whoever keeps a cluster ends it.
    let interrupted = stops.over() > u32::from(how.hand.is_some());
    if let Ok(judged) = &mut judged {
        judged.interrupted = interrupted;
        if !status.success() && !interrupted && judged.results.verdict == Verdict::Unknown {
            // That nobody was served is not the target's fault then.
            judged.results.class = Some(Class::Infrastructure);
            judge::store(directory, &judged.results);
        }
        show(judged);
    }
    // Whoever kills a run knows why it could not be carried out.
    if !status.success() && interrupted {
        return judged.map_err(|e| Failure::Interrupted(format!("the run was interrupted, and nothing is known: {e}")));
    }
    if !status.success() {
        // On a full disk the log is empty; why the harness ended it has said itself.
        let log = directory.log();
        let told = match std::fs::metadata(&log).is_ok_and(|log| log.len() > 0) {
            true => format!("its log is {}", log.display()),
            false => "it has said why above".into(),
        };
        return Err(Failure::Infrastructure(format!(
            "the run could not be carried out (the harness ended with {status}); {told}"
        )));
    }
    judged
}

/// First words of a run: everything needed to ask for the same again.
fn announce(backend: &dyn Backend, scenario: &Scenario, directory: &Path, args: &RunArgs) {
    if backend.name() != backends::default() {
        println!("{}", abilities(backend, scenario));
    }
    println!("{}", options::describe(scenario));
    println!("kept in {}", directory.display());
    if args.pcap {
        println!("frames: {}", directory.join(RunDir::CAPTURE).display());
    }
    println!("again:  {}", options::again(scenario, args));
    println!();
}

/// What a world can do of a scenario that has passed [`check`], and what it could not.
fn abilities(backend: &dyn Backend, scenario: &Scenario) -> String {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let kinds: BTreeSet<Kind> = schedule.faults().iter().map(|timed| timed.fault.kind()).collect();
    let mut line = format!("world {}: can do all of this scenario", backend.name());
    if !kinds.is_empty() {
        line += &format!(" ({})", kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", "));
    }
    for family in Family::ALL {
        let needed = kinds.iter().any(|kind| duress_run::families_of(*kind).contains(&family));
        if !needed && backend.lacks(family, &scenario.hosts).is_some() {
            line += &format!("; no faults of {family}");
        }
    }
    line
}

/// Runs the harness where the back end has hosts, to its end.
fn inside(backend: &dyn Backend, directory: &Path, how: How<'_>) -> Result<(ExitStatus, Arc<Stops>), Failure> {
    let mut args: Vec<OsString> =
        vec!["inside".into(), "--run".into(), directory.into(), "--world".into(), backend.name().into()];
    if how.stop_on_violation {
        args.push("--stop-on-violation".into());
    }
    if how.pcap {
        args.push("--pcap".into());
    }
    if let Some(socket) = how.hand {
        args.extend(["--hand".into(), socket.into()]);
    }
    if how.quiet || !std::io::stderr().is_terminal() {
        args.push("--quiet".into());
    }
    let inside = backend.enter(&args).map_err(|e| Failure::Infrastructure(e.to_string()))?;
    let inside: Arc<dyn Inside> = inside.into();
    let stops = Stops::pass_on(inside.clone(), directory)?;
    let status = inside.wait().map_err(|e| Failure::infrastructure("can't wait for the harness", e))?;
    stops.judging.store(true, Ordering::SeqCst);
    Ok((status, stops))
}

/// What signals have asked of a run.
struct Stops {
    /// How many there were before it was over.
    count: AtomicU32,
    /// The cluster is gone, and what it did is being judged.
    judging: AtomicBool,
    /// Everything is over; another run may follow, with stops of its own.
    over: AtomicBool,
}

impl Stops {
    /// Ctrl-C, a polite kill or the end of the terminal stop the run, which then heals and ends properly; a
    /// second one ends it at once. One that comes while the run is judged ends the program.
    fn pass_on(inside: Arc<dyn Inside>, directory: &Path) -> Result<Arc<Stops>, Failure> {
        let stops = Arc::new(Stops { count: AtomicU32::new(0), judging: false.into(), over: false.into() });
        let (seen, directory) = (stops.clone(), directory.to_owned());
        signals::watch(move |_| {
            if seen.over.load(Ordering::SeqCst) {
                return;
            }
            if seen.judging.load(Ordering::SeqCst) {
                let directory = shell_path(&directory);
                let said = format!("interrupted while it was judged; `duress check {directory}` does that again");
                out::failure(&Failure::Interrupted(said));
                std::process::exit(exit::UNKNOWN.into());
            }
            if seen.count.fetch_add(1, Ordering::SeqCst) == 0 {
                // First of all: there may be nobody any more to be told.
                let _ = inside.interrupt();
                eprintln!("\nstopping: healing and ending the cluster; once more to kill it");
            } else {
                let _ = inside.kill();
            }
        })?;
        Ok(stops)
    }

    /// Everything is over. Says how often the run was asked to stop.
    fn over(&self) -> u32 {
        self.over.store(true, Ordering::SeqCst);
        self.count.load(Ordering::SeqCst)
    }
}
