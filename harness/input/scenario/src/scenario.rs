//! The scenario as a whole.

use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::migration::scenario::Scope;
use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_deploy_api::{Network, Placement};
use duress_fault::{Fault, Schedule};
use duress_secrets::stored::{self, References};
use duress_secrets::{Mask, StoredScenario};
use serde_yaml::Value;

use crate::document::{self, Located};
use crate::error::{Error, Problem, SourceLocation};
use crate::faults::FaultContext;
use crate::fields::Field;
use crate::hosts::{read_placement, write_placement};
use crate::keep::{read_kept_paths, write_kept_paths};
use crate::origin::Origin;
use crate::secrets;
use crate::steps::{self, Step, StepAction, StepContext};
use crate::upgrade::{self, FORMAT};
use crate::workload::{CLIENT_EXAMPLE, MISSING_CLIENT, lacks_client, tested_services};
use crate::yaml::{self, map_of_set, optional, time};
use crate::{CheckerConfig, Faults, Heal, KnownFinding, Limits, LogPatterns, Options, Override, Target, Workload};

/// A complete description of a test.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// The name: letters, digits, `-`, `_` and `.`. Defaults to the file's name.
    pub name: String,
    /// The system under test.
    pub target: Target,
    /// The operations that clients perform.
    pub workload: Workload,
    /// How many client hosts there are: `c1`, `c2`, …. Clients are spread over them.
    pub clients: u16,
    /// How long operations are invoked and faults injected.
    pub duration: Duration,
    /// The placement of nodes, for backends that offer a choice.
    pub hosts: Placement,
    /// The absolute paths at which the writes of programs outlast the run.
    pub keep: Vec<PathBuf>,
    /// The faults to inject.
    pub faults: Faults,
    /// Scripted operations and load changes, in order of time.
    pub steps: Vec<Step>,
    /// The checkers; `None` selects the workload's own. Fault verification, the minimum of successful operations and
    /// single leadership are always checked as well.
    pub checkers: Option<Vec<CheckerConfig>>,
    /// Changes to the patterns that the logs of nodes are searched for.
    pub log_patterns: LogPatterns,
    /// The resource limits and service requirements.
    pub limits: Limits,
    /// Determines every random decision. If absent, each run draws a new seed.
    pub seed: Option<u64>,
    /// The sources of the secrets that the other fields have tokens for. Only [`Scenario::parse_stored`] leaves any.
    #[doc(hidden)]
    pub references: References,
}

const MAX_CLIENTS: u16 = 16;
const DAY: Duration = Duration::from_secs(24 * 3600);
const SECOND: Duration = Duration::from_secs(1);

/// The name of a scenario that has no file.
const COMMAND_LINE_NAME: &str = "command-line";

impl Scenario {
    /// Parses a scenario and applies command-line overrides. `file` is used for messages and the default name.
    ///
    /// # Errors
    /// If the text is not a valid scenario.
    pub fn parse(
        text: &str,
        file: &str,
        overrides: &[Override],
        plugins: &PluginCatalog<'_>,
    ) -> Result<Scenario, Error> {
        Scenario::parse_from(Origin::User, text, file, overrides, plugins)
    }

    /// Reads the scenario that a run has stored. The run has already happened, so the rules about what may run are not
    /// applied again, no file that the scenario names is read, and its secrets stay references.
    ///
    /// The result describes the run. It is safe to run only if it [can be written](Scenario::can_be_written).
    ///
    /// # Errors
    /// If the text is not a scenario, or names a plugin that this program lacks.
    pub fn parse_stored(text: &str, file: &str, plugins: &PluginCatalog<'_>) -> Result<Scenario, Error> {
        Scenario::parse_from(Origin::Stored, text, file, &[], plugins)
    }

