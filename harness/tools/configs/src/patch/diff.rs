//! Writes a patch as a unified diff.
//!
//! A setting can be inside several layers of quoting. So `rewrite` only proposes texts, and the readers decide: a text
//! is taken if it gives the edited settings their new values and changes no other.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use duress_secrets::shows_credential;

use super::{Edit, Patch, rewrite};
use crate::input::{read_edited, shortened, variables_at};
use crate::launch::Additions;
use crate::source::{Overlay, absolute, read_regular};
use crate::{Analysis, Input, Location};

const CONTEXT_LINES: usize = 3;
/// The limit on the variables that are tried for one setting.
const MAX_VARIABLES: usize = 32;

fn read_all(inputs: &[Input], overlay: &Overlay) -> Option<Vec<Analysis>> {
    let edited = |input: &Input| match overlay.get(&absolute(&input.path)) {
        Some(text) => Input { contents: text.clone().into_bytes(), ..input.clone() },
        None => input.clone(),
    };
    read_edited(&Vec::from_iter(inputs.iter().map(edited)), overlay).ok()
}

/// Whether the edit is meant for this server.
fn concerns(edit: &Edit, server: &Analysis) -> bool {
    match server.settings.get(&edit.key) {
        Some(setting) => *setting.location.file == *edit.file && Some(setting.location.line) == edit.line,
        None => edit.line.is_none() && server.launch.additions == edit.additions && server.files.contains(&edit.file),
    }
}

/// The edits have no safe textual form.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiffError {
    #[error("the input has changed")]
    Changed,
    #[error("a listing is not a file that the server reads; apply the printed steps")]
    Listing,
    #[error("cannot write `{text}` into {}; make that edit yourself", file.display())]
    Edit { text: String, file: std::path::PathBuf },
    #[error("the server would refuse the edited text; make the edits yourself")]
    Refused,
}

impl Patch {
    /// The edits as a diff for `patch -p1` and `git apply`.
    pub fn diff(&self, inputs: &[Input]) -> Result<String, DiffError> {
        let mut overlay = Overlay::new();
        let mut variable_files = Vec::new();
        let first = read_all(inputs, &overlay).ok_or(DiffError::Changed)?;
        if first.iter().any(|server| server.launch.is_running) {
            return Err(DiffError::Listing);
        }
        // An addition moves the lines below it.
        let mut edits: Vec<&Edit> = self.edits.iter().collect();
        edits.sort_by_key(|edit| (edit.line.is_none(), Reverse(rewrite::line_of(edit))));
        let mut before = first.clone();
        for step in edits.chunk_by(|a, b| {
            a.line.or(b.line).is_none() && (&a.file, &a.additions, &a.section) == (&b.file, &b.additions, &b.section)
        }) {
            let edit = step[0];
            let failed = || DiffError::Edit { text: edit.text.clone(), file: edit.file.to_path_buf() };
            let is_right = |((first, old), new): ((&Analysis, &Analysis), &Analysis)| {
                let is_set = |key: &str| {
                    step.iter().any(|edit| edit.key == key && new.value(key) == Some(edit.remedy.canonical()))
                };
                old.settings
                    .keys()
                    .chain(new.settings.keys())
                    .all(|key| old.value(key) == new.value(key) || is_set(key))
                    && step.iter().all(|edit| !concerns(edit, first) || is_set(&edit.key))
                    && crate::unread(old).is_some() == crate::unread(new).is_some()
            };
            let mut after = None;
            for Proposal { path, text, has_variables } in proposals(inputs, &overlay, step) {
                let mut edited = overlay.clone();
                edited.insert(path.clone(), text);
                let Some(all) = read_all(inputs, &edited) else { continue };
                if all.len() == first.len() && first.iter().zip(&before).zip(&all).all(is_right) {
                    variable_files.extend(has_variables.then_some(path));
                    (overlay, after) = (edited, Some(all));
                    break;
                }
            }
            before = after.filter(|_| !matches!(edit.additions, Additions::Variable(_))).ok_or_else(failed)?;
        }
        if before.iter().zip(&first).any(|(new, old)| new.rejected() && !old.rejected()) {
            return Err(DiffError::Refused);
        }
        let mut diff = String::new();
        for (path, new) in &overlay {
            let old = original(inputs, path).ok_or(DiffError::Changed)?;
            let mut context = CONTEXT_LINES;
            while context > 0 && variable_files.contains(path) && shows_credential(&unified(path, &old, new, context)) {
                context -= 1;
            }
            diff += &unified(path, &old, new, context);
        }
        Ok(diff)
    }
}

fn original(inputs: &[Input], path: &Path) -> Option<String> {
    let given = inputs.iter().find(|input| absolute(&input.path) == path).map(|input| input.contents.clone());
    String::from_utf8(given.or_else(|| read_regular(path).ok())?).ok()
}

/// A new text for a file.
struct Proposal {
    path: PathBuf,
    text: String,
    /// Whether the file is one of variables, such as `.env`.
    has_variables: bool,
}

/// The texts that may carry out a step. A value that comes from a variable is changed where that is defined.
fn proposals(inputs: &[Input], overlay: &Overlay, step: &[&Edit]) -> Vec<Proposal> {
    let current = |path: &Path| overlay.get(path).cloned().or_else(|| original(inputs, path));
    let edit = step[0];
    let mut all = Vec::new();
    let place = Location { file: edit.file.as_path().into(), line: edit.line.unwrap_or(0) };
    let mut variables = variables_at(inputs, &place);
    variables.sort_by_key(|variable| variable.name != edit.setting);
    for (file, line) in variables.iter().filter_map(|variable| variable.definition.as_ref()).take(MAX_VARIABLES) {
        let path = absolute(Path::new(&**file));
        let Some(old) = current(&path) else { continue };
        for text in rewrite::variable_proposals(&old, *line, edit) {
            all.push(Proposal { path: path.clone(), text, has_variables: true });
        }
    }
    let path = absolute(&edit.file);
    if let Some(old) = current(&path) {
        for text in rewrite::proposals(&old, step) {
            all.push(Proposal { path: path.clone(), text, has_variables: false });
        }
    }
    all
}

fn unified(path: &Path, old: &str, new: &str, context: usize) -> String {
    let [old, new] = [old, new].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    let name = shortened(path).display().to_string();
    let [a, b] = ["a", "b"].map(|side| format!("{side}/{}\t", name.trim_start_matches('/')));
    let diff = similar::TextDiff::configure().newline_terminated(true).diff_slices(&old, &new);
    diff.unified_diff().context_radius(context).header(&a, &b).to_string()
}
