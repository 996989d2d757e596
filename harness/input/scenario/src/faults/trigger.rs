//! Reads and writes the `when` of a scripted fault.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::migration::names;
use duress_fault::{DiskCall, FaultTransition, Host, ProgramEvent, Trigger, TriggerRole, Window};
use serde_yaml::Value;

use super::single::{FaultContext, MAX_FAULTS, port};
use crate::document;
use crate::error::{Problem, did_you_mean, excerpt};
use crate::fields::{Field, Fields};
use crate::yaml::{list, map_of, time};

const CONDITIONS: [&str; 11] =
    ["becomes", "logs", "changes", "starts", "ends", "operations", "writes", "syncs", "renames", "receives", "enters"];
/// The maximum duration or delay.
pub(super) const MAX_DURATION: Duration = Duration::from_secs(24 * 3600);

/// A trigger, and the names of the faults that it waits for. It does not have their numbers yet.
type Unresolved<'a> = (Trigger, Vec<Field<'a>>);

pub(super) fn read<'a>(field: &Field<'a>, context: &FaultContext<'_>) -> Result<Unresolved<'a>, Problem> {
    let mut fields = field.fields("a map such as {node: n2, becomes: leader} or {ends: cut}")?;
    let conditions: Vec<_> = CONDITIONS.into_iter().filter_map(|key| Some((key, fields.get(key)?))).collect();
    let [node, nth, completed, caller, site, since, timeout] =
        ["node", "nth", "completed", "caller", "site", "since", "timeout"].map(|key| fields.get(key));
    fields.finish("a trigger")?;
    let [(key, condition)] = &conditions[..] else {
        let problem = field.problem(format!("{} must have exactly one condition", field.path));
        return Err(problem.suggest(format!("use one of {}", CONDITIONS.join(", "))));
    };
    let call = DiskCall::ALL.into_iter().find(|call| call.verb() == *key);
    let is_of_node = !matches!(*key, "starts" | "ends" | "operations");
    for (name, given, applies, needs) in [
        ("node", &node, is_of_node, "`becomes` or `logs`, or another event of a node"),
        ("nth", &nth, is_of_node, "`becomes` or `logs`, or another event of a node"),
        ("completed", &completed, call.is_some(), "`writes`, `syncs` or `renames`"),
        ("caller", &caller, call.is_some(), "`writes`, `syncs` or `renames`"),
        ("site", &site, call.is_some(), "`writes`, `syncs` or `renames`"),
    ] {
        if let Some(given) = given.as_ref().filter(|_| !applies) {
            return Err(given.problem(format!("`{name}` requires {needs}")).suggest("remove the key"));
        }
    }
    let node = node.map(|node| read_node(&node, context)).transpose()?.flatten();
    let nth = nth.map_or(Ok(1), |nth| nth.integer(1..=MAX_FAULTS as u64))? as u32;
    let caller = caller.as_ref().map(|field| field.short_text("the name of a function")).transpose()?;
    let of_program =
        |event| (Trigger::Program { node: node.clone(), event, caller: caller.map(Into::into), nth }, Vec::new());
    let (event, names) = match (*key, call) {
        (_, Some(call)) => {
            let completed = completed.map_or(Ok(false), |field| field.flag())?;
            let site = site.map(|site| site.integer(0..=u8::MAX.into())).transpose()?.map(|site| site as u8);
            of_program(ProgramEvent::Disk { call, files: file_glob(condition)?.into(), completed, site })
        }
        ("receives", _) => of_program(message(condition)?),
        ("enters", _) => of_program(ProgramEvent::Function(condition.short_text("the name of a function")?.into())),
        ("logs", _) => (Trigger::Logs { node, pattern: crate::log_patterns::compile(condition)?, nth }, Vec::new()),
        ("changes", _) => (
            Trigger::Changes { node, value: condition.short_text("the name of an observed value")?.into(), nth },
            Vec::new(),
        ),
        ("becomes", _) => (Trigger::Becomes { node, role: role(condition, context)?, nth }, Vec::new()),
        ("operations", _) => (Trigger::Operations(condition.integer(1..=50_000_000)?), Vec::new()),
        _ => other_faults(key, condition)?,
    };
    if since.is_none() && timeout.is_none() {
        return Ok((event, names));
    }
    let timeout = timeout.map(|timeout| timeout.duration(Duration::ZERO..=MAX_DURATION)).transpose()?;
    let (since, delay, names) = match since {
        None => (None, Duration::ZERO, names),
        Some(since) if !names.is_empty() => {
            return Err(since.problem(format!("`since` does not apply to `{key}`")).suggest("use the fault's `after`"));
        }
        Some(since) => opening(&since, context)?,
    };
    Ok((Trigger::Within(Box::new(Window { since, delay, event, timeout })), names))
}