    fn parse_from(
        origin: Origin,
        text: &str,
        file: &str,
        overrides: &[Override],
        plugins: &PluginCatalog<'_>,
    ) -> Result<Scenario, Error> {
        let stem = Path::new(file).file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
        let read = || {
            let mut root = document::parse(text, None)?;
            if root.is_null() {
                let start = SourceLocation::Text { line: 1, column: 1, width: 1 };
                let problem = Problem::new(&start, "the scenario is empty");
                return Err(problem.suggest(minimal_example(plugins)));
            }
            remove_repro_keys(&mut root);
            upgrade::check_format(&root)?;
            upgrade::upgrade(&mut root, Scope::Root, plugins)?;
            // A root that is not a map gets its own error below.
            if root.is_map() {
                overrides.iter().try_for_each(|one| one.apply(&mut root, plugins))?;
            }
            let base = Path::new(file).parent().unwrap_or(Path::new(""));
            if origin == Origin::User {
                secrets::resolve(&mut root, base)?;
            }
            let references = secrets::take_references(&mut root)?;
            let scenario = Scenario { references, ..Scenario::read(&root, &name_from(&stem), plugins, base, origin)? };
            if root.get("target").is_none() {
                let problem = Problem::new(&root.location, "the scenario has no `target`");
                return Err(problem.suggest(minimal_example(plugins)));
            }
            Ok(scenario)
        };
        read().map_err(|problem| document::root_cause(problem, text).locate(file, text))
    }

    /// Like [`parse`](Scenario::parse), for bytes that must be UTF-8.
    ///
    /// # Errors
    /// If the bytes are not UTF-8 or not a valid scenario.
    pub fn parse_bytes(
        bytes: &[u8],
        file: &str,
        overrides: &[Override],
        plugins: &PluginCatalog<'_>,
    ) -> Result<Scenario, Error> {
        match std::str::from_utf8(bytes) {
            Ok(text) => Scenario::parse(text, file, overrides, plugins),
            Err(error) => {
                let good = String::from_utf8_lossy(&bytes[..error.valid_up_to()]).into_owned();
                let line = good.matches('\n').count() + 1;
                let column = good.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
                let problem =
                    Problem::new(&SourceLocation::Text { line, column, width: 1 }, "the file is not valid UTF-8");
                Err(problem.suggest("check that it is a scenario file").locate(file, &good))
            }
        }
    }

    /// Parses one fault in the format of [`fault_to_yaml`](crate::fault_to_yaml). `file` is used for messages.
    ///
    /// # Errors
    /// If the text is not a fault, or the fault is invalid in this scenario.
    pub fn fault(&self, text: &str, file: &str) -> Result<Fault, Error> {
        self.fault_from(Origin::User, text, file)
    }

    /// Like [`fault`](Scenario::fault), for a fault that an earlier version may have stored.
    ///
    /// # Errors
    /// If the text is not a fault, or names a host that this scenario lacks.
    pub fn stored_fault(&self, text: &str, file: &str) -> Result<Fault, Error> {
        self.fault_from(Origin::Stored, text, file)
    }

    fn fault_from(&self, origin: Origin, text: &str, file: &str) -> Result<Fault, Error> {
        let read = || {
            let mut root = document::parse(text, None)?;
            self.with_own_plugins(|plugins| upgrade::upgrade(&mut root, Scope::Faults, plugins))?;
            let context = FaultContext {
                target: &self.target,
                workload: &self.workload,
                lock_workload: None,
                clients: self.clients,
                time: self.duration,
                origin,
                names_groups: origin == Origin::User,
            };
            context.single_fault(&Field { node: &root, path: "fault".into() })
        };
        read().map_err(|problem: Problem| problem.locate(file, text))
    }

    /// Builds a scenario from command-line options alone. The defaults are the first target, the first workload and the
    /// default fault plan.
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn from_options(options: &Options, plugins: &PluginCatalog<'_>) -> Result<Scenario, Error> {
        Scenario::from_overrides(&options.overrides()?, plugins)
    }

