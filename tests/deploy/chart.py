"""Renders the chart, and checks the rendered objects."""

import base64
import json
import os
import re
import subprocess
import tomllib
from pathlib import Path
from urllib.parse import urlsplit

import kubernetes_validate
import yaml
from cloudcoil.models.cert_manager import v1 as cert_manager
from cloudcoil.models.prometheus_operator import v1 as prometheus_operator

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/antiphon"
HELM = Path(os.environ["DEPLOY_TOOLS"]) / "bin/helm"
NAMESPACE = "choria"
KUBERNETES = ["1.32", "1.34", "1.37"]
CUSTOM = {
    "Certificate": cert_manager.Certificate,
    "Issuer": cert_manager.Issuer,
    "ServiceMonitor": prometheus_operator.ServiceMonitor,
    "PrometheusRule": prometheus_operator.PrometheusRule,
}


class Refused(Exception):
    """Helm refused to render the chart. The text is its output."""


def helm(*arguments):
    """Returns the output of Helm."""
    done = subprocess.run([HELM, *arguments], capture_output=True, text=True)
    if done.returncode != 0:
        told = [line for line in done.stderr.splitlines() if "symbolic link" not in line]
        raise Refused("\n".join(told) + done.stdout)
    return done.stdout


def render(values, *more, release="antiphon", source=CHART):
    """Returns the objects that the chart renders from a file of values."""
    text = helm("template", release, source, "-n", NAMESPACE, "-f", values, *more)
    return [one for one in yaml.safe_load_all(text) if one]


