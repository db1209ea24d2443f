"""The memory limits of brokers follow the rule in docs/reference/broker.md."""

import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import chart
import page
import yaml
from peers import notes

OWN_BROKER = "--set=broker.enabled=true,broker.choriaRelease="
LIMIT = "broker.resources.limits.memory"
NATS_VALUES = chart.CHART.parent / "nats-values.yaml"
# No package registry has NATS' chart. Like that chart, this one evaluates $tplYaml, and lets container.merge win.
NATS_STAND_IN = """
{{- $limit := .Values.container.merge.resources.limits.memory }}
apiVersion: v1
kind: ConfigMap
metadata: {name: memory}
data:
  limit: {{ if kindIs "map" $limit }}{{ tpl (get $limit "$tplYaml") . }}{{ else }}{{ $limit }}{{ end }}
  go: {{ tpl (get .Values.container.env.GOMEMLIMIT "$tplYaml") . }}
"""


def notes_problems(values: str, expected: list[str]) -> Iterator[str]:
    text = notes(OWN_BROKER, f"--set={values}")
    if (found := re.findall(r"(?:a broker may need|memory is enough for) (\d+(?:Mi| nodes))", text)) != expected:
        yield f"the notes name {found}"


def go_limit_problems(values: str, expected: list[str]) -> Iterator[str]:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "values.yaml"
        file.write_text(page.values("eu"))
        objects = chart.render(file, OWN_BROKER, f"--set={values}")
    [server] = chart.of_kind(objects, "StatefulSet")["antiphon-broker"]["spec"]["template"]["spec"]["containers"]
    if (found := [variable["value"] for variable in server["env"] if variable["name"] == "GOMEMLIMIT"]) != expected:
        yield f"GOMEMLIMIT is {found}"


def nats_memory(*options: str) -> dict[str, str]:
    """Returns the memory limit and GOMEMLIMIT that our values give the servers of NATS' chart."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "templates").mkdir()
        (folder / "Chart.yaml").write_text("{apiVersion: v2, name: nats, version: 1.0.0}")
        (folder / "templates/memory.yaml").write_text(NATS_STAND_IN)
        [rendered] = chart.render(NATS_VALUES, *options, source=folder)
    data: dict[str, str] = rendered["data"]
    return data


def nats_problems(values: str, limit: str, go_limit: str) -> Iterator[str]:
    if (found := nats_memory(f"--set={values}")) != {"limit": limit, "go": go_limit}:
        yield f"the servers get {found}"


def unit_problems() -> Iterator[str]:
    if "\nOOMScoreAdjust=1000\n" not in (chart.ROOT / "deploy/systemd/antiphon-gateway.service").read_text():
        yield "the unit does not raise the gateway's score"


def tests() -> Iterator[tuple[str, Iterator[str]]]:
    nats = yaml.safe_load(NATS_VALUES.read_text())
    nats_pending = nats["config"]["merge"]["max_pending"] >> 20
    nats_limit = nats_memory()["limit"]
    for values, expected in (
        ("replicas=2", ["10485 nodes"]),
        ("replicas=3", ["4736Mi"]),
        (f"broker.maxPending={nats_pending}MB,{LIMIT}={nats_limit}", ["10485 nodes"]),
        ("broker.maxPending=256MB", ["6144Mi"]),
        (f"{LIMIT}=1Gi", ["3328Mi"]),
        (f"{LIMIT}=3400M", ["3328Mi"]),
        (f"{LIMIT}=2.6Gi,broker.maxPending=64MB", ["10136 nodes"]),
        ("broker.resources.limits=null", []),
    ):
        yield f"the brokers' memory with {values}", notes_problems(values, expected)
    for values, expected in (
        ("replicas=2", ["3686MiB"]),
        (f"{LIMIT}=10G", ["8583MiB"]),
        (f"{LIMIT}=1073741824", ["921MiB"]),
        ("broker.resources.limits=null", []),
    ):
        yield f"GOMEMLIMIT with {values}", go_limit_problems(values, expected)
    for values, limit, go_limit in (
        ("container.resources.requests.cpu=1", "4Gi", "3686MiB"),
        ("container.resources.limits.memory=8Gi", "8Gi", "7372MiB"),
        ("container.merge.resources.limits.memory=8Gi", "8Gi", "7372MiB"),
    ):
        yield f"NATS' chart with {values}", nats_problems(values, limit, go_limit)
    yield "the kernel kills a gateway before its broker", unit_problems()