    /// Like [`from_options`](Scenario::from_options), for options already converted to overrides.
    ///
    /// # Errors
    /// If the overrides are invalid.
    pub fn from_overrides(overrides: &[Override], plugins: &PluginCatalog<'_>) -> Result<Scenario, Error> {
        let read = || {
            let mut root = Located::new(document::Value::Map(Vec::new()), SourceLocation::Whole);
            for one in overrides {
                one.apply(&mut root, plugins)?;
            }
            Scenario::read(&root, "", plugins, Path::new(""), Origin::User)
        };
        let mut scenario = read().map_err(|problem: Problem| problem.locate(COMMAND_LINE_NAME, ""))?;
        if scenario.name.is_empty() {
            scenario.name = format!("{}-{}", scenario.target.kind(), scenario.workload.kind());
        }
        Ok(scenario)
    }

    /// The scenario of a target's name with every default.
    ///
    /// # Errors
    /// If there is no such target.
    pub fn default_for(target: &str, plugins: &PluginCatalog<'_>) -> Result<Scenario, Error> {
        Scenario::from_options(&Options { target: Some(target.into()), ..Options::default() }, plugins)
    }

    /// The schedule of this scenario's faults, every choice drawn from `seed`.
    pub fn schedule(&self, seed: Seed) -> Schedule {
        match &self.faults {
            Faults::Planned(plan) if self.rounds().count() > 1 => plan.schedule_in_rounds(seed, self.rounds()),
            faults => faults.schedule(seed, self.duration),
        }
    }

    /// The kinds of faults that the scenario can schedule. A kind may occur several times.
    pub fn fault_kinds(&self) -> Vec<duress_fault::Kind> {
        match &self.faults {
            Faults::None => Vec::new(),
            Faults::Planned(plan) => plan.kinds.clone(),
            Faults::Scripted(faults) => faults.iter().map(|timed| timed.fault.kind()).collect(),
        }
    }

    /// Whether the faults are those that the target gets if a scenario names none.
    pub fn has_default_faults(&self) -> bool {
        self.faults == Faults::default_for(&self.target, self.duration)
    }

    /// The size of the quorum that is healed first and must then serve, if requested.
    pub fn heal_first(&self) -> Option<usize> {
        match self.limits.heal {
            Some(Heal::Quorum) => self.target.quorum().map(usize::from),
            Some(Heal::All) | None => None,
        }
    }

    /// The names of the target's nodes: `n1`, `n2`, ….
    pub fn node_names(&self) -> Vec<duress_fault::Host> {
        self.target.facts().names()
    }

    /// The names of the client hosts: `c1`, `c2`, ….
    pub fn client_names(&self) -> Vec<duress_fault::Host> {
        (1..=self.clients).map(|i| smol_str::format_smolstr!("c{i}")).collect()
    }

