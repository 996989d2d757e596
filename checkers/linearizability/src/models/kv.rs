//! The sequential specification of string values with get, put and append.

use smol_str::SmolStr;

use crate::search::SequentialSpec;

/// One key's text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Text(pub String);

/// What can be asked of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KvOp {
    /// Its text.
    Get,
    /// To have this text.
    Put(SmolStr),
    /// To have this at the end of its text.
    Append(SmolStr),
}

/// What a key answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KvRet {
    /// It is done.
    Done,
    /// Its text.
    Text(SmolStr),
}

impl SequentialSpec for Text {
    type Op = KvOp;
    type Ret = KvRet;

    fn invoke(&mut self, op: &KvOp) -> KvRet {
        match op {
            KvOp::Get => return KvRet::Text(self.0.as_str().into()),
            KvOp::Put(text) => self.0 = text.to_string(),
            KvOp::Append(text) => self.0.push_str(text),
        }
        KvRet::Done
    }
}
