//! Faults that are drawn from the seed: reads and writes their plan.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{Effect, Kind, On, Plan, Selector, Sides};
use serde_yaml::Value;

use super::single::{FaultContext, MAX_NAMES, SIDES, kind, kind_entries, kind_names, sides, write_selector};
use super::{Faults, effects};
use crate::document;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::spelling::{FAULT_HOSTS, KILL};
use crate::yaml::{list, map_of, time};

/// The maximum relative weight of a fault kind.
const MAX_WEIGHT: u64 = 100;

/// The maximum number of planned faults that are active at once.
const MAX_OVERLAP: u64 = 10;

/// Whether a plan accepts parameters for this kind.
fn has_parameters(kind: Kind) -> bool {
    effects::example(kind).is_some() || matches!(kind, Kind::ClockFreeze | Kind::PowerLoss)
}

/// Fills in the default effects for kinds that have none configured.
fn with_default_effects(kinds: &[Kind], mut parameters: BTreeMap<Kind, Vec<Effect>>) -> BTreeMap<Kind, Vec<Effect>> {
    for kind in kinds.iter().filter(|kind| has_parameters(**kind)) {
        parameters.entry(*kind).or_insert_with(|| kind.default_effects());
    }
    parameters
}

/// Reads a list of kinds, or a map from kinds to relative weights.
pub(super) fn kinds(field: &Field<'_>) -> Result<Vec<Kind>, Problem> {
    let mut found = Vec::new();
    if let document::Value::Map(_) = &field.node.value {
        let mut fields = field.fields("a map of kinds")?;
        for (kind, weight) in kind_entries(&mut fields)? {
            found.extend(std::iter::repeat_n(kind, weight.integer(0..=MAX_WEIGHT)? as usize));
        }
        fields.finish("faults.kinds")?;
        return Ok(found);
    }
    for item in field.list("a list of fault kinds", MAX_NAMES)? {
        let kind = kind(&item, &kind_names())?;
        if !found.contains(&kind) {
            found.push(kind);
        }
    }
    Ok(found)
}

fn write_kinds(kinds: &[Kind]) -> Value {
    let weight = |kind: &Kind| kinds.iter().filter(|other| *other == kind).count();
    if kinds.iter().all(|kind| weight(kind) == 1) {
        return list(kinds.iter().map(|kind| kind.name().into()));
    }
    let used = Kind::ALL.iter().map(|(kind, _)| kind).filter(|kind| kinds.contains(kind));
    map_of(used.map(|kind| (kind.name(), weight(kind).into())))
}

