//! Runs `create` on a copy of the files that it uses. The templates themselves are compiled as workspace members.

use std::collections::BTreeMap;

use clap::ValueEnum as _;

use super::*;

/// A program that registers the templates, which proves that their registrations compile.
const COMPILED: &str = include_str!("../../samples/examples/template-plugins.rs");

struct Checkout(tempfile::TempDir);

impl Checkout {
    fn new() -> Checkout {
        let root = crate::command::root();
        let copy = Checkout(tempfile::tempdir().unwrap());
        let templates = Path::new("xtask/templates");
        let templates = files(&root.join(templates)).unwrap().into_iter().map(|file| templates.join(file));
        for file in templates.chain([MANIFEST, MAIN, "Cargo.lock"].map(PathBuf::from)) {
            write(&copy.path().join(&file), &read(&root.join(file)).unwrap()).unwrap();
        }
        copy
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn contents(&self) -> BTreeMap<String, String> {
        let entry = |file: PathBuf| (file.display().to_string(), read(&self.path().join(file)).unwrap());
        files(self.path()).unwrap().into_iter().map(entry).collect()
    }

    #[track_caller]
    fn assert_refused(&self, kind: Kind, name: &str, reason: &str) {
        let before = self.contents();
        let error = create(self.path(), kind, name).unwrap_err();
        assert!(error.contains(reason), "{name}: {error}");
        assert!(self.contents() == before, "a refused command changed files");
    }
}

#[test]
fn adds_one_folder_one_dependency_and_one_registration() {
    for kind in Kind::value_variants() {
        let checkout = Checkout::new();
        let Template { name, parent, list, .. } = kind.template();
        let before = checkout.contents();
        create(checkout.path(), *kind, "sample-plugin2").unwrap();
        let mut changed = checkout.contents();
        changed.retain(|file, text| before.get(file) != Some(text));

        let folder = format!("{parent}/sample-plugin2");
        let mut added_lines = |file: &str| {
            let text = changed.remove(file).unwrap();
            assert_eq!(text.lines().count(), before[file].lines().count() + 1);
            text.lines().filter(|line| !before[file].contains(line)).map(str::trim).collect::<String>()
        };
        assert_eq!(added_lines(MAIN), list.replace("CRATE", "duress_sample_plugin2") + ",");
        assert!(COMPILED.contains(&list.replace("CRATE", &format!("duress_template_{name}"))), "{list} is out of date");
        let dependency = added_lines(MANIFEST);
        let path = checkout.path().join(MANIFEST).with_file_name(dependency.split('"').nth(1).unwrap());
        assert!(read(&path.join("Cargo.toml")).unwrap().contains("name = \"duress-sample-plugin2\""));

        let library = &changed[&format!("{folder}/src/lib.rs")];
        assert!(library.contains("struct SamplePlugin2;"));
        assert_eq!(files(&path), files(&checkout.path().join("xtask/templates").join(name)));
        for (file, text) in changed {
            assert!(file.starts_with(&folder), "{file} changed");
            assert!(!text.to_lowercase().contains("template"), "a placeholder is left in {file}");
            assert!(!text.contains("../"), "{file} depends on the location of the template");
        }
    }
}

#[test]
fn invalid_names_are_refused() {
    let checkout = Checkout::new();
    for name in ["", "-", "a-", "-a", "a--b", "2pc", "a-2", "Raft", "a_b", "a b", "../a", "a/b", "ä"] {
        checkout.assert_refused(Kind::Target, name, "is not a valid name");
    }
    for name in ["self", "type", "std", "test", "duress", "proc-macro"] {
        checkout.assert_refused(Kind::Target, name, "is reserved");
    }
    checkout.assert_refused(Kind::Target, &"a".repeat(33), "longer");
    create(checkout.path(), Kind::Target, &"a".repeat(32)).unwrap();
}

#[test]
fn existing_folders_and_packages_are_refused() {
    let checkout = Checkout::new();
    create(checkout.path(), Kind::Target, "sample").unwrap();
    checkout.assert_refused(Kind::Target, "sample", "targets/sample already exists");
    checkout.assert_refused(Kind::Workload, "sample", "duress-sample already exists");
    checkout.assert_refused(Kind::Target, "hunt", "duress-hunt already exists");
}

#[test]
fn a_missing_marker_or_template_changes_nothing() {
    let checkout = Checkout::new();
    write(&checkout.path().join(MAIN), "").unwrap();
    checkout.assert_refused(Kind::Target, "sample", "main.rs lacks the comment");
    fs::remove_dir_all(checkout.path().join("xtask/templates/checker")).unwrap();
    checkout.assert_refused(Kind::Checker, "sample", "cannot read");
}
