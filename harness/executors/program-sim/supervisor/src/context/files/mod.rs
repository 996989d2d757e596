//! The subsystems' access to the programs' open files, whether simulated or real.

mod real;

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use duress_kernel::{Kind, Stored};
use nix::sys::epoll::{EpollEvent, EpollFlags};

pub(super) use self::real::{RealFiles, pipe_capacity};
use crate::sys::{self, Identity};
use crate::{Call, Context, Errno, FileId, Pid, Tid};

impl Context {
    fn check_files(&mut self, result: Result<(), Errno>) {
        if let Err(errno) = result {
            self.abort(format!("cannot keep track of the programs' descriptors: {errno}"));
        }
    }

    /// The file behind the descriptor in argument `index` of a call. A call that has blocked keeps its file.
    pub fn file(&mut self, call: &Call, index: usize) -> Result<FileId, Errno> {
        match self.kernel.file_of(call).filter(|_| index == 0) {
            Some(file) => Ok(file),
            None => self.resolve(call, call.args[index] as i32),
        }
    }

    /// The file behind one of the caller's descriptors.
    pub fn resolve(&mut self, call: &Call, fd: i32) -> Result<FileId, Errno> {
        self.with_machine(call, |kernel, machine| kernel.resolve(machine, call, fd))
    }

    /// The identity of a real file. Sockets, pipes and eventfds that are simulated may have none.
    pub fn identity(&self, file: FileId) -> Option<Identity> {
        match self.kernel.file(file).stored.get() {
            Some(Stored { inode, is_directory, .. }) => {
                let kind = if is_directory { libc::S_IFDIR } else { libc::S_IFREG };
                Some(Identity { id: (inode.device, inode.number), kind, special: (0, 0) })
            }
            None => self.files.identities.get(&file).copied(),
        }
    }

    /// The file behind a thread's descriptor, if its table has it.
    pub fn lookup(&self, tid: Tid, fd: i32) -> Option<FileId> {
        self.kernel.lookup(self.scheduled(tid)?.process, fd)
    }

    /// The files in the table of a process, which has all of its simulated ones.
    pub fn simulated_files(&self, pid: Pid) -> Vec<FileId> {
        let Ok(id) = self.process(pid).map(|process| process.id) else { return Vec::new() };
        self.kernel.descriptors(id).filter_map(|fd| self.kernel.lookup(id, fd)).collect()
    }

    /// Marks a thread's descriptor of a regular file as a log, to which writes are [free](Call::is_free).
    pub fn mark_log(&mut self, tid: Tid, fd: i32, inode: duress_kernel::Inode) {
        if let Some(process) = self.scheduled(tid).map(|thread| thread.process) {
            // A full table ends the simulation.
            let _ = self.kernel.adopt_log(process, fd, inode);
        }
    }

    /// The supervisor's duplicate of a foreign file. It must not outlive the current call.
    pub fn duplicate(&self, file: FileId) -> Option<Rc<OwnedFd>> {
        self.files.duplicates.get(&file).cloned()
    }

    /// Creates a simulated file for a new descriptor of the caller, which becomes its placeholder.
    pub fn simulate_descriptor(
        &mut self,
        call: &Call,
        fd: i32,
        kind: Kind,
        is_nonblocking: bool,
    ) -> Result<FileId, Errno> {
        let process = self.kernel.thread(call.thread).process;
        let file = self.kernel.create_file(kind, is_nonblocking)?;
        self.files.forget(file);
        self.kernel.install(process, fd, Some(file)).map(|()| file)
    }

    /// Keeps the placeholder of a channel or counter open. A program can find a pipe again by its inode.
    pub(super) fn keep_placeholder(&mut self, file: FileId, real: OwnedFd, is_pipe: bool) -> Result<(), Errno> {
        if is_pipe {
            let identity = sys::identity(&real)?;
            self.files.identities.insert(file, identity);
            self.files.placeholders.entry(identity.id).or_insert(file);
        }
        self.files.duplicates.insert(file, Rc::new(real));
        Ok(())
    }

    /// Leaves a simulated pipe, socket pair or eventfd to Linux from now on. Other files are unaffected.
    pub fn hand_over(&mut self, file: FileId) {
        let result = self.files.hand_over(&mut self.kernel, file);
        self.check_files(result);
    }

