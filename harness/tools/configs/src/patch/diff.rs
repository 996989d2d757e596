//! Writes a patch as a unified diff.
//!
//! A setting can be inside several layers of quoting. So `rewrite` only proposes texts, and the readers decide: a text
//! is taken if it gives the edited settings their new values and changes no other.

use std::cmp::Reverse;
use std::path::PathBuf;

use super::{Edit, Patch, rewrite};
use crate::input::{read_edited, shortened};
use crate::launch::Additions;
use crate::source::{Overlay, absolute, read_regular};
use crate::{Analysis, Input};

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

impl Patch {
    /// The edits as a diff for `patch -p1` and `git apply`. The error names an edit that has no safe textual form.
    pub fn diff(&self, inputs: &[Input]) -> Result<String, String> {
        let (mut originals, mut overlay) = (Overlay::new(), Overlay::new());
        let first = read_all(inputs, &overlay).ok_or("the input has changed")?;
        if first.iter().any(|server| server.launch.is_running) {
            return Err("a listing is not a file that the server reads; apply the printed steps".into());
        }
        // An addition moves the lines below it.
        let mut edits: Vec<&Edit> = self.edits.iter().collect();
        edits.sort_by_key(|edit| (edit.line.is_none(), Reverse(rewrite::line_of(edit))));
        let mut before = first.clone();
        for step in edits.chunk_by(|a, b| {
            a.line.or(b.line).is_none() && (&a.file, &a.additions, &a.section) == (&b.file, &b.additions, &b.section)
        }) {
            let (edit, path) = (step[0], absolute(&step[0].file));
            let failed =
                || format!("cannot write `{}` into {}; make that edit yourself", edit.text, edit.file.display());
            let given = inputs.iter().find(|input| absolute(&input.path) == path).map(|input| input.contents.clone());
            let original = given.or_else(|| read_regular(&path).ok()).and_then(|bytes| String::from_utf8(bytes).ok());
            let original = originals.entry(path.clone()).or_insert(original.ok_or_else(failed)?);
            let is_right = |((first, old), new): ((&Analysis, &Analysis), &Analysis)| {
                let is_edited = |key: &str| {
                    step.iter().any(|edit| edit.key == key && new.value(key) == Some(edit.remedy.canonical()))
                };
                old.settings
                    .keys()
                    .chain(new.settings.keys())
                    .all(|key| old.value(key) == new.value(key) || is_edited(key))
                    && step.iter().all(|edit| !concerns(edit, first) || is_edited(&edit.key))
                    && crate::unread(old).is_some() == crate::unread(new).is_some()
            };
            let mut proposals = rewrite::proposals(overlay.get(&path).unwrap_or(original), step).into_iter();
            let after = proposals.find_map(|text| {
                overlay.insert(path.clone(), text);
                read_all(inputs, &overlay)
                    .filter(|all| all.len() == first.len() && first.iter().zip(&before).zip(all).all(is_right))
            });
            before = after.filter(|_| !matches!(edit.additions, Additions::Variable(_))).ok_or_else(failed)?;
        }
        if before.iter().zip(&first).any(|(new, old)| new.rejected() && !old.rejected()) {
            return Err("the server would refuse the edited text; make the edits yourself".into());
        }
        let diff = |(path, new): (&PathBuf, &String)| {
            let [old, new] = [&originals[path], new].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
            let name = shortened(path).display().to_string();
            let [a, b] = ["a", "b"].map(|side| format!("{side}/{}\t", name.trim_start_matches('/')));
            similar::TextDiff::configure()
                .newline_terminated(true)
                .diff_slices(&old, &new)
                .unified_diff()
                .header(&a, &b)
                .to_string()
        };
        Ok(overlay.iter().map(diff).collect())
    }
}
