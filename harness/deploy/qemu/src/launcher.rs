//! Virtual machines of QEMU: a kernel of this machine's, and this program as all there is on it.

mod boot;

use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use duress_agent::command::{is_there, printed, setting};
use duress_agent::executable::PROGRAM;
use duress_agent::{KERNEL_CLOCKS_PARAMETER, Wanted, World, broker};
use duress_deploy_api::clocks::Whose;
use duress_deploy_api::{Family, HostSpec, Places};
use nix::sys::prctl;
use nix::sys::signal::Signal;

use boot::{Kernel, Root};

/// The kernel to boot, unless one is found.
const KERNEL: &str = "DURESS_KERNEL";
/// What guests are run by: `kvm` or `tcg`.
const ACCELERATOR: &str = "DURESS_VM_ACCELERATOR";
/// Where the program is in a machine.
pub(crate) const FOLDER: &str = "/.duress";
/// Where its kernel's modules are, in the order in which they are loaded.
pub(crate) const MODULES: &str = "/.duress/modules";
/// The name of the port that leads to the controller.
pub(crate) const PORT: &str = "duress";
/// The name of the disk with what outlasts a power loss.
pub(crate) const KEPT: &str = "duress-kept";
/// How much fits on it.
const ROOM: u64 = 4 << 30;
/// What a machine needs of its kernel, beside what is built in.
const NEEDED: &[&str] = &["virtio_pci", "virtio_console", "veth", "fuse"];
/// What it needs beside that for a disk of ours.
const NEEDED_TO_KEEP: &[&str] = &["virtio_blk", "crc32c_generic", "ext4"];
/// And for one of the user's, with the file systems that are on most.
const NEEDED_FOR_DISKS: &[&str] = &["virtio_blk", "crc32c_generic", "ext4", "xfs"];

/// What a kernel is told so that it boots sooner, most of all where it is emulated: nobody attacks it, and programs that
/// are always at the same addresses are translated once.
const QUICK: &str = "quiet mitigations=off cryptomgr.notests init_on_alloc=0 nokaslr norandmaps no_timer_check";

/// What the emulator makes.
const MACHINE: &str = if cfg!(target_arch = "aarch64") { "virt" } else { "q35" };

/// Virtual machines.
pub(crate) struct Machines;

/// The emulator of machines like this one.
fn emulator() -> String {
    format!("qemu-system-{}", std::env::consts::ARCH)
}

impl World for Machines {
    fn name(&self) -> &'static str {
        "vm"
    }

    fn about(&self) -> &'static str {
        "virtual machines of QEMU, one for each node"
    }

    fn check(&self, _: &[HostSpec], places: &Places) -> Result<(), String> {
        places.without_images().map_err(|e| e.words)?;
        if places.size.cpu_millis.is_some_and(|millis| !millis.is_multiple_of(1000)) {
            return Err("machines have whole processors; make `hosts.cpus` a whole number".into());
        }
        if let Some(disk) = &places.disk {
            fs::File::open(disk).map_err(|e| format!("can't read {}: {e}", disk.display()))?;
        }
        let emulator = emulator();
        if !is_there(&emulator) {
            return Err(format!("there is no {emulator} on the PATH; install QEMU (Debian: qemu-system-x86)"));
        }
        Kernel::find().map(|_| ())
    }

    fn takes(&self, family: Family) -> &'static str {
        match family {
            Family::Links | Family::Frames => "the kernel's module `veth`",
            Family::Processes | Family::Clocks => "nothing",
            Family::Disks => "`mke2fs`, and the kernel's modules `fuse` and `ext4`",
        }
    }

    /// The disk that its programs are on, if they are on one.
    fn place(&self, _: usize, _: &str, places: &Places) -> Option<String> {
        places.disk.as_ref().map(|disk| disk.to_string_lossy().into_owned())
    }

    /// A machine doesn't notice that nobody listens to it, and nothing on it is to be kept.
    fn ends_by_itself(&self) -> bool {
        false
    }

    fn has_monitors(&self) -> bool {
        true
    }

    fn command(&self, wanted: &Wanted) -> Result<Command, String> {
        let kernel = Kernel::find()?;
        let (memory, for_disks) = match (&wanted.place, wanted.keeps) {
            (Some(_), _) => (512, NEEDED_FOR_DISKS),
            (None, true) => (256, NEEDED_TO_KEEP),
            (None, false) => (192, &[][..]),
        };
        let memory = wanted.size.memory_mb.unwrap_or(memory);
        let cpus = wanted.size.cpu_millis.map_or(1, |millis| millis / 1000).to_string();
        let mut command = Command::new(emulator());
        // SAFETY: a single system call on nothing but numbers.
        #[expect(unsafe_code, reason = "only the child itself can ask to die with whoever started it")]
        unsafe {
            command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?));
        }
        let accelerator = setting(ACCELERATOR).unwrap_or_else(|| usual_accelerator(&kernel).into());
        command.args(["-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-name", &wanted.host]);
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
        if let Some(disk) = &wanted.place {
            // What is written to it goes with the machine.
            let file = told(Path::new(disk));
            let drive = format!("file={file},format={},if=none,id=disk,snapshot=on", format(Path::new(disk))?);
            command.args(["-drive", &drive, "-device", "virtio-blk-pci,drive=disk"]);
        }
        if wanted.keeps {
            // What it has written is safe here, whatever becomes of the machine, so nothing need be synced once more.
            let drive =
                format!("file={},format=raw,if=none,id=kept,cache=unsafe,file.locking=off", kept(&wanted.host)?);
            command.args(["-drive", &drive, "-device", &format!("virtio-blk-pci,drive=kept,serial={KEPT}")]);
        }
        let folder = broker::own_folder().map_err(|e| e.to_string())?;
        let monitor = told(&folder.join(broker::monitor_of(&wanted.host)));
        command.args(["-qmp", &format!("unix:{monitor},server=on,wait=off")]);
        command.arg("-kernel").arg(&kernel.image);
        let first = match Root::of(&kernel, for_disks)? {
            Root::Disk(disk) => {
                let drive = format!("file={},format=raw,if=none,id=root,snapshot=on", told(&disk));
                command.args(["-drive", &drive, "-device", "nvme,drive=root,serial=duress-root"]);
                "root=/dev/nvme0n1 rootfstype=ext4 rootflags=noinit_itable rootwait rw devtmpfs.mount=0 init"
            }
            Root::Archive(archive) => {
                command.arg("-initrd").arg(archive);
                "rootfstype=ramfs rdinit"
            }
        };
        let console = if cfg!(target_arch = "aarch64") { "ttyAMA0" } else { "ttyS0" };
        // What the kernel doesn't know becomes the first process's environment. That one finds its libraries by it:
        // until /proc is there, it can't tell where it is itself.
        let libraries = format!("LD_LIBRARY_PATH={FOLDER}");
        let clocks = if wanted.clocks == Whose::Machine { KERNEL_CLOCKS_PARAMETER } else { "" };
        let boots =
            format!("console={console} {QUICK} panic=-1 {clocks} {libraries} {first}={FOLDER}/{PROGRAM} -- machine");
        command.args(["-append", &boots]);
        // The kernel's last words are on standard error, and the agent speaks on the port.
        command.args(["-chardev", "file,id=console,append=on,path=/dev/stderr", "-serial", "chardev:console"]);
        command.args(["-device", "virtio-serial-pci", "-chardev", "stdio,id=agent,signal=off"]);
        command.args(["-device", &format!("virtserialport,chardev=agent,name={PORT}")]);
        Ok(command)
    }
}

