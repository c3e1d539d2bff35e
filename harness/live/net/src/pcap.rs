//! Writes the packets that pass the harness to a file that Wireshark reads.
//!
//! The format is pcapng (draft-ietf-opsawg-pcapng): one interface for the clients and one for each node, and
//! a block for each packet with its fate as a comment. Packets begin with their IP header. Times are those of
//! the run's history: 1.5 seconds after the start of the run is 1.5 seconds after 1970 began, so
//! `frame.time_epoch == 1.5` finds the packet.
//!
//! ```text
//! tshark -r packets.pcapng -T fields -e frame.time_epoch -e ip.src -e ip.dst -e frame.comment
//! tshark -r packets.pcapng -Y 'frame.comment contains "cut"'
//! ```
//!
//! A thread writes the file. The switch only copies a packet into a buffer, and never waits for the disk.
//! Packets that do not fit into the buffer or the file are left out, and the file records their number.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::interface_statistics::{InterfaceStatisticsBlock, InterfaceStatisticsOption};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use pcap_file::{DataLink, Endianness};
use rashomon_core::switch::Fate;
use rashomon_core::{NodeId, Time};
use rashomon_process::logging::OrLog;

/// Size of the write buffer in bytes.
const BUFFER: usize = 8 << 20;
/// How long a packet stays in memory at most. A harness that is killed loses these packets, and no others.
const FLUSH_AFTER: Duration = Duration::from_millis(200);
/// The longest comment, in bytes.
const MAX_COMMENT: usize = 1000;

/// A file of packets that is being written.
#[derive(Debug)]
pub(crate) struct PacketLog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

/// What a packet log contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketSummary {
    /// Packets in the file.
    pub(crate) packets: u64,
    /// Packets left out because the file was full or the disk was too slow.
    pub(crate) left_out: u64,
    /// Why the file is incomplete, if writing failed. A full disk stops the log and not the run.
    pub(crate) error: Option<String>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// Wakes the thread early: the buffer is half full, or the log ends.
    hurry: Condvar,
}

struct State {
    /// Encodes blocks into a buffer, which the writer thread empties.
    encoder: PcapNgWriter<Vec<u8>>,
    /// Maximum file size in bytes.
    limit: u64,
    /// The current file size in bytes, including the buffer.
    length: u64,
    packets: u64,
    /// How many packets of each interface were left out.
    left_out: Vec<u64>,
    /// No further packets are taken: the log has ended, its file is full, or writing failed.
    is_full: bool,
    has_ended: bool,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State").field("packets", &self.packets).finish_non_exhaustive()
    }
}

impl State {
    /// The number of bytes that are not written yet.
    fn buffered(&self) -> usize {
        self.encoder.get_ref().len()
    }

    /// Appends a block for each interface that says how many of its packets were left out.
    fn add_statistics(&mut self) -> Result<(), PcapNgWriteError> {
        for (interface_id, count) in (0..).zip(&self.left_out) {
            self.encoder.write_pcapng_block(InterfaceStatisticsBlock {
                interface_id,
                timestamp: Duration::ZERO,
                options: vec![InterfaceStatisticsOption::IsbIfDrop(*count)],
            })?;
        }
        Ok(())
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        // Whole blocks are added under the lock, so a panic elsewhere leaves the buffer valid.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PacketLog {
    /// Creates the file, with at most `limit` bytes, for the clients and this many nodes.
    pub(crate) fn create(path: &Path, nodes: u16, limit: u64) -> io::Result<PacketLog> {
        let mut file = File::create(path)?;
        let mut encoder = encode_header(nodes).map_err(io::Error::other)?;
        let header = std::mem::take(encoder.get_mut());
        file.write_all(&header)?;
        let left_out = vec![0; usize::from(nodes) + 1];
        let state = State {
            encoder,
            limit,
            length: header.len() as u64,
            left_out,
            packets: 0,
            is_full: false,
            has_ended: false,
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), hurry: Condvar::new() });
        let for_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("packets".to_owned()).spawn(move || {
            let written = write(file, &for_thread);
            for_thread.state().is_full = true;
            written
        })?;
        Ok(PacketLog { shared, thread: Some(thread) })
    }

    /// Adds a packet that `from` sent, a node or [`NodeId::CLIENTS`], with a comment. Never waits for the
    /// disk.
    pub(crate) fn packet(&self, time: Time, from: NodeId, packet: &[u8], comment: &str) {
        let interface = if from == NodeId::CLIENTS { 0 } else { from.0 };
        let mut state = self.shared.state();
        let state = &mut *state;
        let before = state.buffered();
        // An upper bound on the size of the block, including its header, comment and padding.
        let most = packet.len() + MAX_COMMENT + 64;
        state.is_full |= state.length + most as u64 > state.limit;
        if state.is_full || before + most > BUFFER {
            if let Some(left_out) = state.left_out.get_mut(usize::from(interface)) {
                *left_out += 1;
            }
            return;
        }
        let comment = &comment[..comment.floor_char_boundary(MAX_COMMENT)];
        let block = EnhancedPacketBlock {
            interface_id: interface.into(),
            timestamp: time.since(Time::ZERO),
            original_len: packet.len() as u32,
            data: packet.into(),
            options: vec![EnhancedPacketOption::Common(CommonOption::Comment(comment.into()))],
        };
        if let Err(error) = state.encoder.write_pcapng_block(block) {
            tracing::warn!("encoding a packet of {from}: {error}");
            state.encoder.get_mut().truncate(before);
            return;
        }
        state.packets += 1;
        state.length += (state.buffered() - before) as u64;
        if before < BUFFER / 2 && state.buffered() >= BUFFER / 2 {
            self.shared.hurry.notify_one();
        }
    }

    /// Writes the buffered packets and the number of packets left out.
    pub(crate) fn close(mut self) -> PacketSummary {
        let error = self.end().err().map(|error| format!("the packet log was cut short: {error}"));
        let state = self.shared.state();
        PacketSummary { packets: state.packets, left_out: state.left_out.iter().sum(), error }
    }

    fn end(&mut self) -> io::Result<()> {
        let Some(thread) = self.thread.take() else { return Ok(()) };
        self.shared.state().has_ended = true;
        self.shared.hurry.notify_one();
        thread.join().map_err(|_| io::Error::other("its thread panicked"))?
    }
}

