"""Tests of what the chart derives from `peers`, and of what stays as it was without them."""

import json
import re
import shutil
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import chart
import page
import yaml

HERE = Path(__file__).parent
EU = ["eu-0.fabric.example.net", "eu-1.fabric.example.net"]
US = ["us-0.fabric.example.net", "us-1.fabric.example.net"]
SIBLING = "antiphon-1.antiphon.choria.svc.cluster.local:7440"
VAULT = "{enabled: true, address: 'http://localhost', role: a, roleId: b, secret: {name: c}}"

# Values on top of those of the page, and the results by their paths in `rendered`.
DERIVED: dict[str, dict[str, object]] = {
    "{}": {
        "fabric": "choria",
        "link.seeds": [SIBLING, *(f"{host}:7440" for host in US)],
        "identity.names": {"eu": EU, "us": US},
        "identity.unnamed": "refuse",
        "federation.names": {"eu": "eu", "us": "us"},
        "transit.allow": True,
        "broker.servers": ["nats://broker-broker-ss:4222"],
        "broker.monitors": [f"http://broker-broker-{number}.broker-broker-ss:8080" for number in range(3)],
        "nodes": None,
        "certificate.dnsNames": EU,
        "certificate.commonName": EU[0],
        "certificate.uris": None,
        "certificate.renewBefore": None,
        "certificate.privateKey.size": 2048,
    },
    "mayLose: 100%": {"nodes.may_lose": "100%"},
    "separateTeams: true": {"transit.allow": False},
    "config: {separate_teams: true}": {"transit.allow": False},
    "config: {transit: {allow: false}}": {"transit.allow": False},
    "{transit: false, federation: {}}": {"transit.allow": False, "federation": None},
    "{fabric: acme, certificates: {uriSans: true, commonName: a.example.net, renewBefore: 8h}}": {
        "certificate.uris": ["antiphon://acme/eu"],
        "certificate.commonName": "a.example.net",
        "certificate.renewBefore": "8h",
        "identity.names.eu": EU,
    },
    "certificates: {privateKey: {algorithm: ECDSA}}": {"certificate.privateKey.size": 256},
    "certificates: {privateKey: {size: 384}}": {"certificate.privateKey.algorithm": "ECDSA"},
    "certificates: {perGateway: true}": {"certificate.dnsNames": EU[1:], "certificate.commonName": EU[1]},
    "certificates: {dnsNames: [all.example.net]}": {"identity.names.eu": EU},
    "peers: {us: ['Edge.example.net.:31000', 'edge.example.net:31001']}": {
        "identity.names.us": ["edge.example.net"],
        "link.seeds": [SIBLING, "edge.example.net:31000", "edge.example.net:31001"],
    },
    "peers: {us: [puppet.example.net.antiphon]}": {
        "identity.names.us": ["puppet.example.net.antiphon", "puppet.example.net"],
        "link.seeds": [SIBLING, "puppet.example.net:7440"],
    },
    "peers: {us: [a.example.net], ap: null}": {
        "identity.names": {"eu": EU, "us": ["a.example.net"]},
        "federation.names": {"eu": "eu", "us": "us"},
        "link.seeds": [SIBLING, "a.example.net:7440"],
    },
    "broker: {choriaRelease: a, choriaReplicas: 1, servers: ['nats://b']}": {
        "broker.servers": ["nats://b"],
        "broker.monitors": ["http://a-broker-0.a-broker-ss:8080"],
    },
    f"{{certManagerIssuer: '', identity: {{vault: {VAULT}}}}}": {
        "identity.vault.key_type": "rsa-2048",
        "identity.vault.uri": False,
        "identity.vault.common_name": EU[0],
        "identity.vault.dns_names": EU[:1],
    },
    "{peers: {}, fabric: acme, certificates: {privateKey: {algorithm: RSA}}}": {
        "certificate.privateKey.size": 2048,
        "certificate.renewBefore": None,
    },
}

