//! A VM's boot files: a kernel, and a root file system with this program and the required kernel modules.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use duress_agent::LaunchError;
use duress_agent::broker;
use duress_agent::command::env_setting;
use duress_agent::executable::ExecutableBundle;
use parking_lot::Mutex;

use super::{BASE_MODULES, INSTALL_DIR, KERNEL_VARIABLE, MODULES, make_disk};

/// A kernel image and its module directory.
pub(super) struct Kernel {
    pub(super) image: PathBuf,
    modules: PathBuf,
}

impl Kernel {
    /// Finds the configured kernel, or else the newest readable one.
    pub(super) fn find() -> Result<Kernel, LaunchError> {
        let hint =
            format!("install a kernel (Debian: linux-image-cloud-amd64), or set {KERNEL_VARIABLE}=/boot/vmlinuz-…");
        let named = env_setting(KERNEL_VARIABLE).map(PathBuf::from);
        let found = || {
            let boot = fs::read_dir("/boot").ok()?;
            let all = boot.flatten().map(|entry| entry.path());
            all.filter(|path| version(path).is_some() && fs::File::open(path).is_ok()).max()
        };
        let image = named.or_else(found).ok_or_else(|| format!("/boot has no readable kernel; {hint}"))?;
        let version =
            version(&image).ok_or_else(|| format!("the file name of {} must start with vmlinuz-", image.display()))?;
        // The modules are under the parent of the image's directory.
        let root = image.parent().and_then(Path::parent).unwrap_or(Path::new("/"));
        let modules = root.join("lib/modules").join(version);
        match modules.join("modules.dep").is_file() {
            true => Ok(Kernel { image, modules }),
            false => {
                Err(format!("the kernel {} has no modules in {}; {hint}", image.display(), modules.display()).into())
            }
        }
    }

    /// Whether the kernel can mount our root disk without loading modules, as cloud kernels can.
    fn boots_from_disks(&self) -> bool {
        let built_in = fs::read_to_string(self.modules.join("modules.builtin")).unwrap_or_default();
        ["/nvme.ko", "/ext4.ko"].iter().all(|name| built_in.lines().any(|line| line.ends_with(name)))
    }

    /// The module files to load, in dependency order. Unlisted modules are assumed to be built in.
    fn required_modules(&self, disk_modules: &[&str]) -> Result<Vec<PathBuf>, LaunchError> {
        let list = fs::read_to_string(self.modules.join("modules.dep")).map_err(|e| e.to_string())?;
        let mut files: Vec<PathBuf> = Vec::new();
        for name in BASE_MODULES.iter().chain(disk_modules) {
            let is_match = |path: &str| {
                let file = path.rsplit('/').next().unwrap_or_default();
                file.split('.').next().is_some_and(|found| found.replace('-', "_") == *name)
            };
            let Some((file, needs)) =
                list.lines().filter_map(|line| line.split_once(':')).find(|(file, _)| is_match(file))
            else {
                continue;
            };
            // `modules.dep` lists the deepest dependencies last.
            for path in needs.split_whitespace().rev().chain([file]) {
                let path = self.modules.join(path);
                if !files.contains(&path) {
                    files.push(path);
                }
            }
        }
        Ok(files)
    }
}

fn version(image: &Path) -> Option<&str> {
    image.file_name()?.to_str()?.strip_prefix("vmlinuz-")
}

/// The root file system that VMs boot from.
pub(super) enum RootFileSystem {
    /// A disk image, which is read on demand.
    Disk(PathBuf),
    /// An initramfs, which works with any kernel but is in memory twice while being unpacked.
    Archive(PathBuf),
}

impl RootFileSystem {
    /// Builds the root file system, including `disk_modules`. It is cached in the broker's directory for the lifetime
    /// of this process.
    pub(super) fn build(kernel: &Kernel, disk_modules: &[&str]) -> Result<RootFileSystem, LaunchError> {
        static MAKING: Mutex<()> = Mutex::new(());
        let _making = MAKING.lock();
        let tree = broker::own_directory().map_err(|e| e.to_string())?.join(format!("root-{}", disk_modules.len()));
        let disk = tree.with_extension("ext4");
        let archive = tree.with_extension("cpio");
        if !disk.is_file() && !archive.is_file() {
            let entries = entries(kernel, disk_modules)?;
            // Also fall back to an initramfs if `mke2fs` is missing.
            if !kernel.boots_from_disks() || build_disk(&entries, &tree, &disk).is_err() {
                let mut all = Archive::default();
                for (name, content) in &entries {
                    let mode = if content.is_some() { 0o100_755 } else { 0o40_755 };
                    all.add(name, mode, content.as_deref().unwrap_or_default());
                }
                fs::write(&archive, all.finish()).map_err(|e| format!("cannot write {}: {e}", archive.display()))?;
            }
        }
        Ok(if archive.is_file() { RootFileSystem::Archive(archive) } else { RootFileSystem::Disk(disk) })
    }
}

/// A path and the file's content, or `None` for a directory.
type Entry = (String, Option<Vec<u8>>);

fn entries(kernel: &Kernel, disk_modules: &[&str]) -> Result<Vec<Entry>, LaunchError> {
    let folder = &INSTALL_DIR[1..];
    let modules = &MODULES[1..];
    let mut all =
        Vec::from(["dev", "proc", "sys", "tmp", "etc", "run", folder, modules].map(|name| (name.into(), None)));
    let program = ExecutableBundle::current()?.relocate(INSTALL_DIR).files;
    all.extend(program.into_iter().map(|(name, bytes)| (format!("{folder}/{name}"), Some(bytes))));
    for (index, path) in kernel.required_modules(disk_modules)?.iter().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let bytes = fs::read(path).map_err(|e| format!("cannot read {}: {e}", path.display()))?;
        all.push((format!("{modules}/{index:03}-{name}"), Some(bytes)));
    }
    Ok(all)
}

/// Builds a disk image from the entries, staging them in `tree`.
fn build_disk(entries: &[Entry], tree: &Path, disk: &Path) -> io::Result<()> {
    for (name, content) in entries {
        let path = tree.join(name);
        content.as_ref().map_or_else(|| fs::create_dir_all(&path), |bytes| fs::write(&path, bytes))?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    }
    make_disk(disk, Some(tree)).map_err(io::Error::other)?;
    fs::remove_dir_all(tree)
}

/// An initramfs in cpio's `newc` format (the kernel's Documentation/driver-api/early-userspace/buffer-format).
#[derive(Default)]
struct Archive {
    bytes: Vec<u8>,
    entries: u32,
}

impl Archive {
    fn add(&mut self, name: &str, mode: u32, content: &[u8]) {
        self.entries += 1;
        let size = content.len() as u32;
        // Inode, mode, user, group, links, time, size, device (2), its own device (2), length of the name, checksum.
        let fields = [self.entries, mode, 0, 0, 1, 0, size, 0, 0, 0, 0, name.len() as u32 + 1, 0];
        self.bytes.extend_from_slice(b"070701");
        fields.iter().for_each(|field| self.bytes.extend_from_slice(format!("{field:08X}").as_bytes()));
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.push(0);
        self.align();
        self.bytes.extend_from_slice(content);
        self.align();
    }

    fn align(&mut self) {
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
    }

    fn finish(mut self) -> Vec<u8> {
        self.add("TRAILER!!!", 0, &[]);
        self.bytes
    }
}
