//! Converts the state into a list of small items, and back.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::machine::{Answer, Machine};
use super::{LONGEST_KEY, LastRequest, Page, Register, escaped_length, key_bytes};

/// A part of the state that can be restored on its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Item {
    /// A register.
    Register {
        /// Its key.
        key: String,
        /// Its value.
        value: i64,
    },
    /// Some elements of a set.
    Elements {
        /// The key of the set.
        key: String,
        /// The elements, in ascending order.
        elements: Vec<i64>,
    },
    /// An entry of the session table.
    Session {
        /// The session.
        session: u64,
        /// Its last request.
        sequence: u64,
        /// The answer to that request.
        answer: Answer,
    },
    /// A page of registers, if there are many.
    Registers(Page<Register>),
    /// A page of the session table, if that is large.
    Sessions(Page<LastRequest>),
}

/// Items that fit into one message.
pub type Chunk = Vec<Item>;

/// Maximum number of bytes of JSON that a chunk has.
const CHUNK_BYTES: usize = 5 << 10;

/// Maximum number of elements of one item. With the longest numbers and the longest key, it still fits into a
/// chunk.
const ELEMENTS: usize = 128;

/// Why a state cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// A key is longer than requests allow.
    #[error("a key of {0} bytes in a snapshot")]
    LongKey(usize),
}

impl Item {
    /// An upper bound of the length of its JSON. A byte of a key takes at most six, a number at most twenty.
    fn bytes(&self) -> usize {
        match self {
            Item::Register { key, .. } => 64 + key_bytes(key),
            Item::Elements { key, elements } => 64 + key_bytes(key) + 21 * elements.len(),
            Item::Session { .. } => 160,
            Item::Registers(page) => 64 + page.bytes(),
            Item::Sessions(page) => 64 + page.bytes(),
        }
    }
}

impl Machine {
    /// The whole state, in chunks that each fit into one message. Machines that have run the same
    /// commands have equal chunks.
    pub fn chunks(&self) -> Vec<Chunk> {
        let registers =
            self.registers.parts(|Register(key, value)| Item::Register { key, value }, Item::Registers);
        let sets = self.sets.iter().flat_map(|(key, set)| {
            let elements: Vec<i64> = set.iter().copied().collect();
            elements
                .chunks(ELEMENTS)
                .map(|part| Item::Elements { key: key.clone(), elements: part.to_vec() })
                .collect::<Vec<_>>()
        });
        let session = |LastRequest(session, sequence, answer)| Item::Session { session, sequence, answer };
        let sessions = self.sessions.parts(session, Item::Sessions);
        let mut chunks = vec![Chunk::new()];
        let mut filled = 0;
        for item in registers.into_iter().chain(sets).chain(sessions) {
            let bytes = item.bytes();
            if filled + bytes > CHUNK_BYTES && filled > 0 {
                chunks.push(Chunk::new());
                filled = 0;
            }
            filled += bytes;
            chunks.last_mut().expect("there is always a chunk to fill").push(item);
        }
        chunks
    }

    /// The state that [`Machine::chunks`] returned.
    pub fn restore<'a>(items: impl IntoIterator<Item = &'a Item>) -> Result<Machine, RestoreError> {
        let mut machine = Machine::new();
        machine.extend(items)?;
        Ok(machine)
    }

    /// Adds items of another state.
    pub fn extend<'a>(&mut self, items: impl IntoIterator<Item = &'a Item>) -> Result<(), RestoreError> {
        for item in items {
            match item {
                Item::Register { key, .. } | Item::Elements { key, .. }
                    if escaped_length(key) > LONGEST_KEY =>
                {
                    return Err(RestoreError::LongKey(escaped_length(key)));
                }
                Item::Register { key, value } => self.set_register(key, *value),
                Item::Elements { key, elements } => {
                    for element in elements {
                        self.add_element(key, *element);
                    }
                }
                Item::Session { session, sequence, answer } => {
                    self.sessions.insert(LastRequest(*session, *sequence, *answer));
                }
                Item::Registers(page) => self.registers.insert_page(page),
                Item::Sessions(page) => self.sessions.insert_page(page),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::rpc::RequestId;

    use super::super::{Command, Proposal, Snapshot};
    use super::*;

    fn machine(commands: Vec<(u64, Command)>) -> Machine {
        let mut machine = Machine::new();
        for (sequence, (session, command)) in (1..).zip(commands) {
            machine.apply(&Proposal { id: Some(RequestId { session, sequence }), command });
        }
        machine
    }

    fn command() -> impl Strategy<Value = Command> {
        let key = "[a-c\u{0}\"é]{0,3}";
        prop_oneof![
            (key, any::<i64>()).prop_map(|(key, value)| Command::Write { key, value }),
            (key, any::<Option<i64>>(), any::<i64>()).prop_map(|(key, from, to)| Command::Cas {
                key,
                from,
                to
            }),
            (key, any::<i64>()).prop_map(|(key, element)| Command::Add { key, element }),
            (key, any::<i64>()).prop_map(|(key, delta)| Command::Increment { key, delta }),
        ]
    }

    proptest! {
        #[test]
        fn a_snapshot_restores_everything(
            commands in proptest::collection::vec((0..4_u64, command()), 0..300),
        ) {
            let machine = machine(commands);
            let chunks = machine.chunks();
            let restored = Machine::restore(chunks.iter().flatten()).unwrap();
            prop_assert_eq!(restored.digest(), machine.digest());
            prop_assert_eq!(&restored, &machine);
            prop_assert_eq!(restored.chunks(), chunks);
        }
    }

    #[test]
    fn the_fullest_chunk_fits_into_a_message() {
        let key = "\u{1}".repeat(LONGEST_KEY / 6);
        let mut commands: Vec<(u64, Command)> = (0..1000)
            .map(|element| (element as u64, Command::Add { key: key.clone(), element: i64::MIN + element }))
            .collect();
        commands.push((u64::MAX, Command::Cas { key: key.clone(), from: Some(1), to: 3 }));
        commands.push((u64::MAX - 1, Command::Write { key, value: i64::MIN }));
        let chunks = machine(commands).chunks();
        assert!(chunks.len() > 2);
        for chunk in chunks {
            let bytes = serde_json::to_string(&chunk).unwrap().len();
            assert!(bytes <= CHUNK_BYTES, "{bytes}");
        }
    }

    #[test]
    fn a_large_state_is_in_pages_and_a_restored_one_continues_with_the_same_chunks() {
        let write = |number: u64| (number, Command::Write { key: number.to_string(), value: 1 });
        let chunks = machine((0..3000).map(write).collect()).chunks();
        assert!(chunks.iter().flatten().count() < 200);
        let json = serde_json::to_string(&chunks).unwrap();
        let read: Vec<Chunk> = serde_json::from_str(&json).unwrap();
        let mut restored = Machine::restore(read.iter().flatten()).unwrap();
        for (session, command) in (3000..4000).map(write) {
            restored.apply(&Proposal { id: Some(RequestId { session, sequence: session + 1 }), command });
        }
        assert_eq!(restored, machine((0..4000).map(write).collect()));
        let without_sessions = Snapshot::new((), &restored).without_sessions();
        assert_eq!(without_sessions.restore().unwrap().sessions(), 0);
    }

    #[test]
    fn an_overlong_key_is_refused() {
        let item = Item::Register { key: "k".repeat(LONGEST_KEY + 1), value: 1 };
        assert_eq!(Machine::restore([&item]), Err(RestoreError::LongKey(LONGEST_KEY + 1)));
    }
}
