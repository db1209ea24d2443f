"""The configurations of the systems that join regions. All use mutual TLS."""

import enum
import subprocess
from pathlib import Path

# The regions and their addresses. The client is in the first one.
ADDRESSES = {"eu": "10.0.1.1", "us": "10.0.2.1", "ap": "10.0.3.1"}
HOME = "eu"
BROKER = ("127.0.0.1", 4222)
# The megabytes that a broker holds for a client before it disconnects it. Choria's broker cannot change this.
MAX_PENDING = 64


class System(enum.Enum):
    ANTIPHON = "Antiphon"
    GATEWAYS = "NATS gateways"
    LEAF = "leaf node"
    # The nodes connect to the client's broker, so that no line is used. This shows what the load itself can do.
    FLAT = "one broker"


def certify(folder: Path, regions: list[str]) -> None:
    """Writes a CA, and a certificate for each region."""

    def issue(name: str, *more: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", f"{name}-key.pem"]
        command = ["openssl", "req", "-x509", *key, "-out", f"{name}.pem", "-subj", f"/CN={name}", "-days", "2"]
        subprocess.run([*command, *more], cwd=folder, check=True, capture_output=True)

    issue("ca", "-addext", "keyUsage=critical,keyCertSign")
    for region in regions:
        extensions = [
            "basicConstraints=critical,CA:FALSE",
            "extendedKeyUsage=serverAuth,clientAuth",
            f"subjectAltName=URI:antiphon://acme/{region}/{region}-1,IP:{ADDRESSES[region]},IP:{BROKER[0]}",
        ]
        issue(region, "-CA", "ca.pem", "-CAkey", "ca-key.pem", *(f"-addext={text}" for text in extensions))


def broker_config(system: System, region: str, regions: list[str], max_pending: int) -> str:
    """Returns the configuration of a region's nats-server."""
    own = f"server_name: {region}\nlisten: {BROKER[0]}:{BROKER[1]}\nmax_pending: {max_pending}MB\n"
    # NATS gets longer timeouts wherever it has a setting. Two are fixed: 1 s for the dial of a gateway, and 2 s
    # for the last step in the handshake of a leaf node.
    files = f'cert_file: "{region}.pem", key_file: "{region}-key.pem", ca_file: "ca.pem"'
    tls = f"tls {{ {files}, verify: true, timeout: 10 }}"
    listener = f"{tls}, authorization {{ timeout: 10 }}"
    match system:
        case System.ANTIPHON:
            # Gateways use TLS. Clients and nodes do not, in any system, so that they leave the processors free.
            return f"{own}{tls}\nallow_non_tls: true\n"
        case System.FLAT:
            return own
        case System.GATEWAYS:
            others = ", ".join(f'{{ name: {other}, url: "nats://{ADDRESSES[other]}:7222" }}' for other in regions)
            listen = f'listen: "{ADDRESSES[region]}:7222"'
            return f"{own}gateway {{ name: {region}, {listen}, {listener}, gateways: [{others}] }}\n"
        case System.LEAF if region == HOME:
            return f'{own}leafnodes {{ listen: "{ADDRESSES[HOME]}:7422", {listener} }}\n'
        case System.LEAF:
            remote = f'url: "tls://{ADDRESSES[HOME]}:7422", dial_timeout: "10s", first_info_timeout: "10s", {tls}'
            return f"{own}leafnodes {{ remotes: [{{ {remote} }}] }}\n"


def gateway_config(region: str, regions: list[str]) -> str:
    """Returns the configuration of a region's Antiphon gateway."""
    seeds = ", ".join(f'"{ADDRESSES[other]}:7440"' for other in regions if other != region)
    tls = f'{{ certificate = "{region}.pem", key = "{region}-key.pem", ca = "ca.pem" }}'
    return f"""fabric = "acme"
region = "{region}"
[broker]
servers = ["tls://{BROKER[0]}:{BROKER[1]}"]
tls = {tls}
[export]
collectives = ["mcollective"]
[transit]
allow = true
[admin]
listen = "unix:{region}.sock"
[link]
listen = "0.0.0.0:7440"
advertise = "{ADDRESSES[region]}:7440"
seeds = [{seeds}]
tls = {tls}
"""
