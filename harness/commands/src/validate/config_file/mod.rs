//! `duress validate FILE` for a database's own configuration file. The parsers and rules are in [`duress_configs`].

mod run;
mod run_patch;
mod run_report;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use duress_checker_api::Verdict;
use duress_configs::patch::Patch;
use duress_configs::sandbox::Programs;
use duress_configs::{Analysis, Guarantee, Input, InstalledServers, Product};
use duress_engine::output::{self, Output};
use duress_engine::{Failure, files, program};
use duress_report::text::{shell_path, shell_word};
use duress_validate::config_file::{ConfigAssessment, printable};
use duress_validate::guarantees::Check;

use super::ValidateArgs;
use super::real::BackendArgs;
use crate::args::ScenarioArgs;
use crate::frontend::engine;
use crate::output_kinds::PATCH;
use crate::{console, report_files, reports};

#[derive(Debug, Args)]
#[command(next_help_heading = "Configuration files")]
pub(super) struct FileArgs {
    /// More configuration files of the same deployment: one for each node, those of its Sentinels, more manifests,
    /// or Compose files to merge
    #[arg(value_name = "FILES")]
    companions: Vec<PathBuf>,
    /// Start real servers with the file's settings, and test each guarantee under faults. The input's start-up scripts
    /// run in a sandbox
    #[arg(long)]
    run: bool,
    /// The guarantees that decide the verdict [default: durability, failover if the file allows replication, and
    /// availability if it shows an outage; with --run, also all that can be tested]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = guarantee_parser())]
    guarantee: Vec<String>,
    /// The product that reads the file [default: detected from the file]
    #[arg(long, value_name = "NAME", value_parser = product_parser())]
    product: Option<Product>,
    /// Check only the deployment of this workload or service
    #[arg(long, value_name = "NAME")]
    server: Option<String>,
    /// Vouch that a part of the input with an unknown effect is harmless; may be repeated
    #[arg(long, value_name = "NAME")]
    trust: Vec<String>,
    /// Write the patch as a diff for `patch -p1` or `git apply`
    #[arg(long, value_name = "FILE")]
    patch: Option<PathBuf>,
}

impl FileArgs {
    /// The files that no output may replace.
    pub(super) fn inputs(&self) -> Vec<&Path> {
        self.companions.iter().map(PathBuf::as_path).collect()
    }

    /// The file of `--patch`.
    pub(super) fn output(&self) -> Option<Output<'_>> {
        self.patch.as_deref().map(|file| PATCH.at(file))
    }
}

fn guarantee_parser() -> PossibleValuesParser {
    let values = Guarantee::ALL.map(|guarantee| PossibleValue::new(guarantee.id()).help(guarantee.statement()));
    let checks = Check::ALL.into_iter().filter(|check| !matches!(check, Check::Failover | Check::Availability));
    let checks = checks.map(|check| PossibleValue::new(check.id()).help(format!("with --run: {}", check.statement())));
    PossibleValuesParser::new(values.into_iter().chain(checks))
}

fn product_parser() -> impl TypedValueParser<Value = Product> {
    PossibleValuesParser::new(Product::ALL.map(Product::id).into_iter().chain(["valkey"])).try_map(|id| {
        let id = if id == "valkey" { Product::Redis.id() } else { &id };
        Product::ALL.into_iter().find(|product| product.id() == id).ok_or("unknown product")
    })
}

