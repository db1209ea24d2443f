"""Gives the rendered charts to a real API server: `make test-kubernetes`. No pods run, because
there is no scheduler and no kubelet. The test covers what the server itself decides: it accepts
each object, its admission control lets the pods into a namespace that enforces the restricted
standard, and roles allow what they should and no more."""

import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import chart
import crds
import run
import yaml

TOOLS = Path(os.environ["DEPLOY_TOOLS"]) / "bin"
KUBERNETES = Path(os.environ["CLUSTER_TOOLS"])
TOKEN = "administrator"


class Server:
    """An etcd and a kube-apiserver in a folder, on free ports of loopback."""

    def __init__(self, folder):
        self.folder, self.processes = Path(folder), []
        self.client, peer, self.port = free_ports(3)
        key = self.folder / "key.pem"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        (self.folder / "tokens.csv").write_text(f'{TOKEN},administrator,1,"system:masters"\n')
        client, peer = f"http://127.0.0.1:{self.client}", f"http://127.0.0.1:{peer}"
        self.spawn(
            "etcd",
            data_dir=self.folder / "etcd",
            listen_client_urls=client,
            advertise_client_urls=client,
            listen_peer_urls=peer,
            initial_advertise_peer_urls=peer,
            initial_cluster=f"default={peer}",
        )
        self.spawn(
            "kube-apiserver",
            etcd_servers=client,
            bind_address="127.0.0.1",
            secure_port=self.port,
            cert_dir=self.folder / "certificates",
            service_account_key_file=key,
            service_account_signing_key_file=key,
            service_account_issuer="https://kubernetes.default.svc",
            service_cluster_ip_range="10.96.0.0/16",
            authorization_mode="RBAC",
            token_auth_file=self.folder / "tokens.csv",
            endpoint_reconciler_type="none",
        )

    def spawn(self, program, **flags):
        command = [
            KUBERNETES / "bin" / program,
            *(f"--{name.replace('_', '-')}={value}" for name, value in flags.items()),
        ]
        with open(self.folder / f"{program}.log", "w") as log:
            self.processes.append(subprocess.Popen(command, stdout=log, stderr=log))

    def kubectl(self, *arguments, text=None):
        server = ["--server", f"https://127.0.0.1:{self.port}", "--insecure-skip-tls-verify", "--token", TOKEN]
        return subprocess.run([TOOLS / "kubectl", *server, *arguments], input=text, capture_output=True, text=True)

    def wait(self, *arguments):
        deadline = time.monotonic() + 300
        while (done := self.kubectl(*arguments)).returncode != 0:
            if time.monotonic() > deadline:
                raise TimeoutError(done.stderr)
            time.sleep(0.5)

    def stop(self):
        for process in reversed(self.processes):
            process.kill()
            process.wait()


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def namespace(server, name):
    """Creates a namespace that accepts only pods of the restricted standard, with the service
    account that a controller would create."""
    labels = {
        "pod-security.kubernetes.io/enforce": "restricted",
        "pod-security.kubernetes.io/enforce-version": "latest",
    }
    made = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": name}}
    return apply(server, [made, account])


def apply(server, objects, *more):
    done = server.kubectl("apply", "--validate=strict", "-f", "-", *more, text=yaml.safe_dump_all(objects))
    told = [line for line in done.stderr.splitlines() if "SessionAffinity is ignored" not in line]
    if done.returncode != 0 or told:
        yield "\n".join(told)


def pods(objects):
    """Yields the pods that a controller would create from the StatefulSets."""
    for name, workload in chart.of_kind(objects, "StatefulSet").items():
        template = workload["spec"]["template"]
        metadata = {**template["metadata"], "name": f"{name}-0"}
        claims = [claim["metadata"]["name"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
        claimed = [{"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}-0"}} for claim in claims]
        spec = {**template["spec"], "volumes": claimed + template["spec"]["volumes"]}
        yield {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def access_problems(server, where, objects):
    """Asks the server what the service accounts may do, and compares it with their roles."""
    for name, role in chart.of_kind(objects, "Role").items():
        subject = chart.of_kind(objects, "RoleBinding")[name]["subjects"][0]["name"]
        questions = {"get secrets": "no", "create pods": "no", "list services": "no", "get services": "no"}
        for rule in role["rules"]:
            for verb in rule["verbs"]:
                for group, resource in [(rule["apiGroups"][0], resource) for resource in rule["resources"]]:
                    resource, _, below = resource.partition("/")
                    resource = f"{resource}.{group}".rstrip(".")
                    names = rule.get("resourceNames", [""])
                    asked = [f"{verb} {resource}/{one}".rstrip("/") for one in names]
                    questions.update({f"{one} --subresource={below}" if below else one: "yes" for one in asked})
        for question, expected in questions.items():
            account = f"--as=system:serviceaccount:{where}:{subject}"
            told = server.kubectl("auth", "can-i", *question.split(), account, "-n", where).stdout.strip()
            if told != expected:
                yield f"{subject}: {question}? {told}, not {expected}"


def value_set(server, values, where):
    name = values.stem
    objects = chart.render(values, "-n", where)
    run.check(f"{name}: a namespace with the restricted standard", namespace(server, where))
    run.check(f"{name}: the API server accepts every object", apply(server, objects, "-n", where))
    accounts = {one["spec"].get("serviceAccountName", "default") for one in pods(objects)}
    absent = accounts - {"default", *chart.of_kind(objects, "ServiceAccount")}
    accounts = [{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": one}} for one in absent]
    if accounts:
        list(apply(server, accounts, "-n", where))
    run.check(f"{name}: admission control accepts the pods", apply(server, list(pods(objects)), "-n", where))
    run.check(f"{name}: accounts have exactly the permissions that they need", access_problems(server, where, objects))


def scaled_by_hand(server, where):
    """Scales with kubectl, then with the chart, as README.md describes."""
    yield from namespace(server, where)
    access = ["--kube-apiserver", f"https://127.0.0.1:{server.port}", "--kube-insecure-skip-tls-verify"]
    release = ["antiphon", chart.CHART, "-f", run.HERE / "values/load-balancer-names.yaml", "-n", where, *access]
    release += ["--kube-token", TOKEN]
    chart.helm("install", *release)
    server.kubectl("scale", "statefulset", "antiphon", "--replicas=1", "-n", where)
    try:
        chart.helm("upgrade", *release, "--set", "replicas=4")
        yield "Helm overwrites what kubectl has set, so README.md need not mention --force-conflicts"
    except chart.Refused as error:
        if ".spec.replicas" not in str(error):
            yield error
    chart.helm("upgrade", *release, "--set", "replicas=4", "--force-conflicts")
    running = server.kubectl("get", "statefulset", "antiphon", "-o", "jsonpath={.spec.replicas}", "-n", where).stdout
    if running != "4":
        yield f"{running} gateways run, not 4"
    chart.helm("upgrade", *release, "--set", "replicas=3")


def main():
    with tempfile.TemporaryDirectory() as folder:
        server = Server(folder)
        try:
            server.wait("get", "--raw", "/readyz")
            for name, definitions in crds.definitions():
                run.check(f"the API server accepts {name}", apply(server, definitions, "--server-side"))
            server.wait("wait", "--for=condition=Established", "crd", "--all")
            for number, values in enumerate(run.value_sets("values")):
                value_set(server, values, f"region-{number}")
            run.check("the chart scales gateways that were scaled by hand", scaled_by_hand(server, "by-hand"))
        finally:
            server.stop()
    print(f"{run.counts['passed']} passed, {run.counts['failed']} failed")
    return 1 if run.counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