impl Drop for PacketLog {
    fn drop(&mut self) {
        // `close` reports errors.
        self.end().or_log("closing the packet capture");
    }
}

/// The writer thread: flushes the buffer periodically and writes the statistics at the end.
fn write(mut file: File, shared: &Shared) -> io::Result<()> {
    let mut blocks = Vec::new();
    loop {
        let state = shared.state();
        let can_wait = |state: &mut State| state.buffered() < BUFFER / 2 && !state.has_ended;
        let (mut state, _) = shared
            .hurry
            .wait_timeout_while(state, FLUSH_AFTER, can_wait)
            .unwrap_or_else(PoisonError::into_inner);
        let has_ended = state.has_ended;
        if has_ended {
            state.is_full = true;
            state.add_statistics().map_err(io::Error::other)?;
        }
        std::mem::swap(state.encoder.get_mut(), &mut blocks);
        drop(state);
        file.write_all(&blocks)?;
        blocks.clear();
        if has_ended {
            return Ok(());
        }
    }
}

/// An encoder whose buffer has the start of the file, with an interface for the clients and for each node.
fn encode_header(nodes: u16) -> Result<PcapNgWriter<Vec<u8>>, PcapNgWriteError> {
    let mut encoder = PcapNgWriter::with_endianness(Vec::new(), Endianness::Little)?;
    for endpoint in std::iter::once(NodeId::CLIENTS).chain(NodeId::first(nodes)) {
        encoder.write_pcapng_block(InterfaceDescriptionBlock {
            linktype: DataLink::RAW,
            // Zero means that packets are never truncated.
            snaplen: 0,
            options: vec![
                InterfaceDescriptionOption::IfName(endpoint.to_string().into()),
                InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
            ],
        })?;
    }
    Ok(encoder)
}

