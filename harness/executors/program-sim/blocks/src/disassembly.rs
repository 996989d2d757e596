//! Splits functions into basic blocks, and tells code from the data that assembly programmers put beside it.
//!
//! A function must decode from start to end, and its branches must hit instructions. Its blocks are those that branches
//! reach from its entry. After an indirect jump, as in a `switch`, any instruction that follows a jump or a return may be
//! reached too. That could be a table, so a function keeps only its entry if any operand points into it.

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

use crate::{BREAKPOINT, Operation, Text};

/// The effect of an instruction on the control flow. A call continues with the next instruction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Next,
    Padding,
    Branch(u64),
    Jump(u64),
    IndirectJump,
    End,
}

impl Flow {
    fn of(instruction: &Instruction) -> Flow {
        let target = (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch64());
        match instruction.mnemonic() {
            Mnemonic::Call => Flow::Next,
            Mnemonic::Jmp => target.map_or(Flow::IndirectJump, Flow::Jump),
            Mnemonic::Nop => Flow::Padding,
            Mnemonic::Ret | Mnemonic::Ud2 | Mnemonic::Hlt | Mnemonic::Int3 => Flow::End,
            _ => target.map_or(Flow::Next, Flow::Branch),
        }
    }

    fn continues(self) -> bool {
        matches!(self, Flow::Next | Flow::Padding | Flow::Branch(_))
    }
}

/// The addresses of the blocks of `functions`, in ascending order. If the code `is_fixed` at its address, any constant
/// may be a pointer.
pub(crate) fn blocks(text: Text<'_>, functions: &[Range<u64>], is_fixed: bool) -> Vec<u64> {
    let mut pointers = Vec::new();
    let mut instructions = Vec::new();
    let mut split = |function: &Range<u64>| {
        let code = text.slice(function)?;
        let mut decoder = Decoder::try_with_ip(64, code.bytes, code.address, DecoderOptions::NONE).ok()?;
        let mut instruction = Instruction::default();
        let mut is_valid = true;
        instructions.clear();
        while decoder.can_decode() {
            decoder.decode_out(&mut instruction);
            is_valid &= !instruction.is_invalid();
            pointers.extend(pointer(&instruction, is_fixed).filter(|address| text.contains(*address)));
            instructions.push((instruction.ip(), Flow::of(&instruction)));
        }
        is_valid.then(|| leaders(&instructions, function))?
    };
    let mut blocks: Vec<Vec<u64>> = functions.iter().map(|function| split(function).unwrap_or_default()).collect();
    for pointer in pointers {
        let after = functions.partition_point(|function| function.start < pointer);
        if let Some(index) = after.checked_sub(1).filter(|index| pointer < functions[*index].end) {
            blocks[index].truncate(1);
        }
    }
    let is_patchable = |address: &u64| ![BREAKPOINT, 0xcc].contains(&text.bytes[(address - text.address) as usize]);
    blocks.into_iter().flatten().filter(is_patchable).collect()
}

/// The calls and the accesses to memory that a function can reach, given its `code` and its `address`. It has none if it
/// does not decode, or may contain data.
pub fn operations(code: &[u8], address: u64) -> Vec<(u64, Operation)> {
    let function = address..address.saturating_add(code.len() as u64);
    let Ok(decoder) = Decoder::try_with_ip(64, code, address, DecoderOptions::NONE) else { return Vec::new() };
    let mut flows = Vec::new();
    let mut all = Vec::new();
    for instruction in decoder {
        let points_inside = pointer(&instruction, false).is_some_and(|at| at != address && function.contains(&at));
        if instruction.is_invalid() || points_inside {
            return Vec::new();
        }
        flows.push((instruction.ip(), Flow::of(&instruction)));
        all.push(Operation::of(&instruction));
    }
    let leaders = leaders(&flows, &function).unwrap_or_default();
    let mut reached = Vec::new();
    let mut is_reached = false;
    for ((at, flow), operation) in flows.into_iter().zip(all) {
        is_reached |= leaders.binary_search(&at).is_ok();
        if is_reached && operation != Operation::Other {
            reached.push((at, operation));
        }
        is_reached &= flow.continues();
    }
    reached
}