# Values on top of those of the page, and a part of the message.
REFUSED = {
    "mayLose: 25": "mayLose",
    "mayLose: 101%": "mayLose",
    "peers: {}": "or set fabric",
    "peers: {eu: [a.example.net]}": "list only the others",
    "{peers: {us: null}, fabric: acme}": "at least one other region",
    "peers: {no: [a.example.net]}": "put the name in quotes",
    "peers: {us: []}": "list the hosts",
    "peers: {us: [192.0.2.1]}": "use the DNS name",
    "peers: {us: ['*.example.net']}": "use the DNS name",
    "peers: {us: ['a.example.net:70000']}": "is not HOST or HOST:PORT",
    "peers: {us: [a.example.net], ap: ['A.example.net:7441']}": "a.example.net would be in both ap and us",
    f"peers: {{us: [{EU[1]}]}}": "give each region its own names",
    f"certificates: {{dnsNames: [{US[0]}]}}": "would be in both eu and us",
    "exposure: {}": "set exposure.hosts",
    "exposure: {hosts: [192.0.2.1, 192.0.2.2]}": "set exposure.hosts",
    "exposure: {hosts: eu.example.net}": "the same address",
    f"exposure: {{hosts: '{{gateway}}.{'a' * 60}.net'}}": "set certificates.commonName",
    "certificates: {privateKey: {algorithm: RSA, size: 256}}": "remove size",
    "certificates: {privateKey: {size: 521}}": "cannot use an ECDSA key",
    "certificates: {privateKey: {size: 8192}}": "cannot use an RSA key",
    "broker: {choriaRelease: broker, enabled: true}": "cannot be combined",
    "{peers: {}, fabric: acme, certificates: {uriSans: false},"
    " identity: {names: {us: [antiphon-0.antiphon.choria.svc.cluster.local]}}}": "use peers instead",
}


def rendered(changes: str) -> dict[str, Any]:
    """Returns the first gateway's configuration, with the last Certificate under `certificate`."""
    with tempfile.NamedTemporaryFile("w") as file:
        yaml.safe_dump(yaml.safe_load(page.values("eu")) | yaml.safe_load(changes), file)
        objects = chart.render(file.name)
    config = tomllib.loads(chart.of_kind(objects, "ConfigMap")["antiphon"]["data"]["antiphon-0.toml"])
    for certificate in chart.of_kind(objects, "Certificate").values():
        config["certificate"] = certificate["spec"]
    return config


def derived_problems(changes: str, expected: dict[str, object]) -> Iterator[str]:
    result = rendered(changes)
    for path, value in expected.items():
        found: Any = result
        for key in path.split("."):
            found = found.get(key)
        if found != value:
            yield f"{path} is {found!r}, expected {value!r}"


def refusal_problems(changes: str, expected: str) -> Iterator[str]:
    try:
        rendered(changes)
        yield "it renders"
    except chart.Refused as error:
        if expected not in str(error):
            yield f"{expected!r} is not in {error}"


def identities(objects: list[Any]) -> dict[str, object]:
    """Returns the configurations and certificates, which determine names, keys and links."""
    found = {name: chart.of_kind(objects, "ConfigMap")[name]["data"] for name in chart.gateways(objects)}
    for name, certificate in chart.of_kind(objects, "Certificate").items():
        found[f"Certificate {name}"] = certificate["spec"] | {"renewBefore": None}
    return found


def upgrade_problems() -> Iterator[str]:
    """Compares both charts for all values without `peers`."""
    with tempfile.TemporaryDirectory() as folder:
        previous = chart.unpack_previous(Path(folder))
        for values in sorted(HERE.glob("values/*.yaml")):
            if "peers" in yaml.safe_load(values.read_text()):
                continue
            before = identities(chart.render(values, source=previous))
            if identities(chart.render(values)) != before:
                yield f"{values.name} gives other configurations or certificates"


