//! `duress maelstrom` gives the results that Maelstrom gives.
