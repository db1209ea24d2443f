"""A steady load. Clients of each region send requests to all nodes, signed as by Choria's clients
(protocol v1), and every answer is counted by request and node. The nodes that count run here too.
When a broker announces its stop, they connect again before it closes the old connection, so that
only gateways can lose answers."""

import asyncio
import base64
import contextlib
import hashlib
import json
import os
import ssl
import threading
import time
import uuid
from collections import Counter
from dataclasses import dataclass

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding

CALLER = "alice.mcollective"
ASKED = "mcollective.broadcast.agent.discovery"
REPLIES = f"mcollective.reply.{hashlib.md5(f'choria={CALLER}'.encode()).hexdigest()}"
RATE = float(os.environ.get("RATE", "25"))
# The time after which a missing answer counts as lost.
LOST_SECONDS = 10


class Connection:
    """A connection to a broker, with one subscription."""

    def __init__(self, subject, on_message):
        self.subject, self.on_message, self.leaving = subject, on_message, asyncio.Event()

    async def open(self, host, tls):
        self.reader, self.writer = await asyncio.open_connection(host, 4222)
        await self.reader.readline()
        await self.writer.start_tls(tls, server_hostname=host)
        options = {
            "verbose": False,
            "pedantic": False,
            "tls_required": True,
            "protocol": 1,
            "lang": "python",
            "version": "1",
        }
        self.writer.write(f"CONNECT {json.dumps(options)}\r\nSUB {self.subject} 1\r\nPING\r\n".encode())
        while (line := await self.reader.readline()) != b"PONG\r\n":
            if not line or line.startswith(b"-ERR"):
                raise ConnectionError(f"{host}: {line}")
        self.reading = asyncio.create_task(self.read())

    async def read(self):
        try:
            while line := await self.reader.readline():
                word, _, rest = line.partition(b" ")
                if word == b"MSG":
                    subject, *_, size = rest.split()
                    payload = await self.reader.readexactly(int(size) + 2)
                    self.on_message(self, subject.decode(), payload[:-2])
                elif line == b"PING\r\n":
                    self.writer.write(b"PONG\r\n")
                elif word == b"INFO" and json.loads(rest).get("ldm"):
                    self.leaving.set()
        except OSError, asyncio.IncompleteReadError:
            pass
        self.leaving.set()

    def publish(self, subject, payload):
        self.writer.write(f"PUB {subject} {len(payload)}\r\n".encode() + payload + b"\r\n")


class Member:
    """A client or a node. It always has a connection, and still handles messages on its older ones."""

    def __init__(self, host, tls, subject):
        self.host, self.tls, self.subject, self.connections = host, tls, subject, []

    async def stay(self):
        while True:
            connection = Connection(self.subject, self.on_message)
            try:
                await asyncio.wait_for(connection.open(self.host, self.tls), 5)
            except TimeoutError, OSError:
                await asyncio.sleep(0.1)
                continue
            self.connections.append(connection)
            await connection.leaving.wait()


class Node(Member):
    def __init__(self, identity, host, tls):
        super().__init__(host, tls, ASKED)
        self.identity, self.heard, self.repeated = identity, {}, set()

    def on_message(self, connection, _, payload):
        """Answers a request. While the node has two connections, it gets each request twice, which
        the gateways do not cause. It answers only one of them. If one connection gets a request
        twice, the node answers twice, as real nodes do."""
        transport = json.loads(payload)
        request = json.loads(json.loads(base64.b64decode(transport["data"]))["message"])["envelope"]
        number = request["requestid"]
        if number in self.heard:
            if self.heard[number] is not connection:
                return
            self.repeated.add(number)
        self.heard[number] = connection
        envelope = {
            "requestid": request["requestid"],
            "senderid": self.identity,
            "agent": "discovery",
            "time": int(time.time()),
        }
        reply = json.dumps({"protocol": "choria:reply:1", "message": "pong", "envelope": envelope})
        digest = base64.b64encode(hashlib.sha256(reply.encode()).digest()).decode()
        headers = {"mc_sender": self.identity, "seen-by": []}
        if "federation" in transport["headers"]:
            headers["federation"] = transport["headers"]["federation"]
        secure = {"protocol": "choria:secure:reply:1", "message": reply, "hash": digest}
        # The first request may come before the new connection is in the list.
        latest = self.connections[-1] if self.connections else connection
        latest.publish(transport["headers"]["reply-to"], wrap(secure, headers))


