"""Relays between gateways, which fail on command, and one before a broker, which doubles requests."""

import asyncio
import contextlib
from dataclasses import dataclass

from .layout import Address

MODES = ["cut", "hole", "forget"]


@dataclass(eq=False)
class Connection:
    writers: list[asyncio.StreamWriter]
    is_forgotten: bool

    def abort(self) -> None:
        for writer in self.writers:
            writer.transport.abort()


class Line:
    """The line between two gateways.

    `cut` resets its connections, and `hole` holds their bytes until it is `up` again. `forget` loses them for good,
    without a reset, like a firewall that has restarted."""

    def __init__(self) -> None:
        self.mode = "up"
        self.flows = asyncio.Event()
        self.flows.set()
        self.connections: set[Connection] = set()

    def set(self, mode: str) -> None:
        self.mode = mode
        if mode in ("hole", "forget"):
            self.flows.clear()
        else:
            self.flows.set()
        for connection in self.connections:
            connection.is_forgotten |= mode == "forget"
            if mode == "cut":
                connection.abort()

    async def serve(self, target: Address, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = Connection([writer], self.mode == "forget")
        self.connections.add(connection)
        with contextlib.suppress(OSError, asyncio.CancelledError):
            await self.flows.wait()
            if connection.is_forgotten:
                while await reader.read(65536):
                    pass
            elif self.mode != "cut":
                far_reader, far_writer = await asyncio.open_connection(*target)
                connection.writers.append(far_writer)
                there, back = self.copy(connection, reader, far_writer), self.copy(connection, far_reader, writer)
                await asyncio.gather(there, back)
        self.connections.discard(connection)
        connection.abort()

    async def copy(self, connection: Connection, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await source.read(65536):
                await self.flows.wait()
                if not connection.is_forgotten:
                    sink.write(data)
                    await sink.drain()
        await self.flows.wait()
        if not connection.is_forgotten:
            sink.close()


async def copy_requests(
    copies: int, broker: Address, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Passes a gateway's connection to its broker, with this number of copies of each broadcast."""

    async def copy_back(source: asyncio.StreamReader) -> None:
        while data := await source.read(65536):
            writer.write(data)

    async def copy_commands(sink: asyncio.StreamWriter) -> None:
        while command := await reader.readline():
            if command.startswith((b"PUB ", b"HPUB ")):
                command += await reader.readexactly(int(command.split()[-1]) + 2)
            sink.write(command * copies if command.startswith(b"HPUB mcollective.broadcast.agent.") else command)
        sink.close()

    with contextlib.suppress(OSError, EOFError, asyncio.CancelledError):
        far_reader, far_writer = await asyncio.open_connection(*broker)
        await asyncio.gather(copy_back(far_reader), copy_commands(far_writer))
    writer.close()
