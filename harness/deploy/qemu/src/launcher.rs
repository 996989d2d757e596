//! Launches agents in QEMU VMs that boot one of this machine's kernels, with this program as their only userland.

mod boot;

use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use duress_agent::LaunchError;
use duress_agent::command::{capture_output, env_setting, is_installed};
use duress_agent::executable::PROGRAM;
use duress_agent::{AgentLauncher, KERNEL_CLOCKS_PARAMETER, LaunchRequest, broker};
use duress_deploy_api::clocks::ClockScope;
use duress_deploy_api::guest::paths;
use duress_deploy_api::{FaultFamily, HostSpec, Placement};
use nix::sys::prctl;
use nix::sys::signal::Signal;

use boot::{Kernel, RootFileSystem};

/// The environment variable that overrides the kernel to boot.
const KERNEL_VARIABLE: &str = "DURESS_KERNEL";
/// The environment variable that selects the accelerator: `kvm` or `tcg`.
const ACCELERATOR_VARIABLE: &str = "DURESS_VM_ACCELERATOR";
/// The directory of this program in the guest.
pub(crate) const INSTALL_DIR: &str = paths::ROOT;
/// The guest's directory of kernel modules, named in load order.
pub(crate) const MODULES: &str = paths::MODULES;
/// The name of the virtio port that connects to the controller.
pub(crate) const PORT: &str = "duress";
/// The serial number of the disk that survives power losses.
pub(crate) const PERSISTENT_DISK_SERIAL: &str = "duress-kept";
/// The size of created disks, in bytes.
const DISK_BYTES: u64 = 4 << 30;
/// The kernel modules that every guest needs, unless built in.
const BASE_MODULES: &[&str] = &["virtio_pci", "virtio_console", "veth", "fuse"];
/// The additional modules for the persistent disk.
const PERSISTENT_DISK_MODULES: &[&str] = &["virtio_blk", "crc32c_generic", "ext4"];
/// The additional modules for a user's disk image, covering the common file systems.
const USER_DISK_MODULES: &[&str] = &["virtio_blk", "crc32c_generic", "ext4", "xfs"];

/// Kernel parameters that speed up booting, especially under emulation. The guest needs no hardening, and without
/// address randomization QEMU translates each program only once.
const FAST_BOOT_PARAMETERS: &str =
    "quiet mitigations=off cryptomgr.notests init_on_alloc=0 nokaslr norandmaps no_timer_check";

/// The QEMU machine type.
const MACHINE: &str = if cfg!(target_arch = "aarch64") { "virt" } else { "q35" };

/// The launcher of the `vm` backend.
pub(crate) struct QemuLauncher;

/// The QEMU executable for this machine's architecture.
fn emulator() -> String {
    format!("qemu-system-{}", std::env::consts::ARCH)
}

