//! The `target` key: a plugin, its options and the properties derived from them.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use duress_core::plugin::{Bug, Facts, Opts, Plugs, Shrink, Value};

use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, Reader};

/// The system under test.
#[derive(Clone)]
pub struct Target {
    /// The target plugin.
    pub plug: &'static dyn duress_core::plugin::Target,
    /// The configured options.
    options: Opts,
    /// The properties derived from the options.
    facts: Facts,
}

impl Target {
    /// Creates a target with these options.
    ///
    /// # Errors
    /// If the options are inconsistent.
    pub fn new(
        plug: &'static dyn duress_core::plugin::Target,
        options: Opts,
    ) -> Result<Target, duress_core::plugin::Problem> {
        let facts = plug.facts(&options)?;
        Ok(Target { plug, options, facts })
    }

    /// The configured options.
    pub fn options(&self) -> &Opts {
        &self.options
    }

    /// The target's node groups, guarantees and assumptions.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// The target's name.
    pub fn kind(&self) -> &'static str {
        self.plug.name()
    }

    /// The number of nodes.
    pub fn nodes(&self) -> u16 {
        self.facts.nodes()
    }

    /// Whether the target has a leader.
    pub fn leads(&self) -> bool {
        self.facts.leads
    }

    /// The smallest number such that any set of that many nodes is guaranteed to serve; see [`Facts::quorum`].
    pub fn quorum(&self) -> Option<u16> {
        self.facts.quorum
    }

    /// How long clients wait for a node's reply before trying another node.
    pub fn attempt_timeout(&self) -> Duration {
        self.facts.attempt_timeout
    }

    /// The planted bug, if any.
    pub fn bug(&self) -> Option<Bug> {
        self.plug.bug(&self.options)
    }

    /// A copy with `nodes` servers, lowering the options that are bounded by that number. `None` if the result is
    /// invalid.
    pub fn with_nodes(&self, nodes: u16) -> Option<Target> {
        let option = self.facts.groups.iter().find(|group| group.serves)?.option?;
        let mut options = self.options.clone();
        options.set(option, Value::Integer(nodes.into())).ok()?;
        for (follows, value) in self.options.iter() {
            if let (Shrink::AtMost(other), Value::Integer(number)) = (follows.shrink, value)
                && other == option
            {
                options.set(follows.name, Value::Integer((*number).min(nodes.into()))).ok()?;
            }
        }
        Target::new(self.plug, options).ok()
    }

    /// A copy with some options changed. `None` if the result is invalid.
    fn with(&self, changes: &[(&'static str, Value)]) -> Option<Target> {
        let mut options = self.options.clone();
        for (name, value) in changes {
            options.set(name, value.clone()).ok()?;
        }
        Target::new(self.plug, options).ok()
    }

    /// A copy with new values for the [randomizable](duress_core::plugin::Opt::hunted) options that are at their
    /// defaults. `draw` picks a value within the bounds, or returns `None` to keep it. Returns an unchanged copy if the
    /// result is invalid.
    pub fn draw(&self, mut draw: impl FnMut(&'static str, (u64, u64)) -> Option<u64>) -> Target {
        let mut changes = Vec::new();
        for (option, value) in self.options.iter() {
            if let Some(bounds) = option.hunted
                && option.fixed().as_ref() == Some(value)
                && let Some(drawn) = draw(option.name, bounds)
            {
                let drawn = match value {
                    Value::Duration(_) => Value::Duration(Duration::from_millis(drawn)),
                    _ => Value::Integer(drawn),
                };
                changes.push((option.name, drawn));
            }
        }
        if changes.is_empty() { self.clone() } else { self.with(&changes).unwrap_or_else(|| self.clone()) }
    }

    /// The options that hunts vary and that differ from `other`, a target of the same kind.
    pub fn unlike(&self, other: &Target) -> Vec<&'static str> {
        let changed = |option: &duress_core::plugin::Opt| option.hunted.is_some() || option.shrink == Shrink::Less;
        let both = self.options.iter().zip(other.options.iter());
        both.filter(|((option, mine), (_, theirs))| changed(option) && mine != theirs)
            .map(|((o, _), _)| o.name)
            .collect()
    }

    /// A copy with one option taken from `other`. `None` if the result is invalid.
    pub fn like(&self, other: &Target, name: &'static str) -> Option<Target> {
        self.with(&[(name, other.options.get(name).clone())])
    }

    /// A copy with every period option ([`Shrink::Less`]) capped at `max`. `None` if nothing changes or the result is
    /// invalid.
    pub fn with_less(&self, most: u64) -> Option<Target> {
        let less = self.options.iter().filter_map(|(option, value)| match (option.shrink, value) {
            (Shrink::Less, Value::Integer(number)) if *number > most => {
                Some((option.name, Value::Integer(most.max(1))))
            }
            _ => None,
        });
        let less: Vec<_> = less.collect();
        if less.is_empty() { None } else { self.with(&less) }
    }

    /// Reads the `target` key. Relative paths are resolved against `base`.
    pub(crate) fn read(field: &Field<'_>, plugs: &Plugs<'_>, base: &Path, origin: Origin) -> Result<Target, Problem> {
        let known: Vec<_> = plugs.targets.iter().map(|plug| (plug.name(), *plug)).collect();
        plugin_options::named(field, &known, "the name of a target or a map", |plug, fields| {
            Target::of(plug, fields, plugs, base, origin)
        })
    }

    /// The target used when none is given.
    pub(crate) fn usual(plugs: &Plugs<'_>, base: &Path) -> Result<Target, Problem> {
        match plugs.targets.first() {
            Some(plug) => Target::of(*plug, Fields::none("target"), plugs, base, Origin::User),
            None => Err(Fields::none("target").problem("", "there is no target at all")),
        }
    }

    fn of(
        plug: &'static dyn duress_core::plugin::Target,
        mut fields: Fields<'_>,
        plugs: &Plugs<'_>,
        base: &Path,
        origin: Origin,
    ) -> Result<Target, Problem> {
        let bugs = plug.bugs().iter().map(|bug| bug.name).collect();
        let reader = Reader { plug: plug.name(), options: plug.options(), facts: None, bugs, plugs, origin };
        let mut options = reader.read(&mut fields)?;
        fields.finish(&format!("target ({})", plug.name()))?;
        let settled = match origin {
            Origin::User => plug.resolve(&mut options, base).and_then(|()| Target::new(plug, options)),
            // The options were resolved before they were stored.
            Origin::Stored => {
                let facts = plug.facts(&options).or_else(|problem| plug.stored_facts(&options).ok_or(problem));
                facts.map(|facts| Target { plug, options, facts })
            }
        };
        settled.map_err(|problem| plugin_options::located(problem, &fields))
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
