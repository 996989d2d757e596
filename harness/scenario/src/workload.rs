//! The `workload` key: a plugin and its options.

use std::fmt;

use duress_core::plugin::{CONCURRENCY, Kind, OPS, Opts, Plugs, RATE, Shrink, Value};

use crate::Target;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, Reader};

/// A workload selected by a scenario, with its options.
#[derive(Clone)]
pub struct Workload {
    /// The workload plugin.
    pub plug: &'static dyn duress_core::plugin::Workload,
    /// The configured options.
    pub options: Opts,
}

impl Workload {
    /// The workload's name.
    pub fn kind(&self) -> &'static str {
        self.plug.name()
    }

    /// The number of concurrent clients.
    pub fn concurrency(&self) -> u16 {
        self.options.integer(CONCURRENCY) as u16
    }

    /// Sets the concurrency, clamped to its bounds. Rates are unchanged.
    pub fn set_concurrency(&mut self, count: u16) {
        self.set_within(CONCURRENCY, count.into());
    }

    /// Whether the workload paces itself and so has no rate option.
    pub fn has_own_pace(&self) -> bool {
        !self.options.has(RATE)
    }

    /// Operations per second in all; `None` is as fast as possible, or at the workload's own pace.
    pub fn rate(&self) -> Option<f64> {
        self.options.has(RATE).then(|| self.options.maybe_number(RATE)).flatten()
    }

    /// Sets the rate, if the workload has one.
    pub fn set_rate(&mut self, rate: Option<f64>) {
        if self.options.has(RATE) {
            // A rate that is out of bounds is ignored.
            let _ = self.options.set(RATE, rate.map_or(Value::Nothing, Value::Number));
        }
    }

    /// Operations in all; `None` is as many as time allows.
    pub fn ops(&self) -> Option<u64> {
        self.options.has(OPS).then(|| self.options.maybe_integer(OPS)).flatten()
    }

    /// Caps the total number of operations.
    pub fn limit_ops(&mut self, most: u64) {
        if self.options.has(OPS) {
            self.set_within(OPS, self.ops().map_or(most, |ops| ops.min(most)));
        }
    }

    /// Removes the operation limit or, if the workload requires one, raises it to at least `min`.
    pub fn free_ops(&mut self, least: u64) {
        if self.options.has(OPS) && self.options.set(OPS, Value::Nothing).is_err() {
            self.set_within(OPS, self.ops().unwrap_or_default().max(least));
        }
    }

    /// The total number of registers, locks or similar objects; 1 if that is not configurable.
    pub fn keys(&self) -> u64 {
        let few: Vec<u64> = self.few().into_iter().map(|(_, count)| count).collect();
        if few.is_empty() { 1 } else { few.iter().sum() }
    }

    /// The object-count options ([`Shrink::Few`]) and their values.
    pub fn few(&self) -> Vec<(&'static str, u64)> {
        let few = self.options.iter().filter_map(|(option, value)| match (option.shrink, value) {
            (Shrink::Few, Value::Integer(count)) => Some((option.name, *count)),
            _ => None,
        });
        few.collect()
    }

    /// Whether locks are protected by fencing tokens.
    pub fn fencing(&self) -> bool {
        self.plug.fences(&self.options)
    }

    /// Sets an integer option, clamped to its bounds.
    pub fn set_within(&mut self, name: &'static str, number: u64) {
        let kind = self.options.iter().find(|(option, _)| option.name == name).map(|(option, _)| option.kind);
        if let Some(Kind::Integer { least, most }) = kind {
            // The clamped value is always valid.
            let _ = self.options.set(name, Value::Integer(number.clamp(least, most)));
        }
    }

    pub(crate) fn read(
        field: Option<&Field<'_>>,
        target: &Target,
        plugs: &Plugs<'_>,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let of = |plug, fields: Fields<'_>| Workload::of(plug, fields, target, plugs, origin);
        match (field, plugs.workloads.first()) {
            (Some(field), _) => {
                let known: Vec<_> = plugs.workloads.iter().map(|plug| (plug.name(), *plug)).collect();
                plugin_options::named(field, &known, "the name of a workload or a map", of)
            }
            (None, Some(usual)) => {
                // Default to the first workload that the target supports.
                let served = plugs.workloads.iter().find_map(|plug| of(*plug, Fields::none("workload")).ok());
                served.map_or_else(|| of(*usual, Fields::none("workload")), Ok)
            }
            (None, None) => Err(Fields::none("workload").problem("", "there is no workload at all")),
        }
    }

    fn of(
        plug: &'static dyn duress_core::plugin::Workload,
        mut fields: Fields<'_>,
        target: &Target,
        plugs: &Plugs<'_>,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let name = plug.name();
        let facts = Some(target.facts());
        let reader = Reader { plug: name, options: plug.options(), facts, bugs: Vec::new(), plugs, origin };
        let options = reader.read(&mut fields)?;
        for (absent, instead) in plug.lacks() {
            if fields.has(absent) {
                return Err(fields.problem(absent, format!("the {name} workload has no {absent}")).suggest(*instead));
            }
        }
        fields.finish(&format!("workload ({name})"))?;
        if origin == Origin::Stored {
            return Ok(Workload { plug, options });
        }
        plug.check(&options, target.kind(), target.facts())
            .map_err(|problem| plugin_options::located(problem, &fields))?;
        let lacks = |function: &&str| !target.facts().open && !target.facts().serves(function);
        if let Some(function) = plug.functions(&options).into_iter().find(lacks) {
            let kind = target.kind();
            let problem = fields.problem(
                "kind",
                format!("the {name} workload asks for `{function}`, which a {kind} target does not serve"),
            );
            return Err(problem.suggest(format!("it serves {}", target.facts().functions.join(", "))));
        }
        Ok(Workload { plug, options })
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
