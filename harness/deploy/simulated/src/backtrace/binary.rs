//! The unwind tables, symbols and line numbers of an executable or a library.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::Read;
use std::ops::Range;
use std::path::Path;

use duress_blocks::Operation;
use duress_core::history::fault_details::StackFrame;
use flate2::bufread::ZlibDecoder;
use gimli::{BaseAddresses, Dwarf, EhFrame, EndianSlice, SectionId, UnwindContext, UnwindSection as _, UnwindTableRow};
use object::LittleEndian as LE;
use object::elf::{self, FileHeader64};
use object::read::elf::{FileHeader as _, ProgramHeader as _, SectionHeader as _, SectionTable, Sym as _};

use crate::coverage::version;
use crate::place::Place;

const PAGE: u64 = 4096;
/// Names with many template arguments are cut off here.
const MAX_NAME_CHARS: usize = 200;

/// A larger section of debugging information is ignored.
const MAX_INFLATED_BYTES: u64 = 512 << 20;
/// The compressed sections that give functions and lines. Go's linker compresses them by default.
const LINE_SECTIONS: [SectionId; 9] = [
    SectionId::DebugAbbrev,
    SectionId::DebugAddr,
    SectionId::DebugInfo,
    SectionId::DebugLine,
    SectionId::DebugLineStr,
    SectionId::DebugRanges,
    SectionId::DebugRngLists,
    SectionId::DebugStr,
    SectionId::DebugStrOffsets,
];

type Section<'a> = EndianSlice<'a, gimli::LittleEndian>;

pub(super) struct Binary {
    name: String,
    bytes: Vec<u8>,
    /// The [`version`] of the file that the bytes are from.
    version: u64,
    /// The contents of the [`LINE_SECTIONS`] that are compressed in the file, once a frame has needed them.
    inflated: OnceCell<BTreeMap<SectionId, Vec<u8>>>,
    /// The addresses of the executable segment.
    pub(super) code: Range<u64>,
    /// The position of that segment in the file.
    code_offset: u64,
    /// The address of the first page of the segment after that.
    pub(super) data_start: u64,
}

impl Binary {
    pub(super) fn read(path: &Path) -> Option<Binary> {
        let version = version(&fs::metadata(path).ok().filter(Metadata::is_file)?);
        let bytes = fs::read(path).ok()?;
        let segments = FileHeader64::<LE>::parse(&*bytes).ok()?.program_headers(LE, &*bytes).ok()?;
        let loaded = segments.iter().filter(|segment| segment.p_type(LE) == elf::PT_LOAD);
        let mut rest = loaded.skip_while(|segment| !segment.p_flags(LE).contains(elf::PF_X));
        let code = rest.next()?;
        let data = rest.next()?;
        let code_offset = code.p_offset(LE);
        let code = code.p_vaddr(LE)..code.p_vaddr(LE).checked_add(code.p_memsz(LE))?;
        let name = path.file_name()?.to_string_lossy().into_owned();
        let data_start = data.p_vaddr(LE) / PAGE * PAGE;
        Some(Binary { name, bytes, version, inflated: OnceCell::new(), code, code_offset, data_start })
    }