/// Describes what the switch did to a packet that it received at `now`, for example `delivered`, `cut`, or
/// `duplicated, delayed 50ms`.
pub(crate) fn comment(now: Time, fate: &Fate) -> String {
    let mut words: Vec<String> = fate.applied.names().into_iter().filter(|name| name != "delayed").collect();
    match fate.deliveries.first().map(|delivery| delivery.at.since(now)) {
        Some(late) if !late.is_zero() => words.push(format!("delayed {late:?}")),
        Some(_) if words.is_empty() => words.push("delivered".to_owned()),
        Some(_) | None => {}
    }
    words.join(", ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::switch::{LinkRule, Switch};
    use rashomon_core::{FaultId, Link, Seed};

    use super::*;

    // The tests parse the file by hand, so that they check the format independently of the encoder.
    const SECTION_HEADER: u32 = 0x0A0D_0D0A;
    const INTERFACE_DESCRIPTION: u32 = 1;
    const INTERFACE_STATISTICS: u32 = 5;
    const ENHANCED_PACKET: u32 = 6;

    /// A block: its type and its body.
    type Block = (u32, Vec<u8>);

    fn number(bytes: &[u8], at: usize) -> u32 {
        u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap())
    }

    /// Splits a file into blocks, as the format says.
    fn blocks(mut file: &[u8]) -> Vec<Block> {
        let mut blocks = Vec::new();
        while !file.is_empty() {
            let length = number(file, 4) as usize;
            assert!(length.is_multiple_of(4) && number(file, length - 4) as usize == length);
            blocks.push((number(file, 0), file[8..length - 4].to_vec()));
            file = &file[length..];
        }
        blocks
    }

    fn options(mut bytes: &[u8]) -> Vec<(u16, Vec<u8>)> {
        let mut options = Vec::new();
        loop {
            let header = number(bytes, 0);
            let code = header as u16;
            let length = (header >> 16) as usize;
            if code == 0 {
                assert_eq!(bytes.len(), 4, "the end of options is the end of the block");
                return options;
            }
            options.push((code, bytes[4..4 + length].to_vec()));
            bytes = &bytes[4 + length.next_multiple_of(4)..];
        }
    }

    /// The interface, time, content and comment of a packet.
    fn packet((kind, body): &Block) -> Option<(u32, u64, Vec<u8>, String)> {
        (*kind == ENHANCED_PACKET).then(|| {
            let length = number(body, 12) as usize;
            assert_eq!(number(body, 16) as usize, length);
            let options = options(&body[20 + length.next_multiple_of(4)..]);
            let comment = String::from_utf8(options[0].1.clone()).unwrap();
            assert_eq!((options.len(), options[0].0), (1, 1));
            let time = u64::from(number(body, 4)) << 32 | u64::from(number(body, 8));
            (number(body, 0), time, body[20..20 + length].to_vec(), comment)
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(30))]
        #[test]
        fn every_packet_can_be_read_back(
            packets in prop::collection::vec((0..4_u16, any::<u64>(), prop::collection::vec(any::<u8>(), 0..200), ".{0,40}"), 0..20)
        ) {
            let file = tempfile::NamedTempFile::new().unwrap();
            let log = PacketLog::create(file.path(), 3, 1 << 20).unwrap();
            for (from, time, bytes, comment) in &packets {
                log.packet(Time(*time), NodeId(*from), bytes, comment);
            }
            let summary = PacketSummary { packets: packets.len() as u64, left_out: 0, error: None };
            prop_assert_eq!(log.close(), summary);
            let blocks = blocks(&std::fs::read(file.path()).unwrap());
            let read: Vec<_> = blocks.iter().filter_map(packet).collect();
            let written: Vec<_> =
                packets.into_iter().map(|(from, time, bytes, comment)| (from.into(), time, bytes, comment)).collect();
            prop_assert_eq!(read, written);
        }
    }

    #[test]
    fn interfaces_are_the_clients_and_the_nodes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        PacketLog::create(file.path(), 2, 1 << 20).unwrap().close();
        let blocks = blocks(&std::fs::read(file.path()).unwrap());
        assert_eq!(blocks[0].0, SECTION_HEADER);
        assert_eq!(number(&blocks[0].1, 0), 0x1A2B_3C4D);
        let names: Vec<String> = blocks
            .iter()
            .filter(|(kind, _)| *kind == INTERFACE_DESCRIPTION)
            .map(|(_, body)| {
                let options = options(&body[8..]);
                assert_eq!((number(body, 0), &options[1]), (101, &(9, vec![9])));
                String::from_utf8(options[0].1.clone()).unwrap()
            })
            .collect();
        assert_eq!(names, ["clients", "n1", "n2"]);
    }

    #[test]
    fn a_full_log_takes_no_more_and_says_how_many_packets_it_lacks() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = PacketLog::create(file.path(), 1, 10_000).unwrap();
        for _ in 0..100 {
            log.packet(Time::ZERO, NodeId(1), &[0; 500], "delivered");
        }
        let summary = log.close();
        assert!(summary.packets > 10 && summary.packets + summary.left_out == 100, "{summary:?}");
        let bytes = std::fs::read(file.path()).unwrap();
        assert!(bytes.len() < 10_100, "{}", bytes.len());
        let blocks = blocks(&bytes);
        assert_eq!(blocks.iter().filter_map(packet).count() as u64, summary.packets);
        let (kind, body) = blocks.last().unwrap();
        assert_eq!((*kind, number(body, 0)), (INTERFACE_STATISTICS, 1));
        assert_eq!(options(&body[12..]), [(5, summary.left_out.to_le_bytes().to_vec())]);
    }

    #[test]
    fn packets_are_in_the_file_before_the_log_ends() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = PacketLog::create(file.path(), 1, 1 << 20).unwrap();
        log.packet(Time(5), NodeId::CLIENTS, b"request", "delivered");
        // A harness that is killed now leaves whole blocks.
        while blocks(&std::fs::read(file.path()).unwrap()).iter().filter_map(packet).count() == 0 {
            std::thread::yield_now();
        }
        log.close();
    }

    #[test]
    fn a_comment_says_what_became_of_a_packet() {
        let link = Link { from: NodeId(1), to: NodeId(2) };
        let fate = |rule| {
            let mut switch = Switch::new(Seed(1));
            switch.install(FaultId(0), &[link], rule);
            comment(Time(7), &switch.route(Time(7), link, 100))
        };
        let rule = LinkRule::default();
        assert_eq!(fate(rule), "delivered");
        assert_eq!(fate(LinkRule { cut: true, ..rule }), "cut");
        assert_eq!(fate(LinkRule { loss: 100, ..rule }), "lost");
        assert_eq!(fate(LinkRule { delay: Duration::from_millis(50), ..rule }), "delayed 50ms");
        assert_eq!(fate(LinkRule { duplicate: 100, ..rule }), "duplicated");
    }
}
