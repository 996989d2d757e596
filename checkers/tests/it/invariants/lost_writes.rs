//! `lost-writes` against a search over all orders of the writes, and on one history for each rule.

use std::time::Duration;

use duress_checker_api::{Checker, Run, Settings, Verdict};
use duress_checker_fixtures::{History, parse};
use duress_core::history::Outcome;
use duress_core::plugin::{KeySpace, WorkloadScope};
use duress_core::seed::Seed;
use duress_invariants::lost_writes::{DataType, LostWrites, Tracking, WriteOrder};

use Verdict::{Invalid, Unknown, Valid};

fn checker(data: DataType, order: WriteOrder, max_lag_ms: u64) -> LostWrites {
    let scope = WorkloadScope { workload: "any".into(), functions: Vec::new(), keys: KeySpace::Any, value_size: None };
    LostWrites::new(vec![(scope, Some(Tracking::new(data, order)))], Duration::from_millis(max_lag_ms))
}

fn verdict(checker: &LostWrites, history: &str) -> Verdict {
    checker.check(&Run::new(&parse(history), false).unwrap(), &Settings::default()).verdict
}

#[derive(Clone, Copy)]
struct Write {
    process: u64,
    /// Zero stands for nil.
    value: u64,
    expected: Option<u64>,
    outcome: Outcome,
    start: u64,
    end: u64,
}

fn random_writes(seed: Seed) -> Vec<Write> {
    let mut writes: Vec<Write> = Vec::new();
    for number in 0..=seed.decide(&[0]).below(5) {
        let below = |topic, bound| seed.decide(&[number, topic]).below(bound);
        let start = 20 * number + 10;
        let mut process = below(1, 2);
        if writes.iter().any(|one| one.process == process && (one.end > start || one.outcome == Outcome::Info)) {
            process = 10 + number;
        }
        // Some writes repeat a value, and some delete. Only a unique value is ever expected.
        let value = if below(2, 4) == 0 { below(3, 2) * 99 } else { number + 1 };
        let expected = (number > 0 && below(4, 3) == 0).then(|| 1 + below(5, number));
        let outcome = [Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail][below(6, 5) as usize];
        writes.push(Write { process, value, expected, outcome, start, end: start + 5 + 20 * (below(7, 5) / 2) });
    }
    writes
}

/// Whether all acknowledged and some indeterminate writes have an order that ends with `result` and obeys `precedes`.
fn can_end_with(result: u64, current: u64, left: &[Write], precedes: &dyn Fn(&Write, &Write) -> bool) -> bool {
    let is_done = left.iter().all(|write| write.outcome != Outcome::Ok);
    (is_done && current == result)
        || left.iter().enumerate().any(|(at, next)| {
            let mut rest = left.to_vec();
            rest.remove(at);
            // A write that must precede this one can no longer be applied.
            let is_ready = rest.iter().all(|other| other.outcome != Outcome::Ok || !precedes(other, next));
            rest.retain(|other| !precedes(other, next));
            is_ready && next.outcome != Outcome::Fail && can_end_with(result, next.value, &rest, precedes)
        })
}