impl AgentLauncher for QemuLauncher {
    fn name(&self) -> &'static str {
        "vm"
    }

    fn description(&self) -> &'static str {
        "one QEMU virtual machine per node"
    }

    fn check(&self, _: &[HostSpec], placement: &Placement) -> Result<(), LaunchError> {
        placement.reject_images().map_err(|e| e.words)?;
        if placement.size.cpu_millis.is_some_and(|millis| !millis.is_multiple_of(1000)) {
            return Err("`hosts.cpus` must be an integer for virtual machines".into());
        }
        if let Some(disk) = &placement.disk {
            fs::File::open(disk).map_err(|e| format!("cannot read {}: {e}", disk.display()))?;
        }
        let emulator = emulator();
        if !is_installed(&emulator) {
            return Err(format!("{emulator} was not found on the PATH; install QEMU (Debian: qemu-system-x86)").into());
        }
        Kernel::find().map(|_| ())
    }

    fn requirements(&self, family: FaultFamily) -> &'static str {
        match family {
            FaultFamily::Links | FaultFamily::Frames => "the `veth` kernel module",
            FaultFamily::Processes | FaultFamily::Clocks => "nothing",
            FaultFamily::Disks => "`mke2fs`, and the `fuse` and `ext4` kernel modules",
        }
    }

    /// The path of the user's disk image, if any.
    fn location(&self, _: usize, _: &str, placement: &Placement) -> Option<String> {
        placement.disk.as_ref().map(|disk| disk.to_string_lossy().into_owned())
    }

    /// A VM does not notice a disconnection, and holds no data worth saving.
    fn exits_with_agent(&self) -> bool {
        false
    }

    fn has_monitors(&self) -> bool {
        true
    }

    fn command(&self, request: &LaunchRequest) -> Result<Command, LaunchError> {
        let kernel = Kernel::find()?;
        let (memory, disk_modules) = match (&request.location, request.persistent_disk) {
            (Some(_), _) => (512, USER_DISK_MODULES),
            (None, true) => (256, PERSISTENT_DISK_MODULES),
            (None, false) => (192, &[][..]),
        };
        let memory = request.size.memory_mb.unwrap_or(memory);
        let cpus = request.size.cpu_millis.map_or(1, |millis| millis / 1000).to_string();
        let mut command = Command::new(emulator());
        // SAFETY: a single system call with only integer arguments.
        #[expect(unsafe_code, reason = "the parent-death signal must be set in the child")]
        unsafe {
            command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?));
        }
        let accelerator = env_setting(ACCELERATOR_VARIABLE).unwrap_or_else(|| default_accelerator(&kernel).into());
        command.args(["-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-name", &request.host]);
        command.args([
            "-machine",
            MACHINE,
            "-accel",
            &accelerator,
            "-cpu",
            "max",
            "-smp",
            &cpus,
            "-m",
            &memory.to_string(),
        ]);
        if let Some(disk) = &request.location {
            // Snapshot mode discards writes when the VM exits.
            let file = escape_path(Path::new(disk));
            let drive = format!("file={file},format={},if=none,id=disk,snapshot=on", format(Path::new(disk))?);
            command.args(["-drive", &drive, "-device", "virtio-blk-pci,drive=disk"]);
        }
        if request.persistent_disk {
            // Completed writes survive in the host's page cache when the VM dies, so QEMU need not sync them.
            let drive = format!(
                "file={},format=raw,if=none,id=kept,cache=unsafe,file.locking=off",
                persistent_disk(&request.host)?
            );
            command.args([
                "-drive",
                &drive,
                "-device",
                &format!("virtio-blk-pci,drive=kept,serial={PERSISTENT_DISK_SERIAL}"),
            ]);
        }
        let folder = broker::own_directory().map_err(|e| e.to_string())?;
        let monitor = escape_path(&folder.join(broker::monitor_file_name(&request.host)));
        command.args(["-qmp", &format!("unix:{monitor},server=on,wait=off")]);
        command.arg("-kernel").arg(&kernel.image);
        let init_parameters = match RootFileSystem::build(&kernel, disk_modules)? {
            RootFileSystem::Disk(disk) => {
                let drive = format!("file={},format=raw,if=none,id=root,snapshot=on", escape_path(&disk));
                command.args(["-drive", &drive, "-device", "nvme,drive=root,serial=duress-root"]);
                "root=/dev/nvme0n1 rootfstype=ext4 rootflags=noinit_itable rootwait rw devtmpfs.mount=0 init"
            }
            RootFileSystem::Archive(archive) => {
                command.arg("-initrd").arg(archive);
                "rootfstype=ramfs rdinit"
            }
        };
        let console = if cfg!(target_arch = "aarch64") { "ttyAMA0" } else { "ttyS0" };
        // Unknown kernel parameters become init's environment. Init needs the library path, because it cannot resolve
        // its own location until /proc is mounted.
        let libraries = format!("LD_LIBRARY_PATH={INSTALL_DIR}");
        let clocks = if request.clocks == ClockScope::Machine { KERNEL_CLOCKS_PARAMETER } else { "" };
        let cmdline = format!(
            "console={console} {FAST_BOOT_PARAMETERS} panic=-1 {clocks} {libraries} {init_parameters}={INSTALL_DIR}/{PROGRAM} -- machine"
        );
        command.args(["-append", &cmdline]);
        // The console goes to standard error, and the agent uses the virtio port.
        command.args(["-chardev", "file,id=console,append=on,path=/dev/stderr", "-serial", "chardev:console"]);
        command.args(["-device", "virtio-serial-pci", "-chardev", "stdio,id=agent,signal=off"]);
        command.args(["-device", &format!("virtserialport,chardev=agent,name={PORT}")]);
        Ok(command)
    }
}

