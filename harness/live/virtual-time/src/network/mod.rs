//! The TCP of all machines of a [guest](rashomon_process::guest). The kernel's has timers in real time.
//!
//! A machine is a network namespace. Its packets for other machines leave through a device, from which the
//! guest's switch takes them as from a TUN device. So this module knows no fault.
//!
//! | file | what it has |
//! |---|---|
//! | this one | the way of packets and events |
//! | `socket`, `options` | what the calls of programs change |
//! | `connection`, `stack` | the data and the timers of a connection, and its protocol |
//! | `machine` | addresses and ports |

mod connection;
mod machine;
mod options;
mod socket;
mod stack;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rashomon_core::{DurationRange, Seed};
use rashomon_linux::tun::MTU;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::fs::fstat;
use rustix::io::{Errno, Result, retry_on_intr};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socketpair};

use connection::{Connection, Context, Outcome};
pub(crate) use machine::{IPV6_LOCALHOST, Machine};
use socket::{EVENTS, Role};
pub(crate) use socket::{Phase, Socket};
use stack::{Ends, Protocol, Stack};

/// For how many ended sockets a program can still ask. No event reports their close.
const MAX_ENDED: usize = 16_384;
/// How long Linux keeps the address of a closed connection.
const TIME_WAIT: Duration = Duration::from_mins(1);
/// The token of the first device in the poller. That of a socket is its id.
const DEVICES: u64 = 1 << 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MachineId(usize);

/// Sockets are numbered in the order of their creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(u64);

#[derive(Debug)]
pub(crate) struct Network {
    machines: Vec<Machine>,
    by_namespace: BTreeMap<u64, MachineId>,
    /// The inodes of the guest's ends of all devices.
    devices: BTreeSet<u64>,
    sockets: BTreeMap<SocketId, Socket>,
    by_inode: BTreeMap<u64, SocketId>,
    last_id: SocketId,
    ended: VecDeque<SocketId>,
    /// Has our end of each socket and device.
    poller: OwnedFd,
    deadlines: BTreeSet<(Duration, SocketId)>,
    stack: Stack,
    /// The packets that have arrived at a machine.
    arrived: VecDeque<(MachineId, Vec<u8>)>,
    /// The packets on their way from a machine to the switch, by the time of their arrival and their number.
    travelling: BTreeMap<(Duration, u64), (MachineId, Vec<u8>)>,
    /// The latest such time for each sender and receiver. No packet overtakes another.
    last_arrivals: BTreeMap<[Ipv4Addr; 2], Duration>,
    packets: u64,
    latency: DurationRange,
    seed: Seed,
}

impl Network {
    pub(crate) fn new(latency: DurationRange, seed: Seed) -> Result<Network> {
        Ok(Network {
            machines: Vec::new(),
            by_namespace: BTreeMap::new(),
            devices: BTreeSet::new(),
            sockets: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            last_id: SocketId(0),
            ended: VecDeque::new(),
            poller: epoll::create(CreateFlags::CLOEXEC)?,
            deadlines: BTreeSet::new(),
            stack: Stack::new(seed.split("sequence numbers").0),
            arrived: VecDeque::new(),
            travelling: BTreeMap::new(),
            last_arrivals: BTreeMap::new(),
            packets: 0,
            latency,
            seed,
        })
    }