    /// Whether any step invokes an operation.
    pub fn has_scripted_operations(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.action, StepAction::Invoke { .. }))
    }

    /// The number of client slots: those of the workload, followed by one for scripted operations if there are any.
    pub fn slots(&self) -> usize {
        usize::from(self.workload.concurrency()) + usize::from(self.has_scripted_operations())
    }

    /// The indices of a client host and of a serving node. Each defaults to the first.
    ///
    /// # Errors
    /// If there is no such host.
    pub fn route(
        &self,
        client_host: Option<&duress_fault::Host>,
        node: Option<&duress_fault::Host>,
    ) -> Result<(usize, usize), String> {
        steps::route(&self.target, self.clients, client_host, node)
    }

    /// The names of all hosts: the nodes, then the clients.
    pub fn host_names(&self) -> Vec<duress_fault::Host> {
        [self.node_names(), self.client_names()].concat()
    }

    /// Whether the scenario survives a round trip through YAML. Values changed in memory may be out of bounds.
    pub fn can_be_written(&self) -> bool {
        self.with_own_plugins(|plugins| {
            Scenario::parse(&self.to_yaml(), "candidate", &[], plugins).as_ref() == Ok(self)
        })
    }

    /// Calls `read` with a catalog of the plugins that this scenario uses.
    pub(crate) fn with_own_plugins<T>(&self, read: impl FnOnce(&PluginCatalog<'_>) -> T) -> T {
        let checkers: Vec<_> = self.checkers.iter().flatten().map(|checker| checker.plugin).collect();
        let workloads: Vec<_> = self.workload.parts().iter().map(|part| part.plugin).collect();
        read(&PluginCatalog { targets: &[self.target.plugin], workloads: &workloads, checkers: &checkers })
    }

    /// Relative paths are resolved against `base`.
    fn read(
        root: &Located,
        name: &str,
        plugins: &PluginCatalog<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Scenario, Problem> {
        let mut fields = match &root.value {
            document::Value::Map(_) => Field { node: root, path: String::new() }.fields("a map")?,
            _ => {
                let problem =
                    Problem::new(&root.location, format!("a scenario must be a map, not {}", document::describe(root)));
                return Err(problem.suggest(minimal_example(plugins).replace("write at least", "for example")));
            }
        };
        let given_name = fields.get("name");
        let target = fields.get("target");
        let workload = fields.get("workload");
        let clients = fields.get("clients");
        let time = fields.get("duration");
        let hosts = fields.get("hosts").and_then(Field::non_null);
        let keep = fields.get("keep").and_then(Field::non_null);
        let faults = fields.get("faults");
        let steps = fields.get("steps").and_then(Field::non_null);
        let checkers = fields.get("checkers").and_then(Field::non_null);
        let log_patterns = fields.get("log_patterns").and_then(Field::non_null);
        let known_findings = fields.get("known_findings").and_then(Field::non_null);
        let limits = fields.get("limits");
        let seed = fields.get("seed");
        let format = fields.get("format").map(|field| field.integer(1..=FORMAT));
        // Check this first, so that a misspelt key is not reported as missing.
        fields.finish("the scenario")?;
        let name = given_name.map_or(Ok(name.to_string()), |field| read_name(&field))?;
        let tested = workload.as_ref().map(tested_services).unwrap_or_default();
        let target = match target {
            Some(field) => match Target::read(&field, &tested, plugins, base, origin)? {
                target if workload.is_none() && lacks_client(&target) => {
                    return Err(field.problem(MISSING_CLIENT).suggest(CLIENT_EXAMPLE));
                }
                target => target,
            },
            None => Target::default_for(plugins, base)?,
        };
        let workload = Workload::read(workload.as_ref(), &target, plugins, base, origin)?;
        let time = time.map_or(Ok(Duration::from_secs(30)), |field| field.duration(SECOND..=DAY))?;
        let hosts = hosts.map_or(Ok(Placement::default()), |field| read_placement(&field, base))?;
        let keep = keep.map(|field| read_kept_paths(&field, base)).transpose()?.unwrap_or_default();
        // On the hosts' own network, all clients run on the controller's host.
        let default_clients = if hosts.network == Network::Host { 1 } else { 2 };
        let clients =
            clients.map_or(Ok(default_clients), |field| field.integer(1..=MAX_CLIENTS.into()).map(|n| n as u16))?;
        let lock_workload = plugins.workloads.iter().find(|workload| workload.holds()).map(|workload| workload.name());
        let names_groups = format.transpose()?.is_none();
        let context =
            FaultContext { target: &target, workload: &workload, lock_workload, clients, time, origin, names_groups };
        let faults = Faults::read(faults.as_ref(), &context)?;
        let context = StepContext { target: &target, workload: &workload, clients, time, origin };
        let steps = steps.map(|field| context.read_all(&field)).transpose()?.unwrap_or_default();
        let checkers =
            checkers.map(|field| CheckerConfig::read_all(&field, &workload, plugins, base, origin)).transpose()?;
        let log_patterns = log_patterns.map(|field| LogPatterns::read(&field, origin)).transpose()?.unwrap_or_default();
        let has_min_ok =
            limits.as_ref().is_some_and(|field| field.fields("a map").is_ok_and(|mut all| all.get("min_ok").is_some()));
        let round = limits.as_ref().and_then(|field| field.fields("a map").ok()?.get("round"));
        let mut limits = match limits {
            Some(field) => Limits::read(field.fields("a map")?, &target, plugins, origin)?,
            None => Limits::default(),
        };
        // One test command can be a whole suite.
        if workload.runs_commands() && !workload.is_combined() && !has_min_ok {
            limits.min_ok = 1;
        } else if workload.is_idle() && !has_min_ok {
            limits.min_ok = 0;
        }
        limits.known_findings = known_findings.as_ref().map_or(Ok(Vec::new()), KnownFinding::read_all)?;
        let seed = seed.and_then(Field::non_null).map(|field| field.integer(0..=u64::MAX)).transpose()?;
        let scenario = Scenario {
            name,
            target,
            workload,
            clients,
            duration: time,
            hosts,
            keep,
            faults,
            steps,
            checkers,
            log_patterns,
            limits,
            seed,
            references: References::default(),
        };
        if let Some(round) = round.filter(|_| origin == Origin::User) {
            scenario.check_rounds(&round)?;
        }
        Ok(scenario)
    }

    /// The scenario as a file to store, commit or upload. It names the source of each secret in place of its value.
    pub fn to_stored_yaml(&self) -> String {
        StoredScenario::new(self.to_yaml()).yaml
    }

    /// The mask for the secrets of the scenario, its files and its surroundings.
    #[doc(hidden)]
    pub fn mask(&self) -> Mask {
        Mask::for_scenario(&self.to_yaml())
    }

    /// The scenario with every default spelled out, and with its secrets. Reading it gives this scenario.
    pub fn to_yaml(&self) -> String {
        yaml::text(&self.to_value())
    }

    pub(crate) fn to_value(&self) -> Value {
        let checkers = self.checkers.as_ref().map(|all| all.iter().map(CheckerConfig::write).collect::<Vec<_>>());
        let hosts = (self.hosts != Placement::default()).then(|| write_placement(&self.hosts));
        let references = serde_yaml::to_value(&self.references).ok().filter(|_| !self.references.is_empty());
        map_of_set([
            ("name", self.name.as_str().into()),
            ("target", self.target.write()),
            ("workload", self.workload.write()),
            ("clients", self.clients.into()),
            ("duration", time(self.duration)),
            ("hosts", optional(hosts)),
            ("keep", write_kept_paths(&self.keep)),
            ("faults", self.faults.write()),
            ("steps", steps::write(&self.steps)),
            ("checkers", optional(checkers)),
            ("log_patterns", self.log_patterns.write()),
            ("known_findings", KnownFinding::write_all(&self.limits.known_findings)),
            ("limits", self.limits.write()),
            ("seed", optional(self.seed)),
            ("format", FORMAT.into()),
            (stored::KEY, optional(references)),
        ])
    }
}

/// Removes the keys that make a scenario a repro. `duress replay` reads them.
fn remove_repro_keys(root: &mut duress_yaml::Node<SourceLocation>) {
    const KEYS: [&str; 2] = ["finding", "recording"];
    if KEYS.iter().all(|key| root.get(key).is_some())
        && let duress_yaml::Value::Map(entries) = &mut root.value
    {
        entries.retain(|entry| !KEYS.contains(&entry.key.as_str()));
    }
}

/// A suggestion that shows the minimal scenario.
fn minimal_example(plugins: &PluginCatalog<'_>) -> String {
    format!("write at least `target: {}`", plugins.targets.first().map_or("NAME", |plugin| plugin.name()))
}

const MAX_NAME_LEN: usize = 64;

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// Turns a file stem into a valid directory name.
fn name_from(stem: &str) -> String {
    let name: String = stem.chars().take(MAX_NAME_LEN).map(|c| if is_name_char(c) { c } else { '-' }).collect();
    let name = name.trim_start_matches('.');
    if name.is_empty() { "scenario".into() } else { name.into() }
}

fn read_name(field: &Field<'_>) -> Result<String, Problem> {
    let expected = "letters, digits, `-`, `_` and `.`";
    let text = field.text(expected)?;
    if text.is_empty() || text.len() > MAX_NAME_LEN || text.starts_with('.') || !text.chars().all(is_name_char) {
        let problem = field.problem(format!("name must be {expected}, not {}", field.describe()));
        return Err(problem.suggest(format!(
            "the name is used as a directory: at most {MAX_NAME_LEN} characters and no leading `.`"
        )));
    }
    Ok(text.to_string())
}
