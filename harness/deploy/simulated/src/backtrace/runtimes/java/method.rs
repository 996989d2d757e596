//! The names and the lines of Java methods.

use std::ops::Range;

use duress_core::history::fault_details::StackFrame;

use super::structs::Jvm;
use crate::backtrace::runtimes::Memory;

/// The limit on the entries of a table of lines. A method has at most this many bytes.
const MAX_LINES: usize = 65_536;

/// A place in a method.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The address of a `Method`.
    pub(super) method: u64,
    /// The index of a bytecode, if it is known.
    pub(super) bytecode: Option<u64>,
    /// Whether the thread is only near that bytecode.
    pub(super) is_approximate: bool,
}

impl Jvm<'_> {
    /// The addresses of a method's bytecodes, which follow its `ConstMethod`.
    pub(super) fn bytecodes(self, method: u64) -> Option<Range<u64>> {
        let constant = self.pointer(method, "Method::_constMethod")?;
        let start = constant.checked_add(self.size_of("ConstMethod")?)?;
        Some(start..start.checked_add(self.get::<u16>(constant, "ConstMethod::_code_size")?.into())?)
    }

    pub(super) fn describe(self, Position { method, bytecode, is_approximate }: Position) -> Option<StackFrame> {
        let constant = self.pointer(method, "Method::_constMethod")?;
        let pool = self.pointer(constant, "ConstMethod::_constants")?;
        let class = self.symbol(self.pointer(self.pointer(pool, "ConstantPool::_pool_holder")?, "Klass::_name")?)?;
        let name = self.constant(pool, self.get(constant, "ConstMethod::_name_index")?)?;
        let mut source = self.constant(pool, self.get(pool, "ConstantPool::_source_file_name_index")?);
        if let (Some(source), Some(line)) = (&mut source, bytecode.and_then(|bytecode| self.line(method, bytecode))) {
            *source = format!("{source}:{line}{}", if is_approximate { " (approximately)" } else { "" });
        }
        let function = format!("{}.{name}", class.replace('/', "."));
        Some(StackFrame::new(function.into(), "java".into(), source.map(Into::into)))
    }

    /// A name in a constant pool. The index 0 stands for none.
    fn constant(self, pool: u64, index: u16) -> Option<String> {
        if index == 0 {
            return None;
        }
        self.symbol(self.memory.pointer(pool, self.size_of("ConstantPool")?.checked_add(8 * u64::from(index))?)?)
    }

    fn symbol(self, symbol: u64) -> Option<String> {
        let length = u64::from(self.get::<u16>(symbol, "Symbol::_length")?).min(Memory::MAX_NAME_LENGTH);
        String::from_utf8(self.memory.bytes(self.address(symbol, "Symbol::_body")?, 0, length)?).ok()
    }

    /// Searches the table that follows the bytecodes; see `CompressedLineNumberReadStream` in `oops/method.cpp`.
    fn line(self, method: u64, bytecode: u64) -> Option<i64> {
        const HAS_LINES: u8 = 1;
        const END: u8 = 0;
        const LONG_ENTRY: u8 = 0xff;
        let constant = self.pointer(method, "Method::_constMethod")?;
        let flags: u8 =
            self.get(constant, "ConstMethod::_flags").or_else(|| self.get(constant, "ConstMethod::_flags._flags"))?;
        if flags & HAS_LINES == 0 {
            return None;
        }
        let mut table = self.numbers(self.bytecodes(method)?.end)?;
        let mut start = 0;
        let mut line = 0;
        let mut nearest = None;
        for _ in 0..MAX_LINES {
            let (bytecodes, lines) = match table.byte()? {
                END => break,
                LONG_ENTRY => (table.signed()?, table.signed()?),
                short => ((short >> 3).into(), (short & 7).into()),
            };
            (start, line) = (start + bytecodes, line + lines);
            if start <= bytecode as i64 {
                nearest = nearest.max(Some((start, line)));
            }
        }
        nearest.map(|(_, line)| line)
    }
}
