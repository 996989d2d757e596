//! Finds the first instructions of an exported function, so that a jump can take their place.

use iced_x86::Mnemonic::{Endbr64, Mov, Push, Sub, Xor};
use iced_x86::{Decoder, DecoderOptions, Register};
use object::LittleEndian as LE;
use object::elf::{self, FileHeader64};
use object::read::elf::{FileHeader as _, ProgramHeader as _, Sym as _};

const JUMP_BYTES: usize = 5;

/// Instructions that have room for a jump, and work at any address.
#[derive(Clone, Debug)]
pub struct Prologue {
    /// The address at which the function is linked.
    pub address: u64,
    pub code: Vec<u8>,
}

impl Prologue {
    /// `None` unless the library exports the function, and it begins by setting up registers and its frame.
    pub fn find(library: &[u8], function: &str) -> Option<Prologue> {
        let header = FileHeader64::<LE>::parse(library).ok()?;
        let symbols = header.sections(LE, library).ok()?.symbols(LE, library, elf::SHT_DYNSYM).ok()?;
        let symbol = symbols.iter().find(|symbol| symbols.symbol_name(LE, symbol) == Ok(function.as_bytes()))?;
        let address = symbol.st_value(LE);
        let mut segments = header.program_headers(LE, library).ok()?.iter();
        let code = segments.find_map(|segment| segment.data_range(LE, library, address, symbol.st_size(LE)).ok()?)?;
        let mut decoder = Decoder::new(64, code, DecoderOptions::NONE);
        while decoder.position() < JUMP_BYTES {
            let next = decoder.decode();
            if ![Endbr64, Mov, Push, Sub, Xor].contains(&next.mnemonic()) || next.memory_base() == Register::RIP {
                return None;
            }
        }
        Some(Prologue { address, code: code[..decoder.position()].into() })
    }
}
