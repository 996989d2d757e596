//! The code that HotSpot has generated: its interpreter, compiled methods and stubs.

use super::method::Position;
use super::structs::Jvm;

/// The limits on the heaps of the code cache, on the steps to the start of a block, and on the depth of inlining.
const MAX_HEAPS: u64 = 8;
const MAX_STEPS: usize = 4096;
const MAX_INLINED: usize = 64;

/// The addresses of the tables of a compiled method, from `code/nmethod.hpp`.
struct DebugInfo {
    code: u64,
    /// The start and the length of the array of `PcDesc`.
    descriptors: (u64, u64),
    scopes: u64,
    methods: u64,
}

impl Jvm<'_> {
    /// The `CodeBlob` that contains an instruction, as in `CodeHeap::find_block_for`.
    pub(super) fn blob_at(self, ip: u64) -> Option<u64> {
        const FREE: u8 = 0xff;
        let heap = self.heap_at(ip)?;
        let start = self.pointer(self.address(heap, "CodeHeap::_memory")?, "VirtualSpace::_low")?;
        let map = self.pointer(self.address(heap, "CodeHeap::_segmap")?, "VirtualSpace::_low")?;
        let shift = self.get::<u32>(heap, "CodeHeap::_log2_segment_size")?;
        let mut segment = (ip - start).checked_shr(shift)?;
        for _ in 0..MAX_STEPS {
            match self.memory.get::<u8>(map, segment)? {
                0 => return (start + (segment << shift)).checked_add(self.size_of("HeapBlock")?),
                FREE => return None,
                distance => segment = segment.checked_sub(distance.into())?,
            }
        }
        None
    }

    fn heap_at(self, ip: u64) -> Option<u64> {
        let heaps = self.pointer(0, "CodeCache::_heaps")?;
        for index in 0..self.int(heaps, "GrowableArrayBase::_len")?.min(MAX_HEAPS) {
            let heap = self.memory.pointer(self.pointer(heaps, "GrowableArray<int>::_data")?, 8 * index)?;
            let space = self.address(heap, "CodeHeap::_memory")?;
            if (self.pointer(space, "VirtualSpace::_low")?..self.pointer(space, "VirtualSpace::_high")?).contains(&ip) {
                return Some(heap);
            }
        }
        None
    }

    /// The positions of an instruction of a compiled method, in the inlined methods first. The JVM records them only for
    /// calls and safepoints, so an instruction that is not a return address gets those of the next one.
    pub(super) fn compiled_positions(self, blob: u64, ip: u64, is_return_address: bool) -> Option<Vec<Position>> {
        let info = self.debug_info(blob)?;
        let offset = i32::try_from(ip.checked_sub(info.code)?).ok()?;
        let (mut scope, is_exact) = self.next_scope(&info, offset.checked_add((!is_return_address).into())?)?;
        let mut positions = Vec::new();
        while scope != 0 && positions.len() < MAX_INLINED {
            // See `ScopeDesc::decode_body`. Both indexes start at 1.
            let mut numbers = self.numbers(info.scopes.checked_add(scope)?)?;
            scope = numbers.unsigned()?;
            let method = self.memory.pointer(info.methods, 8 * numbers.unsigned()?.checked_sub(1)?)?;
            let bytecode = Some(numbers.unsigned()?.saturating_sub(1));
            positions.push(Position { method, bytecode, is_approximate: !(is_return_address && is_exact) });
        }
        Some(positions)
    }

    /// The method for which a blob was compiled.
    pub(super) fn compiled_method(self, blob: u64) -> Option<u64> {
        self.pointer(blob, "CompiledMethod::_method").or_else(|| self.pointer(blob, "nmethod::_method"))
    }

    /// The scope of the first descriptor from an offset in the code, and whether that descriptor is at the offset.
    fn next_scope(self, info: &DebugInfo, offset: i32) -> Option<(u64, bool)> {
        let (start, length) = info.descriptors;
        let table = self.memory.bytes(start, 0, length)?;
        let size = usize::try_from(self.size_of("PcDesc")?).ok().filter(|size| *size > 0)?;
        for descriptor in table.chunks_exact(size) {
            let field =
                |name| Some(i32::from_le_bytes(*descriptor.get(self.address(0, name)? as usize..)?.first_chunk()?));
            let position = field("PcDesc::_pc_offset")?;
            let scope = field("PcDesc::_scope_decode_offset")?;
            if position >= offset && scope > 0 {
                return Some((scope as u64, position == offset));
            }
        }
        None
    }

    fn debug_info(self, blob: u64) -> Option<DebugInfo> {
        let descriptors = self.int(blob, "nmethod::_scopes_pcs_offset")?;
        // Up to JDK 22, the tables are a part of the blob.
        if let Some(scopes) = self.pointer(blob, "CompiledMethod::_scopes_data_begin") {
            let length = self.int(blob, "nmethod::_dependencies_offset")?.checked_sub(descriptors)?;
            return Some(DebugInfo {
                code: self.pointer(blob, "CodeBlob::_code_begin")?,
                descriptors: (blob + descriptors, length),
                scopes,
                methods: blob + self.int(blob, "nmethod::_metadata_offset")?,
            });
        }
        let constant = self.pointer(blob, "nmethod::_immutable_data")?;
        let scopes = self.int(blob, "nmethod::_scopes_data_offset")?;
        let mutable = self.pointer(blob, "CodeBlob::_mutable_data")?;
        Some(DebugInfo {
            code: blob + self.int(blob, "CodeBlob::_code_offset")?,
            descriptors: (constant.checked_add(descriptors)?, scopes.checked_sub(descriptors)?),
            scopes: constant.checked_add(scopes)?,
            methods: mutable.checked_add(self.int(blob, "CodeBlob::_relocation_size")?)?,
        })
    }
}
