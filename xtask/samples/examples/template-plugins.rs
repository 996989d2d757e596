//! Registers the current templates of `cargo xtask new`.

fn main() -> std::process::ExitCode {
    let plugins = duress::Plugins {
        targets: &[&[&const { duress::target::Machines::<duress_template_target::Node>::new() }]],
        workloads: &[duress_template_workload::WORKLOADS],
        checkers: &[duress_template_checker::CHECKERS],
        backends: &[duress_template_backend::BACKENDS],
    };
    plugins.main()
}
