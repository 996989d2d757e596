//! `duress list`: lists the targets, workloads, faults and other plugins.

use std::process::ExitCode;

use clap::Args;
use duress_core::plugin::{Bug, Opt, PluginCatalog, docs};
use duress_deploy_api::FaultFamily;
use duress_engine::{Failure, SIM};
use duress_fault::{Grudge, Kind, Selector};
use duress_report::terminal;
use serde_json::Value;

use crate::console;
use crate::frontend::engine;
use crate::json;

/// Reported for every run that stored data, without being chosen.
const READ_BACK: (&str, &str) = ("read-back", "every written key was read again after the faults were healed");
/// The checker of node logs, which are not part of a history.
const LOG_PATTERNS: (&str, &str) = ("log-patterns", "no node's log reports a crash or corruption");
/// The checker of the assertions that programs report.
const ANTITHESIS: (&str, &str) = ("antithesis", "no assertion of an Antithesis SDK fails");
/// The checker of the `commands` and `templates` workloads.
const COMMANDS: (&str, &str) = ("commands", "the workload's test commands exit with status 0");

/// The name and one-line description of every checker.
fn checkers() -> impl Iterator<Item = (&'static str, &'static str)> {
    engine().checkers().iter().map(|checker| (checker.name(), checker.about())).chain([
        READ_BACK,
        LOG_PATTERNS,
        ANTITHESIS,
        COMMANDS,
    ])
}

/// The sections that are listed by default.
pub(crate) const SECTIONS: [&str; 9] =
    ["targets", "workloads", "faults", "selectors", "grudges", "checkers", "models", "anomalies", "bugs"];

/// The section of targets grouped by family.
const SYSTEMS: &str = "systems";
/// The section of `--backend` values.
const BACKENDS: &str = "backends";
/// The sections that are listed only on request.
const EXTRA_SECTIONS: [&str; 2] = [SYSTEMS, BACKENDS];

fn section_names() -> Vec<&'static str> {
    SECTIONS.into_iter().chain(EXTRA_SECTIONS).collect()
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Show only this section
    #[arg(value_name = "SECTION", value_parser = section_names())]
    pub(crate) what: Option<String>,
    /// Print the lists as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