/// Reads `since`: a time of the main phase, or a map such as `{ends: cut, after: 1s}`.
fn opening<'a>(
    field: &Field<'a>,
    context: &FaultContext<'_>,
) -> Result<(Option<Trigger>, Duration, Vec<Field<'a>>), Problem> {
    if !matches!(field.node.value, document::Value::Map(_)) {
        return Ok((None, field.duration(Duration::ZERO..=context.time)?, Vec::new()));
    }
    let mut fields = field.fields("a map")?;
    let [starts, ends, after] = ["starts", "ends", "after"].map(|key| fields.get(key));
    fields.finish("`since`")?;
    let (trigger, names) = match (starts, ends) {
        (Some(names), None) => other_faults("starts", &names)?,
        (None, Some(names)) => other_faults("ends", &names)?,
        _ => return Err(field.problem(format!("{} must have either `starts` or `ends`", field.path))),
    };
    let delay = after.map_or(Ok(Duration::ZERO), |after| after.duration(Duration::ZERO..=MAX_DURATION))?;
    Ok((Some(trigger), delay, names))
}

fn other_faults<'a>(key: &str, field: &Field<'a>) -> Result<Unresolved<'a>, Problem> {
    let names = match &field.node.value {
        document::Value::List(_) => field.list("a list of fault names", MAX_FAULTS)?,
        _ => vec![field.clone()],
    };
    if names.is_empty() {
        return Err(field.problem(format!("{} is empty", field.path)).suggest("name at least one fault"));
    }
    let transition = if key == "starts" { FaultTransition::Starts } else { FaultTransition::Ends };
    Ok((Trigger::Faults { numbers: BTreeSet::new(), transition }, names))
}

fn file_glob<'a>(field: &Field<'a>) -> Result<&'a str, Problem> {
    let text = field.short_text("a file's name or a glob, such as '*.wal'")?;
    if text.contains('/') {
        let problem = field.problem(format!("{} matches only the last component of a path", field.path));
        return Err(problem.suggest("remove the directories"));
    }
    let invalid = |error: glob::PatternError| format!("{} is not a valid glob: {}", field.path, error.msg);
    glob::Pattern::new(text).map(|_| text).map_err(|error| field.problem(invalid(error)))
}

fn message(field: &Field<'_>) -> Result<ProgramEvent, Problem> {
    let mut fields: Fields<'_> = field.fields("a map such as {port: 2380, min_bytes: 100}")?;
    let port = port(&mut fields)?;
    let [min, max] = ["min_bytes", "max_bytes"].map(|key| fields.get(key));
    fields.finish("`receives`")?;
    let min = min.map_or(Ok(1), |min| min.integer(1..=u32::MAX.into()))?;
    let max = max.map_or(Ok(u32::MAX.into()), |max| max.integer(min..=u32::MAX.into()))?;
    Ok(ProgramEvent::Message { port, bytes: (min as u32, max as u32) })
}

