"""The regions, their addresses, and the files of their gateways."""

import json
import random
from dataclasses import dataclass, field
from pathlib import Path

GATEWAYS = {"eu": ["eu-1", "eu-2"], "us": ["us-1", "us-2"], "ap": ["ap-1"], "sa": ["sa-1"]}
ALL = [gateway for gateways in GATEWAYS.values() for gateway in gateways]
SPOKES = ["us", "ap"]
SERVICE_REGIONS = ["us", "ap"]
BROKER_PORT, DEFECT_PORT, MONITOR_PORT, LINK_PORT, HTTP_PORT, FIRST_RELAY_PORT = (
    14222,
    14223,
    18222,
    17440,
    17442,
    17500,
)

Address = tuple[str, int]


def region_of(gateway: str) -> str:
    return gateway[:2]


def named(ip: str) -> str:
    """Returns a name that gateways have to look up. sickness.c resolves it without a name server."""
    return f"{ip}.test"


def quoted(address: Address) -> str:
    """Returns an address for a gateway's file, with a name that the gateway has to look up."""
    return f'"{named(address[0])}:{address[1]}"'


def random_network() -> str:
    """Returns loopback addresses of this run, so that runs do not compete for ports."""
    dice = random.SystemRandom()
    return f"127.{dice.randrange(20, 220)}.{dice.randrange(250)}"


@dataclass
class Settings:
    """The settings of a region that steps change. `on` has the switches that are on."""

    poll: str
    on: set[str] = field(default_factory=lambda: {"extra", "events", "bucket", "transit", "spokes"})


@dataclass
class Layout:
    """A mesh, or eu as a hub with the spokes us and ap, and with sa as a data centre behind it."""

    folder: Path
    has_hub: bool
    has_open_spokes: bool
    # The copies of each broadcast of a gateway that reach its broker. Any number but 1 is a planted defect.
    copies: int
    settings: dict[str, Settings]
    network: str = field(default_factory=random_network)

    @property
    def operators(self) -> list[str]:
        """Returns the gateways at which orders and changes of the list are given."""
        return ALL[:2] if self.has_hub else ALL[:5]

    def ip(self, name: str) -> str:
        """Returns the address of a gateway, or of a region's broker."""
        return f"{self.network}.{10 * (list(GATEWAYS).index(region_of(name)) + 1) + int(name[3:] or 0)}"

    def relay(self, source: str, target: str) -> Address:
        return self.ip(target), FIRST_RELAY_PORT + ALL.index(source)

    def is_spoke(self, region: str) -> bool:
        return self.has_hub and region in SPOKES

    def is_behind_firewall(self, region: str) -> bool:
        return self.is_spoke(region) and not self.has_open_spokes

    def broker_file(self, region: str) -> str:
        return f"""server_name: nats-{region}
listen: "{self.ip(region)}:{BROKER_PORT}"
http: "{self.ip(region)}:{MONITOR_PORT}"
ping_interval: "5s"
jetstream {{ store_dir: "{region}.store" }}
"""

    def gateway_file(self, gateway: str, signer: str) -> str:
        region = region_of(gateway)
        on = self.settings[region].on
        dial = ", ".join(f"{other} = {quoted(self.relay(gateway, other))}" for other in ALL if other != gateway)
        hubs = ", ".join(quoted(self.relay(gateway, hub)) for hub in GATEWAYS["eu"])
        spoke = f'peers = ["eu"]\nreach = "siblings"\nseeds = [{hubs}]' if self.is_spoke(region) else ""
        costs = f"costs = {{ {'us' if region == 'eu' else 'eu'} = 5000 }}" if "costs" in on else ""
        bucket = 'send = ["CONFIG"]' if region == "eu" else 'receive = [{ name = "CONFIG", from = "eu" }]'
        return f"""fabric = "acme"
region = "{region}"
gateway = "{gateway}"
[broker]
servers = ["nats://{named(self.ip(region))}:{BROKER_PORT if self.copies == 1 else DEFECT_PORT}"]
monitors = ["http://{named(self.ip(region))}:{MONITOR_PORT}"]
[link]
listen = "{self.ip(gateway)}:{LINK_PORT}"
advertise = {quoted((self.ip(gateway), LINK_PORT))}
tls = {{ certificate = "{gateway}.pem", key = "{gateway}-key.pem", ca = "{region}-ca.pem" }}
dial = {{ {dial} }}
{costs}
{spoke}
[regions]
list = "{"sa.join" if region == "sa" else "acme.regions"}"
[[regions.signers]]
keys = ["{signer}"]
[export]
collectives = {json.dumps(["mcollective", "extra"] if "extra" in on else ["mcollective"])}
[transit]
allow = {json.dumps("transit" in on and not self.is_spoke(region))}
[spokes]
regions = {json.dumps(SPOKES if self.has_hub and region == "eu" and "spokes" in on else [])}
[hints]
poll = "{self.settings[region].poll}"
[services]
remote = {json.dumps(["signer"] if "remote" in on and region not in SERVICE_REGIONS else [])}
[events]
send = {json.dumps(["lifecycle"] if "events" in on else [])}
receive = {{ kinds = {json.dumps(["lifecycle"] if region == "eu" else [])} }}
[buckets]
{bucket if "bucket" in on else ""}
[audit]
file = "audit/{gateway}/audit.jsonl"
inputs = {json.dumps("inputs" in on)}
[admin]
listen = "unix:{self.folder}/{gateway}.sock"
answer = {{ audit = "all" }}
[http]
listen = "{self.ip(gateway)}:{HTTP_PORT}"
"""
