"""Nodes that send prepared answers, and a client that counts them. Both leave the processors to what is measured.

They use threads with blocking sockets, which spend their time in the kernel."""

import contextlib
import json
import os
import socket
import threading
import time
from pathlib import Path

from lines.choria import Call, echoed, sender, transport_end
from lines.site import Failure

# The largest message that a broker accepts.
MESSAGE_BYTES_MAX = 1 << 20
# The bytes at the end of an answer that contain its headers.
HEADER_BYTES_MAX = 2048
READ_BYTES = 4096
UNUSED = bytearray(MESSAGE_BYTES_MAX)


def node_name(number: int) -> str:
    return f"n{number}.us.example.net"


class Connection:
    """A blocking connection to a broker. The broker knows its subscription when the constructor returns.

    A subscription is a subject, and optionally a queue group after a space."""

    def __init__(self, connected: socket.socket, subscription: str | None = None) -> None:
        self.socket = connected
        self.unread = b""
        subscribe = f"SUB {subscription} 1\r\n" if subscription else ""
        connected.sendall(f'CONNECT {{"verbose":false}}\r\n{subscribe}PING\r\n'.encode())
        while self.line() != b"PONG":
            pass

    def publish(self, subject: str, payload: bytes) -> None:
        self.socket.sendall(b"PUB %b %d\r\n%b\r\n" % (subject.encode(), len(payload), payload))

    def receive(self, keep: int = MESSAGE_BYTES_MAX) -> bytes:
        """Returns the last `keep` bytes of the next message."""
        while not (line := self.line()).startswith(b"MSG "):
            if line == b"PING":
                self.socket.sendall(b"PONG\r\n")
        self.skip(max(0, int(line.split()[-1]) - keep))
        # Choria's messages contain no line breaks.
        return self.line()

    def line(self) -> bytes:
        while b"\r\n" not in self.unread:
            if not (more := self.socket.recv(READ_BYTES)):
                raise ConnectionError("the broker closed the connection")
            self.unread += more
        line, _, self.unread = self.unread.partition(b"\r\n")
        return line

    def skip(self, size: int) -> None:
        left = size - len(self.unread)
        self.unread = self.unread[size:]
        while left > 0:
            # With MSG_TRUNC, the kernel discards the bytes instead of copying them.
            if not (skipped := self.socket.recv_into(UNUSED, left, socket.MSG_TRUNC | socket.MSG_WAITALL)):
                raise ConnectionError("the broker closed the connection")
            left -= skipped


class Nodes:
    """Nodes that answer one request, evenly spread over a time.

    Line n of the file `answers` is the answer of node n, up to its headers. `sizes` has the bytes of each line."""

    def __init__(self, listener: Connection, senders: list[Connection], answers: Path, sizes: list[int]) -> None:
        self.listener, self.senders, self.answers, self.sizes = listener, senders, answers, sizes
        # The seconds from the request until the broker had taken all answers.
        self.took: float | None = None

    def start(self, spread: float) -> None:
        threading.Thread(target=self.answer, args=(spread,), daemon=True).start()

    def answer(self, spread: float) -> None:
        # The run may end before the request has arrived, or the broker has taken all answers. `took` shows that.
        with contextlib.suppress(ConnectionError):
            self.send_answers(spread)

    def send_answers(self, spread: float) -> None:
        headers = json.loads(self.listener.receive())["headers"]
        began = time.monotonic()
        offset = 0
        with self.answers.open("rb") as file:
            for number, line in enumerate(self.sizes):
                if (early := began + spread * number / len(self.sizes) - time.monotonic()) > 0:
                    time.sleep(early)
                connection = self.senders[number % len(self.senders)].socket
                end = transport_end({"mc_sender": node_name(number), **echoed(headers)})
                size = line - len(b"\n")
                connection.sendall(f"PUB {headers['reply-to']} {size + len(end)}\r\n".encode(), socket.MSG_MORE)
                send_part(connection, file.fileno(), range(offset, offset + size))
                connection.sendall(end + b"\r\n")
                offset += line
        self.took = time.monotonic() - began


def send_part(connection: socket.socket, file: int, part: range) -> None:
    """Sends these bytes of a file without copying them."""
    while part:
        part = part[os.sendfile(connection.fileno(), file, part.start, len(part)) :]


class Counter:
    """A client that sends one request, and counts the nodes that answer it. Its connections share the answers."""

    def __init__(self, sockets: list[socket.socket], call: Call) -> None:
        self.call = call
        self.connections = [Connection(connected, f"{call.reply_to} receivers") for connected in sockets]
        # The sender of each answer so far.
        self.senders: list[bytes] = []
        self.is_disconnected = False
        # The times of the request and of the latest answer.
        self.asked = self.latest = time.monotonic()

    def ask(self, subject: str, certificate: str) -> None:
        self.asked = self.latest = time.monotonic()
        self.connections[0].publish(subject, self.call.payload(certificate))
        for connection in self.connections:
            threading.Thread(target=self.count, args=(connection,), daemon=True).start()

    def count(self, connection: Connection) -> None:
        try:
            while True:
                self.senders.append(sender(connection.receive(HEADER_BYTES_MAX)))
                self.latest = time.monotonic()
        except ConnectionError:
            self.is_disconnected = True

    def arrived(self) -> int:
        """Returns the number of answers. Fails if the client itself has lost some, or if one arrived twice."""
        if self.is_disconnected:
            raise Failure("the broker disconnected the measuring client")
        senders = list(self.senders)
        if duplicates := len(senders) - len(set(senders)):
            raise Failure(f"{duplicates} answers arrived twice")
        return len(senders)
