//! Writes a bundle: each file masked according to its format, then the manifest.

use std::fs::File;
use std::io;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};

use duress_engine::program_sim::RunFingerprint;
use duress_engine::{RunDir, program};
use duress_secrets::Mask;
use duress_secrets::PortableScenario;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::Xxh3;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::collect::{Part, PartSource};
use crate::layout::Layout;
use crate::open::{MANIFEST, PLAIN_FORMAT, PORTABLE_FORMAT, hex};

/// Everything that goes into one bundle.
pub(crate) struct Contents {
    pub(crate) parts: Vec<Part>,
    /// The scenario and its files, if the target consists of programs.
    pub(crate) portable: Option<PortableScenario>,
    /// These two hold the paths of the run, on which an exact replay depends, so they are not masked again.
    pub(crate) layout: Option<Layout>,
    pub(crate) fingerprint: Option<RunFingerprint>,
    pub(crate) mask: Mask,
    pub(crate) simulated: bool,
    /// The command with which a recipient replays the bundle.
    pub(crate) command: String,
    /// Further fields of the manifest.
    pub(crate) manifest: serde_json::Map<String, Value>,
}

/// A file of a bundle, for the listing.
pub struct BundleEntry {
    /// The path within the archive.
    pub name: String,
    /// The uncompressed size.
    pub bytes: u64,
    /// The number of masked places.
    pub masked: usize,
    /// Whether the file is one of the many libraries and system files of a standalone bundle.
    pub is_installed: bool,
}

/// A zip archive that records the size and hash of each file.
struct Writer<W: Write + Seek> {
    zip: ZipWriter<W>,
    listed: Vec<BundleEntry>,
    files: serde_json::Map<String, Value>,
}

/// Receives the next piece of a file and the number of masked places in it.
type Sink<'a> = dyn FnMut(&[u8], usize) -> io::Result<()> + 'a;

impl<W: Write + Seek> Writer<W> {
    fn add(
        &mut self,
        name: &str,
        is_executable: bool,
        fill: &dyn Fn(&mut Sink<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        self.zip.start_file(name, options().unix_permissions(if is_executable { 0o755 } else { 0o644 }))?;
        let mut sha256 = Sha256::new();
        let mut xxh3 = Xxh3::new();
        let mut bytes = 0;
        let mut masked = 0;
        fill(&mut |piece, count| {
            sha256.update(piece);
            xxh3.update(piece);
            (bytes, masked) = (bytes + piece.len() as u64, masked + count);
            self.zip.write_all(piece)
        })?;
        let mut entry = json!({ "bytes": bytes, "sha256": hex(sha256), "xxh3": format!("{:016x}", xxh3.digest()) });
        if is_executable {
            entry["executable"] = true.into();
        }
        self.files.insert(name.into(), entry);
        self.listed.push(BundleEntry { name: name.into(), bytes, masked, is_installed: false });
        Ok(())
    }
}

fn options() -> SimpleFileOptions {
    SimpleFileOptions::default().compression_method(CompressionMethod::Deflated).large_file(true)
}

impl Contents {
    /// Writes the archive, and returns its listing and the writer.
    pub(crate) fn write<W: Write + Seek>(&self, to: W) -> io::Result<(Vec<BundleEntry>, W)> {
        let mut writer = Writer { zip: ZipWriter::new(to), listed: Vec::new(), files: serde_json::Map::new() };
        for part in &self.parts {
            writer.add(&part.name, false, &|sink| self.copy(part, sink))?;
        }
        if let Some(fingerprint) = &self.fingerprint {
            writer
                .add(RunFingerprint::FILE, false, &|sink| sink(format!("{:#}\n", json!(fingerprint)).as_bytes(), 0))?;
        }
        if let Some(layout) = &self.layout {
            writer.add(Layout::FILE, false, &|sink| sink(&serde_json::to_vec(layout)?, 0))?;
        }
        for file in self.portable.iter().flat_map(|portable| &portable.files) {
            writer.add(&file.name, file.is_executable, &|sink| sink(&file.bytes, file.masked))?;
            if let Some(entry) = writer.listed.last_mut() {
                entry.is_installed = file.is_installed;
            }
        }
        let mut manifest = json!({
            "format": if self.portable.is_some() { PORTABLE_FORMAT } else { PLAIN_FORMAT },
            "duress": env!("CARGO_PKG_VERSION"),
            "commit": program::commit(),
            "machine": machine(),
            "simulated": self.simulated,
            "files": writer.files,
        });
        if let Some(portable) = &self.portable {
            manifest["variables"] = portable.required().map(|secret| secret.variable.as_str()).collect();
        }
        for (key, value) in &self.manifest {
            manifest[key] = value.clone();
        }
        writer.zip.start_file(MANIFEST, options())?;
        writer.zip.write_all(format!("{manifest:#}\n").as_bytes())?;
        Ok((writer.listed, writer.zip.finish()?))
    }

