//! Dividing a schedule into rounds.

use std::time::Duration;

use duress_fault::{Fault, FaultTransition, HostFault, Rounds, Selector, TimedFault, Trigger, Window};

fn kill(number: u64, at_s: u64, when: Option<Trigger>) -> TimedFault {
    let fault = Fault::Hosts { selector: Selector::One, effect: HostFault::Kill };
    TimedFault { when, ..TimedFault::new(number, Duration::from_secs(at_s), Duration::from_secs(1), fault) }
}

fn after(numbers: &[u64]) -> Option<Trigger> {
    Some(Trigger::Faults { numbers: numbers.iter().copied().collect(), transition: FaultTransition::Ends })
}

fn window(delay_s: u64) -> Option<Trigger> {
    let delay = Duration::from_secs(delay_s);
    let event = Trigger::Operations(1);
    Some(Trigger::Within(Box::new(Window { since: None, delay, event, timeout: None })))
}

#[test]
fn a_fault_belongs_to_the_round_of_its_time_or_of_the_faults_that_it_awaits() {
    let rounds = Rounds::new(Some(Duration::from_secs(10)), Duration::from_secs(25));
    assert_eq!((rounds.count(), rounds.duration(1), rounds.duration(2)), (3, rounds.length, rounds.length / 2));
    let faults = [
        kill(1, 2, after(&[3])),
        kill(2, 9, None),
        kill(3, 10, None),
        kill(4, 1, window(23)),
        kill(5, 0, Some(Trigger::Operations(500))),
    ];
    let expected = [
        vec![kill(2, 9, None), kill(5, 0, Some(Trigger::Operations(500)))],
        vec![kill(1, 2, after(&[3])), kill(3, 0, None)],
        vec![kill(4, 1, window(3))],
    ];
    assert_eq!(rounds.split(&faults), expected);
    let mut joined = rounds.join(expected.into());
    joined.sort_by_key(|timed| timed.number);
    assert_eq!(joined, faults);
}

#[test]
fn a_trigger_does_not_wait_for_faults_of_earlier_rounds() {
    let rounds = Rounds::new(Some(Duration::from_secs(10)), Duration::from_secs(20));
    let split = rounds.split(&[kill(1, 1, None), kill(2, 11, None), kill(3, 0, after(&[1, 2]))]);
    assert_eq!(split[1], [kill(2, 1, None), kill(3, 0, after(&[2]))]);
}
