//! The scenarios for ordinary tests: those of a Compose project, which may have none, and a single command.

use std::path::Path;
use std::time::{Duration, Instant};

use duress_checker_api::text;
use duress_compose_file::shell_words;
use duress_core::history::TypedFact;
use duress_core::history::commands::UnrepeatableTests;
use duress_core::plugin::Value;
use duress_fault::{Grudge, Kind};
use duress_scenario::{Faults, Options, Scenario};
use serde_json::{Value as Json, json};

use super::batch::{Batch, Keep};
use super::{images, preflight};
use crate::scenario::usage;
use crate::{Engine, Failure};

/// Ordinary applications reconnect with back-offs of up to half a minute.
const RECOVERY: &str = "60s";

/// The time for which a single test has faults. It is the default of the test's time limit.
const SINGLE_TEST_DURATION: &str = "300s";

/// The tests that the command line names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProjectTests {
    /// The service that runs them.
    pub service: Option<String>,
    /// The program that runs them, in that service or else in the current directory.
    pub command: Vec<String>,
    /// The service or the command line that checks the data at the end.
    pub audit: Option<String>,
}

impl ProjectTests {
    /// Whether nothing is named.
    pub fn is_empty(&self) -> bool {
        *self == ProjectTests::default()
    }
}

/// The scenario for the project `file`, as if it were stored at `path`.
pub(super) fn scenario(
    engine: &Engine,
    (path, file): (&Path, &str),
    tests: &ProjectTests,
    options: &Options,
) -> Result<Scenario, Failure> {
    let parse = |document: &Json, options: &Options| {
        let yaml = serde_yaml::to_string(document).map_err(|error| Failure::Usage(error.to_string()))?;
        let overrides = options.overrides().map_err(usage)?;
        Scenario::parse(&yaml, &path.to_string_lossy(), &overrides, &engine.definitions()).map_err(usage)
    };
    let mut document = json!({
        "name": "compose",
        "target": {"kind": "compose", "file": file, "on_demand": []},
        "workload": {"kind": "tests", "command": tests.command, "interval": "2s"},
        "clients": 1,
        "limits": {"recovery": RECOVERY},
    });
    let mut on_demand = Vec::new();
    if let Some(service) = &tests.service {
        // Many projects have no service for their tests, and run them in the container of the application.
        let shares_server = !tests.command.is_empty() && is_server(service, parse(&without_tests(&document), options));
        if !shares_server {
            on_demand.push(service);
        }
        document["target"]["on_demand"] = json!(on_demand);
        document["workload"]["service"] = json!(service);
    }
    let here = std::env::current_dir().map_err(|e| Failure::infrastructure("cannot find the current directory", e))?;
    let tests_use_machine = tests.service.is_none() && !tests.command.is_empty();
    if tests_use_machine {
        document["workload"]["here"] = json!(here.to_string_lossy());
    }
    if let Some(audit) = &tests.audit {
        let mut as_service = document.clone();
        as_service["target"]["on_demand"] = json!([&on_demand[..], &[audit]].concat());
        as_service["workload"]["audit_service"] = json!(audit);
        let is_started = parse(&document, options)?.target.services().iter().any(|service| service.name == *audit);
        // Naming a service also activates its profile.
        if is_started || parse(&as_service, options).is_ok() {
            document = as_service;
        } else {
            document["workload"]["audit_command"] = json!(audit_words(audit)?);
            document["workload"]["here"] = json!(here.to_string_lossy());
        }
    }
    let scenario = parse(&document, options)?;
    let has_own_kinds = options.faults.as_ref().is_some_and(|kinds| kinds.trim() != "default");
    let Some(faults) = faults(engine, &scenario, has_own_kinds, tests_use_machine)? else { return Ok(scenario) };
    document["faults"] = faults;
    parse(&document, &Options { faults: None, ..options.clone() })
}

/// The scenario that runs a command once, in the current directory and without any service.
///
/// # Errors
/// If the options do not suit it.
pub fn scenario_for_command(engine: &Engine, command: &[String], options: &Options) -> Result<Scenario, Failure> {
    let here = std::env::current_dir().map_err(|e| Failure::infrastructure("cannot find the current directory", e))?;
    let document = json!({
        "name": "test",
        "target": {"kind": "host"},
        "workload": {"kind": "tests", "when": "once", "command": command, "here": here.to_string_lossy()},
        "clients": 1,
        "duration": SINGLE_TEST_DURATION,
        "faults": "none",
    });
    let yaml = serde_yaml::to_string(&document).map_err(|error| Failure::Usage(error.to_string()))?;
    let path = here.join("test.yaml");
    let overrides = options.overrides().map_err(usage)?;
    Scenario::parse(&yaml, &path.to_string_lossy(), &overrides, &engine.definitions()).map_err(usage)
}

fn without_tests(document: &Json) -> Json {
    let mut document = document.clone();
    document["workload"]["command"] = json!([]);
    document
}

