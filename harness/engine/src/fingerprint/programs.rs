//! Finds and hashes the programs, files and environment variables that a scenario names.
//!
//! A scenario names files inside command lines, shell scripts and configuration text, so they cannot be listed exactly.
//! Instead, every word that names an existing file counts as an input, together with the files that this file names.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use duress_secrets::portable::layered_directories;
use serde_yaml::Value;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::hash_file;
use crate::{files, run_dir};

const HERE: &str = "{here}";
/// The maximum number of files and folders that are visited for one scenario.
const MAX_FILES: usize = 100_000;
/// The maximum number of bytes that are hashed for one scenario.
const MAX_BYTES: u64 = 16 << 30;
/// Paths that describe the machine, and differ between machines that run the same programs.
const MACHINE_PATHS: [&str; 8] =
    ["/dev", "/proc", "/run", "/sys", "/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/resolv.conf"];
/// The same for environment variables.
const MACHINE_VARIABLES: [&str; 9] = ["_", "HOME", "HOSTNAME", "LOGNAME", "OLDPWD", "PATH", "PWD", "TMPDIR", "USER"];

/// The state that programs inherit.
#[derive(Default)]
pub(super) struct Environment {
    pub(super) working_directory: PathBuf,
    pub(super) variables: BTreeMap<OsString, OsString>,
}

impl Environment {
    pub(super) fn current() -> Environment {
        Environment { working_directory: ".".into(), variables: std::env::vars_os().collect() }
    }

    fn get(&self, name: &str) -> Option<&OsString> {
        self.variables.get(OsStr::new(name))
    }
}

/// The inputs of one scenario.
pub(super) struct Named {
    /// The scenario, with `{here}` in place of its directory.
    pub(super) portable_yaml: String,
    /// The hashes, by the word of the scenario that leads to the files.
    pub(super) hashes: BTreeMap<String, u128>,
    /// Whether a limit was reached.
    pub(super) is_truncated: bool,
}

/// The inputs of the resolved scenario `yaml`, whose file is in `directory`.
pub(super) fn named_by(yaml: &str, directory: Option<PathBuf>, environment: &Environment) -> Named {
    let mut strings = Strings::default();
    let scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
    if let Value::Mapping(sections) = &scenario {
        for (key, value) in sections {
            strings.collect(value, key.as_str().unwrap_or_default(), key == "target", false);
        }
    }
    // The longest goes first, because one directory may contain another.
    let mut folders: Vec<String> = strings.folders.iter().chain(&directory).map(|f| f.display().to_string()).collect();
    folders.retain(|folder| folder.len() > 1);
    folders.sort_by_key(|folder| std::cmp::Reverse(folder.len()));
    let portable = |text: &str| folders.iter().fold(text.to_owned(), |text, folder| text.replace(folder, HERE));
    let mut named = Named { portable_yaml: portable(yaml), hashes: BTreeMap::new(), is_truncated: false };
    // Only plugins that start programs have a `here`.
    if strings.folders.is_empty() {
        return named;
    }

    let commands: BTreeSet<String> = words(&portable(&strings.arguments)).map(String::from).collect();
    let text = portable(&strings.all);
    let mut all: BTreeSet<&str> = words(&text).collect();
    all.extend(strings.is_compose.then_some("Dockerfile"));
    let mut search = Search::new(strings.folders.iter().chain(&directory), &all, environment);
    search.variables.extend(variables(&text));
    // These come first, because a search of each of their files for the names of others would take minutes.
    for directory in &layered_directories(&scenario) {
        let name = format!("the mounted directory {}", portable(directory));
        let found = Vec::from_iter(existing(directory.as_ref()));
        named.hashes.extend(search.hash(found, Includes::Ignore).map(|hash| (name, hash)));
    }
    // The scenario's own scripts may be among those files, and must still be searched.
    named.is_truncated = search.is_exhausted();
    search.seen.retain(|path| path.is_dir());
    for word in all {
        let found = search.resolve(word, commands.contains(word));
        named.hashes.extend(search.hash(found, Includes::Follow).map(|hash| (word.to_owned(), hash)));
    }
    // One hash with the scenario as its salt, because the values may be credentials.
    let set = search.variables.iter().filter_map(|name| Some((name.as_str(), environment.get(name)?)));
    let set: BTreeMap<_, _> = set.filter(|(name, _)| !MACHINE_VARIABLES.contains(name)).collect();
    if !set.is_empty() {
        let names: Vec<String> = set.keys().map(|name| format!("${name}")).collect();
        named.hashes.insert(names.join(", "), xxh3_128(format!("{set:?}{}", named.portable_yaml).as_bytes()));
    }
    named.is_truncated |= search.is_exhausted();
    named
}

/// The free-form strings of a scenario, one per line.
#[derive(Default)]
struct Strings {
    all: String,
    /// The strings in command lines, whose words may name programs on the PATH.
    arguments: String,
    /// The values of `here`.
    folders: Vec<PathBuf>,
    is_compose: bool,
}

