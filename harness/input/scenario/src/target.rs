//! The `target` key: a plugin, its options and the properties derived from them.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use duress_core::migration::scenario::{Scope, upgrade_path};
use duress_core::plugin::admin::ServiceNodes;
use duress_core::plugin::{Administration, Bug, OptionError, Opts, PluginCatalog, Shrink, TargetFacts, Value};
use duress_fault::{AdminFault, Effect, Fault, Kind, Plan};

use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, OptionReader};

/// The system under test.
#[derive(Clone)]
pub struct Target {
    pub plugin: &'static dyn duress_core::plugin::Target,
    /// The configured options.
    options: Opts,
    /// The properties derived from the options.
    facts: TargetFacts,
    /// The administrative operations that the options declare.
    administration: Box<Administration>,
}

impl Target {
    /// Creates a target with these options.
    ///
    /// # Errors
    /// If the options are inconsistent.
    pub fn new(
        plugin: &'static dyn duress_core::plugin::Target,
        options: Opts,
    ) -> Result<Target, duress_core::plugin::OptionError> {
        let facts = plugin.facts(&options)?;
        let target = Target::with_facts(plugin, options, facts);
        target.check_tolerance()?;
        Ok(target)
    }

    fn with_facts(plugin: &'static dyn duress_core::plugin::Target, options: Opts, facts: TargetFacts) -> Target {
        Target { administration: Box::new(plugin.administration(&options)), plugin, options, facts }
    }

    /// The configured options.
    pub fn options(&self) -> &Opts {
        &self.options
    }

    /// The target's node groups, guarantees and assumptions.
    pub fn facts(&self) -> &TargetFacts {
        &self.facts
    }

    /// The user's own names for the nodes.
    pub fn services(&self) -> Vec<ServiceNodes> {
        self.plugin.services(&self.options)
    }

    /// The nodes of the service with this name.
    pub(crate) fn service_nodes(&self, name: &str) -> Vec<duress_fault::Host> {
        self.services()
            .into_iter()
            .find(|service| service.name == name)
            .map(|service| service.nodes)
            .unwrap_or_default()
    }

    /// The indices of the nodes that the name of a node, a group or a service stands for, in this order of precedence.
    pub fn nodes_named(&self, name: &str) -> Vec<usize> {
        let all = self.facts.names();
        let wanted = if all.iter().any(|node| node == name) {
            vec![name.into()]
        } else if let Some(group) = self.facts.groups.iter().find(|group| group.name == name) {
            group.names().collect()
        } else {
            self.service_nodes(name)
        };
        (0..all.len()).filter(|node| wanted.contains(&all[*node])).collect()
    }