/// The operand that may be an address.
fn pointer(instruction: &Instruction, is_fixed: bool) -> Option<u64> {
    match instruction.op1_kind() {
        _ if instruction.is_ip_rel_memory_operand() => Some(instruction.ip_rel_memory_address()),
        _ if !is_fixed => None,
        OpKind::Immediate32 | OpKind::Immediate32to64 | OpKind::Immediate64
            if instruction.mnemonic() == Mnemonic::Mov =>
        {
            Some(instruction.immediate(1))
        }
        kind if kind == OpKind::Memory || instruction.op0_kind() == OpKind::Memory => {
            Some(instruction.memory_displacement64())
        }
        _ => None,
    }
}

/// The first instructions of a function's blocks, or `None` if a branch leads into the middle of an instruction.
fn leaders(instructions: &[(u64, Flow)], function: &Range<u64>) -> Option<Vec<u64>> {
    let mut is_leader = vec![false; instructions.len()];
    let mut is_visited = vec![false; instructions.len()];
    let mut pending = vec![0];
    let mut has_switch = false;
    while let Some(first) = pending.pop() {
        let Some(leader) = is_leader.get_mut(first) else { continue };
        *leader = true;
        for (index, &(_, flow)) in instructions.iter().enumerate().skip(first) {
            if std::mem::replace(&mut is_visited[index], true) {
                break;
            }
            match flow {
                Flow::Branch(target) | Flow::Jump(target) if function.contains(&target) => {
                    pending.push(instructions.binary_search_by_key(&target, |(address, _)| *address).ok()?);
                }
                Flow::IndirectJump if !std::mem::replace(&mut has_switch, true) => pending.extend(cases(instructions)),
                _ => {}
            }
            pending.extend(matches!(flow, Flow::Branch(_)).then_some(index + 1));
            if !flow.continues() {
                break;
            }
        }
    }
    Some(instructions.iter().zip(is_leader).filter(|(_, is_leader)| *is_leader).map(|((at, _), _)| *at).collect())
}

/// The indexes of the instructions that the previous one does not lead to, apart from padding.
fn cases(instructions: &[(u64, Flow)]) -> impl Iterator<Item = usize> {
    let mut is_detached = false;
    let code = instructions.iter().enumerate().filter(|(_, (_, flow))| *flow != Flow::Padding);
    code.filter_map(move |(index, (_, flow))| std::mem::replace(&mut is_detached, !flow.continues()).then_some(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_reachable_instructions() {
        #[rustfmt::skip]
        let cases: [(&str, &[u8], &[u64]); 3] = [
            ("call, store, ret, and data that looks like a store", &[0xff, 0xd0, 0x89, 7, 0xc3, 0x89, 7], &[0, 2]),
            ("a branch past a lock prefix", &[0x74, 1, 0xf0, 0xff, 0, 0xc3], &[]),
            ("a table after a jump", &[0x48, 0x8d, 5, 2, 0, 0, 0, 0xff, 0xe0, 0x89, 7, 0xc3], &[]),
        ];
        for (name, code, expected) in cases {
            assert_eq!(Vec::from_iter(operations(code, 0).iter().map(|(at, _)| *at)), expected, "{name}");
        }
    }

    #[test]
    fn blocks_start_at_instructions_and_never_in_data() {
        const BASE: u64 = 0x40_0000;
        #[rustfmt::skip]
        let cases: [(&str, &[u8], &[u64]); 8] = [
            ("je, call, ret, ret", &[0x74, 3, 0xff, 0xd0, 0xc3, 0xc3], &[0, 2, 5]),
            ("data that looks like je, after ret", &[0xc3, 0x74, 0, 0xc3], &[0]),
            ("a switch with padding", &[0xff, 0xe0, 0x90, 0xc3, 0xc3, 0xcc], &[0, 3, 4]),
            ("a table at a relative address", &[0x48, 0x8d, 5, 2, 0, 0, 0, 0xff, 0xe0, 0x74, 0, 0xc3], &[0]),
            ("a table at an absolute address", &[0xff, 0x24, 0xc5, 7, 0, 0x40, 0, 0x74, 0, 0xc3], &[0]),
            ("a branch past a lock prefix", &[0x74, 1, 0xf0, 0xff, 0, 0xc3], &[]),
            ("an invalid instruction", &[0x74, 1, 0x06, 0xc3], &[]),
            ("the program's own hlt", &[0x74, 1, 0xf4, 0xc3], &[0, 3]),
        ];
        for (name, bytes, expected) in cases {
            let function = BASE..BASE + bytes.len() as u64;
            let found = blocks(Text { address: BASE, bytes }, &[function], true);
            assert_eq!(Vec::from_iter(found.iter().map(|address| address - BASE)), expected, "{name}");
        }
    }
}
