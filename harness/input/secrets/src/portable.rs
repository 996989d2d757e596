//! Masks a scenario and its files for another machine: credentials become tokens, which the recipient fills.

use std::path::{Path, PathBuf};

use duress_core::text::to_utf8;
use serde_yaml::Value;

use crate::files::{as_text, has_extension};
use crate::inventory::Inventory;
use crate::secrets::{self, Secret, Secrets, splice, token};

/// Key stores, which cannot be masked.
const KEY_STORES: [&str; 6] = ["der", "jks", "key", "keystore", "p12", "pfx"];

/// A file of a bundle.
pub struct PackedFile {
    /// The path within the bundle.
    pub name: String,
    /// The path on this machine.
    pub path: PathBuf,
    pub bytes: Vec<u8>,
    pub is_executable: bool,
    /// Whether the file is a library or a part of the system. The examples of passwords in those are no credentials.
    pub is_installed: bool,
    /// The number of credentials masked in the file.
    pub masked: usize,
}

/// A scenario with everything that `replay` needs.
#[derive(Default)]
pub struct PortableScenario {
    /// The masked scenario.
    pub scenario: String,
    /// The number of credentials masked in the scenario.
    pub masked: usize,
    pub files: Vec<PackedFile>,
    /// The files that are left out, because their credentials cannot be masked.
    pub withheld: Vec<PathBuf>,
    pub secrets: Secrets,
}

impl PortableScenario {
    /// Masks the YAML of a scenario whose target consists of programs, and the files that go with it. The
    /// directory of its `run` may know further secrets.
    pub fn new(yaml: &str, files: Vec<PackedFile>, run: Option<&Path>) -> Result<PortableScenario, serde_yaml::Error> {
        let mut scenario: Value = duress_yaml::from_str(yaml)?;
        let own = files.iter().filter(|file| !file.is_installed);
        let texts: Vec<_> = own.filter_map(|file| Some((file.path.as_path(), as_text(&file.bytes)?))).collect();
        let mut inventory = Inventory::new(scenario.clone(), &texts);
        if let Some(directory) = run {
            inventory.secrets.add_recorded(directory);
        }
        // The recipient supplies the secrets, whatever their sources were.
        scenario.as_mapping_mut().map(|sections| sections.shift_remove(crate::stored::KEY));

        let mut portable = PortableScenario::default();
        secrets::visit(&mut scenario, &mut |text, found| {
            let count;
            (*text, count) = splice(text, inventory.secrets.edits(text, &found));
            portable.masked += count;
        });
        for mut file in files {
            if !can_be_masked(&file, &inventory) {
                portable.withheld.push(file.path);
                continue;
            }
            if let Some(text) = as_text(&file.bytes) {
                let found = if file.is_installed { Vec::new() } else { inventory.find(&file.path, text) };
                let (masked, count) = splice(text, inventory.secrets.edits(text, &found));
                (file.bytes, file.masked) = (masked.into(), count);
            }
            portable.files.push(file);
        }
        Ok(PortableScenario { scenario: serde_yaml::to_string(&scenario)?, secrets: inventory.secrets, ..portable })
    }

    /// The credentials that `replay` must be given.
    pub fn required(&self) -> impl Iterator<Item = &Secret> {
        self.secrets.iter().filter(|secret| {
            let token = token(&secret.variable);
            let in_file = |file: &PackedFile| file.masked > 0 && String::from_utf8_lossy(&file.bytes).contains(&token);
            self.scenario.contains(&token) || self.files.iter().any(in_file)
        })
    }

    /// The credential that a variable stands for.
    pub fn value_of(&self, variable: &str) -> Option<&str> {
        self.secrets.iter().find(|secret| secret.variable == variable).map(|secret| secret.value.as_str())
    }
}

/// The key of a stored Compose project that lists its [`layered_directories`].
pub const LAYERED_DIRECTORIES: &str = "x-layered-directories";

/// The checkouts and other large directories that a scenario's containers mount as layers of overlays, without a copy.
pub fn layered_directories(scenario: &Value) -> Vec<String> {
    let text = scenario["target"]["file"].as_str().unwrap_or_default();
    let project: Value = duress_yaml::from_str(text).unwrap_or_default();
    let paths = project[LAYERED_DIRECTORIES].as_sequence().into_iter().flatten().filter_map(Value::as_str);
    paths.map(|path| path.replace("$$", "$")).collect()
}

/// Whether a file has no credential but those that tokens can replace. A token would corrupt a binary file.
fn can_be_masked(file: &PackedFile, inventory: &Inventory) -> bool {
    /// A shorter value occurs in any large library by chance.
    const MIN_INSTALLED_BYTES: usize = 10;
    if as_text(&file.bytes).is_some() {
        return !inventory.overfull.contains(&file.path);
    }
    let decoded = to_utf8(&file.bytes);
    let text = String::from_utf8_lossy(&decoded);
    let mut values = inventory.secrets.distinctive().map(|secret| secret.value.as_str());
    if file.is_installed {
        return !values.any(|value| value.len() >= MIN_INSTALLED_BYTES && text.contains(value));
    }
    let has_unknown = !text.contains('\0') && !inventory.find(&file.path, &text).is_empty();
    // Wide strings have zero bytes between their characters.
    let narrowed = text.replace('\0', "");
    !has_unknown && !has_extension(&file.path, &KEY_STORES) && !values.any(|value| narrowed.contains(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_utf16_is_withheld_if_it_has_a_credential() {
        let scenario = "target: {kind: exec, environment: {API_TOKEN: s3cr3tT0kenValue99}}";
        for (text, is_withheld) in [
            ("\u{feff}use s3cr3tT0kenValue99\n", true),
            ("use s3cr3tT0kenValue99\n", true),
            ("\u{feff}DB_PASSWORD=an0therS3cret77\n", true),
            ("\u{feff}PORT=8000\n", false),
        ] {
            let file = PackedFile {
                name: "app.env".into(),
                path: "/project/app.env".into(),
                bytes: text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                is_executable: false,
                is_installed: false,
                masked: 0,
            };
            let portable = PortableScenario::new(scenario, vec![file], None).unwrap();
            assert_eq!(portable.files.is_empty(), is_withheld, "{text:?}");
        }
    }
}
