//! Reads and writes the parameters of administrative faults.

use std::path::{Component, Path};
use std::time::Duration;

use duress_fault::{AdminFault, Damage, DataFault, Kind};
use serde_yaml::Value;
use smol_str::SmolStr;

use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::yaml::{list, time};

/// The maximum number of arguments of an inline command.
const MAX_ARGUMENTS: usize = 1_000;
/// The maximum length of a glob, in bytes.
const MAX_GLOB_LEN: usize = 256;

/// Reads an action's `name`, or its inline `command`.
pub(super) fn action(fields: &mut Fields<'_>, owner: &Field<'_>) -> Result<AdminFault, Problem> {
    match (fields.get("name"), fields.get("command")) {
        (Some(name), None) => named(Kind::Action, &name),
        (None, Some(command)) => {
            let words = command.list("a list of strings, such as [program, --option]", MAX_ARGUMENTS)?;
            let words: Vec<SmolStr> =
                words.iter().map(|word| word.text("a string").map(Into::into)).collect::<Result<_, _>>()?;
            if words.first().is_none_or(SmolStr::is_empty) {
                return Err(command.problem(format!("{} names no program", command.path)));
            }
            Ok(AdminFault::Run(words))
        }
        _ => Err(owner
            .problem(format!("{} needs exactly one of `name` and `command`", owner.path))
            .suggest("name an entry of target.actions, or write `command: [program, argument]`")),
    }
}

/// Reads the name of an action, or of the variant of an upgrade.
pub(super) fn named(kind: Kind, field: &Field<'_>) -> Result<AdminFault, Problem> {
    Ok(match kind {
        Kind::Upgrade => AdminFault::Upgrade(field.text("the name of a variant")?.into()),
        _ => AdminFault::Action(field.text("the name of an action")?.into()),
    })
}

pub(super) fn restore(age: &Field<'_>) -> Result<AdminFault, Problem> {
    let age = age.duration(Duration::from_millis(1)..=Duration::from_secs(24 * 3600))?;
    Ok(AdminFault::Data(DataFault::Restore { age }))
}

pub(super) fn damage(files: Option<Field<'_>>, how: Option<Field<'_>>) -> Result<AdminFault, Problem> {
    let how = how.map_or(Ok(Damage::BitFlip), |field| field.choice(&Damage::ALL.map(|how| (how.name(), how))))?;
    let files = files.map_or(Ok("*"), |field| glob(&field))?.into();
    Ok(AdminFault::Data(DataFault::Damage { files, how }))
}

pub(super) fn glob<'a>(field: &Field<'a>) -> Result<&'a str, Problem> {
    let expected = "a glob relative to the data directory, such as \"*.wal\"";
    let text = field.text(expected)?;
    let is_inside = Path::new(text).components().all(|part| matches!(part, Component::Normal(_)));
    let is_valid = is_inside && (1..=MAX_GLOB_LEN).contains(&text.len()) && !text.contains(char::is_control);
    if is_valid { Ok(text) } else { Err(field.mismatch(expected)) }
}

/// Reads the keys that turn a bit flip into permanent damage. `None` for a temporary flip.
pub(super) fn lasting_bit_flip(fields: &mut Fields<'_>) -> Result<Option<AdminFault>, Problem> {
    let files = fields.get("files");
    let stays = fields.get("stays");
    match (stays.map_or(Ok(false), |field| field.flag())?, files) {
        (true, files) => damage(files, None).map(Some),
        (false, None) => Ok(None),
        (false, Some(files)) => {
            Err(files.problem("`files` requires `stays: true`").suggest("add it, or use the damage fault"))
        }
    }
}

/// Writes the parameters of an effect.
pub(super) fn write(effect: &AdminFault) -> Vec<(&'static str, Value)> {
    match effect {
        AdminFault::Action(name) => vec![("name", name.as_str().into())],
        AdminFault::Run(command) => vec![("command", list(command.iter().map(|word| word.as_str().into())))],
        AdminFault::Upgrade(variant) => vec![("to", variant.as_str().into())],
        AdminFault::Data(DataFault::Restore { age }) => vec![("age", time(*age))],
        AdminFault::Data(DataFault::Damage { files, how }) => {
            vec![("files", files.as_str().into()), ("how", how.name().into())]
        }
        AdminFault::AddNode | AdminFault::RemoveNode | AdminFault::ReplaceNode | AdminFault::Data(DataFault::Wipe) => {
            Vec::new()
        }
    }
}
