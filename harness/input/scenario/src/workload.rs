//! The `workload` key: a plugin and its options, or a list of them.

use std::fmt;
use std::path::Path;

use duress_core::plugin::{
    CONCURRENCY, Draft, KeySpace, OPS, OptionError, OptionKind, Opts, PluginCatalog, RATE, Shrink, VALUE_SIZE, Value,
    WorkloadScope,
};

use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, OptionReader};
use crate::{Target, document};

const MAX_WORKLOADS: usize = 8;

/// The options that only the clients of external programs obey.
const CLIENT_OPTIONS: [&str; 2] = [VALUE_SIZE, "generator"];

/// The workloads selected by a scenario, with their options.
///
/// If there are several, the fields and [`kind`](Workload::kind) describe the first. Concurrency, rate and the number
/// of operations are totals.
#[derive(Clone)]
pub struct Workload {
    pub plugin: &'static dyn duress_core::plugin::Workload,
    /// The configured options.
    pub options: Opts,
    /// The workloads that run alongside. Invariant: their own `others` are empty.
    others: Vec<Workload>,
}

impl Workload {
    /// The workload's name.
    pub fn kind(&self) -> &'static str {
        self.plugin.name()
    }

    /// The names of all workloads, joined by `+`.
    pub fn label(&self) -> String {
        self.each().map(Workload::kind).collect::<Vec<_>>().join("+")
    }

    /// Whether several workloads run at once.
    pub fn is_combined(&self) -> bool {
        !self.others.is_empty()
    }

    /// Each workload on its own.
    pub fn parts(&self) -> Vec<Workload> {
        let single =
            |part: &Workload| Workload { plugin: part.plugin, options: part.options.clone(), others: Vec::new() };
        self.each().map(single).collect()
    }

    /// The operations of each workload, in the order of [`parts`](Workload::parts).
    pub fn scopes(&self) -> Vec<WorkloadScope> {
        self.each().map(Workload::scope).collect()
    }

    fn scope(&self) -> WorkloadScope {
        // Lock holders also access the protected resource, which is outside the target.
        let functions = self.plugin.functions(&self.options).into_iter().chain(self.plugin.holds().then_some("access"));
        WorkloadScope {
            workload: self.kind().into(),
            functions: functions.map(Into::into).collect(),
            keys: self.plugin.key_space(&self.options),
            value_size: self.optional_integer(VALUE_SIZE).map(|size| size as usize),
        }
    }

    fn each(&self) -> impl Iterator<Item = &Workload> {
        std::iter::once(self).chain(&self.others)
    }

    fn update_each(&mut self, update: impl Fn(&mut Workload)) {
        update(self);
        self.others.iter_mut().for_each(update);
    }

    fn optional_integer(&self, name: &str) -> Option<u64> {
        self.options.has(name).then(|| self.options.maybe_integer(name)).flatten()
    }

    /// The number of concurrent clients.
    pub fn concurrency(&self) -> u16 {
        self.each().map(|part| part.options.integer(CONCURRENCY) as u16).sum()
    }

    /// Sets the concurrency, clamped to its bounds. Several workloads keep their proportions, rounded down. Rates are
    /// unchanged.
    pub fn set_concurrency(&mut self, count: u16) {
        let count = u64::from(count);
        let total = u64::from(self.concurrency().max(1));
        self.update_each(|part| part.set_clamped(CONCURRENCY, count * part.options.integer(CONCURRENCY) / total));
    }

    /// The rates of the workloads that have the option.
    fn rates(&self) -> impl Iterator<Item = Option<f64>> {
        self.each().filter(|part| part.options.has(RATE)).map(|part| part.options.maybe_number(RATE))
    }

    /// Whether the workload paces itself and so has no rate option.
    pub fn has_own_pace(&self) -> bool {
        self.rates().next().is_none()
    }

    /// Operations per second in all; `None` is as fast as possible, or at the workload's own pace.
    pub fn rate(&self) -> Option<f64> {
        if self.has_own_pace() { None } else { self.rates().sum() }
    }

    /// Sets the rate, clamped to its bounds, if the workload has one. Several workloads keep their proportions, or get
    /// equal shares if one was unlimited.
    pub fn set_rate(&mut self, rate: Option<f64>) {
        let total = self.rate();
        let equal_share = 1.0 / self.rates().count() as f64;
        self.update_each(|part| {
            let kind = part.options.iter().find(|(option, _)| option.name == RATE).map(|(option, _)| option.kind);
            if let Some(OptionKind::Number { least: min, most: max }) = kind {
                let share = part.options.maybe_number(RATE).zip(total).map_or(equal_share, |(own, total)| own / total);
                let rate = rate.map_or(Value::Nothing, |rate| Value::Number((rate * share).clamp(min, max)));
                // This fails only if the workload requires a rate and gets `None`. It then keeps its rate.
                let _ = part.options.set(RATE, rate);
            }
        });
    }

    /// Operations in all; `None` is as many as time allows.
    pub fn ops(&self) -> Option<u64> {
        self.each().map(|part| part.optional_integer(OPS)).sum()
    }

    /// Caps the total number of operations.
    pub fn limit_ops(&mut self, max: u64) {
        let max = max / self.each().count() as u64;
        self.update_each(|part| part.set_clamped(OPS, part.optional_integer(OPS).map_or(max, |ops| ops.min(max))));
    }

    /// Removes the operation limit or, if the workload requires one, raises it to at least `min`.
    pub fn unlimit_ops(&mut self, min: u64) {
        self.update_each(|part| {
            if part.options.has(OPS) && part.options.set(OPS, Value::Nothing).is_err() {
                part.set_clamped(OPS, part.optional_integer(OPS).unwrap_or_default().max(min));
            }
        });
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
        self.each().any(|part| part.plugin.fences(&part.options))
    }

    /// Whether clients hold a resource, so that a fault can target the holder.
    pub fn holds(&self) -> bool {
        self.each().any(|part| part.plugin.holds())
    }

    /// A copy with new values for the [randomizable](duress_core::plugin::Opt::hunted) options that are at their
    /// defaults. Defaults that depend on them follow, and can only be raised. `draw` picks a value within the bounds, or returns `None` to keep
    /// it. Returns an unchanged copy if the result is invalid for `target`.
    pub fn draw(&self, target: &Target, mut draw: impl FnMut((u64, u64)) -> Option<u64>) -> Workload {
        if self.options.iter().all(|(option, _)| option.hunted.is_none()) {
            return self.clone();
        }
        let empty = || Draft::new(self.plugin.options(), Some(target.facts()));
        let mut drawn = empty();
        for (option, value) in self.options.iter() {
            let mut others = empty();
            for (other, value) in self.options.iter().filter(|(other, _)| other.name != option.name) {
                others.set(other.name, value.clone());
            }
            if others.finish().get(option.name) != value {
                drawn.set(option.name, value.clone());
            } else if let (Value::Weights(weights), Some(bounds)) = (value, option.hunted) {
                // An operation that is left out may be unsupported.
                let weight = |old: &u64| draw(bounds).filter(|_| *old > 0).unwrap_or(*old);
                drawn.set(option.name, Value::Weights(weights.iter().map(weight).collect()));
            } else if let Some(number) = option.hunted.and_then(&mut draw) {
                // A default that follows from other options may be the least value that suits them.
                let min = option.fixed_default().is_none().then(|| drawn.clone().finish().get(option.name).clone());
                let number = match min {
                    Some(Value::Duration(min)) => number.max(min.as_millis() as u64),
                    Some(Value::Integer(min)) => number.max(min),
                    _ => number,
                };
                drawn.set(option.name, value.with_number(number));
            }
        }
        let options = drawn.finish();
        let is_valid = self.plugin.check(&options, target.kind(), target.facts()).is_ok();
        if is_valid { Workload { options, ..self.clone() } } else { self.clone() }
    }

    /// The options that hunts vary and that differ from `other`, a workload of the same kind.
    pub fn differing_options(&self, other: &Workload) -> Vec<&'static str> {
        let both = self.options.iter().zip(other.options.iter());
        let differing = both.filter(|((option, mine), (_, theirs))| option.hunted.is_some() && mine != theirs);
        differing.map(|((option, _), _)| option.name).collect()
    }

    /// Whether a part of the workload runs the user's test commands, which need no client.
    #[doc(hidden)]
    pub fn runs_commands(&self) -> bool {
        self.each().any(|part| is_for_commands(part.kind(), &part.options))
    }

    /// Whether a part of the workload runs a project's ordinary tests, which do not expect faults.
    #[doc(hidden)]
    pub fn runs_project_tests(&self) -> bool {
        self.each().any(|part| is_for_project(part.kind(), &part.options))
    }

    /// Whether the workload runs one test once, without any service.
    #[doc(hidden)]
    pub fn runs_single_test(&self) -> bool {
        is_for_project(self.kind(), &self.options) && self.options.choice("when") == "once"
    }

    /// Whether the workload checks a project only with commands that may run any number of times.
    pub(crate) fn has_repeatable_tests(&self) -> bool {
        if !self.runs_project_tests() {
            return false;
        }
        let has_tests = self.options.maybe_text("service").is_some() || !self.options.words("command").is_empty();
        match self.options.choice("when") {
            "always" => true,
            "trial" | "once" => false,
            _ => !has_tests,
        }
    }

    /// Whether the workload sends nothing, and so needs no client.
    #[doc(hidden)]
    pub fn is_idle(&self) -> bool {
        self.each().all(|part| part.kind() == IDLE)
    }

    /// Takes one option from `other`, a workload of the same kind.
    pub fn copy_option(&mut self, other: &Workload, name: &'static str) {
        // The value is valid for this kind.
        let _ = self.options.set(name, other.options.get(name).clone());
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
        base: &Path,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let from_fields =
            |plugin, fields: Fields<'_>| Workload::from_fields(plugin, fields, target, plugins, base, origin);
        // The default is the first workload that the target supports.
        let served = || {
            let mut all =
                plugins.workloads.iter().filter_map(|plugin| from_fields(*plugin, Fields::none("workload")).ok());
            all.find(|workload| !workload.runs_commands() && !workload.is_idle())
        };
        match (field, plugins.workloads.first()) {
            (Some(field), _) => {
                let known: Vec<_> = plugins.workloads.iter().map(|plugin| (plugin.name(), *plugin)).collect();
                let read = |field: &Field<'_>| {
                    let expected = "the name of a workload or a map";
                    plugin_options::named(field, &known, expected, from_fields).or_else(|problem| {
                        let lacks_kind = field.fields(expected).is_ok_and(|mut fields| fields.get("kind").is_none());
                        let Some(default) = served().filter(|_| lacks_kind) else { return Err(problem) };
                        let mut known = known.clone();
                        known.sort_by_key(|(name, _)| *name != default.kind());
                        plugin_options::named(field, &known, expected, from_fields)
                    })
                };
                let document::Value::List(_) = field.node.value else { return read(field) };
                let items = field.list("a list of workloads", MAX_WORKLOADS)?;
                let (first, others) = items.split_first().ok_or_else(|| field.problem("workload is empty"))?;
                others.iter().try_fold(read(first)?, |all, item| all.combine(read(item)?, item))
            }
            (None, Some(first)) => served().map_or_else(|| from_fields(*first, Fields::none("workload")), Ok),
            (None, None) => Err(Fields::none("workload").problem("", "no workload plugin is registered")),
        }
    }

    fn combine(mut self, other: Workload, field: &Field<'_>) -> Result<Workload, Problem> {
        let added = other.scope();
        for earlier in self.scopes() {
            let first = &earlier.workload;
            let second = &added.workload;
            if first == second {
                return Err(field.problem(format!("{}: {second} is listed twice", field.path)));
            }
            let integer_keys = (has_integer_keys(&earlier) && has_integer_keys(&added)).then(|| "integer keys".into());
            if let Some(shared) = earlier.conflict(&added).or(integer_keys) {
                let problem = field.problem(format!("the {first} and {second} workloads both use {shared}"));
                return Err(problem.suggest("combine workloads with different keys or different operations"));
            }
        }
        self.others.push(other);
        Ok(self)
    }

    fn from_fields(
        plugin: &'static dyn duress_core::plugin::Workload,
        mut fields: Fields<'_>,
        target: &Target,
        plugins: &PluginCatalog<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Workload, Problem> {
        let name = plugin.name();
        let facts = Some(target.facts());
        let reader = OptionReader { plugin: name, options: plugin.options(), facts, bugs: Vec::new(), plugins, origin };
        let mut options = reader.read(&mut fields)?;
        for (absent, instead) in plugin.lacks() {
            if fields.has(absent) {
                return Err(fields.problem(absent, format!("the {name} workload has no {absent}")).suggest(*instead));
            }
        }
        fields.finish(&format!("workload ({name})"))?;
        if origin == Origin::Stored {
            return Ok(Workload { plugin, options, others: Vec::new() });
        }
        if lacks_client(target) && name != IDLE && !is_for_commands(name, &options) {
            return Err(fields.problem("kind", MISSING_CLIENT).suggest(CLIENT_EXAMPLE));
        }
        let is_set = |name: &&str| options.has(name) && *options.get(name) != Value::Nothing;
        if let Some(name) = CLIENT_OPTIONS.into_iter().find(is_set).filter(|_| !target.options().has("client")) {
            let problem = fields.problem(name, format!("the {} target does not support `{name}`", target.kind()));
            return Err(problem.suggest("use an exec or compose target"));
        }
        options
            .resolve_paths(base)
            .and_then(|()| plugin.check(&options, target.kind(), target.facts()))
            .and_then(|()| check_command_hosts(name, &options, target))
            .map_err(|problem| plugin_options::located(problem, &fields))?;
        let is_unsupported = |function: &&str| !target.facts().open && !target.facts().serves(function);
        if let Some(function) =
            plugin.functions(&options).into_iter().find(is_unsupported).filter(|_| !is_for_commands(name, &options))
        {
            let kind = target.kind();
            let problem = fields.problem(
                "kind",
                format!("the {name} workload requires `{function}`, which the {kind} target does not support"),
            );
            return Err(problem.suggest(format!("supported operations: {}", target.facts().functions.join(", "))));
        }
        Ok(Workload { plugin, options, others: Vec::new() })
    }

    pub(crate) fn write(&self) -> serde_yaml::Value {
        let write = |part: &Workload| plugin_options::write(part.kind(), &part.options);
        if self.is_combined() { self.each().map(write).collect() } else { write(self) }
    }
}

