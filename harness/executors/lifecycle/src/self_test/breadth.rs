//! Measures how many nodes serve a kind of operation side by side.
//!
//! Nodes that serve one after the other, as successive leaders do, count as one.

/// Nodes count once they have taken this many turns without any failure. One turn may be a change of the leader.
const MIN_TURNS: usize = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct Breadth {
    /// The nodes that have served since the last failure, the latest first.
    recent: Vec<usize>,
    /// At index `n`, how often a node has served again after `n` or more others had, since the last failure.
    turns: Vec<usize>,
    widest: usize,
}

impl Breadth {
    pub(super) fn record(&mut self, node: usize, has_served: bool) {
        if !has_served {
            self.recent.clear();
            self.turns.clear();
            return;
        }
        let Some(others) = self.recent.iter().position(|own| *own == node) else {
            self.recent.insert(0, node);
            self.turns.push(0);
            return;
        };
        self.recent[..=others].rotate_right(1);
        self.turns[..=others].iter_mut().for_each(|turns| *turns += 1);
        self.widest = self.widest.max(self.turns.iter().take_while(|turns| **turns >= MIN_TURNS).count());
    }

    /// The largest number of nodes so far, and at least 1.
    pub(super) fn nodes(&self) -> usize {
        self.widest.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::Breadth;

    #[test]
    fn only_nodes_that_take_turns_count() {
        // A digit is a node that serves, and `-` is a failure.
        for (history, nodes) in
            [("012012012", 3), ("0101010222", 2), ("000101111222", 1), ("01-10-01-10-01", 1), ("", 1)]
        {
            let mut breadth = Breadth::default();
            for event in history.chars() {
                breadth.record(event.to_digit(10).unwrap_or(0) as usize, event != '-');
            }
            assert_eq!(breadth.nodes(), nodes, "{history}");
        }
    }
}