impl Strings {
    /// `key` is the closest key above `value`, and `is_argument` says whether `value` is part of a command line.
    fn collect(&mut self, value: &Value, key: &str, in_target: bool, is_argument: bool) {
        match (value, key) {
            (Value::String(text), "here") => self.folders.push(text.into()),
            (Value::String(text), "kind") => self.is_compose |= text == "compose",
            (Value::String(_), "name" | "promises" | "assumes") | (_, "kinds" | "log_patterns" | "known_findings") => {}
            (Value::String(text), _) => {
                self.all.extend([text, "\n"]);
                self.arguments.extend(is_argument.then_some([text, "\n"]).into_iter().flatten());
            }
            (Value::Sequence(items), _) => {
                // A target has many kinds of command. Other sections have lists of their own vocabulary.
                let is_command = in_target || ["command", "generator"].contains(&key);
                items.iter().for_each(|item| self.collect(item, key, in_target, is_command));
            }
            (Value::Mapping(entries), _) => {
                for (key, value) in entries {
                    self.collect(value, key.as_str().unwrap_or_default(), in_target, false);
                }
            }
            _ => {}
        }
    }
}

/// The pieces of a text that could be input paths: its words, and its lines and quoted parts for paths with spaces.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || "\"'`=:;,|&<>()[]".contains(c);
    let pieces = text.split(is_separator).chain(text.split(['\n', '"', '\'']).map(str::trim));
    // The target of a redirection is an output.
    let is_read =
        |word: &&str| !text[..word.as_ptr().addr() - text.as_ptr().addr()].trim_end_matches([' ', '"']).ends_with('>');
    pieces.filter(|word| !word.is_empty()).filter(is_read)
}

/// The names in `$NAME` and `${NAME}`.
fn variables(text: &str) -> impl Iterator<Item = String> {
    let starts = text.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    starts.filter_map(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()).map(String::from)
}

/// Whether a file or folder is written by runs, by Duress or by tools, so that it changes while the programs do not.
fn is_output(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_shard_file = name.trim_start_matches('.').starts_with("shard-") && name.contains("-of-");
    ["__pycache__", ".git", "campaign.json", "duress-runs", "duress-seeds"].contains(&&*name)
        || [".log", ".pid"].iter().any(|extension| name.ends_with(extension))
        || run_dir::started(&name).is_some()
        || is_shard_file
}

/// The canonical path of an existing input.
fn existing(path: &Path) -> Option<PathBuf> {
    let real = path.canonicalize().ok()?;
    (!is_output(&real) && !MACHINE_PATHS.iter().any(|prefix| real.starts_with(prefix))).then_some(real)
}

/// Whether the files that a file names are inputs too.
#[derive(Clone, Copy, PartialEq)]
enum Includes {
    Follow,
    Ignore,
}

/// A traversal that visits each file once, in an order that does not depend on the location of the checkout.
struct Search {
    /// The scenario's own directories.
    roots: Vec<PathBuf>,
    /// The folders to which a name may be relative: `roots`, and all that the scenario mentions.
    bases: Vec<PathBuf>,
    working_directory: PathBuf,
    /// The folders of the PATH.
    installed: Vec<PathBuf>,
    /// The environment variables that the scenario and its scripts mention.
    variables: BTreeSet<String>,
    seen: BTreeSet<PathBuf>,
    bytes: u64,
}

