//! Translates the options of the workloads `commands` and `templates`.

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
        _ => return Err(Failure::Usage("the workloads `commands` and `templates` cannot be combined".into())),
    };
    let (options, facts) = (&part.options, scenario.target.facts());
    let listed = |(name, command): &(SmolStr, Opts)| {
        let words = command.words("command").iter().map(ToString::to_string).collect();
        let (step, nodes) = match command.maybe_text("on") {
            Some(on) => (Step::Test(words), scenario.target.nodes_named(on)),
            None => (Step::ClientTest(words), (0..facts.serving_nodes().into()).collect()),
        };
        TestCommand { name: name.clone(), kind: kind(command), step, nodes }
    };
    let source = match options.has("run") {
        true => CommandSource::Listed(options.groups("run").iter().map(listed).collect()),
        false => CommandSource::Templates {
            name: options.maybe_text("template").cloned(),
            awaits_setup: options.flag("setup_complete"),
            required: options.words("may_fail").into(),
        },
    };
    Ok(Some(CommandPlan {
        source,
        concurrency: part.concurrency().into(),
        interval: options.duration("interval"),
        timeout: options.duration("within"),
        may_fail: options.words("may_fail").into(),
    }))
}