pub(crate) fn list(args: &ListArgs) -> Result<ExitCode, Failure> {
    let plugins = engine().definitions();
    let is_single_section = args.what.is_some();
    let sections = match args.what.as_deref() {
        None => SECTIONS.to_vec(),
        Some(section_name) => {
            SECTIONS.into_iter().chain(EXTRA_SECTIONS).filter(|known| *known == section_name).collect()
        }
    };
    let sections = sections.into_iter();
    if args.json {
        let lists = sections.map(|section_name| (section_name.to_owned(), section(section_name, &plugins).json()));
        let output: json::ListOutput = serde_json::from_value(Value::Object(lists.collect()))
            .expect("the columns of every list are fields of `ListRow`");
        console::json(None, &output);
        return Ok(ExitCode::SUCCESS);
    }
    for section_name in sections {
        println!("{}\n", section(section_name, &plugins).text());
        let options = |kind: &str, name: &str, definitions| {
            println!("{}\n", options(&format!("the {name} {kind}"), definitions).text())
        };
        match section_name {
            "targets" if is_single_section => {
                plugins.targets.iter().for_each(|plugin| options("target", plugin.name(), plugin.options()))
            }
            "workloads" if is_single_section => {
                plugins.workloads.iter().for_each(|plugin| options("workload", plugin.name(), plugin.options()));
            }
            _ => {}
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the models that a history can be checked against.
pub(crate) fn models() {
    let rows = engine().checkers().iter().map(|model| [model.name().to_owned(), model.about().to_owned()]);
    print_wrapped(&List::new("Consistency models (duress check PATH --model)", &["name", "about"], rows));
}

/// Prints the anomalies that can be planted in a generated history.
pub(crate) fn anomalies() {
    print_wrapped(&section("anomalies", &engine().definitions()));
}

/// Prints a list for a command that does not otherwise wrap its output in a pipe.
fn print_wrapped(list: &List) {
    let options = terminal::Options { width: console::options().width.or(Some(console::WIDTH)), ..console::options() };
    println!("{}\n", terminal::fold(&list.text(), options));
}

/// The description of a fault, selector, grudge, checker or model.
pub(crate) fn description(name: &str) -> Option<String> {
    let plugins = engine().definitions();
    let find_in = |section_name: &&str| {
        let list = section(section_name, &plugins);
        let row = list.rows.iter().find(|row| row[0] == name)?;
        Some(format!("{}: {}.", list.title.split(" (").next().unwrap_or_default(), row[1]))
    };
    ["faults", "selectors", "grudges", "checkers", "models"].iter().find_map(find_in)
}

/// A titled table.
struct List {
    title: String,
    /// The column names, which are the JSON keys.
    columns: &'static [&'static str],
    /// The number of leading columns in text output.
    text_columns: usize,
    rows: Vec<Vec<String>>,
}

impl List {
    fn new<const N: usize>(
        title: impl Into<String>,
        columns: &'static [&'static str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> List {
        List { title: title.into(), columns, text_columns: N, rows: rows.map(Vec::from).collect() }
    }

    /// A list whose columns after the name and description appear only in JSON.
    fn with_json_columns<const N: usize>(
        title: &str,
        columns: &'static [&'static str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> List {
        List { text_columns: 2, ..List::new(title, columns, rows) }
    }

    /// Renders two aligned columns, with any further column on a line of its own. The console wraps long lines.
    fn text(&self) -> String {
        let width = self.rows.iter().map(|row| row[0].chars().count()).max().unwrap_or_default();
        let mut lines = vec![self.title.clone()];
        for row in &self.rows {
            lines.push(format!("  {:<width$}  {}", row[0], row[1]));
            lines.extend(row[2..self.text_columns].iter().map(|cell| format!("      {cell}")));
        }
        lines.iter().map(|line| line.trim_end()).collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        let row = |row: &Vec<String>| -> Value {
            let members = self.columns.iter().zip(row);
            Value::Object(members.map(|(name, cell)| ((*name).to_owned(), cell.as_str().into())).collect())
        };
        self.rows.iter().map(row).collect()
    }
}

fn section(section_name: &str, plugins: &PluginCatalog<'_>) -> List {
    const NAMED: &[&str; 2] = &["name", "about"];
    let row = |(name, description): (&str, &str)| [name.to_owned(), description.to_owned()];
    match section_name {
        "targets" => {
            let all = plugins.targets.iter().map(|target| (target.name(), target.about()));
            List::new("Targets (--target)", NAMED, all.map(row))
        }
        SYSTEMS => {
            let mut all: Vec<_> = plugins.targets.iter().map(|one| [one.family(), one.name(), one.about()]).collect();
            // Order families by their first target.
            let first = |family: &str| plugins.targets.iter().position(|target| target.family() == family);
            all.sort_by_key(|[family, ..]| first(family));
            let title = "Targets by family (see `duress explain NAME`)";
            List::new(title, &["family", "name", "about"], all.into_iter().map(|row| row.map(str::to_owned)))
        }
        BACKENDS => {
            let real = engine().backends().iter().map(|backend| {
                let [links, frames, processes, clocks, disks] =
                    FaultFamily::ALL.map(|family| backend.takes(family).to_owned());
                [backend.name().to_owned(), backend.about().to_owned(), links, frames, processes, clocks, disks]
            });
            let sim =
                [SIM, "the deterministic simulator: state machines or programs in virtual time", "", "", "", "", ""]
                    .map(str::to_owned);
            let title = "Backends (--backend; see `duress explain backends`)";
            let columns = &["name", "about", "links", "frames", "processes", "clocks", "disks"];
            List::with_json_columns(title, columns, real.chain([sim]))
        }
        "workloads" => {
            let all = plugins.workloads.iter().map(|plugin| (plugin.name(), plugin.about()));
            List::new("Workloads (--workload)", NAMED, all.map(row))
        }
        "faults" => {
            let all = Kind::ALL.iter().map(|(kind, description)| {
                let families = duress_real_run::families_of(*kind);
                let named =
                    |expand: fn(FaultFamily) -> String| families.iter().map(|one| expand(*one)).collect::<Vec<_>>();
                let takes = named(|one| one.to_string()).join(", ");
                let shown = match kind {
                    Kind::Action => "the result of the action's steps".into(),
                    Kind::Upgrade => "a new, ready process on each node".into(),
                    Kind::Recreate => "the process state, and the removal of the writable layer".into(),
                    Kind::Wipe | Kind::Restore | Kind::Damage => "the contents of the data directory".into(),
                    _ if kind.changes_membership() => "the target's reply and member list".into(),
                    _ => named(|one| duress_real_run::evidence_description(one).to_owned()).join("; "),
                };
                [kind.name().to_owned(), (*description).to_owned(), takes, shown]
            });
            let title = "Faults (--faults, hunt --also, or `faults` in a scenario)";
            List::with_json_columns(title, &["name", "about", "takes", "shown_by"], all)
        }
        "grudges" => {
            let all = Grudge::ALL.iter().map(|(grudge, description)| (grudge.name(), *description));
            List::new("Grudges (the links that a network fault affects)", NAMED, all.map(row))
        }
        "selectors" => {
            let all = Selector::ALL.iter().map(|(selector, description)| (selector.name(), *description));
            List::new("Selectors (the hosts that a fault affects)", NAMED, all.map(row))
        }
        "checkers" => List::new("Checkers (--checkers)", NAMED, checkers().map(row)),
        "models" => {
            let all = duress_catalog::all().map(|model| (model.name(), model.about()));
            List::new("Consistency models (duress check PATH --model)", NAMED, all.map(row))
        }
        "anomalies" => {
            let expand = |model: &'static str| {
                let all = duress_synth::anomalies(model).unwrap_or_default().into_iter();
                all.map(move |(anomaly, description)| [model.to_owned(), anomaly.to_string(), description.to_string()])
            };
            let title = "Anomalies of generated histories (duress generate --model --anomaly)";
            List::new(title, &["model", "name", "about"], duress_synth::models().into_iter().flat_map(expand))
        }
        _ => bugs(plugins),
    }
}

/// The options of a plugin. Each can be set in a scenario or with `--set`.
fn options(owner: &str, options: &[Opt]) -> List {
    let row = |(path, option): (_, &Opt)| {
        let allowed = docs::describe_kind(&option.kind).replace('`', "");
        let empty = if option.optional { ", or empty" } else { "" };
        let default = docs::describe_default(option).replace('`', "");
        [ToString::to_string(&path), format!("{allowed}{empty} [{default}]"), option.doc.replace('`', "")]
    };
    List::new(
        format!("Options of {owner} (defaults in brackets)"),
        &["name", "is", "about"],
        docs::all(options).into_iter().map(row),
    )
}

/// The bugs of each target.
fn bugs(plugins: &PluginCatalog<'_>) -> List {
    // Bugs in order of first appearance, each with all the targets that have it.
    let mut all: Vec<(Bug, Vec<&str>)> = Vec::new();
    for target in plugins.targets {
        for bug in target.bugs() {
            match all.iter_mut().find(|(known, _)| *known == bug) {
                Some((_, targets)) => targets.push(target.name()),
                None => all.push((bug, vec![target.name()])),
            }
        }
    }
    let rows = all.iter().map(|(bug, targets)| [bug.name.to_string(), targets.join(", "), bug.about.to_string()]);
    let title = "Planted bugs (--bug; for testing Duress itself, off by default)";
    List::new(title, &["name", "targets", "about"], rows)
}

#[cfg(test)]
mod tests {
    use duress_engine::assemble;
    use duress_scenario::{Options, Scenario};

    use super::*;

    /// Users must be able to look up every checker that can appear in a run's results.
    #[test]
    fn every_checker_of_a_run_is_listed() {
        let listed: Vec<&str> = checkers().map(|(name, _)| name).collect();
        let plugins = engine().definitions();
        let mut pairs = 0;
        for target in plugins.targets {
            for workload in plugins.workloads {
                let options = Options {
                    target: Some(target.name().into()),
                    workload: Some(workload.name().into()),
                    set: vec!["limits.min_available=50%".into()],
                    ..Options::default()
                };
                let scenario = match Scenario::from_options(&options, &plugins) {
                    Ok(scenario) => scenario,
                    // Not every target supports every workload.
                    Err(error) if error.to_string().contains("target does not support") => continue,
                    Err(error) if error.to_string().contains("workload needs a counter") => continue,
                    Err(error) if error.to_string().contains("idle workload has nothing to check") => continue,
                    Err(error) if error.to_string().contains("custom workload needs") => continue,
                    Err(error) => panic!("{error}"),
                };
                pairs += 1;
                for checker in assemble::checkers(engine(), &scenario, None) {
                    assert!(listed.contains(&checker.name()), "{} is not listed", checker.name());
                }
            }
        }
        assert!(pairs >= 10, "only {pairs} compatible pairs of target and workload");
        let logs = duress_health::log_patterns::check(std::iter::empty(), duress_health::log_patterns::FAILURES);
        assert!(listed.contains(&&*logs.checker), "{} is not listed", logs.checker);
    }
}
