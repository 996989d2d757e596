//! Assembles the view of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::{env, io};

use duress_deploy_api::view::ViewSpec;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::mount::{MsFlags, mount};

use crate::layer::can_hold_layer;
use crate::mounts::{MountTable, NONE, bind, bind_read_only, mount_tmpfs, path_of, set_propagation};
use crate::tree::{Directory, Tree};
use crate::user;

/// The mount point of everything below. It is an unused directory of the kernel, so it hides no file of the user.
const STAGING: &str = "/proc/fs";
/// The root of the view, until a process enters it.
pub(crate) const ROOT: &str = "/proc/fs/root";
const LAYERS: &str = "/proc/fs/layers";
/// The directory that tells a [`HostEntry`](crate::HostEntry) what to do. It has the files below.
pub(crate) const STATE: &str = "/proc/fs/state";
/// The same directory within a simulation.
pub(crate) const SIMULATED_STATE: &str = "/duress/view";
/// The programs' user namespace, unless they are root.
pub(crate) const USER: &str = "user";
/// The programs' variables as JSON, unless they are inherited.
pub(crate) const VARIABLES: &str = "variables.json";
/// Directories with an empty file for each node of the view: those whose programs stay root, and the others.
pub(crate) const ROOT_HOSTS: &str = "root-hosts";
pub(crate) const USER_HOSTS: &str = "user-hosts";
/// An empty file that stands for [`ViewSpec::has_root_helpers`].
pub(crate) const ROOT_HELPERS: &str = "root-helpers";
/// A second path of [`USER`], for those helpers. On `local`, they have entered the view and see nothing else of the state.
pub(crate) const USER_IN_VIEW: &str = "/proc/fs/user";
/// A directory with the `/tmp` of each host that has its own.
pub(crate) const TMP_HOSTS: &str = "tmp";

/// The place at which a sandbox keeps the machine's `/dev/shm`, which its own one covers.
pub const MACHINE_SHARED_MEMORY: &str = "/dev/shm/.duress-machine";
/// The name of the [`View::spare`] directory in a run directory.
pub const SPARE_LAYERS: &str = "view-layers";

/// The directories that the view takes from the kernel.
const KERNEL_TREES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The location of a path of the view, for a process that has not entered it.
pub fn staged(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    Path::new(ROOT).join(path.strip_prefix("/").unwrap_or(path))
}

/// The form of a path for [`ViewSpec::keep`]. A missing path becomes a directory.
pub fn kept_path(path: &Path) -> io::Result<PathBuf> {
    let created = if path.exists() { Ok(()) } else { fs::create_dir_all(path) };
    let resolved = created.and_then(|()| path.canonicalize());
    resolved.map_err(|error| io::Error::other(format!("cannot keep {}: {error}", path.display())))
}

/// A view that is about to be mounted.
#[derive(Debug)]
pub struct View<'a> {
    /// The settings of the run.
    pub spec: &'a ViewSpec,
    /// The paths that programs do not see.
    pub hidden: BTreeSet<PathBuf>,
    /// A directory for the programs' writes, in case memory cannot hold a writable layer.
    pub spare: Option<PathBuf>,
}

