//! The HTML pages load in a real browser without console errors, and their keys and buttons work.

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
    let run = ["run", "examples/atc-split-brain.yaml", "--world", "sim", "--seed", "1", "--json", "--out"];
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
    browser.until("told.textContent.startsWith('1 of ')");
    changes();
    look();
    browser.press('0');
    changes();
    // The key focuses the search box.
    browser.press('/');
    browser.write("#tools input", "write");
    browser.until("document.querySelector('#tools .count').textContent.includes(' found')");
    browser.press(ENTER);
    browser.until("told.textContent.includes('write')");
    assert_eq!(browser.console_messages(), Vec::<String>::new());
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
    let good = ["run", "--world", "sim", "--seed", "1", "--time", "2s", "--faults", "crash", "--out"];
    assert!(binary().args(good).arg(folder.path()).stdout(Stdio::null()).status().unwrap().success());
    let (_server, address) = Server::start(folder.path(), &[]);
    let found = |count: usize| {
        browser.until(&format!("document.querySelectorAll('.list td a[href*=report]').length === {count}"));
    };
    for (filter, choice, count) in
        [("fault", "loss", 0), ("target", "paxos", 1), ("fault", "crash", 1), ("outcome", "bug", 1)]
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
    browser.until("told.textContent.startsWith('1 of ')");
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
    browser.open(&format!("{address}?q=received"));
    browser.click("button[form=again]");
    browser.until("location.pathname === '/' && location.search === ''");
}
