//! The directory in which the runs of a hunt share their coverage. Several supervisors use it at once.
//!
//! A program or library is named by the hash of its contents, and has these files:
//!
//! - `HASH.reached`: a [`Header`], and then the file offset of each reached block as 4 bytes.
//! - `HASH.text`: the pages of its code at their original offsets, with a breakpoint at every other block. It is
//!   rebuilt if it is missing.
//! - `HASH.name`, by the hash of its inode and times: the hash of its contents.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use duress_blocks::BREAKPOINT;
use duress_program_sim_api::PATCHED_CODE_EXTENSION;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::place::{CHECKED_BYTES, Place};

const REACHED: &str = "reached";
const NAME: &str = "name";
const MAX_FILE_BYTES: u64 = 1 << 30;
/// The maximum number of programs and libraries in a hunt. A target may generate new ones in each run.
const MAX_IMAGES: usize = 256;

/// The start and end of the pages of code, and the number of blocks.
type Header = [[u8; 8]; 3];

pub(super) struct Store {
    /// The simulation has no path to the directory.
    directory: File,
    /// The size of the largest file that is covered.
    max_bytes: u64,
    /// The second in which the store was opened.
    opened: i64,
    /// The files that this run has looked up, by the hash of their inode and times.
    images: RefCell<BTreeMap<u64, Option<Rc<Image>>>>,
}

/// The code of a program or library.
pub(super) struct Image {
    /// The file offsets of the code, in the original and in the copy.
    pub(super) pages: Range<u64>,
    pub(super) copy: File,
    original: File,
    reached: File,
    hash: u64,
}

impl Store {
    pub(super) fn new(directory: File, max_bytes: Option<u64>) -> Store {
        let opened = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs() as i64);
        let max_bytes = max_bytes.unwrap_or(MAX_FILE_BYTES).min(MAX_FILE_BYTES);
        Store { directory, max_bytes, opened, images: RefCell::default() }
    }

    fn root(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.directory.as_raw_fd()).into()
    }

    fn path(&self, hash: u64, extension: &str) -> PathBuf {
        self.root().join(format!("{hash:016x}.{extension}"))
    }

    /// The image of a file, unless it has no blocks.
    pub(super) fn image(&self, file: &Path) -> io::Result<Option<Rc<Image>>> {
        let metadata = fs::metadata(file)?;
        let version = version(&metadata);
        let mut images = self.images.borrow_mut();
        if !images.contains_key(&version) && metadata.is_file() && metadata.len() <= self.max_bytes {
            let original = File::open(file)?;
            let image = locked(&self.directory, || self.load(original, &metadata));
            images.insert(version, image.ok().flatten().map(Rc::new));
        }
        Ok(images.get(&version).cloned().flatten())
    }

    fn load(&self, original: File, metadata: &Metadata) -> io::Result<Option<Image>> {
        let name = self.path(version(metadata), NAME);
        let mut contents = Vec::new();
        let hash = match fs::read(&name).ok().and_then(|bytes| bytes.try_into().ok()) {
            Some(bytes) => u64::from_le_bytes(bytes),
            None => {
                (&original).read_to_end(&mut contents)?;
                let hash = xxh3_64(&contents);
                // The times of a recent file may not show its next change.
                if metadata.ctime() < self.opened - 1 {
                    fs::write(name, hash.to_le_bytes())?;
                }
                hash
            }
        };
        let copy = self.path(hash, PATCHED_CODE_EXTENSION);
        let reached = self.path(hash, REACHED);
        if !copy.exists() {
            if !reached.exists() && self.lists()?.len() >= MAX_IMAGES {
                return Ok(None);
            }
            (&original).read_to_end(&mut contents)?;
            self.build(hash, contents)?;
        }
        let reached = File::options().read(true).append(true).open(reached)?;
        let [start, end, blocks] = header(&reached)?;
        let copy = File::options().read(true).write(true).open(copy)?;
        Ok((blocks > 0 && start < end).then_some(Image { pages: start..end, copy, original, reached, hash }))
    }

    /// Writes the files of an image, and keeps the blocks that an earlier attempt of the hunt has reached.
    fn build(&self, hash: u64, mut contents: Vec<u8>) -> io::Result<()> {
        let code = duress_blocks::analyse(&contents).unwrap_or_default();
        let earlier = fs::read(self.path(hash, REACHED)).unwrap_or_default();
        let earlier = earlier.get(size_of::<Header>()..).unwrap_or_default().as_chunks().0;
        let earlier: BTreeSet<u32> = earlier.iter().copied().map(u32::from_le_bytes).collect();
        let header: Header = [code.pages.start, code.pages.end, code.blocks.len() as u64].map(u64::to_le_bytes);
        let mut reached = header.concat();
        for block in code.blocks {
            match earlier.contains(&block) {
                true => reached.extend(block.to_le_bytes()),
                false => contents[block as usize] = BREAKPOINT,
            }
        }
        contents.resize(code.pages.end as usize, 0);
        // The run may be killed at any point.
        let replace = |extension, bytes: &[u8], offset| {
            let partial = self.root().join("partial").with_extension(PATCHED_CODE_EXTENSION);
            File::create(&partial)?.write_all_at(bytes, offset)?;
            fs::rename(partial, self.path(hash, extension))
        };
        replace(REACHED, &reached, 0)?;
        replace(PATCHED_CODE_EXTENSION, &contents[code.pages.start as usize..], code.pages.start)
    }

    /// The lists of reached blocks.
    fn lists(&self) -> io::Result<Vec<PathBuf>> {
        let paths = fs::read_dir(self.root())?.filter_map(|entry| Some(entry.ok()?.path()));
        Ok(paths.filter(|path| path.extension().is_some_and(|extension| extension == REACHED)).collect())
    }

    /// The numbers of reached and of known blocks, in all runs so far.
    pub(super) fn totals(&self) -> io::Result<(u64, u64)> {
        self.lists()?.into_iter().try_fold((0, 0_u64), |(reached, known), path| {
            let list = File::open(path)?;
            let [.., blocks] = header(&list)?;
            let bytes = list.metadata()?.len();
            Ok((reached + bytes.saturating_sub(size_of::<Header>() as u64) / 4, known.saturating_add(blocks)))
        })
    }
}

