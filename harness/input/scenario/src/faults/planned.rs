//! Faults that are drawn from the seed: reads and writes their plan.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{AdminFault, Effect, Kind, On, Plan, Selector, Sides};
use serde_yaml::Value;

use super::single::{FaultContext, MAX_NAMES, SIDES, kind, kind_entries, kind_names, port, sides, write_selector};
use super::{Faults, effects, support};
use crate::document;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::yaml::{list, map_of, time};

/// The maximum relative weight of a fault kind.
const MAX_WEIGHT: u64 = 100;

/// The maximum number of planned faults that are active at once.
const MAX_OVERLAP: u64 = 10;

/// Whether a plan accepts parameters for this kind.
fn has_parameters(kind: Kind) -> bool {
    use Kind::{FullDisk, ReadError, ReadOnlyDisk, Reset, SyncFails, SyncLies, WriteError};
    has_default_parameters(kind)
        || matches!(kind, Reset | FullDisk | ReadOnlyDisk | SyncFails | SyncLies | ReadError | WriteError)
}

/// Whether the default effects of this kind have parameters.
fn has_default_parameters(kind: Kind) -> bool {
    effects::example(kind).is_some()
        || matches!(kind, Kind::ClockFreeze | Kind::PowerLoss | Kind::Damage | Kind::DnsFailure)
}

/// The configured effects of each kind.
type Parameters = BTreeMap<Kind, Vec<Effect>>;

/// Whether any kind draws from `admin_hosts`.
fn has_admin(kinds: &[Kind]) -> bool {
    kinds.iter().any(|kind| kind.is_admin() && !matches!(kind, Kind::AddNode | Kind::Upgrade))
}

fn has_links(kinds: &[Kind]) -> bool {
    kinds.iter().any(|kind| kind.on() == On::Links)
}

fn write_kinds(kinds: &[Kind]) -> Value {
    let weight = |kind: &Kind| kinds.iter().filter(|other| *other == kind).count();
    // In a map, no name stands for an action.
    if kinds.iter().all(|kind| weight(kind) == 1 && !kind.yields_to_action()) {
        return list(kinds.iter().map(|kind| kind.name().into()));
    }
    let used = Kind::ALL.iter().map(|(kind, _)| kind).filter(|kind| kinds.contains(kind));
    map_of(used.map(|kind| (kind.name(), weight(kind).into())))
}

