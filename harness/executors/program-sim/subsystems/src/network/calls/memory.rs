//! Socket addresses and message buffers in a program's memory.

use std::mem::offset_of;

use duress_supervisor::Errno;
use libc::{mmsghdr, msghdr};

use super::{CallResult, SocketCall};

/// The kernel's limit on the buffers of one message, and on the messages of one call.
const MAX_VECTOR: u64 = 1024;
/// The kernel's `MAX_RW_COUNT`. Longer transfers are short.
const MAX_TRANSFER: usize = 0x7fff_f000;

/// The arguments of any sending or receiving call, for one message. Absent pointers are 0.
#[derive(Default)]
pub(super) struct Message {
    /// The address and length of each buffer.
    buffers: Vec<[u64; 2]>,
    /// The pointer to the socket address.
    pub(super) name: u64,
    /// The length of the socket address when sending, and a pointer to it when receiving.
    pub(super) name_length: u64,
    /// The address and the length of the control data.
    pub(super) control: [u64; 2],
    /// The pointer to the `msghdr`.
    header: u64,
}

impl Message {
    pub(super) fn length(&self) -> usize {
        self.buffers.iter().fold(0usize, |sum, [_, length]| sum.saturating_add(*length as usize)).min(MAX_TRANSFER)
    }

    /// The address and length of each part of the buffers that holds some of the `length` bytes from `start` on.
    fn parts(&self, mut start: usize, mut length: usize) -> impl Iterator<Item = (u64, usize)> {
        self.buffers.iter().filter_map(move |&[address, size]| {
            let skipped = start.min(size as usize);
            let count = length.min(size as usize - skipped);
            (start, length) = (start - skipped, length - count);
            (count > 0).then_some((address.wrapping_add(skipped as u64), count))
        })
    }
}

