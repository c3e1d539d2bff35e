//! A lock service: leases free the locks of dead holders, and fencing tokens stop holders that came back too
//! late.
//!
//! # The problem
//!
//! Several processes change something that only one may change at a time. A lock server decides which one. A
//! holder can die, so the server grants a lock for a limited time, the *lease*, and the holder must renew it.
//!
//! But then no holder can be sure that it still has its lock. After it checks its lease and before its write
//! arrives, the scheduler, the garbage collector or the network can delay it for any length of time. No
//! timeout can prevent that. The protected resource itself must refuse the late write.
//!
//! Leases are by Cary Gray and David Cheriton, *Leases: An Efficient Fault-Tolerant Mechanism for Distributed
//! File Cache Consistency* (1989). A resource can recognise a late write if each grant of the lock has a
//! higher number. This idea is in Mike Burrows, *The Chubby Lock Service for Loosely-Coupled Distributed
//! Systems* (2006), section 2.4: a *sequencer* contains the lock generation number. Martin Kleppmann, *How to
//! Do Distributed Locking* (2016), calls it a *fencing token* and shows what the Redlock algorithm lacks
//! without it.
//!
//! # The protocol
//!
//! A holder starts a *critical section* for each piece of work. The section has a unique name, its *owner*.
//! Each grant of a lock has a higher *token*. Only the owner can renew the lease or release the lock.
//! `server.rs`
//!
//! The section reads the value at the resource, and increments it twice, so that a fault can interrupt it
//! half-way. Meanwhile it renews its lease. `holder.rs`, `section.rs`
//!
//! The resource refuses any token below the greatest one so far, the *fence*. It keeps a journal of all
//! accepted reads and writes, which clients can check. `resource.rs`
//!
//! # What must hold
//!
//! | invariant             | says                                                                                     |
//! |-----------------------|------------------------------------------------------------------------------------------|
//! | `tokens-rise`         | each grant of a lock has a greater token than all earlier ones, also after restarts      |
//! | `one-lease`           | a lock is granted again only after the previous lease has expired or its owner is done   |
//! | `leases-end`          | an expired lease is neither renewed nor blocks others                                    |
//! | `released-by-owner`   | only its owner releases a lock before the lease expires                                  |
//! | `one-owner-per-token` | no two critical sections have the same token of a lock                                   |
//! | `fence-holds`         | the resource accepts no smaller token than before, also after restarts                   |
//! | `durable-before-use`  | a holder relies on a grant, a read or a write only when it is on disk                    |
//! | `no-work-past-lease`  | a holder does not use a lease that has expired, while clocks are right and no process pauses |
//! | `leases-renewed`      | a holder lets a lease run out only while it tries to renew it, under the same conditions |
//! | `owner-not-denied`    | the owner of an active lease may renew it                                               |
//! | `majority-granted`    | a holder works only under a lease that a majority granted, and that it has not released  |
//! | `one-token`           | a section stops when it is granted another token than its own                            |
//! | `sections-apart`      | the reads and writes of two critical sections do not interleave at the resource          |
//! | `locks-free`          | once no client works any more, every section ends and every lock is free                |
//! | `grants-stay`         | in Redlock, neither another section nor a late release ends a lease                      |
//!
//! `fence-holds` and `sections-apart` are the purpose of the system. Clients can see violations of them in
//! the resource's journal, which the checker `lock` verifies. The first four invariants are the guarantees of
//! the lock server. Clients rarely see their violations, since the fence usually still protects the resource.
//!
//! # Clocks
//!
//! The server and the holder each measure a lease with their own timer. Neither reads the wall clock, which
//! can jump. The holder is deliberately cautious: it starts its timer when it sends the request, and relies
//! on only nine tenths of the lease. So it stops before the server grants the lock again, provided that clock
//! *rates* differ by less than a tenth and no process pauses. If either condition fails, two holders can
//! believe that they have the lock at the same time.
//!
//! Safety rests on the tokens alone: with them the resource sees no overlap, whatever the clocks do. So tests
//! of this system may inject any clock fault.
//!
//! # Disk
//!
//! The server persists a grant and its token before it informs the owner, and it persists releases. It does
//! not persist renewals and expirations: after a restart it cannot know how much time has passed, so every
//! remembered lease starts anew. Other holders may have to wait longer, but no lease ends early. The resource
//! persists every accepted read and write with its token, so it can rebuild the fence after a restart.
//! Holders persist nothing; their sections die with them.
//!
//! # Redlock
//!
//! Salvatore Sanfilippo's *Distributed Locks with Redis* (2014) works without help from the resource. Five
//! independent servers each set a key with a time to live, and a holder needs a majority. There is no token,
//! since the servers share no counter.
//!
//! The system `redlock` (`redlock.rs`) has the same holders and resource as `lock`. It has a *known flaw*, so
//! tests find violations without any seeded bug. Three things cause them: a holder that pauses, clocks that
//! run at different rates, and servers that forget their locks in a crash. The servers here persist nothing,
//! since Redis does not sync by default. Redlock's rule that a crashed server must stay down for one lease is
//! left out, as most libraries left it out.
//!
//! # What is left out
//!
//! - The lock server is one node and not replicated; Chubby's is a Paxos group. While it is down, no lock is
//!   granted.
//! - There is no queue of waiting holders. A holder that is denied asks again, so grants do not follow the
//!   order of requests.
//! - Requests are not deduplicated: a client without an answer does not know the outcome, and does not ask
//!   again.
//! - The journal of the resource is never shortened. It stays small enough in a test run.
//!
//! # Departures
//!
//! - Chubby's server invalidates a sequencer when the lock is lost, and a resource may ask the server. Here,
//!   as in Kleppmann's article, the resource asks no one.
//! - Kleppmann's storage checks writes. Here reads raise the fence as well, so that an old section cannot
//!   change a value that a newer section has read. The seeded bug `fence-on-writes-only` shows what happens
//!   otherwise.
//!
//! # Try it
//!
//! A holder pauses, as in the second picture. The last read returns the journal, with entries of the form
//! `[work, token, access, value]`. The two sections do not overlap in it.
//!
//! ```sh
//! rashomon shell lock --set work=200 --set lease=1000 <<'END'
//! work x @n3 &
//! read x until read
//! pause n3
//! work x @n4 until ok
//! heal
//! wait
//! sleep 500ms
//! read x until ok
//! END
//! ```
//!
//! # Try it with `redlock`
//!
//! A holder pauses, as in the second picture. The journal shows the overlap, and the verdict is INVALID.
//!
//! ```sh
//! rashomon shell redlock --set work=200 --set lease=1000 <<'END'   # exit code 1
//! work x @n7 &
//! read x until read
//! pause n7
//! work x @n8 until ok
//! heal
//! wait
//! sleep 500ms
//! read x until ok
//! END
//! ```

mod config;
mod protocol;

mod server;

mod holder;
mod section;

mod resource;

mod redlock;

mod bugs;
mod invariants;
mod views;
mod figures;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Access, Action, Answer, Entry, Lease, LockProtocol, Message, Owner, Probe, Record, Reply, Request, Round,
    SectionId, SectionTimer, Timer, Token,
};
pub use resource::Cell;
pub use system::{Lock, Redlock};
