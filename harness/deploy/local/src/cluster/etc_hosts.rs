//! Replaces `/etc/hosts` in the sandbox's mount namespace, so that programs can resolve host names.

use std::env;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process;
use std::time::SystemTime;

use nix::mount::{MsFlags, mount};

const FILE: &str = "/etc/hosts";

/// The unlinked file that is bind-mounted over `/etc/hosts`.
#[derive(Debug)]
pub struct EtcHosts(File);

impl EtcHosts {
    /// Mounts a file with these entries over `/etc/hosts`.
    ///
    /// # Errors
    /// If the file cannot be created or mounted. Nothing is left behind.
    pub fn install<'h>(hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<EtcHosts> {
        // A bind mount needs a path. Prefer the sandbox's private /dev/shm, so that a kill before the unlink leaks
        // nothing.
        let (path, file) = create(Path::new("/dev/shm")).or_else(|_| create(&env::temp_dir()))?;
        let mut names = EtcHosts(file);
        let nothing = None::<&str>;
        let mounted =
            names.write(hosts).and_then(|()| Ok(mount(Some(&path), FILE, nothing, MsFlags::MS_BIND, nothing)?));
        fs::remove_file(&path)?;
        mounted.map(|()| names)
    }

    /// Replaces the file's entries.
    pub fn write<'h>(&mut self, hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<()> {
        let mut text = String::from("127.0.0.1 localhost\n");
        for (address, name) in hosts {
            // Writing to a `String` cannot fail.
            let _ = writeln!(text, "{address} {name}");
        }
        self.0.rewind()?;
        self.0.write_all(text.as_bytes())?;
        self.0.set_len(text.len() as u64)
    }
}

/// Creates a uniquely named file. The name includes the time because PIDs repeat across sandboxes.
fn create(folder: &Path) -> io::Result<(PathBuf, File)> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let path = folder.join(format!("duress-hosts-{}-{}", process::id(), now.as_nanos()));
    // Never write to an existing file.
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
    Ok((path, file))
}