impl FaultContext<'_> {
    /// Reads a kind, a list of kinds, or a map from kinds to relative weights. Outside a map, the name of an action
    /// stands for that action alone, and is added to `parameters`.
    fn kinds(&self, field: &Field<'_>, parameters: &mut Parameters) -> Result<Vec<Kind>, Problem> {
        let check = |kind: Kind, field: &Field<'_>| match self.origin {
            Origin::User if !parameters.contains_key(&kind) => support::check_planned(self.target, kind, field),
            _ => Ok(()),
        };
        let mut found = Vec::new();
        let mut known = Vec::new();
        let items = match &field.node.value {
            document::Value::Map(_) => {
                let mut fields = field.fields("a map of kinds")?;
                for (kind, field) in kind_entries(&mut fields) {
                    let weight = field.integer(0..=MAX_WEIGHT)?;
                    if weight > 0 {
                        check(kind, &field)?;
                    }
                    found.extend(std::iter::repeat_n(kind, weight as usize));
                }
                fields.finish("faults.kinds")?;
                return Ok(found);
            }
            document::Value::Scalar { .. } if field.path == "faults" => {
                known.push("none");
                vec![field.clone()]
            }
            _ => field.list("a list of fault kinds", MAX_NAMES)?,
        };
        known.extend(kind_names());
        known.extend(self.target.administration().actions.iter().map(|action| action.name.as_str()));
        let mut actions = Vec::new();
        let mut has_all_actions = false;
        for item in &items {
            let text = item.text("a fault kind")?;
            let kind = match kind(item, &known) {
                Ok(kind) if !self.target.hides(kind) => {
                    has_all_actions |= kind == Kind::Action;
                    kind
                }
                Err(problem) if !known.contains(&text) => return Err(problem),
                _ => {
                    actions.push(Effect::Admin(AdminFault::Action(text.into())));
                    Kind::Action
                }
            };
            check(kind, item)?;
            if !found.contains(&kind) {
                found.push(kind);
            }
        }
        if let Some(configured) = parameters.get_mut(&Kind::Action) {
            configured.extend(actions);
        } else if !has_all_actions && !actions.is_empty() {
            parameters.insert(Kind::Action, actions);
        }
        Ok(found)
    }

    /// Fills in the default effects for kinds that have none configured.
    fn with_default_effects(&self, kinds: &[Kind], mut parameters: Parameters) -> Parameters {
        for kind in kinds.iter().filter(|kind| has_default_parameters(**kind)) {
            parameters.entry(*kind).or_insert_with(|| self.target.effects(*kind));
        }
        parameters
    }

    /// Reads a kind or a list of kinds, for the default plan.
    pub(super) fn planned(&self, field: &Field<'_>) -> Result<Faults, Problem> {
        let mut parameters = Parameters::new();
        let kinds = self.kinds(field, &mut parameters)?;
        let effects = self.with_default_effects(&kinds, parameters);
        Ok(Faults::Planned(self.target.complete_plan(Plan { kinds, effects, ..Plan::default() })))
    }

    pub(super) fn plan(&self, mut fields: Fields<'_>) -> Result<Faults, Problem> {
        let keep_majority = fields.get("keep_majority").map_or(Ok(false), |field| field.flag())?;
        let default = self.target.complete_plan(Plan { keep_majority, ..Plan::default() });
        let ms = Duration::from_millis;
        let max = Duration::from_secs(24 * 3600);
        let mut wait =
            |key, min, default| fields.get(key).map_or(Ok(default), |field: Field<'_>| field.duration(min..=max));
        let interval = wait("interval", ms(100), default.interval)?;
        let duration = wait("duration", ms(10), default.duration.min(interval / 2))?;
        let overlap = fields.get("overlap").map_or(Ok(1), |field| field.integer(1..=MAX_OVERLAP))? as u32;
        let kinds = fields.get("kinds");
        let mut parameters = self.parameters(&mut fields)?;
        let kinds = kinds.map_or(Ok(default.kinds), |field| self.kinds(&field, &mut parameters))?;
        let kinds = self.target.with_rollout(kinds);
        let has_admin = has_admin(&kinds);
        let has_links = has_links(&kinds);
        if let Some(kind) = parameters.keys().find(|kind| !kinds.contains(kind)) {
            let problem =
                fields.problem(kind.name(), format!("faults.{kind} has no effect: {kind} is not in faults.kinds"));
            return Err(problem.suggest(format!("add {kind} to faults.kinds, or remove this key")));
        }
        let plan = Plan {
            effects: self.with_default_effects(&kinds, parameters),
            kinds,
            interval,
            duration,
            overlap,
            keep_majority,
            grudges: match fields.get("grudges") {
                None => default.grudges,
                Some(field) => {
                    let items = field.list("a list of grudges", MAX_NAMES)?;
                    items.iter().map(|item| self.grudge(item)).collect::<Result<_, _>>()?
                }
            },
            clients: fields.get("clients").map_or(Ok(Sides::Stay), |field| field.choice(SIDES))?,
            kill: self.selectors(fields.get("kill"), default.kill, Kind::Kill)?,
            pause: self.selectors(fields.get("pause"), default.pause, Kind::Pause)?,
            selectors: self.selectors(fields.get("hosts"), default.selectors, Kind::Slow)?,
            admin_selectors: {
                let field = fields.get("admin_hosts").or(fields.get("hosts")).filter(|_| has_admin);
                self.selectors(field, default.admin_selectors, Kind::Action)?
            },
            spare_nodes: default.spare_nodes,
            has_rollout: default.has_rollout,
            port: port(&mut fields)?,
        };
        fields.finish("faults")?;
        if self.origin == Origin::Stored {
            return Ok(if plan.kinds.is_empty() { Faults::None } else { Faults::Planned(plan) });
        }
        for (key, is_used) in [("admin_hosts", has_admin), ("port", has_links)] {
            if fields.has(key) && !is_used {
                let problem =
                    fields.problem(key, format!("faults.{key} has no effect: no kind in faults.kinds uses it"));
                return Err(problem.suggest("remove this key"));
            }
        }
        if let Some(field) = fields.get("admin_hosts").or(fields.get("hosts")) {
            for kind in &plan.kinds {
                plan.victims(*kind)
                    .iter()
                    .try_for_each(|one| support::check_selector(self.target, *kind, one, &field))?;
            }
        }
        let room = interval * overlap;
        if duration >= room {
            let message = match overlap {
                1 => format!(
                    "faults.duration ({duration:?}) must be shorter than faults.interval ({interval:?}): each fault is healed before the next"
                ),
                _ => format!(
                    "faults.duration ({duration:?}) must be shorter than {overlap} times faults.interval ({interval:?}), or more than {overlap} faults overlap"
                ),
            };
            let blamed = if fields.has("duration") { "duration" } else { "interval" };
            return Err(fields
                .problem(blamed, message)
                .suggest("lower faults.duration, or raise faults.interval or faults.overlap"));
        }
        if keep_majority {
            for size in self.target.members()..=self.target.nodes() {
                Self::check_majority(&plan, &fields, size.into())?;
            }
        }
        for (kind, _) in Kind::ALL {
            let (key, empty) = match (kind, kind.on()) {
                (_, On::Links) => ("grudges", plan.grudges.is_empty()),
                (Kind::Kill, _) => ("kill", plan.kill.is_empty()),
                (Kind::Pause, _) => ("pause", plan.pause.is_empty()),
                _ if kind.is_admin() && fields.has("admin_hosts") => ("admin_hosts", plan.victims(*kind).is_empty()),
                _ => ("hosts", plan.victims(*kind).is_empty()),
            };
            if empty && plan.kinds.contains(kind) && keep_majority && !fields.has(key) {
                let message = format!("no {kind} fault leaves a majority of {} nodes available", self.nodes());
                return Err(fields.problem("keep_majority", message).suggest("use more nodes or other fault kinds"));
            }
            if empty && plan.kinds.contains(kind) {
                let message = format!("faults.kinds includes {kind}, but faults.{key} is empty");
                return Err(fields
                    .problem(key, message)
                    .suggest(format!("add an entry, or omit `{key}` to use the default")));
            }
        }
        Ok(if plan.kinds.is_empty() { Faults::None } else { Faults::Planned(plan) })
    }

    /// Whether every fault that the plan names leaves a majority.
    fn check_majority(plan: &Plan, fields: &Fields<'_>, nodes: usize) -> Result<(), Problem> {
        if plan.overlap > 1 {
            let problem =
                fields.problem("overlap", "overlapping faults cannot guarantee that a majority stays available");
            return Err(problem.suggest("remove `overlap` or `keep_majority`"));
        }
        let grudge = plan.grudges.iter().find(|grudge| !grudge.leaves_majority(nodes));
        let first_violation = |selectors: &[Selector]| {
            selectors.iter().find(|one| !one.leaves_majority(nodes)).map(|one| one.to_string())
        };
        let found = [
            ("grudges", grudge.map(|one| one.to_string())),
            ("kill", first_violation(&plan.kill)),
            ("pause", first_violation(&plan.pause)),
            ("hosts", first_violation(&plan.selectors)),
            ("admin_hosts", first_violation(&plan.admin_selectors)),
        ];
        for (key, name) in found {
            if let Some(name) = name {
                let message = format!("faults.{key} has `{name}`, which leaves no majority of {nodes} nodes");
                return Err(fields.problem(key, message).suggest("remove that entry or `keep_majority`"));
            }
        }
        Ok(())
    }

    fn selectors(
        &self,
        field: Option<Field<'_>>,
        default: Vec<Selector>,
        kind: Kind,
    ) -> Result<Vec<Selector>, Problem> {
        let Some(field) = field else { return Ok(default) };
        let items = field.list("a list of selectors or hosts", MAX_NAMES)?;
        let read = |item: &Field<'_>| match self.selector(item, kind)? {
            Selector::TriggerNode => Err(item.problem("random faults have no trigger, and so no `trigger-node`")),
            selector => Ok(selector),
        };
        items.iter().map(read).collect()
    }

    fn effect(&self, kind: Kind, field: &Field<'_>) -> Result<Effect, Problem> {
        let effect = effects::read_planned(kind, field)?;
        if let (Effect::Admin(effect), Origin::User) = (&effect, self.origin) {
            support::check_effect(self.target, effect, field)?;
        }
        Ok(effect)
    }

    /// Reads a plan's effects for each kind.
    fn parameters(&self, fields: &mut Fields<'_>) -> Result<Parameters, Problem> {
        let mut parameters = BTreeMap::new();
        for (kind, _) in Kind::ALL.iter().filter(|(kind, _)| has_parameters(*kind)) {
            let Some(field) = fields.get(kind.name()) else { continue };
            let effects = match &field.node.value {
                document::Value::List(_) => {
                    let items = field.list("a list of fault parameters", MAX_NAMES)?;
                    items.iter().map(|item| self.effect(*kind, item)).collect::<Result<Vec<_>, _>>()?
                }
                _ => vec![self.effect(*kind, &field)?],
            };
            if effects.is_empty() {
                let problem = field.problem(format!("{} is empty", field.path));
                return Err(problem.suggest("omit the key to use the default parameters"));
            }
            effects::check_one_model(effects.iter().filter_map(|effect| match effect {
                Effect::Hosts(fault) => Some((*fault, &field)),
                _ => None,
            }))?;
            parameters.insert(*kind, effects);
        }
        Ok(parameters)
    }
}

pub(super) fn write(plan: &Plan) -> Value {
    let mut entries = vec![
        ("kinds", write_kinds(&plan.kinds)),
        ("interval", time(plan.interval)),
        ("duration", time(plan.duration)),
        ("overlap", plan.overlap.into()),
        ("keep_majority", plan.keep_majority.into()),
        ("grudges", list(plan.grudges.iter().map(|grudge| grudge.name().into()))),
        ("clients", sides(plan.clients)),
        ("kill", list(plan.kill.iter().map(write_selector))),
        ("pause", list(plan.pause.iter().map(write_selector))),
        ("hosts", list(plan.selectors.iter().map(write_selector))),
    ];
    if has_admin(&plan.kinds) {
        entries.push(("admin_hosts", list(plan.admin_selectors.iter().map(write_selector))));
    }
    entries.extend(plan.port.filter(|_| has_links(&plan.kinds)).map(|port| ("port", port.into())));
    entries.extend(
        plan.effects
            .iter()
            .map(|(kind, effects)| (kind.name(), list(effects.iter().map(|effect| map_of(effects::write(effect)))))),
    );
    map_of(entries)
}
