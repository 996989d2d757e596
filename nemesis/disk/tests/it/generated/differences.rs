//! Compares the disk with a real file system. Each accepted difference is a row in the manual.

use duress_disk::Model;
use libc::{EEXIST, EIO, ENOSPC, ENOTEMPTY, O_DIRECT, O_DSYNC};

use super::real::{BTRFS, EXT4, Kind};
use super::reference::Part;
use super::run::Outcome;
use super::sequence::{KEEP_SIZE, PUNCH, Step};

pub(super) const SAME: &str = "same results and state";
pub(super) const SAME_RESULTS: &str = "same results on a full disk";
const LOSES_MORE: &str = "early writeback";
pub(super) const WRITEBACK_IN_FLIGHT: &str = "writeback in flight";
const FAILED_DATA: &str = "data after a failed sync";
const FAILED_PAGE: &str = "page of a failed sync";
const REPEATED_ERROR: &str = "error after a failed sync";
const EARLY_ALLOCATION: &str = "rename after `sync_file_range`";
const SYNCHRONOUS_ZEROING: &str = "zeroing with `O_DSYNC`";
const JOURNAL_ERRORS: &str = "errors of the journal";
const FULL_NAMES: &str = "names on a full disk";
const FULL_BLOCKS: &str = "blocks on a full disk";
const TRUNCATED_TAIL: &str = "tail of a truncated block";
const REUSED_NAME: &str = "name changed after a move";
const LOG_REPLAY: &str = "renames on btrfs";
const STALE_LENGTH: &str = "length after a partial sync";

/// The first difference in the results of the steps, if any.
fn compare_results(kind: Kind, ours: &Outcome, theirs: &Outcome) -> Result<Option<&'static str>, String> {
    // On ext4, a refused allocation may take effect in part, and a refused write frees the space beyond the end.
    let mut is_full = false;
    let mut is_reserved = false;
    let mut is_uncertain = kind != EXT4 || theirs.has_spare_blocks;
    let mut has_failed = false;
    for ((step, our), (_, their)) in ours.results.iter().zip(&theirs.results) {
        has_failed |= matches!(step, Step::Failing(_));
        let is_short = matches!(step, Step::Write(_, range, _) if is_full && *our < range.len() as i64);
        is_uncertain |= is_short && is_reserved;
        match (step, -our as i32, -their as i32) {
            (Step::Failing(sync), ..) if kind == BTRFS && (our != their || matches!(**sync, Step::Write(..))) => {
                return Ok(Some(JOURNAL_ERRORS));
            }
            (Step::Allocate(..), 0, EIO) if kind == BTRFS && has_failed => return Ok(Some(REPEATED_ERROR)),
            (Step::Fill, ..) => is_full = true,
            (Step::Allocate(.., mode), 0, 0) => is_reserved |= *mode != PUNCH && mode & KEEP_SIZE != 0,
            (Step::Allocate(..), ENOSPC, ENOSPC) => is_uncertain = true,
            _ if our == their => {}
            // POSIX allows both.
            (Step::Rename(..), ENOTEMPTY, EEXIST) => {}
            (Step::Open(..) | Step::Link(..) | Step::MakeDirectory(..), ENOSPC, _) => return Ok(Some(FULL_NAMES)),
            (_, _, errno) if is_full && is_uncertain || is_short && errno == ENOSPC => return Ok(Some(FULL_BLOCKS)),
            _ => return Err(format!("{step:?} returned {our} instead of {their}")),
        }
    }
    Ok((is_full && is_uncertain && ours.seen != theirs.seen).then_some(FULL_BLOCKS))
}

/// Returns [`SAME`], [`SAME_RESULTS`] or the label of a listed difference.
pub(super) fn compare(kind: Kind, model: Model, ours: &Outcome, theirs: &Outcome) -> Result<&'static str, String> {
    if let Some(label) = compare_results(kind, ours, theirs)? {
        return Ok(label);
    }
    let has = |is_wanted: fn(&(Step, i64)) -> bool| ours.results.iter().any(is_wanted);
    let our_state = ours.survivors()?;
    let their_state = theirs.survivors()?;
    let reference = &theirs.reference;
    if let Err(problem) = theirs.check(kind == EXT4) {
        let is_cut_off =
            |part: &&Part| matches!(part, Part::Cell(id, at) if *at >= their_state.value(&Part::Length(*id)));
        let lost = reference.lost_parts(&their_state);
        return match kind {
            _ if has(|one| matches!(one.0, Step::Failing(_))) && (kind == BTRFS || ours.seen != theirs.seen) => {
                Ok(FAILED_DATA)
            }
            _ if reference.has_partial_sync && !lost.is_empty() && lost.iter().all(is_cut_off) => Ok(STALE_LENGTH),
            BTRFS if has(|one| matches!(one, (Step::Rename(..) | Step::Exchange(..), 0))) => Ok(LOG_REPLAY),
            _ => Err(format!("{}: {problem}", kind.0)),
        };
    }
    let follows = |is_first: fn(&Step) -> bool, is_second: &dyn Fn(&Step) -> bool| {
        let mut since = ours.results.iter().skip_while(|(step, _)| !is_first(step));
        since.any(|(step, result)| *result >= 0 && is_second(step))
    };
    let has_flag = |slot, flag: i32| {
        ours.results
            .iter()
            .any(|one| matches!(one.0, Step::Open(opened, _, flags, _) if opened == slot && flags & flag != 0))
    };
    let bypasses_cache = |step: &Step| match step {
        Step::Allocate(.., mode) => kind != EXT4 && mode & !KEEP_SIZE != 0,
        Step::Write(slot, ..) => has_flag(*slot, O_DIRECT),
        _ => false,
    };
    let rewrites_failed_page = follows(|step| matches!(step, Step::Failing(_)), &bypasses_cache);
    let renames_after_allocation = model == Model::Ext4
        && follows(|step| matches!(step, Step::SyncFileRange(_)), &|step| matches!(step, Step::Rename(..)));
    let zeroes_synchronously = |(step, result): &(Step, i64)| matches!(step, Step::Allocate(slot, _, mode) if *result == 0 && mode & !KEEP_SIZE != 0 && has_flag(*slot, O_DSYNC));
    let commits_zeroing = model == Model::Ext4 && ours.results.iter().any(zeroes_synchronously);
    let kept = reference.older_parts(&their_state, &our_state);
    match kept.iter().find(|part| !reference.is_truncated_tail(part)) {
        // The test syncs a full disk after every step, to take the space that it has freed.
        _ if has(|one| matches!(one.0, Step::Fill)) => Ok(SAME_RESULTS),
        Some(_) if reference.has_partial_sync => Ok(STALE_LENGTH),
        Some(Part::Cell(..) | Part::Length(_)) if rewrites_failed_page => Ok(FAILED_PAGE),
        Some(_) if renames_after_allocation => Ok(EARLY_ALLOCATION),
        Some(_) if commits_zeroing => Ok(SYNCHRONOUS_ZEROING),
        Some(_) if kind != EXT4 && kept.iter().all(|part| reference.changed_after_move(part)) => Ok(REUSED_NAME),
        Some(part) => Err(format!("{model:?} keeps {part:?}\n  ours {:?}\n  real {:?}", ours.left, theirs.left)),
        None if !kept.is_empty() => Ok(TRUNCATED_TAIL),
        None if our_state == their_state => Ok(SAME),
        None => Ok(LOSES_MORE),
    }
}
