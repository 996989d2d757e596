//! The `download` workload asks peers for the pieces of a file that they have so far. Piece i has the content i.

use duress_checker_api::Run;
use duress_core::history::Value;
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, op, rate};
use crate::findings::{Findings, Unreadable, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "download",
    description: "polls the pieces of a download; all peers must finish, with intact pieces",
    options: &[Opt::concurrency(), rate(10.0), Opt::ops()],
    functions: &["download"],
    next: |_, _| op("download", Value::Nil),
    finale: |progress| progress.on_each_node("download"),
    property: "download",
    check,
};

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    for read in succeeded(run, "download") {
        let (node, pieces) = (read.node(), read.require(read.result().as_sequence())?);
        let missing = pieces.iter().filter(|piece| piece.is_nil()).count();
        if let Some((number, _)) =
            (0..).zip(pieces).find(|(number, piece)| !piece.is_nil() && piece.as_int() != Some(*number))
        {
            findings.violation(format!("Piece {number} is corrupt on {node}."), &[read]);
        } else if missing > 0 && read.is_final {
            findings
                .violation(format!("{node} never finished: it lacks {missing} of {} pieces.", pieces.len()), &[read]);
        }
    }
    findings.cover_nodes(run, "download");
    findings.conclude("Every peer has the whole file.".into())
}