def reuse_problems() -> Iterator[str]:
    """Renders the chart with the previous one's defaults, as `helm upgrade --reuse-values` does."""
    values = HERE / "values/vault.yaml"
    with tempfile.TemporaryDirectory() as folder:
        previous = chart.unpack_previous(Path(folder))
        reused = shutil.copytree(chart.CHART, Path(folder) / "reused")
        shutil.copy(previous / "values.yaml", reused)
        if identities(chart.render(values, source=reused)) != identities(chart.render(values, source=previous)):
            yield "it gives other configurations or certificates"
        is_outdated = "peers" not in yaml.safe_load((previous / "values.yaml").read_text())
        for source, must_warn in ((reused, is_outdated), (chart.CHART, False)):
            output = chart.helm("install", "antiphon", source, "-f", values, "--dry-run=client")
            if ("--reset-then-reuse-values" in output) != must_warn:
                yield f"the notes of {source.name} {'lack' if must_warn else 'have'} the warning of old defaults"


def notes(*options: str) -> str:
    """Returns Helm's notes for the values of the page, with further options."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(page.values("eu"))
        file.flush()
        output: str = chart.helm("install", "antiphon", chart.CHART, "-f", file.name, "--dry-run=client", *options)
    return output.split("\nNOTES:\n")[1]


def reach_problems() -> Iterator[str]:
    for options, way in (([], "add --federations eu"), (["--set-json=federation={}"], "filter by a fact")):
        text = notes(*options)
        if "also with a filter" not in text or f"To stay in this region, {way}" not in text:
            yield f"with {options}, the notes do not explain that filtered requests cross, or lack: {way}"


def admitted_problems() -> Iterator[str]:
    add = "--set=peers.ap={a.example.net}"
    for options, expected in (
        ([add], {"ap": ["a.example.net"], "us": US}),
        ([add, "--set=peers.us=null"], {"ap": ["a.example.net"]}),
        (["--set=identity.names.lab={b.example.net}"], {"lab": ["b.example.net"], "us": US}),
    ):
        if (found := page.admitted_regions(notes(*options))) != expected:
            yield f"{options}: the notes list {found}"


def policy_warning_problems() -> Iterator[str]:
    for policy, strangers in (
        ('[[accept]]\nname = "a"\nfrom = ["us", "eu"]  # from = ["old"]\nagents = ["shell"]', []),
        ('shut_out = ["lab"]\n[[export]]\nto = [\n  "us",\n  \'usa\',\n]', ["lab, usa"]),
        ('accept = [{name = "a", from = ["usa"], effect = "deny"}]', ["usa"]),
    ):
        found = re.findall(r"not in peers: (.*)\.", notes(f"--set-json=policy={json.dumps(policy)}"))
        if found != strangers:
            yield f"{policy!r}: the notes warn of {found}"


def share_problems() -> Iterator[str]:
    for option, expected in (
        ("--set=mayLose=", "more than 25%"),
        ("--set=mayLose=100%", "any number of nodes"),
        ("--set=config.nodes.may_lose=40%", "more than 40%"),
    ):
        if expected not in notes(option):
            yield f"{option}: the notes lack {expected!r}"


def external_dns_problems() -> Iterator[str]:
    """Checks the keys of external-dns before 0.22 and since, beside an annotation of the operator."""
    options = "--set=exposure.externalDns=true,exposure.annotations.own=kept"
    objects = chart.render(HERE / "values/peers.yaml", options, "--set=exposure.hosts={" + ",".join(EU) + "}")
    found = chart.of_kind(objects, "Service")["antiphon-1"]["metadata"]["annotations"]
    keys = ("external-dns.alpha.kubernetes.io/hostname", "external-dns.kubernetes.io/hostname")
    if found != {"own": "kept", **dict.fromkeys(keys, EU[1])}:
        yield f"the annotations are {found}"


def tests() -> Iterator[tuple[str, Iterator[str]]]:
    for changes, results in DERIVED.items():
        yield f"the page's values with {changes}", derived_problems(changes, results)
    for changes, message in REFUSED.items():
        yield f"{changes} is refused", refusal_problems(changes, message)
    yield "the notes list the admitted regions", admitted_problems()
    yield "the notes warn that filtered requests cross too", reach_problems()
    yield "the notes warn of a policy that names other regions", policy_warning_problems()
    yield "the notes name the share of nodes that may be lost", share_problems()
    yield "every version of external-dns finds the names", external_dns_problems()
    yield "values of the previous chart keep names, keys and links", upgrade_problems()
    yield "so does an upgrade with --reuse-values", reuse_problems()
