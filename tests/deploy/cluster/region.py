"""A region as an operator runs it: a namespace, a release of the chart in it, and Choria nodes on
its broker."""

import json
import urllib.request

import chart
import yaml

from cluster import signer
from cluster.load import CALLER
from cluster.node import ask, create_namespace, kubectl
from cluster.wait import until

REGISTRY = "registry.example.net/antiphon"
# The image that the chart uses by default.
IMAGE = f"{REGISTRY}:{yaml.safe_load((chart.CHART / 'Chart.yaml').read_text())['appVersion']}"
NODES = 2
READY = "5m"
# Ignores the proxies of the environment, which the cluster cannot reach.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Region:
    def __init__(self, name, other, package, values):
        """`package`: the packed chart. `other`: the region in `peers`."""
        self.name, self.package, self.other = name, package, other
        self.nodes = [f"n{number}.{name}.example.net" for number in range(1, NODES + 1)]
        self.broker = self.place()
        self.values = values / f"{name}.yaml"
        self.settings = self.first_settings()
        self.write()

    def place(self):
        """Returns the host to which nodes and clients connect, as in the chart's notes."""
        return f"antiphon-broker-clients.{self.name}.svc.cluster.local"

    def first_settings(self):
        """Returns the values that README.md recommends for regions in one cluster, with little CPU
        and memory for this small machine."""
        small = {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "512Mi"}}
        return {
            "region": self.name,
            "image": {"repository": REGISTRY},
            "certManagerIssuer": "choria-ca",
            "exposure": {"type": "ClusterIP"},
            "policy": "# Everything may pass.\n",
            "peers": {self.other: hosts(self.other)},
            "broker": {"enabled": True, "resources": small},
            "test": {"clientSecret": "alice"},
            "csrAccess": {"enabled": True},
            "resources": small,
        }

    def write(self):
        self.values.write_text(yaml.safe_dump(self.settings))

    def prepare(self, authority):
        """Creates the namespace, and the objects that README.md leaves to the operator."""
        create_namespace(self.name, {"pod-security.kubernetes.io/enforce": "restricted"})
        signer.store(self.name, "alice", person(authority, CALLER))
        self.run_nodes(authority)

    def helm(self, *arguments):
        return chart.helm(*arguments, "--namespace", self.name)

    def install(self):
        self.helm("install", "antiphon", self.package, "--values", self.values)

    def upgrade(self, *more):
        self.helm("upgrade", "antiphon", self.package, "--values", self.values, *more)

    def change(self, **settings):
        """Changes the file of values, and upgrades the release."""
        self.settings |= settings
        self.write()
        self.upgrade()

    def settle(self, *workloads):
        """Waits until the release's pods are up to date and ready."""
        for workload in workloads or ("antiphon-broker", "antiphon"):
            self.kubectl("rollout", "status", f"statefulset/{workload}", f"--timeout={READY}")

    def wait_for_nodes(self) -> None:
        """Waits until all nodes have subscribed. Their pod is ready much earlier: it starts before
        the broker, and the nodes wait longer after each failed attempt to connect."""
        subjects = {f"mcollective.node.{identity}" for identity in self.nodes}
        until(f"the nodes of {self.name} are connected", lambda: subjects <= self.subscriptions())

    def subscriptions(self) -> set[str]:
        """Returns the subjects of the clients of all servers that answer."""
        subjects: set[str] = set()
        for server in self.servers():
            try:
                with DIRECT.open(f"http://{server}:8222/connz?subs=1", timeout=5) as page:
                    connections = json.load(page)["connections"]
            except OSError:
                continue
            subjects.update(*(connection.get("subscriptions_list", []) for connection in connections))
        return subjects

    def servers(self) -> list[str]:
        """Returns the hosts of the broker's servers."""
        return self.addresses("broker")

    def kubectl(self, *arguments, **more):
        return kubectl("-n", self.name, *arguments, **more)

    def antiphon(self, gateway, *command, **more):
        """Runs an `antiphon` command in a gateway's pod."""
        return self.kubectl("exec", f"antiphon-{gateway}", "--", "/usr/bin/antiphon", *command, **more)

    def run_nodes(self, authority):
        """Starts the Choria nodes, all in one pod."""
        files = {}
        for identity in self.nodes:
            secret = person(authority, identity)
            files |= {f"{identity}.{name}": text for name, text in secret.items()}
            files[f"{identity}.toml"] = f"""
identity = "{identity}"
collectives = ["mcollective"]
[broker]
servers = ["tls://{self.broker}:4222"]
tls = {{ certificate = "{identity}.tls.crt", key = "{identity}.tls.key", ca = "{identity}.ca.crt" }}
[security.v1]
ca = "{identity}.ca.crt"
[backends]
simulated = true
"""
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "nodes"}, "stringData": files}
        configs = [part for identity in self.nodes for part in ("--config", f"/etc/nodes/{identity}.toml")]
        security = {"allowPrivilegeEscalation": False, "runAsNonRoot": True, "capabilities": {"drop": ["ALL"]}}
        container = {
            "name": "nodes",
            "image": IMAGE,
            "command": ["/usr/bin/antiphon", "node", "run", *configs],
            "securityContext": {**security, "seccompProfile": {"type": "RuntimeDefault"}},
            # Without a request, a pod gets almost no CPU time on a busy machine.
            "resources": {"requests": {"cpu": "50m"}},
            "volumeMounts": [{"name": "nodes", "mountPath": "/etc/nodes"}],
        }
        spec = {
            "containers": [container],
            "securityContext": {"runAsUser": 65532, "fsGroup": 65532},
            "volumes": [{"name": "nodes", "secret": {"secretName": "nodes", "defaultMode": 0o440}}],
        }
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "nodes"}, "spec": spec}
        self.kubectl("apply", "-f", "-", text=yaml.safe_dump_all([secret, pod]))

    def uninstall(self):
        """Uninstalls the release. Returns the objects that are left in the namespace."""
        self.helm("uninstall", "antiphon", "--wait")
        until("pods stop", lambda: not self.pods() and not self.pods("broker"))
        return self.inventory()

    def inventory(self):
        """Returns all objects in the namespace, except events and leases, which Kubernetes deletes
        by itself."""
        kinds = kubectl("api-resources", "--namespaced", "--verbs=list", "-o", "name").stdout.split()
        kinds = [kind for kind in kinds if not kind.startswith(("events", "leases"))]
        return set(self.kubectl("get", ",".join(kinds), "-o", "name").stdout.split())

    def addresses(self, component):
        return [one["status"]["podIP"] for one in self.pods(component).values()]

    def pods(self, component="gateway"):
        """Returns the pods of gateways or brokers, by name."""
        asked = f"/api/v1/namespaces/{self.name}/pods?labelSelector=app.kubernetes.io/component%3D{component}"
        return {one["metadata"]["name"]: one for one in ask(asked)["items"]}


def hosts(region: str) -> list[str]:
    """Returns the hosts that the gateways of a region advertise."""
    return [f"antiphon-{ordinal}.{region}.svc.cluster.local" for ordinal in range(2)]


def person(authority, identity):
    """Returns the secret with the certificate of a node or a client."""
    return authority.secret({"commonName": identity, "dnsNames": [identity], "usages": ["client auth"]})
