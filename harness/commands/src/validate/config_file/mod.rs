//! `duress validate FILE` for a database's own configuration file. The parsers and rules are in [`duress_configs`].

mod render;

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use duress_configs::{Guarantee, Product};
use duress_engine::{Failure, files};

use self::render::ConfigAssessment;
use super::ValidateArgs;
use crate::args::ScenarioArgs;
use crate::{console, reports};

#[derive(Debug, Args)]
#[command(next_help_heading = "Configuration files")]
pub(super) struct FileArgs {
    /// The guarantees that decide the verdict [default: durability, and failover if the file allows replication]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = guarantee_parser())]
    guarantee: Vec<Guarantee>,
    /// The product that reads the file [default: detected from the file]
    #[arg(long, value_name = "NAME", value_parser = product_parser())]
    product: Option<Product>,
}

fn guarantee_parser() -> impl TypedValueParser<Value = Guarantee> {
    let values = Guarantee::ALL.map(|guarantee| PossibleValue::new(guarantee.id()).help(guarantee.statement()));
    PossibleValuesParser::new(values)
        .try_map(|id| Guarantee::ALL.into_iter().find(|guarantee| guarantee.id() == id).ok_or("unknown guarantee"))
}

fn product_parser() -> impl TypedValueParser<Value = Product> {
    PossibleValuesParser::new(Product::ALL.map(Product::id).into_iter().chain(["valkey"])).try_map(|id| {
        let id = if id == "valkey" { Product::Redis.id() } else { &id };
        Product::ALL.into_iter().find(|product| product.id() == id).ok_or("unknown product")
    })
}

/// Validates the file argument if it is a configuration file. Returns `None` for a scenario.
pub(super) fn validate(args: &ValidateArgs) -> Result<Option<ExitCode>, Failure> {
    let FileArgs { guarantee: selected, product } = &args.file;
    if let Some(path) = &args.scenario_args.scenario {
        let contents = files::read(path)?;
        if let Some(product) = product.or_else(|| duress_configs::detect(path, &contents)) {
            refuse_scenario_options(args, path, product)?;
            let analysis = duress_configs::analyze(product, path, &contents)
                .map_err(|error| Failure::Usage(render::printable(&error.to_string())))?;
            let outcome = ConfigAssessment::new(path, &analysis, selected);
            if args.scenario_args.json {
                console::json(None, &outcome.json());
            } else {
                print!("{}", outcome.text());
            }
            return Ok(Some(reports::publish_with_exit_code(
                &args.reports,
                &outcome.ci_reports(),
                outcome.verdict,
                args.scenario_args.json,
            )));
        }
    }
    if product.is_some() || !selected.is_empty() {
        let message = "--guarantee and --product need a configuration file, such as postgresql.conf or redis.conf";
        return Err(add_hint(args, Failure::Usage(message.into())));
    }
    Ok(None)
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

/// Refuses the options that only apply to simulated runs.
fn refuse_scenario_options(args: &ValidateArgs, path: &Path, product: Product) -> Result<(), Failure> {
    // No `..` in these patterns: a new option must be either used or refused here.
    let ValidateArgs { scenario_args, time, matrix, minimize, promise, needs, file: _, reports: _ } = args;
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
    let options = [
        ("--target", target.is_some()),
        ("--bug", bug.is_some()),
        ("--set", !set.is_empty()),
        ("--workload", workload.is_some()),
        ("--faults", faults.is_some()),
        ("--checkers", checkers.is_some()),
        ("--nodes", nodes.is_some()),
        ("--concurrency", concurrency.is_some()),
        ("--rate", rate.is_some()),
        ("--seed", seed.is_some()),
        ("--runs-dir", out != Path::new("duress-runs")),
        ("--time-limit", time.is_some()),
        ("--matrix", matrix.is_some()),
        ("--minimize", minimize.is_some()),
        ("--slo", !promise.is_empty()),
        ("--dependency", !needs.is_empty()),
    ];
    let given: Vec<&str> = options.into_iter().filter_map(|(name, given)| given.then_some(name)).collect();
    if given.is_empty() {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{} cannot be used with {}: it is a configuration file of {}, so nothing is run or stored",
        given.join(", "),
        path.display(),
        product.name()
    )))
}
