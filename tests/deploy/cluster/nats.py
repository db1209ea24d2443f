"""A third region on NATS' own chart, with the values file beside Antiphon's chart. NATS_CHART is
the path of NATS' chart, packed or not."""

import re

import chart
import yaml

from cluster import region
from cluster.node import create_namespace, kubectl

VALUES = chart.ROOT / "deploy/helm/nats-values.yaml"
SERVERS = [f"nats-{number}.nats-headless.nats.svc.cluster.local" for number in range(3)]


def certificate():
    """Returns the Certificate that the values file tells operators to create."""
    lines = re.findall(r"^#   (.*)$", VALUES.read_text(), re.MULTILINE)
    return yaml.safe_load("\n".join(lines))


def install(package):
    """Installs the brokers, but not the chart's other programs, for which this machine has no
    images."""
    create_namespace("nats")
    kubectl("apply", "-f", "-", text=yaml.safe_dump(certificate()))
    image = yaml.safe_load((chart.CHART / "values.yaml").read_text())["broker"]["image"]
    absent = "reloader.enabled=false,natsBox.enabled=false"
    chart.helm(
        "install",
        "nats",
        package,
        "-n",
        "nats",
        "-f",
        VALUES,
        "--set",
        f"{absent},container.image.fullImageName={image}",
    )
    kubectl("-n", "nats", "rollout", "status", "statefulset/nats", "--timeout=5m")


class Region(region.Region):
    """A region whose gateways use these brokers."""

    def first_settings(self):
        brokers = {
            "servers": [f"nats://{server}:4222" for server in SERVERS],
            "monitors": [f"http://{server}:8222" for server in SERVERS],
        }
        peers = {name: region.hosts(name) for name in ("eu", "us")}
        return {**super().first_settings(), "broker": brokers, "peers": peers}

    def place(self):
        return "nats.nats.svc.cluster.local"

    def servers(self) -> list[str]:
        return SERVERS
