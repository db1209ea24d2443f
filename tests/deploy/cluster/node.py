"""A Kubernetes of one node. It runs in the namespaces of this process, which `__main__` creates,
and ends with it. Its network has no way out, and the kubelet cannot change the machine's kernel
settings."""

import base64
import functools
import json
import os
import ssl
import subprocess
import urllib.request
from pathlib import Path

import yaml

from cluster.wait import until

TOOLS = Path(os.environ["CLUSTER_TOOLS"])
KUBECTL = Path(os.environ["DEPLOY_TOOLS"]) / "bin/kubectl"
ADDRESS, PODS, SERVICES, API = "10.89.0.1", "10.244.0.0/24", "10.96.0.0/16", "10.96.0.1"
SERVER = f"https://{ADDRESS}:6443"
TOKEN = "administrator"
STARTS_SECONDS = 120
# The kernel settings that the kubelet requires. It reads them from files that only it sees.
KERNEL = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
CGROUPS = Path("/sys/fs/cgroup")


class Node:
    def __init__(self, folder):
        self.folder = Path(folder)
        self.kubeconfig = self.folder / "kubeconfig"
        self.socket = self.folder / "containerd.sock"
        os.environ["KUBECONFIG"] = str(self.kubeconfig)
        os.environ["PATH"] = f"{TOOLS}/bin:{os.environ['PATH']}"

    def start(self, images):
        """Starts the node with these image archives, one of which is `localhost/pause:1`."""
        own_network(self.folder)
        own_files(self.folder)
        self.write_keys()
        self.write_configurations()
        self.spawn("etcd", "--data-dir", self.folder / "etcd")
        self.spawn("containerd", "--config", self.folder / "containerd.toml")
        self.spawn(
            "kube-apiserver",
            *("--etcd-servers", "http://127.0.0.1:2379", "--advertise-address", ADDRESS),
            *("--tls-cert-file", "api.crt", "--tls-private-key-file", "api.key", "--token-auth-file", "tokens.csv"),
            *(
                "--service-account-issuer",
                "https://kubernetes.default.svc",
                "--service-account-key-file",
                "accounts.key",
            ),
            *("--service-account-signing-key-file", "accounts.key", "--service-cluster-ip-range", SERVICES),
            *("--authorization-mode", "RBAC", "--allow-privileged", "--kubelet-preferred-address-types", "InternalIP"),
        )
        self.wait_for("get", "--raw", "/readyz")
        kubeconfig = ["--kubeconfig", self.kubeconfig]
        self.spawn(
            "kube-controller-manager",
            *(*kubeconfig, "--leader-elect=false", "--root-ca-file", "ca.crt"),
            *("--service-account-private-key-file", "accounts.key"),
        )
        self.spawn("kube-scheduler", *kubeconfig, "--leader-elect=false")
        self.spawn("kube-proxy", "--config", "proxy.yaml")
        self.spawn("coredns", "-conf", "Corefile")
        for image in images:
            self.container_runtime("images", "import", image)
        self.spawn(
            "kubelet",
            *(*kubeconfig, "--config", "kubelet.yaml", "--root-dir", self.folder / "kubelet"),
            *("--hostname-override", "node", "--node-ip", ADDRESS),
        )
        self.wait_for("wait", "--for=condition=Ready", "node/node", "--timeout=1s")

    def spawn(self, program, *arguments):
        with open(self.folder / f"{program}.log", "w") as log:
            subprocess.Popen(
                [program, *map(str, arguments)], cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def container_runtime(self, *arguments):
        command = ["ctr", "--address", self.socket, "--namespace", "k8s.io", *arguments]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def signal(self, pod, number):
        """Sends a signal to the process of a pod's only container."""
        wanted = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        running = dict(line.split()[:2] for line in self.container_runtime("tasks", "ls").splitlines())
        os.kill(int(running[wanted]), number)

    def wait_for(self, *arguments):
        until(
            f"kubectl {' '.join(arguments)}", lambda: kubectl(*arguments, check=False).returncode == 0, STARTS_SECONDS
        )

    def write_keys(self):
        def openssl(*arguments):
            subprocess.run(["openssl", *arguments], cwd=self.folder, check=True, capture_output=True)

        names = f"DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,IP:{API},IP:{ADDRESS},IP:127.0.0.1"
        made = ["-newkey", "rsa:2048", "-nodes", "-days", "2"]
        usage = ["-addext", "keyUsage=critical,keyCertSign"]
        openssl("req", "-x509", *made, *usage, "-subj", "/CN=cluster", "-keyout", "ca.key", "-out", "ca.crt")
        openssl(
            *("req", "-x509", *made, "-subj", "/CN=kube-apiserver", "-keyout", "api.key", "-out", "api.crt"),
            *(
                "-CA",
                "ca.crt",
                "-CAkey",
                "ca.key",
                "-addext",
                f"subjectAltName={names}",
                "-addext",
                "basicConstraints=CA:false",
            ),
        )
        openssl("genrsa", "-out", "accounts.key", "2048")
        self.write("tokens.csv", f'{TOKEN},administrator,1,"system:masters"\n')
        authority = base64.b64encode((self.folder / "ca.crt").read_bytes()).decode()
        self.write(
            "kubeconfig",
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority-data": authority}}],
                "users": [{"name": "administrator", "user": {"token": TOKEN}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "administrator"}}],
                "current-context": "test",
            },
        )

    def write_configurations(self):
        addresses = {"type": "host-local", "dataDir": str(self.folder / "addresses"), "ranges": [[{"subnet": PODS}]]}
        # Each pod has its own link to the node, which routes, so that nothing depends on the
        # kernel's filters for bridges.
        line = {"type": "ptp", "ipMasq": False, "ipam": {**addresses, "routes": [{"dst": "0.0.0.0/0"}]}}
        (self.folder / "network").mkdir()
        self.write("network/pods.conflist", json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [line]}))
        self.write(
            "containerd.toml",
            f"""
version = 2
root = "{self.folder}/containerd"
state = "/run/containerd"
[grpc]
address = "{self.socket}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{TOOLS}/cni"
conf_dir = "{self.folder}/network"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
""",
        )
        self.write(
            "kubelet.yaml",
            {
                "apiVersion": "kubelet.config.k8s.io/v1beta1",
                "kind": "KubeletConfiguration",
                "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
                "authorization": {"mode": "AlwaysAllow"},
                "cgroupDriver": "cgroupfs",
                "failCgroupV1": False,
                "failSwapOn": False,
                "clusterDNS": [ADDRESS],
                "clusterDomain": "cluster.local",
                "resolvConf": "",
                "syncFrequency": "10s",  # the delay of changed secrets; the default is a minute
                "containerRuntimeEndpoint": f"unix://{self.socket}",
                "podLogsDir": str(self.folder / "pods"),
                # The kubelet must not react when the rest of the machine uses much disk or memory.
                "evictionHard": {"memory.available": "100Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
                "imageGCHighThresholdPercent": 100,
            },
        )
        self.write(
            "proxy.yaml",
            {
                "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
                "kind": "KubeProxyConfiguration",
                "mode": "iptables",
                "hostnameOverride": "node",
                "clusterCIDR": PODS,
                "clientConnection": {"kubeconfig": str(self.kubeconfig)},
                "conntrack": {"maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
            },
        )
        self.write(
            "Corefile",
            f"""
. {{
  errors
  kubernetes cluster.local {{
    kubeconfig {self.kubeconfig}
    ttl 1
  }}
}}
""",
        )

    def write(self, name, content):
        (self.folder / name).write_text(content if isinstance(content, str) else yaml.safe_dump(content))


def kubectl(*arguments, text=None, check=True):
    done = subprocess.run([KUBECTL, *map(str, arguments)], input=text, capture_output=True, text=True)
    if check and done.returncode != 0:
        raise RuntimeError(f"kubectl {' '.join(map(str, arguments))}: {done.stderr}")
    return done


def create_namespace(name: str, labels: dict[str, str] | None = None) -> None:
    """Creates a namespace, and waits for its default account, without which pods are refused."""
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels or {}}}
    kubectl("apply", "-f", "-", text=yaml.safe_dump(space))
    account = ("-n", name, "get", "serviceaccount", "default")
    until(f"namespace {name} has its default account", lambda: kubectl(*account, check=False).returncode == 0)


