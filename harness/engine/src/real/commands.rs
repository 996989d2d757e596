//! Translates the options of the workloads `commands`, `templates` and `tests`.

use duress_core::history::commands::CommandKind;
use duress_core::plugin::Opts;
use duress_core::plugin::admin::Step;
use duress_real_run::{CommandPlan, CommandSource, TestCommand};
use duress_scenario::{Scenario, Workload};
use duress_standard_workloads::commands::kind;
use smol_str::SmolStr;

use crate::Failure;

pub(super) fn plan(scenario: &Scenario) -> Result<Option<CommandPlan>, Failure> {
    let parts: Vec<Workload> = scenario.workload.parts().into_iter().filter(Workload::runs_commands).collect();
    let part = match &parts[..] {
        [] => return Ok(None),
        [part] => part,
        _ => return Err(Failure::Usage("the workloads `commands`, `templates` and `tests` cannot be combined".into())),
    };
    let options = &part.options;
    let facts = scenario.target.facts();
    let listed = |(name, command): &(SmolStr, Opts)| {
        let words = command.words("command").iter().map(ToString::to_string).collect();
        let (step, nodes) = match command.maybe_text("on") {
            Some(on) => (Step::Test(words), scenario.target.nodes_named(on)),
            None => (Step::ClientTest(words), (0..facts.serving_nodes().into()).collect()),
        };
        TestCommand { name: name.clone(), kind: kind(command), step, nodes }
    };
    let may_fail: Vec<SmolStr> = if options.has("may_fail") { options.words("may_fail").into() } else { Vec::new() };
    let source = if part.runs_single_test() {
        let words = options.words("command").iter().map(ToString::to_string).collect();
        let step = Step::SingleTest { words, directory: options.text("here").as_str().into() };
        CommandSource::Single(TestCommand { name: "test".into(), kind: CommandKind::Singleton, step, nodes: vec![0] })
    } else if part.runs_project_tests() {
        CommandSource::Project {
            commands: project_commands(scenario, options),
            is_trial: options.choice("when") == "trial",
        }
    } else if options.has("run") {
        CommandSource::Listed(options.groups("run").iter().map(listed).collect())
    } else {
        CommandSource::Templates {
            name: options.maybe_text("template").cloned(),
            awaits_setup: options.flag("setup_complete"),
            required: may_fail.clone(),
        }
    };
    Ok(Some(CommandPlan {
        source,
        concurrency: part.concurrency().into(),
        interval: options.duration("interval"),
        timeout: options.duration("within"),
        may_fail,
    }))
}

/// The commands of the workload `tests`. Health checks stand in for tests that cannot run under faults.
fn project_commands(scenario: &Scenario, options: &Opts) -> Vec<TestCommand> {
    use CommandKind::{Eventually, First, Parallel, Serial};
    let tests = Vec::from_iter(project_command(scenario, options, "tests", ["service", "command"]));
    let audit =
        Vec::from_iter(project_command(scenario, options, CommandPlan::AUDIT, ["audit_service", "audit_command"]));
    let health = health_checks(scenario);
    let ending = [(Eventually, &health), (Eventually, &tests), (Eventually, &audit)];
    let stages = match options.choice("when") {
        "trial" => vec![(First, &tests), (First, &audit), (Eventually, &health)],
        "always" if !tests.is_empty() => [&[(First, &tests), (Serial, &tests)], &ending[..]].concat(),
        _ => [&[(Parallel, &health)], &ending[..]].concat(),
    };
    let mut all = Vec::new();
    for (kind, commands) in stages {
        all.extend(commands.iter().map(|command| TestCommand { kind, ..command.clone() }));
    }
    all
}

/// The command that two options describe, if either is set.
fn project_command(
    scenario: &Scenario,
    options: &Opts,
    name: &str,
    [service, command]: [&str; 2],
) -> Option<TestCommand> {
    let words: Vec<String> = options.words(command).iter().map(ToString::to_string).collect();
    let (step, nodes) = match options.maybe_text(service) {
        Some(service) => {
            let service = scenario.target.services().into_iter().find(|one| one.name == *service)?;
            (Step::OneOff(words), scenario.target.nodes_named(&service.nodes[0]))
        }
        None if words.is_empty() => return None,
        None => (Step::ProjectTest { words, directory: options.text("here").as_str().into() }, vec![0]),
    };
    Some(TestCommand { name: name.into(), kind: CommandKind::Eventually, step, nodes })
}

/// The services that others wait for come first, because their failure explains that of the others.
fn health_checks(scenario: &Scenario) -> Vec<TestCommand> {
    let mut services = scenario.target.services();
    services.sort_by_key(|service| service.starts_after_others);
    let mut all = Vec::new();
    for service in services.iter().filter(|service| !service.is_job) {
        for (node, label) in service.labels() {
            let name = format!("health of {label}").into();
            let nodes = scenario.target.nodes_named(node);
            all.push(TestCommand { name, kind: CommandKind::Eventually, step: Step::Health, nodes });
        }
    }
    all
}