#[test]
fn registers_agree_with_a_search_over_all_orders() {
    let mut seen = Vec::new();
    for seed in (0..3000).map(Seed) {
        let writes = random_writes(seed);
        let possible: Vec<u64> =
            writes.iter().filter(|one| one.outcome != Outcome::Fail).map(|one| one.value).chain([0]).collect();
        let result = *seed.decide(&[1]).pick(&possible).unwrap();
        if writes.iter().all(|write| write.outcome == Outcome::Fail) {
            continue;
        }
        let spell = |value: u64| if value == 0 { "nil".into() } else { value.to_string() };
        let lines = writes.iter().map(|Write { process, value, expected, outcome, start, end }| {
            let op = expected.map_or("write x".into(), |expected| format!("cas x {expected}"));
            let outcome = format!("{outcome:?}").to_lowercase();
            format!("{process} c1/n1 {op} {} : {start} {end} {outcome}\n", spell(*value))
        });
        let history: String =
            lines.chain([format!("phase final : 500\n9 c1/n1 read x : 510 520 ok {}", spell(result))]).collect();

        let reads_from = |a: &Write, b: &Write| b.expected == Some(a.value);
        let real_time = |a: &Write, b: &Write| a.outcome == Outcome::Ok && a.end < b.start;
        let session = |a: &Write, b: &Write| real_time(a, b) && a.process == b.process;
        let holds = |order: &dyn Fn(&Write, &Write) -> bool| {
            can_end_with(result, 0, &writes, &|a, b| reads_from(a, b) || order(a, b))
        };
        let certain = |holds| if holds { Valid } else { Invalid };
        let unstated = if holds(&session) && !holds(&real_time) { Unknown } else { certain(holds(&session)) };
        for (order, expected) in [
            (WriteOrder::RealTime, certain(holds(&real_time))),
            (WriteOrder::Any, certain(holds(&|_, _| false))),
            (WriteOrder::Unknown, unstated),
        ] {
            assert_eq!(verdict(&checker(DataType::Registers, order, 0), &history), expected, "{order:?}\n{history}");
            seen.push(expected);
        }
    }
    for expected in [Valid, Unknown, Invalid] {
        assert!(seen.iter().filter(|verdict| **verdict == expected).count() > 100, "few histories are {expected}");
    }
}

#[test]
fn sets_and_counters_agree_with_the_subsets_of_indeterminate_adds() {
    for seed in (0..500).map(Seed) {
        let outcomes: Vec<&str> =
            (0..5).map(|add| *seed.decide(&[add]).pick(&["ok", "ok", "info", "fail"]).unwrap()).collect();
        let adds = outcomes.iter().enumerate().map(|(at, end)| format!("{at} c1/n1 add {} : 1 2 {end}\n", 1 << at));
        let adds: String = adds.collect();
        let bits = |outcome| (0..5).filter(|at| outcomes[*at] == outcome).map(|at| 1 << at).sum::<u64>();
        let acknowledged = bits("ok");
        let possible = bits("ok") | bits("info");
        for applied in (0..32).filter(|applied| possible != 0 && applied & !possible == 0) {
            let check = |data, result: String| {
                let history = format!("{adds}phase final : 5\n9 c1/n1 read : 6 7 ok {result}");
                verdict(&checker(data, WriteOrder::Unknown, 0), &history)
            };
            let elements: Vec<u64> = (0..5).map(|at| 1 << at).filter(|element| applied & element != 0).collect();
            let set = check(DataType::Collections, format!("{elements:?}").replace(',', ""));
            assert_eq!(set, if acknowledged & !applied == 0 { Valid } else { Invalid }, "{adds}{applied}");
            // Indeterminate adds can hide the loss of a count.
            let counter = check(DataType::Counters, applied.to_string());
            assert_eq!(counter, if applied >= acknowledged { Valid } else { Invalid }, "{adds}{applied}");
        }
    }
}

#[test]
fn a_loss_needs_a_read_after_the_recovery_limit_on_the_same_node() {
    let stale = "1 c1/n1 write x 1 : 10 20 ok\nphase final : 100\n2 c1/n2 read x : 110 120 ok nil";
    for (later, expected) in [
        ("", Unknown),
        ("3 c1/n2 read x : 300 310 ok 1", Valid),
        ("3 c1/n2 read x : 1099 1110 ok nil", Unknown),
        ("3 c1/n2 read x : 1100 1110 ok nil", Invalid),
        ("3 c1/n2 read x : 1100 1110 info timeout", Unknown),
        ("3 c1/n2 read x : 1100 1110 ok one", Unknown),
        ("3 c1/n1 read x : 1100 1110 ok 1", Unknown),
    ] {
        let checker = checker(DataType::Registers, WriteOrder::Unknown, 1000);
        assert_eq!(verdict(&checker, &format!("{stale}\n{later}")), expected, "{later}");
    }
}

/// A function, its argument and its result.
type Call<'a> = (&'a str, &'a str, &'a str);

