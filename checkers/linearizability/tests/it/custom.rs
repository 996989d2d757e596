//! User-defined models, through `check` and as a plugin.

use std::time::Duration;

use duress_checker_api::{Checker, Run, Settings};
use duress_checker_fixtures::parse;
use duress_core::history::Function;
use duress_core::seed::Seed;
use duress_linearizability::{Budget, Call, Limit, Model, ModelChecker, Verdict, check};

/// Registers that start at 0. An input is a key and the value to write, if any. Writes return 0.
struct Registers;

type Input = (char, Option<i64>);

impl Model for Registers {
    type State = i64;
    type Input = Input;
    type Output = i64;

    fn init(&self) -> i64 {
        0
    }

    fn step(&self, state: &mut i64, (_, write): &Input) -> i64 {
        *state = write.unwrap_or(*state);
        if write.is_some() { 0 } else { *state }
    }

    fn is_read_only(&self, (_, write): &Input) -> bool {
        write.is_none()
    }

    fn partition(&self, (key, _): &Input) -> Option<String> {
        Some(key.to_string())
    }
}

/// Tries every order of the calls on the keys `a` and `b`, without partitions or shortcuts.
fn oracle(state: [i64; 2], calls: &[Call<Input, i64>]) -> bool {
    let Some(first_return) = calls.iter().filter_map(|call| Some(call.returned?.0)).min() else { return true };
    (0..calls.len()).filter(|at| calls[*at].invoked <= first_return).any(|at| {
        let mut state = state;
        let mut rest = calls.to_vec();
        let call = rest.remove(at);
        let output = Registers.step(&mut state[usize::from(call.input.0 == 'b')], &call.input);
        call.returned.is_none_or(|(_, recorded)| recorded == output) && oracle(state, &rest)
    })
}

#[test]
fn verdicts_and_counterexamples_agree_with_the_oracle() {
    let mut invalid = 0;
    for seed in 0..5000 {
        let call = |at: u64| {
            let draw = |field: u64, below: u64| Seed(seed).decide(&[at, field]).below(below);
            let invoked = draw(0, 8);
            let value = draw(1, 3) as i64;
            let (write, output) = if draw(2, 2) == 0 { (Some(value), 0) } else { (None, value) };
            let input = (if draw(3, 5) == 0 { 'b' } else { 'a' }, write);
            if draw(4, 4) == 0 {
                Call::info(invoked, input)
            } else {
                Call::ok(invoked, invoked + draw(5, 4), input, output)
            }
        };
        let history: Vec<_> = (0..seed % 8).map(call).collect();
        let verdict = check(&Registers, &history, &Budget::default());
        assert_eq!(verdict == Verdict::Valid, oracle([0; 2], &history), "{history:?}");
        if let Verdict::Invalid(found) = verdict {
            let calls: Vec<_> = found.calls.iter().map(|at| history[*at].clone()).collect();
            assert!(!oracle([0; 2], &calls) && found.calls.contains(&found.failed_at), "{history:?}\n{found}");
            invalid += 1;
        }
    }
    assert!((1000..4000).contains(&invalid), "{invalid} invalid histories");
}

#[test]
fn a_counterexample_omits_unrelated_calls() {
    let history = [
        Call::ok(0, 1, ('a', Some(2)), 0),
        Call::info(0, ('b', Some(1))),
        Call::ok(1, 2, ('b', None), 0),
        Call::ok(3, 4, ('b', None), 1),
        Call::ok(5, 6, ('b', None), 0),
        Call::ok(7, u64::MAX, ('b', Some(3)), 0),
    ];
    let Verdict::Invalid(found) = check(&Registers, &history, &Budget::default()) else { panic!("a stale read") };
    let expected = "No order of these calls on b explains the result of call 4:
  call 1 (0..): ('b', Some(1)) -> indeterminate
  call 3 (3..4): ('b', None) -> 1
  call 4 (5..6): ('b', None) -> 0";
    assert_eq!(found.to_string(), expected);
}

#[test]
fn an_exhausted_budget_is_unknown_and_hides_no_other_violation() {
    let writes = (1..40).map(|value| Call::ok(0, 1, ('a', Some(value)), 0));
    let mut history: Vec<_> = writes.chain([Call::ok(2, 3, ('a', None), -1)]).collect();
    let no_time = Budget { time: Duration::ZERO, ..Budget::default() };
    let little_memory = Budget { memory_bytes: 1 << 16, ..Budget::default() };
    assert_eq!(check(&Registers, &history, &no_time), Verdict::Unknown(Limit::Time));
    assert_eq!(check(&Registers, &history, &little_memory), Verdict::Unknown(Limit::Memory));
    history.push(Call::ok(0, 1, ('b', None), 1));
    assert!(matches!(check(&Registers, &history, &little_memory), Verdict::Invalid(_)));
}

#[test]
fn the_memory_budget_covers_the_heap_of_states() {
    struct Buffer;
    impl Model for Buffer {
        type State = Vec<u8>;
        type Input = usize;
        type Output = ();

        fn init(&self) -> Vec<u8> {
            Vec::new()
        }

        fn step(&self, state: &mut Vec<u8>, length: &usize) {
            state.resize(*length, 0);
        }
    }
    let budget = Budget { memory_bytes: 1 << 16, ..Budget::default() };
    let verdict = |length| check(&Buffer, &[Call::ok(0, 1, length, ()), Call::ok(2, 3, 0, ())], &budget);
    assert_eq!((verdict(1), verdict(1 << 17)), (Verdict::Valid, Verdict::Unknown(Limit::Memory)));
}

#[test]
#[should_panic(expected = "call 0 returns at 1, before its invocation at 2")]
fn a_return_before_the_invocation_is_refused() {
    let _ = check(&Registers, &[Call::ok(2, 1, ('a', None), 0)], &Budget::default());
}

static PLUGIN: ModelChecker<Registers> = ModelChecker {
    name: "own-registers",
    description: "read, write v",
    model: Registers,
    input: |op| {
        let key = if op.key == Some("a".into()) { 'a' } else { 'b' };
        match op.f {
            Function::Read | Function::Write => Ok((key, op.value.as_int())),
            _ => Err("expected read or write".into()),
        }
    },
    output: |(_, write), result| if write.is_some() { Ok(0) } else { result.as_int().ok_or("not an integer".into()) },
};

#[test]
fn a_model_checks_recorded_histories() {
    use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
    for (first, read, verdict, core) in [
        ("write a 1 : 10 20 ok", 1, Valid, &[][..]),
        ("write a 1 : 10 20 ok", 0, Invalid, &[0, 1]),
        ("write b 1 : 10 20 ok", 0, Valid, &[]),
        ("write a 1 : 10 20 info timeout", 0, Valid, &[]),
        ("write a 1 : 10 20 info timeout", 1, Valid, &[]),
        ("write a 1 : 10 20 fail refused", 1, Invalid, &[1]),
        ("add 1 : 10 20 ok", 0, Unknown, &[]),
    ] {
        let events = parse(&format!("1 c1/n1 {first}\n2 c1/n1 read a : 30 40 ok {read}"));
        let settings = Settings { certify: true, ..Settings::default() };
        let report = PLUGIN.check(&Run::new(&events, false).unwrap(), &settings);
        assert_eq!((report.verdict, &report.core[..]), (verdict, core), "{first}: {report:?}");
    }
}
