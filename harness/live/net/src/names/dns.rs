//! A DNS server for the names of a run. It knows no other names, and forwards nothing.

use std::io::{self, PipeWriter};
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::AsFd;
use std::thread::Builder;

use rashomon_process::logging::OrLog;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, sockopt};
use simple_dns::rdata::{A, PTR, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};

use super::Names;

/// How long a resolver may cache an answer, in seconds.
const TTL: u32 = 600;
/// Maximum size of a reply over UDP in bytes.
const MAX_REPLY: usize = 512;

/// Answers on the sockets of all machines until it is dropped.
#[derive(Debug)]
pub struct Server {
    _running: PipeWriter,
}

pub(super) fn bind(address: Ipv4Addr) -> io::Result<UdpSocket> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, flags, None)?;
    // Allow sharing the port, because the program under test may be a DNS server that listens on all
    // addresses.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &SocketAddrV4::new(address, 53))?;
    Ok(socket.into())
}

impl Server {
    /// Starts a thread that answers the queries on these sockets.
    pub fn start(names: Names, sockets: Vec<UdpSocket>) -> io::Result<Server> {
        let (ended, running) = io::pipe()?;
        let serve = move || {
            let mut buffer = [0; 4096];
            let mut queries = 0;
            loop {
                let all = sockets.iter().map(AsFd::as_fd).chain([ended.as_fd()]);
                let mut ready: Vec<PollFd<'_>> =
                    all.map(|socket| PollFd::from_borrowed_fd(socket, PollFlags::IN)).collect();
                if poll(&mut ready, None).is_ok() && !ready[sockets.len()].revents().is_empty() {
                    return;
                }
                for (socket, _) in sockets.iter().zip(ready).filter(|(_, ready)| !ready.revents().is_empty())
                {
                    if let Ok((length, client)) = socket.recv_from(&mut buffer)
                        && let Some(reply) = answer(&names, &buffer[..length], &mut queries)
                    {
                        socket.send_to(&reply, client).or_log("answering a DNS query");
                    }
                }
            }
        };
        Builder::new().name("dns".to_owned()).spawn(rashomon_process::logging::inherit(serve))?;
        Ok(Server { _running: running })
    }
}

/// The reply to a query; `None` if it is malformed. `rotation` changes the order of addresses each time.
fn answer(names: &Names, query: &[u8], rotation: &mut usize) -> Option<Vec<u8>> {
    let query = Packet::parse(query).ok().filter(|query| !query.has_flags(PacketFlag::RESPONSE))?;
    let question = query.questions.first()?;
    let name = question.qname.to_string().to_ascii_lowercase();
    let reversed = name.strip_suffix(".in-addr.arpa").and_then(|digits| digits.parse::<Ipv4Addr>().ok());
    let host = reversed.and_then(|address| names.0.get(&address.to_bits().swap_bytes().into())?.first());
    let mut addresses = names.addresses(&name);
    let mut reply = Packet::new_reply(query.id());
    reply.set_flags(
        PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_DESIRED | PacketFlag::RECURSION_AVAILABLE,
    );
    // A query for a known name succeeds even if there is no record of the requested type, such as AAAA. An
    // error would make the resolver ignore the name's IPv4 addresses too.
    if host.is_none() && addresses.is_empty() {
        *reply.rcode_mut() = RCODE::NameError;
    }
    let records = match question.qtype {
        QTYPE::TYPE(TYPE::A) | QTYPE::ANY => {
            let count = addresses.len();
            if count > 1 {
                *rotation += 1;
                addresses.rotate_left(*rotation % count);
            }
            addresses.into_iter().map(|address| RData::A(A { address: address.into() })).collect()
        }
        QTYPE::TYPE(TYPE::PTR) => Vec::from_iter(host.map(|host| RData::PTR(PTR(Name::new_unchecked(host))))),
        _ => Vec::new(),
    };
    reply.answers = records
        .into_iter()
        .map(|data| ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL, data))
        .collect();
    reply.questions.push(question.clone());
    loop {
        let bytes = reply.build_bytes_vec_compressed().ok()?;
        if bytes.len() <= MAX_REPLY || reply.answers.pop().is_none() {
            return Some(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use simple_dns::Question;

    use super::*;

    fn names() -> Names {
        let mut names = Names::default();
        for node in 1..=40 {
            let role = if node <= 2 { "App" } else { "many" };
            names.add(Ipv4Addr::new(10, 77, 0, node), [format!("n{node}"), role.to_owned()]);
        }
        names
    }

    fn query(name: &str, kind: TYPE) -> Vec<u8> {
        let mut query = Packet::new_query(7);
        query.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
        query.build_bytes_vec().unwrap()
    }

    #[test]
    fn nodes_and_roles_resolve_in_both_directions() {
        let mut rotation = 0;
        let mut ask = |name, kind| {
            let bytes = answer(&names(), &query(name, kind), &mut rotation).unwrap();
            let reply = Packet::parse(&bytes).unwrap();
            assert!(reply.id() == 7 && bytes.len() <= MAX_REPLY);
            let shown = |record: &ResourceRecord<'_>| match &record.rdata {
                RData::A(record) => Ipv4Addr::from(record.address).to_string(),
                RData::PTR(name) => name.0.to_string(),
                other => panic!("{other:?}"),
            };
            (reply.rcode(), reply.answers.iter().map(shown).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(ask("aPP", TYPE::A), (RCODE::NoError, "10.77.0.2 10.77.0.1".into()));
        assert_eq!(ask("app", TYPE::A), (RCODE::NoError, "10.77.0.1 10.77.0.2".into()));
        assert_eq!(ask("app", TYPE::AAAA), (RCODE::NoError, String::new()));
        assert_eq!(ask("2.0.77.10.in-addr.arpa", TYPE::PTR), (RCODE::NoError, "n2".into()));
        assert_eq!(ask("example.com", TYPE::A), (RCODE::NameError, String::new()));
        assert!(ask("many", TYPE::A).1.split(' ').count() > 25);
    }

    proptest! {
        #[test]
        fn a_damaged_query_causes_no_panic(changes in prop::collection::vec((0..21_usize, any::<u8>()), 1..4)) {
            let mut bytes = query("app", TYPE::A);
            for (position, byte) in changes {
                bytes[position] = byte;
            }
            answer(&names(), &bytes, &mut 0);
        }
    }
}
