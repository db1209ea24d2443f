"""The release `antiphon` in the namespace `choria` of one cluster. Its pods are processes, which run
the rendered configurations unchanged."""

import os
import subprocess
from pathlib import Path
from typing import Any

import chart
import page
import pod
import yaml

from chart_site.hosts import PATIENCE_SECONDS, Network, require, soon
from chart_site.issuer import Issuer

ANTIPHON = os.environ["ANTIPHON"]


class Release:
    def __init__(self, region: str, network: Network, issuer: Issuer) -> None:
        self.folder = network.folder / region
        self.issuer = issuer
        self.values: dict[str, Any] = yaml.safe_load(page.values(region))
        self.values_file = network.folder / f"{region}.yaml"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.pods = {
            f"antiphon-{ordinal}": network.add(
                region,
                f"antiphon-{ordinal}.antiphon.choria.svc.cluster.local",
                f"{region}-{ordinal}.fabric.example.net",
            )
            for ordinal in range(2)
        }

    def write_files(self) -> dict[str, Any]:
        """Renders the values, has the Certificates signed, and writes the volumes. Returns the container."""
        self.values_file.write_text(yaml.safe_dump(self.values))
        objects = chart.render(self.values_file)
        bundle = {"ca.crt": self.issuer.read("ca.pem")}
        objects.append({"kind": "ConfigMap", "metadata": {"name": "puppet-ca"}, "data": bundle})
        specs = [certificate["spec"] for certificate in chart.of_kind(objects, "Certificate").values()]
        secrets = {spec["secretName"]: self.issuer.secret(spec) for spec in specs}
        template = chart.gateways(objects)["antiphon"]["spec"]["template"]["spec"]
        container: dict[str, Any] = template["containers"][0]
        pod.lay_out(template, container, objects, pod.Authority(), secrets, self.folder)
        return container

    def apply(self) -> None:
        """Installs or upgrades the release. Running pods are replaced one at a time."""
        container = self.write_files()
        variables = [f"{entry['name']}={entry['value']}" for entry in container["env"] if "value" in entry]
        for name, host in self.pods.items():
            is_running = name in self.processes
            if is_running:
                self.stop(name)
            command = [ANTIPHON, *container["command"][1:-1], self.config(name)]
            self.processes[name] = host.start(self.folder / f"{name}.log", "env", *variables, *command)
            if is_running:
                self.wait_until_ready(name)

    def wait_until_ready(self, name: str) -> None:
        probe = r"exec 3<>/dev/tcp/127.0.0.1/7442; printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3"
        soon(lambda: require(self.pods[name].run("bash", "-ec", probe), " 200 "))

    def config(self, name: str = "antiphon-0") -> Path:
        return self.folder / f"etc/antiphon/config/{name}.toml"

    def stop(self, name: str) -> None:
        """Deletes a pod, whose state ends with it."""
        process = self.processes.pop(name)
        process.terminate()
        process.wait(PATIENCE_SECONDS)
        self.pods[name].run("mount", "-t", "tmpfs", "-o", "mode=0755", "state", "/var/lib/antiphon")

    def notes(self) -> str:
        options = ["-n", chart.NAMESPACE, "-f", self.values_file, "--dry-run=client"]
        output: str = chart.helm("install", "antiphon", chart.CHART, *options)
        return output.split("\nNOTES:\n")[1]

    def antiphon(self, *arguments: str | Path, code: int = 0) -> str:
        """Runs a command in the first pod."""
        return self.pods["antiphon-0"].run(ANTIPHON, *arguments, code=code)
