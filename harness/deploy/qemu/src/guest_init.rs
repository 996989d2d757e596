//! The guest's init process: sets up the system, runs the agent, and powers off when the agent exits.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use duress_agent::KernelClocks;
use duress_agent::executable::PROGRAM;
use nix::kmod::{ModuleInitFlags, finit_module};
use nix::mount::{MsFlags, mount, umount};
use nix::sys::reboot::{RebootMode, reboot};
use nix::unistd::{chdir, chroot, getpid};

use crate::launcher::{INSTALL_DIR, MODULES, PERSISTENT_DISK_SERIAL, PORT};

/// How long the port may take to appear.
const PORT_TIMEOUT: Duration = Duration::from_secs(30);
/// The device of the user's disk image, if any, and the prefix of its partitions.
const DISK: &str = "/dev/vda";
/// The parent of the agent's run directory.
const RUNS: &str = "/tmp";
/// The conventional search path.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The flag for a compressed module (`MODULE_INIT_COMPRESSED_FILE`).
const COMPRESSED: u32 = 4;

/// Runs as the guest's init process, and does not return on success.
///
/// # Errors
/// If this process is not PID 1.
pub fn run_guest_init() -> io::Result<()> {
    if getpid().as_raw() != 1 {
        return Err(io::Error::other("this command must run as PID 1 of a virtual machine"));
    }
    if let Err(error) = serve() {
        eprintln!("duress: guest initialization failed: {error}");
    }
    // No data needs to be saved.
    reboot(RebootMode::RB_POWER_OFF).map(|never| match never {}).map_err(io::Error::from)
}

fn serve() -> io::Result<()> {
    let nothing = None::<&str>;
    for (kind, mount_point) in [("devtmpfs", "/dev"), ("proc", "/proc"), ("sysfs", "/sys"), ("tmpfs", "/tmp")] {
        mount(Some(kind), mount_point, Some(kind), MsFlags::empty(), nothing)?;
    }
    fs::create_dir_all("/dev/shm")?;
    // The agent mounts the run's hosts file over this one.
    fs::write("/etc/hosts", "127.0.0.1 localhost\n")?;
    let mut modules: Vec<PathBuf> = fs::read_dir(MODULES)?.flatten().map(|entry| entry.path()).collect();
    modules.sort();
    for path in modules {
        let flags = match path.extension().is_some_and(|end| end == "ko") {
            true => ModuleInitFlags::empty(),
            false => ModuleInitFlags::from_bits_retain(COMPRESSED),
        };
        if let Err(error) = finit_module(File::open(&path)?, c"", flags) {
            eprintln!("duress: {}: {error}", path.display());
        }
    }
    let port = File::options().read(true).write(true).open(port()?)?;
    let persistent = persistent_disk()?;
    if Path::new(DISK).exists() && persistent.as_deref() != Some(Path::new(DISK)) {
        switch_root()?;
    }
    if let Some(disk) = persistent {
        mount(Some(&disk), RUNS, Some("ext4"), MsFlags::empty(), None::<&str>)?;
    }
    if KernelClocks::detect().is_some() {
        // Clocks cannot be set from a user namespace. Disabling those makes root's sandbox run without one.
        fs::write("/proc/sys/user/max_user_namespaces", "0")?;
    }
    let mut agent = Command::new(format!("{INSTALL_DIR}/{PROGRAM}"));
    // Only init needs the library path. Do not leak it to the target.
    agent.env_remove("LD_LIBRARY_PATH").env("PATH", PATH);
    // The run directory must be the same after a reboot.
    agent.env("TMPDIR", RUNS).env(duress_agent::AGENT_DIR_VARIABLE, Path::new(RUNS).join("duress-run"));
    agent.arg("agent").stdin(port.try_clone()?).stdout(port);
    let status = agent.status()?;
    eprintln!("duress: the agent exited with {status}");
    Ok(())
}

/// The disk that survives power losses, if the VM has one.
fn persistent_disk() -> io::Result<Option<PathBuf>> {
    for entry in fs::read_dir("/sys/class/block")?.flatten() {
        if fs::read_to_string(entry.path().join("serial")).is_ok_and(|serial| serial.trim() == PERSISTENT_DISK_SERIAL) {
            return Ok(Some(Path::new("/dev").join(entry.file_name())));
        }
    }
    Ok(None)
}

/// Switches the root file system to the user's disk, with this program mounted into it. Changes to the disk are
/// discarded with the VM.
fn switch_root() -> io::Result<()> {
    const ROOT: &str = "/root";
    let nothing = None::<&str>;
    fs::create_dir_all(ROOT)?;
    // The disk itself, or one of its partitions.
    let parts = fs::read_dir("/sys/class/block")?.flatten().map(|entry| Path::new("/dev").join(entry.file_name()));
    let mut parts: Vec<PathBuf> = parts.filter(|part| part.to_string_lossy().starts_with(DISK)).collect();
    parts.sort();
    let holds_programs = |part: &PathBuf| {
        let mounted =
            ["ext4", "xfs"].iter().any(|kind| mount(Some(part), ROOT, Some(*kind), MsFlags::empty(), nothing).is_ok());
        let found = mounted && ["usr", "bin", "sbin"].iter().any(|folder| Path::new(ROOT).join(folder).is_dir());
        if mounted && !found {
            // Nothing uses the mount yet.
            let _ = umount(ROOT);
        }
        found
    };
    if !parts.iter().any(holds_programs) {
        return Err(io::Error::other("the disk image has no ext4 or xfs root file system"));
    }
    for mount_point in [INSTALL_DIR, "/dev", "/proc", "/sys"] {
        let target = format!("{ROOT}{mount_point}");
        fs::create_dir_all(&target)?;
        mount(Some(mount_point), target.as_str(), nothing, MsFlags::MS_BIND | MsFlags::MS_REC, nothing)?;
    }
    for folder in ["/tmp", "/etc", "/run"] {
        fs::create_dir_all(format!("{ROOT}{folder}"))?;
    }
    chdir(ROOT)?;
    mount(Some("."), "/", nothing, MsFlags::MS_MOVE, nothing)?;
    chroot(".")?;
    chdir("/")?;
    if !Path::new("/etc/hosts").exists() {
        fs::write("/etc/hosts", "127.0.0.1 localhost\n")?;
    }
    Ok(())
}

/// Waits for the virtio port that connects to the controller.
fn port() -> io::Result<PathBuf> {
    let deadline = Instant::now() + PORT_TIMEOUT;
    while Instant::now() < deadline {
        for entry in fs::read_dir("/sys/class/virtio-ports").into_iter().flatten().flatten() {
            let device = PathBuf::from("/dev").join(entry.file_name());
            if fs::read_to_string(entry.path().join("name")).is_ok_and(|name| name.trim() == PORT) && device.exists() {
                return Ok(device);
            }
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, "the virtio port to the controller did not appear"))
}
