//! Identifies the place in a program that failed, so that two different failures are two findings, and one failure is
//! the same finding in every run.

use std::sync::LazyLock;

use duress_checker_api::text::without_numbers;
use regex_lite::Regex;

use super::context::{Context, regex};

/// How many lines of a stack trace are searched for the program's own frame.
const MAX_STACK_LINES: usize = 40;
/// The maximum length of an asserted expression or a file name, in characters.
const MAX_PART: usize = 80;

/// The identity of a failure.
#[derive(Debug)]
pub(super) struct Site {
    /// The message without the parts that vary between runs.
    message: String,
    /// `file:line`, without directories. Empty if the report names none.
    location: String,
}

impl Site {
    /// The site of a line that matched a built-in signature.
    pub(super) fn of(context: &Context<'_>) -> Site {
        let Context { line, after, .. } = *context;
        let behind = |marker: &str| line.split_once(marker).map(|(_, rest)| rest);
        let (message, location) = if let Some(exception) = context.python_exception() {
            let location = exception.frame.map(|(file, line)| location(file, line));
            (without_values(exception.line), location)
        } else if let Some(rest) = behind("panicked at") {
            // A poisoned lock or a failed join only repeats the panic of another thread.
            let message = if rest.ends_with(':') { context.message() } else { rest };
            let is_echo = message.contains("PoisonError") || message.contains("JoinError::Panic");
            (without_numbers(message), own_frame(rest).filter(|_| !is_echo))
        } else if let Some(rest) = behind("Assertion `").or(behind(": Assertion '")) {
            let expression = rest.rsplit_once("' failed").map_or(rest, |(expression, _)| expression);
            (format!("assertion {}", shortened(expression)), own_frame(line))
        } else if let Some(rest) = behind("] Check failed: ") {
            (format!("assertion {}", shortened(rest.split(" (").next().unwrap_or(rest).trim())), own_frame(line))
        } else if line.contains("WARNING: DATA RACE") || line.contains("WARNING: ThreadSanitizer: data race") {
            // Either access may come first.
            let previous = after.split_once("Previous ").and_then(|(_, stack)| own_frame(stack));
            ("data race".into(), own_frame(after).into_iter().chain(previous).min())
        } else if let Some(rest) = behind("Sanitizer: ") {
            let kind = rest.split(" on ").next().and_then(|kind| kind.split(" (").next()).unwrap_or_default();
            let is_heading = line.contains("ERROR: ") || line.contains("WARNING: ");
            (without_numbers(kind), own_frame(after).filter(|_| is_heading))
        } else if let Some(rest) = behind(" panic serving ") {
            (without_values(rest.split_once(' ').map_or(rest, |(_, message)| message)), own_frame(after))
        } else if let Some(rest) = behind("panic: ").or(behind("fatal error: ")) {
            (without_values(rest), after.contains("goroutine ").then(|| own_frame(after)).flatten())
        } else if let Some(rest) = behind("runtime error: ").filter(|_| own_frame(line).is_some()) {
            (without_values(rest), own_frame(line))
        } else if let Some(rest) = behind("Exception in thread \"") {
            (without_values(rest.split_once("\" ").map_or(rest, |(_, error)| error)), own_frame(context.stack()))
        } else if let Some(trace) = context.logged_trace() {
            let error = Some(context.message()).filter(|message| !message.is_empty()).unwrap_or(line);
            (without_values(error), own_frame(trace))
        } else if let Some(rest) = behind("java.lang.AssertionError") {
            (without_values(&format!("java.lang.AssertionError{rest}")), own_frame(context.stack()))
        } else if let Some(rest) = behind("UnhandledPromiseRejectionWarning: ") {
            (without_values(rest), own_frame(context.stack()))
        } else if let Some(report) = context.node_report() {
            (without_values(context.message()), own_frame(report))
        } else if line.contains(" BUG REPORT START") || line.contains("=== ASSERTION FAILED") {
            return redis(after).unwrap_or_else(|| Site::of_line(line));
        } else {
            return Site::of_line(line);
        };
        Site { message, location: location.unwrap_or_default() }
    }

    /// The site of a line in an unknown format.
    pub(super) fn of_line(line: &str) -> Site {
        Site { message: without_numbers(line), location: String::new() }
    }

    /// Whether the site is exact. Other lines are often the rest of an earlier report.
    pub(super) fn is_located(&self) -> bool {
        !self.location.is_empty()
    }

    /// The site as the signature of a violation.
    pub(super) fn signature(&self) -> String {
        if self.is_located() { format!("{} at {}", self.message, self.location) } else { self.message.clone() }
    }
}

/// The failed assertion or panic that follows the heading of Redis's bug report.
fn redis(after: &str) -> Option<Site> {
    let is_cause = |line: &&str| line.contains(" is not true") || line.contains("Guru Meditation");
    let line = after.lines().take(MAX_STACK_LINES).find(is_cause)?;
    let message = line.split_once(" # ").map_or(line, |(_, message)| message);
    Some(Site { message: without_numbers(message), location: own_frame(line)? })
}

/// A message without its numbers and quoted values.
fn without_values(message: &str) -> String {
    static QUOTED: LazyLock<Regex> = LazyLock::new(|| regex(r#"\bb'[^']*'|\B'[^']*'|"[^"]*""#));
    without_numbers(&QUOTED.replace_all(message, " "))
}

/// The first location in a stack trace that is not part of a runtime or a logging library.
fn own_frame(stack: &str) -> Option<String> {
    static FRAME: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"([\w-]+\.(?:c|cc|cpp|cxx|h|hh|hpp|hxx|inc|inl|ipp|tcc|rs|go|java|kt|scala|clj|[cm]?js|ts)):(\d+)",
            r"|([\w.+-]+):(\d+):\d+: runtime error|\(\S*?([\w.-]+)\+(0x\w+)\)",
        ))
    });
    static RUNTIME: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"(?:^\s*|/)(?:runtime|net/http|log|sync|zap|zapcore|logrus)(?:@[^/]*)?/[\w/]+\.go|/logger\.go",
            r"|\bat (?:java|jdk|sun)\.|\bnode:|libsanitizer|compiler-rt|lib[altu]b?san|__interceptor_|/libc\.so",
        ))
    });
    let mut lines = stack.lines().take(MAX_STACK_LINES).filter(|line| !RUNTIME.is_match(line));
    let frame = lines.find_map(|line| FRAME.captures(line))?;
    let mut parts = frame.iter().skip(1).flatten();
    Some(location(parts.next()?.as_str(), parts.next()?.as_str()))
}

fn location(file: &str, line: &str) -> String {
    format!("{}:{}", shortened(file.rsplit('/').next().unwrap_or(file)), shortened(line))
}

fn shortened(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(MAX_PART).collect()
}
