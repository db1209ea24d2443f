"""Hosts with addresses and names of their own, on a network that leads nowhere else."""

import shlex
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

PATIENCE_SECONDS = 120
# With RESOLV_MULTI, a name in /etc/hosts can have several addresses, like a headless Service.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/run", "RESOLV_MULTI": "on"}
ENDS_WITH_TEST = ["setpriv", "--pdeathsig", "KILL"]


class Failed(Exception):
    """A result is not the expected one."""


def run(*command: str | Path, code: int = 0, text: str = "") -> str:
    """Runs a command with `text` as its input. Returns both of its outputs if it exits with `code`."""
    done = subprocess.run(
        command, input=text, env=ENVIRONMENT, capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS
    )
    output = done.stdout + done.stderr
    if done.returncode != code:
        raise Failed(f"{shlex.join(map(str, command))} exits with {done.returncode}, expected {code}:\n{output}")
    return output


def start(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    with log.open("a") as file:
        return subprocess.Popen([*ENDS_WITH_TEST, *command], env=ENVIRONMENT, stdout=file, stderr=file)


def require(output: str, *parts: str) -> None:
    for part in parts:
        if part not in output:
            raise Failed(f"{part!r} is not in:\n{output}")


def soon(attempt: Callable[[], object]) -> None:
    """Repeats an attempt until it does not fail."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            attempt()
            return
        except Failed:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)


class Host:
    """The namespaces of a process."""

    def __init__(self, process: int) -> None:
        self.process = process
        self.enter = ["nsenter", f"--target={process}", "--all", "--root", "--wdns=/"]

    def run(self, *command: str | Path, code: int = 0, text: str = "") -> str:
        return run(*self.enter, *command, code=code, text=text)

    def start(self, log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
        # Without --all, because nsenter forks to enter a namespace of processes, and signals would miss the command.
        return start(log, "nsenter", f"--target={self.process}", "--mount", "--net", *command)


class Network:
    """A switch, and a DNS in which names outside example.net are visible only inside their cluster."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.records: list[tuple[str, str, str]] = []
        self.clusters: dict[Host, str] = {}
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "switch", "up", "type", "bridge")

    def add(self, cluster: str, *names: str) -> Host:
        """Creates a host that sees this machine's files, except for its own /etc/hosts, /run and /var/lib."""
        hosts = self.folder / f"hosts-{len(self.clusters)}"
        hosts.touch()
        script = """
            mount --bind "$0" /etc/hosts
            for folder in /run /var/lib; do mount -t tmpfs -o mode=0755 own $folder; mkdir $folder/antiphon; done
            echo ready
            exec sleep infinity"""
        command = [*ENDS_WITH_TEST, "unshare", "--mount", "--net", "sh", "-ec", script, str(hosts)]
        holder = subprocess.Popen(command, stdout=subprocess.PIPE)
        if not (holder.stdout and holder.stdout.readline()):
            raise Failed("cannot create the namespaces of a host")
        return self.connect(Host(holder.pid), cluster, *names)

    def connect(self, host: Host, cluster: str, *names: str) -> Host:
        self.clusters[host] = cluster
        port = f"port{len(self.clusters)}"
        address = f"10.0.0.{len(self.clusters)}"
        run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", str(host.process))
        run("ip", "link", "set", port, "master", "switch", "up")
        host.run("ip", "-batch", "-", text=f"address add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")
        self.records += [(cluster, address, name) for name in names]
        return host

    def publish_names(self) -> None:
        for host, own in self.clusters.items():
            lines = [
                f"{address} {name}\n"
                for cluster, address, name in self.records
                if cluster == own or name.endswith(".example.net")
            ]
            host.run("tee", "/etc/hosts", text="".join(["127.0.0.1 localhost\n", *lines]))