const IDLE: &str = "idle";
pub(crate) const MISSING_CLIENT: &str = "the target needs `client`, which defines how operations are sent to the nodes";
pub(crate) const CLIENT_EXAMPLE: &str = "write it like `client: {command: [python3, \"{here}/client.py\", \"{address}\"]}`, \
                                         or `client: {http: …}`; the workloads `commands` and `templates` need none";

/// Whether a target of programs declares no operations.
pub(crate) fn lacks_client(target: &Target) -> bool {
    matches!(target.kind(), "exec" | "compose")
        && target.options().has("client")
        && *target.options().get("client") == Value::Nothing
}

/// The option tells the built-in workloads from a user's plugin of the same name.
fn is_for_commands(name: &str, options: &Opts) -> bool {
    matches!(name, "commands" | "templates") && options.has("may_fail") || is_for_project(name, options)
}

fn is_for_project(name: &str, options: &Opts) -> bool {
    name == "tests" && options.has("audit_service")
}

/// The nodes and services in which the `workload` key wants to run commands. The target is read first, and needs them.
pub(crate) fn tested_services<'a>(workload: &Field<'a>) -> Vec<&'a str> {
    let parts = match &workload.node.value {
        document::Value::List(parts) => parts.as_slice(),
        _ => std::slice::from_ref(workload.node),
    };
    let mut names = Vec::new();
    for part in parts {
        names.extend(["service", "audit_service"].into_iter().filter_map(|key| part.text_at(key)));
        let commands = part.get("run").map_or(&[][..], |run| run.entries());
        names.extend(commands.iter().filter_map(|command| command.value.text_at("on")));
    }
    names.sort_unstable();
    names.dedup();
    names
}

