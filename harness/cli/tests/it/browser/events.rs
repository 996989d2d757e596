//! The list of events: its cursor, filters, search and keys.

use duress_testkit::requires;

use super::webdriver::{Browser, ENTER};
use crate::simulated::explanations::early_truncation;

const HOSTILE: &str = "compacting </script><img src=x onerror=window.ran=1>";
const AT_CURSOR: &str = "document.querySelector('.event[aria-selected=true]')?.textContent";
const SEARCH: &str = "#event-tools input[type=search]";

#[requires("chromedriver", "userns", "cc")]
#[test]
fn the_events_follow_the_cursor_the_filters_and_the_keys() {
    let here = early_truncation(HOSTILE);
    let browser = Browser::start();
    let run = here.json("run store.yaml --backend sim", 1);
    browser.open(&format!("file://{}", run["report"].as_str().unwrap()));
    let cursor_is_at = |text: &str| browser.until(&format!("{AT_CURSOR}?.includes({text:?})"));
    let all_rows = |condition: &str| {
        let rows = "[...document.querySelectorAll('.event')]";
        browser.until(&format!("{rows}.length > 0 && {rows}.every((row) => {condition})"));
    };
    cursor_is_at("ok read");

    // The search keeps the cursor, and a key moves it to the nearest match.
    browser.press('f');
    browser.write(SEARCH, "compacting");
    all_rows(&format!("row.textContent.endsWith({HOSTILE:?})"));
    browser.press(ENTER);
    browser.press('k');
    cursor_is_at("compacting");
    assert_eq!(browser.value("[window.ran, document.images.length]"), serde_json::json!([null, 0]));

    // The command of that moment is one that Duress accepts.
    let command = browser.value("document.querySelector('#event-detail code').textContent");
    let command = command.as_str().unwrap().strip_prefix("duress ").unwrap();
    assert!(command.ends_with("--gdb n1"), "{command}");
    let stopped = here.json(&command.replace("--gdb", "--core"), 2);
    assert_eq!(stopped["simulation"]["cores"].as_array().unwrap().len(), 1, "{stopped:#}");

    // An operation highlights its own request and its write.
    browser.value("location.reload()");
    cursor_is_at("ok read");
    browser.write(SEARCH, "ok add 7:");
    browser.click(".event");
    browser.value(&format!(
        "(search => (search.value = '', search.dispatchEvent(new Event('input'))))(document.querySelector({SEARCH:?}))"
    ));
    let related = "[...document.querySelectorAll('.event.related')].map((row) => row.textContent).join()";
    browser.until(&format!("/invokes add 7.*POST \\/add\\/7 .*write\\(log.*200 OK.*ok add 7/.test({related})"));

    for kind in ["operations", "logs", "messages", "processes", "other", "faults"] {
        browser.click(&format!("#event-tools input[name={kind}]"));
    }
    all_rows("row.classList.contains('disk')");

    // A click in the timeline moves the cursor, and a key brings it back.
    let detail = "document.querySelector('#event-detail pre').textContent";
    browser.value(&format!("window.before = {detail}"));
    browser.click("#canvas");
    browser.until(&format!("{detail} !== before"));
    browser.press('v');
    browser.until(&format!("{detail}.includes('ok read')"));
    assert_eq!(browser.console_messages(), Vec::<String>::new());
}
