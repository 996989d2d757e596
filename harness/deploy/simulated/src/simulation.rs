//! Assembles the supervisor and its subsystems.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use duress_deploy_api::Error;
use duress_program_sim_api::{STOPS_FILE, SimulationOptions, SimulationRecord};
use duress_secrets::Mask;
use duress_subsystems::disk::DiskSubsystem;
use duress_subsystems::network::Network;
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Config, End, Subsystem};

use crate::backtrace::Backtraces;
use crate::coverage::Coverage;
use crate::debug::{Debugger, GdbServer};
pub(crate) use crate::deployment::deploy;
use crate::loaded_files::LoadedFiles;
use crate::locks::Locks;
use crate::lookups::Lookups;
use crate::origin::Origin;
use crate::output_limit::OutputLimit;
use crate::preemptions::Preemptions;
use crate::process_control::ProcessControl;
use crate::profiler::Profiler;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::requests::Requests;
use crate::sandbox::{RUN_DIRECTORY, Sandbox};
use crate::side_effects::SideEffects;
use crate::storm_watch::StormWatch;
use crate::traps::Traps;

/// Checks that the kernel allows tracing. Yama's lower levels do not restrict the root of a user namespace.
pub(crate) fn check_machine() -> Result<(), Error> {
    if fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").is_ok_and(|scope| scope.trim() == "3") {
        return Err(Error::failed("simulating programs requires ptrace, which kernel.yama.ptrace_scope = 3 disables"));
    }
    Ok(())
}

/// Runs a program and its descendants in virtual time, from within [`Sandbox::run`]. Returns the program's exit code,
/// or 0 if the record says that the simulation ended first. The run's events are recorded if there is a `mask` for them.
///
/// # Errors
/// If the supervisor or the program cannot be started.
pub fn simulate(
    sandbox: &Sandbox,
    program: &str,
    args: &[OsString],
    seed: u64,
    options: &SimulationOptions,
    mask: Option<Mask>,
) -> io::Result<(i32, SimulationRecord)> {
    let directory = Path::new(RUN_DIRECTORY);
    let mut network = Network::new(seed);
    let sockets = network.tables();
    let containers = Containers::default();
    let origin = Origin::default();
    let recorder = mask.map(|mask| Recorder::new(origin.clone(), mask, &mut network));
    let observers = (origin.clone(), recorder.clone());
    let (debugger, cores) = Debugger::new(options, observers, directory, &mut network, containers.clone());
    let shared = sandbox.coverage.as_ref().map(File::try_clone).transpose()?;
    let coverage =
        shared.map(|shared| Coverage::new(shared, options.max_covered_bytes, origin.clone(), containers.clone()));
    let directory_for_gdb = sandbox.real_directory.as_ref().map(File::try_clone).transpose()?;
    let gdb = options
        .gdb
        .clone()
        .zip(directory_for_gdb)
        .map(|(target, directory)| GdbServer::new(target, options.until_ns, origin.clone(), directory));
    let progress = sandbox.progress.as_ref().map(File::try_clone).transpose()?;
    let progress = progress.map(|file| Progress::new(file, origin.clone()));
    let loaded = LoadedFiles::new(containers.clone());
    let preemptions = Preemptions::new(origin.clone(), recorder.clone());
    let has_profile = options.profile && !options.is_isolated();
    let profiler = Profiler::new(origin.clone(), has_profile.then(|| preemptions.began.clone()));
    let profile = profiler.profile.clone();
    let mut traps = Traps::new(origin, &mut network, options.callers);
    traps.moved = options.moved_trap.clone().zip(recorder.clone());
    let processes = ProcessControl::new(recorder.clone());
    let firings = traps.firings.clone();
    let side_effects = SideEffects::default();
    let side_effect = side_effects.first.clone();
    // The first subsystem that claims a call handles it, so generic I/O comes last.
    let mut subsystems: Vec<Box<dyn Subsystem>> = vec![
        Box::new(debugger),
        Box::new(loaded.clone()),
        Box::new(processes),
        Box::new(Requests::default()),
        Box::new(network),
    ];
    if options.is_preparation {
        subsystems.insert(0, Box::new(side_effects));
    }
    // The network reports its packets before the traps settle.
    subsystems.push(Box::new(traps));
    subsystems.push(Box::new(preemptions));
    subsystems.push(Box::new(profiler));
    subsystems.push(Box::new(Backtraces::default()));
    // It writes its file after the debugger has read the last log lines.
    subsystems.extend(recorder.map(|recorder| Box::new(recorder) as Box<dyn Subsystem>));
    if options.records_lookups() {
        subsystems.push(Box::new(Lookups::new(containers.clone(), sandbox.mounted_paths(), options.is_preparation)));
    }
    subsystems.push(Box::new(Locks::new(containers.clone())));
    subsystems.push(Box::new(OutputLimit::new(directory)));
    let storm_watch = StormWatch::new(directory);
    let main_began = storm_watch.main_began.clone();
    subsystems.push(Box::new(storm_watch));
    subsystems.extend((!sandbox.images.0.is_empty()).then(|| Box::new(containers.clone()) as Box<dyn Subsystem>));
    subsystems.extend(duress_subsystems::syscalls::subsystems(sockets, containers));
    subsystems.push(Box::new(DiskSubsystem::default()));
    subsystems.push(Box::new(duress_subsystems::syscalls::Io::default()));
    subsystems.extend(coverage.clone().map(|coverage| Box::new(coverage) as Box<dyn Subsystem>));
    subsystems.extend(progress.map(|progress| Box::new(progress) as Box<dyn Subsystem>));
    // gdb sees a new program after all others have prepared it.
    subsystems.extend(gdb.map(|gdb| Box::new(gdb) as Box<dyn Subsystem>));

    // The file exists with and without the option, so that descriptor and inode numbers do not depend on it.
    let stops = File::create(directory.join(STOPS_FILE))?;
    let (trace, _unused) = if options.stops { (Some(stops), None) } else { (None, Some(stops)) };
    let args = args.into();
    let env = sandbox.environment();
    let shim = !options.is_isolated() && options.gdb.is_none();
    let config = Config { args, env, seed, cpus: sandbox.cpus, trace, shim, ..Config::new(program) };
    let report = duress_supervisor::run(config, subsystems)?;
    if !options.stops {
        fs::remove_file(directory.join(STOPS_FILE))?;
    }

    let profile = profile.take();
    let mut record = SimulationRecord {
        trace_hash: format!("{:016x}", crate::output_hash::fold_output(report.stop_hash, directory)?),
        message_hash: format!("{:016x}", report.message_hash),
        stops: report.stops,
        direct_messages: report.direct_messages,
        direct_disk_calls: report.direct_disk_calls,
        virtual_ns: report.virtual_time,
        real_main_ns: main_began.get().map_or(0, |began| began.elapsed().as_nanos() as u64),
        cores: cores.take(),
        files: loaded.take().map(|path| (path.display().to_string(), path)).collect(),
        blocks: coverage.as_ref().map(Coverage::results),
        firings: firings.take(),
        has_threads: profile.has_threads,
        shared_instructions: has_profile.then(|| profile.instructions.into_values().collect()),
        side_effect: side_effect.get().cloned(),
        refusals: report.refusals,
        ..SimulationRecord::default()
    };
    let mut status = ExitStatus::default();
    match report.end {
        End::Exited(raw) => status = ExitStatus::from_raw(raw),
        End::Halted => record.stopped = true,
        End::Aborted(reason) => record.aborted = Some(reason),
    }
    Ok((status.code().unwrap_or(128 + status.signal().unwrap_or(0)), record))
}
