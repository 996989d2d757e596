//! The picture of a matrix.

use std::fmt::Write;

use duress_report::html::escape;

use super::{Axis, settings_at};

/// Draws the matrix as a grid, with the last axis as columns and the others as rows. `labels` has the
/// result of each combination.
pub fn svg(axes: &[Axis], labels: &[&str]) -> String {
    const CELL_WIDTH: usize = 120;
    const CELL_HEIGHT: usize = 34;
    const LABEL_WIDTH: usize = 260;
    let columns = axes.last().map_or(1, |axis| axis.values.len());
    let width = LABEL_WIDTH + columns * CELL_WIDTH + 10;
    let height = (labels.len() / columns + 1) * CELL_HEIGHT + 10;
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" font-family=\"system-ui, sans-serif\" font-size=\"13\">\n"
    );
    let mut draw_text = |x: usize, y: usize, fill: &str, label: &str| {
        let _ = writeln!(text, "<text x=\"{x}\" y=\"{y}\" fill=\"{fill}\">{}</text>", escape(label));
    };
    if let Some(axis) = axes.last() {
        for (column, value) in axis.values.iter().enumerate() {
            draw_text(LABEL_WIDTH + column * CELL_WIDTH + 6, 22, "#5b636e", &format!("{}={value}", axis.name));
        }
    }
    let mut rects = String::new();
    for (at, label) in labels.iter().enumerate() {
        let x = LABEL_WIDTH + at % columns * CELL_WIDTH;
        let y = (at / columns + 1) * CELL_HEIGHT;
        let fill = match *label {
            "safe" => "#12805c",
            "unsafe" => "#c0262d",
            "unavailable" => "#b45f06",
            _ => "#7b828c",
        };
        let _ = writeln!(
            rects,
            "<rect x=\"{x}\" y=\"{y}\" width=\"{}\" height=\"{}\" rx=\"3\" fill=\"{fill}\"/>",
            CELL_WIDTH - 4,
            CELL_HEIGHT - 4
        );
        if at % columns == 0 {
            let row: Vec<String> = axes
                .iter()
                .zip(settings_at(axes, at))
                .take(axes.len() - 1)
                .map(|(a, v)| format!("{}={v}", a.name))
                .collect();
            draw_text(6, y + 20, "#5b636e", &row.join(" "));
        }
        let _ = writeln!(rects, "<text x=\"{}\" y=\"{}\" fill=\"#fff\">{}</text>", x + 8, y + 20, escape(label));
    }
    text + &rects + "</svg>\n"
}
