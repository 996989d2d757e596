//! The hosts' names, for programs that look each other or themselves up by them: `/etc/hosts`, as every
//! process of the sandbox sees it. Outside nothing changes: the sandbox has mounts of its own.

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

/// The file that lies over `/etc/hosts`. It has no name of its own any more.
#[derive(Debug)]
pub(super) struct Names(File);

impl Names {
    /// Lays a file with all hosts over `/etc/hosts`.
    ///
    /// # Errors
    /// If it can't be made or mounted; then names can't be looked up, and nothing is left.
    pub(super) fn publish<'h>(hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<Names> {
        // Only what has a name can be mounted. The sandbox has shared memory of its own, so that name is not left
        // behind by a kill before it is removed.
        let (path, file) = create(Path::new("/dev/shm")).or_else(|_| create(&env::temp_dir()))?;
        let mut names = Names(file);
        let nothing = None::<&str>;
        let mounted =
            names.write(hosts).and_then(|()| Ok(mount(Some(&path), FILE, nothing, MsFlags::MS_BIND, nothing)?));
        fs::remove_file(&path)?;
        mounted.map(|()| names)
    }

    /// Writes the names with the addresses that the hosts have now.
    pub(super) fn write<'h>(&mut self, hosts: impl Iterator<Item = (Ipv4Addr, &'h str)>) -> io::Result<()> {
        let mut text = String::from("127.0.0.1 localhost\n");
        for (address, name) in hosts {
            // Strings take everything.
            let _ = writeln!(text, "{address} {name}");
        }
        self.0.rewind()?;
        self.0.write_all(text.as_bytes())?;
        self.0.set_len(text.len() as u64)
    }
}

/// A new file in a folder. Process numbers repeat from sandbox to sandbox, times hardly do.
fn create(folder: &Path) -> io::Result<(PathBuf, File)> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let path = folder.join(format!("duress-hosts-{}-{}", process::id(), now.as_nanos()));
    // Nobody else's file is ever written to.
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
    Ok((path, file))
}
