//! Draws a dependency cycle as SVG.

use duress_checker_api::Drawing;
use maud::{Markup, html};

use crate::markup::px;

/// Dimensions in pixels.
const WIDTH: f64 = 900.0;
const NODE: f64 = 22.0;

/// The maximum number of nodes.
const MAX_NODES: usize = 24;

/// Draws the nodes on a circle, with labelled edges. Empty if there are no nodes or too many.
pub(super) fn svg(drawing: &Drawing) -> Markup {
    let count = drawing.nodes.len();
    if count == 0 || count > MAX_NODES {
        return Markup::default();
    }
    let radius = 60.0 + 26.0 * count as f64;
    let height = 2.0 * radius + 4.0 * NODE;
    let place = |at: usize| {
        // Start on the left, so that labels fit between two nodes.
        let angle = std::f64::consts::PI + std::f64::consts::TAU * at as f64 / count as f64;
        (WIDTH / 2.0 + 1.6 * radius * angle.cos(), height / 2.0 + radius * angle.sin())
    };
    let edge = |(from, to, label): &(usize, usize, String)| {
        let (x1, y1) = place(*from);
        let (x2, y2) = place(*to);
        let dx = x2 - x1;
        let dy = y2 - y1;
        let length = dx.hypot(dy).max(1.0);
        let ux = dx / length;
        let uy = dy / length;
        // Curve edges so that opposite ones do not coincide.
        let bend = 0.18 * length;
        let cx = (x1 + x2) / 2.0 + uy * bend;
        let cy = (y1 + y2) / 2.0 - ux * bend;
        let sx = x1 + ux * NODE;
        let sy = y1 + uy * NODE;
        let ex = x2 - ux * (NODE + 3.0);
        let ey = y2 - uy * (NODE + 3.0);
        let tx = (x1 + x2) / 4.0 + cx / 2.0;
        let ty = (y1 + y2) / 4.0 + cy / 2.0;
        html! {
            path d=(format_args!("M{sx:.0} {sy:.0} Q{cx:.0} {cy:.0} {ex:.0} {ey:.0}"))
                fill="none" stroke="currentColor" marker-end="url(#arrow)" {}
            text.edge x=(px(tx)) y=(px(ty)) text-anchor="middle" { (label) }
        }
    };
    html! {
        div.picture {
            svg viewBox={ "0 0 " (WIDTH) " " (px(height)) } width=(WIDTH) role="img" {
                defs {
                    marker #arrow viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" markerHeight="8" orient="auto" {
                        path d="M0 0 L8 4 L0 8 z" fill="currentColor" {}
                    }
                }
                @for dependency in &drawing.edges { (edge(dependency)) }
                @for (index, name) in drawing.nodes.iter().enumerate() {
                    @let (x, y) = place(index);
                    circle.transaction cx=(px(x)) cy=(px(y)) r=(NODE) {}
                    text.inverse x=(px(x)) y=(px(y + 4.0)) text-anchor="middle" { (name) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_labels_and_skips_large_graphs() {
        let edge = |from, to| (from, to, "<script>".to_string());
        let drawing = Drawing { nodes: vec!["T1".into(), "T2".into()], edges: vec![edge(0, 1), edge(1, 0)] };
        let drawn = svg(&drawing).into_string();
        assert!(drawn.contains("&lt;script&gt;") && !drawn.contains("<script>"), "{drawn}");
        assert_eq!(drawn.matches("marker-end").count(), 2);
        assert_eq!(svg(&Drawing { nodes: vec![String::new(); MAX_NODES + 1], edges: Vec::new() }).into_string(), "");
    }
}
