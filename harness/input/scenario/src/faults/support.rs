//! Checks administrative faults against the actions, variants and membership that the target declares.

use duress_fault::{AdminFault, DataFault, Fault, Host, Kind, Selector, TimedFault};

use crate::Target;
use crate::error::{Problem, did_you_mean, excerpt};
use crate::fields::Field;

/// An error for a kind that the target does not support. `option` is the target option that would declare it.
fn unsupported(target: &Target, field: &Field<'_>, feature: &str, option: &str) -> Problem {
    let kind = target.kind();
    if target.plugin.options().iter().any(|known| known.name == option) {
        let problem = field.problem(format!("this {kind} target declares no {feature}"));
        problem.suggest(format!("add target.{option}; see `duress explain actions`"))
    } else {
        field.problem(format!("the {kind} target does not support {feature}"))
    }
}

fn check_kind(target: &Target, kind: Kind, field: &Field<'_>) -> Result<(), Problem> {
    let declared = target.administration();
    match kind {
        Kind::Action if declared.actions.is_empty() => Err(unsupported(target, field, "actions", "actions")),
        Kind::Upgrade if declared.variants.is_empty() && target.options().has("previous") => {
            let problem = field.problem("an upgrade needs the previous release");
            Err(problem.suggest("add `--previous FILE` or `--previous SERVICE=IMAGE`"))
        }
        Kind::Upgrade if declared.variants.is_empty() => Err(unsupported(target, field, "upgrades", "variants")),
        _ if kind.changes_membership() && !declared.membership => {
            Err(unsupported(target, field, "membership changes", "membership"))
        }
        _ => Ok(()),
    }
}

/// Checks that a plan can draw faults of this kind.
pub(super) fn check_planned(target: &Target, kind: Kind, field: &Field<'_>) -> Result<(), Problem> {
    check_kind(target, kind, field)?;
    match kind {
        _ if !target.effects(kind).is_empty() => Ok(()),
        Kind::AddNode => Err(field.problem("add-node has no node to add").suggest("list spare nodes in target.absent")),
        _ => Err(field.problem(format!("{kind} needs at least 2 members")).suggest("raise target.nodes")),
    }
}

/// Checks that the target declares everything that an effect names.
pub(super) fn check_effect(target: &Target, effect: &AdminFault, field: &Field<'_>) -> Result<(), Problem> {
    let declared = target.administration();
    let (noun, key, name, known): (_, _, _, Vec<&str>) = match effect {
        AdminFault::Run(_) if declared.commands => return Ok(()),
        AdminFault::Run(_) => {
            return Err(field.problem(format!("the {} target does not support inline commands", target.kind())));
        }
        AdminFault::Action(name) => {
            ("action", "name", name, declared.actions.iter().map(|action| action.name.as_str()).collect())
        }
        AdminFault::Upgrade(name) => {
            ("variant", "to", name, declared.variants.iter().map(|name| name.as_str()).collect())
        }
        other => return check_kind(target, other.kind(), field),
    };
    check_kind(target, effect.kind(), field)?;
    if known.contains(&name.as_str()) {
        return Ok(());
    }
    let location = field.fields("a map").map_or(&field.node.location, |fields| fields.location(key));
    let problem = Problem::new(location, format!("unknown {noun} `{}`", excerpt(name)));
    Err(problem.suggest(did_you_mean(name, &known, &format!("{noun}s"))))
}

/// Checks that a selector makes sense for a membership change.
pub(super) fn check_selector(
    target: &Target,
    kind: Kind,
    selector: &Selector,
    field: &Field<'_>,
) -> Result<(), Problem> {
    if let Selector::Names(names) = selector
        && kind.changes_membership()
        && let Some(node) = names.iter().find(|node| !target.can_leave(node))
    {
        return Err(field.problem(format!("{node} belongs to a group, whose membership is fixed")));
    }
    let selects_all = match selector {
        Selector::Names(names) => target.facts().names().iter().all(|node| names.contains(node)),
        other => *other == Selector::All || target.nodes() == 1,
    };
    match kind {
        Kind::AddNode if !matches!(selector, Selector::Names(_) | Selector::One | Selector::All) => {
            let problem = field.problem(format!("`{selector}` selects members, but add-node needs an absent node"));
            Err(problem.suggest("use a node's name, `one` or `all`"))
        }
        Kind::RemoveNode | Kind::ReplaceNode if selects_all => {
            let problem = field.problem(format!("{kind} of `{selector}` would leave no member"));
            Err(problem.suggest("select fewer nodes at a time"))
        }
        _ => Ok(()),
    }
}

/// Rejects scripted faults that can never be injected, whatever their order.
pub(super) fn check_script(target: &Target, faults: &[(&TimedFault, &Field<'_>)]) -> Result<(), Problem> {
    let absent = &target.administration().absent;
    let selectors = |kind: Kind| -> Vec<&Selector> {
        let lasting = faults.iter().filter(|(timed, _)| timed.fault.kind() == kind && timed.is_permanent());
        lasting.filter_map(|(timed, _)| timed.fault.selector()).collect()
    };
    let additions = selectors(Kind::AddNode);
    let removals = selectors(Kind::RemoveNode);
    let may_select = |selectors: &[&Selector], node: &Host| {
        selectors.iter().any(|selector| !matches!(selector, Selector::Names(names) if !names.contains(node)))
    };
    for (timed, field) in faults {
        let names = if let Some(Selector::Names(names)) = timed.fault.selector() { &names[..] } else { &[] };
        if timed.fault.kind() == Kind::AddNode {
            let message = match names.iter().find(|node| !absent.contains(node) && !may_select(&removals, node)) {
                Some(node) => format!("{node} is already a member"),
                None if absent.is_empty() && removals.is_empty() => "add-node has no node to add".into(),
                None => continue,
            };
            return Err(field.problem(message).suggest("list the node in target.absent, or remove it first"));
        }
        if !names.is_empty() && names.iter().all(|node| absent.contains(node) && !may_select(&additions, node)) {
            let problem = field.problem(format!("{} is absent and is never added", names[0]));
            return Err(problem.suggest(format!("schedule `add-node: {}` first", names[0])));
        }
        if let Fault::Admin { effect: AdminFault::Data(DataFault::Restore { age }), .. } = &timed.fault
            && timed.when.is_none()
            && *age > timed.at
        {
            let problem = field.problem(format!("at {:?}, no copy can be {age:?} old", timed.at));
            return Err(problem.suggest("lower `age`, or start the restore later"));
        }
    }
    Ok(())
}
