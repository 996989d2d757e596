//! Describes a scenario in Rust.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

use duress_engine::{Engine, Failure};
use duress_scenario::{Options, Scenario};

const DEFAULT_SEED: u64 = 1;

/// Begins a scenario for [`Targets`](crate::Targets) or [`Plugins`](crate::Plugins). Every setting has a default.
pub fn scenario(plugins: impl Into<Engine>) -> ScenarioBuilder {
    ScenarioBuilder { engine: plugins.into(), base: Base::Defaults, options: Options::default() }
}

/// A scenario and its plugins. Setters override the YAML, as the command-line flags of the same names do. The function
/// that runs the scenario reports any invalid setting.
#[derive(Clone)]
#[must_use]
pub struct ScenarioBuilder {
    pub(crate) engine: Engine,
    base: Base,
    options: Options,
}

#[derive(Clone)]
enum Base {
    Defaults,
    Yaml(String),
    File(PathBuf),
}

impl ScenarioBuilder {
    /// Starts from the text of a scenario file. Replaces an earlier `yaml` or `file`.
    pub fn yaml(self, text: &str) -> Self {
        Self { base: Base::Yaml(text.to_owned()), ..self }
    }

    /// Starts from a scenario file. Replaces an earlier `yaml` or `file`.
    pub fn file(self, path: impl Into<PathBuf>) -> Self {
        Self { base: Base::File(path.into()), ..self }
    }

    /// Selects the target. Default: the first that is registered.
    pub fn target(mut self, name: &str) -> Self {
        self.options.target = Some(name.to_owned());
        self
    }

    /// Enables one of the target's planted bugs.
    pub fn bug(mut self, name: &str) -> Self {
        self.options.bug = Some(name.to_owned());
        self
    }

    /// Selects the workload, such as `register`, `set` or `lock`.
    pub fn workload(mut self, name: &str) -> Self {
        self.options.workload = Some(name.to_owned());
        self
    }

    /// Selects the kinds of faults, as listed by `duress list faults`. An empty list means no faults.
    pub fn faults(mut self, kinds: &[&str]) -> Self {
        self.options.faults = Some(if kinds.is_empty() { "none".to_owned() } else { kinds.join(",") });
        self
    }

    /// Replaces the workload's default checkers.
    pub fn checkers(mut self, names: &[&str]) -> Self {
        self.options.checkers = Some(names.join(","));
        self
    }

    /// Sets the number of nodes.
    pub fn nodes(mut self, count: u16) -> Self {
        self.options.nodes = Some(count.to_string());
        self
    }

    /// Sets the length of the main phase of one run.
    pub fn time(mut self, time: Duration) -> Self {
        self.options.duration = Some(duress_scenario::format_duration(time));
        self
    }

    /// Sets the seed of a run, or the first seed of a hunt. Default: 1, so that tests are reproducible.
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = Some(seed.to_string());
        self
    }

    /// Sets any key of the scenario, such as `workload.rate`. The value is parsed as YAML.
    pub fn set(mut self, key: &str, value: impl Display) -> Self {
        self.options.set.push(format!("{key}={value}"));
        self
    }

    /// Validates the scenario and fills in its defaults.
    ///
    /// # Errors
    /// A usage error that names the invalid key or the unreadable file.
    pub fn build(&self) -> Result<Scenario, Failure> {
        let Self { engine, base, options } = self;
        if engine.targets().next().is_none() {
            return Err(Failure::Usage("no target is registered".into()));
        }
        let mut scenario = match base {
            Base::Defaults => duress_engine::scenario::resolve(engine, None, options),
            Base::Yaml(text) => duress_engine::scenario::parse(engine, text, options),
            Base::File(path) => duress_engine::scenario::resolve(engine, Some(path), options),
        }?;
        scenario.seed.get_or_insert(DEFAULT_SEED);
        Ok(scenario)
    }
}
