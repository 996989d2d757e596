//! The user's own test commands: those that a scenario lists, Antithesis test templates, and a project's ordinary tests.
//!
//! Only the options are declared here. The controller schedules the commands, because workloads do no I/O.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::Completion;
use duress_core::history::commands::CommandKind;
use duress_core::plugin::{Opt, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};

/// The workloads of this module.
pub static WORKLOADS: &[&dyn Workload] =
    &[&CommandWorkload::Listed, &CommandWorkload::Templates, &CommandWorkload::Project];

const KINDS: &[(&str, &str)] = &[
    (CommandKind::Parallel.name(), "repeatedly, beside other parallel drivers"),
    (CommandKind::Serial.name(), "repeatedly, while no other driver runs"),
    (CommandKind::Singleton.name(), "once, as the only driver of its run"),
    (CommandKind::Anytime.name(), "repeatedly, beside any driver"),
    (CommandKind::First.name(), "once, before any fault or other command"),
    (CommandKind::Eventually.name(), "after healing"),
    (CommandKind::Finally.name(), "after healing, unless a fault has killed a command"),
];

static COMMAND: &[Opt] = &[
    Opt::words("command", "The program and its arguments. Any exit status but 0 is a violation."),
    Opt::choice("when", KINDS, "When the command runs."),
    Opt::phrase("on", "The node, group or Compose service on which the command runs. The default is the client hosts."),
];

const CONCURRENCY: Opt = Opt::integer("concurrency", 1..=1_000, 4, "The most drivers that run at once.");
const INTERVAL: Opt = Opt::millis("interval", 1..=600_000, 500, "The mean time between the starts of two commands.");
const MAY_FAIL: Opt = Opt::words("may_fail", "The drivers and `anytime` commands whose failures a fault excuses.");
const WITHIN: Opt =
    Opt::millis("within", 100..=86_400_000, 300_000, "How long a command may run, not counting the time under faults.");

static LISTED: &[Opt] =
    &[Opt::groups("run", COMMAND, "The commands, by name."), CONCURRENCY, INTERVAL, MAY_FAIL, WITHIN];
static TEMPLATES: &[Opt] = &[
    Opt::phrase("template", "The template to run. By default the seed chooses one."),
    Opt::flag("setup_complete", true, "Whether the commands wait for a container to report `setup_complete`."),
    CONCURRENCY,
    INTERVAL,
    MAY_FAIL,
    WITHIN,
];
const TIMES: &[(&str, &str)] = &[
    ("always", "before the faults, repeatedly under them, and after healing"),
    ("healed", "only after healing, for tests that need fresh data"),
    ("trial", "only before the faults, several times, to find out which of the two suits them"),
    ("once", "once, on a `host` target, until they end"),
];
static PROJECT: &[Opt] = &[
    Opt::phrase("service", "The service that runs the tests. Without `command`, list it in `target.on_demand`."),
    Opt::words("command", "The program that runs the tests: in `service`, or else on this machine."),
    Opt::phrase("audit_service", "The service that checks the data at the end. List it in `target.on_demand`."),
    Opt::words("audit_command", "The program that checks the data: in `audit_service`, or else on this machine."),
    Opt::folder("here", "The working directory of programs on this machine.").unset(),
    Opt::choice("when", TIMES, "When the tests run."),
    Opt::integer("concurrency", 1..=32, 1, "The most health checks that run at once. Tests never overlap."),
    INTERVAL,
    WITHIN,
];

#[derive(Clone, Copy, PartialEq)]
enum CommandWorkload {
    Listed,
    Templates,
    Project,
}

/// The kind of an entry of the option `run`.
#[doc(hidden)]
pub fn kind(command: &Opts) -> CommandKind {
    CommandKind::named(command.choice("when")).expect("the choices are the kinds")
}

