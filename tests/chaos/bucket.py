"""A key-value bucket at home in eu, whose values only grow, and its copies in the other regions."""

import asyncio
import base64
import itertools
import json

from lines.choria import compact

from .fleet import Fleet
from .layout import GATEWAYS
from .report import Broken

HOME = "eu"
KEYS = [f"k{number}" for number in range(5)]
STREAM = {
    "name": "KV_CONFIG",
    "subjects": ["$KV.CONFIG.>"],
    "max_msgs_per_subject": 1,
    "discard": "new",
    "allow_rollup_hdrs": True,
    "deny_delete": True,
    "allow_direct": True,
}
# JetStream's codes for a missing message and a missing stream.
NOT_FOUND = (10037, 10059)
# The values of a key that does not exist, and of one whose broker does not answer.
ABSENT, UNKNOWN = 0, -1


class Bucket:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet, self.report = fleet, fleet.report
        self.highest: dict[tuple[str, str], int] = {}

    async def create(self) -> None:
        client = self.fleet.clients[HOME]
        reply = await client.request("$JS.API.STREAM.CREATE.KV_CONFIG", compact(STREAM).encode(), timeout=20)
        if not reply or "error" in json.loads(reply):
            raise Broken(f"cannot create the bucket: {reply!r}")

    async def value(self, region: str, key: str) -> int:
        query = compact({"last_by_subj": f"$KV.CONFIG.{key}"}).encode()
        if not (text := await self.fleet.clients[region].request("$JS.API.STREAM.MSG.GET.KV_CONFIG", query)):
            return UNKNOWN
        reply = json.loads(text)
        if "error" in reply:
            return ABSENT if reply["error"].get("err_code") in NOT_FOUND else UNKNOWN
        return int(base64.b64decode(reply["message"].get("data", "")) or ABSENT)

    async def values(self, region: str) -> list[int]:
        return list(await asyncio.gather(*(self.value(region, key) for key in KEYS)))

    async def keep_busy(self) -> None:
        """Puts or deletes a key each second, and checks that no copy goes back to an earlier value."""
        for number in itertools.count(1):
            await asyncio.sleep(1)
            if self.fleet.is_resting:
                continue
            value, header = (b"", "KV-Operation: DEL") if number % 13 == 0 else (str(number).encode(), "")
            stored = await self.fleet.clients[HOME].request(f"$KV.CONFIG.{KEYS[number % len(KEYS)]}", value, header)
            self.report.counts["puts"] += bool(stored)
            for region in GATEWAYS.keys() - {HOME}:
                for key, copied in zip(KEYS, await self.values(region), strict=True):
                    self.check_order(region, key, copied)

    def check_order(self, region: str, key: str, value: int) -> None:
        if value in (ABSENT, UNKNOWN):
            return
        if value < (before := self.highest.get((region, key), value)):
            self.report.fail("key-went-back", f"{key} in {region}: {before}, then {value}")
        self.highest[region, key] = value