impl View<'_> {
    /// Mounts the view in this process's mount namespace, which must be private.
    pub fn mount(self) -> io::Result<()> {
        let named = named_directories(self.spec);
        self.mount_with(named)
    }

    pub(crate) fn mount_with(self, named: Vec<PathBuf>) -> io::Result<()> {
        let View { spec, hidden, spare } = self;
        let mut tree = prepare_staging(named, spec.projects.clone(), spare.as_deref())?;
        // In a replay, programs may reach a file by its recorded path as well as by its own.
        let names = |path: &PathBuf| [spec.surroundings.seen(path), path.clone()];
        let kept: BTreeMap<PathBuf, &PathBuf> =
            spec.keep.iter().flat_map(|path| names(path).map(|name| (name, path))).collect();
        tree.hidden = hidden;
        tree.hidden.extend(state_of_processes());
        tree.covered.extend(KERNEL_TREES.map(PathBuf::from));
        tree.covered.extend(spec.surroundings.directories.keys().cloned());
        tree.covered.extend(kept.iter().filter(|(_, path)| path.is_dir()).map(|(seen, _)| seen.clone()));

        show_machine(&mut tree, spec)?;
        // Disks that the sandbox mounts in the run directory must reach the programs. Its own mounts are private, so
        // nothing propagates to the machine.
        set_propagation(MsFlags::MS_SHARED)?;
        for (seen, path) in &kept {
            bind(path, &staged(seen))?;
        }
        let used = spec.projects.iter().cloned().chain(env::current_dir()).flat_map(|path| names(&path));
        let shared = tmp_entries(used.chain(tree.covered.iter().cloned()).chain(kept.into_keys()));
        if spec.nodes.len() > 1 {
            for node in &spec.nodes {
                show_own_tmp(&mut tree, &node.name, &spec.surroundings.on_machine("/tmp".as_ref()), ROOT, &shared)?;
            }
        }
        describe_programs(spec)
    }
}

/// Gives the programs of a remote `host` a `/tmp` of their own. The entries that hold the `shared` paths stay the machine's.
pub fn mount_own_tmp(host: &str, shared: impl Iterator<Item = PathBuf>) -> io::Result<()> {
    let mut tree = prepare_staging(vec!["/tmp".into()], Vec::new(), None)?;
    tree.hidden.extend(state_of_processes());
    set_propagation(MsFlags::MS_SHARED)?;
    show_own_tmp(&mut tree, host, "/tmp".as_ref(), "/", &tmp_entries(shared))
}

/// Mounts the file `substitute` over a path of the view, if this process has mounted a view with such a path.
pub fn cover_file(substitute: &Path, path: &Path) -> io::Result<()> {
    let Ok(root) = File::open(ROOT) else { return Ok(()) };
    // The path may be a link, as `/etc/resolv.conf` often is.
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    let Ok(file) = openat2(root, path, how) else { return Ok(()) };
    bind(substitute, path_of(&file).as_ref())
}

/// The machine's directories in which programs are likely to write, without links in their paths.
pub(crate) fn named_directories(spec: &ViewSpec) -> Vec<PathBuf> {
    let mut named = spec.projects.clone();
    named.extend(spec.surroundings.directories.values().flatten().cloned());
    named.extend(env::current_dir());
    named.push("/tmp".into());
    // These are the home directory, and others such as `TMPDIR` and `CARGO_TARGET_DIR`.
    named.extend(env::vars_os().map(|(_, value)| PathBuf::from(value)).filter(|path| path.is_absolute()));
    named.iter().filter_map(|path| path.canonicalize().ok()).filter(|path| path.is_dir()).collect()
}

fn prepare_staging(named: Vec<PathBuf>, projects: Vec<PathBuf>, spare: Option<&Path>) -> io::Result<Tree> {
    let mounts = MountTable::read()?;
    mount_tmpfs(STAGING.as_ref(), "mode=755")?;
    for directory in [ROOT, LAYERS, STATE] {
        fs::create_dir(directory)?;
    }
    if let Some(spare) = spare
        && !can_hold_layer(STAGING.as_ref())?
    {
        fs::create_dir_all(spare)?;
        if can_hold_layer(spare)? {
            bind(spare, LAYERS.as_ref())?;
        }
    }
    Tree::new(mounts, named, projects, LAYERS.into())
}

/// The entries of `/tmp` that stand for processes of the machine, which programs can neither see nor reach. A server would
/// take them for those of a running copy of itself.
fn state_of_processes() -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir("/tmp").into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_socket()) {
            paths.extend([entry.path(), entry.path().with_added_extension("lock")]);
        } else if entry.file_name().as_encoded_bytes().starts_with(b"hsperfdata_") {
            // Each JVM has a file there, and reads those of all others.
            paths.push(entry.path());
        }
    }
    paths
}

