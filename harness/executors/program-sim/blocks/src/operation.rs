//! Decodes the effect that one instruction can have on other threads.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};

/// The effect of an instruction, as far as races are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A call, with its target unless it is indirect.
    Call(Option<u64>),
    Access(MemoryAccess),
    /// Anything else, including accesses to thread-local storage and those to local variables.
    Other,
}

/// An explicit operand in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryAccess {
    pub is_write: bool,
    pub is_atomic: bool,
    /// The numbers of the general registers in the address.
    base: Option<usize>,
    index: Option<usize>,
    scale: u64,
    displacement: u64,
}

impl MemoryAccess {
    /// The address, for the general registers in the order of their encoding: RAX, RCX, RDX, RBX, RSP, RBP, RSI, RDI, R8, ….
    pub fn address(&self, registers: &[u64; 16]) -> u64 {
        let base = self.base.map_or(0, |number| registers[number]);
        let index = self.index.map_or(0, |number| registers[number]);
        base.wrapping_add(index.wrapping_mul(self.scale)).wrapping_add(self.displacement)
    }
}

impl Operation {
    /// Decodes the instruction at the start of `code`, which is at `address`.
    pub fn decode(code: &[u8], address: u64) -> Operation {
        let Ok(mut decoder) = Decoder::try_with_ip(64, code, address, DecoderOptions::NONE) else {
            return Operation::Other;
        };
        Operation::of(&decoder.decode())
    }

    pub(crate) fn of(instruction: &Instruction) -> Operation {
        match instruction.mnemonic() {
            Mnemonic::Call if instruction.op0_kind() == OpKind::NearBranch64 => {
                Operation::Call(Some(instruction.near_branch64()))
            }
            Mnemonic::Call => Operation::Call(None),
            Mnemonic::Lea | Mnemonic::Nop | Mnemonic::Jmp | Mnemonic::Prefetcht0 | Mnemonic::Prefetchnta => {
                Operation::Other
            }
            _ => memory_access(instruction).map_or(Operation::Other, Operation::Access),
        }
    }

    /// Whether the instruction is atomic.
    pub fn is_atomic(self) -> bool {
        matches!(self, Operation::Access(MemoryAccess { is_atomic: true, .. }))
    }
}

fn memory_access(instruction: &Instruction) -> Option<MemoryAccess> {
    let operand = (0..instruction.op_count()).find(|operand| instruction.op_kind(*operand) == OpKind::Memory)?;
    if matches!(instruction.segment_prefix(), Register::FS | Register::GS) {
        return None;
    }
    let base = match instruction.memory_base() {
        Register::RSP => return None,
        Register::RBP if (instruction.memory_displacement64() as i64) < 0 => return None,
        // The decoder has added the instruction pointer to the displacement.
        Register::None | Register::RIP => None,
        register => Some(number(register)?),
    };
    let index = match instruction.memory_index() {
        Register::None => None,
        register => Some(number(register)?),
    };
    let is_atomic = instruction.has_lock_prefix() || instruction.mnemonic() == Mnemonic::Xchg;
    let only_reads = matches!(instruction.mnemonic(), Mnemonic::Cmp | Mnemonic::Test | Mnemonic::Bt | Mnemonic::Push);
    Some(MemoryAccess {
        is_write: is_atomic || (operand == 0 && !only_reads),
        is_atomic,
        base,
        index,
        scale: instruction.memory_index_scale().into(),
        displacement: instruction.memory_displacement64(),
    })
}

/// The number of a general register of 64 bits.
fn number(register: Register) -> Option<usize> {
    (register as usize).checked_sub(Register::RAX as usize).filter(|number| *number < 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accesses_have_their_address_and_kind() {
        const AT: u64 = 0x40_0000;
        let registers = std::array::from_fn(|number| 0x1000 * (number as u64 + 1));
        // The address, and whether the access writes and is atomic.
        type Expected = Option<(u64, bool, bool)>;
        #[rustfmt::skip]
        let cases: [(&str, &[u8], Expected); 9] = [
            ("mov rax, [rip + 16]", &[0x48, 0x8b, 0x05, 16, 0, 0, 0], Some((AT + 23, false, false))),
            ("mov [rbx + 4 * r9 - 8], eax", &[0x42, 0x89, 0x44, 0x8b, 0xf8], Some((0x2_bff8, true, false))),
            ("cmp [rdi], eax", &[0x39, 0x07], Some((0x8000, false, false))),
            ("lock cmpxchg [rdi], edx", &[0xf0, 0x0f, 0xb1, 0x17], Some((0x8000, true, true))),
            ("xchg [rcx], eax", &[0x87, 0x01], Some((0x2000, true, true))),
            ("lock add dword [rsp], 0", &[0xf0, 0x83, 0x04, 0x24, 0], None),
            ("mov rax, fs:[16]", &[0x64, 0x48, 0x8b, 0x04, 0x25, 16, 0, 0, 0], None),
            ("lea rax, [rdi]", &[0x48, 0x8d, 0x07], None),
            ("rep movsb", &[0xf3, 0xa4], None),
        ];
        for (name, code, expected) in cases {
            let found = match Operation::decode(code, AT) {
                Operation::Access(access) => Some((access.address(&registers), access.is_write, access.is_atomic)),
                _ => None,
            };
            assert_eq!(found, expected, "{name}");
        }
    }
}
