//! The format of a message between nodes: one UDP datagram.
//!
//! ```text
//! "RSHM" | version u8 | from u16 | to u16 | incarnation u32 | run u64 | payload (JSON) | CRC-32C of all before, u32
//! ```
//!
//! All numbers are big-endian. The receiver drops a frame whose checksum is wrong, so damage has the same
//! effect as loss. The run id protects against datagrams of other runs. The incarnation counts the starts of
//! the sender, and lets a receiver recognise messages from before a restart.

use rashomon_core::{NodeId, RunId};
use thiserror::Error;

/// The receive buffer that nodes and relays ask for. The kernel may give less.
pub const RECEIVE_BUFFER: usize = 4 * 1024 * 1024;
/// The largest frame. A default socket buffer silently drops larger datagrams.
pub(crate) const MAX_FRAME: usize = 8 * 1024;

const MAGIC: &[u8; 4] = b"RSHM";
const VERSION: u8 = 1;
const HEADER: usize = 4 + 1 + 2 + 2 + 4 + 8;
const CHECKSUM: usize = 4;

/// The header of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The run.
    pub run: RunId,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The incarnation of the sender.
    pub incarnation: u32,
}

/// Why a datagram is not a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Damage {
    /// The datagram is shorter than a header.
    #[error("too short for a frame")]
    Short,
    /// The checksum does not match.
    #[error("checksum does not match")]
    Checksum,
    /// The datagram comes from another program.
    #[error("not a frame of this program")]
    Magic,
    /// The datagram comes from another version of this program.
    #[error("frame version {0} is unknown")]
    Version(u8),
}

/// Wraps a payload. `None` when it does not fit into a frame.
pub fn encode(header: Header, payload: &[u8]) -> Option<Vec<u8>> {
    let size = HEADER + payload.len() + CHECKSUM;
    if size > MAX_FRAME {
        return None;
    }
    let mut frame = Vec::with_capacity(size);
    frame.extend_from_slice(MAGIC);
    frame.push(VERSION);
    frame.extend_from_slice(&header.from.0.to_be_bytes());
    frame.extend_from_slice(&header.to.0.to_be_bytes());
    frame.extend_from_slice(&header.incarnation.to_be_bytes());
    frame.extend_from_slice(&header.run.0.to_be_bytes());
    frame.extend_from_slice(payload);
    frame.extend_from_slice(&crc32c::crc32c(&frame).to_be_bytes());
    Some(frame)
}

/// Checks a frame and returns its header.
pub fn decode(frame: &[u8]) -> Result<Header, Damage> {
    let (head, checksum) = frame.split_last_chunk::<CHECKSUM>().ok_or(Damage::Short)?;
    if head.len() < HEADER {
        return Err(Damage::Short);
    }
    if crc32c::crc32c(head) != u32::from_be_bytes(*checksum) {
        return Err(Damage::Checksum);
    }
    if !head.starts_with(MAGIC) {
        return Err(Damage::Magic);
    }
    if head[4] != VERSION {
        return Err(Damage::Version(head[4]));
    }
    let short = |at: usize| u16::from_be_bytes([head[at], head[at + 1]]);
    let header = Header {
        from: NodeId(short(5)),
        to: NodeId(short(7)),
        incarnation: u32::from(short(9)) << 16 | u32::from(short(11)),
        run: RunId((0..4).fold(0, |number, part| number << 16 | u64::from(short(13 + 2 * part)))),
    };
    Ok(header)
}

/// The payload of a frame; empty if the datagram is too short.
pub fn payload(frame: &[u8]) -> &[u8] {
    frame.get(HEADER..frame.len().saturating_sub(CHECKSUM)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HEADER_OF_N1: Header = Header {
        run: RunId(0x0123_4567_89ab_cdef),
        from: NodeId(1),
        to: NodeId(515),
        incarnation: 0x0102_0304,
    };

    #[test]
    fn a_frame_can_be_decoded() {
        let frame = encode(HEADER_OF_N1, b"{\"vote\":{}}").unwrap();
        assert_eq!(decode(&frame), Ok(HEADER_OF_N1));
        assert_eq!(payload(&frame), b"{\"vote\":{}}");
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let frame = encode(HEADER_OF_N1, b"[1,2,3]").unwrap();
        for bit in 0..frame.len() * 8 {
            let mut damaged = frame.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), Err(Damage::Checksum), "bit {bit}");
        }
    }

    #[test]
    fn a_payload_that_is_too_large_has_no_frame() {
        let most = MAX_FRAME - HEADER - CHECKSUM;
        assert_eq!(encode(HEADER_OF_N1, &vec![b'x'; most]).unwrap().len(), MAX_FRAME);
        assert_eq!(encode(HEADER_OF_N1, &vec![b'x'; most + 1]), None);
    }

    #[test]
    fn another_version_is_refused() {
        let mut frame = encode(HEADER_OF_N1, b"{}").unwrap();
        frame.truncate(frame.len() - CHECKSUM);
        frame[4] = 2;
        frame.extend_from_slice(&crc32c::crc32c(&frame).to_be_bytes());
        assert_eq!(decode(&frame), Err(Damage::Version(2)));
    }

    proptest! {
        #[test]
        fn no_datagram_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode(&bytes);
            payload(&bytes);
        }
    }
}
