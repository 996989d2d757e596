//! Rules and messages that apply to more than one product.

use std::path::Path;

use crate::Guarantee::{self, Durability};
use crate::Impact::{Rejected, Violates, Warning};
use crate::accounting::Part;
use crate::source::{Source, normalize, quote};
use crate::{Analysis, Location};

/// The storage that a path on a host implies. Source: file-hierarchy(7).
pub(crate) enum Medium {
    Disk,
    Memory,
    /// A place that is cleared at boot or after some days, or whose name suggests memory.
    Scratch,
    /// A variable decides.
    Variable,
}

pub(crate) fn medium(directory: &str) -> Medium {
    const MEMORY: [&str; 4] = ["/dev", "/run", "/var/run", "/var/lock"];
    // Only the text before the first variable, command or template placeholder is known.
    let (known, variable) = directory.split_at(directory.find(['$', '`', '{']).unwrap_or(directory.len()));
    let path = normalize(Path::new(known));
    let under = |root: &&str| path.starts_with(root);
    // Removable disks are mounted under /run/media, and Docker Desktop's under /run/desktop.
    if MEMORY.iter().any(under) && !["/run/media", "/run/desktop"].iter().any(under) {
        Medium::Memory
    } else if !variable.is_empty() && MEMORY.iter().any(|root| root.starts_with(known)) {
        Medium::Variable
    } else if ["/tmp", "/var/tmp"].iter().any(under) || ["ramdisk", "tmpfs"].iter().any(|name| known.contains(name)) {
        Medium::Scratch
    } else {
        Medium::Disk
    }
}

/// Checks that the directory in the setting `key` survives a reboot.
pub(crate) fn persistent_directory(analysis: &mut Analysis, key: &str) {
    let Some(directory) = analysis.get(key).filter(|_| !analysis.launch.is_container) else { return };
    analysis.has_volatile_directory |= !matches!(medium(&directory), Medium::Disk);
    let setting = &analysis.settings[key];
    let shown = quote(&directory);
    let doubt = match medium(&directory) {
        Medium::Disk => return,
        Medium::Scratch => "is a temporary directory, which many systems clear",
        Medium::Variable => "depends on a variable, which can name a memory file system",
        Medium::Memory => {
            let advice = "Stop the server without rebooting, copy the directory to a persistent disk, and only then \
                          change the setting: a server that starts on an empty directory has lost its data";
            let message = format!("{shown} is on a memory file system, so a reboot loses the data");
            return analysis.report(Violates(Durability), key, message, advice);
        }
    };
    analysis.report_part(&Part::new(&setting.name, &setting.location, format!("{shown} {doubt}")), &[Durability]);
}

/// Reports a server that listens, by the setting `key`, only where its peers do not connect. A proxy could forward them.
pub(crate) fn unreachable(analysis: &mut Analysis, key: &str, advertised: &str, guarantees: &[Guarantee]) {
    let Some(setting) = analysis.settings.get(key).or(analysis.settings.get(advertised)) else { return };
    let message = format!("The other servers cannot reach this one: {key} does not cover the address in {advertised}");
    analysis.report_part(&Part::new(&setting.name, &setting.location, message), guarantees);
}

/// Warns of a key that the product ignores, and that is probably meant as `known`.
pub(crate) fn warn_ignored(analysis: &mut Analysis, name: &str, at: &Location, known: &str) {
    analysis.ignored.insert(name.into());
    let message = format!("{} ignores {}", analysis.product.name(), quote(name));
    analysis.report_at(Warning, name, at, message, format!("Did you mean `{known}`?"));
}

/// Rejects a byte order mark, for products that take it as part of the first word. Returns whether there is one.
pub(crate) fn reject_byte_order_mark(analysis: &mut Analysis, file: &Source) -> bool {
    let found = file.text.starts_with('\u{feff}');
    if found {
        let advice = "Save it as UTF-8 without a byte order mark";
        analysis.report_at(Rejected, "", &file.at(1), "The file starts with a byte order mark", advice);
    }
    found
}

/// Rejects a value. `expected` describes the valid ones, as in "a positive integer".
pub(crate) fn reject_value(analysis: &mut Analysis, name: &str, value: &str, at: &Location, expected: &str) {
    let message = format!("{} is not a valid value for {name}", quote(value));
    analysis.report_at(Rejected, name, at, message, format!("Use {expected}"));
}
