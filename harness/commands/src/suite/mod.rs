//! `duress suite`: many scenarios, each with what must come of it, and one report.
//!
//! Each entry is a process of its own, so that one that fails takes no other with it. What is done is written
//! down at once, and a suite that was ended goes on from there.

mod bisect;
mod entry;
mod file;
mod fingerprint;
mod resume;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use duress_checkers::{Class, Verdict};
use duress_report::ci::{Told, word};
use duress_report::html::{Listed, Page};
use nix::sys::signal::{Signal, kill};
use serde_json::json;

use self::entry::{Done, Running, carry_out};
use self::file::{Entry, Partition, Suite};
use self::fingerprint::Fingerprinter;
use self::resume::{Journal, Previous};
use crate::args::ReportArgs;
use crate::check::input::size;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{options, out, outputs, reports, signals};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress suite examples/ci/suite.yaml
  duress suite suite.yaml --time 20m --jobs 4 --junit junit.xml
  duress suite suite.yaml --partition hash:2/5         the second of five machines
  duress suite suite.yaml --resume                     go on where the last one was ended
  duress suite suite.yaml --bisect v1.2 main -- make   which commit broke it? Each is built by `make`

A suite names scenarios and what must come of each:

  runs:
    - scenario: paxos.yaml                 # expect: valid
    - scenario: atc.yaml
      expect: {invalid: linearizable}
      world: sim
    - scenario: queue.yaml
      hunt: 60s
      expect: {known: https://example.org/issues/7 until 2027-01-31}
      set: {target.nodes: 5}

Only what the infrastructure failed is tried again. Exit codes: 0 everything as expected; 1 something
else came of a scenario; 2 of some it can't be told, or time was over; 254 the harness failed; 255 usage.";

#[derive(Debug, Args)]
pub(crate) struct SuiteArgs {
    /// The suite's file
    file: PathBuf,
    /// How many entries are carried out at a time [default: half the cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    /// How long all may take; what has not begun by then is unknown
    #[arg(long, value_name = "DURATION")]
    time: Option<String>,
    /// Begin an entry beside others only while so much memory is free, such as 2GiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    memory: Option<u64>,
    /// Only one part of the entries, such as hash:2/5, the second of five
    #[arg(long, value_name = "PART")]
    partition: Option<Partition>,
    /// Reuse the last results of entries whose scenario, files, expectation and Duress binary are unchanged
    #[arg(long)]
    resume: bool,
    /// Where runs are kept
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reports: ReportArgs,
    /// Find the commit that broke it, from one in which all was as expected to one in which it isn't
    #[arg(long, num_args = 2, value_names = ["GOOD", "BAD"])]
    #[arg(conflicts_with_all = ["partition", "resume", "junit", "sarif", "markdown"])]
    bisect: Option<Vec<String>>,
    /// With --bisect: builds what is under test, in the folder of a commit's files
    #[arg(last = true, requires = "bisect")]
    build: Vec<String>,
}

pub(crate) fn suite(args: &SuiteArgs) -> Result<ExitCode, Failure> {
    outputs::begin(&args.reports, None);
    let mut suite = file::read(&args.file)?;
    if let Some([good, bad]) = args.bisect.as_deref() {
        return bisect::bisect(args, &suite, good, bad);
    }
    let time = args.time.as_ref().map(|text| options::duration("--time", text)).transpose()?;
    let is_selected = |entry: &Entry| args.partition.is_none_or(|part| part.has(&entry.name));
    let mut fingerprinter = Fingerprinter::new(&args.out);
    let mut fingerprints = Vec::new();
    for entry in &suite.entries {
        let scenario = entry.resolve()?;
        if is_selected(entry) {
            fingerprints.push(fingerprinter.of(entry, &scenario));
        }
    }
    suite.entries.retain(is_selected);
    let folder = format!("{}-suite", suite.name);
    let failed = |e| Failure::infrastructure(&format!("can't make a directory in {}", args.out.display()), e);
    let previous = RunDir::latest(&args.out.join(&folder)).filter(|_| args.resume);
    let previous = previous.map(|previous| Previous::read(previous.path())).unwrap_or_default();
    let (reused, outdated) = previous.reusable(&suite.entries, &fingerprints);
    let directory = RunDir::create_unlinked(&args.out, &folder)?;
    let journal = Journal::create(directory.path()).map_err(failed)?;
    // Reused results are recorded before `latest` moves, so that no kill can lose them.
    for (done, fingerprint) in reused.iter().zip(&fingerprints) {
        done.iter().try_for_each(|done| journal.append(done, fingerprint.as_deref())).map_err(failed)?;
    }
    directory.make_latest();
    let stop = Arc::new(AtomicBool::new(false));
    let running: Arc<Running> = Arc::default();
    stop_on_signal(&stop, &running)?;
    let work = Work {
        args,
        suite: &suite,
        stop: &stop,
        running: &running,
        began: Instant::now(),
        time,
        journal,
        fingerprints: &fingerprints,
    };
    if !args.json {
        let (name, count, kept_in) = (&suite.name, suite.entries.len(), directory.path().display());
        println!("{name}: {count} scenarios, {} done before; kept in {kept_in}", reused.iter().flatten().count());
        if !outdated.is_empty() {
            println!("run again because their inputs may have changed: {}", outdated.join(", "));
        }
        println!();
    }
    let done = work.all(reused);
    let verdict = done.iter().map(|done| done.verdict).max().unwrap_or(Verdict::Valid);
    let class = done.iter().filter(|done| done.verdict == verdict).filter_map(|done| done.class).max();
    if !args.reports.no_report {
        page(&suite, &done, &directory, &args.out);
    }
    let brief = json!({ "verdict": verdict, "class": class });
    std::fs::write(directory.path().join("suite.json"), format!("{brief}\n")).map_err(failed)?;
    if args.json {
        out::json(
            "suite",
            None,
            json!({ "suite": suite.name, "run": directory.path().to_string_lossy(), "verdict": verdict, "outcome": word(class), "entries": done }),
        );
    } else {
        println!("\n{}", words(&done));
        if directory.report().is_file() {
            println!("the whole story: {}", directory.report().display());
        }
    }
    let told: Vec<Told> = suite.entries.iter().zip(&done).map(|(entry, done)| done.told(entry)).collect();
    let code = reports::tell(&args.reports, &told, verdict, args.json);
    // Nothing is known of any scenario: the harness is what failed.
    let harness = class == Some(Class::Infrastructure) && verdict == Verdict::Unknown;
    Ok(if harness { Failure::Infrastructure(String::new()).code() } else { code })
}

/// Ctrl-C ends the runs that are under way, properly, and begins no other.
fn stop_on_signal(stop: &Arc<AtomicBool>, running: &Arc<Running>) -> Result<(), Failure> {
    let (stop, running) = (stop.clone(), running.clone());
    signals::watch(move |_| {
        stop.store(true, Ordering::SeqCst);
        end(&running);
    })
}

fn end(running: &Running) {
    for pid in running.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let _ = kill(*pid, Signal::SIGINT);
    }
}

