//! The environment variables of simulated programs.
//!
//! Variables shift a program's stack and heap even if it never reads them. So the user's environment is not inherited,
//! apart from the variables and `PATH` directories that the scenario needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::Path;

use duress_program_sim_api::RelocatedScenario;

use super::root::HOME;

const SYSTEM_PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
/// The programs with which the harness itself starts nodes.
const LAUNCHERS: [&str; 4] = ["sh", "find", "sync", "unshare"];
/// The variables that the controller reads.
const HARNESS_VARIABLES: [&str; 2] = ["DURESS_LOG", "DURESS_TEST_SABOTAGE"];
/// Hides `rdrand` and `rdseed` from OpenSSL and its forks, also on CPUs that cannot trap `cpuid`.
pub(crate) const HIDDEN_RDRAND: (&str, &str) = ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");
const DEFAULTS: [(&str, &str); 5] = [
    ("HOME", HOME),
    ("LANG", "C.UTF-8"),
    ("TZ", "UTC"),
    // Cached bytecode would make the second run differ from the first.
    ("PYTHONDONTWRITEBYTECODE", "1"),
    HIDDEN_RDRAND,
];

/// Builds the environment for a scenario. `inherited` looks up a variable of the user.
pub(super) fn for_scenario(
    scenario: &RelocatedScenario,
    inherited: &dyn Fn(&str) -> Option<String>,
) -> BTreeMap<String, String> {
    let scripts = scenario.files.iter().filter_map(|(path, file)| commands_in(path, &file.bytes));
    let commands: Vec<&str> = scripts.chain([scenario.yaml.as_str()]).collect();
    let names = commands.iter().flat_map(|text| expanded_variables(text)).chain(HARNESS_VARIABLES);
    let mut environment: BTreeMap<String, String> =
        names.filter_map(|name| Some((name.into(), inherited(name)?))).collect();
    environment.retain(|name, _| !["PWD", "OLDPWD", "TMPDIR", "_"].contains(&name.as_str()));
    for (name, value) in DEFAULTS {
        environment.entry(name.into()).or_insert_with(|| value.into());
    }
    environment.insert("PATH".into(), search_path(&commands, &inherited("PATH").unwrap_or_default()));
    environment
}

/// The part of a file that names commands: all of a shell script, or the interpreter line of another script.
fn commands_in<'a>(path: &Path, bytes: &'a [u8]) -> Option<&'a str> {
    let text = std::str::from_utf8(bytes).ok()?;
    let interpreter = text.lines().next().filter(|line| line.starts_with("#!"));
    let is_shell = path.extension().is_some_and(|extension| extension == "sh")
        || interpreter.is_some_and(|line| line.split(' ').any(|word| word.ends_with("sh")));
    if is_shell { Some(text) } else { interpreter }
}

/// The names in `$NAME` and `${NAME}`.
fn expanded_variables(text: &str) -> impl Iterator<Item = &str> {
    let ends_name = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let names = text.split('$').skip(1).filter_map(move |rest| rest.trim_start_matches('{').split(ends_name).next());
    names.filter(|name| !name.is_empty())
}

/// The directories of `inherited` in which a word of `commands` is found first, followed by the system's.
fn search_path(commands: &[&str], inherited: &str) -> String {
    let words = commands.iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"_-+./".contains(c)));
    let mut unresolved: BTreeSet<&str> = words.filter(|word| !word.contains('/')).chain(LAUNCHERS).collect();
    let exists = |directory: &&str| directory.starts_with('/') && Path::new(directory).is_dir();
    let mut directories: Vec<&str> = inherited.split(':').filter(exists).collect();
    while directories.pop_if(|last| SYSTEM_PATH.contains(last)).is_some() {}
    let needed = directories.into_iter().filter(|directory| {
        let before = unresolved.len();
        // A scenario has hundreds of words, so a listing takes fewer system calls than a lookup of each.
        let listed: Option<BTreeSet<OsString>> =
            fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect()).ok();
        let may_exist = |word: &str| listed.as_ref().is_none_or(|names| names.contains(OsStr::new(word)));
        unresolved.retain(|word| !(may_exist(word) && Path::new(directory).join(word).is_file()));
        unresolved.len() < before && !SYSTEM_PATH.contains(directory)
    });
    needed.chain(SYSTEM_PATH).collect::<Vec<_>>().join(":")
}