    /// Gives a namespace a new machine with this address. Returns the guest's end of its device.
    pub(crate) fn add_machine(&mut self, namespace: u64, address: Ipv4Addr) -> Result<OwnedFd> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (end, other) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)?;
        let id = MachineId(self.machines.len());
        epoll::add(&self.poller, &end, EventData::new_u64(DEVICES + id.0 as u64), EVENTS)?;
        self.machines.push(Machine::new(Some((address, end))));
        self.by_namespace.insert(namespace, id);
        self.devices.insert(fstat(&other)?.st_ino);
        Ok(other)
    }

    pub(crate) fn machine_of(&mut self, namespace: u64) -> MachineId {
        *self.by_namespace.entry(namespace).or_insert_with(|| {
            self.machines.push(Machine::new(None));
            MachineId(self.machines.len() - 1)
        })
    }

    pub(crate) fn machine(&mut self, id: MachineId) -> &mut Machine {
        &mut self.machines[id.0]
    }

    pub(crate) fn is_device(&self, inode: u64) -> bool {
        self.devices.contains(&inode)
    }

    pub(crate) fn find_socket(&self, inode: u64) -> Option<SocketId> {
        self.by_inode.get(&inode).copied()
    }

    pub(crate) fn socket(&mut self, id: SocketId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("the socket exists")
    }

    pub(crate) fn has_error(&self, id: SocketId) -> bool {
        self.sockets.get(&id).is_some_and(|socket| socket.error.is_some())
    }

    /// The time at which [`Network::transfer`] has work, even if no program does anything.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        let packet = self.travelling.first_key_value().map(|((at, _), _)| *at);
        packet.into_iter().chain(self.deadlines.first().map(|(at, _)| *at)).min()
    }

    /// Takes what programs have written and closed, and moves all packets that are due. No thread may run.
    pub(crate) fn transfer(&mut self, now: Duration) -> Result<()> {
        for (token, events) in self.events()? {
            if let Some(machine) = token.checked_sub(DEVICES) {
                self.take_from_switch(MachineId(machine as usize));
                continue;
            }
            let (id, is_closed) = (SocketId(token), events.contains(EventFlags::HUP));
            match &mut self.socket(id).role {
                Role::Connection(connection) => {
                    connection.may_have_output = true;
                    connection.is_orphan |= is_closed;
                    self.advance(id, None, now)?;
                }
                Role::Unused(_) | Role::Listener(_) if is_closed => self.end(id, None),
                _ => {}
            }
        }
        self.catch_up(now)
    }

    /// Like [`Network::transfer`], if only time has passed since then.
    pub(crate) fn catch_up(&mut self, now: Duration) -> Result<()> {
        let due: Vec<SocketId> =
            self.deadlines.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect();
        due.into_iter().try_for_each(|id| self.advance(id, None, now))?;
        while let Some((machine, packet)) = self.arrived.pop_front() {
            self.receive(machine, &packet, now)?;
        }
        self.pass_to_switch(now)
    }

    /// What has happened at our ends. The kernel's order could differ between runs.
    fn events(&self) -> Result<BTreeMap<u64, EventFlags>> {
        let (mut all, mut room) = (BTreeMap::new(), [MaybeUninit::uninit(); 64]);
        loop {
            let mut is_full = false;
            retry_on_intr(|| {
                let (events, rest) = epoll::wait(&self.poller, &mut room, Some(&Timespec::default()))?;
                all.extend(events.iter().map(|event| (event.data.u64(), event.flags)));
                is_full = rest.is_empty();
                Ok(())
            })?;
            if !is_full {
                return Ok(all);
            }
        }
    }

    fn take_from_switch(&mut self, machine: MachineId) {
        let (_, device) = self.machines[machine.0].uplink.as_ref().expect("the event is that of a device");
        let mut room = [MaybeUninit::uninit(); MTU as usize];
        // This ends with an error when the device is empty, and with 0 when the switch is gone.
        while let Ok(((packet, _), 1..)) = recv(device, &mut room, RecvFlags::empty()) {
            self.arrived.push_back((machine, packet.to_vec()));
        }
    }

    fn receive(&mut self, machine: MachineId, packet: &[u8], now: Duration) -> Result<()> {
        let Some((ends, opens)) = Ends::of_packet(packet) else { return Ok(()) };
        if let Some(id) = self.machine(machine).connections.get(&ends).copied() {
            return self.advance(id, Some(packet), now);
        }
        let shown = self.machine(machine).shown(ends);
        let Some(listener) = opens.then(|| self.listener_for(machine, shown)).flatten() else {
            self.stack.receive(now, packet, None);
            self.send_packets(machine, now);
            return Ok(());
        };
        if matches!(&self.socket(listener).role, Role::Listener(own) if own.queue.len() > own.backlog) {
            return Ok(());
        }
        let (id, other) = self.open_like(listener)?;
        self.machine(machine).connections.insert(ends, id);
        let socket = self.socket(id);
        let Role::Unused(end) = std::mem::replace(&mut socket.role, Role::Ended) else {
            unreachable!("the socket is new")
        };
        (socket.local, socket.peer, socket.offer) =
            (shown.local, Some(shown.remote), Some((listener, other)));
        socket.role =
            Role::Connection(Box::new(Connection::new(ends, end, Protocol::listening(ends.local), now)));
        self.advance(id, Some(packet), now)
    }

    /// The listener that gets a connection. One with the very address comes first, and equal ones share the
    /// work.
    fn listener_for(&self, machine: MachineId, Ends { local, remote }: Ends) -> Option<SocketId> {
        let mut found = self.machines[machine.0].ports.get(&local.port())?.clone();
        found.retain(|id| {
            self.sockets[id].phase() == Phase::Listening && self.sockets[id].covers(*local.ip())
        });
        if found.iter().any(|id| self.sockets[id].local == local) {
            found.retain(|id| self.sockets[id].local == local);
        }
        Some(found[usize::from(remote.port()).checked_rem(found.len())?])
    }

    /// Lets the connection of a socket take a packet if there is one, and do what is due.
    pub(crate) fn advance(&mut self, id: SocketId, packet: Option<&[u8]>, now: Duration) -> Result<()> {
        let socket = self.sockets.get_mut(&id).expect("the socket exists");
        let Role::Connection(connection) = &mut socket.role else { return Ok(()) };
        let machine = socket.machine;
        let context =
            Context { now, options: &socket.options, retry_limit: self.machines[machine.0].retry_limit() };
        let outcome = connection.advance(&mut self.stack, packet, context)?;
        if connection.is_blocked() && !std::mem::replace(&mut socket.awaits_room, true) {
            epoll::modify(&self.poller, &connection.end, EventData::new_u64(id.0), EVENTS | EventFlags::OUT)?;
        }
        if connection.is_in_time_wait() {
            self.machines[machine.0].time_waits.insert(socket.local, now + TIME_WAIT);
        }
        let offer = socket.offer.take_if(|_| !connection.is_opening);
        match outcome {
            Outcome::Continues(deadline) => self.set_deadline(id, deadline),
            Outcome::Ended(error) => self.end(id, error),
        }
        self.send_packets(machine, now);
        // If the listener is gone, dropping the end closes the connection.
        if let Some((listener, other)) = offer
            && let Some(Role::Listener(listener)) =
                self.sockets.get_mut(&listener).map(|socket| &mut socket.role)
        {
            if listener.queue.is_empty() {
                // This fails if the program has just shut the listener down, which an event then says.
                let _ = send(&listener.end, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            }
            listener.queue.push_back((id, other));
        }
        Ok(())
    }

    fn set_deadline(&mut self, id: SocketId, deadline: Option<Duration>) {
        if let Some(old) = std::mem::replace(&mut self.socket(id).deadline, deadline) {
            self.deadlines.remove(&(old, id));
        }
        self.deadlines.extend(deadline.map(|deadline| (deadline, id)));
    }

    /// Frees the port of a socket, and closes our end.
    fn end(&mut self, id: SocketId, error: Option<Errno>) {
        self.set_deadline(id, None);
        let socket = self.sockets.get_mut(&id).expect("the socket exists");
        let machine = &mut self.machines[socket.machine.0];
        (socket.error, socket.offer) = (error, None);
        if let Role::Connection(connection) = std::mem::replace(&mut socket.role, Role::Ended) {
            machine.connections.remove(&connection.ends);
            socket.peer.take_if(|_| connection.is_opening);
        }
        if let Some(owners) = machine.ports.get_mut(&socket.local.port()) {
            owners.retain(|owner| *owner != id);
            if owners.is_empty() {
                machine.ports.remove(&socket.local.port());
            }
        }
        self.ended.push_back(id);
        if self.ended.len() > MAX_ENDED
            && let Some(oldest) = self.ended.pop_front().and_then(|oldest| self.sockets.remove(&oldest))
        {
            self.by_inode.remove(&oldest.inode);
        }
    }

    /// Puts the packets that a machine has just produced on their way.
    fn send_packets(&mut self, machine: MachineId, now: Duration) {
        for packet in self.stack.output.drain(..) {
            // The stack also answers a damaged packet of another protocol.
            let Some((Ends { local: to, remote: from }, _)) = Ends::of_packet(&packet) else { continue };
            if self.machines[machine.0].has(*to.ip()) {
                self.arrived.push_back((machine, packet));
                continue;
            }
            self.packets += 1;
            let last = self.last_arrivals.entry([*from.ip(), *to.ip()]).or_default();
            *last = (*last).max(now + self.latency.draw(self.seed.split_number(self.packets)));
            self.travelling.insert((*last, self.packets), (machine, packet));
        }
    }

    fn pass_to_switch(&mut self, now: Duration) -> Result<()> {
        while let Some(first) = self.travelling.first_entry().filter(|first| first.key().0 <= now) {
            let (machine, packet) = first.get();
            let device = self.machines[machine.0].uplink.as_ref().map(|(_, device)| device);
            match device.map(|device| send(device, packet, SendFlags::NOSIGNAL)) {
                Some(Err(Errno::AGAIN)) => break,
                // Without a switch, the packet is lost.
                None | Some(Ok(_) | Err(Errno::PIPE | Errno::CONNRESET)) => drop(first.remove()),
                Some(Err(other)) => return Err(other),
            }
        }
        Ok(())
    }

    /// The listeners and connections of a machine, in the format of `/proc/net/tcp`.
    pub(crate) fn table(&self, machine: MachineId) -> String {
        let shown = |address: SocketAddrV4| {
            format!("{:08X}:{:04X}", u32::from_ne_bytes(address.ip().octets()), address.port())
        };
        let mut text = "sl local remote state queues timer retransmits uid timeout inode\n".to_owned();
        for socket in self.sockets.values().filter(|socket| socket.machine == machine) {
            let state = match &socket.role {
                Role::Listener(_) => "0A",
                Role::Connection(connection) if !connection.is_orphan => "01",
                _ => continue,
            };
            let (local, inode) = (shown(socket.local), socket.inode);
            let remote = shown(socket.peer.unwrap_or(SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0)));
            writeln!(text, "0: {local} {remote} {state} 0:0 0:0 0 0 0 {inode}").expect("a string has room");
        }
        text
    }
}
