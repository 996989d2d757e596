//! This user's clusters, by name. Each has a file that says where it is, and a socket beside it, in a directory
//! that nobody else can enter.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use duress_checker_api::Results;
use duress_engine::{Failure, RunDir, check, program};
use duress_local::{Identity, Life};
use duress_report::text::shell_word;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::journal::Journal;
use crate::protocol::Wanted;

/// A cluster that is kept, or was until its keeper was killed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Kept {
    /// The cluster's name, unique for this user.
    pub name: String,
    /// The scenario that it was made of.
    pub scenario: String,
    /// Its run directory, whose name need not be a text.
    #[serde(with = "path")]
    pub directory: PathBuf,
    /// Who keeps it, as [`Identity`] writes it.
    pub keeper: String,
}

/// Paths as their bytes.
mod path {
    use std::ffi::OsString;
    use std::os::unix::ffi::{OsStrExt, OsStringExt};
    use std::path::{Path, PathBuf};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        path.as_os_str().as_bytes().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Vec::deserialize(deserializer).map(|bytes| OsString::from_vec(bytes).into())
    }
}

/// The name of the cluster that is meant if no other is.
const CHOSEN: &str = "chosen";

/// A name that is one step of a path.
pub fn name(text: &str) -> Result<String, String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if text.is_empty() || text.len() > 40 || !text.chars().all(plain) {
        return Err("a name has letters, digits, - and _, at most 40".into());
    }
    Ok(text.into())
}

fn folder() -> Result<PathBuf, Failure> {
    let folder = Journal::of_this_user().folder("clusters");
    folder.map_err(|e| Failure::infrastructure("there is no place for clusters", e))
}

