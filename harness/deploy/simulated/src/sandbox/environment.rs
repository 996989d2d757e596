//! The environment variables of simulated programs.
//!
//! Variables shift a program's stack and heap even if it never reads them. So the user's environment is not inherited,
//! apart from the variables and `PATH` directories that the scenario needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::Path;

use duress_program_sim_api::{HIDDEN_VALUE, RelocatedScenario, Surroundings};

use super::root::HOME;

const SYSTEM_PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
/// The programs with which the harness itself starts nodes.
const LAUNCHERS: [&str; 4] = ["sh", "find", "sync", "unshare"];
/// The variables that the controller reads.
const HARNESS_VARIABLES: [&str; 2] = ["DURESS_LOG", "DURESS_TEST_SABOTAGE"];
/// Hides features that the virtual CPU lacks, also on hosts that cannot trap `cpuid`: `rdrand` and `rdseed` from OpenSSL and
/// its forks, and AVX-512 from glibc, whose loader would search further directories.
pub(crate) const CPU_VARIABLES: [(&str, &str); 2] = [
    ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000"),
    ("GLIBC_TUNABLES", "glibc.cpu.hwcaps=-AVX512F,-AVX512CD,-AVX512BW,-AVX512DQ,-AVX512VL,-RTM"),
];
const DEFAULTS: [(&str, &str); 4] = [
    ("HOME", HOME),
    ("LANG", "C.UTF-8"),
    ("TZ", "UTC"),
    // Cached bytecode would make the second run differ from the first.
    ("PYTHONDONTWRITEBYTECODE", "1"),
];

/// The variables that a scenario takes from the user. One that is not set gets its value from the `surroundings`.
pub(super) fn inherited(scenario: &RelocatedScenario, surroundings: &Surroundings) -> BTreeMap<String, String> {
    let scripts = scenario.files.iter().filter_map(|(path, file)| commands_in(path, &file.bytes));
    let commands: Vec<&str> = scripts.chain([scenario.yaml.as_str()]).collect();
    let mut variables = BTreeMap::new();
    for name in commands.iter().flat_map(|text| expanded_variables(text)).chain(HARNESS_VARIABLES) {
        if ["PWD", "OLDPWD", "TMPDIR", "_"].contains(&name) {
            continue;
        }
        if let Some(value) = std::env::var(name).ok().or_else(|| surroundings.variables.get(name).cloned()) {
            variables.insert(name.to_owned(), value);
        }
    }
    let path = match (&surroundings.root, surroundings.variables.get("PATH")) {
        (Some(_), Some(recorded)) => recorded.clone(),
        _ => search_path(&commands, &std::env::var("PATH").unwrap_or_default()),
    };
    variables.insert("PATH".into(), path);
    variables
}

/// The whole environment of the first program.
pub(super) fn with_defaults(mut variables: BTreeMap<String, String>) -> BTreeMap<String, String> {
    for (name, value) in DEFAULTS.into_iter().chain(CPU_VARIABLES) {
        variables.entry(name.into()).or_insert_with(|| value.into());
    }
    variables
}

/// The variables as a run records them, without credentials.
pub(super) fn masked(mut variables: BTreeMap<String, String>) -> BTreeMap<String, String> {
    for (name, value) in &mut variables {
        if duress_secrets::is_secret_variable(name, value)
            || duress_secrets::shows_credential(&format!("{name}={value}"))
        {
            *value = HIDDEN_VALUE.into();
        }
    }
    variables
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
