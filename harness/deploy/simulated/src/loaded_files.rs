//! Records the executables and libraries of a run. A replay is exact only with the same ones.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::rc::Rc;

use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

/// The protection with which dynamic loaders map code.
pub(crate) const CODE: u32 = (libc::PROT_READ | libc::PROT_EXEC) as u32;

/// A shared set of paths, as the programs see them. An image is recorded as a whole.
#[derive(Clone, Debug)]
pub(crate) struct LoadedFiles(Rc<RefCell<BTreeSet<PathBuf>>>, Containers);

impl LoadedFiles {
    pub(crate) fn new(containers: Containers) -> LoadedFiles {
        LoadedFiles(Rc::default(), containers)
    }

    /// Takes the recorded files that still exist.
    pub(crate) fn take(&self) -> impl Iterator<Item = PathBuf> {
        self.0.take().into_iter().filter(|path| path.is_file())
    }
}

impl Subsystem for LoadedFiles {
    fn name(&self) -> &'static str {
        "loaded-files"
    }

    fn rules(&self) -> Vec<Rule> {
        vec![Rule::StopIf(libc::SYS_mmap, 2, CODE)]
    }

    fn syscall(&mut self, _cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if call.number == libc::SYS_mmap && call.args[2] as u32 == CODE && !self.1.contains(call.host) {
            self.0.borrow_mut().extend(fs::read_link(format!("/proc/{}/fd/{}", call.tid, call.args[4] as i32)));
        }
        Ok(Outcome::Next)
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        let mut files = self.0.borrow_mut();
        if !self.1.contains(cx.host(pid))
            && fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|executable| files.insert(executable))
        {
            // The kernel has also mapped the dynamic loader.
            let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
            files.extend(maps.lines().filter_map(|line| Some(PathBuf::from(&line[line.find('/')?..]))));
        }
    }
}
