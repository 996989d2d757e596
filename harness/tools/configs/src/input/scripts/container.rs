//! A stand-in for a pod's containers: each has its mounts in a root of its own, this machine's common programs, and
//! recorders in place of servers and their clients. It sees no other file of this machine, and has no network.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

use tempfile::TempDir;

use crate::Location;
use crate::input::files::{Backing, Content, Context, File, Files, Mount};
use crate::input::process::{POD_ADDRESS, Process};
use crate::source::{MAX_FILES, normalize, quote, read_regular};
use crate::startup::jail::{self, Root};

/// The directories of this machine that the scripts see.
const SYSTEM: [&str; 8] =
    ["usr/bin", "usr/sbin", "usr/lib", "usr/lib64", "usr/libexec", "etc/alternatives", "dev/null", "dev/urandom"];
const LINKS: [(&str, &str); 7] = [
    ("bin", "usr/bin"),
    ("sbin", "usr/sbin"),
    ("lib", "usr/lib"),
    ("lib64", "usr/lib64"),
    ("dev/fd", "/proc/self/fd"),
    ("dev/stdout", "/proc/self/fd/1"),
    ("dev/stderr", "/proc/self/fd/2"),
];
const STAND_INS: &str = "usr/local/bin";
/// The programs that `stand-in.sh` replaces.
const REPLACED: &str = "redis-server valkey-server redis-sentinel valkey-sentinel postgres patroni etcd zkServer.sh \
    mysqld mariadbd mongod docker-entrypoint.sh redis-cli valkey-cli psql pg_ctl initdb pg_basebackup pg_isready etcdctl \
    mysql mariadb mysqladmin mariadb-admin mongo mongosh sleep chown chgrp gosu su-exec hostname getent nslookup";
/// The variables that the sandbox or a shell sets.
const OWN_VARIABLES: [&str; 7] = ["PATH", "PWD", "OLDPWD", "SHLVL", "_", "HOME", "SANDBOX_ADDRESS"];

/// One start of a recorded program.
pub(super) struct Call {
    pub(super) directory: String,
    pub(super) variables: Vec<(String, String)>,
    /// The program's name and its arguments.
    pub(super) words: Vec<String>,
}

impl Call {
    fn read(path: &Path) -> io::Result<Call> {
        let text = String::from_utf8_lossy(&read_regular(path)?).into_owned();
        let mut fields = text.split_terminator('\0');
        let directory = fields.next().unwrap_or_default().into();
        let pairs = fields.by_ref().map_while(|field| field.split_once('='));
        let variables = pairs.filter(|(name, _)| !OWN_VARIABLES.contains(name));
        let variables = variables.map(|(name, value)| (name.into(), value.into())).collect();
        let words: Vec<_> = fields.map(String::from).collect();
        if words.is_empty() { Err(io::ErrorKind::InvalidData.into()) } else { Ok(Call { directory, variables, words }) }
    }

    pub(super) fn is_entry_point(&self) -> bool {
        self.words[0] == "docker-entrypoint.sh"
    }
}

pub(super) struct Sandbox {
    directory: TempDir,
    /// The number of earlier pods. Only their persistent volumes remain.
    restarts: usize,
}

/// `path` below `root`, which it cannot leave.
fn below(root: &Path, path: impl AsRef<Path>) -> PathBuf {
    root.join(normalize(&Path::new("/").join(path)).iter().skip(1).collect::<PathBuf>()).components().collect()
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    fs::write(path, text)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}

impl Sandbox {
    pub(super) fn new() -> io::Result<Sandbox> {
        Ok(Sandbox { directory: tempfile::tempdir()?, restarts: 0 })
    }

    /// Replaces the pod by a new one.
    pub(super) fn restart(&mut self) {
        self.restarts += 1;
    }

