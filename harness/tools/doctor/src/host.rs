//! Checks of this machine. Each check exercises the real feature and cleans up afterwards.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use duress_clock::{Change, Clock, skew};
use nix::sys::resource::{Resource, getrlimit};

use crate::check::{Check, Diagnosis, State};

/// Time allowed for one reply from a child process.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// The jump applied to the test child's clock.
const JUMP: Duration = Duration::from_secs(3600);
/// Approximately the number of files that a run opens, with headroom for the target.
const MIN_DESCRIPTORS: u64 = 1024;
/// Maximum count and total duration of the timed fsyncs.
const SYNC_SAMPLE_LIMIT: (usize, Duration) = (30, Duration::from_secs(1));
/// Nodes fsync before they acknowledge, so a slower disk leaves a run with few acknowledged operations.
const SLOW_SYNC: Duration = Duration::from_millis(20);

/// Runs all checks, in display order.
pub fn diagnose(out: &Path) -> Vec<Check> {
    let mut checks: Vec<Check> = duress_local::preflight().checks.into_iter().map(from_preflight).collect();
    checks.extend([
        Check::required("open files", "every run", descriptors()),
        Check::optional("fsync latency", "high write throughput", sync_latency(out)),
        Check::optional("clock patching", "clock faults", clock_patching()),
        Check::optional("tshark", "reading packet captures; any pcapng reader works", tshark()),
    ]);
    checks
}

fn from_preflight(check: duress_local::PreflightCheck) -> Check {
    Check {
        name: check.name.into(),
        state: match (check.ok, check.optional) {
            (true, _) => State::Ok,
            (false, true) => State::Optional,
            (false, false) => State::Lacking,
        },
        needed_for: check.needed_for.into(),
        found: check.missing,
        fix: check.fix,
    }
}

fn descriptors() -> Result<String, Diagnosis> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).map_err(|e| Diagnosis::new(e, ""))?;
    if soft >= MIN_DESCRIPTORS {
        return Ok(format!("the limit is {soft}"));
    }
    let fix = match hard >= MIN_DESCRIPTORS {
        true => format!("Run `ulimit -n {MIN_DESCRIPTORS}` first"),
        false => format!("Raise the hard limit: `sudo prlimit --pid $$ --nofile={MIN_DESCRIPTORS}`, or limits.conf(5)"),
    };
    Err(Diagnosis::new(format!("the limit is {soft}"), fix))
}

/// Checks the fsync latency of the disk that holds the run directory.
fn sync_latency(out: &Path) -> Result<String, Diagnosis> {
    let directory = out.ancestors().find(|directory| directory.is_dir()).unwrap_or(Path::new("."));
    let refused = |e: io::Error| {
        let fix = "Choose a writable directory with --runs-dir";
        Diagnosis::new(format!("{}: {e}", directory.display()), fix)
    };
    let median = sync_time(directory).map_err(refused)?;
    let found = format!("median {:.2} ms in {}", median.as_secs_f64() * 1e3, directory.display());
    if median > SLOW_SYNC {
        let fix = "Writes will be slow. Point --runs-dir at a faster disk, such as an SSD or /dev/shm";
        return Err(Diagnosis::new(found, fix));
    }
    Ok(found)
}

/// The median time of a small write and its sync.
fn sync_time(directory: &Path) -> io::Result<Duration> {
    let path = directory.join(format!(".duress-doctor-{}", std::process::id()));
    let mut file = File::create_new(&path)?;
    // Unlink the file now, so that even a crash leaves nothing behind.
    fs::remove_file(&path)?;
    let began = Instant::now();
    let mut times = Vec::new();
    while times.len() < SYNC_SAMPLE_LIMIT.0 && (times.is_empty() || began.elapsed() < SYNC_SAMPLE_LIMIT.1) {
        let before = Instant::now();
        file.write_all(&[0x55; 512])?;
        file.sync_data()?;
        times.push(before.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

/// Skews a child process's clock and verifies that the child sees the jump.
fn clock_patching() -> Result<String, Diagnosis> {
    let mut probe =
        ClockProbe::start().map_err(|e| Diagnosis::new(format!("cannot start the test process: {e}"), ""))?;
    let no_reply = |e: io::Error| Diagnosis::new(format!("the test process did not report its time: {e}"), "");
    let before = probe.read_time().map_err(no_reply)?;
    let jump = Change::Jump(JUMP.as_nanos() as i64);
    skew(probe.0.id() as i32, &[(Clock::Realtime, jump)]).map_err(|e| {
        let fix = "Allow ptrace of child processes, which kernel.yama.ptrace_scope=3 and seccomp policies can block. In a \
             container, use `--security-opt seccomp=unconfined --cap-add SYS_PTRACE`";
        Diagnosis::new(e, fix)
    })?;
    let after = probe.read_time().map_err(no_reply)?;
    let seen = after.saturating_sub(before);
    if seen < JUMP || seen > JUMP + REPLY_TIMEOUT + REPLY_TIMEOUT {
        return Err(Diagnosis::new(format!("a test process's clock advanced by {seen:?} instead of {JUMP:?}"), ""));
    }
    Ok(format!("advanced a test process's clock by {:.3} s", seen.as_secs_f64()))
}

/// A child process that reports its wall-clock time on request.
struct ClockProbe(Child);

impl ClockProbe {
    fn start() -> io::Result<ClockProbe> {
        let mut command = Command::new("/proc/self/exe");
        command.arg("tell-time").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        command.spawn().map(ClockProbe)
    }

    /// The child's time since the Unix epoch.
    fn read_time(&mut self) -> io::Result<Duration> {
        let eof = || io::Error::from(io::ErrorKind::UnexpectedEof);
        self.0.stdin.as_mut().ok_or_else(eof)?.write_all(b"\n")?;
        let output = self.0.stdout.as_mut().ok_or_else(eof)?;
        let mut answer = Vec::new();
        // The child writes one line per request, so dropping this buffer loses nothing.
        BufReader::new(output).take(64).read_until(b'\n', &mut answer)?;
        let nanos = std::str::from_utf8(&answer).ok().and_then(|text| text.trim_end().parse().ok()).ok_or_else(eof)?;
        Ok(Duration::from_nanos(nanos))
    }
}

impl Drop for ClockProbe {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The child's side of the clock check: prints the time for each input line, until end of input.
pub fn serve_time() -> io::Result<()> {
    let mut output = io::stdout();
    for line in BufReader::new(io::stdin()).lines() {
        line?;
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        writeln!(output, "{}", now.as_nanos())?;
        output.flush()?;
    }
    Ok(())
}

fn tshark() -> Result<String, Diagnosis> {
    let path = find_program("tshark").ok_or_else(|| Diagnosis::new("not in PATH", "`sudo apt install tshark`"))?;
    Ok(path.display().to_string())
}

/// Finds an executable in `PATH`.
fn find_program(name: &str) -> Option<PathBuf> {
    which::which(name).ok()
}
