"""Freezes a small crate, and checks that the generated code notices every breaking change and no other."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from api import Api
from main import sources

RELEASED = """
pub mod clock { pub fn now(offset: u32) -> u64 { 0 } }
#[derive(Clone)]
pub struct Config { pub nodes: u32, pub name: Box<u8> }
#[non_exhaustive]
pub struct Report { pub runs: u32 }
pub enum Verdict { Valid, Invalid(u8) }
#[non_exhaustive]
pub enum Limit { Time }
pub trait Checker: Send { type Input: Clone; fn check(&self) -> bool; fn name(&self) -> &str { "" } }
pub struct Engine { state: u8 }
impl Engine { pub const fn new() -> Engine { loop {} } pub fn run<C: Checker>(&self, checker: C) {} }
"""

BREAKING = [
    ("pub fn now", "fn now"),
    ("pub mod clock", "pub mod time"),
    ("offset: u32", "offset: u64"),
    ("-> u64", "-> u32"),
    ("pub nodes: u32", "pub nodes: u32, pub seed: u64"),
    ("pub nodes: u32", "pub nodes: u32, seed: u64"),
    ("Box<u8>", "u8"),
    ("#[derive(Clone)]", ""),
    ("pub enum Verdict", "#[non_exhaustive] pub enum Verdict"),
    ("Valid,", "Valid, Unknown,"),
    ("Invalid(u8)", "Invalid(u8, u8)"),
    ("fn check(&self) -> bool;", "fn check(&self) -> bool; fn reset(&self);"),
    ('-> &str { "" }', "-> &str;"),
    ("Checker: Send", "Checker: Send + Sync"),
    ("Input: Clone", "Input: Clone + Eq"),
    ("state: u8", "state: std::rc::Rc<u8>"),
    ("const fn new", "fn new"),
    ("run<C: Checker>(&self", "run<C: Checker>(&mut self"),
    ("C: Checker", "C: Checker + Clone"),
]

COMPATIBLE = [
    ("pub mod clock {", "pub use time as clock; pub mod time {"),
    ("pub enum Limit { Time }", "pub enum Bound { Time } pub type Limit = Bound;"),
    ("pub runs: u32", "pub runs: u32, pub seed: u64"),
    ("{ Time }", "{ Time, Memory }"),
    ("fn check(&self) -> bool;", "fn check(&self) -> bool; fn reset(&self) {}"),
    ("state: u8", "state: u64"),
]


class Freeze(unittest.TestCase):
    def test_only_breaking_changes_fail_to_compile(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)

            def run(line: str, **environment: str) -> subprocess.CompletedProcess[str]:
                words = [*line.split(), "--edition=2024", "--crate-type=lib", "--cap-lints=allow"]
                environment = os.environ | environment
                return subprocess.run(words, check=False, cwd=folder, env=environment, capture_output=True, text=True)

            (folder / "duress.rs").write_text(RELEASED)
            rustdoc = "rustdoc duress.rs -Zunstable-options --output-format=json --document-hidden-items -o ."
            run(rustdoc, RUSTC_BOOTSTRAP="1").check_returncode()
            for module, text in sources(Api(folder, ["duress"]), "test").items():
                (folder / f"{module}.rs").write_text(text)
            for old, new in BREAKING + COMPATIBLE:
                with self.subTest(old=old, new=new):
                    self.assertIn(old, RELEASED)
                    (folder / "duress.rs").write_text(RELEASED.replace(old, new))
                    run("rustc duress.rs --emit=metadata").check_returncode()
                    used = run("rustc lib.rs --emit=metadata --extern duress=libduress.rmeta")
                    self.assertEqual(used.returncode != 0, (old, new) in BREAKING, used.stderr)


if __name__ == "__main__":
    unittest.main()
