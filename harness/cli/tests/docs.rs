//! The commands that README and docs show are carried out, and what is shown of their output is held against what
//! they say.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// What builds or tests the tree itself: CI does nothing else.
const BUILD: [&str; 6] =
    ["cargo install", "cargo test", "cargo build", "cargo xtask", ".ci/run", "duress suite suite.yaml --bisect"];

/// What stands for something of the reader's, or takes longer than a test should; and what is carried out instead.
const INSTEAD: [(&str, &str); 17] = [
    ("duress compare", "duress compare --runs 8"),
    (" --time 10s", ""),
    (" --time 20s", ""),
    ("cargo run --release --", "duress"),
    ("FILE.repro.yaml", "duress-runs/quorum-r1w1-hunt/latest/linearizable.repro.yaml"),
    ("duress clock 4711", "duress clock $$"),
    ("run/history.jsonl", "duress-runs/atc-split-brain/latest/history.jsonl"),
    ("--at 127.0.0.1", "--at $HERE"),
    ("--times 20", "--times 2"),
    ("--times 10", "--times 2"),
    ("--time-limit 10", "--time-limit 3"),
    ("--time 20m", "--time 2m"),
    ("--keep-going", "--keep-going --seeds 40"),
    ("duress validate", "duress validate --time 500ms"),
    ("duress run --", "duress run --time 3s --"),
    ("duress run examples/own-program", "duress run --time 3s examples/own-program"),
    ("duress run mine/kv.yaml", "duress run --time 3s mine/kv.yaml"),
];

/// What must be there before a page's commands: files of its reader.
fn prepared(page: &str) -> &'static str {
    match page {
        "README.md" | "docs/transactions.md" => "duress generate --model list-append --ops 200 -o history.edn",
        "docs/bug-reports.md" => {
            "duress hunt examples/atc-split-brain.yaml --seed 1 --shrink 2s
             duress generate --model register --ops 60 --anomaly stale-read --seed 3 -o history.edn
             duress run --target quorum --nodes 3 --time 2s
             duress bundle duress-runs/quorum-register/latest -o real.zip"
        }
        "docs/checking.md" => {
            "duress generate --model cas-register --ops 100 --seed 1 -o history.edn
             mkdir -p store/etcd/latest store/latest && cp history.edn store/etcd/latest && cp history.edn store/latest
             gzip < history.edn > h.edn.gz
             sed 's/:process 0/:process 10/; s/:process 1,/:process 11,/' history.edn > part.edn
             printf 'id,client,op,arg,from,to\\n1,1,write,5,10,20\\n2,2,read,5,30,40\\n' > ops.csv
             for c in 1 2 3; do
               echo \"{\\\"process\\\": $c, \\\"type\\\": \\\"invoke\\\", \\\"f\\\": \\\"write\\\", \\\"value\\\": $c, \\\"time\\\": $((c * 10))}\"
               echo \"{\\\"process\\\": $c, \\\"type\\\": \\\"ok\\\", \\\"f\\\": \\\"write\\\", \\\"value\\\": $c, \\\"time\\\": $((c * 10 + 5))}\"
             done | split -l 2 --numeric-suffixes=1 -a 1 --additional-suffix=.json - c
             duress generate --model queue --ops 100 --anomaly duplicate --seed 7 -o queue.json
             duress run examples/atc-split-brain.yaml --world sim --seed 1"
        }
        "docs/ci.md" => "cp examples/ci/suite.yaml . && sed -i 's,\\.\\./,examples/,' suite.yaml",
        "docs/clients.md" => {
            "cp examples/own-program/client.py .
             timeout 60 python3 examples/own-program/server.py $HERE $HERE > /dev/null 2>&1 &
             curl --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused $HERE:8000"
        }
        "docs/maelstrom.md" => {
            "printf '#!/bin/sh\nexec python3 %s/examples/maelstrom/broadcast.py\n' \"$PWD\" > node && chmod +x node"
        },
        "docs/reports.md" => {
            "duress hunt examples/atc-split-brain.yaml --seed 1 --shrink 2s
             duress run examples/atc-split-brain.yaml --world sim --seed 1"
        }
        "docs/usage.md" => {
            "cp examples/../harness/cli/tests/conformance/paxos-all-crash.script my.script
             duress run --world sim --time 3s"
        }
        _ => "true",
    }
}

/// A command as it is shown, and what is shown of its output.
struct Shown {
    command: String,
    output: Vec<String>,
}

