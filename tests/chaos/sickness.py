"""Faults of a gateway's host, during which no request may be lost. sickness.c makes all but the renewals."""

import asyncio
from collections.abc import Awaitable

from .fleet import Request
from .layout import GATEWAYS, region_of
from .report import now
from .site import NEW_KEY, Site
from .verify import Verifier, mismatch

PROBE_PAUSE = 2
# The time for the answers to the last requests.
ANSWER_SECONDS = 10


class Sickness:
    def __init__(self, site: Site, verifier: Verifier) -> None:
        self.site = site
        self.verifier = verifier
        self.active: set[tuple[str, str]] = set()
        # The good certificate of each gateway whose file has a bad one.
        self.certificates: dict[str, str] = {}

    def begin(self, gateway: str, fault: str, flaw: str) -> None:
        self.active.add((gateway, fault))
        if fault == "bad-renewal":
            self.certificates.setdefault(gateway, (self.site.folder / f"{gateway}.pem").read_text())
            self.site.write(f"{gateway}.pem", self.bad_certificate(gateway, flaw))
        else:
            self.site.write(f"{gateway}.{fault}", "")

    def end(self, gateway: str, fault: str) -> None:
        self.active.remove((gateway, fault))
        if fault == "bad-renewal":
            self.site.write(f"{gateway}.pem", self.certificates.pop(gateway))
        else:
            (self.site.folder / f"{gateway}.{fault}").unlink()

    def end_all(self) -> None:
        for gateway, fault in sorted(self.active):
            self.end(gateway, fault)

    def bad_certificate(self, gateway: str, flaw: str) -> str:
        if flaw == "truncated":
            return self.certificates[gateway][:200]
        region = region_of(gateway)
        ca = f"{region}-ca"
        if flaw == "unlisted-ca":
            ca = "unlisted-ca"
            self.site.openssl(f"req -x509 {NEW_KEY} -days 400 -subj /CN={ca} -keyout {ca}-key.pem -out {ca}.pem")
        key = f"{NEW_KEY} -keyout bad-key.pem" if flaw == "other-key" else f"-key {gateway}-key.pem"
        usages = "serverAuth" if flaw == "servers-only" else "clientAuth,serverAuth"
        self.site.openssl(
            f"req -x509 {key} -CA {ca}.pem -CAkey {ca}-key.pem -days 300 -subj /CN={gateway} -out bad.pem"
            f" -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage={usages}"
            f" -addext subjectAltName=URI:antiphon://acme/{region}/{gateway}"
        )
        return (self.site.folder / "bad.pem").read_text()

    async def demand_answers(self, faults: Awaitable[object]) -> None:
        """Sends requests of all kinds while the faults last. Fails if one lacks an answer."""
        running = asyncio.ensure_future(faults)
        probes: list[tuple[Request, set[str] | None]] = []
        while not running.done():
            for region in GATEWAYS:
                probes += self.verifier.send_probes(region)
            await asyncio.sleep(PROBE_PAUSE)
            # An answer that arrives only after the fault has ended is too late for any client.
            oldest = now() - ANSWER_SECONDS
            self.judge([probe for probe in probes if probe[0].sent < oldest])
            probes = [probe for probe in probes if probe[0].sent >= oldest]
        await running
        await asyncio.sleep(ANSWER_SECONDS)
        self.judge(probes)

    def judge(self, probes: list[tuple[Request, set[str] | None]]) -> None:
        self.site.report.counts["requests on sick hosts"] += len(probes)
        if wrong := [f"at {request.sent} s: {text}" for request, nodes in probes if (text := mismatch(request, nodes))]:
            self.site.report.fail("lost-while-sick", f"{len(wrong)} requests, such as {wrong[0]}")
