//! Socket addresses and message buffers in a program's memory.

use std::mem::offset_of;
use std::net::{Ipv4Addr, SocketAddrV4};

use libc::{mmsghdr, msghdr};
use nix::errno::Errno;

use super::{CallResult, SocketCall};

/// The kernel's limit on the buffers of one message, and on the messages of one call.
const MAX_VECTOR: u64 = 1024;

/// A `sockaddr_in`.
pub(super) fn encode_address(address: SocketAddrV4) -> Vec<u8> {
    [&(libc::AF_INET as u16).to_ne_bytes()[..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat()
}

/// The arguments of any sending or receiving call, for one message. Absent pointers are 0.
#[derive(Default)]
pub(super) struct Message {
    /// The address and length of each buffer.
    buffers: Vec<[u64; 2]>,
    /// The pointer to the socket address.
    pub(super) name: u64,
    /// The length of the socket address when sending, and a pointer to it when receiving.
    pub(super) name_length: u64,
    /// The pointer to the `msghdr`.
    header: u64,
}

impl Message {
    pub(super) fn length(&self) -> usize {
        self.buffers.iter().fold(0, |sum, [_, length]| sum.saturating_add(*length as usize))
    }
}

impl SocketCall<'_> {
    pub(super) fn read_address(&self, address: u64, length: u64) -> CallResult<SocketAddrV4> {
        if (length as i32) < size_of::<libc::sockaddr_in>() as i32 {
            return Err(Errno::EINVAL.into());
        }
        let [family_low, family_high, port_high, port_low, ip @ ..]: [u8; 8] = self.cx.get(self.call.tid, address)?;
        match u16::from_le_bytes([family_low, family_high]).into() {
            libc::AF_INET | libc::AF_UNSPEC => {
                Ok(SocketAddrV4::new(Ipv4Addr::from(ip), u16::from_be_bytes([port_high, port_low])))
            }
            _ => Err(Errno::EAFNOSUPPORT.into()),
        }
    }

    /// Writes as much of `value` as the `socklen_t` at `length` allows, and returns that amount.
    pub(super) fn write_truncated(&self, address: u64, length: u64, value: &[u8]) -> CallResult<usize> {
        let room = usize::try_from(self.cx.get::<i32>(self.call.tid, length)?).map_err(|_| Errno::EINVAL)?;
        let count = room.min(value.len());
        self.cx.write(self.call.tid, address, &value[..count])?;
        Ok(count)
    }

    pub(super) fn write_address(&self, address: u64, length: u64, value: &[u8]) -> CallResult<()> {
        self.write_truncated(address, length, value)?;
        Ok(self.cx.put(self.call.tid, length, &(value.len() as u32))?)
    }

    /// Whether the call has any of these `MSG_*` flags.
    pub(super) fn has_flag(&self, flags: i32) -> bool {
        let given = match self.call.number {
            libc::SYS_sendmsg | libc::SYS_recvmsg => self.call.args[2],
            libc::SYS_sendto | libc::SYS_recvfrom | libc::SYS_sendmmsg | libc::SYS_recvmmsg => self.call.args[3],
            _ => 0,
        };
        given as i32 & flags != 0
    }

    /// The number of messages, if the call is `sendmmsg` or `recvmmsg`.
    pub(super) fn batch_size(&self) -> Option<u64> {
        matches!(self.call.number, libc::SYS_sendmmsg | libc::SYS_recvmmsg)
            .then(|| MAX_VECTOR.min((self.call.args[2] as u32).into()))
    }

    pub(super) fn message(&self, index: u64) -> CallResult<Message> {
        let [_, address, length, _, name, name_length] = self.call.args;
        Ok(match self.call.number {
            libc::SYS_read | libc::SYS_write => Message { buffers: vec![[address, length]], ..Message::default() },
            libc::SYS_readv | libc::SYS_writev => {
                Message { buffers: self.buffers(address, length)?, ..Message::default() }
            }
            libc::SYS_recvfrom | libc::SYS_sendto => {
                Message { buffers: vec![[address, length]], name, name_length, header: 0 }
            }
            number => {
                let header = address.saturating_add(index * size_of::<mmsghdr>() as u64);
                let [name, mut name_length, vector, count]: [u64; 4] = self.cx.get(self.call.tid, header)?;
                if matches!(number, libc::SYS_recvmsg | libc::SYS_recvmmsg) {
                    name_length = header + offset_of!(msghdr, msg_namelen) as u64;
                }
                Message { buffers: self.buffers(vector, count)?, name, name_length, header }
            }
        })
    }

    fn buffers(&self, vector: u64, count: u64) -> CallResult<Vec<[u64; 2]>> {
        if count > MAX_VECTOR {
            return Err(Errno::EINVAL.into());
        }
        (0..count).map(|index| Ok(self.cx.get(self.call.tid, vector.saturating_add(index * 16))?)).collect()
    }

    /// Reads a message's data. The caller has checked its length.
    pub(super) fn gather(&self, message: &Message) -> CallResult<Vec<u8>> {
        let mut bytes = Vec::with_capacity(message.length());
        for &[address, length] in &message.buffers {
            bytes.extend_from_slice(&self.cx.read_vec(self.call.tid, address, length as usize)?);
        }
        Ok(bytes)
    }

    /// Stores a received datagram, truncated to the message's buffers, and its sender.
    pub(super) fn scatter(&self, message: &Message, sender: &[u8], mut bytes: &[u8]) -> CallResult<()> {
        let tid = self.call.tid;
        for &[address, length] in &message.buffers {
            let (part, rest) = bytes.split_at(bytes.len().min(length as usize));
            self.cx.write(tid, address, part)?;
            bytes = rest;
        }
        if message.name != 0 {
            self.write_address(message.name, message.name_length, sender)?;
        }
        if message.header != 0 {
            let flags = if bytes.is_empty() { 0 } else { libc::MSG_TRUNC };
            self.cx.put(tid, message.header + offset_of!(msghdr, msg_controllen) as u64, &0u64)?;
            self.cx.put(tid, message.header + offset_of!(msghdr, msg_flags) as u64, &flags)?;
        }
        Ok(())
    }

    /// Stores the number of bytes transferred for one message of a batch.
    pub(super) fn write_batch_length(&self, message: &Message, length: usize) -> CallResult<()> {
        Ok(self.cx.put(self.call.tid, message.header + offset_of!(mmsghdr, msg_len) as u64, &(length as u32))?)
    }
}
