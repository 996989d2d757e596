//! Bit flips in durable data, and their repair.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::{fs, io};

use duress_core::seed::Seed;

use super::{FlippedBit, Volume};
use crate::content::FileContent;
use crate::tree::errno;

impl Volume {
    /// Flips a bit of a durable, visible byte chosen by the seed. Non-zero bytes are preferred, because files are often
    /// padded with zeros. Returns `None` if there is no such byte.
    pub(crate) fn flip(&mut self, seed: Seed) -> nix::Result<Option<FlippedBit>> {
        let files: Vec<(PathBuf, u64)> = self
            .tree
            .durable_files()
            .into_iter()
            .filter(|(_, inode)| self.tree.inode(*inode).is_ok_and(|inode| !inode.is_probe))
            .collect();
        for (at, file) in duress_core::seed::shuffled(seed, &[0], files.len()).into_iter().enumerate() {
            let (path, inode) = &files[file];
            let (content, object) = self.tree.content(*inode)?;
            let length = content.durable_size();
            let found =
                find(content, object, seed.decide(&[1, at as u64]).below(length)).map_err(|error| errno(&error))?;
            let Some((offset, before)) = found else {
                self.tree.release_object(*inode);
                continue;
            };
            let after = before ^ 1 << seed.decide(&[2]).below(8);
            let flip = FlippedBit { path: path.clone(), offset, before, after, inode: *inode };
            object.write_all_at(&[after], offset).map_err(|error| errno(&error))?;
            self.tree.release_object(*inode);
            self.counters.bits_flipped += 1;
            self.flips.push(flip.clone());
            return Ok(Some(flip));
        }
        Ok(None)
    }

    /// Restores a flipped bit. Returns `false` if its byte has since been overwritten or removed.
    pub(crate) fn restore_bit(&mut self, flip: &FlippedBit) -> nix::Result<bool> {
        let Some(at) = self.flips.iter().position(|other| other == flip) else { return Ok(false) };
        self.flips.swap_remove(at);
        let Ok((content, object)) = self.tree.content(flip.inode) else { return Ok(false) };
        let exists = flip.offset < content.durable_size();
        if exists {
            object.write_all_at(&[flip.before], flip.offset).map_err(|error| errno(&error))?;
        }
        self.tree.release_object(flip.inode);
        Ok(exists)
    }

    /// Whether a flipped bit has been neither restored nor overwritten.
    pub(crate) fn is_damaged(&self) -> bool {
        !self.flips.is_empty()
    }
}

/// Finds the first durable, visible byte from `start`, wrapping around and preferring a non-zero one.
fn find(content: &FileContent, object: &fs::File, start: u64) -> io::Result<Option<(u64, u8)>> {
    let length = content.durable_size();
    let mut zero = None;
    let mut buffer = vec![0; 64 << 10];
    for (from, to) in [(start, length), (0, start)] {
        let mut at = from;
        while at < to {
            let part = &mut buffer[..(to - at).min(64 << 10) as usize];
            object.read_exact_at(part, at)?;
            for (offset, byte) in (at..).zip(part.iter().copied()) {
                match byte {
                    0 if zero.is_none() && content.reads_durable(offset) => zero = Some((offset, 0)),
                    0 => {}
                    byte if content.reads_durable(offset) => return Ok(Some((offset, byte))),
                    _ => {}
                }
            }
            at += part.len() as u64;
        }
    }
    Ok(zero)
}