/// Entries on their way.
struct Work<'a> {
    args: &'a SuiteArgs,
    suite: &'a Suite,
    stop: &'a AtomicBool,
    running: &'a Running,
    began: Instant,
    time: Option<Duration>,
    journal: Journal,
    /// The fingerprint of each entry, in the suite's order.
    fingerprints: &'a [Option<String>],
}

impl Work<'_> {
    /// Runs, in the suite's order, every entry that has no result in `reused`.
    fn all(&self, reused: Vec<Option<Done>>) -> Vec<Done> {
        if !self.args.json {
            reused.iter().flatten().for_each(|done| println!("{}", line_of(done)));
        }
        let entries = &self.suite.entries;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let jobs = self.args.jobs.map_or(cores.div_ceil(2), usize::from).min(entries.len().max(1));
        let next = AtomicUsize::new(0);
        self.report_progress(&reused);
        let done = Mutex::new(reused.clone());
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs)
                .map(|_| {
                    scope.spawn(|| {
                        loop {
                            let at = next.fetch_add(1, Ordering::SeqCst);
                            let Some(entry) = entries.get(at) else { break };
                            if reused[at].is_some() {
                                continue;
                            }
                            let result = self.one(entry);
                            self.note(at, &result);
                            let mut done = done.lock().unwrap_or_else(PoisonError::into_inner);
                            done[at] = Some(result);
                            self.report_progress(&done);
                        }
                    })
                })
                .collect();
            scope.spawn(|| self.watch(&over));
            workers.into_iter().for_each(|worker| drop(worker.join()));
            over.store(true, Ordering::SeqCst);
        });
        let done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
        entries
            .iter()
            .zip(done)
            .map(|(entry, done)| done.unwrap_or_else(|| not_done(entry, "It was not begun.")))
            .collect()
    }

    /// Writes the finished entries to the CI reports.
    fn report_progress(&self, done: &[Option<Done>]) {
        let ReportArgs { junit, sarif, markdown, .. } = &self.args.reports;
        if junit.is_some() || sarif.is_some() || markdown.is_some() {
            let finished =
                self.suite.entries.iter().zip(done).filter_map(|(entry, done)| Some(done.as_ref()?.told(entry)));
            outputs::progress(&self.args.reports, finished.collect());
        }
    }

    /// Ends what is under way when time is over.
    fn watch(&self, over: &AtomicBool) {
        while !over.load(Ordering::SeqCst) {
            if self.is_late() && !self.stop.swap(true, Ordering::SeqCst) {
                end(self.running);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn is_late(&self) -> bool {
        self.time.is_some_and(|time| self.began.elapsed() >= time)
    }

    /// Waits for memory, unless nobody is there who could give any back.
    fn wait_for_memory(&self) {
        let others = || !self.running.lock().unwrap_or_else(PoisonError::into_inner).is_empty();
        while self.args.memory.is_some_and(|asked| available().is_some_and(|free| free < asked)) && others() {
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn one(&self, entry: &Entry) -> Done {
        self.wait_for_memory();
        let stop = || self.stop.load(Ordering::SeqCst);
        if stop() {
            let why =
                if self.is_late() { "Time was over before it began." } else { "The suite was ended before it began." };
            return not_done(entry, why);
        }
        carry_out(entry, &self.args.out, self.suite.retries, self.running, &stop)
    }

    /// Records and prints the result of the entry at index `at`.
    fn note(&self, at: usize, done: &Done) {
        if let Err(error) = self.journal.append(done, self.fingerprints[at].as_deref()) {
            eprintln!("what came of {} is not kept: {error}", done.name);
        }
        if !self.args.json {
            println!("{}", line_of(done));
        }
    }
}

/// Memory that can be had without swapping, in bytes: proc(5).
fn available() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

fn not_done(entry: &Entry, why: &str) -> Done {
    Done {
        name: entry.name.clone(),
        outcome: word(Some(Class::Inconclusive)),
        verdict: Verdict::Unknown,
        class: Some(Class::Inconclusive),
        words: why.into(),
        tries: 0,
        seconds: 0.0,
        seed: entry.seed,
        broken: Vec::new(),
        story: Vec::new(),
        again: String::new(),
        report: None,
    }
}

/// `ok       atc   12.3 s  As expected: …`.
fn line_of(done: &Done) -> String {
    let sign = match done.verdict {
        Verdict::Valid => "ok",
        Verdict::Unknown => "unknown",
        Verdict::Invalid => "FAILED",
    };
    let tries = if done.tries > 1 { format!(" ({} tries)", done.tries) } else { String::new() };
    format!("{sign:<8} {:<24} {:>6.1} s{tries}  {}", done.name, done.seconds, done.words)
}

fn words(all: &[Done]) -> String {
    let count = |verdict| all.iter().filter(|done| done.verdict == verdict).count();
    let [ok, bad, unknown] = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].map(count);
    let tries: u32 = all.iter().map(|done| done.tries.saturating_sub(1)).sum();
    let again = if tries > 0 { format!("; {tries} were tried again") } else { String::new() };
    format!("{ok} of {} as expected, {bad} not, {unknown} unknown{again}", all.len())
}

fn page(suite: &Suite, done: &[Done], directory: &RunDir, out: &Path) {
    let out = out.canonicalize().unwrap_or_default();
    let link = |done: &Done| {
        let inside = done.report.as_ref()?.strip_prefix(&out).ok()?.to_str()?;
        Some(format!("../../{inside}"))
    };
    let listed = |done: &Done| Listed {
        name: done.name.clone(),
        verdict: done.verdict,
        outcome: done.outcome.clone(),
        words: done.words.clone(),
        seconds: done.seconds,
        page: link(done).unwrap_or_default(),
    };
    let mut listed: Vec<Listed> = done.iter().map(listed).collect();
    listed.sort_by_key(|one| std::cmp::Reverse(one.verdict));
    let all = done.iter().map(|done| done.verdict).max().unwrap_or(Verdict::Valid);
    reports::keep(
        &Page { name: &suite.name, verdict: words(done), outcome: Some(all), listed, ..Page::default() },
        directory,
    );
}
