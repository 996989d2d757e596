//! `duress validate`: is this configuration safe? Yes, or the shortest story of how it breaks.
//!
//! What holds by the settings alone comes first, then what a hunt finds of each promise, in simulated runs.
//! [`matrix`] does that for every setting of some options, [`boundary`] for the value of one at which it changes.
//! [`files`] checks a database's own configuration file instead of a scenario.
//! [`compare`] and [`classify`] are commands of their own.

mod around;
mod boundary;
pub(crate) mod classify;
pub(crate) mod compare;
mod figures;
mod files;
mod levels;
mod matrix;
mod trial;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use duress_checkers::{Results, Verdict};
use duress_core::plugin::Rule;
use duress_hunt::{Progress, statistics};
use duress_report::ci::{Promise, Told};
use duress_report::html::Page;
use duress_report::text::shell_path;
use duress_scenario::Scenario;
use serde_json::{Value, json};

use self::levels::{Level, Measured};
use self::trial::{Trial, Trials};
use crate::args::{ReportArgs, ScenarioArgs};
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{assemble, exit, hunt, model, options, out, program, reports, simulated};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress validate --target quorum --nodes 3 --set target.read_quorum=1 --set target.write_quorum=2
  duress validate examples/atc-split-brain.yaml --set target.failover=vote
  duress validate --target quorum --nodes 3 --matrix read_quorum=1..3,write_quorum=1..3
  duress validate --target primary-backup --matrix 'failover=timeout|fenced|vote,replication=sync|async'
  duress validate --target paxos --promise 'p99 < 300ms' --promise 'availability >= 95%'
  duress validate examples/lease-clock-jump.yaml --minimize faults.1.clock-jump.by=100ms..2500ms
  duress validate /etc/redis/redis.conf
  duress validate postgresql.conf --guarantee durability --junit results.xml

Every kind of fault that the scenario has, or partitions, crashes and pauses, is tried in thousands of
simulated runs for each workload. What breaks is made small and told, with a command that repeats it.

SCENARIO can also be a configuration file of PostgreSQL, Patroni, Redis, Valkey, Sentinel, etcd or
ZooKeeper. Nothing is run then: the file is parsed, and rules decide which guarantees it provides.

Exit codes: 0 every promise was kept, in so many runs; 1 one is broken, by a rule or in a run; 2 it
can't be told; 254 the harness failed; 255 usage or configuration error. With --matrix and --minimize it
is 0 whatever they find: they were asked which settings are safe.";

#[derive(Debug, Args)]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    pub(crate) asked: ScenarioArgs,
    /// How long to look for something that breaks, for each workload [default: 10s; in a matrix 2s]
    #[arg(long, value_name = "DURATION")]
    time: Option<String>,
    /// Try every setting of these options of the target: read_quorum=1..3,failover=timeout|vote
    #[arg(long, value_name = "OPTION=VALUES", value_delimiter = ',')]
    matrix: Option<Vec<String>>,
    /// Find the value of a key at which it stops being safe, or begins to be: KEY=FROM..TO
    #[arg(long, value_name = "KEY=FROM..TO", conflicts_with = "matrix")]
    minimize: Option<String>,
    /// Measure a service level, too: 'availability >= 99.9%', 'p99 < 300ms', 'recovery < 5s'; may be repeated
    #[arg(long, value_name = "LEVEL", value_parser = levels::level, conflicts_with_all = ["matrix", "minimize"])]
    promise: Vec<Level>,
    /// How available a service is without which this one can't work; may be repeated
    #[arg(long, value_name = "SHARE", value_parser = levels::share, requires = "promise")]
    needs: Vec<f64>,
    #[command(flatten)]
    file: files::FileArgs,
    #[command(flatten)]
    reports: ReportArgs,
}

/// What a configuration is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Came {
    Safe,
    /// Nothing is known.
    Unknown,
    /// It did not serve again after everything was healed.
    Unavailable,
    Unsafe,
}

impl Came {
    fn word(self) -> &'static str {
        match self {
            Came::Safe => "safe",
            Came::Unknown => "unknown",
            Came::Unavailable => "unavailable",
            Came::Unsafe => "unsafe",
        }
    }

    fn verdict(self) -> Verdict {
        match self {
            Came::Safe => Verdict::Valid,
            Came::Unknown => Verdict::Unknown,
            Came::Unavailable | Came::Unsafe => Verdict::Invalid,
        }
    }
}

/// So long every state of a tiny cluster is looked for.
const PROOF: Duration = Duration::from_secs(4);

/// In a matrix each cell has this long unless it is said, and alone each workload.
const TIMES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