/// Checks the nodes on which test commands run. The workload itself does not know the names of services.
fn check_command_hosts(workload: &str, options: &Opts, target: &Target) -> Result<(), OptionError> {
    if is_for_project(workload, options) {
        for (key, command) in [("service", "command"), ("audit_service", "audit_command")] {
            let Some(name) = options.maybe_text(key) else { continue };
            if target.service_nodes(name).is_empty() {
                let problem = OptionError::new(&[key], format!("the service {name:?} has no container"));
                return Err(problem.suggest("give it at least one replica, and list it in `target.on_demand`"));
            }
            if options.words(command).is_empty() && !target.options().words("on_demand").contains(name) {
                let problem = OptionError::new(&[key], format!("the service {name:?} starts with the project"));
                return Err(problem.suggest(format!("list it in `target.on_demand`, or set `{command}`")));
            }
        }
    }
    if !is_for_commands(workload, options) || !options.has("run") {
        return Ok(());
    }
    for (name, command) in options.groups("run") {
        if let Some(on) = command.maybe_text("on")
            && target.nodes_named(on).is_empty()
        {
            let problem = OptionError::at(format!("run.{name}.on"), format!("there is no node or group {on:?}"));
            return Err(problem.suggest(format!("the nodes are {}", target.facts().names().join(", "))));
        }
    }
    Ok(())
}

/// Transactions and transfers name their keys inside the value, as integers.
fn has_integer_keys(scope: &WorkloadScope) -> bool {
    matches!(&scope.keys, KeySpace::Numbered(prefix) if prefix.parse::<u64>().is_ok())
        || scope.functions.iter().any(|function| matches!(function.as_str(), "txn" | "transfer"))
}

impl PartialEq for Workload {
    fn eq(&self, other: &Workload) -> bool {
        self.kind() == other.kind() && self.options == other.options && self.others == other.others
    }
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind(), self.options)?;
        self.others.iter().try_for_each(|other| write!(f, " + {other:?}"))
    }
}
