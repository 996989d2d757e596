//! Replaces `/etc/hosts` and the resolver's settings in the sandbox's mount namespace, so that programs can resolve host
//! names.

use std::env;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process;
use std::time::SystemTime;

use nix::mount::{MsFlags, mount};

const NOTHING: Option<&str> = None;
const RESOLVER_SETTINGS: &str = "nameserver 127.0.0.1\n";

/// The unlinked file that is bind-mounted over `/etc/hosts`.
#[derive(Debug)]
pub struct EtcHosts {
    file: File,
    /// If set, the file has only `localhost`.
    uses_dns: bool,
}

impl EtcHosts {
    /// Mounts a file with these entries over `/etc/hosts`.
    ///
    /// # Errors
    /// If the file cannot be created or mounted. Nothing is left behind.
    pub fn install<'h>(hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<EtcHosts> {
        let mut names = EtcHosts { file: cover("/etc/hosts")?, uses_dns: false };
        names.write(hosts).map(|()| names)
    }

    /// Replaces the file's entries.
    pub fn write<'h>(&mut self, hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<()> {
        let mut text = String::from("127.0.0.1 localhost\n");
        for (address, name) in hosts.filter(|_| !self.uses_dns) {
            // Writing to a `String` cannot fail.
            let _ = writeln!(text, "{address} {name}");
        }
        self.file.rewind()?;
        self.file.write_all(text.as_bytes())?;
        self.file.set_len(text.len() as u64)
    }

    /// Removes the entries for good, and directs each host's lookups to its [`resolver_socket`].
    ///
    /// # Errors
    /// If a file cannot be replaced.
    pub fn use_dns(&mut self) -> io::Result<()> {
        // The defaults for missing files have the same effect.
        if fs::read("/etc/resolv.conf").is_ok_and(|settings| settings != RESOLVER_SETTINGS.as_bytes()) {
            cover("/etc/resolv.conf")?.write_all(RESOLVER_SETTINGS.as_bytes())?;
        }
        // systemd-resolved and nscd would answer from outside the sandbox.
        if let Ok(sources) = fs::read_to_string("/etc/nsswitch.conf") {
            let others = sources.lines().filter(|line| !line.trim_start().starts_with("hosts:"));
            let lines: Vec<&str> = others.chain(["hosts: files dns\n"]).collect();
            cover("/etc/nsswitch.conf")?.write_all(lines.join("\n").as_bytes())?;
        }
        if Path::new("/run/nscd/socket").exists() {
            cover("/run/nscd/socket")?;
        }
        self.uses_dns = true;
        self.write(std::iter::empty())
    }
}

/// Opens the socket at which the DNS queries of the calling thread's host arrive.
///
/// # Errors
/// If the port cannot be bound.
pub fn resolver_socket() -> io::Result<UdpSocket> {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 53))
}

/// Mounts an empty, unlinked file over another one, for this process and for the programs.
fn cover(target: &str) -> io::Result<File> {
    // A bind mount needs a path. Prefer the sandbox's private /dev/shm, so that a kill before the unlink leaks nothing.
    let (path, file) = create(Path::new("/dev/shm")).or_else(|_| create(&env::temp_dir()))?;
    let mounted = mount(Some(&path), target, NOTHING, MsFlags::MS_BIND, NOTHING);
    let mounted = mounted.map_err(io::Error::from).and_then(|()| duress_view::cover_file(&path, target.as_ref()));
    fs::remove_file(&path)?;
    mounted.map(|()| file)
}

/// Creates a uniquely named file. The name includes the time because PIDs repeat across sandboxes.
fn create(folder: &Path) -> io::Result<(PathBuf, File)> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let path = folder.join(format!("duress-hosts-{}-{}", process::id(), now.as_nanos()));
    // Never write to an existing file.
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
    Ok((path, file))
}
