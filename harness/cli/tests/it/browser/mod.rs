//! The HTML pages load in a real browser without console errors, and their keys and buttons work.

mod events;
mod webdriver;

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Running, binary};
use webdriver::{Browser, ENTER};

/// Runs the split-brain example and returns its report.
fn report(folder: &Path) -> PathBuf {
    let run = ["run", "examples/atc-split-brain.yaml", "--backend", "sim", "--seed", "1", "--json", "--runs-dir"];
    let output = binary().args(run).arg(folder).output().unwrap();
    let text: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &text["outcome"]), (Some(1), &"bug".into()), "{text}");
    text["report"].as_str().expect("a report").into()
}

#[requires("chromedriver")]
#[test]
fn a_report_supports_keyboard_navigation() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    browser.open(&format!("file://{}", report(folder.path()).display()));
    let look = || browser.value("(window.seen = canvas.toDataURL()).length");
    let changes = || browser.until("canvas.toDataURL() !== seen");
    look();
    browser.press('n');
    browser.until("selection.textContent.startsWith('1 of ')");
    changes();
    look();
    browser.press('0');
    changes();
    // The key focuses the search box.
    browser.press('/');
    browser.write("#tools input", "write");
    browser.until("document.querySelector('#tools .count').textContent.includes(' found')");
    browser.press(ENTER);
    browser.until("selection.textContent.includes('write')");
    assert_eq!(browser.console_messages(), Vec::<String>::new());
}

#[requires("chromedriver")]
#[test]
fn a_report_marks_the_impossible_operation_and_labels_its_plots() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    browser.open(&format!("file://{}", report(folder.path()).display()));
    browser.until("document.querySelector('.bar.impossible').getBoundingClientRect().bottom < innerHeight");
    let process = browser.value("`process ${document.querySelector('.bar.impossible').dataset.process} on `");
    browser.until(&format!("document.querySelector('h1').textContent.includes({process})"));
    // Record the text of the next frame.
    browser.value("(window.drawn = [], canvas.getContext('2d').fillText = (text) => drawn.push(text), null)");
    browser.press('0');
    browser.until("drawn.includes('0 ops/s') && !drawn.includes('Latency: read')");
    browser.click("#latency");
    browser
        .until("['Latency: read', 'Latency: write', '10 ms', '0 ops/s', 'p99'].every((text) => drawn.includes(text))");
    browser.until("[...document.querySelectorAll('text.process')].every((lane) => drawn.includes(lane.textContent))");
}

#[test]
fn the_report_of_a_drill_describes_its_recorded_faults_and_duration() {
    let folder = tempfile::tempdir().unwrap();
    let page = report(folder.path());
    let run = page.parent().unwrap();
    // `duress up` stores a scenario like this one, and a log of manual faults.
    std::fs::write(
        run.join("scenario.yaml"),
        "name: drill\ntarget: {kind: primary-backup}\nduration: 24h\nfaults: none\n",
    )
    .unwrap();
    std::fs::write(run.join("by-hand.jsonl"), "").unwrap();
    // Without a log the run counts as simulated, and its report would simulate all 24 hours.
    std::fs::write(run.join("duress.log"), "").unwrap();
    let page = folder.path().join("drill.html");
    let output = binary().arg("check").arg(run).arg("--html").arg(&page).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let html = std::fs::read_to_string(page).unwrap();
    let header = &html[html.find("<header").unwrap()..html.find("</header>").unwrap()];
    assert!(header.contains("1 manual fault (partition)") && !header.contains("24h"), "{header}");
}

