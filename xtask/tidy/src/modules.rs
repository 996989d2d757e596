//! The module tree of a crate, and the import cycles in it.
//!
//! A module counts together with its descendants: `a::x` importing `b::y` makes `a` depend on `b`. Sibling modules
//! must not depend on each other in a cycle. A module and its own descendants may use each other, because that is
//! how one type's `impl` is spread over several files. Re-exports are followed to the defining module.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::tokens::{Token, production_code, starts_with};

/// A path from the crate root.
type ModulePath = Vec<String>;

/// The longest chain of re-exports that is followed.
const MAX_REEXPORTS: usize = 8;

/// One source file.
pub(crate) struct Module {
    pub(crate) file: PathBuf,
    pub(crate) source: String,
    /// Every path in the code, as written.
    paths: Vec<Vec<String>>,
    /// The names that `use` declarations bind.
    bindings: BTreeMap<String, Vec<String>>,
}

/// The modules of a crate, without its test modules.
pub(crate) struct ModuleTree(BTreeMap<ModulePath, Module>);

impl ModuleTree {
    /// Follows the `mod` declarations from `root`, a `lib.rs` or `main.rs`.
    pub(crate) fn load(root: &Path) -> ModuleTree {
        ModuleTree::load_with(root, &|file| std::fs::read_to_string(file).ok())
    }

    pub(crate) fn load_with(root: &Path, read: &dyn Fn(&Path) -> Option<String>) -> ModuleTree {
        let mut modules = BTreeMap::new();
        let mut pending = vec![(ModulePath::new(), root.to_owned())];
        while let Some((path, file)) = pending.pop() {
            let Some(source) = read(&file) else { continue };
            let tokens = production_code(&source);
            for declaration in tokens.windows(3).filter(|window| window[0].text == "mod" && window[2].text == ";") {
                let child = [&path[..], &[declaration[1].text.to_owned()]].concat();
                let stem = root.with_file_name(child.join("/"));
                pending.extend([(child.clone(), stem.with_extension("rs")), (child, stem.join("mod.rs"))]);
            }
            let mut paths = Vec::new();
            let mut bindings = BTreeMap::new();
            let mut rest = &tokens[..];
            while let [first, tail @ ..] = rest {
                let mut found = Vec::new();
                if first.text == "use" {
                    rest = parse_tree(tail, Vec::new(), &mut found);
                    bindings.extend(found.iter().cloned());
                } else if first.is_identifier() && starts_with(tail, &["::"]) {
                    rest = parse_tree(rest, Vec::new(), &mut found);
                } else {
                    rest = tail;
                }
                paths.extend(found.into_iter().map(|(_, path)| path));
            }
            modules.insert(path, Module { file, source, paths, bindings });
        }
        ModuleTree(modules)
    }

    pub(crate) fn modules(&self) -> impl Iterator<Item = &Module> {
        self.0.values()
    }

    /// The module that defines `path` as written in `from`. A path into another crate resolves to the module that
    /// names that crate.
    fn resolve(&self, from: &[String], path: &[String], reexports: usize) -> ModulePath {
        let mut current = from.to_vec();
        for (index, segment) in path.iter().enumerate() {
            let child = [&current[..], std::slice::from_ref(segment)].concat();
            match segment.as_str() {
                "crate" => current.clear(),
                "super" => drop(current.pop()),
                "self" => {}
                _ if self.0.contains_key(&child) => current = child,
                _ => {
                    let binding = self.0[&current].bindings.get(segment).filter(|_| reexports < MAX_REEXPORTS);
                    let Some(target) = binding else { break };
                    return self.resolve(&current, &[target, &path[index + 1..]].concat(), reexports + 1);
                }
            }
        }
        current
    }

    /// One line for each import that is part of a cycle.
    pub(crate) fn cyclic_imports(&self) -> Vec<String> {
        let mut edges: BTreeMap<(ModulePath, ModulePath), BTreeSet<&str>> = BTreeMap::new();
        for (from, module) in &self.0 {
            for path in &module.paths {
                let to = self.resolve(from, path, 0);
                // The reader of histories upgrades each event, and the migration builds the reader's types.
                if from.starts_with(&["history".into()]) && to.starts_with(&["migration".into()]) {
                    continue;
                }
                if let Some(fork) = from.iter().zip(&to).position(|(a, b)| a != b) {
                    let names = edges.entry((from[..=fork].to_vec(), to[..=fork].to_vec())).or_default();
                    names.extend(path.last().map(String::as_str));
                }
            }
        }
        let reaches = |start: &ModulePath, goal: &ModulePath| {
            let mut seen = BTreeSet::new();
            let mut pending = vec![start];
            while let Some(module) = pending.pop() {
                if seen.insert(module) {
                    pending.extend(edges.keys().filter(|(from, _)| from == module).map(|(_, to)| to));
                }
            }
            seen.contains(goal)
        };
        let cyclic = edges.iter().filter(|((from, to), _)| reaches(to, from));
        cyclic.map(|((from, to), names)| format!("{} -> {}: {names:?}", from.join("::"), to.join("::"))).collect()
    }
}

/// Parses a path or `use` tree below `prefix` into pairs of bound name and path. Returns the remaining tokens.
fn parse_tree<'t, 's>(
    mut tokens: &'t [Token<'s>],
    mut prefix: Vec<String>,
    found: &mut Vec<(String, Vec<String>)>,
) -> &'t [Token<'s>] {
    while let [segment, rest @ ..] = tokens {
        if segment.text == "{" {
            tokens = parse_tree(rest, prefix.clone(), found);
            while starts_with(tokens, &[","]) && !starts_with(tokens, &[",", "}"]) {
                tokens = parse_tree(&tokens[1..], prefix.clone(), found);
            }
            return &tokens[tokens.iter().position(|token| token.text == "}").map_or(0, |close| close + 1)..];
        }
        if segment.text != "self" {
            prefix.push(segment.text.to_owned());
        }
        tokens = rest;
        if !starts_with(tokens, &["::"]) {
            break;
        }
        tokens = &tokens[1..];
    }
    let (name, rest) = match tokens {
        [keyword, alias, rest @ ..] if keyword.text == "as" => (alias.text.to_owned(), rest),
        _ => (prefix.last().cloned().unwrap_or_default(), tokens),
    };
    found.push((name, prefix));
    rest
}
