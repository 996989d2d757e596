//! A full-screen terminal that shows lines of styled text, and the list and the chart that `top` draws on it.

use std::collections::VecDeque;
use std::io::{self, Write};

use crossterm::style::{PrintStyledContent, StyledContent, Stylize};
use crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{cursor, execute, queue};

pub(crate) type Line = Vec<StyledContent<String>>;

/// Keeps the terminal in raw mode, on its alternate screen, until it is dropped.
#[derive(Default)]
pub(crate) struct Terminal {
    /// The columns and rows at which `shown` was drawn.
    size: (u16, u16),
    shown: Vec<Line>,
}

impl Terminal {
    pub(crate) fn open() -> io::Result<Terminal> {
        terminal::enable_raw_mode()?;
        let opened = Terminal::default();
        // The message of a panic would vanish with the alternate screen.
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore();
            report(panic);
        }));
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide)?;
        Ok(opened)
    }

    /// Shows the lines that `render` returns for a width and a height, cut to fit. Only changed lines are written.
    pub(crate) fn draw(&mut self, render: impl FnOnce(usize, usize) -> Vec<Line>) -> io::Result<()> {
        let (width, height) = terminal::size()?;
        let is_resized = std::mem::replace(&mut self.size, (width, height)) != (width, height);
        let mut lines = render(width.into(), height.into());
        lines.resize(height.into(), Line::new());
        let mut output = Vec::new();
        for (row, line) in lines.iter().enumerate().filter(|(row, line)| is_resized || **line != self.shown[*row]) {
            queue!(output, cursor::MoveTo(0, row as u16), Clear(ClearType::CurrentLine))?;
            let mut room = usize::from(width);
            for span in line {
                let text: String = span.content().replace(char::is_control, " ").chars().take(room).collect();
                room -= text.chars().count();
                queue!(output, PrintStyledContent(span.style().apply(text)))?;
            }
        }
        self.shown = lines;
        io::stdout().write_all(&output)?;
        io::stdout().flush()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        restore();
    }
}

/// Errors are ignored, because the terminal may be gone.
fn restore() {
    let _ = terminal::disable_raw_mode();
    let _ = execute!(io::stdout(), LeaveAlternateScreen, cursor::Show);
}

/// At most `height` of the rows, scrolled to show the selected one, which is highlighted.
pub(crate) fn selectable(
    rows: impl Iterator<Item = StyledContent<String>>,
    selected: usize,
    height: usize,
) -> Vec<Line> {
    let visible = rows.enumerate().skip((selected + 1).saturating_sub(height)).take(height);
    visible.map(|(index, row)| vec![if index == selected { row.reverse() } else { row }]).collect()
}

/// The rows of a bar chart of the last `width` samples, from the top. The largest of them fills the height.
pub(crate) fn sparkline(samples: &VecDeque<u64>, width: usize, height: usize) -> Vec<String> {
    const EIGHTHS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let visible = samples.range(samples.len().saturating_sub(width)..);
    let max = visible.clone().fold(1, |max, sample| max.max(*sample));
    let bars = visible.map(|sample| (sample * 8 * height as u64 / max) as usize);
    (0..height).rev().map(|row| bars.clone().map(|bar| EIGHTHS[bar.saturating_sub(8 * row).min(8)]).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_is_scaled_to_its_visible_samples() {
        assert_eq!(sparkline(&[999, 0, 10, 80, 120, 160].into(), 5, 2), ["   ▄█", " ▁███"]);
        assert_eq!(sparkline(&[0].into(), 5, 1), [" "]);
    }

    #[test]
    fn a_list_scrolls_to_its_selection() {
        let row = |text: &str| text.to_owned().stylize();
        let visible = |selected| selectable(["a", "b", "c"].into_iter().map(row), selected, 2).concat();
        assert_eq!(visible(0), [row("a").reverse(), row("b")]);
        assert_eq!(visible(2), [row("b"), row("c").reverse()]);
    }
}
