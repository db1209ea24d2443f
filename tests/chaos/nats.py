"""A NATS client that reconnects. It never repeats a message, so each copy at a broker is the work of a gateway."""

import asyncio
import contextlib
import json
import os
from collections.abc import Callable
from dataclasses import dataclass

from .layout import Address
from .report import Report, now

RECONNECT_PAUSE = 0.5


@dataclass(frozen=True)
class Message:
    subject: str
    headers: bytes
    payload: bytes


@dataclass(frozen=True)
class Subscription:
    subject: str
    group: str
    on_message: Callable[[Message], None]


class Client:
    """A connection to one broker. What is published while it is down is lost."""

    def __init__(self, report: Report, address: Address, name: str) -> None:
        self.address, self.name = address, name
        self.writer: asyncio.StreamWriter | None = None
        self.is_connected = asyncio.Event()
        # When the broker confirmed the subscriptions of the current connection.
        self.since = 0.0
        self.has_pong = asyncio.Event()
        self.subscriptions: list[Subscription] = []
        self.inbox = f"_INBOX.{os.urandom(8).hex()}"
        self.replies: dict[str, asyncio.Future[bytes]] = {}
        self.subscribe(f"{self.inbox}.*", self.on_reply)
        self.task = report.spawn(self.run())

    def subscribe(self, subject: str, on_message: Callable[[Message], None], group: str = "") -> None:
        self.send(f"SUB {subject} {group} {len(self.subscriptions)}\r\n".encode())
        self.subscriptions.append(Subscription(subject, group, on_message))

    def publish(self, subject: str, payload: bytes) -> None:
        self.send(b"PUB %b %d\r\n%b\r\n" % (subject.encode(), len(payload), payload))

    async def request(self, subject: str, payload: bytes, header: str = "", timeout: float = 2) -> bytes | None:
        """Returns the reply, or None if there is none in time."""
        reply_to = f"{self.inbox}.{os.urandom(8).hex()}"
        reply = self.replies[reply_to] = asyncio.get_running_loop().create_future()
        headers = f"NATS/1.0\r\n{header}\r\n\r\n".encode() if header else b""
        sizes = f"{len(headers)} {len(headers) + len(payload)}" if header else str(len(payload))
        command = f"{'HPUB' if header else 'PUB'} {subject} {reply_to} {sizes}\r\n"
        self.send(command.encode() + headers + payload + b"\r\n")
        try:
            return await asyncio.wait_for(reply, timeout) if self.writer else None
        except TimeoutError:
            return None
        finally:
            del self.replies[reply_to]

    async def drain(self) -> None:
        """Ends all subscriptions, and handles the messages that are still on their way."""
        self.has_pong.clear()
        self.send("".join(f"UNSUB {number}\r\n" for number in range(len(self.subscriptions))).encode() + b"PING\r\n")
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self.has_pong.wait(), 3)

    def close(self) -> None:
        self.task.cancel()

    def send(self, command: bytes) -> None:
        if self.writer and not self.writer.is_closing():
            self.writer.write(command)

    def on_reply(self, message: Message) -> None:
        if (reply := self.replies.get(message.subject)) and not reply.done():
            reply.set_result(message.payload)

    async def run(self) -> None:
        while True:
            with contextlib.suppress(OSError, EOFError):
                reader, self.writer = await asyncio.open_connection(*self.address)
                try:
                    await self.converse(reader)
                finally:
                    self.is_connected.clear()
                    self.writer.close()
                    self.writer = None
            await asyncio.sleep(RECONNECT_PAUSE)

    async def converse(self, reader: asyncio.StreamReader) -> None:
        self.send(f"CONNECT {json.dumps({'verbose': False, 'headers': True, 'name': self.name})}\r\n".encode())
        for number, subscription in enumerate(self.subscriptions):
            self.send(f"SUB {subscription.subject} {subscription.group} {number}\r\n".encode())
        self.send(b"PING\r\n")
        while words := (await reader.readuntil(b"\r\n")).split():
            if words[0] in (b"MSG", b"HMSG"):
                body = (await reader.readexactly(int(words[-1]) + 2))[:-2]
                split = int(words[-2]) if words[0] == b"HMSG" else 0
                self.subscriptions[int(words[2])].on_message(Message(words[1].decode(), body[:split], body[split:]))
            elif words[0] == b"PING":
                self.send(b"PONG\r\n")
            elif words[0] == b"PONG":
                if not self.is_connected.is_set():
                    self.since = now()
                self.is_connected.set()
                self.has_pong.set()
