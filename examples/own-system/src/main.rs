//! The Duress command line, with this package's target in place of the bundled ones.

fn main() -> std::process::ExitCode {
    duress::main(own_system::TARGETS)
}
