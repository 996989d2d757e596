//! `cargo xtask new`: copies a crate from `xtask/templates` and registers it in the binary.

mod kind;
mod name;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) use kind::Kind;
use kind::Template;
use name::Name;

const MANIFEST: &str = "harness/cli/Cargo.toml";
const MAIN: &str = "harness/cli/src/main.rs";

/// Creates a plugin and returns a summary for the user. All validation precedes the first write.
pub(crate) fn create(root: &Path, kind: Kind, name: &str) -> Result<String, String> {
    let parsed = Name::parse(name)?;
    let Template { name: kind, parent, list, usage } = kind.template();
    let folder = format!("{parent}/{name}");
    if root.join(&folder).exists() {
        return Err(format!("{folder} already exists"));
    }
    if read(&root.join("Cargo.lock"))?.contains(&format!("name = \"duress-{name}\""))
        || read(&root.join(MANIFEST))?.contains(&format!("\nduress-{name} ="))
    {
        return Err(format!("the package duress-{name} already exists"));
    }

    let (template, placeholder) = (root.join("xtask/templates").join(kind), Name::parse(&format!("template-{kind}"))?);
    let mut writes = Vec::new();
    for file in files(&template)? {
        writes.push((Path::new(&folder).join(&file), parsed.substitute(&placeholder, &read(&template.join(file))?)));
    }
    let dependency = format!("duress-{name} = {{ path = \"../../{folder}\" }}");
    let registration = list.replace("CRATE", &format!("duress_{}", parsed.snake())) + ",";
    for (file, command, line) in [(MANIFEST, "new".into(), dependency), (MAIN, format!("new {kind}"), registration)] {
        let marker = format!("`cargo xtask {command}` adds its line above this one.");
        let text = insert_above(&read(&root.join(file))?, &marker, &line);
        writes.push((file.into(), text.ok_or_else(|| format!("{file} lacks the comment: {marker}"))?));
    }

    let mut summary = String::new();
    for (path, text) in writes {
        write(&root.join(&path), &text)?;
        summary += &format!("{} {}\n", if path.starts_with(&folder) { "created" } else { "updated" }, path.display());
    }
    summary += &format!("\nNext:\n1. cargo run -- {usage} {name}\n2. Implement your {kind} in {folder}/src\n");
    Ok(summary + &format!("3. cargo test -p duress-{name}\n"))
}

/// Inserts `line` above the first line that contains `marker`, with the same indentation.
fn insert_above(text: &str, marker: &str, line: &str) -> Option<String> {
    let marked = text.lines().find(|line| line.contains(marker))?;
    let indent = &marked[..marked.len() - marked.trim_start().len()];
    Some(text.replacen(marked, &format!("{indent}{line}\n{marked}"), 1))
}

/// The sorted paths of all files below `directory`, relative to it.
fn files(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let failed = |error| format!("cannot read {}: {error}", directory.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let name = PathBuf::from(entry.map_err(failed)?.file_name());
        match directory.join(&name) {
            path if path.is_dir() => found.extend(files(&path)?.iter().map(|file| name.join(file))),
            _ => found.push(name),
        }
    }
    found.sort();
    Ok(found)
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let failed = |error| format!("cannot write {}: {error}", path.display());
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).map_err(failed)?;
    }
    fs::write(path, text).map_err(failed)
}
