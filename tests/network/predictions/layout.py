"""The machines of the fabric, and their files.

`eu` has two gateways, and is the hub of the site `shop`. The data centres `ap`, `eu` and `us` all link with each other.
Each gateway has a machine of its own. Each region has one more for its broker, its nodes and its client."""

import subprocess
from pathlib import Path

HUB = "eu"
SITE = "shop"
GATEWAYS = {"ap": ["ap-1"], HUB: ["eu-1", "eu-2"], SITE: ["shop-1"], "us": ["us-1"]}
REGIONS = list(GATEWAYS)
# The round trips of the WAN links, in seconds.
ROUND_TRIPS = {("ap", HUB): 0.18, ("ap", "us"): 0.14, (HUB, SITE): 0.03, (HUB, "us"): 0.08}
LOCAL_ROUND_TRIP = 0.001
# The address of each machine. That of a broker has the name of its region.
ADDRESSES = {
    host: f"10.0.{subnet}.{number}"
    for subnet, region in enumerate(REGIONS, 1)
    for number, host in enumerate([region, *GATEWAYS[region]], 1)
}
BROKER_PORT = 4222
USER = "alice.mcollective"


def region_of(host: str) -> str:
    return host.partition("-")[0]


def nodes_of(region: str) -> list[str]:
    """Returns the names of a region's nodes, which are those that a simulated region has by default."""
    return [f"n{number}.{region}.example.net" for number in (1, 2, 3)]


def write_files(folder: Path, broker_ping: str | None) -> None:
    """Writes all certificates and configurations. Without `broker_ping`, brokers ping as rarely as Choria's does."""
    certify(folder)
    for region in REGIONS:
        (folder / f"{region}.conf").write_text(broker_config(region, broker_ping))
        for gateway in GATEWAYS[region]:
            (folder / f"{gateway}.toml").write_text(gateway_config(gateway))
        for node in nodes_of(region):
            (folder / f"{node}.toml").write_text(node_config(node, region))


def certify(folder: Path) -> None:
    def issue(name: str, key: str, *more: str) -> None:
        files = ["-keyout", f"{name}-key.pem", "-out", f"{name}.pem"]
        command = ["openssl", "req", "-x509", "-newkey", *key.split(), "-nodes", *files, "-subj", f"/CN={name}", *more]
        subprocess.run(command, cwd=folder, check=True, capture_output=True)

    def issue_leaf(name: str, key: str, names: str) -> None:
        usage = ["basicConstraints=critical,CA:FALSE", "extendedKeyUsage=serverAuth,clientAuth"]
        extensions = [f"-addext={text}" for text in [*usage, f"subjectAltName={names}"]]
        issue(name, key, "-CA", "ca.pem", "-CAkey", "ca-key.pem", *extensions)

    curve = "ec -pkeyopt ec_paramgen_curve:prime256v1"
    issue("ca", curve, "-addext", "keyUsage=critical,keyCertSign")
    issue_leaf(USER, "rsa:2048", f"DNS:{USER}")
    for region in REGIONS:
        issue_leaf(region, curve, f"IP:{ADDRESSES[region]}")
        for gateway in GATEWAYS[region]:
            issue_leaf(gateway, curve, f"URI:antiphon://acme/{region}/{gateway},IP:{ADDRESSES[gateway]}")


def broker_config(region: str, ping: str | None) -> str:
    interval = f'ping_interval: "{ping}"' if ping else ""
    return f"""server_name: {region}
listen: "{ADDRESSES[region]}:{BROKER_PORT}"
tls {{ cert_file: "{region}.pem", key_file: "{region}-key.pem", ca_file: "ca.pem", verify: true, timeout: 10 }}
allow_non_tls: true
{interval}
"""


def broker_section(region: str, holder: str) -> str:
    return f'[broker]\nservers = ["tls://{ADDRESSES[region]}:{BROKER_PORT}"]\ntls = {credentials(holder)}'


def credentials(holder: str) -> str:
    return f'{{ certificate = "{holder}.pem", key = "{holder}-key.pem", ca = "ca.pem" }}'


def gateway_config(gateway: str) -> str:
    region = region_of(gateway)
    dialled = [HUB] if region == SITE else [other for other in REGIONS if other != SITE]
    seeds = [f"{ADDRESSES[other]}:7440" for name in dialled for other in GATEWAYS[name] if other != gateway]
    # The first lines continue the section [link].
    role = {
        HUB: f'[transit]\nallow = true\n[spokes]\nregions = ["{SITE}"]',
        SITE: f'reach = "siblings"\npeers = ["{HUB}"]',
    }
    return f"""fabric = "acme"
region = "{region}"
{broker_section(region, gateway)}
[export]
collectives = ["mcollective"]
[admin]
listen = "unix:{gateway}.sock"
[link]
listen = "0.0.0.0:7440"
advertise = "{ADDRESSES[gateway]}:7440"
seeds = {seeds}
tls = {credentials(gateway)}
{role.get(region, "")}
"""


def node_config(node: str, region: str) -> str:
    return f"""identity = "{node}"
collectives = ["mcollective"]
{broker_section(region, region)}
[security.v1]
ca = "ca.pem"
"""