def unready_pods() -> str:
    """Describes the pods that are not ready, each with its events and the end of its log."""
    texts = []
    for pod in ask("/api/v1/pods")["items"]:
        if not is_ready(pod):
            space, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
            events = kubectl("-n", space, "events", "--for", f"pod/{name}", check=False)
            log = kubectl("-n", space, "logs", name, "--all-containers", "--tail=20", check=False)
            texts.append(f"Pod {space}/{name} is not ready:\n{events.stdout}{log.stdout}{log.stderr}")
    return "\n".join(texts)


def is_ready(pod):
    return any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))


def ask(path, body=None, kind="application/json"):
    """Sends a request to the API server, which is faster than starting kubectl. With a body, it is
    a PATCH."""
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    request = urllib.request.Request(SERVER + path, headers=headers)
    if body is not None:
        request.method, request.data = "PATCH", json.dumps(body).encode()
    with urllib.request.urlopen(request, timeout=30, context=trust()) as answer:
        return json.load(answer)


@functools.cache
def trust():
    return ssl.create_default_context(cafile=Path(os.environ["KUBECONFIG"]).with_name("ca.crt"))


def own_network(folder):
    """Sets the node's address, and a route to the addresses of Services. There is no route out."""
    for command in (
        "link set lo up",
        "link add node type veth peer name nowhere",
        f"address add {ADDRESS}/32 dev node",
        "link set node up",
        "link set nowhere up",
        f"route add {SERVICES} dev node",
    ):
        subprocess.run(["ip", *command.split()], check=True)
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    resolver = folder / "resolv.conf"
    resolver.write_text(f"nameserver {ADDRESS}\n")
    subprocess.run(["mount", "--bind", resolver, "/etc/resolv.conf"], check=True)


def own_files(folder):
    """Hides the files that other programs have in /run and /var/log, and the machine's kernel
    settings."""
    for place in ("/run", "/var/log"):
        subprocess.run(["mount", "-t", "tmpfs", "node", place], check=True)
    Path("/run/lock").mkdir()
    (folder / "kernel").mkdir()
    for name, value in KERNEL.items():
        shown = folder / "kernel" / Path(name).name
        shown.write_text(f"{value}\n")
        subprocess.run(["mount", "--bind", shown, f"/proc/sys/{name}"], check=True)


def cgroups():
    """Returns the control groups of pods. They outlive their processes, and belong to one kubelet
    at a time."""
    return [one for one in (CGROUPS / "kubepods", *CGROUPS.glob("*/kubepods")) if one.is_dir()]


def remove_cgroups():
    """Removes the control groups of pods, once the last process in them has ended."""
    until("control groups of pods are empty", lambda: not any(is_busy(one) for one in cgroups()), seconds=30)


def is_busy(top):
    try:
        for one, _, _ in os.walk(top, topdown=False):
            os.rmdir(one)
    except OSError:
        return True
    return False
