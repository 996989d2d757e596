//! The `workload` key: a plugin and its options.

use std::fmt;

use duress_core::plugin::{CONCURRENCY, OPS, OptionKind, Opts, PluginCatalog, RATE, Shrink, Value};

use crate::Target;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, OptionReader};

/// A workload selected by a scenario, with its options.
#[derive(Clone)]
pub struct Workload {
    /// The workload plugin.
    pub plugin: &'static dyn duress_core::plugin::Workload,
    /// The configured options.
    pub options: Opts,
}

impl Workload {
    /// The workload's name.
    pub fn kind(&self) -> &'static str {
        self.plugin.name()
    }

    /// The number of concurrent clients.
    pub fn concurrency(&self) -> u16 {
        self.options.integer(CONCURRENCY) as u16
    }

    /// Sets the concurrency, clamped to its bounds. Rates are unchanged.
    pub fn set_concurrency(&mut self, count: u16) {
        self.set_clamped(CONCURRENCY, count.into());
    }

    /// Whether the workload paces itself and so has no rate option.
    pub fn has_own_pace(&self) -> bool {
        !self.options.has(RATE)
    }

    /// Operations per second in all; `None` is as fast as possible, or at the workload's own pace.
    pub fn rate(&self) -> Option<f64> {
        self.options.has(RATE).then(|| self.options.maybe_number(RATE)).flatten()
    }

    /// Sets the rate, clamped to its bounds, if the workload has one.
    pub fn set_rate(&mut self, rate: Option<f64>) {
        let kind = self.options.iter().find(|(option, _)| option.name == RATE).map(|(option, _)| option.kind);
        if let Some(OptionKind::Number { least: min, most: max }) = kind {
            // This fails only if the workload requires a rate and gets `None`. It then keeps its rate.
            let _ = self.options.set(RATE, rate.map_or(Value::Nothing, |rate| Value::Number(rate.clamp(min, max))));
        }
    }

    /// Operations in all; `None` is as many as time allows.
    pub fn ops(&self) -> Option<u64> {
        self.options.has(OPS).then(|| self.options.maybe_integer(OPS)).flatten()
    }

    /// Caps the total number of operations.
    pub fn limit_ops(&mut self, max: u64) {
        if self.options.has(OPS) {
            self.set_clamped(OPS, self.ops().map_or(max, |ops| ops.min(max)));
        }
    }

    /// Removes the operation limit or, if the workload requires one, raises it to at least `min`.
    pub fn unlimit_ops(&mut self, min: u64) {
        if self.options.has(OPS) && self.options.set(OPS, Value::Nothing).is_err() {
            self.set_clamped(OPS, self.ops().unwrap_or_default().max(min));
        }
    }

    /// The total number of registers, locks or similar objects; 1 if that is not configurable.
    pub fn keys(&self) -> u64 {
        let object_counts: Vec<u64> = self.object_counts().into_iter().map(|(_, count)| count).collect();
        if object_counts.is_empty() { 1 } else { object_counts.iter().sum() }
    }

    /// The object-count options ([`Shrink::Few`]) and their values.
    pub fn object_counts(&self) -> Vec<(&'static str, u64)> {
        let object_counts = self.options.iter().filter_map(|(option, value)| match (option.shrink, value) {
            (Shrink::Few, Value::Integer(count)) => Some((option.name, *count)),
            _ => None,
        });
        object_counts.collect()
    }

    /// Whether locks are protected by fencing tokens.
    pub fn fencing(&self) -> bool {
        self.plugin.fences(&self.options)
    }

    /// Sets an integer option, clamped to its bounds.
    pub fn set_clamped(&mut self, name: &'static str, number: u64) {
        let kind = self.options.iter().find(|(option, _)| option.name == name).map(|(option, _)| option.kind);
        if let Some(OptionKind::Integer { least: min, most: max }) = kind {
            // The clamped value is always valid.
            let _ = self.options.set(name, Value::Integer(number.clamp(min, max)));
        }
    }

    pub(crate) fn read(
        field: Option<&Field<'_>>,
        target: &Target,
        plugins: &PluginCatalog<'_>,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let from_fields = |plugin, fields: Fields<'_>| Workload::from_fields(plugin, fields, target, plugins, origin);
        match (field, plugins.workloads.first()) {
            (Some(field), _) => {
                let known: Vec<_> = plugins.workloads.iter().map(|plugin| (plugin.name(), *plugin)).collect();
                plugin_options::named(field, &known, "the name of a workload or a map", from_fields)
            }
            (None, Some(first)) => {
                // Default to the first workload that the target supports.
                let served =
                    plugins.workloads.iter().find_map(|plugin| from_fields(*plugin, Fields::none("workload")).ok());
                served.map_or_else(|| from_fields(*first, Fields::none("workload")), Ok)
            }
            (None, None) => Err(Fields::none("workload").problem("", "no workload plugin is registered")),
        }
    }

    fn from_fields(
        plugin: &'static dyn duress_core::plugin::Workload,
        mut fields: Fields<'_>,
        target: &Target,
        plugins: &PluginCatalog<'_>,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let name = plugin.name();
        let facts = Some(target.facts());
        let reader = OptionReader { plugin: name, options: plugin.options(), facts, bugs: Vec::new(), plugins, origin };
        let options = reader.read(&mut fields)?;
        for (absent, instead) in plugin.lacks() {
            if fields.has(absent) {
                return Err(fields.problem(absent, format!("the {name} workload has no {absent}")).suggest(*instead));
            }
        }
        fields.finish(&format!("workload ({name})"))?;
        if origin == Origin::Stored {
            return Ok(Workload { plugin, options });
        }
        plugin
            .check(&options, target.kind(), target.facts())
            .map_err(|problem| plugin_options::located(problem, &fields, plugin.options()))?;
        let is_unsupported = |function: &&str| !target.facts().open && !target.facts().serves(function);
        if let Some(function) = plugin.functions(&options).into_iter().find(is_unsupported) {
            let kind = target.kind();
            let problem = fields.problem(
                "kind",
                format!("the {name} workload requires `{function}`, which the {kind} target does not support"),
            );
            return Err(problem.suggest(format!("supported operations: {}", target.facts().functions.join(", "))));
        }
        Ok(Workload { plugin, options })
    }

    pub(crate) fn write(&self) -> serde_yaml::Value {
        plugin_options::write(self.kind(), &self.options)
    }
}

impl PartialEq for Workload {
    fn eq(&self, other: &Workload) -> bool {
        self.kind() == other.kind() && self.options == other.options
    }
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind(), self.options)
    }
}
