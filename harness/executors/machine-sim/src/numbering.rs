//! Sequence numbers of messages and syncs, which are the keys of their random decisions.
//!
//! Plain counting hinders shrinking: removing one early operation renumbers every later message on a link and so
//! changes its latency. A run can therefore reuse the numbers of another run *by time*. A message sent at the same time
//! as in that run gets the same number and the same fate, regardless of what was removed before it.

use std::fmt;
use std::sync::Arc;

use duress_core::history::Host;

/// How messages and syncs get their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Numbering {
    /// Count separately for each link and disk.
    #[default]
    Counted,
    /// Count, and [return](crate::SimRun::numbers) the numbers in the result. Replayed numbers are returned too.
    Recorded,
    /// Reuse another run's numbers. A message takes the number of the latest message sent on the same link at or before
    /// that time. If there is none, or that number has been reused too often, it gets a fresh one.
    Replayed(Numbers),
}

/// A link with the send time (nanoseconds since the start) and number of each message, in time order. A disk is
/// represented as its node's link to itself.
pub type Numbered = ((Host, Host), Vec<(u64, u64)>);

/// The numbers that messages and syncs had in a run. Cheap to clone.
#[derive(Clone, Default)]
pub struct Numbers(Arc<Inner>);

#[derive(Default)]
struct Inner {
    links: Vec<Numbered>,
    /// A hash of all numbers, for fast comparison and display.
    digest: u64,
}

impl Numbers {
    /// Sorts the entries by link. The times of each link must be ascending.
    pub fn new(mut links: Vec<Numbered>) -> Numbers {
        links.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let mut digest = crate::Digest::default();
        for (link, numbers) in &links {
            digest.contents(link);
            digest.contents(numbers);
        }
        Numbers(Arc::new(Inner { digest: digest.value(), links }))
    }

    /// The links that have numbers, in order.
    pub fn links(&self) -> &[Numbered] {
        &self.0.links
    }
}

impl PartialEq for Numbers {
    fn eq(&self, other: &Numbers) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || (self.0.digest == other.0.digest && self.0.links == other.0.links)
    }
}

impl Eq for Numbers {}

impl fmt::Debug for Numbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Numbers({:016x})", self.0.digest)
    }
}

/// The maximum number of additional messages that may reuse one number. Without a limit, one lost message would cut its
/// link permanently, and a correct cluster would appear not to recover.
const MAX_REUSES: u32 = 8;
/// The base of fresh numbers, beyond any that a run reaches by counting.
const FRESH_BASE: u64 = 1_000_000_000;

/// A link's position in the replayed numbers.
#[derive(Clone, Copy, Debug)]
struct ReplayCursor {
    /// The index of the link in the replayed numbers.
    link: u32,
    /// The number of recorded messages already passed.
    past: u32,
    /// How many additional messages have reused the last number.
    reuses: u32,
}

impl ReplayCursor {
    /// The replayed number for a message sent now, if any.
    fn number(&mut self, replayed: &Numbers, now: u64) -> Option<u64> {
        let numbers = &replayed.links()[self.link as usize].1;
        let sent = |past: u32| numbers.get(past as usize).map(|(sent, _)| *sent);
        while sent(self.past).is_some_and(|sent| sent < now) {
            (self.past, self.reuses) = (self.past + 1, 0);
        }
        // Messages sent at the same time each take their own number.
        if sent(self.past) == Some(now) {
            (self.past, self.reuses) = (self.past + 1, 0);
        } else if self.reuses < MAX_REUSES {
            self.reuses += 1;
        } else {
            return None;
        }
        self.past.checked_sub(1).map(|last| numbers[last as usize].1)
    }
}

/// Assigns the numbers during a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Numberer {
    /// The counter of each link.
    counts: Vec<u64>,
    /// Whether numbers are recorded or replayed.
    recording: bool,
    /// The recorded link, time and number of each message.
    recorded: Vec<(u32, u64, u64)>,
    replayed: Numbers,
    /// The cursor of each link, when replaying.
    cursors: Vec<Option<ReplayCursor>>,
}