fn show_machine(tree: &mut Tree, spec: &ViewSpec) -> io::Result<()> {
    let directory = |seen: &Path, sources: &[PathBuf]| {
        let sources = sources.iter().filter_map(|source| source.canonicalize().ok()).collect();
        Directory { seen: seen.into(), point: staged(seen), sources }
    };
    let system = spec.surroundings.root.clone().unwrap_or_else(|| "/".into());
    tree.show_in_memory(&directory("/".as_ref(), &[system]))?;

    // This keeps the view out of its own `/proc`.
    mount(NONE, STAGING, NONE, MsFlags::MS_UNBINDABLE, NONE)?;
    bind("/proc".as_ref(), &staged("/proc"))?;
    mount(NONE, STAGING, NONE, MsFlags::MS_PRIVATE, NONE)?;
    for kernel_tree in ["/dev", "/sys"] {
        bind_read_only(kernel_tree.as_ref(), &staged(kernel_tree))?;
    }
    if let Some(source) = [MACHINE_SHARED_MEMORY, "/dev/shm"].into_iter().find(|path| Path::new(path).is_dir()) {
        tree.show(&directory("/dev/shm".as_ref(), &[source.into()]))?;
    }
    for (seen, sources) in &spec.surroundings.directories {
        tree.show(&directory(seen, sources))?;
    }
    Ok(())
}

/// The entries of `/tmp` that hold one of `paths`.
fn tmp_entries(paths: impl Iterator<Item = PathBuf>) -> BTreeSet<PathBuf> {
    let inside = paths.filter(|path| path.starts_with("/tmp") && path != Path::new("/tmp"));
    inside.map(|path| path.components().take(3).collect()).collect()
}

/// Mounts a host's own changes over the directory `tmp`. The `shared` entries come from the tree at `common`.
fn show_own_tmp(tree: &mut Tree, host: &str, tmp: &Path, common: &str, shared: &BTreeSet<PathBuf>) -> io::Result<()> {
    let point = Path::new(STATE).join(TMP_HOSTS).join(host);
    fs::create_dir_all(&point)?;
    let in_common = |path: &Path| Path::new(common).join(path.strip_prefix("/").unwrap_or(path));
    tree.covered = shared.iter().filter(|entry| in_common(entry).is_dir()).cloned().collect();
    tree.show(&Directory { seen: "/tmp".into(), point: point.clone(), sources: Vec::from_iter(tmp.canonicalize()) })?;
    for entry in shared.iter().filter(|entry| in_common(entry).exists()) {
        bind(&in_common(entry), &point.join(entry.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Stores the user and the variables of the programs.
fn describe_programs(spec: &ViewSpec) -> io::Result<()> {
    let state = Path::new(STATE);
    fs::create_dir(state.join(ROOT_HOSTS))?;
    fs::create_dir(state.join(USER_HOSTS))?;
    for node in &spec.nodes {
        File::create(state.join(if node.is_root { ROOT_HOSTS } else { USER_HOSTS }).join(&node.name))?;
    }
    if let Some(variables) = &spec.surroundings.variables {
        fs::write(state.join(VARIABLES), serde_json::to_vec(variables)?)?;
    }
    let Some(ids @ (1.., _)) = spec.surroundings.user else { return Ok(()) };
    user::create_namespace(ids, &state.join(USER))?;
    if spec.has_root_helpers {
        File::create(state.join(ROOT_HELPERS))?;
        mount_tmpfs(&staged(STAGING), "mode=755")?;
        File::create(staged(USER_IN_VIEW))?;
        bind(&state.join(USER), &staged(USER_IN_VIEW))?;
    }
    Ok(())
}

/// Makes the directory of a simulation's hosts available at [`SIMULATED_STATE`]. Its programs inherit their variables.
pub(crate) fn share_state() -> io::Result<()> {
    let variables = Path::new(STATE).join(VARIABLES);
    if variables.exists() {
        fs::remove_file(variables)?;
    }
    fs::create_dir_all(staged(SIMULATED_STATE))?;
    bind(STATE.as_ref(), &staged(SIMULATED_STATE))
}