impl Kept {
    /// Everything that is known, by name.
    pub fn all() -> Result<Vec<Kept>, Failure> {
        let folder = folder()?;
        let files = std::fs::read_dir(&folder).map_err(|e| Failure::infrastructure("clusters can't be listed", e))?;
        let files = files.flatten().map(|entry| entry.path());
        let files = files.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
        let mut all: Vec<Kept> =
            files.filter_map(|path| serde_json::from_slice(&std::fs::read(path).ok()?).ok()).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// The one of a name, whether or not it is up.
    pub fn named(name: &str) -> Result<Option<Kept>, Failure> {
        Ok(Kept::all()?.into_iter().find(|kept| kept.name == name))
    }

    /// The one that is meant: by its name, by the context, or because there is no other. It is up.
    pub fn meant(name: Option<&str>) -> Result<Kept, Failure> {
        let mut all = Kept::all()?;
        let asked = name.map(str::to_owned).or_else(chosen);
        let found = match &asked {
            Some(name) => all.into_iter().find(|kept| kept.name == *name),
            None => {
                // If the only one is not up, it is told what became of it.
                if all.len() > 1 {
                    all.retain(Kept::is_up);
                }
                if all.len() > 1 {
                    let names: Vec<String> = all.into_iter().map(|kept| kept.name).collect();
                    let (names, program) = (names.join(", "), program::name());
                    return Err(Failure::Usage(format!(
                        "which of {names}? Say --cluster, or `{program} context use NAME`"
                    )));
                }
                all.pop()
            }
        };
        match (found, asked) {
            (Some(kept), _) if kept.is_up() => Ok(kept),
            (Some(kept), _) => Err(Failure::Usage(format!("{} is not up any more: {}", kept.name, kept.fate()))),
            (None, Some(name)) => Err(Failure::Usage(format!(
                "there is no cluster {name}; `{} up --name {}` makes one",
                program::name(),
                shell_word(&name)
            ))),
            (None, None) => Err(Failure::Usage(format!("no cluster is up; `{} up -d` starts one", program::name()))),
        }
    }

    /// The run that it is.
    pub fn run(&self) -> Result<RunDir, Failure> {
        let failed = |e| Failure::infrastructure(&format!("can't open {}", self.directory.display()), e);
        RunDir::open(&self.directory).map_err(failed)
    }

    fn path(&self, extension: &str) -> Result<PathBuf, Failure> {
        Ok(folder()?.join(&self.name).with_extension(extension))
    }

    /// Where it listens.
    pub(crate) fn socket(&self) -> Result<PathBuf, Failure> {
        self.path("sock")
    }

    /// What its keeper said, if nobody looked on.
    pub(crate) fn log(&self) -> Result<PathBuf, Failure> {
        self.path("log")
    }

    /// Whether somebody keeps it.
    pub fn is_up(&self) -> bool {
        self.keeper.parse::<Identity>().is_ok_and(|keeper| keeper.life().is_ok_and(|life| life == Life::Alive))
    }

    /// Whether its run was carried out: only then is it written down how it ended.
    pub fn came_to_its_end(&self) -> bool {
        self.run().is_ok_and(|run| run.ended().is_file())
    }

    /// How it was judged, if it was: also a run that was not carried out is.
    pub(crate) fn results(&self) -> Option<Results> {
        check::stored(&self.run().ok()?)
    }

    /// What became of it, if it is not up.
    pub fn fate(&self) -> String {
        let what = match (self.came_to_its_end(), self.results().is_some()) {
            (true, _) => "it has ended; its run is in",
            (false, true) => "its run could not be carried out; see duress.log in",
            (false, false) => "whoever kept it was killed, and all of it went, too; what happened until then is in",
        };
        format!("{what} {}", self.directory.display())
    }

    /// Puts it on the list, in one step.
    pub(crate) fn note(&self) -> Result<(), Failure> {
        let (half, path) = (self.path("half")?, self.path("json")?);
        let text = serde_json::to_string(self).map_err(|e| Failure::infrastructure("the cluster can't be noted", e))?;
        let written = std::fs::write(&half, text).and_then(|()| std::fs::rename(&half, &path));
        written.map_err(|e| Failure::infrastructure("the cluster can't be put on the list", e))
    }

    /// Takes it off the list. That it isn't there is no error.
    pub(crate) fn forget(&self) -> Result<(), Failure> {
        for extension in ["json", "sock", "log"] {
            match std::fs::remove_file(self.path(extension)?) {
                Err(e) if e.kind() != ErrorKind::NotFound => {
                    return Err(Failure::infrastructure("the cluster can't be taken off the list", e));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Wants something of it, and waits for the answer.
    pub fn want<T: DeserializeOwned>(&self, wanted: &Wanted) -> Result<T, Failure> {
        let lost = |e: &dyn std::fmt::Display| match self.is_up() {
            true => Failure::Infrastructure(format!("{} does not answer: {e}", self.name)),
            false => Failure::Infrastructure(format!("{} is not up any more: {}", self.name, self.fate())),
        };
        let mut stream = UnixStream::connect(self.socket()?).map_err(|e| lost(&e))?;
        let line = serde_json::to_string(wanted).unwrap_or_default() + "\n";
        stream.write_all(line.as_bytes()).map_err(|e| lost(&e))?;
        let mut answer = String::new();
        BufReader::new(stream).read_line(&mut answer).map_err(|e| lost(&e))?;
        let answer: Result<T, String> = serde_json::from_str(&answer).map_err(|e| lost(&e))?;
        answer.map_err(Failure::Usage)
    }

    /// Waits until it is not kept any more.
    pub(crate) fn gone(&self, within: Duration) -> bool {
        let began = Instant::now();
        while self.is_up() {
            if began.elapsed() > within {
                return false;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        true
    }
}

/// The context: that of the environment, else the one that was chosen.
pub fn chosen() -> Option<String> {
    let given = std::env::var("DURESS_CONTEXT").ok().filter(|name| !name.is_empty());
    given.or_else(|| std::fs::read_to_string(folder().ok()?.join(CHOSEN)).ok()).filter(|name| !name.is_empty())
}

/// Whoever was chosen is gone: nobody is, then.
pub(crate) fn choose_no_more(name: &str) -> Result<(), Failure> {
    match std::fs::read_to_string(folder()?.join(CHOSEN)) {
        Ok(chosen) if chosen == name => choose(""),
        _ => Ok(()),
    }
}

/// Chooses a context, or none.
pub fn choose(name: &str) -> Result<(), Failure> {
    std::fs::write(folder()?.join(CHOSEN), name).map_err(|e| Failure::infrastructure("that can't be kept", e))
}
