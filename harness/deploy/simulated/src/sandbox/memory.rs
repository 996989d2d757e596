//! Ends a simulation that outgrows its machine. Programs can fill memory without any system call, so the supervisor's parent
//! watches them in real time.

use std::collections::BTreeMap;
use std::fs::{self, File};

use duress_program_sim_api::Abort;
use nix::sched::{CloneFlags, setns};
use nix::sys::statvfs::statvfs;
use nix::unistd::gethostname;

use super::root::{BASE, staged};

/// The memory that a simulated host reports. The files outside the run directory have the same limit.
const MAX_BYTES: u64 = 4 << 30;
const PAGE_BYTES: u64 = 4096;

/// The limit that the programs have exceeded, if any.
pub(super) fn excess() -> Option<Abort> {
    excess_of_files().or_else(excess_of_memory)
}

fn excess_of_files() -> Option<Abort> {
    let usage = statvfs(&staged(BASE)).ok()?;
    let used = (usage.blocks() - usage.blocks_free()) * usage.fragment_size();
    // The errors of a full file system would be blamed on the target.
    let is_full = usage.blocks() > 0 && usage.blocks_available() == 0;
    (used > MAX_BYTES || is_full).then(|| {
        let observation = format!("the programs have written {} MiB of temporary files", used >> 20);
        Abort::from(observation).advise("the simulator keeps them in memory, up to 4 GiB; use --backend local")
    })
}

fn excess_of_memory() -> Option<Abort> {
    let names = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let processes: Vec<u32> = names.filter_map(|name| name.parse().ok()).collect();
    // This sum is cheap, and counts shared pages several times.
    if processes.iter().filter_map(|pid| resident_bytes(*pid)).sum::<u64>() <= MAX_BYTES {
        return None;
    }
    let mut hosts: BTreeMap<String, u64> = BTreeMap::new();
    for pid in processes {
        if let (Some(host), Some(bytes)) = (host_of(pid), own_bytes(pid)) {
            *hosts.entry(host).or_default() += bytes;
        }
    }
    let (host, _) = hosts.into_iter().find(|(_, bytes)| *bytes > MAX_BYTES)?;
    let observation = format!("the programs on {host} use more than the 4 GiB of memory of a simulated host");
    Some(Abort::from(observation).advise("use --backend local"))
}

fn resident_bytes(pid: u32) -> Option<u64> {
    let pages: u64 = fs::read_to_string(format!("/proc/{pid}/statm")).ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(pages * PAGE_BYTES)
}

/// A process's share of the memory that no file on a disk backs.
fn own_bytes(pid: u32) -> Option<u64> {
    let totals = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
    let mut bytes = 0;
    for line in totals.lines() {
        if let ["Pss_Anon:" | "Pss_Shmem:" | "SwapPss:", kilobytes, _] = Vec::from_iter(line.split_whitespace())[..] {
            bytes += kilobytes.parse::<u64>().ok()? << 10;
        }
    }
    Some(bytes)
}

/// The host name that a process sees. This process takes that name, of which it makes no other use.
fn host_of(pid: u32) -> Option<String> {
    setns(File::open(format!("/proc/{pid}/ns/uts")).ok()?, CloneFlags::CLONE_NEWUTS).ok()?;
    gethostname().ok()?.into_string().ok()
}