    /// Keeps a socket alive for as long as its placeholder exists, because a program is sending it to another.
    pub(super) fn keep_sent_socket(&mut self, file: FileId, real: &OwnedFd) -> Result<(), Errno> {
        if self.files.sent.insert(file) {
            self.kernel.retain(file);
            let identity = sys::identity(real)?;
            self.files.identities.insert(file, identity);
            self.files.placeholders.insert(identity.id, file);
            // A socket that is not connected is always writable.
            self.files.survivors.add(real, EpollEvent::new(EpollFlags::EPOLLOUT, file.number().into()))?;
        }
        Ok(())
    }

    /// Keeps an epoll instance or a timerfd open, because a program is sending it to another.
    pub(super) fn keep_sent_instance(&mut self, file: FileId, real: OwnedFd) -> Result<(), Errno> {
        sys::is_same_file(&real, &real)?;
        if self.files.sent_instances.iter().all(|(other, _)| *other != file) {
            self.kernel.retain(file);
            self.files.sent_instances.push((file, real));
        }
        Ok(())
    }

    /// Sets the signals of a signalfd of the caller, which may be new.
    pub(super) fn set_signalfd(&mut self, call: &Call, fd: i32, mask: u64) -> Result<(), Errno> {
        let file = match self.kernel.lookup(self.kernel.thread(call.thread).process, fd) {
            Some(file) => file,
            None => self.simulate_descriptor(call, fd, Kind::Foreign, false)?,
        };
        self.files.duplicates.insert(file, Rc::new(self.borrow(call.tid, fd)?));
        self.files.signal_masks.insert(file, mask);
        self.notify_signalfds();
        Ok(())
    }

    /// Lets the watchers of all signalfds look for new signals.
    pub(super) fn notify_signalfds(&mut self) {
        for file in self.files.signal_masks.keys() {
            if !self.kernel.file(*file).is_closed() {
                self.kernel.notify(*file, libc::POLLIN as u32);
            }
        }
    }

    /// The current `poll` events of a foreign file, as the caller sees them.
    pub fn events(&self, call: &Call, file: FileId) -> u32 {
        self.files.events(file, call.tid)
    }

    /// Releases the real files that the programs have closed.
    pub(crate) fn close_files(&mut self) {
        if !self.files.sent.is_empty() {
            let result = self.files.release_sent(&mut self.kernel);
            self.check_files(result);
        }
        while let Some(file) = self.kernel.take_changed() {
            if let Kind::Socket(_) = self.kernel.file(file).kind {
                self.files.changed_sockets.push(file);
            } else {
                let result = self.files.close(&mut self.kernel, file);
                self.check_files(result);
            }
        }
    }

    /// Takes the sockets that the programs have read from, written to or closed, in that order. The caller must
    /// [remove](Self::remove_socket) the closed ones.
    pub fn take_changed_sockets(&mut self) -> Vec<FileId> {
        self.close_files();
        let mut sockets = std::mem::take(&mut self.files.changed_sockets);
        let mut seen = BTreeSet::new();
        sockets.reverse();
        sockets.retain(|file| seen.insert(*file));
        sockets
    }

    /// Removes a socket that the programs have closed.
    pub fn remove_socket(&mut self, file: FileId) {
        self.files.forget(file);
        self.kernel.remove_file(file);
    }

    /// Reports new events of a socket to its watchers, and to the owner of its signal.
    pub fn notify_socket(&mut self, file: FileId, events: u32) {
        if !self.kernel.file(file).is_closed() {
            self.kernel.notify(file, events);
            self.files.owners.get(&file).copied().into_iter().for_each(|(pid, signal)| self.signal(pid, signal));
        }
    }

    /// Wakes the threads that wait for foreign files.
    pub(crate) fn collect_events(&mut self) {
        self.kernel.forget_stale_events();
        if !self.files.duplicates.is_empty() {
            let result = self.files.collect(&mut self.kernel, None);
            self.check_files(result);
        }
        std::mem::take(&mut self.files.signalled).into_iter().for_each(|pid| self.signal_sent(pid));
    }
}
