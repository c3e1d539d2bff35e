#!/usr/bin/env python3
"""Workload lin-kv: a key-value store that is replicated with Raft.

The names and rules are those of Figure 2 in "In Search of an Understandable Consensus Algorithm" by Ongaro and Ousterhout.
Comments cite the sections of that paper.

A leader appends every request to its log, reads too, and answers when a majority has stored the entry. Followers forward requests
to the leader. The handlers of Raft's messages only change memory. After each batch of messages, `Raft.flush` syncs the journal
once, and then sends the replies.

There are no snapshots, so the log grows forever. There is no PreVote or CheckQuorum, so a partition that blocks only some links
can stop progress until it heals.

An argument switches on a mistake:

- `local-read`: the leader answers a read from its own state, without the log (§8).
- `no-log-check`: a node votes for a candidate whose log is behind its own (§5.4.1).
- `longest-log-wins`: a voter compares the lengths of the logs, but not their last terms (§5.4.1).
- `vote-twice`: a node votes for several candidates in one term (§5.2).
- `keep-vote`: a node does not clear its vote when it learns of a new term (§5.2).
- `stay-leader`: a leader does not step down when it sees a higher term (§5.1).
- `accept-old-leader`: a node accepts entries from the leader of an earlier term (§5.1).
- `no-previous-term`: a follower checks that it has the previous entry, but not the term of that entry (§5.3).
- `keep-conflicts`: a follower keeps its own entries where they conflict with those of the leader (§5.3).
- `minority-commit`: the leader commits an entry with one copy less than a majority (§5.3).
- `commit-old-terms`: the leader commits entries of earlier terms by counting their copies (§5.4.2, Figure 8).
- `unsaved-log`: a node saves its term and its vote, but not its log (Figure 2). This one needs a crash.
"""

import json
import os
import random
import re
import sys
import time
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import node
from node import Body, Message, has_bug

ELECTION_TIMEOUT = (0.3, 0.6)  # All times are in seconds.
HEARTBEAT_INTERVAL = 0.05
TICK_INTERVAL = 0.01
MAX_ENTRIES = 100  # In one message.


class Entry(NamedTuple):
    term: int
    request_id: str
    command: Body


class Store:
    """The state machine."""

    def __init__(self) -> None:
        self.values: dict[Any, Any] = {}
        self.results: dict[str, Body] = {}

    def apply(self, entry: Entry) -> Body:
        # A request that is in the log twice takes effect only once (§8).
        if entry.request_id not in self.results:
            self.results[entry.request_id] = self.execute(entry.command)
        return self.results[entry.request_id]

    def execute(self, command: Body) -> Body:
        key = command["key"]
        if command["type"] == "write":
            self.values[key] = command["value"]
            return {"type": "write_ok"}
        if key not in self.values:
            return {"type": "error", "code": 20, "text": "key does not exist"}
        if command["type"] == "read":
            return {"type": "read_ok", "value": self.values[key]}
        if self.values[key] != command["from"]:
            return {"type": "error", "code": 22, "text": f"the value is {self.values[key]}"}
        self.values[key] = command["to"]
        return {"type": "cas_ok"}