impl FaultContext<'_> {
    /// Removes the choices that this scenario's target does not support.
    pub(super) fn fit(&self, plan: Plan) -> Plan {
        plan.fit(self.nodes(), self.target.has_leader())
    }

    pub(super) fn planned(&self, kinds: Vec<Kind>) -> Result<Faults, Problem> {
        let parameters = with_default_effects(&kinds, BTreeMap::new());
        Ok(match kinds.is_empty() {
            true => Faults::None,
            false => Faults::Planned(self.fit(Plan { kinds, effects: parameters, ..Plan::default() })),
        })
    }

    pub(super) fn plan(&self, mut fields: Fields<'_>) -> Result<Faults, Problem> {
        let keep_majority = fields.get("keep_majority").map_or(Ok(false), |field| field.flag())?;
        let default = self.fit(Plan { keep_majority, ..Plan::default() });
        let ms = Duration::from_millis;
        let max = Duration::from_secs(24 * 3600);
        let mut wait =
            |key, min, default| fields.get(key).map_or(Ok(default), |field: Field<'_>| field.duration(min..=max));
        let interval = wait("interval", ms(100), default.interval)?;
        let duration = wait("duration", ms(10), default.duration.min(interval / 2))?;
        let overlap = fields.get("overlap").map_or(Ok(1), |field| field.integer(1..=MAX_OVERLAP))? as u32;
        let kinds = fields.get("kinds").map_or(Ok(default.kinds), |field| kinds(&field))?;
        let parameters = self.parameters(&mut fields)?;
        if let Some(kind) = parameters.keys().find(|kind| !kinds.contains(kind)) {
            let problem =
                fields.problem(kind.name(), format!("faults.{kind} has no effect: {kind} is not in faults.kinds"));
            return Err(problem.suggest(format!("add {kind} to faults.kinds, or remove this key")));
        }
        let plan = Plan {
            effects: with_default_effects(&kinds, parameters),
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
            crash: self.selectors(fields.get_aliased(KILL)?, default.crash, Kind::Crash)?,
            pause: self.selectors(fields.get("pause"), default.pause, Kind::Pause)?,
            selectors: self.selectors(fields.get_aliased(FAULT_HOSTS)?, default.selectors, Kind::Slow)?,
        };
        fields.finish("faults")?;
        if self.origin == Origin::Stored {
            return Ok(if plan.kinds.is_empty() { Faults::None } else { Faults::Planned(plan) });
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
            self.check_majority(&plan, &fields)?;
        }
        for (kind, _) in Kind::ALL {
            let (key, empty) = match (kind, kind.on()) {
                (_, On::Links) => ("grudges", plan.grudges.is_empty()),
                (Kind::Crash, _) => ("kill", plan.crash.is_empty()),
                (Kind::Pause, _) => ("pause", plan.pause.is_empty()),
                _ => ("hosts", plan.selectors.is_empty()),
            };
            if empty && plan.kinds.contains(kind) && keep_majority && !fields.has(key) {
                let message = format!("no {kind:#} fault leaves a majority of {} nodes available", self.nodes());
                return Err(fields.problem("keep_majority", message).suggest("use more nodes or other fault kinds"));
            }
            if empty && plan.kinds.contains(kind) {
                let message = format!("faults.kinds includes {kind:#}, but faults.{key} is empty");
                return Err(fields
                    .problem(key, message)
                    .suggest(format!("add an entry, or omit `{key}` to use the default")));
            }
        }
        Ok(if plan.kinds.is_empty() { Faults::None } else { Faults::Planned(plan) })
    }

    /// Whether every fault that the plan names leaves a majority.
    fn check_majority(&self, plan: &Plan, fields: &Fields<'_>) -> Result<(), Problem> {
        if plan.overlap > 1 {
            let problem =
                fields.problem("overlap", "overlapping faults cannot guarantee that a majority stays available");
            return Err(problem.suggest("remove `overlap` or `keep_majority`"));
        }
        let nodes = self.nodes();
        let grudge = plan.grudges.iter().find(|grudge| !grudge.leaves_majority(nodes));
        let first_violation = |selectors: &[Selector]| {
            selectors.iter().find(|one| !one.leaves_majority(nodes)).map(|one| format!("{one:#}"))
        };
        let found = [
            ("grudges", grudge.map(|one| format!("{one:#}"))),
            ("kill", first_violation(&plan.crash)),
            ("pause", first_violation(&plan.pause)),
            ("hosts", first_violation(&plan.selectors)),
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
        items.iter().map(|item| self.selector(item, kind)).collect()
    }

    /// Reads a plan's effects for each kind.
    fn parameters(&self, fields: &mut Fields<'_>) -> Result<BTreeMap<Kind, Vec<Effect>>, Problem> {
        let mut parameters = BTreeMap::new();
        for (kind, _) in Kind::ALL.iter().filter(|(kind, _)| has_parameters(*kind)) {
            let Some(field) = fields.get(kind.name()) else { continue };
            let effects = match &field.node.value {
                document::Value::List(_) => {
                    let items = field.list("a list of fault parameters", MAX_NAMES)?;
                    items.iter().map(|item| effects::read_planned(*kind, item)).collect::<Result<Vec<_>, _>>()?
                }
                _ => vec![effects::read_planned(*kind, &field)?],
            };
            if effects.is_empty() {
                let problem = field.problem(format!("{} is empty", field.path));
                return Err(problem.suggest("omit the key to use the default parameters"));
            }
            effects::check_one_model(effects.iter().filter_map(|effect| match effect {
                Effect::Hosts(fault) => Some((*fault, &field)),
                Effect::Links(_) => None,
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
        ("crash", list(plan.crash.iter().map(write_selector))),
        ("pause", list(plan.pause.iter().map(write_selector))),
        ("who", list(plan.selectors.iter().map(write_selector))),
    ];
    entries.extend(
        plan.effects
            .iter()
            .map(|(kind, effects)| (kind.name(), list(effects.iter().map(|effect| map_of(effects::write(effect)))))),
    );
    map_of(entries)
}
