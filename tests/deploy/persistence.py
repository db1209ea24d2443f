"""Tests of the claims that keep a gateway's state and audit log."""

from collections.abc import Iterator
from pathlib import Path

import chart

VALUES = Path(__file__).parent / "values/persistence.yaml"
OFF = "--set=persistence.enabled=false"


def claim_problems() -> Iterator[str]:
    """Checks that a claim replaces the temporary volume, and only on request."""
    spec = chart.gateways(chart.render(VALUES))["antiphon"]["spec"]
    [claim] = spec["volumeClaimTemplates"]
    if (claim["spec"]["storageClassName"], claim["spec"]["resources"]["requests"]["storage"]) != ("fast", "5Gi"):
        yield f"the claim ignores the values: {claim}"
    name = claim["metadata"]["name"]
    pod = spec["template"]["spec"]
    folders = [mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"] if mount["name"] == name]
    if folders != ["/var/lib/antiphon", "/var/log/antiphon"]:
        yield f"the claim is mounted at {folders}"
    if any(volume["name"] == name for volume in pod["volumes"]):
        yield "a volume has the name of the claim"
    for option in (OFF, "--set=persistence=null"):
        if "volumeClaimTemplates" in chart.gateways(chart.render(VALUES, option))["antiphon"]["spec"]:
            yield f"{option} renders a claim"


def warning_problems() -> Iterator[str]:
    """Checks that the notes warn of exactly those audit logs that end with their pod."""
    mount = '--set-json=extraVolumeMounts=[{"name": "own", "mountPath": "/var/log/antiphon/"}]'
    cases: list[tuple[list[str], bool]] = [
        ([], False),
        (["--set=config.audit.file=/var/log/antiphon-audit.jsonl"], True),
        ([OFF], True),
        ([OFF, "--set=config.audit.file=/var/lib/antiphon/audit.jsonl"], True),
        ([OFF, "--set=config.audit.file=null"], False),
        ([OFF, mount, '--set-json=extraVolumes=[{"name": "own", "hostPath": {"path": "/log"}}]'], False),
        ([mount, '--set-json=extraVolumes=[{"name": "own", "emptyDir": {}}]'], True),
    ]
    for options, warns in cases:
        notes = chart.helm("install", "antiphon", chart.CHART, "-f", VALUES, "--dry-run=client", *options)
        if ("WARNING: the audit log" in notes) != warns:
            yield f"{options}: expected {'a' if warns else 'no'} warning"


def loss_problems() -> Iterator[str]:
    """Checks that the notes name what a restart loses exactly if no volume and no other gateway keeps it."""
    one = "--set=replicas=1"
    mount = '--set-json=extraVolumeMounts=[{"name": "own", "mountPath": "/var/lib/antiphon"}]'
    cases: list[tuple[list[str], bool]] = [
        ([one], False),
        ([OFF], False),
        ([OFF, one], True),
        ([OFF, "--set=stopped=1"], True),
        ([OFF, one, mount, '--set-json=extraVolumes=[{"name": "own", "hostPath": {"path": "/state"}}]'], False),
        ([OFF, one, mount, '--set-json=extraVolumes=[{"name": "own", "emptyDir": {}}]'], True),
    ]
    for options, loses in cases:
        notes = chart.helm("install", "antiphon", chart.CHART, "-f", VALUES, "--dry-run=client", *options)
        if ("loses the names of offline nodes" in notes) != loses:
            yield f"{options}: expected {'a' if loses else 'no'} note"