/// A project that cannot start without its tests has no such server, and the error appears again with them.
fn is_server(name: &str, project: Result<Scenario, Failure>) -> bool {
    let Ok(project) = project else { return false };
    project.target.services().iter().any(|service| service.name == name && service.is_server)
}

fn audit_words(line: &str) -> Result<Vec<String>, Failure> {
    let problem = match shell_words::split(line) {
        Ok((words, None)) if !words.is_empty() => return Ok(words),
        Ok((_, None)) => "the command is empty".into(),
        Ok((_, Some(operator))) => format!("`{operator}` needs a shell; write the command as `sh -c '…'`"),
        Err(problem) => problem.to_string(),
    };
    Err(Failure::Usage(format!("--audit: {problem}")))
}

/// The faults that containers meet in production, for the services that keep running. `None` unless they are random.
fn faults(
    engine: &Engine,
    scenario: &Scenario,
    has_own_kinds: bool,
    has_host_traffic: bool,
) -> Result<Option<Json>, Failure> {
    let Faults::Planned(plan) = &scenario.faults else { return Ok(None) };
    let mut grudges = plan.grudges.clone();
    grudges.retain(|grudge| has_host_traffic || *grudge != Grudge::ClientFromNode);
    let mut kinds = vec!["kill", "pause", "failover", "shutdown", "recreate"];
    if !grudges.is_empty() {
        kinds.insert(0, "partition");
    }
    let programs = engine.target_of(scenario)?.programs();
    if programs.is_some_and(|programs| programs.allows_new_addresses(scenario.target.options())) {
        kinds.push("new-address");
    }
    if has_own_kinds {
        kinds = plan.kinds.iter().map(|kind| kind.name()).collect();
    }
    let services = scenario.target.services();
    let servers: Vec<_> =
        services.into_iter().filter(|service| !service.is_job).flat_map(|service| service.nodes).collect();
    let each: Vec<_> = servers.chunks(1).collect();
    let mut killed = each.clone();
    if servers.len() > 1 {
        killed.push(&servers);
    }
    let mut faults = json!({"kinds": kinds, "kill": killed, "pause": each, "hosts": each});
    if !grudges.is_empty() {
        faults["grudges"] = grudges.iter().map(Grudge::name).collect();
    }
    Ok(Some(faults))
}

/// Removes `recreate` from the default faults of a project, if the backend cannot inject it.
///
/// # Errors
/// If there is no such backend.
pub fn fit_default_faults(engine: &Engine, backend: &str, scenario: &mut Scenario) -> Result<(), Failure> {
    if let Faults::Planned(plan) = &mut scenario.faults
        && plan.kinds.contains(&Kind::Recreate)
        && !images::unpacks_images(preflight::backend(engine, backend)?)
    {
        plan.kinds.retain(|kind| *kind != Kind::Recreate);
        engine.warn(&format!("note: the {backend} backend cannot replace a container, so the faults lack `recreate`"));
    }
    Ok(())
}

/// Runs a project's tests without faults, in a cluster of their own under `out`. If they need fresh data, changes the
/// scenario to run them only after healing, and returns the reason.
///
/// # Errors
/// If they fail, the project does not start, or all of that takes longer than the `time_limit`.
pub fn try_tests(
    engine: &Engine,
    backend: &str,
    out: &Path,
    scenario: &mut Scenario,
    time_limit: Option<Duration>,
) -> Result<Option<UnrepeatableTests>, Failure> {
    // The seed is fixed, so that all shards of a hunt come to the same result.
    let name = format!("{}-trial", scenario.name);
    let time = Duration::from_secs(1);
    let mut trial = Scenario { name, duration: time, faults: Faults::None, seed: Some(0), ..scenario.clone() };
    schedule_tests(&mut trial, "trial")?;
    let batch = Batch::new(engine, preflight::backend(engine, backend)?, out, Some(1), Keep::Failures);
    batch.validate(&trial)?;
    batch.set_deadline(time_limit.and_then(|limit| Instant::now().checked_add(limit)));
    let run = batch.launch(&trial, &trial.name, None, &|| false);
    if let Some(limit) = time_limit.filter(|limit| run.elapsed >= *limit) {
        return Err(Failure::Usage(format!(
            "the project's start and a few executions of its tests took more than {}, so a hunt would not get far; select \
             fewer tests, or raise --time-limit",
            text::span(limit)
        )));
    }
    let results = run.outcome?;
    if let Some((_, finding)) = UnrepeatableTests::all(results.events()).pop() {
        schedule_tests(scenario, "healed")?;
        return Ok(Some(finding));
    }
    if let Some(directory) = run.directory {
        directory.discard();
    }
    Ok(None)
}

fn schedule_tests(scenario: &mut Scenario, when: &'static str) -> Result<(), Failure> {
    scenario.workload.options.set("when", Value::Name(when)).map_err(|problem| Failure::Usage(problem.message))
}