    /// A path that belongs to the current pod.
    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(format!("{name}-{}", self.restarts))
    }

    fn root(&self, process: &Process<'_>) -> PathBuf {
        self.path(&format!("root-{}", process.at.line))
    }

    /// The directory of a volume that the containers share. An earlier script may have made its path a link.
    fn volume(&self, mount: &Mount) -> io::Result<PathBuf> {
        let top = match mount.backing {
            Backing::Persistent => self.directory.path().join("disks"),
            _ => self.path("volumes"),
        };
        let path = below(&below(&top, mount.name.replace('/', "_")), &mount.sub_path);
        if path.ancestors().take_while(|outer| *outer != top).any(Path::is_symlink) {
            return Err(io::Error::other(format!("the subPath {} is a link", quote(&mount.sub_path))));
        }
        if !path.exists() {
            fs::create_dir_all(&path)?;
        }
        Ok(path)
    }

    /// Creates a container's files, and lists the directories that appear among them.
    fn prepare(&self, process: &Process<'_>) -> io::Result<Root> {
        let root = self.root(process);
        fs::create_dir(&root)?;
        let mut binds = Vec::from_iter(SYSTEM.map(|name| (Path::new("/").join(name), root.join(name))));
        binds.retain(|(source, _)| source.exists());
        let mut mounts = Vec::from_iter(&process.files.mounts);
        mounts.sort_by_key(|mount| mount.path.as_os_str().len());
        for (index, mount) in mounts.into_iter().enumerate() {
            let source = match process.files.contents(mount) {
                Some(files) => {
                    let copy = self.path(&format!("mount-{}-{index}", process.at.line));
                    files.iter().try_for_each(|(name, file)| write(&below(&copy, name), &file.text()))?;
                    if files.is_empty() {
                        fs::create_dir(&copy)?;
                    }
                    copy
                }
                None => self.volume(mount)?,
            };
            binds.push((source, below(&root, &mount.path)));
        }
        for name in REPLACED.split_whitespace() {
            write(&root.join(STAND_INS).join(name), include_str!("stand-in.sh"))?;
        }
        write(&root.join("etc/passwd"), "nobody:x:65534:65534::/tmp:/bin/sh\n")?;
        ["tmp", "proc", "dev", ".calls"].iter().try_for_each(|name| fs::create_dir(root.join(name)))?;
        LINKS.iter().try_for_each(|(name, target)| symlink(target, root.join(name)))?;
        Root::new(&root, &binds)
    }

    /// Runs a container's command to its end, and returns its calls of recorded programs in order.
    pub(super) fn run(&self, process: &Process<'_>) -> io::Result<Vec<Call>> {
        const SCRIPT: &str = r#"mkdir -p "$0" && cd "$0" && "$@"; printf '\nstatus %s' $?"#;
        let failed = |cause: &str| Err(io::Error::other(format!("{} {cause}", quote(&process.name))));
        let Some(((_, program), arguments)) = process.words.split_first() else {
            return failed("runs its image's own command");
        };
        let mut command = jail::command("/bin/sh", self.directory.path());
        command.env_clear().envs(process.variables.iter().map(|(name, (_, value))| (name, value)));
        command.env("PATH", format!("/{STAND_INS}:/usr/bin:/usr/sbin")).env("SANDBOX_ADDRESS", POD_ADDRESS);
        // The `sh` of most images accepts more than that of Debian.
        let program = if ["sh", "/bin/sh", "ash", "/bin/ash"].contains(&&**program) { "bash" } else { program };
        command.args(["-c", SCRIPT, process.working_directory.as_deref().unwrap_or("/"), program]);
        command.args(arguments.iter().map(|(_, word)| word));
        let output = jail::run_in(command, self.prepare(process)?)?;
        let missing = output.lines().find_map(|line| {
            line.strip_suffix(": command not found").or(line.strip_suffix(": not found"))?.rsplit(": ").next()
        });
        if let Some(program) = missing {
            return failed(&format!("needs {} from its image", quote(program)));
        }
        let calls = self.root(process).join(".calls");
        let paths = (0..MAX_FILES).map(|index| calls.join(index.to_string()));
        let calls = paths.take_while(|path| is_regular(path)).map(|path| Call::read(&path)).collect();
        match output.rsplit('\n').next() {
            Some("status 0") => calls,
            status => failed(&format!("ends with {}", quote(status.unwrap_or_default()))),
        }
    }

    /// Gives a process the files that the scripts have written. `locate` finds the input's line for one of theirs.
    pub(super) fn read_back(&self, process: &mut Process<'_>, locate: &dyn Fn(&str) -> Location) -> io::Result<()> {
        let reader = Reader { context: process.files.context, locate };
        for index in 0..process.files.mounts.len() {
            let mount = &process.files.mounts[index];
            if process.files.contents(mount).is_none() {
                let files = reader.tree(&self.volume(mount)?)?;
                if !files.is_empty() || matches!(mount.content, Content::Empty) {
                    process.files.mounts[index].content = Content::Files(files);
                }
            }
        }
        let root = self.root(process);
        if root.exists() {
            let is_own = |path: &str| [".calls/", "dev/", STAND_INS].iter().any(|start| path.starts_with(start));
            let written = reader.tree(&root)?.into_iter().filter(|(path, _)| !is_own(path));
            let named = written.map(|(path, file)| (path.rsplit('/').next().unwrap_or_default().to_owned(), file));
            process.files.loose = Content::Files(named.collect());
        }
        Ok(())
    }
}

/// A link is never followed, because it could name a file of this machine.
fn is_regular(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) && !path.parent().is_some_and(Path::is_symlink)
}

struct Reader<'a> {
    context: &'a Context,
    locate: &'a dyn Fn(&str) -> Location,
}

impl Reader<'_> {
    /// The text files at or below `top`, by their paths from there.
    fn tree(&self, top: &Path) -> io::Result<Files> {
        let mut files = Files::new();
        let mut open = vec![top.to_owned()];
        let mut visited = 0;
        while let Some(path) = open.pop() {
            visited += 1;
            if visited > MAX_FILES {
                return Err(io::Error::other(format!("they write more than {MAX_FILES} files")));
            }
            let name = path.strip_prefix(top).unwrap_or(&path).to_string_lossy().into_owned();
            if path.is_symlink() {
                if LINKS.iter().all(|(link, _)| *link != name) && !path.read_link()?.starts_with("/dev") {
                    return Err(io::Error::other(format!("they create the link {}", quote(&name))));
                }
            } else if path.is_dir() {
                open.extend(path.read_dir()?.flatten().map(|entry| entry.path()));
            } else if let Ok(text) = self.context.text(&path) {
                let lines = text.split('\n').map(|line| ((self.locate)(line), line.to_owned()));
                files.insert(name, Rc::new(File(lines.collect())));
            }
        }
        Ok(files)
    }
}
