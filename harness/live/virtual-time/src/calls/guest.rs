//! Answers the [requests](Request) of a guest.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::fd::{AsFd, OwnedFd};

use rashomon_process::guest::{Request, network_namespace};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;

use super::{Begun, Call, returns};
use crate::clock::Skew;
use crate::{Obstacle, Scheduler};

const MAX_REQUEST: usize = 1 << 20;

pub(super) fn request(scheduler: &mut Scheduler, call: Call) -> Begun {
    let length = call.argument(2) as usize;
    if !scheduler.is_harness(call.process) || length > MAX_REQUEST {
        return Err(Errno::INVAL.into());
    }
    // An empty request only asks whether this is a guest.
    if length == 0 {
        return returns(0);
    }
    let request = serde_json::from_slice(&call.read(call.argument(1), length)?).map_err(|_| Errno::INVAL)?;
    returns(answer(scheduler, call, request)?)
}

fn answer(scheduler: &mut Scheduler, call: Call, request: Request) -> Result<i64, Obstacle> {
    let file = match request {
        Request::Connect(address) => {
            let namespace = network_namespace(&format!("/proc/{}", call.thread))?;
            scheduler.network().add_machine(namespace, address)?
        }
        Request::TcpTable(namespace) => {
            scheduler.update_network()?;
            let machine = scheduler.network().machine_of(namespace);
            file_with(&scheduler.network().table(machine))?
        }
        Request::SharePorts { own, remote } => {
            let machine = scheduler.machine_of(call)?;
            let machine = scheduler.network().machine(machine);
            (machine.own_ports, machine.remote_ports) = (own, remote);
            return Ok(0);
        }
        Request::SetRetries(retries) => {
            let machine = scheduler.machine_of(call)?;
            scheduler.network().machine(machine).retries = retries;
            return Ok(0);
        }
        Request::SetClock { wall, run } => {
            scheduler.clock.set_skew(call.process, Skew { wall, run });
            return Ok(0);
        }
        Request::WrongReadings => return Ok(scheduler.clock.wrong_readings(call.process).cast_signed()),
    };
    Ok(scheduler.observer.add_descriptor(call.pending, file.as_fd(), true)?.into())
}

fn file_with(text: &str) -> io::Result<OwnedFd> {
    let mut file = File::from(memfd_create("answer", MemfdFlags::CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    file.rewind().map(|()| file.into())
}