/// The escaped path of a host's persistent disk, which is created on the first boot.
fn persistent_disk(host: &str) -> Result<String, LaunchError> {
    let path = broker::own_directory().map_err(|e| e.to_string())?.join(format!("{host}.disk"));
    if !path.exists() {
        make_disk(&path, None).map_err(|reason| format!("{reason}; disk faults require mke2fs (Debian: e2fsprogs)"))?;
    }
    Ok(escape_path(&path))
}

/// Creates an ext4 image. One that is populated from `contents` has no journal, since it need not survive a crash.
fn make_disk(path: &Path, contents: Option<&Path>) -> Result<(), LaunchError> {
    let made = fs::File::create(path).and_then(|file| file.set_len(DISK_BYTES));
    made.map_err(|e| format!("cannot create {}: {e}", path.display()))?;
    // `mke2fs` is usually not on an unprivileged user's PATH.
    let paths = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    let mut make = Command::new("mke2fs");
    make.args(["-q", "-t", "ext4", "-E", "lazy_itable_init=1,lazy_journal_init=1"]).env("PATH", paths);
    if let Some(folder) = contents {
        make.args(["-O", "^has_journal", "-d"]).arg(folder);
    }
    capture_output(make.arg(path))?;
    Ok(())
}

/// Escapes a path for a QEMU option by doubling its commas.
fn escape_path(path: &Path) -> String {
    path.display().to_string().replace(',', ",,")
}

/// Detects the format of a disk image.
fn format(disk: &Path) -> Result<&'static str, LaunchError> {
    let mut magic = [0; 4];
    let read = fs::File::open(disk).and_then(|mut file| io::Read::read_exact(&mut file, &mut magic));
    read.map_err(|e| format!("cannot read {}: {e}", disk.display()))?;
    Ok(if magic == *b"QFI\xfb" { "qcow2" } else { "raw" })
}

/// Prefers KVM if it works. Under nested virtualization KVM may be present but unusable, so this boots a test guest.
fn default_accelerator(kernel: &Kernel) -> &'static str {
    static KVM_WORKS: OnceLock<bool> = OnceLock::new();
    let works = KVM_WORKS.get_or_init(|| {
        fs::File::options().read(true).write(true).open("/dev/kvm").is_ok() && kvm_boots(kernel).unwrap_or(false)
    });
    if *works { "kvm" } else { "tcg" }
}

/// Whether KVM boots a kernel in time. The kernel finds no init and panics, which makes QEMU exit.
fn kvm_boots(kernel: &Kernel) -> io::Result<bool> {
    const BOOT_TIMEOUT: Duration = Duration::from_secs(4);
    let mut guest = Command::new(emulator())
        .args(["-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-machine", MACHINE])
        .args(["-accel", "kvm", "-cpu", "max", "-m", "192", "-append", "quiet panic=-1", "-kernel"])
        .arg(&kernel.image)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let began = Instant::now();
    while began.elapsed() < BOOT_TIMEOUT {
        if let Some(status) = guest.try_wait()? {
            return Ok(status.success());
        }
        thread::sleep(Duration::from_millis(5));
    }
    guest.kill()?;
    guest.wait()?;
    Ok(false)
}
