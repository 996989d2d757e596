//! The crash signatures against real programs: each failure is one finding at its source line in every log format, and
//! its twin that handles the error is none.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use duress_checker_api::Run;
use duress_checker_fixtures::parse;
use duress_core::history::TypedFact;
use duress_core::history::exits::StartupLog;
use duress_health::log_patterns::{Log, Search};
use duress_testkit::requires;

use self::Expected::{At, Finding, Nothing, NothingAtStart};

/// The expected findings in the log of one case.
#[derive(Clone, Copy, Debug)]
enum Expected {
    /// One failure, at the source line with this comment.
    At(&'static str),
    /// One failure, whose signature has this text.
    Finding(&'static str),
    /// No failure, although the log reports an error with this text.
    Nothing(&'static str),
    /// The same, provided that the program goes on to serve. Its log alone looks like that of a crash.
    NothingAtStart(&'static str),
}

const DEFECT: Expected = At("The defect.");
const ASSERTION: Expected = At("The assertion.");

/// A copy of a file in `programs`.
struct Program {
    folder: tempfile::TempDir,
    file: &'static str,
}

fn source(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs").join(file)
}

impl Program {
    fn new(file: &'static str) -> Program {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(source(file), folder.path().join(file)).unwrap();
        Program { folder, file }
    }

    /// Runs a shell command. Returns whether it succeeded, and both output streams as a node's log would have them.
    fn run(&self, command: &str) -> (bool, String) {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("exec 2>&1; ulimit -c 0; exec env {command}")).current_dir(self.folder.path());
        let output = shell.output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn build(self, command: &str) -> Program {
        let (succeeded, output) = self.run(command);
        assert!(succeeded, "{command}: {output}");
        self
    }

    /// Runs each case with each logger.
    fn check(&self, command: &str, styles: &[&str], cases: &[(&str, Expected)]) {
        let code = fs::read_to_string(source(self.file)).unwrap();
        let line = |comment| code.lines().position(|line| line.ends_with(comment)).unwrap() + 1;
        let mut mismatches = Vec::new();
        for (style, (case, expected)) in styles.iter().flat_map(|style| cases.iter().map(move |case| (style, case))) {
            let (_, log) = self.run(&format!("{command} {style} {case}"));
            let mut search = Search::new(&[], &[], &[], Duration::from_secs(60)).unwrap();
            if matches!(expected, NothingAtStart(_)) {
                let mut events = parse("phase main : 0");
                events[0].kind = StartupLog { name: "n1".into(), bytes: log.len() as u64 }.about(&"n1".into());
                search.follow_processes(&Run::new(&events, false).unwrap());
            }
            search.search(Log { node: "n1", name: "n1", size: log.len() as u64, contents: Ok(log.as_bytes()) });
            let found = search.signatures();
            let is_right = match (*expected, &found[..]) {
                (At(comment), [one]) => one.ends_with(&format!(" at {}:{}", self.file, line(comment))),
                (Finding(text), [one]) => one.contains(text),
                (Nothing(text) | NothingAtStart(text), []) => log.contains(text),
                _ => false,
            };
            mismatches.extend((!is_right).then(|| format!("{style} {case}: {found:?}, not {expected:?}, in:\n{log}")));
        }
        assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    }
}

#[requires(
    "/usr/lib/python3/dist-packages/pythonjsonlogger/__init__.py",
    "/usr/lib/python3/dist-packages/structlog/__init__.py"
)]
#[test]
fn python() {
    let cases = [
        ("uncaught", DEFECT),
        ("uncaught-with-hook", DEFECT),
        ("thread", DEFECT),
        ("task", DEFECT),
        ("logged-assertion", ASSERTION),
        ("handled", Nothing("KeyError")),
        ("handled-in-task", Nothing("KeyError")),
        ("handled-at-top-level", Nothing("KeyError")),
        ("optional-import", NothingAtStart("ModuleNotFoundError")),
        ("peer-timeout", Nothing("URLError")),
    ];
    let styles = ["plain", "json", "structlog-json", "structlog-pairs"];
    Program::new("failures.py").check("/usr/bin/python3 failures.py", &styles, &cases);
}

#[requires(
    "go",
    "/usr/share/gocode/src/github.com/sirupsen/logrus/go.mod",
    "/usr/share/gocode/src/go.uber.org/zap/go.mod"
)]
#[test]
fn go() {
    let cases = [
        ("panic", DEFECT),
        ("handler", DEFECT),
        ("handled", Nothing("index out of range")),
        ("handled-in-handler", Nothing("index out of range")),
        ("lost-peer", Nothing("panic serving")),
    ];
    let build = "GO111MODULE=off GOPATH=/usr/share/gocode go build -gcflags=-N -ldflags=-s failures.go";
    let styles = ["plain", "zap", "logrus-pairs", "logrus-json", "logrus-colours"];
    Program::new("failures.go").build(build).check("./failures", &styles, &cases);
}

#[requires("javac", "/usr/share/java/log4j-core.jar", "/usr/share/java/jackson-databind.jar")]
#[test]
fn java() {
    let logged = [
        ("uncaught-with-hook", DEFECT),
        ("logged-assertion", ASSERTION),
        ("handled", Nothing("ArrayIndexOutOfBoundsException")),
    ];
    let jars = ["log4j-api", "log4j-core", "jackson-core", "jackson-databind", "jackson-annotations"];
    let classes = format!("-cp .:{}", jars.map(|jar| format!("/usr/share/java/{jar}.jar")).join(":"));
    let build = format!("javac -J-XX:TieredStopAtLevel=1 -proc:none {classes} Failures.java");
    let program = Program::new("Failures.java").build(&build);
    fs::copy(source("log4j2.properties"), program.folder.path().join("log4j2.properties")).unwrap();
    let java = format!("java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC {classes} Failures");
    program.check(&java, &["plain", "log4j-json"], &logged);
    program.check(&java, &["plain"], &[("thread", DEFECT), ("lost-peer", Nothing("Exception in thread"))]);
}

#[requires("node", "/usr/share/nodejs/winston/package.json")]
#[test]
fn node() {
    let logged = [
        ("uncaught-with-hook", DEFECT),
        ("handled", Nothing("TypeError")),
        ("handled-rejection", Nothing("TypeError")),
    ];
    let program = Program::new("failures.js");
    let node = "NODE_PATH=/usr/share/nodejs node failures.js";
    program.check(node, &["plain", "winston-json", "winston-colours"], &logged);
    program.check(
        node,
        &["plain"],
        &[("uncaught", DEFECT), ("rejection", DEFECT), ("lost-peer", Nothing("ECONNRESET"))],
    );
}

#[test]
fn rust() {
    let cases = [
        ("panic", DEFECT),
        ("thread", DEFECT),
        ("handled", Nothing("InvalidDigit")),
        ("peer-timeout", Nothing("panicked at")),
    ];
    let program = Program::new("failures.rs").build("rustc --edition 2021 failures.rs");
    program.check("./failures", &["plain", "colours", "json", "logfmt"], &cases);
}

#[requires("c++", "/usr/include/glog/logging.h")]
#[test]
fn cpp() {
    let cases = [
        ("uncaught", Finding("terminate called")),
        ("assertion", ASSERTION),
        ("check", At("The check.")),
        ("library-assertion", Finding("assertion __n < this->size()")),
        ("overflow", DEFECT),
        ("handled", Nothing("runtime error")),
    ];
    let build = "c++ -fsanitize=signed-integer-overflow -D_GLIBCXX_ASSERTIONS failures.cpp -o failures -lglog";
    Program::new("failures.cpp").build(build).check("./failures", &["glog", "json"], &cases);
}
