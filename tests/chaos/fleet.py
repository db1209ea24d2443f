"""Emulated clients, nodes and services, and a subscriber at each broker that counts the copies of every message."""

import asyncio
import base64
import collections
import functools
import hashlib
import json
import os
import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from lines.choria import compact, encoded, transport

from .layout import BROKER_PORT, GATEWAYS, SERVICE_REGIONS, Layout
from .nats import Client, Message
from .report import Report, now, say

BROADCAST = "mcollective.broadcast.agent.rpcutil"
EXTRA_BROADCAST = "extra.broadcast.agent.rpcutil"
SERVICE = "mcollective.broadcast.service.signer"
COLLECTIVES = ("mcollective", "extra")
# The node that changes its region. It may answer from both.
MOVER = "mover.example.net"
TIME_TO_LIVE = 60
REQUEST_PAUSE = 0.2


@dataclass
class Request:
    id: str
    origin: str
    subject: str
    caller: str
    sent: float
    # The regions whose brokers had it, the nodes whose answers arrived, and the regions whose services ran it.
    regions: set[str] = field(default_factory=set)
    answers: set[str] = field(default_factory=set)
    runs: list[str] = field(default_factory=list)


def read(message: Message) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns the headers and the envelope of a request or a reply."""
    outer = json.loads(message.payload)
    return outer["headers"], json.loads(json.loads(base64.b64decode(outer["data"]))["message"])["envelope"]


def answer(client: Client, name: str, message: Message) -> None:
    headers, asked = read(message)
    # The only class of a node is the region in its name.
    if any(f".{wanted}." not in name for wanted in asked["filter"]["cf_class"] or []):
        return
    body = "pong" if asked["agent"] == "discovery" else compact({"statuscode": 0, "statusmsg": "OK", "data": {}})
    envelope = {"requestid": asked["requestid"], "senderid": name, "agent": asked["agent"], "time": int(time.time())}
    reply = compact({"protocol": "choria:reply:1", "message": body, "envelope": envelope})
    digest = encoded(hashlib.sha256(reply.encode()).digest())
    secure = {"protocol": "choria:secure:reply:1", "message": reply, "hash": digest}
    echoed = {key: value for key, value in headers.items() if key == "federation"}
    client.publish(headers["reply-to"], transport(secure, {"mc_sender": name, **echoed}))


def answer_as_signer(client: Client, name: str, message: Message) -> None:
    """Answers a discovery for a server whose only agent is the service."""
    if set(read(message)[1]["filter"]["agent"] or []) <= {"discovery", "signer"}:
        answer(client, name, message)


def announce(client: Client, kind: str, name: str, component: str = "server") -> str:
    """Publishes a lifecycle event, and returns its id."""
    key, protocol = os.urandom(16).hex(), f"io.choria.lifecycle.v1.{kind}"
    data = {"protocol": protocol, "id": key, "identity": name, "component": component, "timestamp": int(time.time())}
    event = {"specversion": "1.0", "id": key, "source": "io.choria.lifecycle", "type": protocol, "subject": name}
    client.publish(f"choria.lifecycle.event.{kind}.{component}", compact({**event, "data": data}).encode())
    return key


class Fleet:
    """Everything that is connected to the brokers, except for the gateways."""

    def __init__(self, layout: Layout, report: Report) -> None:
        self.layout, self.report = layout, report
        self.clients: dict[str, Client] = {}
        self.nodes: dict[str, Client] = {}
        self.homes: dict[str, str] = {}
        # Functions that see each request of a node. A second subscription would keep searches from ending early.
        self.watchers: dict[str, Callable[[Message], None]] = {}
        self.services: dict[str, Client] = {}
        self.requests: dict[str, Request] = {}
        self.events: collections.Counter[tuple[str, str]] = collections.Counter()
        # The callers that were ever halted, and since when all gateways follow the halts that are in force.
        self.suspects: set[str] = set()
        self.halted_since: dict[str, float] = {}
        # When a service last stopped, or a process last ended or woke up.
        self.disturbed = -1.0
        self.is_resting = False

    async def start(self) -> None:
        for region in GATEWAYS:
            self.clients[region] = await self.connect(region, "client")
            # A subscription to ">" would hide from gateways and clients that a subject has no subscriber.
            for prefix in ("choria", *COLLECTIVES):
                self.clients[region].subscribe(f"{prefix}.>", functools.partial(self.count, region))
            for number in (1, 2):
                await self.start_node(f"n{number}.{region}.example.net", region)
        await self.start_node(MOVER, "us")
        for region in SERVICE_REGIONS:
            await self.start_service(region, "server")

    async def connect(self, region: str, name: str) -> Client:
        client = Client(self.report, (self.layout.ip(region), BROKER_PORT), name)
        await client.is_connected.wait()
        return client

    async def start_node(self, name: str, region: str, *, is_silent: bool = False) -> None:
        node = self.nodes[name] = await self.connect(region, name)
        self.homes[name] = region
        for collective in COLLECTIVES:
            for subject in (f"node.{name}", "broadcast.agent.rpcutil", "broadcast.agent.discovery"):
                node.subscribe(f"{collective}.{subject}", functools.partial(self.on_request, node, name))
        if not is_silent:
            announce(node, "startup", name)

    def on_request(self, node: Client, name: str, message: Message) -> None:
        if watcher := self.watchers.get(name):
            watcher(message)
        answer(node, name, message)

    async def start_service(self, region: str, component: str) -> None:
        if region in self.services:
            return
        name = f"signer.{region}"
        host = self.services[region] = await self.connect(region, name)
        host.subscribe(SERVICE, functools.partial(self.serve, region, host), "signer")
        if component == "server":
            host.subscribe(f"mcollective.node.{name}", lambda _: None)
            host.subscribe("mcollective.broadcast.agent.discovery", functools.partial(answer_as_signer, host, name))
        announce(host, "startup", name, component)

    async def stop_service(self, region: str, *, is_killed: bool) -> None:
        if not (host := self.services.pop(region, None)):
            return
        if not is_killed:
            self.disturbed = now()
            announce(host, "shutdown", f"signer.{region}")
            await host.drain()
        host.close()

    def serve(self, region: str, host: Client, message: Message) -> None:
        request = self.requests[read(message)[1]["requestid"]]
        request.runs.append(region)
        if len(request.runs) > 1:
            # The limit in docs/reference/configuration.md: a local service took it, and left before the gateway asked.
            if request.origin in request.runs and self.disturbed > request.sent - 1:
                say(f"note: a service request ran twice, within the limits of the manual: {request}")
            else:
                self.report.fail("service-twice", str(request))
        answer(host, f"signer.{region}", message)

    def send(self, region: str, subject: str, caller: str = "alice") -> Request:
        request = Request(os.urandom(16).hex(), region, subject, caller, round(now(), 1))
        self.requests[request.id] = request
        collective, agent = subject.split(".")[0], "signer" if subject == SERVICE else "rpcutil"
        envelope = {
            "requestid": request.id,
            "senderid": "shell.example.net",
            "callerid": f"choria={caller}.mcollective",
            "collective": collective,
            "agent": agent,
            "ttl": TIME_TO_LIVE,
            "time": int(time.time()),
            "filter": {"fact": [], "cf_class": [], "agent": [agent], "identity": [], "compound": []},
        }
        call = compact({"agent": agent, "action": "ping", "data": {}})
        secure = {
            "protocol": "choria:secure:request:1",
            "message": compact({"protocol": "choria:request:1", "message": call, "envelope": envelope}),
            "signature": encoded(os.urandom(256)),
            "pubcert": "none",
        }
        reply_to = f"{collective}.reply.{'7' * 32}.{request.id}"
        self.report.counts["requests"] += self.clients[region].is_connected.is_set()
        payload = transport(secure, {"reply-to": reply_to, "mc_sender": "shell.example.net"})
        self.clients[region].publish(subject, payload)
        return request

    def send_event(self, region: str) -> str:
        return announce(self.clients[region], "alive", f"n1.{region}.example.net")

    async def keep_busy(self, dice: random.Random) -> None:
        while True:
            before = now()
            await asyncio.sleep(REQUEST_PAUSE)
            self.report.note_maximum("s at most that the test itself stalled", int(now() - before))
            if self.is_resting:
                continue
            region, directed = dice.choice(list(GATEWAYS)), "mcollective.node." + dice.choice(sorted(self.homes))
            subject = dice.choice([BROADCAST, BROADCAST, EXTRA_BROADCAST, SERVICE, directed, directed, directed])
            self.send(region, subject, dice.choice(["alice"] * 4 + sorted(self.suspects)))
            if dice.random() < 0.2:
                self.send_event(region)

    def count(self, region: str, message: Message) -> None:
        """Checks a message that the broker of a region has delivered."""
        tokens = message.subject.split(".")
        if tokens[:2] == ["choria", "lifecycle"]:
            key = (region, json.loads(message.payload)["id"])
            self.events[key] += 1
            if self.events[key] == 2:
                self.report.fail("event-twice", str(key))
        elif tokens[0] in COLLECTIVES:
            envelope = read(message)[1]
            if not (request := self.requests.get(envelope["requestid"])):
                return  # It belongs to the real client.
            if tokens[1] == "reply":
                self.count_answer(region, request, envelope["senderid"])
            else:
                self.count_request(region, request, " ".join(message.headers.decode().split()[1:]))

    def count_answer(self, region: str, request: Request, sender: str) -> None:
        self.report.counts["answers"] += 1
        if (sender in request.answers and sender != MOVER) or region != request.origin:
            self.report.fail("answer-twice", f"in {region}, of {sender}: {request}")
        request.answers.add(sender)

    def count_request(self, region: str, request: Request, mark: str) -> None:
        if region in request.regions:
            self.report.fail("request-twice", f"in {region} with {mark}: {request}")
        request.regions.add(region)
        if region == request.origin:
            return
        self.report.counts["crossed"] += 1
        # Time in the broker's socket does not count for gateways. Nodes refuse such requests by their date.
        self.report.counts["published after their time to live"] += now() - request.sent > TIME_TO_LIVE + 2
        if self.halted_since.get(request.caller, request.sent) < request.sent:
            self.report.fail("halt-passed", f"in {region} with {mark}: {request}")