impl Image {
    /// Identifies a block in all runs.
    pub(super) fn block_hash(&self, offset: u64) -> u64 {
        xxh3_64_with_seed(&offset.to_le_bytes(), self.hash)
    }

    /// The place of a block, in the file with this name.
    pub(super) fn place<'a>(&self, file: &'a str, offset: u64) -> io::Result<Place<'a>> {
        let mut code = [0; CHECKED_BYTES];
        self.original.read_exact_at(&mut code, offset).map(|()| Place::new(file, offset, &code))
    }

    pub(super) fn original_byte(&self, offset: u64) -> io::Result<u8> {
        byte_at(&self.original, offset)
    }

    /// Removes a breakpoint from the copy. Returns whether this call was the first to do so.
    pub(super) fn reach(&self, offset: u64, original: u8) -> io::Result<bool> {
        locked(&self.reached, || {
            let is_new = byte_at(&self.copy, offset)? == BREAKPOINT;
            if is_new {
                self.copy.write_all_at(&[original], offset)?;
                (&self.reached).write_all(&(offset as u32).to_le_bytes())?;
            }
            Ok(is_new)
        })
    }
}

/// A hash that changes with a file.
pub(crate) fn version(file: &Metadata) -> u64 {
    let fields = [file.dev(), file.ino(), file.len(), file.ctime() as u64, file.ctime_nsec() as u64];
    xxh3_64(fields.map(u64::to_le_bytes).as_flattened())
}

fn header(reached: &File) -> io::Result<[u64; 3]> {
    let mut header = Header::default();
    reached.read_exact_at(header.as_flattened_mut(), 0)?;
    Ok(header.map(u64::from_le_bytes))
}

fn byte_at(file: &File, offset: u64) -> io::Result<u8> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).map(|()| byte[0])
}

fn locked<T>(file: &File, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    file.lock()?;
    let result = work();
    file.unlock().and(result)
}
