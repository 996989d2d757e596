//! Renders a [`Patch`] as text and as JSON.

use duress_configs::patch::{Edit, Patch};

use crate::config_file::{printable, sentence};
use crate::output::config_file::{EditRow, PatchRow, UnfixedRow};

fn edit_text(edit: &Edit) -> String {
    let file = edit.file.display();
    let text = &edit.text;
    match edit.line {
        Some(line) => format!("  {file}:{line}: change to  {text}"),
        None if let Some(place) = edit.command_line() => format!("  {file}: to {place}, add  {text}"),
        None if edit.section.is_empty() => format!("  {file}: add  {text}"),
        None => format!("  {file}: under {}, add  {text}", edit.section),
    }
}

/// The edits and the steps for a running system. The lines contain commands, so they must not be wrapped.
pub fn lines(patch: &Patch) -> Vec<String> {
    if patch.edits.is_empty() {
        return Vec::new();
    }
    let fixed: Vec<_> = patch.fixed.iter().map(|guarantee| guarantee.id()).collect();
    let mut lines =
        vec![String::new(), format!("Patch for {} (no rule finds a violation after it):", fixed.join(" and "))];
    lines.extend(patch.edits.iter().map(edit_text));
    lines.push("To apply the patch to a running system:".into());
    lines.extend(patch.live_steps.iter().map(|step| format!("  {step}")));
    lines.iter().map(|line| printable(line)).collect()
}

/// A paragraph for each guarantee that the patch does not provide.
pub fn unfixed_text(patch: &Patch) -> String {
    patch.unfixed.iter().map(|(_, reason)| format!("\n{}\n", printable(&sentence(reason)))).collect()
}

/// The `patch` field of `--json`.
pub fn json(patch: &Patch) -> PatchRow {
    let edit = |edit: &Edit| EditRow {
        setting: edit.setting.clone(),
        file: edit.file.display().to_string(),
        line: edit.line,
        section: Some(edit.section.clone()).filter(|section| !section.is_empty()),
        text: edit.text.clone(),
    };
    let unfixed =
        patch.unfixed.iter().map(|(one, reason)| UnfixedRow { name: one.id().into(), reason: reason.clone() });
    PatchRow {
        edits: patch.edits.iter().map(edit).collect(),
        fixed: patch.fixed.iter().map(|guarantee| guarantee.id().into()).collect(),
        unfixed: unfixed.collect(),
        live_steps: patch.live_steps.clone(),
        test: None,
    }
}