    /// The target's name.
    pub fn kind(&self) -> &'static str {
        self.plugin.name()
    }

    /// The number of nodes.
    pub fn nodes(&self) -> u16 {
        self.facts.nodes()
    }

    /// The number of nodes that are members from the start.
    pub fn members(&self) -> u16 {
        self.nodes().saturating_sub(self.administration.absent.len() as u16)
    }

    /// The actions, membership changes and upgrades that the target supports.
    pub fn administration(&self) -> &Administration {
        &self.administration
    }

    /// Whether a node can be added and removed. The membership of auxiliary groups is fixed.
    pub fn can_leave(&self, node: &str) -> bool {
        let mut auxiliary = self.facts.names().into_iter().skip(self.facts.serving_nodes().into());
        self.administration.membership && auxiliary.all(|name| name != node)
    }

    /// The default effects that a plan draws for a kind. Empty if the kind cannot be planned for this target.
    pub fn effects(&self, kind: Kind) -> Vec<Effect> {
        let Administration { actions, variants, membership, absent, .. } = self.administration();
        match kind {
            Kind::Action => actions.iter().map(|one| Effect::Admin(AdminFault::Action(one.name.clone()))).collect(),
            Kind::Upgrade => variants.iter().map(|name| Effect::Admin(AdminFault::Upgrade(name.clone()))).collect(),
            Kind::AddNode if !membership || absent.is_empty() => Vec::new(),
            Kind::RemoveNode | Kind::ReplaceNode if !membership || self.members() < 2 => Vec::new(),
            _ => kind.default_effects(),
        }
    }

    /// Adds the upgrade to random faults, if the target has a previous release. That would otherwise never run.
    pub(crate) fn with_rollout(&self, mut kinds: Vec<Kind>) -> Vec<Kind> {
        if self.administration.has_previous_release && !kinds.is_empty() && !kinds.contains(&Kind::Upgrade) {
            kinds.push(Kind::Upgrade);
        }
        kinds
    }

    /// Fills in a plan's actions, variants and spare nodes, and removes the choices that do not fit this target.
    pub fn complete_plan(&self, mut plan: Plan) -> Plan {
        plan.has_rollout = self.administration.has_previous_release;
        plan.kinds = self.with_rollout(plan.kinds);
        plan.effects.retain(|kind, _| plan.kinds.contains(kind));
        for kind in plan.kinds.iter().filter(|kind| matches!(kind, Kind::Action | Kind::Upgrade)) {
            plan.effects.entry(*kind).or_insert_with(|| self.effects(*kind));
        }
        plan.spare_nodes = self.administration.absent.len();
        (self.members()..=self.nodes()).fold(plan, |plan, size| plan.fit(size.into(), self.has_leader()))
    }

    /// Whether a fault is meaningless without a duration.
    pub fn needs_duration(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Admin { effect: AdminFault::Action(name), .. } => {
                self.administration.actions.iter().any(|action| action.name == *name && action.needs_duration)
            }
            other => other.kind().needs_duration(),
        }
    }

    /// Whether the name of a kind stands for one of the target's actions in a list of kinds.
    pub(crate) fn hides(&self, kind: Kind) -> bool {
        kind.yields_to_action() && self.administration.actions.iter().any(|action| action.name == kind.name())
    }

    /// The current form of a path into the target's options that an earlier release may have stored.
    pub fn upgrade_path(&self, path: &[String]) -> Vec<String> {
        upgrade_path(path, Scope::Options(self.plugin.options()))
    }

    /// Whether the target has a leader.
    pub fn has_leader(&self) -> bool {
        self.facts.leads
    }

    /// The smallest number such that any set of that many nodes is guaranteed to serve; see [`TargetFacts::quorum`].
    pub fn quorum(&self) -> Option<u16> {
        self.facts.quorum
    }

    /// How long clients wait for a node's reply before trying another node.
    pub fn attempt_timeout(&self) -> Duration {
        self.facts.attempt_timeout
    }

    /// The planted bug, if any.
    pub fn bug(&self) -> Option<Bug> {
        self.plugin.bug(&self.options)
    }

    /// A copy with `nodes` servers, lowering the options that are bounded by that number. `None` if the result is
    /// invalid.
    pub fn with_nodes(&self, nodes: u16) -> Option<Target> {
        let option = self.facts.groups.iter().find(|group| group.serves)?.option?;
        let mut options = self.options.clone();
        options.set(option, Value::Integer(nodes.into())).ok()?;
        for (dependent, value) in self.options.iter() {
            if let (Shrink::AtMost(other), Value::Integer(number)) = (dependent.shrink, value)
                && other == option
            {
                options.set(dependent.name, Value::Integer((*number).min(nodes.into()))).ok()?;
            }
        }
        Target::new(self.plugin, options).ok()
    }

    /// A copy with some options changed. `None` if the result is invalid.
    fn with(&self, changes: &[(&'static str, Value)]) -> Option<Target> {
        let mut options = self.options.clone();
        for (name, value) in changes {
            options.set(name, value.clone()).ok()?;
        }
        Target::new(self.plugin, options).ok()
    }

    /// A copy with new values for the [randomizable](duress_core::plugin::Opt::hunted) options that are at their
    /// defaults. `draw` picks a value within the bounds, or returns `None` to keep it. Returns an unchanged copy if the
    /// result is invalid.
    pub fn draw(&self, mut draw: impl FnMut(&'static str, (u64, u64)) -> Option<u64>) -> Target {
        let mut changes = Vec::new();
        for (option, value) in self.options.iter() {
            if let Some(bounds) = option.hunted
                && option.fixed_default().as_ref() == Some(value)
                && let Some(drawn) = draw(option.name, bounds)
            {
                changes.push((option.name, value.with_number(drawn)));
            }
        }
        if changes.is_empty() { self.clone() } else { self.with(&changes).unwrap_or_else(|| self.clone()) }
    }

    /// The options that hunts vary and that differ from `other`, a target of the same kind.
    pub fn differing_options(&self, other: &Target) -> Vec<&'static str> {
        let changed = |option: &duress_core::plugin::Opt| option.hunted.is_some() || option.shrink == Shrink::Less;
        let both = self.options.iter().zip(other.options.iter());
        both.filter(|((option, mine), (_, theirs))| changed(option) && mine != theirs)
            .map(|((o, _), _)| o.name)
            .collect()
    }

    /// A copy with one option taken from `other`. `None` if the result is invalid.
    pub fn with_option_from(&self, other: &Target, name: &'static str) -> Option<Target> {
        self.with(&[(name, other.options.get(name).clone())])
    }

    /// A copy with every period option ([`Shrink::Less`]) capped at `max`. `None` if nothing changes or the result is
    /// invalid.
    pub fn with_max_period(&self, max: u64) -> Option<Target> {
        let less = self.options.iter().filter_map(|(option, value)| match (option.shrink, value) {
            (Shrink::Less, Value::Integer(number)) if *number > max => Some((option.name, Value::Integer(max.max(1)))),
            _ => None,
        });
        let less: Vec<_> = less.collect();
        if less.is_empty() { None } else { self.with(&less) }
    }

    /// Reads the `target` key. Relative paths are resolved against `base`. Test commands run in the services `tested`.
    pub(crate) fn read(
        field: &Field<'_>,
        tested: &[&str],
        plugins: &PluginCatalog<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Target, Problem> {
        let known: Vec<_> = plugins.targets.iter().map(|plugin| (plugin.name(), *plugin)).collect();
        plugin_options::named(field, &known, "the name of a target or a map", |plugin, fields| {
            Target::from_fields(plugin, fields, tested, plugins, base, origin)
        })
    }

    /// The target used when none is given.
    pub(crate) fn default_for(plugins: &PluginCatalog<'_>, base: &Path) -> Result<Target, Problem> {
        match plugins.targets.first() {
            Some(plugin) => Target::from_fields(*plugin, Fields::none("target"), &[], plugins, base, Origin::User),
            None => Err(Fields::none("target").problem("", "no target plugin is registered")),
        }
    }

    fn from_fields(
        plugin: &'static dyn duress_core::plugin::Target,
        mut fields: Fields<'_>,
        tested: &[&str],
        plugins: &PluginCatalog<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Target, Problem> {
        let bugs = plugin.bugs().iter().map(|bug| bug.name).collect();
        let reader =
            OptionReader { plugin: plugin.name(), options: plugin.options(), facts: None, bugs, plugins, origin };
        let options = reader.read(&mut fields)?;
        fields.finish(&format!("target ({})", plugin.name()))?;
        let resolved = match origin {
            Origin::User => Target::resolve(plugin, options, tested, base),
            // The options were resolved before they were stored.
            Origin::Stored => {
                let facts = plugin.facts(&options).or_else(|problem| plugin.stored_facts(&options).ok_or(problem));
                facts.map(|facts| Target::with_facts(plugin, options, facts))
            }
        };
        resolved.map_err(|problem| plugin_options::located(problem, &fields))
    }

    /// A `tested` service that would not start, such as one in an inactive profile, is added to those that run on demand.
    fn resolve(
        plugin: &'static dyn duress_core::plugin::Target,
        mut options: Opts,
        tested: &[&str],
        base: &Path,
    ) -> Result<Target, OptionError> {
        let mut resolved = options.clone();
        plugin.resolve(&mut resolved, base)?;
        let target = Target::new(plugin, resolved)?;
        let absent: Vec<_> = tested.iter().filter(|name| target.nodes_named(name).is_empty()).collect();
        if absent.is_empty() || !options.has("on_demand") {
            return Ok(target);
        }
        let on_demand = options.words("on_demand").iter().cloned().chain(absent.into_iter().map(|name| (*name).into()));
        options.set("on_demand", Value::Words(on_demand.collect()))?;
        plugin.resolve(&mut options, base)?;
        // The workload reports a name that no service has, because it knows the line.
        Ok(Target::new(plugin, options).unwrap_or(target))
    }

    pub(crate) fn write(&self) -> serde_yaml::Value {
        plugin_options::write(self.kind(), &self.options)
    }
}

impl PartialEq for Target {
    fn eq(&self, other: &Target) -> bool {
        self.kind() == other.kind() && self.options == other.options
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind(), self.options)
    }
}