class Client(Member):
    def __init__(self, region, host, tls, sign, begin):
        super().__init__(host, tls, f"{REPLIES}.*")
        self.region, self.sign, self.begin, self.requests = region, sign, begin, {}

    async def ask(self):
        due = time.monotonic()
        while True:
            if self.connections:
                number = uuid.uuid4().hex
                reply = f"{REPLIES}.{number}"
                connection = self.connections[-1]
                self.requests[reply] = self.begin(number, connection)
                connection.publish(ASKED, self.message(number, reply))
            # On a busy machine the client catches up with late requests, but not with all those of
            # a long pause.
            due = max(due + 1 / RATE, time.monotonic() - 1)
            await asyncio.sleep(max(0, due - time.monotonic()))

    def message(self, number, reply):
        """Returns a ping: a signed request in a transport message."""
        lists = {name: [] for name in ("fact", "cf_class", "agent", "identity", "compound")}
        envelope = {
            "requestid": number,
            "senderid": "shell.example.net",
            "callerid": f"choria={CALLER}",
            "collective": "mcollective",
        }
        envelope |= {"agent": "discovery", "ttl": 60, "time": int(time.time()), "filter": lists}
        request = json.dumps({"protocol": "choria:request:1", "message": "cGluZw==", "envelope": envelope})
        secure = {"protocol": "choria:secure:request:1", "message": request, **self.sign(request)}
        return wrap(secure, {"reply-to": reply, "mc_sender": "shell.example.net", "seen-by": []})

    def on_message(self, connection, subject, payload):
        """Counts an answer. Each connection gets the answers to all requests of this caller, but
        only those to its own requests count."""
        request = self.requests.get(subject)
        if request and request.connection is connection:
            request.answers[json.loads(payload)["headers"]["mc_sender"]] += 1


def wrap(secure, headers):
    data = base64.b64encode(json.dumps(secure).encode()).decode()
    return json.dumps({"protocol": "choria:transport:1", "data": data, "headers": headers}).encode()


class Request:
    """A request: its number, the step in which it was sent, its connection, and the number of
    answers from each node."""

    def __init__(self, number, step, connection):
        self.number, self.step, self.connection, self.answers = number, step, connection, Counter()


class Load:
    """Sends requests until it is stopped."""

    def __init__(self, hosts, others, secret, folder):
        """`hosts`: the broker's host in each region. `others`: nodes that run elsewhere and are
        counted separately."""
        self.others, self.step = others, None
        key = serialization.load_pem_private_key(secret["tls.key"].encode(), None)
        for name, text in secret.items():
            (folder / name).write_text(text)
        tls = ssl.create_default_context(cafile=folder / "ca.crt")
        # Like Choria's programs, accept the test's certificates, which have no key identifiers.
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        tls.load_cert_chain(folder / "tls.crt", folder / "tls.key")

        def sign(request):
            signature = key.sign(request.encode(), padding.PKCS1v15(), hashes.SHA256())
            return {"signature": base64.b64encode(signature).decode(), "pubcert": secret["tls.crt"]}

        self.nodes = [Node(f"counted.{region}.example.net", host, tls) for region, host in hosts.items()]
        self.clients = [
            Client(region, host, tls, sign, lambda number, line: Request(number, self.step, line))
            for region, host in hosts.items()
        ]
        threading.Thread(target=lambda: asyncio.run(self.run()), daemon=True).start()

    async def run(self):
        self.loop, self.task = asyncio.get_running_loop(), asyncio.current_task()
        members = [*self.nodes, *self.clients]
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.gather(*(one.stay() for one in members), *(client.ask() for client in self.clients))

    def stop(self):
        self.loop.call_soon_threadsafe(self.task.cancel)

    def is_answered(self) -> bool:
        """Returns true if each client has a request that all nodes answered."""
        nodes = {node.identity for node in self.nodes} | set(self.others)
        return all(any(nodes <= set(one.answers) for one in list(client.requests.values())) for client in self.clients)

    def begin(self, step):
        self.step = step

    def result(self, step):
        """Waits for the last answers of a step, and counts them."""
        requests = [one for client in self.clients for one in list(client.requests.values()) if one.step == step]
        nodes = [node.identity for node in self.nodes]
        deadline = time.monotonic() + LOST_SECONDS
        while time.monotonic() < deadline and missing(requests, nodes + self.others):
            time.sleep(0.1)
        twice = {(one.number, node) for one in requests for node, count in one.answers.items() if count > 1}
        got_twice = {(number, node.identity) for node in self.nodes for number in node.repeated}
        # The other nodes do not record their requests, so their second answers count as repeated.
        doubled = {(number, node) for number, node in twice if node in nodes} - got_twice
        return Result(
            requests=len(requests),
            answers=len(requests) * len(nodes),
            lost=missing(requests, nodes),
            doubled=len(doubled),
            repeated=len({number for number, _ in twice - doubled}),
            cut_off=missing(requests, self.others),
        )


def missing(requests, nodes):
    return sum(node not in one.answers for one in requests for node in nodes)


@dataclass
class Result:
    requests: int
    answers: int
    lost: int
    # The answers that arrived twice although the node got the request once.
    doubled: int
    # The requests that a node answered twice because it got them twice.
    repeated: int
    # The lost answers of nodes that reconnect only after their broker has closed the connection.
    cut_off: int
