//! The exit codes, messages and files of `duress check`, `convert` and `generate`.

use std::io::Write;
use std::process::{Output, Stdio};

use crate::support::{RetryCause, binary, retry, root};

fn run_with_input(args: &[&str], input: &[u8]) -> Output {
    let mut child =
        binary().args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The program may have given up before it read everything.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}

fn out(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn err(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

const STALE: &str = "\
{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 0, :type :invoke, :f :write, :value 2}
{:process 0, :type :ok, :f :write, :value 2}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 1}
";

/// Each case is (arguments, input, exit code, expected text).
#[test]
fn checks_or_rejects_histories_with_a_message() {
    let fresh = STALE.replace(":value 1}\n", ":value 2}\n");
    let json =
        "[{\"type\":\"invoke\",\"process\":0,\"f\":\"acquire\"},{\"type\":\"ok\",\"process\":0,\"f\":\"acquire\"},
        {\"type\":\"invoke\",\"process\":1,\"f\":\"acquire\"},{\"type\":\"ok\",\"process\":1,\"f\":\"acquire\"}]";
    let dance = "{:process 0, :type :invoke, :f :dance, :value 1}\n{:process 0, :type :ok, :f :dance, :value 1}\n";
    let table: &[(&[&str], &str, i32, &[&str])] = &[
        (&["check", "-"], STALE, 1, &["INVALID", "register, because the history has only reads and writes", "line 6"]),
        (&["check", "-", "--explain"], STALE, 1, &["process", "read → 1", "5–6", "|--"]),
        (&["check", "-"], &fresh, 0, &["\nVALID:", "3 operations (3 ok, 0 failed, 0 indeterminate) by 2 processes"]),
        (&["check", "-", "--certify"], &fresh, 0, &["\nVALID:"]),
        (
            &["check", "-", "--model", "register,cas-register"],
            STALE,
            1,
            &["invalid  register", "invalid  cas-register"],
        ),
        (&["check", "-", "--model", "nothing"], STALE, 255, &["unknown model \"nothing\"", "cas-register"]),
        (&["check", "-", "--model", "queue"], STALE, 2, &["UNKNOWN", "ine 1"]),
        (&["check", "-"], dance, 255, &["dance", "--model"]),
        (&["check", "-"], json, 1, &["mutex", "json"]),
        (&["check", "-", "--level", "none"], STALE, 255, &["--level none checks nothing"]),
        (
            &["check", "-"],
            "{:process 0, :type :invoke, :f :read}\n{:process 0}\n",
            255,
            &["standard input:2:1: the operation has no :type"],
        ),
        (&["check", "-", "--format", "json"], STALE, 255, &["standard input:1:2"]),
        (&["check", "-", "--format", "xml"], STALE, 255, &["porcupine"]),
        (&["check", "-", "--max-bytes", "10"], STALE, 255, &["longer than 10 bytes"]),
        (&["check", "/nowhere/at/all"], "", 255, &["cannot read /nowhere/at/all"]),
        (&["check", "/"], "", 255, &["neither a run directory"]),
        (&["check"], "", 255, &["PATH"]),
        (&["check", "--list-models"], "", 0, &["cas-register", "queue"]),
        (&["list", "models"], "", 0, &["cas-register"]),
        (
            &["convert", "-", "-", "--to", "json"],
            STALE,
            0,
            &["{\"index\":0,\"type\":\"invoke\",\"process\":0,\"f\":\"write\",\"value\":1}"],
        ),
        (&["convert", "-", "-"], STALE, 255, &["--to"]),
        (&["generate", "--model", "nothing"], "", 255, &["cas-register"]),
        (&["generate", "--anomaly", "nothing"], "", 255, &["stale-read"]),
        (&["generate", "--format", "csv"], "", 255, &["input-only"]),
        (&["generate", "--format", "plume"], "", 255, &["--model rw-register"]),
        (&["generate", "--indeterminate", "101%"], "", 255, &["0% to 100%"]),
    ];
    for (args, input, code, tokens) in table {
        let output = run_with_input(args, input.as_bytes());
        // The newline lets a fragment match the start of the first line.
        let text = format!("\n{}{}", out(&output), err(&output));
        assert_eq!(output.status.code(), Some(*code), "{args:?}: {text}");
        for word in *tokens {
            assert!(text.contains(word), "{args:?} did not print {word:?}: {text}");
        }
    }
}

#[test]
fn stores_compressed_files_and_pages() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("store/etcd/20261121");
    std::fs::create_dir_all(&store).unwrap();
    std::fs::write(store.join("history.edn"), STALE).unwrap();
    std::os::unix::fs::symlink("20261121", directory.path().join("store/etcd/latest")).unwrap();
    let page = directory.path().join("page.html");
    for path in [store.clone(), directory.path().join("store/etcd")] {
        let output =
            run_with_input(&["check", path.to_str().unwrap(), "--json", "--html", page.to_str().unwrap()], b"");
        assert_eq!(output.status.code(), Some(1), "{}", err(&output));
        let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(json["results"]["verdict"], "invalid");
        assert_eq!(json["history"]["format"], "edn");
        assert_eq!(json["history"]["counts"]["operations"], 3);
        assert_eq!(json["models"][0]["model"], "register");
        assert!(json["cores"][0].as_array().unwrap().iter().any(|o| o["completed_line"] == 6), "{json:#}");
        let html = std::fs::read_to_string(&page).unwrap();
        assert!(html.contains("<svg") && html.contains("line 6") && !html.contains("src="), "{html}");
    }
    let compressed = root().join("harness/input/formats/tests/data/valid/plain.edn.gz");
    let output = run_with_input(&["check", compressed.to_str().unwrap(), "--model", "register"], b"");
    assert!(out(&output).contains("2 operations"), "{}", out(&output));
}

#[test]
fn conversion_preserves_verdicts_or_reports_losses() {
    let directory = tempfile::tempdir().unwrap();
    let json = directory.path().join("h.json");
    let text = directory.path().join("h.txt");
    let json = json.to_str().unwrap();
    let text = text.to_str().unwrap();
    assert!(run_with_input(&["convert", "-", json], STALE.as_bytes()).status.success());
    assert!(run_with_input(&["convert", json, text], b"").status.success());
    for path in [json, text] {
        assert_eq!(run_with_input(&["check", path], b"").status.code(), Some(1), "{path}");
    }
    let log = root().join("harness/input/formats/tests/data/valid/etcd.log");
    let edn = directory.path().join("h.edn");
    let other = directory.path().join("other.json");
    let log = log.to_str().unwrap();
    let edn = edn.to_str().unwrap();
    let file = other.to_str().unwrap();
    // EDN can state the history's conventions in a comment, which JSON cannot.
    assert!(run_with_input(&["convert", log, edn], b"").status.success());
    let [before, after] = [log, edn].map(|path| run_with_input(&["check", path], b"").status.code());
    assert_eq!(before, after);
    let refused = run_with_input(&["convert", log, file], b"");
    assert_eq!((refused.status.code(), other.exists()), (Some(255), false));
    assert!(err(&refused).contains("--failed assert") && err(&refused).contains("--lossy"), "{}", err(&refused));
    assert!(run_with_input(&["convert", log, file, "--lossy"], b"").status.success());
    assert!(other.exists());
}

#[test]
fn generated_histories_match_their_labels() {
    let mut formats = ["json", "edn", "jsonl"].into_iter().cycle();
    for model in duress_synth::models() {
        let anomalies = duress_synth::anomalies(model).unwrap();
        for anomaly in std::iter::once(None).chain(anomalies.iter().map(|(name, _)| Some(*name))) {
            let format = formats.next().unwrap();
            let mut args = vec!["generate", "--model", model, "--ops", "40", "--seed", "5", "--format", format];
            args.extend(anomaly.map(|name| ["--anomaly", name]).into_iter().flatten());
            let made = run_with_input(&args, b"");
            let label = err(&made);
            assert!(made.status.success() && label.contains("seed 5"), "{model} {anomaly:?}: {label}");
            assert_eq!(
                made.stdout,
                run_with_input(&args, b"").stdout,
                "{model} {anomaly:?}: the same seed must produce the same bytes"
            );
            // The file names its model.
            let checked = run_with_input(&["check", "-"], &made.stdout);
            assert!(out(&checked).contains(model), "{model} {format}: {}", out(&checked));
            let code = checked.status.code();
            let expected: &[i32] = match label.split([',', ':']).next().unwrap() {
                "valid" => &[0],
                "invalid" => &[1],
                _ => &[0, 1],
            };
            assert!(expected.contains(&code.unwrap()), "{model} {anomaly:?} {label}: {code:?} {}", out(&checked));
        }
    }
}

/// A long history has the same results with and without an HTML report.
#[test]
fn long_histories_have_consistent_results() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("h.edn");
    let page = folder.path().join("page.html");
    let on = |args: &[&str]| binary().args(args).arg(&file).output().unwrap();
    let stale = ["--anomaly", "stale-read", "--keys", "40", "--failed", "2%", "--indeterminate", "1%"];
    for (model, with, code) in [
        ("list-append", &["--level", "snapshot-isolation"][..], 1),
        ("rw-register", &["--level", "strict-serializable"], 0),
        ("register", &stale[2..], 0),
        ("register", &stale, 1),
        ("cas-register", &stale, 1),
    ] {
        let made = on(&[&["generate", "--model", model, "--ops", "20000", "--seed", "3"], with, &["-o"]].concat());
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let text = |more: &[&str]| {
            let output = on(&[&["check", "--json", "--explain"], more].concat());
            let mut text: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
            // Ignore timings.
            for (location, name) in [("/history", "read_seconds"), ("/models/0", "seconds")] {
                text.pointer_mut(location).unwrap().as_object_mut().unwrap().remove(name).unwrap();
            }
            (output.status.code(), text)
        };
        let by_numbers = text(&[]);
        assert_eq!(by_numbers, text(&["--html", page.to_str().unwrap()]), "{model}");
        assert_eq!(by_numbers.0, Some(code), "{model} {with:?}");
    }
}

#[test]
fn a_long_history_is_unknown_when_the_budget_is_spent() {
    let made = run_with_input(&["generate", "--ops", "20000", "--clients", "30", "--values", "5", "--seed", "1"], b"");
    // On a busy machine, the grace period can end before the search has reported its progress.
    retry("a search reports its progress", 10, |_| {
        let checked = run_with_input(&["check", "-", "--time-limit", "0s"], &made.stdout);
        assert_eq!(checked.status.code(), Some(2), "{}", out(&checked));
        let has_progress = out(&checked).contains("The search ran out of time: valid up to operation ");
        if has_progress { Ok(()) } else { Err(RetryCause::NoProgressReported) }
    });
}