fn check_listed(options: &Opts) -> Result<(), OptionError> {
    let commands = options.groups("run");
    for (name, command) in commands {
        if command.words("command").is_empty() {
            return Err(OptionError::at(format!("run.{name}"), format!("workload.run.{name} needs `command`")));
        }
    }
    let drivers: Vec<_> =
        commands.iter().filter(|(_, one)| kind(one).meets_faults()).map(|(name, _)| name.clone()).collect();
    if drivers.is_empty() {
        let problem = OptionError::new(&["run"], "the workload has no command that runs under faults");
        return Err(problem.suggest("write it like `run: {orders: {command: [pytest, \"{here}/tests\"]}}`"));
    }
    options.words("may_fail").iter().find(|name| !drivers.contains(name)).map_or(Ok(()), |name| {
        let problem = OptionError::new(&["may_fail"], format!("{name:?} is not a command that runs under faults"));
        Err(problem.suggest(format!("those are {}", drivers.join(", "))))
    })
}

fn check_single(options: &Opts) -> Result<(), OptionError> {
    let has_services = ["service", "audit_service"].iter().any(|name| options.maybe_text(name).is_some());
    let has_audit = !options.words("audit_command").is_empty();
    let has_test = !options.words("command").is_empty() && options.maybe_text("here").is_some();
    if options.choice("when") == "once" && has_test && !has_services && !has_audit {
        return Ok(());
    }
    let problem =
        OptionError::new(&["when", "kind"], "a host target runs one command once, without services or an audit");
    Err(problem.suggest("write it like `{kind: tests, when: once, command: [./store.test], here: .}`"))
}

fn check_project(options: &Opts) -> Result<(), OptionError> {
    if options.choice("when") == "once" {
        return Err(OptionError::new(&["when"], "`when: once` needs a host target"));
    }
    for (service, command) in [("service", "command"), ("audit_service", "audit_command")] {
        let runs_on_machine = options.maybe_text(service).is_none() && !options.words(command).is_empty();
        if runs_on_machine && options.maybe_text("here").is_none() {
            let problem = OptionError::new(&[command], format!("workload.{command} needs `{service}` or `here`"));
            return Err(problem.suggest("add `here: .` to run it in the scenario's directory"));
        }
    }
    Ok(())
}

impl duress_core::plugin::Workload for CommandWorkload {
    fn name(&self) -> &'static str {
        match self {
            CommandWorkload::Listed => "commands",
            CommandWorkload::Templates => "templates",
            CommandWorkload::Project => "tests",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            CommandWorkload::Listed => "your own test programs, under faults and after healing",
            CommandWorkload::Templates => "the Antithesis test templates in a Compose project",
            CommandWorkload::Project => "ordinary tests: those of a Compose project, or one command on a host",
        }
    }

    fn options(&self) -> &'static [Opt] {
        match self {
            CommandWorkload::Listed => LISTED,
            CommandWorkload::Templates => TEMPLATES,
            CommandWorkload::Project => PROJECT,
        }
    }

    fn check(&self, options: &Opts, target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        let needed = match (self, target) {
            (CommandWorkload::Listed, "exec" | "compose") => return check_listed(options),
            (CommandWorkload::Templates, "compose") => return Ok(()),
            (CommandWorkload::Project, "compose") => return check_project(options),
            (CommandWorkload::Project, "host") => return check_single(options),
            (CommandWorkload::Listed, _) => "an exec or compose",
            (CommandWorkload::Templates, _) => "a compose",
            (CommandWorkload::Project, _) => "a compose or host",
        };
        Err(OptionError::new(&["kind"], format!("the {} workload needs {needed} target", self.name())))
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        if *self == CommandWorkload::Project && options.choice("when") == "once" {
            return vec![CommandKind::Singleton.name()];
        }
        KINDS.iter().map(|(name, _)| *name).collect()
    }
}

impl Workload for CommandWorkload {
    fn generator(&self, _options: &Opts, _size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(NoOperations)
    }

    /// The engine adds the `commands` checker, whatever checkers the scenario lists.
    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }
}

struct NoOperations;

impl Generator for NoOperations {
    fn next(&mut self, _slot: Slot, _now: Duration) -> Next {
        Next::Done
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}
