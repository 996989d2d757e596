//! Blocks of input, scanned independently and combined in order.

use duress_core::history::Format;
use duress_core::history::packed::Entries;

use super::scan::{Content, Layout, Scanned, Scanner};

/// A summary of the order of indices and times in a range of entries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OrderSummary {
    /// The first and the last `:index`.
    indices: Option<(i64, i64)>,
    /// The earliest and the latest time.
    times: Option<(i64, i64)>,
    /// The largest backward step in time.
    max_regression: i128,
}

impl OrderSummary {
    /// Combines this range with the next. `None` if the indices are out of order.
    #[inline]
    pub(super) fn then(self, next: OrderSummary) -> Option<OrderSummary> {
        let indices = match (self.indices, next.indices) {
            (Some((_, last)), Some((first, _))) if last >= first => return None,
            (Some((from, _)), Some((_, to))) => Some((from, to)),
            (one, other) => one.or(other),
        };
        let (times, max_regression) = match (self.times, next.times) {
            (Some((a, b)), Some((c, d))) => (Some((a.min(c), b.max(d))), i128::from(b) - i128::from(c)),
            (one, other) => (one.or(other), 0),
        };
        Some(OrderSummary {
            indices,
            times,
            max_regression: self.max_regression.max(next.max_regression).max(max_regression),
        })
    }

    /// Whether the backward step is large enough, relative to the total duration, to be reported.
    pub(super) fn contradicts(&self) -> bool {
        let length = self.times.map_or(0, |(from, to)| i128::from(to) - i128::from(from));
        self.max_regression * crate::pairing::order::REPORT_DIVISOR > length
    }
}

/// Scans the lines of one block.
pub(super) trait LineScanner: Send {
    /// An entry of a client.
    type Line: Send;

    fn new(format: Format) -> Self;

    /// Scans up to the end of the next line. `None` if the line needs the general reader.
    fn line(
        &mut self,
        scanner: &mut Scanner<'_>,
        layout: &mut Layout,
        entries: &mut Entries,
    ) -> Option<Scanned<Self::Line>>;
}

/// A scanned block.
pub(super) struct Block<L: LineScanner> {
    /// One item per entry; `None` for entries of the nemesis.
    pub(super) lines: Vec<Option<L::Line>>,
    pub(super) line_scanner: L,
    pub(super) order: OrderSummary,
    /// Entries and lines are counted from the start of the block.
    pub(super) entries: Entries,
}

impl<L: LineScanner> Block<L> {
    /// Scans whole lines. `None` if one of them needs the general reader.
    pub(super) fn read(text: &[u8], format: Format) -> Option<Block<L>> {
        // A carriage return on its own ends a line in some formats and not in others.
        if memchr::memchr_iter(b'\r', text).any(|at| text.get(at + 1) != Some(&b'\n')) {
            return None;
        }
        let mut scanner = Scanner { rest: text, json: format == Format::Json };
        let mut layout = Layout::default();
        let lines = Vec::with_capacity(text.len() / 32);
        let mut block =
            Block { lines, line_scanner: L::new(format), order: OrderSummary::default(), entries: Entries::default() };
        loop {
            block.entries.skip_lines(scanner.skip_line_breaks());
            if !scanner.has_more() {
                return Some(block);
            }
            let Scanned { content, time, index } =
                block.line_scanner.line(&mut scanner, &mut layout, &mut block.entries)?;
            let line = match content {
                Content::Client(line) => Some(line),
                Content::Nemesis => None,
                Content::Nothing => continue,
            };
            // Only the times of clients are compared.
            let times = time.filter(|_| line.is_some()).map(|t| (t, t));
            block.order =
                block.order.then(OrderSummary { indices: index.map(|i| (i, i)), times, max_regression: 0 })?;
            block.entries.push(time);
            block.lines.push(line);
        }
    }
}

/// Builds a history from its blocks, in the order of the text.
pub(super) trait BlockAssembler: Default + Send {
    type LineScanner: LineScanner;

    /// Adds the block that follows the entries `before`. `None` if the history needs the general reader.
    fn push(&mut self, block: &Block<Self::LineScanner>, before: &Entries) -> Option<()>;
}