/// Validates the file argument if it is a configuration file. Returns `None` for a scenario.
pub(super) fn validate(args: &ValidateArgs) -> Result<Option<ExitCode>, Failure> {
    let FileArgs { run, guarantee: selected, product, companions, server, trust, patch: diff } = &args.file;
    let paths = args.scenario_args.scenario.iter().chain(companions).enumerate();
    let inputs = paths.map(|(index, path)| input(path, &args.file, index == 0)).collect::<Result<Vec<_>, _>>()?;
    let analyses = duress_configs::read_all(&inputs).map_err(|error| Failure::Usage(printable(&error.to_string())))?;
    let (Some(path), Some(first)) = (&args.scenario_args.scenario, analyses.first()) else {
        let names_part = server.is_some() || !trust.is_empty();
        if *run || names_part || diff.is_some() || product.is_some() || !selected.is_empty() {
            let message = "--run, --guarantee, --product, --server, --trust and --patch need a \
                           configuration file, such as postgresql.conf or redis.conf";
            return Err(add_hint(args, Failure::Usage(message.into())));
        }
        return Ok(None);
    };
    refuse_scenario_options(args, path, first.product)?;
    let is_selected = |id: &str| selected.iter().any(|name| name == id);
    let guarantees: Vec<_> = Guarantee::ALL.into_iter().filter(|one| is_selected(one.id())).collect();
    if let Some(name) = selected.iter().find(|name| !run && guarantees.iter().all(|one| one.id() != *name)) {
        return Err(Failure::Usage(format!("--guarantee {name} has no static rules; add --run")));
    }
    let analysis = combine(&args.file, analyses, &guarantees)?;
    let path = analysis.files.first().unwrap_or(path);
    let patch = Patch::new(&analysis, if guarantees.is_empty() { &analysis.default_guarantees } else { &guarantees });
    if let Some(file) = diff {
        // The included files are known only now.
        output::check(&[PATCH.at(file)], &Vec::from_iter(analysis.files.iter().map(PathBuf::as_path)))?;
        write_diff(file, patch.as_ref(), &inputs)?;
    }
    let outcome = ConfigAssessment::new(path, &analysis, &guarantees);
    let json = args.scenario_args.json;
    let obstacle = (*run && !analysis.rejected()).then(|| run::obstacle(args, &analysis)).flatten();
    if let Some(failure) = obstacle {
        // A violation needs no server to stand.
        if outcome.verdict != Verdict::Invalid {
            print!("{}", if json { String::new() } else { outcome.text() });
            return Err(failure);
        }
        engine().warn(&format!("warning: only the rules decide: {failure}"));
    } else if *run && !analysis.rejected() {
        let covers =
            |check: &Check| is_selected(check.id()) || check.guarantee().is_some_and(|one| is_selected(one.id()));
        return run::run(args, path, &analysis, &Check::ALL.into_iter().filter(covers).collect::<Vec<_>>()).map(Some);
    }
    if json {
        let mut output = outcome.json();
        output.details.patch = patch.as_ref().map(duress_validate::patch::json);
        console::json(None, &output);
    } else if analysis.rejected() {
        println!(
            "{}\nNo faults were injected. Correct the file, then test it on real servers with --run.",
            outcome.text()
        );
    } else {
        print!("{}", outcome.text());
        patch.iter().for_each(run_report::print_patch);
        if duress_configs::unread(&analysis).is_none() && !run {
            println!("\nNo faults were injected. To test these settings on real servers under faults:");
            console::print_unwrapped(&printable(&format!("  {}", run_command(args, &analysis))));
        }
    }
    Ok(Some(reports::publish_with_exit_code(&args.reports, &outcome.ci_reports(), outcome.verdict, json)))
}

/// Asks the installed servers, and joins the configurations that belong together.
fn combine(args: &FileArgs, mut analyses: Vec<Analysis>, guarantees: &[Guarantee]) -> Result<Analysis, Failure> {
    let servers = InstalledServers::new(Programs::from_environment());
    analyses.iter_mut().for_each(|analysis| servers.ask(analysis));
    let mut analysis =
        match args.companions.is_empty() || args.server.is_some() || Analysis::may_be_unrelated(&analyses) {
            true => Analysis::separate(analyses, guarantees, args.server.as_deref()).map_err(unusable)?,
            false => Analysis::join(analyses).map_err(unusable)?,
        };
    analysis.trust(&args.trust);
    for name in args.trust.iter().filter(|name| !analysis.trusted.contains(*name)) {
        engine().warn(&printable(&format!("warning: --trust={name} settles no finding")));
    }
    if args.run && !analysis.deployments.is_empty() {
        let names: Vec<_> = analysis.deployments.iter().map(Analysis::name).collect();
        return Err(unusable(format!("--run tests one deployment; add --server with one of: {}", names.join(", "))));
    }
    Ok(analysis)
}

/// Without edits the file is empty, so that an earlier diff cannot be taken for this one.
fn write_diff(file: &Path, patch: Option<&Patch>, inputs: &[Input]) -> Result<(), Failure> {
    let diff = patch.map_or(Ok(String::new()), |patch| patch.diff(inputs));
    let diff = diff.map_err(|error| unusable(format!("--patch: {error}")))?;
    report_files::write(file, &diff)
        .map_err(|error| unusable(format!("--patch: cannot write {}: {error}", file.display())))
}

/// A usage error whose message may quote the input.
fn unusable(error: impl std::fmt::Display) -> Failure {
    Failure::Usage(printable(&error.to_string()))
}

fn input(path: &Path, args: &FileArgs, is_first: bool) -> Result<Input, Failure> {
    let contents = if path.is_dir() { Vec::new() } else { files::read_bytes(path)? };
    // `--product` names the servers' product, and their Sentinels' files may follow, or the other way round.
    let is_partner = |found: &Product| !is_first && matches!(found, Product::Redis | Product::Sentinel);
    let product =
        args.product.map(|product| duress_configs::detect(path, &contents).filter(is_partner).unwrap_or(product));
    Ok(Input { path: path.into(), contents, product, runs_scripts: args.run })
}

