//! The `checkers` key.

use std::fmt;
use std::path::Path;

use duress_core::plugin::{CheckerDescriptor, Opt, Opts, PluginCatalog, USER_NAME, intern, is_user_name};
use duress_deploy_api::view::Surroundings;

use crate::Workload;
use crate::document::Value;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, OptionReader};

/// A checker selected by a scenario, with its options.
#[derive(Clone)]
pub struct CheckerConfig {
    pub plugin: CheckerDescriptor,
    /// The configured options.
    pub options: Opts,
    /// The workload whose operations are checked; `None` is all of them.
    pub workload: Option<&'static str>,
    /// Whether a checker program may be executed. No file can set this, and equality ignores it.
    pub may_run: bool,
    /// The variables and directories of a checker program, if they are not the caller's. Likewise not part of the scenario.
    pub surroundings: Surroundings,
}

/// The maximum number of checkers in a scenario.
const MAX_CHECKERS: usize = 32;

/// The options of a checker that is a user's program.
const PROGRAM: CheckerDescriptor = CheckerDescriptor {
    name: "program",
    options: &[
        Opt::text("name", USER_NAME, is_user_name, "program", "The checker's name in reports."),
        Opt::words("command", "The program and its arguments."),
        Opt::folder("here", "The program's working directory."),
    ],
};

/// The names of reports and hunt properties that belong to no selectable checker.
const RESERVED_NAMES: &[&str] = &[
    "complete",
    "convergence",
    "final-checks",
    "generator",
    "log-patterns",
    "panic",
    "read-back",
    "steps",
    "unavailable",
];

/// The context for reading checkers.
struct CheckerReader<'a> {
    workload: &'a Workload,
    plugins: &'a PluginCatalog<'a>,
    base: &'a Path,
    origin: Origin,
}

impl CheckerConfig {
    /// The checker's name.
    pub fn name(&self) -> &'static str {
        if self.is_program() { intern(self.options.text("name")) } else { self.plugin.name }
    }

    /// Whether the checker is a user's program, with the options `command` and `here`.
    pub fn is_program(&self) -> bool {
        self.plugin.name == PROGRAM.name && self.options.has("command")
    }

    /// Reads a single checker or a list.
    pub(crate) fn read_all(
        field: &Field<'_>,
        workload: &Workload,
        plugins: &PluginCatalog<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Vec<CheckerConfig>, Problem> {
        let items = match field.node.value {
            Value::List(_) => field.list("a list of checkers", MAX_CHECKERS)?,
            _ => vec![field.clone()],
        };
        if items.is_empty() {
            let problem = field.problem("checkers is empty");
            return Err(problem.suggest("list at least one checker, or omit `checkers` to use the workload's defaults"));
        }
        let mut checkers: Vec<CheckerConfig> = Vec::new();
        for item in &items {
            let checker = CheckerReader { workload, plugins, base, origin }.read(item)?;
            if checkers.iter().any(|other| other.name() == checker.name()) {
                return Err(item.problem(format!("{}: {} is listed twice", item.path, checker.name())));
            }
            checkers.push(checker);
        }
        Ok(checkers)
    }

    /// Writes only the name if the checker has no options.
    pub(crate) fn write(&self) -> serde_yaml::Value {
        let mut yaml = plugin_options::write(self.plugin.name, &self.options);
        match self.workload {
            None if self.plugin.options.is_empty() => return self.name().into(),
            None => {}
            Some(workload) => yaml["workload"] = workload.into(),
        }
        yaml
    }
}

impl CheckerReader<'_> {
    fn read(&self, field: &Field<'_>) -> Result<CheckerConfig, Problem> {
        let expected = "the name of a checker or a map with its `kind`";
        if let Ok(mut fields) = field.fields(expected) {
            match fields.get("kind").map(|kind| kind.text(expected)) {
                Some(Ok(kind)) if kind == PROGRAM.name => return self.program(fields),
                None if fields.has("command") => return self.program(fields),
                None => {
                    return Err(field
                        .problem(format!("{} has no `kind`", field.path))
                        .suggest("for example {kind: semaphore, permits: 3}; see `duress check --list-models`"));
                }
                Some(_) => {}
            }
        }
        let known: Vec<(&str, CheckerDescriptor)> =
            self.plugins.checkers.iter().map(|checker| (checker.name, *checker)).collect();
        let checker =
            plugin_options::named(field, &known, expected, |plugin, mut fields| self.configure(plugin, &mut fields))?;
        // A model could mistake another workload's operations for violations. `lost-writes` tells them apart.
        if self.workload.is_combined() && checker.workload.is_none() && checker.name() != "lost-writes" {
            let problem = field.problem(format!("{} needs `workload`, because several workloads run", field.path));
            let example = format!("for example {{kind: {}, workload: {}}}", checker.name(), self.workload.kind());
            return Err(problem.suggest(example));
        }
        Ok(checker)
    }

    fn program(&self, mut fields: Fields<'_>) -> Result<CheckerConfig, Problem> {
        let mut checker = self.configure(PROGRAM, &mut fields)?;
        if self.origin == Origin::Stored {
            return Ok(checker);
        }
        if checker.options.words("command").is_empty() {
            let problem = fields.problem("command", "a checker program needs a command");
            return Err(problem.suggest("for example command: [python3, check.py]"));
        }
        let name = checker.name();
        let is_taken = RESERVED_NAMES.contains(&name) || self.plugins.checkers.iter().any(|other| other.name == name);
        if is_taken && name != PROGRAM.name {
            let problem = fields.problem("name", format!("`{name}` is the name of a built-in checker"));
            return Err(problem.suggest("choose another name"));
        }
        let resolved = checker.options.resolve_paths(self.base);
        resolved.map_err(|problem| plugin_options::located(problem, &fields))?;
        Ok(checker)
    }

    fn configure(&self, plugin: CheckerDescriptor, fields: &mut Fields<'_>) -> Result<CheckerConfig, Problem> {
        let CheckerReader { plugins, origin, .. } = *self;
        let CheckerDescriptor { name, options } = plugin;
        let options =
            OptionReader { plugin: name, options, facts: None, bugs: Vec::new(), plugins, origin }.read(fields)?;
        let workloads: Vec<_> = self.workload.parts().iter().map(|part| (part.kind(), part.kind())).collect();
        let workload = fields.get("workload").map(|field| field.choice(&workloads)).transpose()?;
        fields.finish(&format!("the checker {name}"))?;
        Ok(CheckerConfig { plugin, options, workload, may_run: false, surroundings: Surroundings::default() })
    }
}

impl PartialEq for CheckerConfig {
    fn eq(&self, other: &CheckerConfig) -> bool {
        self.name() == other.name() && self.options == other.options && self.workload == other.workload
    }
}

impl fmt::Debug for CheckerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.name(), self.options)
    }
}