impl SocketCall<'_> {
    pub(super) fn read_address(&self, address: u64, length: u64) -> CallResult<Vec<u8>> {
        match length as u32 as usize {
            length if length > size_of::<libc::sockaddr_storage>() => Err(Errno(libc::EINVAL)),
            length => self.cx.read_vec(self.call.tid, address, length),
        }
    }

    /// Writes as much of `value` as the `socklen_t` at `length` allows, and returns that amount.
    pub(super) fn write_truncated(&self, address: u64, length: u64, value: &[u8]) -> CallResult<usize> {
        let room = usize::try_from(self.cx.get::<i32>(self.call.tid, length)?).map_err(|_| Errno(libc::EINVAL))?;
        let count = room.min(value.len());
        self.cx.write(self.call.tid, address, &value[..count])?;
        Ok(count)
    }

    pub(super) fn write_address(&self, address: u64, length: u64, value: &[u8]) -> CallResult<()> {
        self.write_truncated(address, length, value)?;
        self.cx.put(self.call.tid, length, &(value.len() as u32))
    }

    /// Whether the call has any of these `MSG_*` flags.
    pub(super) fn has_flag(&self, flags: i32) -> bool {
        let has_flags = matches!(self.call.number, libc::SYS_preadv2 | libc::SYS_pwritev2);
        let implied =
            if has_flags && self.call.args[5] as i32 & libc::RWF_NOWAIT != 0 { libc::MSG_DONTWAIT } else { 0 };
        duress_kernel::message_flags(self.call).unwrap_or(implied) & flags != 0
    }

    /// The number of messages, if the call is `sendmmsg` or `recvmmsg`.
    pub(super) fn batch_size(&self) -> Option<u64> {
        matches!(self.call.number, libc::SYS_sendmmsg | libc::SYS_recvmmsg)
            .then(|| MAX_VECTOR.min((self.call.args[2] as u32).into()))
    }

    pub(super) fn message(&self, index: u64) -> CallResult<Message> {
        let [_, address, length, offset, name, name_length] = self.call.args;
        Ok(match self.call.number {
            libc::SYS_read | libc::SYS_write => Message { buffers: vec![[address, length]], ..Message::default() },
            libc::SYS_preadv2 | libc::SYS_pwritev2 if offset != u64::MAX => return Err(Errno(libc::ESPIPE)),
            libc::SYS_readv | libc::SYS_writev | libc::SYS_preadv2 | libc::SYS_pwritev2 => {
                Message { buffers: self.buffers(address, length, libc::EINVAL)?, ..Message::default() }
            }
            libc::SYS_recvfrom | libc::SYS_sendto => {
                Message { buffers: vec![[address, length]], name, name_length, ..Message::default() }
            }
            number => {
                let header = address.saturating_add(index * size_of::<mmsghdr>() as u64);
                let [name, mut name_length, vector, count, control @ ..]: [u64; 6] =
                    self.cx.get(self.call.tid, header)?;
                if matches!(number, libc::SYS_recvmsg | libc::SYS_recvmmsg) {
                    name_length = header + offset_of!(msghdr, msg_namelen) as u64;
                }
                Message { buffers: self.buffers(vector, count, libc::EMSGSIZE)?, name, name_length, control, header }
            }
        })
    }

    fn buffers(&self, vector: u64, count: u64, too_many: i32) -> CallResult<Vec<[u64; 2]>> {
        if count > MAX_VECTOR {
            return Err(Errno(too_many));
        }
        let bytes = self.cx.read_vec(self.call.tid, vector, count as usize * size_of::<libc::iovec>())?;
        let buffers: Vec<_> =
            bytes.as_chunks().0.as_chunks().0.iter().map(|words| words.map(u64::from_ne_bytes)).collect();
        if buffers.iter().any(|[_, length]| (*length as i64) < 0) { Err(Errno(libc::EINVAL)) } else { Ok(buffers) }
    }

    /// Reads `length` bytes of a message from `start` on.
    pub(super) fn gather(&self, message: &Message, start: usize, length: usize) -> CallResult<Vec<u8>> {
        let parts =
            message.parts(start, length).map(|(address, count)| self.cx.read_vec(self.call.tid, address, count));
        Ok(parts.collect::<CallResult<Vec<_>>>()?.concat())
    }

    /// Writes as many of `bytes` as fit into a message from `start` on.
    pub(super) fn scatter(&self, message: &Message, start: usize, mut bytes: &[u8]) -> CallResult<()> {
        message.parts(start, bytes.len()).try_for_each(|(address, count)| {
            self.cx.write(self.call.tid, address, bytes.split_off(..count).unwrap_or_default())
        })
    }

    /// Stores the sender, the control data and the `MSG_*` flags of a received message.
    pub(super) fn finish_message(
        &self,
        message: &Message,
        sender: &[u8],
        control: &[u8],
        flags: i32,
    ) -> CallResult<()> {
        let tid = self.call.tid;
        if message.name != 0 {
            self.write_address(message.name, message.name_length, sender)?;
        }
        if message.header != 0 {
            self.cx.write(tid, message.control[0], control)?;
            self.cx.put(tid, message.header + offset_of!(msghdr, msg_controllen) as u64, &control.len())?;
            self.cx.put(tid, message.header + offset_of!(msghdr, msg_flags) as u64, &flags)?;
        }
        Ok(())
    }

    /// Stores the number of bytes that a message of a batch has transferred.
    pub(super) fn store_length(&self, message: &Message, length: usize) -> CallResult<()> {
        self.cx.put(self.call.tid, message.header + offset_of!(mmsghdr, msg_len) as u64, &(length as u32))
    }

    /// Transfers the call's datagrams. Returns the number of bytes, or for a batch the number of messages.
    pub(super) fn each_message(&mut self, transfer: fn(&mut Self, &Message) -> CallResult<usize>) -> CallResult<u64> {
        let Some(size) = self.batch_size() else {
            let message = self.message(0)?;
            return Ok(transfer(self, &message)? as u64);
        };
        for index in self.call.progress..size {
            let result = self.message(index).and_then(|message| {
                let length = transfer(self, &message)?;
                self.store_length(&message, length)
            });
            if let Err(error) = result {
                return if index == 0 { Err(error) } else { Ok(index) };
            }
        }
        Ok(size)
    }
}