impl Numberer {
    /// Resets for a new run. `host_index` looks up a host's index.
    pub(crate) fn reset(&mut self, hosts: usize, numbering: &Numbering, host_index: impl Fn(&Host) -> Option<usize>) {
        self.counts = vec![0; hosts * hosts];
        self.recorded.clear();
        self.cursors.clear();
        self.replayed = Numbers::default();
        self.recording = *numbering != Numbering::Counted;
        if let Numbering::Replayed(numbers) = numbering {
            self.replayed = numbers.clone();
            self.cursors.resize(hosts * hosts, None);
            for (at, ((from, to), _)) in (0..).zip(numbers.links()) {
                if let (Some(from), Some(to)) = (host_index(from), host_index(to)) {
                    self.cursors[from * hosts + to] = Some(ReplayCursor { link: at, past: 0, reuses: 0 });
                }
            }
        }
    }

    /// The number of the next message of a link, sent now.
    #[inline]
    pub(crate) fn next(&mut self, link: usize, now: u64) -> u64 {
        if self.recording { self.next_recorded(link, now) } else { self.count(link) }
    }

    #[inline]
    fn count(&mut self, link: usize) -> u64 {
        self.counts[link] += 1;
        self.counts[link]
    }

    fn next_recorded(&mut self, link: usize, now: u64) -> u64 {
        let number = match self.cursors.get_mut(link) {
            None => self.count(link),
            Some(cursor) => {
                let replayed = cursor.as_mut().and_then(|cursor| cursor.number(&self.replayed, now));
                replayed.unwrap_or_else(|| FRESH_BASE + self.count(link))
            }
        };
        self.recorded.push((link as u32, now, number));
        number
    }

    /// Returns the recorded numbers. `name` maps an index to its host's name.
    pub(crate) fn recorded_numbers(&mut self, name: impl Fn(usize) -> Host, hosts: usize) -> Numbers {
        self.recorded.sort_by_key(|(link, ..)| *link);
        let links = self.recorded.chunk_by(|a, b| a.0 == b.0).map(|chunk| {
            let link = chunk[0].0 as usize;
            ((name(link / hosts), name(link % hosts)), chunk.iter().map(|(_, at, number)| (*at, *number)).collect())
        });
        Numbers::new(links.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numberer(numbering: &Numbering) -> Numberer {
        let mut numberer = Numberer::default();
        numberer.reset(2, numbering, |host| ["a", "b"].iter().position(|name| host == name));
        numberer
    }

    fn name(host: usize) -> Host {
        ["a", "b"][host].into()
    }

    #[test]
    fn replayed_numbers_survive_removed_messages() {
        let sent = [(1, 5), (1, 5), (1, 7), (0, 7), (1, 9)];
        let mut recorded = numberer(&Numbering::Recorded);
        let numbers: Vec<u64> = sent.iter().map(|(link, now)| recorded.next(*link, *now)).collect();
        assert_eq!(numbers, [1, 2, 3, 1, 4]);
        let replayed = Numbering::Replayed(recorded.recorded_numbers(name, 2));
        let again = |sent: &[(usize, u64)]| -> Vec<u64> {
            let mut replayed = numberer(&replayed);
            sent.iter().map(|(link, now)| replayed.next(*link, *now)).collect()
        };
        assert_eq!(again(&sent), numbers);
        assert_eq!(again(&[(1, 5), (1, 9)]), [1, 4], "numbers are looked up by send time");
        assert_eq!(
            again(&[(1, 4), (1, 6), (1, 8), (1, 8), (3, 8)]),
            [FRESH_BASE + 1, 2, 3, 3, FRESH_BASE + 1],
            "falls back to the previous number"
        );
    }

    #[test]
    fn number_reuse_is_bounded() {
        let mut replayed =
            numberer(&Numbering::Replayed(Numbers::new(vec![((name(0), name(1)), vec![(100, 7), (200, 9)])])));
        let numbers: Vec<u64> = (100..112).chain([201]).map(|now| replayed.next(1, now)).collect();
        assert_eq!(numbers, [7, 7, 7, 7, 7, 7, 7, 7, 7, FRESH_BASE + 1, FRESH_BASE + 2, FRESH_BASE + 3, 9]);
    }
}
