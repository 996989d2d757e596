//! Parts of a text, each read by itself, and put together in their order.

use super::scan::{Layout, Scanned, Scanner};

/// The order that numbers and times of some entries have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Order {
    /// The first and the last `:index`.
    indices: Option<(i64, i64)>,
    /// The earliest and the latest time.
    times: Option<(i64, i64)>,
    /// By how much times ran back at most.
    back: i128,
}

impl Order {
    /// With what comes after; `None` if that is out of order.
    #[inline]
    pub(super) fn then(self, next: Order) -> Option<Order> {
        let indices = match (self.indices, next.indices) {
            (Some((_, last)), Some((first, _))) if last >= first => return None,
            (Some((from, _)), Some((_, to))) => Some((from, to)),
            (one, other) => one.or(other),
        };
        let (times, back) = match (self.times, next.times) {
            (Some((a, b)), Some((c, d))) => (Some((a.min(c), b.max(d))), i128::from(b) - i128::from(c)),
            (one, other) => (one.or(other), 0),
        };
        Some(Order { indices, times, back: self.back.max(next.back).max(back) })
    }

    /// Whether times ran back by so much of the whole that it has to be told.
    pub(super) fn contradicts(&self) -> bool {
        let length = self.times.map_or(0, |(from, to)| i128::from(to) - i128::from(from));
        self.back * crate::formats::order::TOLD > length
    }
}

/// What lines are read into.
pub(super) trait Lines: Default + Send {
    /// What an entry of a client says.
    type Line: Send;

    /// Reads the next line; `None` if it is not plain.
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout) -> Option<Scanned<Self::Line>>;
}

/// The entries of a part of the text; `None` for those of no client.
pub(super) struct Block<L: Lines> {
    pub(super) lines: Vec<Option<L::Line>>,
    pub(super) with: L,
    pub(super) order: Order,
    /// How many lines end before the first entry, and behind the last.
    pub(super) around: (usize, usize),
    /// Whether there are lines without an entry between them.
    pub(super) blank: bool,
}

impl<L: Lines> Block<L> {
    /// Reads a part of the text that ends where a line does; `None` if it is not plain.
    pub(super) fn read(text: &[u8], json: bool) -> Option<Block<L>> {
        let mut scanner = Scanner { rest: text, json };
        let mut layout = Layout::default();
        let lines = Vec::with_capacity(text.len() / 64);
        let mut block = Block { lines, with: L::default(), order: Order::default(), around: (0, 0), blank: false };
        loop {
            let ends = scanner.ends_of_lines();
            if block.lines.is_empty() {
                block.around.0 = ends;
            }
            if !scanner.more() {
                block.around.1 = ends;
                return Some(block);
            }
            block.blank |= !block.lines.is_empty() && ends > 1;
            let Scanned { line, time, index } = block.with.line(&mut scanner, &mut layout)?;
            // Only those of clients are compared.
            let times = time.filter(|_| line.is_some()).map(|t| (t, t));
            let order = Order { indices: index.map(|i| (i, i)), times, back: 0 };
            block.order = block.order.then(order)?;
            block.lines.push(line);
        }
    }
}

/// The lines so far, put together.
pub(super) trait Together: Default + Send {
    /// What each part is read into.
    type Lines: Lines;

    /// Takes the next part of the text; `None` if it shows that the history is not plain.
    fn push(&mut self, block: &Block<Self::Lines>) -> Option<()>;
}
