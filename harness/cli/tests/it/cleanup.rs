//! `duress cleanup` undoes the effects of dead controllers, and nothing else.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use duress_local::{CONTROLLER_VARIABLE, ProcessIdentity};
use duress_testkit::requires;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use crate::support::{Running, binary, finish, printed, start, transcript, wait_until};

/// Runs the calling test again in a new PID namespace, and executes `body` there.
///
/// `cleanup` searches all of `/proc`. In the namespace it can see only the processes of this test.
fn in_pid_namespace<F: FnOnce()>(body: F) {
    const INSIDE: &str = "DURESS_TEST_IN_PID_NAMESPACE";
    if std::env::var_os(INSIDE).is_some() {
        assert_eq!(std::process::id(), 1);
        return body();
    }
    let closure = std::any::type_name::<F>();
    let test = closure.split_once("::").unwrap().1.trim_end_matches("::{{closure}}");
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"]);
    command.arg(std::env::current_exe().unwrap()).args(["--include-ignored", "--exact", test]).env(INSIDE, "1");
    let output = finish(command);
    assert!(output.status.success() && printed(&output).contains(" 1 passed"), "{}", printed(&output));
}

/// A command with a private undo journal and no container engine.
fn with_journal(args: &[&str], journal: &Path) -> Command {
    let mut command = binary();
    command.args(args).env("XDG_RUNTIME_DIR", journal).env_remove(CONTROLLER_VARIABLE).env("DURESS_ENGINE", "false");
    command
}

fn run_command(args: &[&str], journal: &Path) -> (Option<i32>, String) {
    transcript(with_journal(args, journal))
}

fn sleeper(mark: Option<&str>) -> Running {
    let mut command = Command::new("sleep");
    command.arg("60").env_remove(CONTROLLER_VARIABLE).process_group(0);
    if let Some(mark) = mark {
        command.env(CONTROLLER_VARIABLE, mark);
    }
    start(&mut command)
}

fn skewed(process: &Running, journal: &Path) -> bool {
    let (_, text) = run_command(&["clock", &process.pid(), "--json"], journal);
    text.contains("\"replaced\":true")
}

#[requires("userns")]
#[test]
fn a_skew_whose_holders_are_both_killed_is_undone() {
    in_pid_namespace(|| {
        let journal = tempfile::tempdir().unwrap();
        let journal = journal.path();
        let victim = sleeper(None);
        let other = sleeper(None);
        let hold = |process: &Running| {
            let mut command = with_journal(&["clock", &process.pid(), "--jump", "1h", "--for", "60s"], journal);
            start(command.stdout(Stdio::null()).stderr(Stdio::null()))
        };
        let doomed = hold(&victim);
        let healthy = hold(&other);
        for process in [&victim, &other] {
            wait_until("the clocks are skewed", || skewed(process, journal));
        }
        let (code, text) = run_command(&["cleanup"], journal);
        assert_eq!((code, text.matches("is still running").count()), (Some(0), 2), "{text}");
        // Stop both first, so that neither notices the other's death. Kill the watchdog first, because the kernel would
        // resume it if it were orphaned.
        let watchdog = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", doomed.pid())).unwrap();
        let both = [watchdog.trim().parse().unwrap(), doomed.0.id() as i32].map(Pid::from_raw);
        for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
            both.iter().for_each(|pid| kill(*pid, signal).unwrap());
        }
        drop(doomed);
        wait_until("the watchdog is gone", || {
            std::fs::read_to_string(format!("/proc/{}/stat", both[0])).is_ok_and(|stat| stat.contains(") Z"))
                || kill(both[0], None).is_err()
        });
        assert!(skewed(&victim, journal), "nobody was left to reset it");

        let (code, text) = run_command(&["cleanup", "--dry-run"], journal);
        assert!(code == Some(0) && text.contains("would undo"), "{text}");
        assert!(skewed(&victim, journal), "a dry run does nothing");
        let (code, text) = run_command(&["cleanup"], journal);
        let line = format!("undone: skewed clocks (realtime) of process {}", victim.pid());
        assert!(code == Some(0) && text.contains(&line), "{text}");
        assert!(!skewed(&victim, journal));
        assert!(skewed(&other, journal), "that of a living controller stays");
        let (code, text) = run_command(&["cleanup"], journal);
        assert!(code == Some(0) && text.contains("nothing to clean up"), "{text}");
        drop(healthy);
        wait_until("the other is true again", || !skewed(&other, journal));
    });
}

#[requires("userns")]
#[test]
fn processes_of_a_dead_controller_are_ended_and_no_others() {
    in_pid_namespace(|| {
        let journal = tempfile::tempdir().unwrap();
        let controller = sleeper(None);
        let of_dead = ProcessIdentity::from_pid(controller.0.id()).unwrap().to_string();
        drop(controller);
        let own = ProcessIdentity::current().unwrap().to_string();
        let mut left = sleeper(Some(&of_dead));
        let mut working = sleeper(Some(&own));
        let mut foreign = sleeper(None);
        let (code, text) = run_command(&["cleanup", "--dry-run"], journal.path());
        let line = format!("process {} (sleep 60)", left.pid());
        assert!(code == Some(0) && text.contains(&format!("would undo: {line}")), "{text}");
        assert!(left.0.try_wait().unwrap().is_none());
        let (code, text) = run_command(&["cleanup"], journal.path());
        assert!(code == Some(0) && text.contains(&format!("undone: {line}")), "{text}");
        assert!(left.0.try_wait().unwrap().is_some());
        let (code, text) = run_command(&["cleanup"], journal.path());
        assert!(code == Some(0) && !text.contains(&line), "{text}");
        assert!(working.0.try_wait().unwrap().is_none() && foreign.0.try_wait().unwrap().is_none());
    });
}

#[requires("userns")]
#[test]
fn ignores_foreign_files() {
    in_pid_namespace(|| {
        let parent = tempfile::tempdir().unwrap();
        let precious = parent.path().join("duress-precious");
        std::fs::create_dir(&precious).unwrap();
        let journal = parent.path().join("duress");
        std::fs::DirBuilder::new().create(&journal).unwrap();
        std::fs::set_permissions(&journal, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
        let controller = sleeper(None);
        let dead = ProcessIdentity::from_pid(controller.0.id()).unwrap().to_string();
        drop(controller);
        let entry = |name: &str, undo: &str| {
            let text = format!("{{\"version\":1,\"controller\":\"{dead}\",\"undo\":{undo}}}");
            std::fs::write(journal.join(name), text).unwrap();
        };
        entry("a.json", &format!("{{\"cgroup\":{{\"path\":{precious:?}}}}}"));
        entry("b.json", &json!({ "cgroup": { "path": parent.path() } }).to_string());
        entry("c.json", "{\"clocks\":{\"process\":\"1\",\"clocks\":[\"realtime\"]}}");
        entry("d.json", &json!({ "rm": { "path": precious } }).to_string());
        let (code, text) = run_command(&["cleanup"], parent.path());
        assert_eq!((code, text.matches("skipped").count()), (Some(0), 4), "{text}");
        assert!(
            precious.exists() && text.contains("not a control group") && text.contains("Duress's prefix"),
            "{text}"
        );
        // A journal in a world-writable directory is not trusted.
        std::fs::set_permissions(&journal, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
        let (code, text) = run_command(&["cleanup"], parent.path());
        assert!(code == Some(254) && text.contains("accessible to other users"), "{text}");
    });
}
