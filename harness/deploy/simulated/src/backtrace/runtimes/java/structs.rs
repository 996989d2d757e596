//! The layout of HotSpot's data, which `libjvm.so` describes for debuggers in the tables of `runtime/vmStructs.cpp`.

use std::collections::BTreeMap;
use std::path::Path;

use duress_supervisor::Plain;

use crate::backtrace::runtimes::Memory;
use crate::backtrace::unwind::Unwinder;

/// The limit on the entries of a table.
const MAX_ENTRIES: u64 = 4096;
const FIELD_SYMBOLS: [&str; 6] = [
    "gHotSpotVMStructs",
    "gHotSpotVMStructEntryArrayStride",
    "gHotSpotVMStructEntryTypeNameOffset",
    "gHotSpotVMStructEntryFieldNameOffset",
    "gHotSpotVMStructEntryOffsetOffset",
    "gHotSpotVMStructEntryAddressOffset",
];
const TYPE_SYMBOLS: [&str; 4] = [
    "gHotSpotVMTypes",
    "gHotSpotVMTypeEntryArrayStride",
    "gHotSpotVMTypeEntryTypeNameOffset",
    "gHotSpotVMTypeEntrySizeOffset",
];

pub(super) fn is_jvm(path: &Path) -> bool {
    path.ends_with("libjvm.so")
}

/// The tables of one JVM.
#[derive(Default)]
pub(in crate::backtrace) struct Structs {
    /// The offset of each field, or the address of a static one, by a name such as `Method::_constMethod`.
    fields: BTreeMap<String, u64>,
    sizes: BTreeMap<String, u64>,
}

impl Structs {
    pub(super) fn read(unwinder: &mut Unwinder, memory: Memory<'_>) -> Option<Structs> {
        let mut structs = Structs::default();
        let [table, stride, type_name, field_name, offset, address] = variables(unwinder, memory, FIELD_SYMBOLS)?;
        for index in 0..MAX_ENTRIES {
            let entry = table.checked_add(index.checked_mul(stride)?)?;
            let Some(type_name) = memory.string(entry, type_name) else { break };
            let position = memory.pointer(entry, address).or_else(|| memory.get(entry, offset))?;
            structs.fields.insert(format!("{type_name}::{}", memory.string(entry, field_name)?), position);
        }
        let [table, stride, type_name, size] = variables(unwinder, memory, TYPE_SYMBOLS)?;
        for index in 0..MAX_ENTRIES {
            let entry = table.checked_add(index.checked_mul(stride)?)?;
            let Some(type_name) = memory.string(entry, type_name) else { break };
            structs.sizes.insert(type_name, memory.get(entry, size)?);
        }
        Some(structs)
    }
}

/// The values of global variables of the JVM.
fn variables<const N: usize>(unwinder: &mut Unwinder, memory: Memory<'_>, names: [&str; N]) -> Option<[u64; N]> {
    let mut values = [0; N];
    for (value, symbol) in values.iter_mut().zip(unwinder.symbols(memory.tid, &is_jvm, names)?) {
        *value = memory.get(symbol.start, 0)?;
    }
    Some(values)
}

/// The memory of a JVM. Each method gives `None` if this version lacks the field or the type.
#[derive(Clone, Copy)]
pub(super) struct Jvm<'a> {
    pub(super) memory: Memory<'a>,
    pub(super) structs: &'a Structs,
}

impl Jvm<'_> {
    pub(super) fn size_of(self, name: &str) -> Option<u64> {
        self.structs.sizes.get(name).copied()
    }

    /// The address of an object's field. The object of a static field is 0.
    pub(super) fn address(self, object: u64, field: &str) -> Option<u64> {
        object.checked_add(*self.structs.fields.get(field)?)
    }

    pub(super) fn get<T: Plain>(self, object: u64, field: &str) -> Option<T> {
        self.memory.get(self.address(object, field)?, 0)
    }

    /// A field of type `int`, unless it is negative.
    pub(super) fn int(self, object: u64, field: &str) -> Option<u64> {
        self.get::<i32>(object, field)?.try_into().ok()
    }

    pub(super) fn pointer(self, object: u64, field: &str) -> Option<u64> {
        self.memory.pointer(self.address(object, field)?, 0)
    }

    /// A reader of the compressed numbers at an address.
    pub(super) fn numbers(&self, address: u64) -> Option<Numbers<'_>> {
        let excluded = u8::from(self.int(0, "Abstract_VM_Version::_vm_major_version")? >= 20);
        Some(Numbers { memory: self.memory, address, excluded })
    }
}

/// Reads the format UNSIGNED5 of `utilities/unsigned5.hpp`.
pub(super) struct Numbers<'a> {
    memory: Memory<'a>,
    address: u64,
    /// The number of byte values that the format avoids. Since JDK 20, it has no zeros.
    excluded: u8,
}

impl Numbers<'_> {
    pub(super) fn byte(&mut self) -> Option<u8> {
        let byte = self.memory.get(self.address, 0)?;
        self.address += 1;
        Some(byte)
    }

    pub(super) fn unsigned(&mut self) -> Option<u64> {
        const HAS_MORE: u8 = 192;
        let mut value = 0;
        for index in 0..5 {
            let byte = self.byte()?;
            value += u64::from(byte.checked_sub(self.excluded)?) << (6 * index);
            if byte < HAS_MORE {
                break;
            }
        }
        Some(value)
    }

    /// The lowest bit is the sign.
    pub(super) fn signed(&mut self) -> Option<i64> {
        let value = self.unsigned()? as i64;
        Some((value >> 1) ^ -(value & 1))
    }
}