pub(crate) fn validate(args: &ValidateArgs) -> Result<ExitCode, Failure> {
    crate::outputs::begin(&args.reports, None);
    if let Some(code) = files::validate(args)? {
        return Ok(code);
    }
    let scenario = options::scenario(&args.asked, None).map_err(|failure| files::add_hint(args, failure))?;
    assemble::can_be_simulated(&scenario)?;
    let time = args.time.as_ref().map(|text| options::duration("--time", text)).transpose()?;
    let many = args.matrix.is_some() || args.minimize.is_some();
    let time = time.unwrap_or(if many { TIMES.0 } else { TIMES.1 });
    let progress = Arc::new(Progress::default());
    hunt::live::stop_on_signal(progress.clone())?;
    hunt::live::show_one_panic();
    let directory = RunDir::create(&args.asked.out, &format!("{}-validate", scenario.name))?;
    simulated::write(&directory.scenario(), scenario.to_yaml().as_bytes())?;
    let trials = Trials { directory: directory.clone(), time, progress };
    if let Some(axes) = &args.matrix {
        return matrix::matrix(args, &scenario, axes, &trials);
    }
    if let Some(range) = &args.minimize {
        return boundary::boundary(args, scenario.seed, range, &trials);
    }
    let mut rules = scenario.target.facts().rules.clone();
    rules.extend(around::rules(&scenario));
    if !args.asked.json {
        println!("{}\n", options::describe(&scenario));
        print!("{}", rules_in_words(&rules));
    }
    let mut tried = Vec::new();
    for scenario in workloads(args, &scenario) {
        if !args.asked.json {
            println!("{} workload, {:.0} s:", scenario.workload.kind(), time.as_secs_f64());
        }
        let trial = trials.try_out(&scenario, scenario.workload.kind(), true)?;
        if !args.asked.json {
            println!("{}", trial.in_words());
        }
        tried.push(trial);
    }
    let proof = model::tiny(&scenario, PROOF);
    let levels = levels::measure(&scenario, &args.promise, &args.needs);
    if !args.asked.json {
        if let Some(proof) = &proof {
            println!("every state of a tiny cluster:\n  {}\n", proof.words);
        }
        if !levels.is_empty() {
            let levels: String = levels.iter().map(Measured::in_words).collect();
            println!("service levels, under these faults:\n{levels}");
        }
    }
    let came = tried.iter().map(Trial::came).max().unwrap_or(Came::Unknown);
    // What is known to be broken counts more than what isn't known.
    let came = match levels.iter().map(|level| level.kept).min_by_key(|kept| (*kept != Some(false), kept.is_some())) {
        Some(Some(false)) => Came::Unsafe,
        Some(None) => came.max(Came::Unknown),
        _ => came,
    };
    let came = if proof.as_ref().is_some_and(|proof| proof.broken) { Came::Unsafe } else { came };
    // What breaks by a rule breaks, whether or not it was seen.
    let by_rule = rules.iter().find(|rule| rule.breaks).map(|rule| rule.what);
    let came = if by_rule.is_some() { Came::Unsafe } else { came };
    let runs: u64 = tried.iter().map(|trial| trial.hunted.runs).sum();
    let words = match (came, tried.iter().flat_map(|trial| &trial.kept).next(), by_rule) {
        (Came::Safe, ..) => format!("SAFE, as far as {} runs can tell.", statistics::grouped(runs)),
        (Came::Unknown, ..) if tried.iter().any(|trial| trial.hunted.interrupted) => {
            format!("UNKNOWN: it was interrupted after {} runs.", statistics::grouped(runs))
        }
        (Came::Unknown, ..) => "UNKNOWN: no run says anything.".into(),
        (_, Some(found), _) => format!("{}: {}", came.word().to_uppercase(), found.shrunk.violation.summary),
        (.., None) if proof.as_ref().is_some_and(|proof| proof.broken) => {
            format!("UNSAFE: {}", proof.as_ref().map(|proof| proof.words.as_str()).unwrap_or_default())
        }
        (.., None) => {
            let level = levels.iter().find(|level| level.kept == Some(false));
            format!(
                "UNSAFE: {}",
                level.map_or_else(String::new, |level| format!("{} is not kept: {}.", level.level, level.words))
            )
        }
        (.., rule) => format!("UNSAFE: {}.", rule.unwrap_or_default()),
    };
    let page = page(&scenario, &directory, &words, &tried, came, &rules);
    finish(
        args,
        &scenario,
        &directory,
        came,
        &words,
        page,
        &tried,
        json!({
            "rules": rules.iter().map(as_json).collect::<Vec<_>>(),
            "trials": tried.iter().map(Trial::json).collect::<Vec<_>>(),
            "levels": levels.iter().map(Measured::json).collect::<Vec<_>>(),
            "proof": proof.map(|proof| proof.words),
        }),
    )
}