/// The current command with `--run`.
fn run_command(args: &ValidateArgs, analysis: &Analysis) -> String {
    let FileArgs { guarantee, product, companions, server, trust, .. } = &args.file;
    let mut arguments = vec![format!("{} validate --run", program::name())];
    arguments.extend(args.scenario_args.scenario.iter().chain(companions).map(|file| shell_path(file)));
    arguments.extend(product.map(|product| format!("--product {}", product.id())));
    arguments.extend((!guarantee.is_empty()).then(|| format!("--guarantee {}", guarantee.join(","))));
    let server = server.clone().or(analysis.deployments.first().map(Analysis::name));
    arguments.extend(server.map(|name| format!("--server={}", shell_word(&name))));
    arguments.extend(trust.iter().map(|name| format!("--trust={}", shell_word(name))));
    arguments.join(" ")
}

/// Extends the error for a file that is neither a scenario nor a recognized configuration file.
pub(super) fn add_hint(args: &ValidateArgs, failure: Failure) -> Failure {
    let is_scenario = |path: &Path| {
        let text = String::from_utf8_lossy(&files::read(path).unwrap_or_default()).into_owned();
        text.contains("target:") || text.contains("\"target\"")
    };
    match (&args.scenario_args.scenario, failure) {
        // A pipe cannot be read a second time.
        (Some(path), Failure::Usage(message)) if path.is_file() && !is_scenario(path) => {
            let products = Product::ALL.map(Product::id).join(", ");
            Failure::Usage(format!(
                "{message}\n{} was not recognized as a configuration file. If it is one, add --product with one of: {products}",
                path.display()
            ))
        }
        (_, failure) => failure,
    }
}

/// Options that only tune runs. They cannot change the result of the static rules.
const RUN_TUNING: [&str; 6] = ["--concurrency", "--rate", "--seed", "--runs-dir", "--time-limit", "--duration"];

/// Refuses the options that only apply to scenarios, or warns of those that cannot affect the verdict.
fn refuse_scenario_options(args: &ValidateArgs, path: &Path, product: Product) -> Result<(), Failure> {
    // No `..` in these patterns: a new option must be either used or refused here.
    let ValidateArgs {
        scenario_args,
        time,
        duration,
        runs,
        backend: BackendArgs { backend, jobs },
        matrix,
        minimize,
        objectives,
        dependencies,
        file,
        shard,
        // Requires `--shard`.
        resume: _,
        reports: _,
    } = args;
    let ScenarioArgs {
        scenario: _,
        target,
        bug,
        set,
        workload,
        faults,
        checkers,
        nodes,
        concurrency,
        rate,
        seed,
        out,
        json: _,
    } = scenario_args;
    // Each option, whether it was given, and whether `--run` accepts it.
    let options = [
        ("--target", target.is_some(), false),
        ("--bug", bug.is_some(), false),
        ("--set", !set.is_empty(), false),
        ("--workload", workload.is_some(), false),
        ("--faults", faults.is_some(), false),
        ("--checkers", checkers.is_some(), false),
        ("--shard", shard.shard.is_some(), false),
        ("--nodes", nodes.is_some(), true),
        ("--concurrency", concurrency.is_some(), true),
        ("--rate", rate.is_some(), true),
        ("--seed", seed.is_some(), true),
        ("--runs-dir", out != Path::new("duress-runs"), true),
        ("--time-limit", time.is_some(), false),
        ("--duration", duration.is_some(), false),
        ("--runs", runs.is_some(), true),
        ("--jobs", jobs.is_some(), true),
        ("--backend", backend.is_some(), matches!(backend.as_deref(), Some("local" | "sim"))),
        ("--matrix", matrix.is_some(), false),
        ("--minimize", minimize.is_some(), false),
        ("--slo", !objectives.is_empty(), false),
        ("--dependency", !dependencies.is_empty(), false),
    ];
    let refused = options.into_iter().filter(|(_, given, accepted)| *given && !(file.run && *accepted));
    let (ignored, names): (Vec<&str>, Vec<&str>) =
        refused.map(|(name, ..)| name).partition(|name| !file.run && RUN_TUNING.contains(name));
    if names.is_empty() {
        if !ignored.is_empty() {
            engine().warn(&format!("warning: ignoring {}, because nothing is run without --run", ignored.join(", ")));
        }
        return Ok(());
    }
    let reason = match file.run {
        true => "--run generates its own scenarios; edit a stored one and pass that instead".into(),
        false => format!("it is a configuration file of {}, so nothing is run without --run", product.name()),
    };
    Err(Failure::Usage(format!("{} cannot be used with {}: {reason}", names.join(", "), path.display())))
}