#[requires("chromedriver")]
#[test]
fn trends_follow_a_failure_from_new_to_resolved() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let (_server, address) = Server::start(folder.path(), &[]);
    let status = || {
        browser.open(&address.replace("/?", "/trends?"));
        browser.value("document.querySelector('[data-checker=linearizable] .badge').textContent")
    };
    for expected in ["new", "ongoing"] {
        report(folder.path());
        assert_eq!(status(), expected);
    }
    browser.open(&address);
    browser.until(
        r"/linearizable.*\d\d:\d\d\s+\S+ \S+\s+2$/s.test(document.querySelector('.findings').rows[1].innerText.trim())",
    );
    assert_eq!(browser.value("document.querySelector('.findings').rows.length"), 2, "two runs have one finding");
    let passing = "run examples/atc-split-brain.yaml --backend sim --seed 7 --duration 2s --faults none --runs-dir";
    assert!(binary().args(passing.split(' ')).arg(folder.path()).output().unwrap().status.success());
    assert_eq!(status(), "resolved");
    browser.open(&address);
    browser
        .until(r"/\sok\s.*operations.*\s\d\.\d s\s+7\s+sim\s/.test(document.querySelector('.list').rows[1].innerText)");
}

/// A server that ends with the test.
struct Server(Running);

impl Server {
    /// Serves the runs in `folder`, and returns the server with its URL.
    fn start(folder: &Path, flags: &[&str]) -> (Server, String) {
        let mut command = binary();
        command.arg("serve").arg(folder).args(["--listen", "127.0.0.1:0"]).args(flags).stdout(Stdio::piped());
        let mut server = Server(Running(command.spawn().unwrap()));
        let mut line = String::new();
        BufReader::new(server.0.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        (server, line.split_whitespace().next().expect("an address").into())
    }
}

#[requires("chromedriver")]
#[test]
fn the_list_of_runs_is_searched_and_leads_to_reports() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    report(folder.path());
    let good = ["run", "--backend", "sim", "--seed", "1", "--duration", "2s", "--faults", "kill", "--runs-dir"];
    assert!(binary().args(good).arg(folder.path()).stdout(Stdio::null()).status().unwrap().success());
    let (_server, address) = Server::start(folder.path(), &[]);
    let found = |count: usize| {
        browser.until(&format!("document.querySelectorAll('.list td a[href*=report]').length === {count}"));
    };
    for (filter, choice, count) in
        [("fault", "loss", 0), ("target", "paxos", 1), ("fault", "kill", 1), ("outcome", "bug", 1)]
    {
        browser.open(&address);
        found(2);
        browser.write(&format!("select[name={filter}]"), choice);
        browser.click("form.search button");
        found(count);
    }
    browser.click(".list td a[href*=report]");
    browser.until("document.querySelector('header.invalid h1')");
    // The report's own script works in the sandbox.
    browser.press('n');
    browser.until("selection.textContent.startsWith('1 of ')");
    assert_eq!(browser.console_messages(), Vec::<String>::new());
}

#[requires("chromedriver")]
#[test]
fn a_received_run_cannot_read_the_server_or_start_programs_without_consent() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let run = folder.path().join("received/20200101T000000Z");
    std::fs::create_dir_all(&run).unwrap();
    let page = "<script>fetch('/').then(() => document.title = 'read', () => document.title = 'blocked')</script>";
    let scenario = "name: received\ntarget: {kind: exec, command: ['true'], port: 1, client: {command: ['true']}}";
    for (name, text) in [("report.html", page), ("scenario.yaml", scenario), ("results.json", r#"{"verdict":"valid"}"#)]
    {
        std::fs::write(run.join(name), text).unwrap();
    }
    let (_server, address) = Server::start(folder.path(), &[]);
    browser.open(&address);
    browser.click(".list td a[href*=report]");
    browser.until("['read', 'blocked'].includes(document.title)");
    assert_eq!([browser.value("document.title"), browser.value("window.origin")], ["blocked", "null"]);

    browser.open(&address);
    browser.click("button[form=again]");
    browser.until("document.body.innerText.includes('--allow-programs')");

    // With consent the server starts the scenario and returns to the list. Without a log, it counts as simulated.
    let (_trusting, address) = Server::start(folder.path(), &["--allow-programs"]);
    browser.open(&format!("{address}&q=received"));
    browser.click("button[form=again]");
    browser.until("location.pathname === '/' && location.search === ''");
}
