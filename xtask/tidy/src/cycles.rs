//! No crate has an import cycle, as [`crate::modules`] defines it.

use std::path::Path;

use crate::modules::ModuleTree;
use crate::workspace::{PACKAGES, assert_none};

#[test]
fn no_crate_has_an_import_cycle() {
    assert_none(PACKAGES.iter().flat_map(|package| {
        package.modules().cyclic_imports().into_iter().map(|import| format!("{}: {import}", package.folder))
    }));
}

#[test]
fn finds_cycles_through_reexports_and_submodules() {
    for (source, expected) in [
        ("use crate::a::A;", 2),
        ("use crate::{b::{self, B,}, Alias};", 2),
        ("fn f() { super::super::a::f() }", 2),
        ("use super::B;", 0),
        ("#[cfg(test)] use crate::a::A;", 0),
    ] {
        let files = [
            ("lib.rs", "mod a; mod b; pub use a::A as Alias;"),
            ("a.rs", "use crate::b::B;"),
            ("b/mod.rs", "mod inner;"),
            ("b/inner.rs", source),
        ];
        let read = |path: &Path| files.iter().find(|(name, _)| path == *name).map(|(_, text)| text.to_string());
        assert_eq!(ModuleTree::load_with(Path::new("lib.rs"), &read).cyclic_imports().len(), expected, "{source}");
    }
}