fn shown(text: &str) -> Vec<Shown> {
    let mut all: Vec<Shown> = Vec::new();
    // Whether a block is open, and if so whether it shows commands.
    let mut block = None;
    for line in text.lines() {
        if line.starts_with("```") {
            block = if block.is_some() { None } else { Some(["```", "```console"].contains(&line)) };
            // Output belongs to the last command of its own block.
            all.push(Shown { command: String::new(), output: Vec::new() });
        } else if let Some(command) = line.strip_prefix("$ ").filter(|_| block == Some(true)) {
            all.push(Shown { command: command.into(), output: Vec::new() });
        } else if let Some(last) = all.last_mut().filter(|last| block == Some(true) && !last.command.is_empty()) {
            last.output.push(line.to_owned());
        }
    }
    all.retain(|one| !one.command.is_empty());
    all
}

fn pages() -> Vec<PathBuf> {
    let mut pages = vec![PathBuf::from("README.md"), "CONTRIBUTING.md".into(), "examples/README.md".into()];
    let mut folders = vec![PathBuf::from("docs")];
    while let Some(folder) = folders.pop() {
        for entry in Path::new(ROOT).join(&folder).read_dir().unwrap().map(Result::unwrap) {
            let path = folder.join(entry.file_name());
            match entry.file_type().unwrap().is_dir() {
                true => folders.push(path),
                false if path.extension().is_some_and(|kind| kind == "md") => pages.push(path),
                false => {}
            }
        }
    }
    pages.sort();
    pages
}

/// The beginning of a line up to the first number: real clusters never count the same twice.
fn stable(line: &str) -> &str {
    line[..line.find(|c: char| c.is_ascii_digit()).unwrap_or(line.len())].split("...").next().unwrap_or_default().trim()
}

#[test]
fn what_is_shown_works() {
    let home = tempfile::tempdir().unwrap();
    let bin = home.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_duress"), bin.join("duress")).unwrap();
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    // A loopback address of this test's own: somebody else may listen at the usual one.
    let here = std::net::Ipv4Addr::from(0x7f80_0000 | std::process::id()).to_string();
    let sh = |folder: &Path, command: &str| {
        let mut sh = Command::new("timeout");
        sh.args(["120", "sh", "-c", command]).current_dir(folder).env("PATH", &path).env("HERE", &here);
        // Clusters that are kept belong to this page alone.
        sh.env("XDG_RUNTIME_DIR", folder).stdin(Stdio::null());
        sh.output().unwrap()
    };
    let (wrong, done) = (Mutex::new(String::new()), Mutex::new(BTreeSet::new()));
    let carry_out = |number: usize, page: &Path| {
        let name = page.to_str().unwrap();
        let text = std::fs::read_to_string(Path::new(ROOT).join(page)).unwrap();
        let folder = home.path().join(number.to_string());
        for Shown { command, output } in shown(&text) {
            if BUILD.iter().any(|build| command.starts_with(build)) {
                continue;
            }
            // What stands behind two spaces explains the command.
            let mut run = command.split("  ").next().unwrap().to_owned();
            for (this, that) in INSTEAD {
                run = run.replace(this, that);
            }
            if run.trim() == "duress run" {
                run = "duress run --time 3s".into();
            }
            // Real clusters take their time, and once is enough.
            if run.starts_with("duress run ") && !done.lock().unwrap().insert(run.clone()) && output.is_empty() {
                continue;
            }
            if !folder.exists() {
                std::fs::create_dir(&folder).unwrap();
                std::os::unix::fs::symlink(Path::new(ROOT).join("examples"), folder.join("examples")).unwrap();
                // Hunts find something, which is no failure of the preparation.
                sh(&folder, prepared(name));
            }
            let began = std::time::Instant::now();
            let came = sh(&folder, &run);
            let said = format!("{}{}", String::from_utf8_lossy(&came.stdout), String::from_utf8_lossy(&came.stderr));
            eprintln!("{name}: {run}: {:?} after {:.1} s", came.status.code(), began.elapsed().as_secs_f64());
            let missing = output.iter().map(|line| stable(line)).find(|line| !said.contains(line));
            if !matches!(came.status.code(), Some(0..=2)) || missing.is_some() {
                let lacks = format!("{name}: {run}\n{:?}, lacks {missing:?}\n{said}", came.status.code());
                let _ = writeln!(wrong.lock().unwrap(), "{lacks}");
            }
        }
    };
    // Pages know nothing of each other, and many commands wait more than they work.
    let (pages, next) = (pages(), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while let Some((number, page)) = pages.iter().enumerate().nth(next.fetch_add(1, Ordering::Relaxed)) {
                    carry_out(number, page);
                }
            });
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{wrong}");
}
