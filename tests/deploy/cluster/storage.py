"""The steps with `persistence`: turning it on, and losing all pods at once."""

import json
import time
from collections.abc import Sequence
from pathlib import Path

from cluster.node import is_ready, kubectl
from cluster.region import READY, Region
from cluster.wait import Failed, until

GATEWAYS = range(2)
HALTED = "mallory.mcollective"
REASON = "outlasts-all-pods"


def volume_folder(region: Region, gateway: int) -> Path:
    return Path(region.values).with_name(f"volume-{region.name}-{gateway}")


def provide_volume(region: Region, gateway: int) -> None:
    """Creates the volume for a pod's claim, because this cluster has no provisioner."""
    name = f"{region.name}-{gateway}"
    folder = volume_folder(region, gateway)
    folder.mkdir()
    folder.chmod(0o777)  # fsGroup does not apply to a hostPath
    spec = {
        "capacity": {"storage": "2Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": str(folder)},
        "claimRef": {"namespace": region.name, "name": f"state-antiphon-{gateway}"},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
    kubectl("create", "-f", "-", text=json.dumps(volume))


def turn_on(regions: Sequence[Region]) -> None:
    """Follows "Keep state and audit log" in the chart's README.md."""
    for region in regions:
        for gateway in GATEWAYS:
            provide_volume(region, gateway)
        region.kubectl("delete", "statefulset", "antiphon", "--cascade=orphan")
        region.change(persistence={"enabled": True}, config={"audit": {"file": "/var/log/antiphon/audit.jsonl"}})
        for gateway in GATEWAYS:
            pod = f"pod/antiphon-{gateway}"
            region.kubectl("delete", pod)
            for condition in ("create", "condition=Ready"):
                region.kubectl("wait", pod, f"--for={condition}", f"--timeout={READY}")
            time.sleep(5)  # as the page does, in place of minReadySeconds
        region.settle()


def delete_all_pods(regions: Sequence[Region]) -> str:
    """Checks that a halt and its line in the audit log survive the loss of all gateways."""
    first = regions[0]
    first.antiphon(0, "halt", "--caller", HALTED, "--forever", "--reason", REASON, "--wait", "10s")
    until("the audit log has the halt", lambda: halt_lines(first))
    recorded = halt_lines(first)
    # No new pod may start while an old one could still pass the halt on.
    kubectl("cordon", "node")
    try:
        kubectl("delete", "pods", "--all-namespaces", "--selector=app.kubernetes.io/component=gateway")
    finally:
        kubectl("uncordon", "node")
    until("all gateways are back", lambda: all(map(is_back, regions)))
    for region in regions:
        for gateway in GATEWAYS:
            if REASON not in region.antiphon(gateway, "halt", "list", "-o", "json", check=False).stdout:
                raise Failed(f"gateway {gateway} of {region.name} has lost the halt")
    if not recorded <= halt_lines(first):
        raise Failed("the audit log has lost lines")
    first.antiphon(0, "resume", "--caller", HALTED, "--wait", "10s")
    return "the halt and the audit log survived"


def halt_lines(region: Region) -> set[str]:
    """Returns the lines about the halt in the audit log on the first gateway's volume."""
    logs = volume_folder(region, 0).glob("audit*.jsonl*")
    return {line for log in logs for line in log.read_text().splitlines() if HALTED in line}


def is_back(region: Region) -> bool:
    return sum(map(is_ready, region.pods().values())) == len(GATEWAYS)
