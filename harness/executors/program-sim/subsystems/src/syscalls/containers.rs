//! The hosts that run in container images. Their user IDs and file owners come from [`Users`].

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use duress_containers::{FileStatus, SystemCall, UnpackedImage, Users};
use duress_linux::notify::Condition;
use duress_supervisor::{Call, Context, Errno, Host, Outcome, Rule, Subsystem, Tid, control};

use crate::syscalls::identity::{self, Stat};

const SUBSYSTEM: &str = "containers";

/// The subsystem, which only a run with images needs. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Containers(Rc<RefCell<BTreeMap<Host, (UnpackedImage, Users)>>>);

impl Containers {
    /// Tells the supervisor which hosts have images. The controller calls this once for all hosts, and again for each host
    /// whose container it replaces.
    ///
    /// # Errors
    /// If an image cannot be read.
    pub fn announce(images: &[(Host, UnpackedImage)]) -> io::Result<()> {
        control::call::<_, Result<(), String>>(SUBSYSTEM, &images)?.map_err(io::Error::other)
    }

    fn set_images(&self, images: Vec<(Host, UnpackedImage)>) -> io::Result<()> {
        let mut hosts = self.0.borrow_mut();
        if hosts.is_empty() {
            let users = Users::of_run(images.iter().map(|(_, image)| image))?;
            hosts.extend(images.into_iter().zip(users).map(|((host, image), users)| (host, (image, users))));
            return Ok(());
        }
        for (host, new) in images {
            let (image, users) = hosts.get_mut(&host).ok_or(io::ErrorKind::NotFound)?;
            users.replace_container(&new)?;
            *image = new;
        }
        Ok(())
    }

    /// Whether a host runs in an image.
    pub fn contains(&self, host: Host) -> bool {
        self.0.borrow().contains_key(&host)
    }

    /// The supervisor's path for a program or a library of a host. In a container, that is the image's file.
    pub fn locate(&self, host: Host, path: &Path) -> PathBuf {
        match (self.0.borrow().get(&host), path.strip_prefix("/")) {
            (Some((image, _)), Ok(relative)) => image.root().join(relative),
            _ => path.into(),
        }
    }

    /// A path at which the supervisor can read the file behind a link in `/proc`. In a container, only the image's files
    /// have one, because all others may be on a disk with faults.
    pub fn readable(&self, host: Host, link: &Path) -> Option<PathBuf> {
        if !self.contains(host) {
            return Some(link.into());
        }
        let original = self.locate(host, &link.read_link().ok()?);
        let expected = original.symlink_metadata().ok()?.ino();
        let found = identity::of_path(libc::AT_FDCWD, link, 0).ok()?.id.1;
        // overlayfs changes the high bits.
        (expected as u32 == found as u32).then_some(original)
    }

    /// Gives the result of a `stat` the owner and the links that the file with the `real` status has in a container.
    pub(crate) fn complete(&self, call: &Call, real: &Stat, file: &mut Stat) {
        let status = FileStatus { device: real.device, inode: real.inode, mode: real.mode };
        let attributes =
            self.0.borrow_mut().get_mut(&call.host).and_then(|(_, users)| users.attributes(call.tid, status));
        if let Some((owner, links)) = attributes {
            (file.owner, file.links) = (owner, links.map_or(file.links, u64::from));
        }
    }
}

impl Subsystem for Containers {
    fn name(&self) -> &'static str {
        SUBSYSTEM
    }

    fn rules(&self) -> Vec<Rule> {
        let rule = |(number, condition)| match condition {
            Condition::Equals(argument, value) => Rule::StopIf(number, argument as u8, value as u32),
            Condition::Always | Condition::HasAny(..) => Rule::Stop(number),
        };
        Users::calls(false).into_iter().map(rule).collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let mut hosts = self.0.borrow_mut();
        let plain = SystemCall { thread: call.tid, number: call.number, args: call.args };
        let users = hosts.get_mut(&call.host).filter(|_| call.pid != cx.controller());
        match users.and_then(|(_, users)| users.handle(plain)) {
            Some(result) => result.map(Outcome::Return).map_err(|errno| Errno(errno as i32)),
            None => Ok(Outcome::Next),
        }
    }

    fn control(&mut self, _: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |images: Vec<(Host, UnpackedImage)>| {
            self.set_images(images).map_err(|error| error.to_string())
        })
    }
}