impl Search {
    fn new<'a>(roots: impl Iterator<Item = &'a PathBuf>, words: &BTreeSet<&str>, environment: &Environment) -> Search {
        let roots: Vec<PathBuf> = roots.filter_map(|root| root.canonicalize().ok()).collect();
        // Nodes find programs there even if `PATH` does not lead there.
        let servers = ["/usr/sbin", "/sbin"].map(PathBuf::from);
        let mut search = Search {
            bases: roots.clone(),
            roots,
            working_directory: environment.working_directory.clone(),
            installed: environment.get("PATH").into_iter().flat_map(std::env::split_paths).chain(servers).collect(),
            variables: BTreeSet::new(),
            seen: BTreeSet::new(),
            bytes: 0,
        };
        for word in words.iter().filter_map(|word| word.strip_prefix(HERE)?.strip_prefix('/')) {
            for path in search.roots.iter().filter_map(|root| existing(&root.join(word))) {
                let folder = if path.is_dir() { Some(path) } else { path.parent().map(Path::to_owned) };
                search.bases.extend(folder.filter(|folder| !search.bases.contains(folder)));
            }
        }
        search
    }

    /// The files and folders that a word of the scenario may mean.
    fn resolve(&self, word: &str, is_argument: bool) -> Vec<PathBuf> {
        if let Some(rest) = word.strip_prefix(HERE) {
            let found = self.roots.iter().flat_map(|root| expand(root, rest)).filter_map(|path| existing(&path));
            // A folder that contains the scenario also contains everything else.
            return found.filter(|path| !self.roots.iter().any(|root| root.starts_with(path))).collect();
        }
        // Clients inherit the working directory. A plain word would match there by accident.
        let bases = self.bases.iter().chain(word.contains(['/', '.']).then_some(&self.working_directory));
        let found = bases.flat_map(|base| [base.join(word), module(base, word, "py".as_ref())]);
        // `/*` starts a comment or is a route.
        let is_pattern = word.starts_with('/') && !word.starts_with("/*");
        let found = found.chain(is_pattern.then(|| expand("/".as_ref(), word)).into_iter().flatten());
        let found = found.filter_map(|path| existing(&path)).filter(|path| path.is_file());
        found.chain(is_argument.then(|| self.program(word)).flatten()).collect()
    }

    /// The program that the PATH has under this name.
    fn program(&self, name: &str) -> Option<PathBuf> {
        self.installed.iter().filter_map(|folder| existing(&folder.join(name))).find(|path| path.is_file())
    }

    /// The hash of `paths` and of all that they contain or name, without the files that an earlier call has covered.
    fn hash(&mut self, paths: Vec<PathBuf>, includes: Includes) -> Option<u128> {
        let mut pending: Vec<(OsString, PathBuf)> = paths.into_iter().map(|path| (OsString::new(), path)).collect();
        let mut hasher = None;
        while let Some((name, path)) = pending.pop().filter(|_| !self.is_exhausted()) {
            if !self.seen.insert(path.clone()) {
                continue;
            }
            if path.is_dir() {
                let entries = std::fs::read_dir(&path).into_iter().flatten().flatten().take(MAX_FILES);
                let names: BTreeSet<OsString> = entries.map(|entry| entry.file_name()).collect();
                let entry = |file| Some((Path::new(&name).join(&file).into(), existing(&path.join(&file))?));
                pending.extend(names.into_iter().filter_map(entry));
            } else if path.is_file() {
                self.bytes = self.bytes.saturating_add(path.metadata().map_or(0, |metadata| metadata.len()));
                let contents = (!self.is_exhausted()).then(|| hash_file(&path).ok());
                hasher.get_or_insert_with(Xxh3::new).update(format!("{name:?} {contents:?}\n").as_bytes());
                if includes == Includes::Follow {
                    pending.extend(self.included_by(&path));
                }
            }
        }
        hasher.map(|hasher| hasher.digest128())
    }

    fn is_exhausted(&self) -> bool {
        self.seen.len() > MAX_FILES || self.bytes > MAX_BYTES
    }

    /// The files that a script or a configuration file may use: `include other.conf`, `import other` for `other.py`,
    /// `"$DIR/server"`, and the programs that a shell script starts.
    fn included_by(&mut self, file: &Path) -> Vec<(OsString, PathBuf)> {
        // The words of an installed script name most of the system.
        let is_installed = file.starts_with("/usr") || self.installed.iter().any(|folder| file.starts_with(folder));
        let is_own = self.roots.iter().any(|root| file.starts_with(root));
        let text = (is_own || !is_installed).then(|| String::from_utf8(files::read(file).ok()?).ok()).flatten();
        let (Some(text), Some(folder)) = (text, file.parent()) else { return Vec::new() };
        let is_shell = file.extension().is_some_and(|extension| extension == "sh")
            || text.lines().next().is_some_and(|line| line.starts_with("#!") && line.contains("sh"));
        let is_code = |line: &&str| !line.trim_start().starts_with("# ") && !line.trim_start().starts_with("// ");
        let code = text.lines().filter(is_code).collect::<Vec<_>>().join("\n");
        if is_shell {
            self.variables.extend(variables(&code));
        }
        let mut found = Vec::new();
        for word in words(&code).collect::<BTreeSet<_>>() {
            // A variable or a substitution before the first slash usually stands for the script's folder.
            let relative = word.split_once('/').filter(|(head, _)| head.is_empty() || head.starts_with(['$', '{']));
            let paths = [word].into_iter().chain(relative.map(|(_, rest)| rest)).map(|name| folder.join(name));
            let paths = paths.chain(file.extension().map(|extension| module(folder, word, extension)));
            let paths = paths.filter_map(|path| existing(&path)).filter(|path| path.is_file());
            found.extend(paths.chain(is_shell.then(|| self.program(word)).flatten()).map(|path| (word.into(), path)));
        }
        found
    }
}

/// The paths below `base` that match `pattern`, in which each component may have one `*`, as in `lib/*.jar`.
fn expand(base: &Path, pattern: &str) -> Vec<PathBuf> {
    pattern.split('/').filter(|component| !component.is_empty()).fold(vec![base.to_owned()], |paths, component| {
        let Some((start, end)) = component.split_once('*') else {
            return paths.iter().map(|path| path.join(component)).collect();
        };
        let entries = paths.iter().flat_map(std::fs::read_dir).flatten().flatten().take(MAX_FILES);
        let matches = |name: &str| name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end));
        let found = entries.filter(|entry| entry.file_name().to_str().is_some_and(matches)).map(|entry| entry.path());
        found.collect::<BTreeSet<_>>().into_iter().collect()
    })
}

/// The file of a module such as `package.wire`.
fn module(folder: &Path, name: &str, extension: &OsStr) -> PathBuf {
    folder.join(format!("{}.{}", name.trim_start_matches(['.', '/']).replace('.', "/"), extension.display()))
}
