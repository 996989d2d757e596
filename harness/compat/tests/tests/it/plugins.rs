//! One plugin of each kind, from the released templates and from the current ones.

use duress_testkit::requires;

use crate::program::TestProgram;

/// Each binary with the names of its target, workload, checker and backend.
fn programs() -> [(TestProgram, [String; 4]); 2] {
    let names = |prefix| ["target", "workload", "checker", "backend"].map(|kind| format!("{prefix}-{kind}"));
    [
        (TestProgram::example("frozen-plugins"), names("frozen")),
        (TestProgram::example("template-plugins"), names("template")),
    ]
}

#[test]
fn plugins_work_in_the_simulator_and_the_model_checker() {
    for (program, [target, workload, checker, _]) in programs() {
        program.expect("list", 0, &[&target, &workload, &checker]);
        assert_eq!(
            program.json(&format!("hunt --target {target} --seed 1 --seeds 100 --rate 100"), 0)["verdict"],
            "valid"
        );
        assert_eq!(program.json(&format!("model {target} --nodes 2"), 0)["verdict"], "valid");
        program.assert_valid(
            &format!("run --workload {workload} --world sim --rate 100 --time 3s --seed 1"),
            "linearizable",
        );
        program.assert_valid(&format!("check duress-runs/{target}-{workload}/latest --model {checker}"), &checker);
    }
}

#[requires("userns")]
#[test]
fn plugins_work_on_real_processes() {
    const RUN: &str = "run --time 2s --rate 100 --seed 1";
    for (program, [target, _, _, backend]) in programs() {
        program.assert_valid(&format!("{RUN} --target {target} --faults partition,crash"), "linearizable");
        program.assert_valid(&format!("{RUN} --world {backend} --faults crash"), "linearizable");
        program.expect(&format!("{RUN} --world {backend}"), 254, &["faults on links"]);
    }
}
