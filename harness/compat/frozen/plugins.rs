//! Registers the output of the released templates through the released API. Never edit this file.

fn main() -> std::process::ExitCode {
    duress::built_from(None);
    let plugins = duress::Plugs {
        targets: &[duress_frozen_target::KITS],
        workloads: &[duress_frozen_workload::WORKLOADS],
        judges: &[duress_frozen_checker::JUDGES],
        backends: &[duress_frozen_backend::BACKENDS],
    };
    plugins.main()
}