/// A host's disk with what outlasts a power loss: an empty one, unless the machine was there before.
fn kept(host: &str) -> Result<String, String> {
    let path = broker::own_folder().map_err(|e| e.to_string())?.join(format!("{host}.disk"));
    if !path.exists() {
        make_disk(&path, None).map_err(|why| format!("{why}; harm of disks takes it (Debian: e2fsprogs)"))?;
    }
    Ok(told(&path))
}

/// Makes a disk with a file system: an empty one, or one with what is in a folder, which nobody needs after a crash.
fn make_disk(path: &Path, with: Option<&Path>) -> Result<(), String> {
    let made = fs::File::create(path).and_then(|file| file.set_len(ROOM));
    made.map_err(|e| format!("can't make {}: {e}", path.display()))?;
    // Users don't have its folder on their PATH.
    let paths = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    let mut make = Command::new("mke2fs");
    make.args(["-q", "-t", "ext4", "-E", "lazy_itable_init=1,lazy_journal_init=1"]).env("PATH", paths);
    if let Some(folder) = with {
        make.args(["-O", "^has_journal", "-d"]).arg(folder);
    }
    printed(make.arg(path)).map(drop)
}

/// A path among the emulator's options: its commas are doubled.
fn told(path: &Path) -> String {
    path.display().to_string().replace(',', ",,")
}

/// How a disk is written down in its file.
fn format(disk: &Path) -> Result<&'static str, String> {
    let mut first = [0; 4];
    let read = fs::File::open(disk).and_then(|mut file| io::Read::read_exact(&mut file, &mut first));
    read.map_err(|e| format!("can't read {}: {e}", disk.display()))?;
    Ok(if first == *b"QFI\xfb" { "qcow2" } else { "raw" })
}

/// The processor runs guests itself where it can. On machines that are guests themselves it may be that KVM is there, and
/// no guest gets anywhere: so one is tried.
fn usual_accelerator(kernel: &Kernel) -> &'static str {
    static KNOWN: OnceLock<bool> = OnceLock::new();
    let works = KNOWN.get_or_init(|| {
        fs::File::options().read(true).write(true).open("/dev/kvm").is_ok() && a_guest_runs(kernel).unwrap_or(false)
    });
    if *works { "kvm" } else { "tcg" }
}

/// Whether KVM boots a kernel in time. It has nothing to run, gives up, and the emulator ends.
fn a_guest_runs(kernel: &Kernel) -> io::Result<bool> {
    const PATIENCE: Duration = Duration::from_secs(4);
    let mut guest = Command::new(emulator())
        .args(["-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-machine", MACHINE])
        .args(["-accel", "kvm", "-cpu", "max", "-m", "192", "-append", "quiet panic=-1", "-kernel"])
        .arg(&kernel.image)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if let Some(status) = guest.try_wait()? {
            return Ok(status.success());
        }
        thread::sleep(Duration::from_millis(5));
    }
    guest.kill()?;
    guest.wait()?;
    Ok(false)
}
