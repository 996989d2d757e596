//! The topologies that `broadcast` offers to nodes, with neighbours in Maelstrom's order.

/// The neighbours of each of `count` nodes, by index.
pub(crate) fn neighbours(kind: &str, count: usize) -> Vec<Vec<usize>> {
    let side = (1..).find(|side| side * side >= count).unwrap_or(1);
    let tree = |node: usize, branches: usize| {
        let parent = node.checked_sub(1).map(|previous| previous / branches);
        parent.into_iter().chain(node * branches + 1..=(node + 1) * branches).collect()
    };
    let neighbours_of = |node: usize| {
        let mut candidates: Vec<usize> = match kind {
            "tree2" => tree(node, 2),
            "tree3" => tree(node, 3),
            "tree4" => tree(node, 4),
            "total" => (0..count).filter(|other| *other != node).collect(),
            "line" => node.checked_sub(1).into_iter().chain([node + 1]).collect(),
            _ => {
                let right = (node % side + 1 < side).then_some(node + 1);
                let left = (!node.is_multiple_of(side)).then(|| node - 1);
                [Some(node + side), node.checked_sub(side), right, left].into_iter().flatten().collect()
            }
        };
        candidates.retain(|other| *other < count);
        candidates
    };
    (0..count).map(neighbours_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topologies_match_maelstrom() {
        assert_eq!(neighbours("line", 3), [vec![1], vec![0, 2], vec![1]]);
        assert_eq!(neighbours("total", 3), [vec![1, 2], vec![0, 2], vec![0, 1]]);
        assert_eq!(neighbours("grid", 5), [vec![3, 1], vec![4, 2, 0], vec![1], vec![0, 4], vec![1, 3]]);
        assert_eq!(neighbours("tree2", 4), [vec![1, 2], vec![0, 3], vec![0], vec![1]]);
        assert_eq!(neighbours("tree4", 6), [vec![1, 2, 3, 4], vec![0, 5], vec![0], vec![0], vec![0], vec![1]]);
        assert_eq!(neighbours("grid", 1), [vec![0usize; 0]]);
    }
}
