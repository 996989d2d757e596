//! One plugin of each kind, from the templates of `cargo xtask new`.

use duress_testkit::requires;

use crate::program::TestProgram;

#[test]
fn plugins_work_in_the_simulator_and_the_model_checker() {
    let program = TestProgram::example("template-plugins");
    program.expect("list", 0, &["template-target", "template-workload", "template-checker"]);
    assert_eq!(program.json("hunt --target template-target --seed 1 --runs 100 --rate 100", 0)["verdict"], "valid");
    assert_eq!(program.json("model template-target --nodes 2", 0)["verdict"], "valid");
    program.assert_valid(
        "run --workload template-workload --backend sim --rate 100 --duration 3s --seed 1",
        "linearizable",
    );
    let check = "check duress-runs/template-target-template-workload/latest --model template-checker";
    program.assert_valid(check, "template-checker");
}

#[requires("userns")]
#[test]
fn plugins_work_on_real_processes() {
    const RUN: &str = "run --duration 2s --rate 100 --seed 1";
    let program = TestProgram::example("template-plugins");
    program.assert_valid(&format!("{RUN} --target template-target --faults partition,kill"), "linearizable");
    program.assert_valid(&format!("{RUN} --backend template-backend --faults kill"), "linearizable");
    program.expect(&format!("{RUN} --backend template-backend"), 254, &["faults on links"]);
}