    /// Whether the file at this path is still the one that was read.
    pub(super) fn is_current(&self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|file| version(&file) == self.version)
    }

    fn sections(&self) -> Option<SectionTable<'_, FileHeader64<LE>>> {
        FileHeader64::<LE>::parse(&*self.bytes).ok()?.sections(LE, &*self.bytes).ok()
    }

    /// The address and the contents of a section that is not compressed.
    fn section(&self, name: &str) -> Option<(u64, Section<'_>)> {
        let (_, header) = self.sections()?.section_by_name(LE, name.as_bytes())?;
        let data = header.data(LE, &*self.bytes).ok().filter(|_| !header.sh_flags(LE).contains(elf::SHF_COMPRESSED))?;
        Some((header.sh_addr(LE), Section::new(data, gimli::LittleEndian)))
    }

    /// The contents of a section that is compressed with zlib.
    fn inflate(&self, id: SectionId) -> Option<Vec<u8>> {
        let (_, header) = self.sections()?.section_by_name(LE, id.name().as_bytes())?;
        if !header.sh_flags(LE).contains(elf::SHF_COMPRESSED) {
            return None;
        }
        let stream = header.data(LE, &*self.bytes).ok()?.get(size_of::<elf::CompressionHeader64<LE>>()..)?;
        let mut contents = Vec::new();
        let length = ZlibDecoder::new(stream).take(MAX_INFLATED_BYTES).read_to_end(&mut contents).ok()?;
        if length as u64 == MAX_INFLATED_BYTES { None } else { Some(contents) }
    }

    /// A section of debugging information. It is empty if the file lacks it.
    fn debug_section(&self, id: SectionId) -> Section<'_> {
        let inflate_all = || LINE_SECTIONS.into_iter().filter_map(|id| Some((id, self.inflate(id)?))).collect();
        match self.inflated.get_or_init(inflate_all).get(&id) {
            Some(contents) => Section::new(contents, gimli::LittleEndian),
            None => self.section(id.name()).map(|(_, data)| data).unwrap_or_default(),
        }
    }

    fn unwind_table(&self) -> Option<(EhFrame<Section<'_>>, BaseAddresses)> {
        let (start, data) = self.section(".eh_frame")?;
        Some((data.into(), BaseAddresses::default().set_eh_frame(start)))
    }

    /// The rules that give the caller's registers at an instruction.
    pub(super) fn row(&self, address: u64) -> Option<UnwindTableRow<usize>> {
        let (table, bases) = self.unwind_table()?;
        let mut context = UnwindContext::new();
        table.unwind_info_for_address(&bases, &mut context, address, EhFrame::cie_from_offset).ok().cloned()
    }

    /// The function at an instruction, after any that were inlined there.
    pub(super) fn frames(&self, address: u64) -> Vec<StackFrame> {
        let mut described = self.described(address).unwrap_or_default();
        let (name, source) = described.pop().unwrap_or_default();
        let name = name.or_else(|| self.symbol(address)).unwrap_or_else(|| self.unnamed(address));
        let inlined = described.into_iter().filter_map(|(name, source)| Some((name?, source)));
        let frame = |(name, source): (String, Option<String>)| {
            StackFrame::new(
                name.chars().take(MAX_NAME_CHARS).collect(),
                self.name.as_str().into(),
                source.map(Into::into),
            )
        };
        inlined.chain([(name, source)]).map(frame).collect()
    }

    /// The name and the source line of each frame, as far as the debugging information has them.
    fn described(&self, address: u64) -> Option<Vec<(Option<String>, Option<String>)>> {
        let load = |id: SectionId| Ok::<_, ()>(self.debug_section(id));
        let context = addr2line::Context::from_dwarf(Dwarf::load(load).ok()?).ok()?;
        let mut frames = context.find_frames(address).skip_all_loads().ok()?;
        let mut described = Vec::new();
        while let Ok(Some(frame)) = frames.next() {
            let name = frame.function.and_then(|function| Some(function.demangle().ok()?.into_owned()));
            described.push((name, frame.location.and_then(|at| Some(format!("{}:{}", at.file?, at.line?)))));
        }
        Some(described)
    }

    /// The name of the instruction at an address of the executable segment.
    pub(super) fn place(&self, address: u64) -> Option<Place<'_>> {
        let offset = address.checked_sub(self.code.start)?.checked_add(self.code_offset)?;
        let code = self.bytes.get(usize::try_from(offset).ok()?..)?.first_chunk()?;
        Some(Place::new(&self.name, offset, code))
    }

    /// The calls and the accesses to memory in a function.
    pub(super) fn operations(&self, function: &Range<u64>) -> Vec<(u64, Operation)> {
        let offset = |address: u64| usize::try_from(address.checked_sub(self.code.start)? + self.code_offset).ok();
        let code = offset(function.start).zip(offset(function.end)).and_then(|(start, end)| self.bytes.get(start..end));
        duress_blocks::operations(code.unwrap_or_default(), function.start)
    }

    /// The addresses of all functions in ascending order, each with its mangled name if it has one.
    pub(super) fn all_functions(&self) -> Vec<(Range<u64>, Option<&[u8]>)> {
        let mut names = BTreeMap::new();
        for kind in [elf::SHT_DYNSYM, elf::SHT_SYMTAB] {
            let Some(table) = self.sections().and_then(|all| all.symbols(LE, &*self.bytes, kind).ok()) else {
                continue;
            };
            for symbol in table.iter().filter(|symbol| symbol.st_type() == elf::STT_FUNC) {
                names.extend(table.symbol_name(LE, symbol).map(|name| (symbol.st_value(LE), name)));
            }
        }
        let mut functions = Vec::new();
        for range in duress_blocks::functions(&self.bytes) {
            let name = names.get(&range.start).copied();
            functions.push((range, name));
        }
        functions
    }

    fn symbol(&self, address: u64) -> Option<String> {
        let sections = self.sections()?;
        let name = [elf::SHT_SYMTAB, elf::SHT_DYNSYM].into_iter().find_map(|kind| {
            let table = sections.symbols(LE, &*self.bytes, kind).ok()?;
            let mut functions = table.iter().filter(|symbol| symbol.st_type() == elf::STT_FUNC);
            let symbol = functions.find(|symbol| address.wrapping_sub(symbol.st_value(LE)) < symbol.st_size(LE))?;
            table.symbol_name(LE, symbol).ok()
        })?;
        Some(addr2line::demangle_auto(String::from_utf8_lossy(name), None).into_owned())
    }

    /// The addresses of the function or the variable with this mangled name.
    pub(super) fn find_symbol(&self, name: &str) -> Option<Range<u64>> {
        let sections = self.sections()?;
        for kind in [elf::SHT_DYNSYM, elf::SHT_SYMTAB] {
            let Ok(table) = sections.symbols(LE, &*self.bytes, kind) else { continue };
            for symbol in table.iter().filter(|symbol| !symbol.is_undefined(LE)) {
                if table.symbol_name(LE, symbol) == Ok(name.as_bytes()) {
                    return Some(symbol.st_value(LE)..symbol.st_value(LE).checked_add(symbol.st_size(LE))?);
                }
            }
        }
        None
    }

    /// The instruction at a [`Place`], or else the first instructions of the functions with this name.
    pub(super) fn entries(&self, name: &str) -> Vec<u64> {
        let Some(place) = Place::parse(name) else { return self.functions(name).collect() };
        let address = place.offset.checked_sub(self.code_offset).and_then(|offset| offset.checked_add(self.code.start));
        let is_here = place.file == self.name && place.is_in(&self.bytes);
        Vec::from_iter(address.filter(|address| is_here && self.code.contains(address)))
    }

    /// The first instructions of the functions with this name, with or without a path such as `raft::` or `raft.`.
    fn functions<'a>(&'a self, function: &'a str) -> impl Iterator<Item = u64> + 'a {
        let is_named = move |symbol: &[u8]| {
            let symbol = String::from_utf8_lossy(symbol);
            // Mangling keeps the last component intact, and demangling every symbol would be slow.
            symbol.contains(function.rsplit([':', '.']).next().unwrap_or(function))
                && has_name(&addr2line::demangle_auto(symbol, None), function)
        };
        let tables = [elf::SHT_SYMTAB, elf::SHT_DYNSYM].into_iter();
        tables.filter_map(|kind| self.sections()?.symbols(LE, &*self.bytes, kind).ok()).flat_map(move |table| {
            let functions = table.iter().filter(|symbol| symbol.st_type() == elf::STT_FUNC);
            let named = functions.filter(|symbol| table.symbol_name(LE, symbol).is_ok_and(is_named));
            named.map(|symbol| symbol.st_value(LE)).filter(|entry| self.code.contains(entry)).collect::<Vec<_>>()
        })
    }

    /// Names a function of a stripped binary after its first instruction.
    fn unnamed(&self, address: u64) -> String {
        let function = self
            .unwind_table()
            .and_then(|(table, bases)| table.fde_for_address(&bases, address, EhFrame::cie_from_offset).ok());
        format!("{}+{:#x}", self.name, function.map_or(address, |function| function.initial_address()))
    }
}

/// Whether a demangled symbol is `function`, with or without a path such as `raft::` or `raft.`.
pub(super) fn has_name(symbol: &str, function: &str) -> bool {
    // A C++ name ends with its parameters.
    let names = [symbol, symbol.split('(').next().unwrap_or_default()];
    let mut paths = names.into_iter().filter_map(|name| name.strip_suffix(function));
    paths.any(|path| path.is_empty() || path.ends_with([':', '.', '/']))
}