    /// Masks one part into `sink`.
    fn copy(&self, part: &Part, sink: &mut Sink<'_>) -> io::Result<()> {
        let name = part.name.as_str();
        let mut reader = tail(&part.from)?;
        if let PartSource::Archive(_) = part.from {
            while let piece @ [_, ..] = reader.fill_buf()? {
                let length = piece.len();
                sink(piece, 0)?;
                reader.consume(length);
            }
            return Ok(());
        }
        let mask: fn(&Mask, &str) -> (String, usize) = match (name, &self.portable) {
            ("scenario.yaml", Some(portable)) => return sink(portable.scenario.as_bytes(), portable.masked),
            ("report.html", portable) => {
                let mut html = Vec::new();
                reader.read_to_end(&mut html)?;
                let scenario = portable.as_ref().map(|portable| portable.scenario.as_str());
                let (html, count) = self.mask.html(&String::from_utf8_lossy(&html), scenario);
                // The page's own commands name paths of this machine.
                return sink(duress_report::html::with_command(&html, &self.command).as_bytes(), count);
            }
            // Built-in targets have no credentials, and any change to these files would change the run. ISSUE.md was
            // masked before it was escaped.
            ("run.script" | "ISSUE.md" | RunDir::CAPTURE, _) => |_, text| (text.to_owned(), 0),
            (_, None) if name.ends_with(".yaml") => |_, text| (text.to_owned(), 0),
            _ if name.ends_with(".json") || name.ends_with(".jsonl") => Mask::json,
            _ => Mask::text,
        };
        let mut line = Vec::new();
        while reader.read_until(b'\n', &mut line)? > 0 {
            match mask(&self.mask, &String::from_utf8_lossy(&line)) {
                (_, 0) => sink(&line, 0)?,
                (masked, count) => sink(masked.as_bytes(), count)?,
            }
            line.clear();
        }
        Ok(())
    }
}

/// The end of a file, from the start of a line.
fn tail(from: &PartSource) -> io::Result<Box<dyn BufRead + '_>> {
    match from {
        PartSource::Text(text) => Ok(Box::new(text.as_bytes())),
        PartSource::Archive(path) => Ok(Box::new(BufReader::with_capacity(1 << 18, File::open(path)?))),
        PartSource::File(path, limit) => {
            let mut file = File::open(path)?;
            let skipped = file.metadata()?.len().saturating_sub(*limit);
            file.seek(SeekFrom::Start(skipped))?;
            let mut lines = BufReader::with_capacity(1 << 18, file.take(*limit));
            if skipped > 0 {
                lines.skip_until(b'\n')?;
            }
            Ok(Box::new(lines))
        }
    }
}

/// Facts about the machine that may affect a run and do not identify its owner.
fn machine() -> serde_json::Value {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let memory =
        read("/proc/meminfo").lines().next().and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
    let system = read("/etc/os-release");
    let system =
        system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME=")).unwrap_or_default().trim_matches('"');
    json!({
        "kernel": read("/proc/sys/kernel/osrelease").trim(),
        "system": system,
        "architecture": std::env::consts::ARCH,
        "cores": std::thread::available_parallelism().map_or(1, usize::from),
        "memory_mb": memory.map(|kib| kib / 1024),
    })
}