#[test]
fn each_data_type_shows_its_losses() {
    use DataType::{Accounts, Collections, Memberships, Queues, Registers};
    let append: &[Call<'_>] = &[("txn", "[[:append 1 5] [:append 1 6]]", "nil")];
    let writes: &[Call<'_>] = &[("txn", "[[:w 1 4] [:w 1 5]]", "nil"), ("txn", "[[:w 1 6]]", "nil")];
    let update: &[Call<'_>] = &[writes[0], ("txn", "[[:r 1 nil] [:w 1 6]]", "[[:r 1 5] [:w 1 6]]")];
    let transfer = ("transfer", "{:from 0 :to 1 :amount 5}", "nil");
    let funded: &[Call<'_>] = &[("read", "[0 1]", "{0 100, 1 100}"), transfer];
    let overdrawn: &[Call<'_>] = &[("read", "[0 1]", "{}"), transfer, ("read", "[0 1]", "{0 -5, 1 5}")];
    let queue: &[Call<'_>] = &[("enqueue", "1", "nil"), ("enqueue", "2", "nil"), ("dequeue", "nil", "1")];
    let members: &[Call<'_>] = &[("add", "1", "nil"), ("add", "2", "nil"), ("remove", "2", "nil")];
    let txn = |result| ("txn", "[[:r 1 nil]]", result);
    for (data, updates, (function, argument, result), expected) in [
        (Collections, append, txn("[[:r 1 [5 6]]]"), Valid),
        (Collections, append, txn("[[:r 1 [5]]]"), Invalid),
        (Collections, append, txn("[[:r 1 nil]]"), Invalid),
        (Collections, append, txn(r#"[[:r 1 ["5" "6"]]]"#), Unknown),
        (Collections, append, txn(r#"[[:r 1 "5,6"]]"#), Unknown),
        (Registers, writes, txn("[[:r 1 6]]"), Valid),
        (Registers, writes, txn("[[:r 1 5]]"), Unknown),
        (Registers, writes, txn("[[:r 1 nil]]"), Invalid),
        (Registers, update, txn("[[:r 1 5]]"), Invalid),
        (Accounts, funded, ("read", "[0 1]", "{0 95, 1 105}"), Valid),
        (Accounts, funded, ("read", "[0 1]", "{0 100, 1 100}"), Unknown),
        (Accounts, overdrawn, ("read", "[0 1]", "[-5 5]"), Valid),
        (Accounts, overdrawn, ("read", "[0 1]", "{0 0, 1 0}"), Invalid),
        (Queues, queue, ("dequeue", "nil", "2"), Valid),
        (Queues, queue, ("dequeue", "nil", "nil"), Invalid),
        (Memberships, members, ("contains", "1", "true"), Valid),
        (Memberships, members, ("contains", "1", "false"), Invalid),
        (Memberships, members, ("contains", "2", "false"), Valid),
    ] {
        let history = updates.iter().fold(History::new(), |all, (f, value, end)| all.op("n1", f, value, Ok(end)));
        let history = history.final_phase().op("n1", function, argument, Ok(result));
        let report = history.check(&checker(data, WriteOrder::Unknown, 0));
        assert_eq!(report.verdict, expected, "{updates:?} {result}: {}", report.summary);
    }
}

#[test]
fn a_nil_balance_is_a_violation_once_the_account_exists() {
    for name in ["bank-overdraft", "bank-bounds"] {
        for (last, expected) in [("{0 -5, 1 5, 2 nil}", Valid), ("{0 -5, 1 nil, 2 nil}", Invalid)] {
            let history = History::new()
                .op("n1", "read", "[0 1 2]", Ok("{0 nil, 1 nil, 2 nil}"))
                .op("n1", "transfer", "{:from 0 :to 1 :amount 5}", Ok("nil"))
                .op("n1", "read", "[0 1 2]", Ok(last));
            assert_eq!(history.check(duress_invariants::named(name).unwrap()).verdict, expected, "{name} {last}");
        }
    }
}
