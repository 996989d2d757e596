//! Runs a sequence in `steps.c`, on the disk or on a real file system.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;

use duress_disk::{FuseDisk, Model, PowerCut, SyncBehavior, intercept_calls};
use libc::{O_DIRECT, O_DSYNC};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

use super::reference::Reference;
use super::sequence::{SECTOR, SET_UP, Step};

/// The compiled `steps.c`, in a scratch directory in memory.
pub(super) struct Interpreter(tempfile::TempDir);

impl Interpreter {
    pub(super) fn compile() -> Interpreter {
        // The steps and their servers take turns, which is much faster on one CPU.
        let mut cpus = CpuSet::new();
        cpus.set(sched_getcpu().unwrap()).and_then(|()| sched_setaffinity(Pid::from_raw(0), &cpus)).unwrap();
        let this = Interpreter(tempfile::tempdir().unwrap());
        mount(Some("scratch"), this.scratch(), Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
        fs::write(this.scratch().join("steps.c"), include_str!("steps.c")).unwrap();
        let arguments = ["-O1", "-Wall", "-Wextra", "steps.c", "-o", "steps"];
        assert!(Command::new("cc").args(arguments).current_dir(this.scratch()).status().unwrap().success());
        this
    }

    pub(super) fn scratch(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn start(&self, directory: &Path) -> Session {
        let mut command = Command::new(self.scratch().join("steps"));
        let mut child = command.arg(directory).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Session { output: BufReader::new(child.stdout.take().unwrap()), child }
    }

    /// Runs steps on an empty disk, and cuts its power. With `is_cached`, files go through the page cache.
    pub(super) fn run_on_disk(&self, steps: &[Step], model: Model, cut: PowerCut, is_cached: bool) -> Outcome {
        let directory = tempfile::tempdir_in(self.scratch()).unwrap();
        let root: PathBuf = directory.path().join("data");
        fs::create_dir(&root).unwrap();
        let mut disk =
            Arc::new(if is_cached { FuseDisk::mount_cached(&root) } else { FuseDisk::mount(&root) }.unwrap());
        disk.set_model(model);
        let (mut session, intercepted) = intercept_calls(&disk, || self.start(&root));
        intercepted.unwrap();
        let mut outcome = execute(&mut disk, &mut session, steps);
        outcome.seen = session.list();
        disk.cut_power(cut).unwrap();
        outcome.left = Some(self.start(&root).list());
        disk.unmount().unwrap();
        outcome
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        umount2(self.scratch(), MntFlags::MNT_DETACH).unwrap();
    }
}

pub(super) struct Session {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Session {
    fn call(&mut self, line: &str) -> String {
        self.child.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes()).unwrap();
        (&mut self.output).lines().next().unwrap_or_else(|| panic!("`{line}` ended the interpreter")).unwrap()
    }

    pub(super) fn result_of(&mut self, line: &str) -> i64 {
        self.call(line).parse().unwrap()
    }

    /// Lists all files with their contents, and ends the process.
    pub(super) fn list(mut self) -> String {
        let listing = self.call("list .");
        self.child.wait().unwrap();
        listing
    }
}

/// The faults of a file system.
pub(super) trait Storage {
    fn set_failing(&mut self, fails: bool);

    fn fill(&mut self);

    fn perform(&mut self, session: &mut Session, step: &Step) -> i64 {
        session.result_of(&step.to_string())
    }

    fn after_step(&mut self) {}
}

impl Storage for Arc<FuseDisk> {
    fn set_failing(&mut self, fails: bool) {
        self.set(|conditions| conditions.syncs = if fails { SyncBehavior::Fail } else { SyncBehavior::Work });
    }

    fn fill(&mut self) {
        self.set(|conditions| conditions.full = true);
    }
}

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) reference: Reference,
    /// The steps that ran, each with its result or negated errno.
    pub(super) results: Vec<(Step, i64)>,
    /// The listings before and after the power loss. The second is missing if the file system does not mount.
    pub(super) seen: String,
    pub(super) left: Option<String>,
    /// Whether a full disk had blocks that the test could not take.
    pub(super) has_spare_blocks: bool,
}

/// Adapts a step to the earlier ones, or skips it.
fn adapt(step: &Step, Outcome { reference, results, .. }: &Outcome) -> Option<Step> {
    let flags = |slot: &usize| reference.descriptor(*slot).map(|(_, flags)| flags & (O_DIRECT | O_DSYNC));
    match step {
        Step::Write(slot, range, value) if flags(slot)? & O_DIRECT != 0 => {
            Some(Step::Write(*slot, range.start / SECTOR * SECTOR..range.end.next_multiple_of(SECTOR), *value))
        }
        // Without dirty data, the device would fail a write of the journal, which shuts the file system down.
        Step::Failing(sync) => match (&**sync, results.last()?) {
            (Step::Fsync(slot), (Step::Write(written, ..), 1..)) => slot == written && flags(slot)? == 0,
            (Step::Write(slot, ..), _) => flags(slot)? == O_DSYNC,
            _ => false,
        }
        .then(|| step.clone()),
        // On a real file system, the store may raise SIGBUS.
        Step::Store(..) if results.iter().any(|(earlier, _)| matches!(earlier, Step::Fill)) => None,
        _ => Some(step.clone()),
    }
}

pub(super) fn execute(storage: &mut dyn Storage, session: &mut Session, steps: &[Step]) -> Outcome {
    let mut outcome = Outcome::default();
    for step in SET_UP.iter().chain(steps) {
        let Some(step) = adapt(step, &outcome) else { continue };
        if let Step::Failing(_) = step {
            storage.set_failing(true);
        }
        let result = storage.perform(session, &step);
        match step {
            Step::Failing(_) => storage.set_failing(false),
            Step::Fill => storage.fill(),
            _ => {}
        }
        storage.after_step();
        outcome.reference.record(&step, result);
        outcome.results.push((step, result));
    }
    outcome
}