class Journal:
    """The persistent state: term, vote and log. The file has a line for each change, with a checksum."""

    def __init__(self, path: Path) -> None:
        self.term = 0
        self.voted_for: str | None = None
        self.log = [Entry(0, "", {})]  # A placeholder, so that the first entry has index 1.
        self.unsynced: list[bytes] = []
        self.restarted = path.exists()
        self.file = path.open("a+b")
        self.recover()
        # The name of a new file is durable only after a sync of its directory.
        directory = os.open(path.parent, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    @property
    def last_index(self) -> int:
        return len(self.log) - 1

    def set_term_and_vote(self, term: int, voted_for: str | None) -> None:
        self.change({"term": term, "voted_for": voted_for})

    def put(self, index: int, entry: Entry) -> None:
        """Stores an entry, and deletes the entries that had this index or a higher one."""
        self.change({"index": index, "entry": entry})

    def change(self, record: dict[str, Any]) -> None:
        self.apply(record)
        if "entry" in record and has_bug("unsaved-log"):
            return
        self.unsynced.append(self.encode(json.dumps(record).encode()))

    def apply(self, record: dict[str, Any]) -> None:
        if "entry" in record:
            self.log[record["index"] :] = [Entry(*record["entry"])]
        else:
            self.term, self.voted_for = record["term"], record["voted_for"]

    def sync(self) -> None:
        if self.unsynced:
            self.file.writelines(self.unsynced)
            self.file.flush()
            os.fsync(self.file.fileno())
            self.unsynced.clear()

    def recover(self) -> None:
        """Replays the file, and cuts it at the first torn line. That line was never synced, so no message depends on it."""
        self.file.seek(0)
        intact_bytes = 0
        for line in self.file:
            text = line.partition(b" ")[2].removesuffix(b"\n")
            if line != self.encode(text):
                break
            self.apply(json.loads(text.decode()))
            intact_bytes += len(line)
        self.file.seek(intact_bytes)
        self.file.truncate()
        # After a kill, the last lines may be only in the page cache.
        os.fsync(self.file.fileno())

    @staticmethod
    def encode(text: bytes) -> bytes:
        return b"%08x %s\n" % (zlib.crc32(text), text)


class Role(Enum):
    FOLLOWER = auto()
    CANDIDATE = auto()
    LEADER = auto()


@dataclass
class Progress:
    """What the leader knows about a follower."""

    next_index: int
    match_index: int = 0
    awaiting_reply: bool = False
    heartbeat_deadline: float = 0.0


class Raft:
    """One server."""

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.store = Store()
        self.majority = len(node.nodes) // 2 + 1
        self.role = Role.FOLLOWER
        self.leader: str | None = None
        self.commit_index = 0
        self.last_applied = 0
        self.votes: set[str] = set()
        self.followers: dict[str, Progress] = {}
        self.outbox: list[tuple[str, Body]] = []  # Messages that wait for the next sync.
        self.unrouted: list[Message] = []  # Requests that wait for a leader.
        self.uncommitted: dict[str, Message] = {}  # Requests that wait for their entry, by request id.
        self.reset_election_timer()

    def run(self) -> None:
        handlers: node.Handlers = {
            "read": self.on_client_request,
            "write": self.on_client_request,
            "cas": self.on_client_request,
            "forward": self.on_forward,
            "request_vote": partial(self.receive, self.on_request_vote),
            "request_vote_result": partial(self.receive, self.on_request_vote_result),
            "append_entries": partial(self.receive, self.on_append_entries),
            "append_entries_result": partial(self.receive, self.on_append_entries_result),
        }
        node.run(handlers, self.check_election_timer, TICK_INTERVAL, after_batch=self.flush)

    # Rules for all servers

    def receive(self, handler: Callable[[str, Body], None], message: Message) -> None:
        term = message["body"]["term"]
        # A higher term in any message makes the receiver a follower in that term (§5.1).
        if term > self.journal.term and not (self.role is Role.LEADER and has_bug("stay-leader")):
            self.journal.set_term_and_vote(term, self.journal.voted_for if has_bug("keep-vote") else None)
            self.become_follower(leader=None)
        handler(message["src"], message["body"])

    def send(self, dest: str, message_type: str, **fields: object) -> None:
        self.outbox.append((dest, {"type": message_type, "term": self.journal.term, **fields}))

    def flush(self) -> None:
        self.route_requests()
        # The persistent state is on disk before any message depends on it (Figure 2).
        self.journal.sync()
        if self.role is Role.LEADER:
            self.advance_commit_index()
            self.replicate()
        for dest, body in self.outbox:
            node.send(dest, body)
        self.outbox.clear()
        self.apply_committed()

    def apply_committed(self) -> None:
        # Every server applies the committed entries in the order of the log (§5.3).
        for entry in self.journal.log[self.last_applied + 1 : self.commit_index + 1]:
            result = self.store.apply(entry)
            self.last_applied += 1
            if request := self.uncommitted.pop(entry.request_id, None):
                node.reply(request, result)

    def become_follower(self, leader: str | None) -> None:
        if self.role is Role.LEADER:
            self.reset_election_timer()
        self.role, self.leader = Role.FOLLOWER, leader

    # Leader election

    def reset_election_timer(self) -> None:
        # Random timeouts make split votes rare (§5.2).
        self.election_deadline = time.monotonic() + random.uniform(*ELECTION_TIMEOUT)

    def check_election_timer(self) -> None:
        if self.role is not Role.LEADER and time.monotonic() >= self.election_deadline:
            self.start_election()

    def start_election(self) -> None:
        # A candidate starts a new term, votes for itself, and asks all other servers for their votes (§5.2).
        self.role, self.leader, self.votes = Role.CANDIDATE, None, set()
        self.journal.set_term_and_vote(self.journal.term + 1, node.me)
        self.reset_election_timer()
        for peer in node.others():
            self.send(peer, "request_vote", last_log_index=self.journal.last_index, last_log_term=self.journal.log[-1].term)
        self.count_vote(node.me)

    def on_request_vote(self, candidate: str, request: Body) -> None:
        # A server votes for at most one candidate in a term (§5.2).
        may_vote = self.journal.voted_for in (None, candidate) or has_bug("vote-twice")
        granted = request["term"] == self.journal.term and may_vote and self.is_up_to_date(request)
        if granted:
            self.journal.set_term_and_vote(self.journal.term, candidate)
            self.reset_election_timer()
        self.send(candidate, "request_vote_result", vote_granted=granted)

    def is_up_to_date(self, request: Body) -> bool:
        if has_bug("no-log-check"):
            return True
        if has_bug("longest-log-wins"):
            return request["last_log_index"] >= self.journal.last_index
        # The log with the later last term is more up to date. If these terms are equal, the longer log is (§5.4.1).
        return (request["last_log_term"], request["last_log_index"]) >= (self.journal.log[-1].term, self.journal.last_index)

    def on_request_vote_result(self, voter: str, result: Body) -> None:
        if self.role is Role.CANDIDATE and result["term"] == self.journal.term and result["vote_granted"]:
            self.count_vote(voter)

    def count_vote(self, voter: str) -> None:
        self.votes.add(voter)
        # The votes of a majority make a candidate the leader (§5.2).
        if len(self.votes) >= self.majority:
            self.role, self.leader = Role.LEADER, node.me
            self.followers = {peer: Progress(next_index=self.journal.last_index + 1) for peer in node.others()}

    # Log replication: the leader

    def replicate(self) -> None:
        """Sends new entries to each follower, one message at a time. The next heartbeat repeats a lost message."""
        for follower, progress in self.followers.items():
            is_behind = progress.next_index <= self.journal.last_index
            if (is_behind and not progress.awaiting_reply) or time.monotonic() >= progress.heartbeat_deadline:
                self.send_entries(follower, progress)

    def send_entries(self, follower: str, progress: Progress) -> None:
        start = progress.next_index
        entries = self.journal.log[start : start + MAX_ENTRIES]
        self.send(
            follower,
            "append_entries",
            prev_log_index=start - 1,
            prev_log_term=self.journal.log[start - 1].term,
            entries=entries,
            leader_commit=self.commit_index,
        )
        progress.awaiting_reply = bool(entries)
        progress.heartbeat_deadline = time.monotonic() + HEARTBEAT_INTERVAL

    def on_append_entries_result(self, follower: str, result: Body) -> None:
        if self.role is not Role.LEADER or result["term"] != self.journal.term:
            return
        progress = self.followers[follower]
        if result["success"]:
            # A delayed reply must not lower the match index (Figure 2).
            progress.match_index = max(progress.match_index, result["match_index"])
            next_index = progress.match_index + 1
        else:
            # After a rejection, the leader tries again with earlier entries (§5.3).
            next_index = min(progress.next_index, result["retry_index"])
        if next_index != progress.next_index:
            progress.next_index, progress.awaiting_reply = next_index, False

    def advance_commit_index(self) -> None:
        # An entry is committed when a majority has stored it (§5.3).
        copies = self.majority - 1 if has_bug("minority-commit") else self.majority
        stored = [self.journal.last_index, *(progress.match_index for progress in self.followers.values())]
        index = sorted(stored, reverse=True)[copies - 1]
        # This holds only for an entry of the current term. The earlier entries are committed with it (§5.4.2).
        if self.journal.log[index].term == self.journal.term or has_bug("commit-old-terms"):
            self.commit_index = max(self.commit_index, index)

    # Log replication: the follower

    def on_append_entries(self, leader: str, request: Body) -> None:
        previous = request["prev_log_index"]
        # A request from another term is rejected. The term in the reply makes an old leader step down (§5.1).
        if request["term"] != self.journal.term and not has_bug("accept-old-leader"):
            self.reject_entries(leader, previous)
            return
        self.become_follower(leader)
        self.reset_election_timer()
        if not self.has_entry(previous, request["prev_log_term"]):
            self.reject_entries(leader, previous)
            return
        self.store_entries(previous + 1, [Entry(*fields) for fields in request["entries"]])
        # The log is known to match that of the leader only up to the last entry of the request (Figure 2).
        match_index = previous + len(request["entries"])
        self.commit_index = max(self.commit_index, min(request["leader_commit"], match_index))
        self.send(leader, "append_entries_result", success=True, match_index=match_index)

    def has_entry(self, index: int, term: int) -> bool:
        # Two logs with the same term at an index are equal up to that index (§5.3).
        return index <= self.journal.last_index and (self.journal.log[index].term == term or has_bug("no-previous-term"))

    def store_entries(self, start: int, entries: list[Entry]) -> None:
        for index, entry in enumerate(entries, start):
            is_new = index > self.journal.last_index
            # Only a conflict deletes entries, so a delayed request cannot shorten the log (§5.3).
            conflicts = not is_new and self.journal.log[index].term != entry.term
            if is_new or (conflicts and not has_bug("keep-conflicts")):
                self.journal.put(index, entry)

    def reject_entries(self, leader: str, previous: int) -> None:
        # Figure 2 goes back by one entry. This goes to the end of a short log, or else back by a whole message.
        is_short = previous > self.journal.last_index
        retry_index = self.journal.last_index + 1 if is_short else max(1, previous + 1 - MAX_ENTRIES)
        self.send(leader, "append_entries_result", success=False, retry_index=retry_index)

    # Clients

    def on_client_request(self, request: Message) -> None:
        # Error 11 promises that the request has no effect. A restarted node may have forwarded a duplicate before its crash.
        if self.leader or self.journal.restarted:
            self.unrouted.append(request)
        else:
            node.reply(request, {"type": "error", "code": 11, "text": "no leader is known"})

    def route_requests(self) -> None:
        if not self.leader:
            return
        for request in self.unrouted:
            command = dict(request["body"])
            request_id = f"{request['src']}/{command.pop('msg_id')}"
            if self.role is Role.LEADER:
                self.propose(request, request_id, command)
            else:
                forward = {"type": "forward", "request_id": request_id, "command": command}
                node.ask(self.leader, forward, partial(node.reply, request))
        self.unrouted.clear()

    def on_forward(self, request: Message) -> None:
        # A former leader cannot answer with error 11, because a duplicate of the request may be in the log.
        if self.role is Role.LEADER:
            self.propose(request, request["body"]["request_id"], request["body"]["command"])

    def propose(self, request: Message, request_id: str, command: Body) -> None:
        if command["type"] == "read" and has_bug("local-read"):
            node.reply(request, self.store.execute(command))
            return
        # The leader appends the command, and answers after it has applied the entry (§5.3).
        self.journal.put(self.journal.last_index + 1, Entry(self.journal.term, request_id, command))
        self.uncommitted[request_id] = request


def main() -> None:
    mistakes = re.findall(r"^- `(.+?)`", __doc__ or "", re.MULTILINE)
    for argument in sys.argv[1:]:
        if argument not in mistakes:
            sys.exit(f"raft.py: unknown mistake `{argument}`; choose from {', '.join(mistakes)}")
    node.wait_for_init()
    Raft(Journal(Path(f"{node.me}.journal"))).run()


if __name__ == "__main__":
    main()
