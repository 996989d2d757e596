//! A minimal WebDriver client (<https://www.w3.org/TR/webdriver2/>), which sends real key presses and clicks.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// The timeout of each request and wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The key of an element reference in responses.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// The Enter key.
pub(crate) const ENTER: char = '\u{e007}';

/// A browser with one page. Dropping it ends the browser.
pub(crate) struct Browser {
    driver: Child,
    address: SocketAddr,
    session: String,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a headless browser.
    pub(crate) fn start() -> Browser {
        let mut command = Command::new("chromedriver");
        let started = command.arg("--port=0").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut driver = started.expect("chromedriver starts");
        let mut lines = BufReader::new(driver.stdout.take().unwrap()).lines().map_while(Result::ok);
        let port = lines
            .find_map(|line| line.split("successfully on port ").nth(1)?.trim_end_matches('.').parse::<u16>().ok());
        let address = SocketAddr::from(([127, 0, 0, 1], port.expect("the driver's port")));
        // Drain the driver's output so that it never blocks.
        std::thread::spawn(move || lines.for_each(drop));
        let profile = tempfile::tempdir().unwrap();
        let mut browser = Browser { driver, address, session: String::new(), _profile: profile };
        browser.begin();
        browser
    }

    fn begin(&mut self) {
        let mut args = vec![
            "--headless".to_string(),
            "--disable-gpu".into(),
            "--disable-quic".into(),
            "--no-first-run".into(),
            "--disable-background-networking".into(),
            "--disable-component-update".into(),
            "--disable-sync".into(),
            "--window-size=1280,1000".into(),
            format!("--user-data-dir={}", self._profile.path().display()),
        ];
        // Chromium refuses to run as root with its sandbox.
        if nix::unistd::geteuid().is_root() {
            args.push("--no-sandbox".into());
        }
        let wanted = json!({ "capabilities": { "alwaysMatch": {
            "goog:chromeOptions": { "args": args }, "goog:loggingPrefs": { "browser": "ALL" },
        }}});
        let session = self.request("POST", "/session", &wanted);
        self.session = format!("/session/{}", session["sessionId"].as_str().expect("a session"));
    }

    /// Sends a request and returns the response's value.
    fn request(&self, method: &str, path: &str, body: &Value) -> Value {
        self.try_request(method, path, body).unwrap_or_else(|error| panic!("{method} {path}: {error}"))
    }

    fn try_request(&self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let to_message = |error: std::io::Error| error.to_string();
        let mut stream = TcpStream::connect_timeout(&self.address, TIMEOUT).map_err(to_message)?;
        stream.set_read_timeout(Some(TIMEOUT)).map_err(to_message)?;
        let body = if method == "POST" { body.to_string() } else { String::new() };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            self.address,
            body.len()
        );
        stream.write_all(request.as_bytes()).map_err(to_message)?;
        // The driver may keep the connection open, so read by Content-Length.
        let mut answer = BufReader::new(stream);
        let mut length = 0;
        loop {
            let mut line = String::new();
            answer.read_line(&mut line).map_err(to_message)?;
            match line.trim_end().split_once(':') {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.trim().parse().map_err(|_| line.clone())?;
                }
                None if line.trim_end().is_empty() => break,
                _ => {}
            }
        }
        let mut text = vec![0; length];
        answer.read_exact(&mut text).map_err(to_message)?;
        let value: Value = serde_json::from_slice(&text).map_err(|error| error.to_string())?;
        match value["value"]["error"].is_string() {
            true => Err(value["value"].to_string()),
            false => Ok(value["value"].clone()),
        }
    }

    fn post(&self, what: &str, body: &Value) -> Value {
        self.request("POST", &format!("{}{what}", self.session), body)
    }

    /// Opens a page and waits for it to load.
    pub(crate) fn open(&self, url: &str) {
        self.post("/url", &json!({ "url": url }));
    }

    /// Evaluates a JavaScript expression in the page.
    pub(crate) fn value(&self, expression: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": format!("return {expression};"), "args": [] }))
    }

    /// Waits until an expression is true.
    pub(crate) fn until(&self, expression: &str) {
        let began = Instant::now();
        while self.value(&format!("Boolean({expression})")) != true {
            assert!(
                began.elapsed() < TIMEOUT,
                "timed out waiting for {expression}; page text: {}",
                self.value("document.body.innerText.slice(0, 1000)")
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn element(&self, selector: &str) -> String {
        let found = self.post("/element", &json!({ "using": "css selector", "value": selector }));
        format!("/element/{}", found[ELEMENT].as_str().expect("an element"))
    }

    /// Clicks on the first element that a selector names.
    pub(crate) fn click(&self, selector: &str) {
        self.post(&format!("{}/click", self.element(selector)), &json!({}));
    }

    /// Types into an element.
    pub(crate) fn write(&self, selector: &str, text: &str) {
        self.post(&format!("{}/value", self.element(selector)), &json!({ "text": text }));
    }

    /// Presses a key, whatever has the focus.
    pub(crate) fn press(&self, key: char) {
        let act = |kind: &str| json!({ "type": kind, "value": key });
        let keys = json!([{ "type": "key", "id": "keyboard", "actions": [act("keyDown"), act("keyUp")] }]);
        self.post("/actions", &json!({ "actions": keys }));
    }

    /// The messages in the browser's console.
    pub(crate) fn console_messages(&self) -> Vec<String> {
        let log = self.post("/se/log", &json!({ "type": "browser" }));
        log.as_array().expect("a log").iter().map(|entry| entry["message"].to_string()).collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !self.session.is_empty() {
            let _ = self.try_request("DELETE", &self.session, &Value::Null);
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