fn read_node(field: &Field<'_>, context: &FaultContext<'_>) -> Result<Option<Host>, Problem> {
    if field.text("the name of a node, such as n1, or any")? == "any" {
        return Ok(None);
    }
    let host = context.host(field)?;
    if !context.is_node(&host) {
        let problem = field.problem(format!("{host} is a client host, and only nodes have roles and logs"));
        return Err(problem.suggest("use a node name or `any`"));
    }
    Ok(Some(host))
}

fn role(field: &Field<'_>, context: &FaultContext<'_>) -> Result<TriggerRole, Problem> {
    let text = field.text("a role such as leader or down")?;
    let leads = context.target.has_leader();
    let known: Vec<&str> =
        TriggerRole::ALL.iter().filter(|(role, _)| role.fits(leads)).map(|(role, _)| role.name()).collect();
    match TriggerRole::named(names::current(text)) {
        Some(role) if role.fits(leads) => Ok(role),
        Some(_) => {
            let kind = context.target.kind();
            let problem = field.problem(format!("the {kind} target has no role `{}`", excerpt(text)));
            Err(problem.suggest(format!("choose from {}", known.join(", "))))
        }
        None => {
            let problem = field.problem(format!("unknown role `{}`", excerpt(text)));
            Err(problem.suggest(did_you_mean(text, &known, "roles")))
        }
    }
}

/// The name under which a resolved scenario refers to a fault.
pub(super) fn name(number: u64) -> String {
    format!("f{number}")
}

pub(super) fn write(trigger: &Trigger) -> Value {
    map_of(entries(trigger))
}

fn entries(trigger: &Trigger) -> Vec<(&'static str, Value)> {
    let of_node = |node: &Option<Host>, condition, nth: &u32| {
        vec![("node", node.as_deref().unwrap_or("any").into()), condition, ("nth", (*nth).into())]
    };
    match trigger {
        Trigger::Becomes { node, role, nth } => of_node(node, ("becomes", role.name().into()), nth),
        Trigger::Logs { node, pattern, nth } => of_node(node, ("logs", pattern.as_str().into()), nth),
        Trigger::Changes { node, value, nth } => of_node(node, ("changes", value.as_str().into()), nth),
        Trigger::Program { node, event: ProgramEvent::Disk { call, files, completed, site }, caller, nth } => {
            let mut entries = of_node(node, (call.verb(), files.as_str().into()), nth);
            entries.extend(completed.then(|| ("completed", true.into())));
            entries.extend(caller.as_ref().map(|function| ("caller", function.as_str().into())));
            entries.extend(site.map(|site| ("site", site.into())));
            entries
        }
        Trigger::Program { node, event: ProgramEvent::Message { port, bytes: (min, max) }, nth, .. } => {
            let limits = [("port", port.map(u32::from)), ("min_bytes", Some(*min))];
            let limits = limits.into_iter().chain([("max_bytes", Some(*max).filter(|max| *max < u32::MAX))]);
            of_node(node, ("receives", map_of(limits.filter_map(|(key, limit)| Some((key, limit?.into()))))), nth)
        }
        Trigger::Program { node, event: ProgramEvent::Function(name), nth, .. } => {
            of_node(node, ("enters", name.as_str().into()), nth)
        }
        Trigger::Faults { numbers, transition } => {
            let key = if *transition == FaultTransition::Starts { "starts" } else { "ends" };
            vec![(key, list(numbers.iter().map(|number| name(*number).into())))]
        }
        Trigger::Operations(count) => vec![("operations", (*count).into())],
        Trigger::Within(window) => {
            let Window { since, delay, event, timeout } = &**window;
            let since = match since {
                Some(since) => Some(map_of(entries(since).into_iter().chain([("after", time(*delay))]))),
                None => event.awaited().is_none().then(|| time(*delay)),
            };
            let window = [("since", since), ("timeout", timeout.map(time))];
            entries(event)
                .into_iter()
                .chain(window.into_iter().filter_map(|(key, value)| Some((key, value?))))
                .collect()
        }
    }
}
