"""A client and nodes that exchange messages of Choria's protocol v1. By default, signatures are not valid."""

import asyncio
import base64
import contextlib
import hashlib
import json
import os
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field

BROADCAST = "mcollective.broadcast.agent.discovery"
CALLER = "choria=alice.mcollective"

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def node_subject(region: str) -> str:
    return f"mcollective.node.n0.{region}.example.net"


def replies(caller: str) -> str:
    """Returns the start of the subjects on which a caller gets answers."""
    return "mcollective.reply." + hashlib.md5(caller.encode(), usedforsecurity=False).hexdigest()


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def filler(size: int) -> str:
    """Returns random hexadecimal digits, which can be compressed to half their size at best."""
    return os.urandom(size // 2).hex()


def transport(secure: dict[str, str], headers: dict[str, object]) -> bytes:
    return transport_start(secure) + transport_end(headers)


def transport_start(secure: dict[str, str]) -> bytes:
    """Returns the part of a message before its headers."""
    return b'{"protocol":"choria:transport:1","data":"%b"' % base64.b64encode(compact(secure).encode())


def transport_end(headers: dict[str, object]) -> bytes:
    return b',"headers":%b}' % compact(headers).encode()


def echoed(headers: dict[str, object]) -> dict[str, object]:
    """Returns the headers of a request that a node copies into its answer."""
    return {key: headers[key] for key in ("federation", "seen-by") if key in headers}


def sender(payload: bytes) -> bytes:
    """Returns the name of the node that sent an answer. The end of the answer is enough."""
    return payload.rpartition(b'"mc_sender":"')[2].partition(b'"')[0]


@dataclass(frozen=True)
class Call:
    """The content of a request."""

    agent: str
    # A text is sent as it is.
    message: dict[str, object] | str
    caller: str = CALLER
    identifier: str = field(default_factory=lambda: os.urandom(16).hex())

    @property
    def reply_to(self) -> str:
        return f"{replies(self.caller)}.{self.identifier}"

    def payload(self, certificate: str, sign: Callable[[bytes], bytes] = lambda _: os.urandom(256)) -> bytes:
        envelope = {
            "requestid": self.identifier,
            "senderid": "shell.example.net",
            "callerid": self.caller,
            "collective": "mcollective",
            "agent": self.agent,
            "ttl": 60,
            "time": int(time.time()),
            "filter": {"fact": [], "cf_class": [], "agent": ["rpcutil"], "identity": [], "compound": []},
        }
        message = self.message if isinstance(self.message, str) else compact(self.message)
        request = compact({"protocol": "choria:request:1", "message": message, "envelope": envelope})
        secure = {
            "protocol": "choria:secure:request:1",
            "message": request,
            "signature": encoded(sign(request.encode())),
            "pubcert": certificate,
        }
        return transport(secure, {"reply-to": self.reply_to, "mc_sender": "shell.example.net"})

    def secure_reply(self, node: str, message: str) -> dict[str, str]:
        envelope = {"requestid": self.identifier, "senderid": node, "agent": self.agent, "time": int(time.time())}
        reply = compact({"protocol": "choria:reply:1", "message": message, "envelope": envelope})
        digest = encoded(hashlib.sha256(reply.encode()).digest())
        return {"protocol": "choria:secure:reply:1", "message": reply, "hash": digest}


class Nats:
    """A connection to a broker."""

    def __init__(self, stream: Stream, *subjects: str) -> None:
        self.reader, self.writer = stream
        self.writer.write(b'CONNECT {"verbose":false}\r\n')
        for number, subject in enumerate(subjects):
            self.writer.write(f"SUB {subject} {number}\r\n".encode())

    def publish(self, subject: str, payload: bytes) -> None:
        self.writer.write(b"PUB %b %d\r\n%b\r\n" % (subject.encode(), len(payload), payload))

    async def messages(self) -> AsyncIterator[tuple[str, bytes]]:
        while line := await self.reader.readline():
            if line.startswith(b"MSG "):
                words = line.split()
                yield words[1].decode(), await self.reader.readexactly(int(words[-1]) + 2)
            elif line.startswith(b"PING"):
                self.writer.write(b"PONG\r\n")
        raise ConnectionError("the broker closed the connection")


async def serve(stream: Stream, region: str) -> None:
    """Answers requests for all nodes of a region. Each request states how many nodes answer, and with what size."""
    nats = Nats(stream, BROADCAST, node_subject(region))
    async with asyncio.TaskGroup() as tasks:
        async for _, payload in nats.messages():
            tasks.create_task(answer(nats, region, payload))


async def answer(nats: Nats, region: str, payload: bytes) -> None:
    outer = json.loads(payload)
    request = json.loads(json.loads(base64.b64decode(outer["data"]))["message"])
    if not request["message"].startswith("{"):
        # This is the discovery of a real client. One node answers it, unless the fact `nodes` asks for more. No node
        # has a class.
        selection = request["envelope"]["filter"]
        nodes = next((int(fact["value"]) for fact in selection["fact"] if fact["fact"] == "nodes"), 1)
        request["message"] = compact({"nodes": 0 if selection["cf_class"] else nodes, "size": 0})
    wanted, envelope = json.loads(request["message"]), request["envelope"]
    call = Call("discovery", wanted, identifier=envelope["requestid"])
    for number in range(wanted["nodes"]):
        name = f"n{number}.{region}.example.net"
        secure = call.secure_reply(name, filler(wanted["size"]) or "pong")
        nats.publish(outer["headers"]["reply-to"], transport(secure, {"mc_sender": name, **echoed(outer["headers"])}))
        if wanted["size"]:
            # Large answers take a while to make. Other requests must not wait for all of them.
            await asyncio.sleep(0.005)


@dataclass
class Request:
    """A request that was sent, and its answers so far."""

    nodes: int
    sent: float = field(default_factory=time.monotonic)
    # The seconds until the answer of each node.
    answers: dict[bytes, float] = field(default_factory=dict)
    complete: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def took(self) -> float:
        return max(self.answers.values())


class Client:
    """A client, which counts the answers to its requests."""

    def __init__(self, stream: Stream, certificate: str) -> None:
        self.nats = Nats(stream, f"{replies(CALLER)}.*")
        self.certificate = certificate
        self.requests: dict[str, Request] = {}
        self.duplicates = 0

    async def listen(self) -> None:
        async for subject, payload in self.nats.messages():
            request = self.requests[subject]
            node = sender(payload)
            self.duplicates += node in request.answers
            request.answers.setdefault(node, time.monotonic() - request.sent)
            if len(request.answers) == request.nodes:
                request.complete.set()

    def ask(self, subject: str, *, nodes: int = 1, size: int = 0) -> Request:
        """Sends a request that this number of nodes answers, each with `size` bytes."""
        call = Call("discovery", {"nodes": nodes, "size": size})
        self.nats.publish(subject, call.payload(self.certificate))
        self.requests[call.reply_to] = Request(nodes)
        return self.requests[call.reply_to]

    async def ping(self, region: str, count: int, *, every: float = 1, size: int = 0) -> list[Request]:
        """Sends requests to one node at a fixed rate, without waiting for their answers."""
        requests = []
        for _ in range(count):
            requests.append(self.ask(node_subject(region), size=size))
            await asyncio.sleep(every)
        return requests

    async def reaches(self, region: str, timeout: float, *, size: int = 0) -> bool:
        """Returns true as soon as a node of a region answers, or false after the timeout."""
        requests: list[Request] = []
        deadline = time.monotonic() + timeout
        while not any(request.answers for request in requests):
            if time.monotonic() > deadline:
                return False
            requests += await self.ping(region, 1, every=0.5, size=size)
        return True


async def answered(requests: list[Request], timeout: float) -> list[Request]:
    """Waits for all answers, at most until the timeout. Returns the requests that are complete."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout):
            for request in requests:
                await request.complete.wait()
    return [request for request in requests if request.complete.is_set()]