def unpack_previous(folder: Path) -> Path:
    """Writes the chart as it was before its version last changed. Returns its folder."""
    git = ["git", "-C", str(ROOT)]
    path = CHART.relative_to(ROOT)
    log = [*git, "log", "-1", "--format=%H", "-G^version:", "--", str(path / "Chart.yaml")]
    commit = subprocess.check_output(log, text=True).strip()
    archive = subprocess.check_output([*git, "archive", f"{commit}^", "deploy"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / path


def of_kind(objects, kind):
    return {one["metadata"]["name"]: one for one in objects if one["kind"] == kind}


def named(one):
    return f"{one['kind']} {one['metadata']['name']}"


def schema_problems(objects):
    """Validates objects against Kubernetes' own schemas. Unknown fields are problems too."""
    for one in objects:
        if one["kind"] in CUSTOM:
            yield from custom_problems(one)
            continue
        for version in KUBERNETES:
            try:
                kubernetes_validate.validate(one, version, strict=True)
            except kubernetes_validate.ValidationError as error:
                yield f"{named(one)} for {version}: {error.message} at {list(error.path)}"


def custom_problems(one):
    """Validates an object against a model made from its custom resource definition. The model drops
    unknown fields."""
    try:
        model = CUSTOM[one["kind"]].model_validate(one)
    except ValueError as error:
        yield f"{named(one)}: {error}"
        return
    known = model.model_dump(mode="json", by_alias=True, exclude_unset=True)
    if known != one:
        yield f"{named(one)}: has unknown fields: {json.dumps(one)} is read as {json.dumps(known)}"


SECRETS = re.compile(
    r"PRIVATE KEY|BEGIN CERT|password\s*[:=]|secret_?id\s*[:=]|://[^/\s\"]+:[^/\s\"]+@|\bS[UAOCN][A-Z2-7]{56}\b", re.I
)


def secret_problems(objects):
    """Checks that nothing secret is rendered: the chart names secrets, but never contains one."""
    for one in objects:
        if one["kind"] == "Secret":
            yield f"{named(one)}: is rendered"
        for key, text in one.get("data", {}).items() if one["kind"] == "ConfigMap" else ():
            for form in (text, base64.b64encode(text.encode()).decode()):
                if found := SECRETS.search(form):
                    yield f"{named(one)}: {key} holds {found.group()!r}"


def pod_problems(objects):
    """Checks the settings that every pod of the chart must have."""
    for name, workload in of_kind(objects, "StatefulSet").items():
        pod = workload["spec"]["template"]["spec"]
        security = pod["securityContext"]
        if not (security["runAsNonRoot"] and security["runAsUser"] and security["fsGroup"]):
            yield f"{name}: may run as root"
        if pod["automountServiceAccountToken"] is not False:
            yield f"{name}: gets a ServiceAccount token"
        volumes = {volume["name"] for volume in pod["volumes"]}
        claims = of_kind(objects, "StatefulSet")[name]["spec"].get("volumeClaimTemplates", [])
        volumes |= {claim["metadata"]["name"] for claim in claims}
        used = set()
        for container in pod.get("initContainers", []) + pod["containers"]:
            yield from container_problems(name, container)
            used |= {mount["name"] for mount in container["volumeMounts"]}
        if used != volumes:
            yield f"{name}: mounts {sorted(used)} of volumes {sorted(volumes)}"
        for container in pod["containers"]:
            if any(mount["name"] == "token" for mount in container["volumeMounts"]):
                yield f"{name}: {container['name']} sees the token"
            if not {"readinessProbe", "livenessProbe", "startupProbe", "lifecycle"} <= set(container):
                yield f"{name}: {container['name']} lacks a probe or a preStop hook"
        if not pod["topologySpreadConstraints"] or not pod["affinity"]:
            yield f"{name}: is not spread over hosts"
        if name not in of_kind(objects, "PodDisruptionBudget"):
            yield f"{name}: has no PodDisruptionBudget"
    for name, one in of_kind(objects, "Pod").items():
        if "helm.sh/hook" not in one["metadata"]["annotations"] or one["spec"]["automountServiceAccountToken"]:
            yield f"{name}: is not a test, or gets a ServiceAccount token"
        for container in one["spec"]["containers"]:
            yield from container_problems(name, container)


def container_problems(name, container):
    security = container["securityContext"]
    expected = {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "runAsNonRoot": True,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    if security != expected:
        yield f"{name}: {container['name']} has securityContext {security}"
    words = container.get("command", []) + container.get("args", [])
    if any("$$" in word for word in words):
        yield f"{name}: {container['name']} has $$ in its command, which Kubernetes replaces by $"
    if "memory" not in container["resources"].get("limits", {}):
        yield f"{name}: {container['name']} has no memory limit"
    for mount in container["volumeMounts"]:
        if "subPath" in mount:
            yield f"{name}: {mount['name']} has a subPath, so its content would never change"


def drain_problems(objects):
    """Checks that Kubernetes gives a pod more time to stop than a drain takes."""
    for name, workload in gateways(objects).items():
        grace = workload["spec"]["template"]["spec"]["terminationGracePeriodSeconds"]
        text = next(iter(of_kind(objects, "ConfigMap")[name]["data"].values()))
        number, unit = re.search(r'grace = "(\d+)([sm])"', text).groups()
        drain = int(number) * {"s": 1, "m": 60}[unit]
        if grace < drain + 10:
            yield f"{name}: has a grace period of {grace} s, but drains for {drain} s"


def gateways(objects):
    """Returns the StatefulSets of gateways, without those of brokers."""
    return {name: one for name, one in of_kind(objects, "StatefulSet").items() if not name.endswith("-broker")}


def places(objects):
    """Yields the addresses that the gateways advertise."""
    for name in gateways(objects):
        config = of_kind(objects, "ConfigMap")[name]["data"]
        yield from (re.search(r'advertise = "(.*)"', text).group(1) for text in config.values())


def names_problems(objects):
    """Checks that the configuration lists the names in the certificates for its region, if the
    certificates contain no URI."""
    certificates = [
        one["spec"] for one in of_kind(objects, "Certificate").values() if "-broker" not in one["metadata"]["name"]
    ]
    for name in gateways(objects):
        for text in of_kind(objects, "ConfigMap")[name]["data"].values():
            config = tomllib.loads(text)
            known = config["identity"]["names"].get(config["region"], [])
            if "" in known:
                yield f"{name}: has an empty name for its region"
            vault = config["identity"].get("vault", {"uri": True})
            if not vault["uri"] and not set(vault["dns_names"]) <= set(known):
                yield f"{name}: knows its region by {known}, Vault is asked for {vault['dns_names']}"
            for spec in certificates:
                is_gateway = "server auth" in spec["usages"]
                if is_gateway and "uris" not in spec and not set(spec["dnsNames"]) <= set(known):
                    yield f"{name}: knows its region by {known}, certificates name {spec['dnsNames']}"


def endpoint_problems(objects):
    """Checks that each gateway advertises an address of its own, and that its Service selects no
    other gateway."""
    for name, workload in gateways(objects).items():
        advertised = list(places(objects))
        pending = [place for place in advertised if place.startswith("address.pending:")]
        if len(set(advertised)) != workload["spec"]["replicas"] and not pending:
            yield f"{name}: gateways advertise {advertised}"
        if bool(pending) != ("initContainers" in workload["spec"]["template"]["spec"]):
            yield f"{name}: must wait for an address exactly if the load balancer assigns it"
        for service in of_kind(objects, "Service").values():
            pod = service["spec"]["selector"].get("statefulset.kubernetes.io/pod-name")
            if pod and (pod != service["metadata"]["name"] or not service["spec"]["publishNotReadyAddresses"]):
                yield f"{named(service)}: does not forward to its gateway before that is ready"


def port_problems(objects):
    """Checks that the policy lets gateways connect to everything that their configuration names."""
    for name, policy in of_kind(objects, "NetworkPolicy").items():
        if name not in gateways(objects):
            continue
        opened = {port["port"] for rule in policy["spec"]["egress"] for port in rule.get("ports", [])}
        for text in of_kind(objects, "ConfigMap")[name]["data"].values():
            yield from (f"{name}: {port} is closed" for port in sorted(set(dialled(tomllib.loads(text))) - opened))


def dialled(config):
    """Yields the ports to which a gateway with this configuration connects, if other regions are exposed alike."""
    yield int(config["link"]["advertise"].rsplit(":", 1)[1])
    yield from (urlsplit(url).port or 4222 for url in config["broker"]["servers"])
    for url in map(urlsplit, config["broker"].get("monitors", [])):
        yield url.port or {"http": 80, "https": 443}[url.scheme]
    if "vault" in config["identity"]:
        yield urlsplit(config["identity"]["vault"]["address"]).port or 8200
    if "proxy" in config["link"]:
        yield urlsplit(config["link"]["proxy"]).port or 80
    yield from (int(place.rsplit(":", 1)[1]) for place in [*config["link"]["seeds"], *config["link"]["dial"].values()])


def sources(objects):
    """Yields each source of a pod's volumes, with the pod's name."""
    pods = {name: one["spec"]["template"]["spec"] for name, one in of_kind(objects, "StatefulSet").items()}
    pods |= {name: one["spec"] for name, one in of_kind(objects, "Pod").items()}
    for name, spec in pods.items():
        for volume in spec["volumes"]:
            yield from ((name, source) for source in [volume, *volume.get("projected", {}).get("sources", [])])


def needed_secrets(objects):
    """Yields the secrets that pods mount and no Certificate of the chart creates, with the pod's
    name."""
    made = {one["spec"]["secretName"] for one in of_kind(objects, "Certificate").values()}
    for name, source in sources(objects):
        secret = source.get("secret", {})
        secret = secret.get("secretName", secret.get("name"))
        if secret and secret not in made:
            yield name, secret


def reference_problems(objects):
    """Checks that everything that a pod mounts is rendered here or named by the values."""
    given = {
        "gateway-certificates",
        "broker-client-certificate",
        "broker-certificates",
        "gateway-login",
        "broker-login",
        "gateway-approle",
        "client-certificate",
    }
    maps = set(of_kind(objects, "ConfigMap")) | {
        "kube-root-ca.crt",
        "fabric-trust",
        "revoked",
        "callers-ca",
        "vault-ca",
    }
    for name, secret in needed_secrets(objects):
        if secret not in given:
            yield f"{name}: mounts secret {secret}, which does not exist"
    for name, source in sources(objects):
        if "configMap" in source and source["configMap"]["name"] not in maps:
            yield f"{name}: mounts ConfigMap {source['configMap']['name']}, which does not exist"


def access_problems(objects):
    """Checks that roles allow only what they are for."""
    allowed = {
        "-wait": [(["services"], ["get"])],
        "-csraccess": [(["certificaterequests"], ["get", "create", "delete"])],
        "-test": [(["pods"], ["get"]), (["pods/exec"], ["get", "create"])],
    }
    for name, role in of_kind(objects, "Role").items():
        what = next(what for suffix, what in allowed.items() if name.endswith(suffix))
        if [(rule["resources"], rule["verbs"]) for rule in role["rules"]] != what:
            yield f"{named(role)}: allows {role['rules']}"
        if not name.endswith("-csraccess") and not all(rule.get("resourceNames") for rule in role["rules"]):
            yield f"{named(role)}: allows access to objects that it does not name"
        if name.endswith("-test") and role["metadata"]["annotations"].get("helm.sh/hook") != "test":
            yield f"{named(role)}: exists without a test"
    for one in objects:
        if one["kind"].startswith("Cluster"):
            yield f"{named(one)}: allows access outside the namespace"


def metrics_problems(objects, values):
    """Checks that policies open a metrics port only to `metricsSources`. At brokers, gateways may
    read too."""
    named_in = [yaml.safe_load(path.read_text()).get("networkPolicy", {}) for path in (CHART / "values.yaml", values)]
    sources = (named_in[0] | named_in[1])["metricsSources"]
    [gateway] = gateways(objects).values()
    siblings = {"podSelector": gateway["spec"]["selector"]}
    for name, policy in of_kind(objects, "NetworkPolicy").items():
        port, expected = ("monitor", [siblings, *sources]) if name.endswith("-broker") else ("http", sources)
        admitted = list(peers(policy, of_kind(objects, "StatefulSet")[name], port))
        if admitted != expected:
            yield f"{named(policy)}: admits {admitted} at {port}, expected {expected}"


def peers(policy, workload, port):
    """Yields the sources that a policy admits at a port. Kubernetes reads a rule without ports, or
    without sources, as one for any."""
    declared = [one for container in workload["spec"]["template"]["spec"]["containers"] for one in container["ports"]]
    names = {port, None, *(one["containerPort"] for one in declared if one["name"] == port)}
    for rule in policy["spec"]["ingress"]:
        if names & {one.get("port") for one in rule.get("ports") or [{}]}:
            yield from rule.get("from") or ["any source"]


CHECKS = {
    "fits Kubernetes' schemas": schema_problems,
    "contains no secret": secret_problems,
    "restricts its pods": pod_problems,
    "has time to drain": drain_problems,
    "gives each gateway an endpoint": endpoint_problems,
    "opens the ports that gateways dial": port_problems,
    "uses the regions' names in certificates": names_problems,
    "mounts only existing objects": reference_problems,
    "grants few permissions": access_problems,
}
