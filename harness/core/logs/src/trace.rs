//! Recognizes the lines that continue a stack trace of Python, Go, Java, Node.js, Rust or a sanitizer.

use crate::Line;

/// The first line of a Python traceback.
pub const PYTHON_TRACEBACK: &str = "Traceback (most recent call last):";

/// The position of the reader within a stack trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Any other line. Frames may follow, because Java and Node.js print no heading.
    #[default]
    Text,
    /// Python's heading and frames. The exception follows.
    PythonFrames,
    /// Python's exception. Another traceback may be chained to it.
    PythonException,
    /// A heading of Go, or the stack of a goroutine.
    Go,
    /// The heading of a Rust panic. Its message follows.
    RustHeading,
    /// Indented frames.
    Frames,
}

/// Follows the lines of one log.
#[derive(Clone, Copy, Debug, Default)]
pub struct TraceTracker(State);

impl TraceTracker {
    /// Whether the next line of the log belongs to the record of the previous one.
    pub fn continues(&mut self, line: &Line) -> bool {
        let text = line.plain();
        let continued = self.continuation(text);
        self.0 = continued.unwrap_or_else(|| match text {
            _ if text.ends_with(PYTHON_TRACEBACK) => State::PythonFrames,
            _ if text.ends_with(':') && text.contains("panicked at") => State::RustHeading,
            _ if text.starts_with("panic: ") || text.starts_with("fatal error: ") => State::Go,
            _ => State::Text,
        });
        continued.is_some()
    }

    /// The state after a line, if it continues the record.
    fn continuation(self, text: &str) -> Option<State> {
        let is_indented = text.starts_with([' ', '\t']);
        let content = text.trim_ascii_start();
        let starts_with_any = |prefixes: &[&str]| prefixes.iter().any(|prefix| content.starts_with(prefix));
        match self.0 {
            state if content.is_empty() => Some(state),
            State::PythonFrames if is_indented || content == PYTHON_TRACEBACK => Some(State::PythonFrames),
            State::PythonFrames if is_python_exception(text) => Some(State::PythonException),
            State::PythonException if starts_with_any(&["During handling of the above", "The above exception was"]) => {
                Some(State::PythonFrames)
            }
            State::RustHeading => Some(State::Frames),
            _ if text.starts_with("goroutine ") && text.ends_with("]:") => Some(State::Go),
            State::Go if is_indented || is_go_call(text) || starts_with_any(&["created by ", "[signal "]) => {
                Some(State::Go)
            }
            State::Frames if is_indented || starts_with_any(&["Caused by: ", "stack backtrace:", "note: "]) => {
                Some(State::Frames)
            }
            _ => (is_indented && starts_with_any(&["at ", "#0 "])).then_some(State::Frames),
        }
    }
}

/// Tells `KeyError: 1` and `socket.timeout` from the line of another thread.
fn is_python_exception(text: &str) -> bool {
    let name = text.split(": ").next().unwrap_or_default();
    name.chars().all(|c| c.is_alphanumeric() || "_.<>".contains(c)) && name.contains(char::is_lowercase)
}

/// As in `main.(*log).apply(0x1, {0x2, 0x3})`.
fn is_go_call(text: &str) -> bool {
    text.ends_with(')') && text.split('(').next().is_some_and(|name| !name.contains(' '))
}
