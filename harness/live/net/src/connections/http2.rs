//! Follows the frames of an HTTP/2 connection without TLS, to find the method of each gRPC call (RFC 9113).
//!
//! Headers are compressed against those of earlier calls, so every byte must be seen in order. After a gap,
//! the calls of that connection have no method any more.

use std::collections::BTreeMap;
use std::fmt;

use loona_hpack::Decoder;
use rashomon_user_text::secrets;

use super::CALLER;
use crate::packet::Segment;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

/// The limit for the headers of one call, and for the table that compresses them, in bytes.
const MAX_HEADERS: usize = 64 << 10;
/// The methods of this many calls are remembered. Half are the oldest, since a stream may last forever.
const MAX_STREAMS: usize = 256;

/// What a segment of HTTP/2 contains.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Frames {
    /// The path of the first call with a frame that begins in the segment, such as `/raft.Raft/Vote`.
    pub(super) path: Option<String>,
    /// Whether a frame with data begins in it, and not only headers or frames of the connection itself.
    pub(super) has_data: bool,
}

pub(super) struct Http2 {
    directions: [Direction; 2],
    decoder: Decoder<'static>,
    /// The compressed headers so far, of a call whose last frame of headers has not arrived.
    block: Vec<u8>,
    paths: BTreeMap<u32, String>,
}

#[derive(Debug, Default)]
struct Direction {
    /// The sequence number of the next byte.
    next: Option<u32>,
    /// How many bytes of the current frame are left, if its content does not matter.
    skip: usize,
    /// The start of a frame that the next segment continues.
    rest: Vec<u8>,
}

impl fmt::Debug for Http2 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Http2").field(&self.paths).finish()
    }
}

impl Http2 {
    /// A connection whose caller has begun with these bytes. `None` if it has another protocol.
    pub(super) fn detect(data: &[u8]) -> Option<Http2> {
        data.starts_with(PREFACE).then(|| {
            let mut decoder = Decoder::new();
            decoder.set_max_allowed_table_size(MAX_HEADERS);
            let mut directions: [Direction; 2] = Default::default();
            directions[CALLER].skip = PREFACE.len();
            Http2 { directions, decoder, block: Vec::new(), paths: BTreeMap::new() }
        })
    }

    /// Reads a segment. `None` if it is not the next one of its direction, or if the frames make no sense.
    pub(super) fn read(&mut self, side: usize, segment: &Segment<'_>) -> Option<Frames> {
        let direction = &mut self.directions[side];
        // An error leaves `next` behind, so that all later segments are ignored.
        if *direction.next.get_or_insert(segment.sequence) != segment.sequence {
            return None;
        }
        let skipped = direction.skip.min(segment.data.len());
        direction.skip -= skipped;
        let data = [&std::mem::take(&mut direction.rest), &segment.data[skipped..]].concat();
        let mut rest = &data[..];
        let mut frames = Frames::default();
        while let Some((&[a, b, c, kind, flags, d, e, f, g], after)) =
            rest.split_first_chunk::<FRAME_HEADER>()
        {
            let length = u32::from_be_bytes([0, a, b, c]) as usize;
            let stream = u32::from_be_bytes([d & 0x7f, e, f, g]);
            if side == CALLER && [HEADERS, CONTINUATION].contains(&kind) {
                if self.block.len() + length > MAX_HEADERS {
                    return None;
                }
                let Some(content) = after.get(..length) else { break };
                self.read_headers(stream, kind, flags, content)?;
            }
            if kind == DATA && length > 0 && !frames.has_data {
                frames = Frames { path: self.paths.get(&stream).cloned(), has_data: true };
            } else if kind == HEADERS && frames.path.is_none() {
                frames.path = self.paths.get(&stream).cloned();
            }
            self.directions[side].skip = length.saturating_sub(after.len());
            rest = after.get(length..).unwrap_or_default();
        }
        self.directions[side].rest = rest.to_vec();
        self.directions[side].next = Some(segment.end());
        Some(frames)
    }

    fn read_headers(&mut self, stream: u32, kind: u8, flags: u8, mut content: &[u8]) -> Option<()> {
        if kind == HEADERS && flags & PADDED != 0 {
            let (padding, rest) = content.split_first()?;
            content = rest.get(..rest.len().checked_sub(usize::from(*padding))?)?;
        }
        if kind == HEADERS && flags & PRIORITY != 0 {
            content = content.get(5..)?;
        }
        self.block.extend_from_slice(content);
        if flags & END_HEADERS == 0 {
            return Some(());
        }
        let mut path = None;
        let block = std::mem::take(&mut self.block);
        let decoded = self.decoder.decode_with_cb(&block, |name, value| {
            if *name == *b":path" {
                let public = &value[..secrets::first_secret(&value).unwrap_or(value.len())];
                path = Some(format!("{:.200}", String::from_utf8_lossy(public)));
            }
        });
        decoded.ok()?;
        self.paths.extend(path.map(|path| (stream, path)));
        if self.paths.len() > MAX_STREAMS {
            let middle = *self.paths.keys().nth(MAX_STREAMS / 2)?;
            self.paths.remove(&middle);
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddrV4;

    use proptest::prelude::*;

    use super::*;
    use crate::packet::Control;

    fn frame(kind: u8, flags: u8, stream: u8, content: &[u8]) -> Vec<u8> {
        [&[0, 0, content.len() as u8, kind, flags, 0, 0, 0, stream], content].concat()
    }

    fn read(connection: &mut Http2, side: usize, sequence: usize, data: &[u8]) -> Option<Frames> {
        let address = SocketAddrV4::new(0.into(), 1);
        let (control, sequence) = (Control::Push, sequence as u32);
        let segment = Segment { from: address, to: address, control, sequence, ack: None, window: 1, data };
        connection.read(side, &segment)
    }

    proptest! {
        #[test]
        fn calls_keep_their_paths_however_the_stream_is_cut(size in 1..80_usize) {
            let mut encoder = loona_hpack::Encoder::new();
            let mut sent = PREFACE.to_vec();
            for (stream, path) in [(1, "/Raft/Vote"), (3, "/Raft/Append"), (5, "/Raft/Vote")] {
                let block = encoder.encode([(&b":path"[..], path.as_bytes())]);
                sent.extend([frame(HEADERS, END_HEADERS, stream, &block), frame(DATA, 1, stream, &[1; 90])].concat());
            }
            let mut connection = Http2::detect(&sent).unwrap();
            let mut calls = Vec::new();
            for (number, part) in sent.chunks(size).enumerate() {
                let frames = read(&mut connection, CALLER, number * size, part).unwrap();
                prop_assert_eq!(read(&mut connection, CALLER, number * size, part), None, "a retransmission");
                calls.extend(frames.path.filter(|_| frames.has_data));
            }
            prop_assert_eq!(calls, ["/Raft/Vote", "/Raft/Append", "/Raft/Vote"]);
            let reply = read(&mut connection, 1 - CALLER, 0, &frame(DATA, 0, 3, b"ok")).unwrap();
            prop_assert_eq!(reply.path.as_deref(), Some("/Raft/Append"));
        }

        #[test]
        fn no_headers_panic(flags: u8, block in proptest::collection::vec(any::<u8>(), 0..60)) {
            let sent = [PREFACE, &frame(HEADERS, flags, 1, &block)].concat();
            read(&mut Http2::detect(&sent).unwrap(), CALLER, 0, &sent);
        }
    }
}