/// The end of every kind of validation: the page, the last words, and the files that were asked for.
#[expect(clippy::too_many_arguments, reason = "each is another thing to say")]
fn finish(
    args: &ValidateArgs,
    scenario: &Scenario,
    directory: &RunDir,
    came: Came,
    words: &str,
    page: Page<'_>,
    tried: &[Trial],
    mut result: Value,
) -> Result<ExitCode, Failure> {
    if !args.reports.no_report {
        reports::keep(&page, directory);
    }
    let report = directory.report().is_file().then(|| directory.report());
    result["verdict"] = json!(came.verdict());
    result["came"] = came.word().into();
    result["summary"] = words.into();
    result["report"] = json!(report.as_ref().map(|path| path.to_string_lossy()));
    if args.asked.json {
        out::json("validate", Some(scenario), result);
    } else {
        println!("{words}");
        if let Some(report) = &report {
            println!("\nthe whole story: {}", report.display());
        }
    }
    let stored = directory.scenario();
    let file = args.asked.scenario.as_deref().unwrap_or(&stored);
    let found = || tried.iter().flat_map(|trial| &trial.kept);
    let mut promises: Vec<Promise> =
        found().flat_map(|one| Promise::of(&Results::of(vec![one.report(None)]))).collect();
    if promises.is_empty() {
        let (verdict, summary) = (came.verdict(), words.to_owned());
        promises.push(Promise { name: "safe".into(), verdict, class: None, summary, explanation: Vec::new() });
    }
    let told = Told {
        name: scenario.name.clone(),
        line: reports::line_of(file),
        file: reports::from_here(file),
        seed: scenario.seed,
        words: words.to_owned(),
        promises,
        story: found().next().map(hunt::Kept::story).unwrap_or_default(),
        replay: found().next().map(hunt::Kept::replay).unwrap_or_default(),
        attachments: report.iter().map(|file| file.display().to_string()).collect(),
        seconds: tried.iter().map(|trial| trial.hunted.elapsed.as_secs_f64()).sum(),
    };
    Ok(match reports::tell(&args.reports, &[told], came.verdict(), args.asked.json) {
        code if came == Came::Safe => code,
        _ => exit::of(came.verdict()),
    })
}

/// The scenario with its workload; without a choice of the user's also with locks, if its target has any.
fn workloads(args: &ValidateArgs, scenario: &Scenario) -> Vec<Scenario> {
    let mut all = vec![scenario.clone()];
    if args.asked.scenario.is_none() && args.asked.workload.is_none() && scenario.workload.kind() != "lock" {
        let asked = ScenarioArgs { workload: Some("lock".into()), seed: scenario.seed, ..args.asked.clone() };
        all.extend(options::scenario(&asked, None));
    }
    all
}

fn sign(rule: &Rule) -> &'static str {
    if rule.breaks { "breaks" } else { "costs" }
}

fn rules_in_words(rules: &[Rule]) -> String {
    let rule = |rule: &Rule| format!("{:<8} {}.\n         Why: {}.\n", sign(rule), rule.what, rule.why);
    let all: String = rules.iter().map(rule).collect();
    if all.is_empty() { "By its settings alone nothing speaks against it.\n\n".into() } else { format!("{all}\n") }
}

fn as_json(rule: &Rule) -> Value {
    json!({ "breaks": rule.breaks, "what": rule.what, "why": rule.why })
}

fn page<'a>(
    scenario: &'a Scenario,
    directory: &RunDir,
    words: &str,
    tried: &[Trial],
    came: Came,
    rules: &[Rule],
) -> Page<'a> {
    let facts = scenario.target.facts();
    let rule = |rule: &Rule| (sign(rule).to_owned(), format!("{}. Why: {}.", rule.what, rule.why));
    let kept = tried.iter().flat_map(|trial| {
        trial.promises().into_iter().map(move |promise| (format!("{}, {}", trial.name, promise.name), promise.words))
    });
    Page {
        name: &scenario.name,
        verdict: words.to_owned(),
        outcome: Some(came.verdict()),
        subject: options::describe(scenario),
        promised: [facts.promises.to_string(), facts.assumes.to_string()]
            .into_iter()
            .filter(|one| !one.is_empty())
            .collect(),
        findings: tried.iter().flat_map(|trial| trial.kept.iter().map(|one| one.finding(trial.hunted.runs))).collect(),
        facts: rules.iter().map(rule).chain(kept).collect(),
        commands: vec![(
            "looks longer",
            format!("{} hunt {} --time 10m", program::name(), shell_path(&directory.scenario())),
        )],
        scenario: scenario.to_yaml(),
        ..Page::default()
    }
}
