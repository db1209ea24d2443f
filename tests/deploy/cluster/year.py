"""The work and the faults of an operator's year in a region, step by step, while clients of both
regions send requests."""

import base64
import datetime
import functools
import json
import os
import re
import signal
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from cluster import nats, previous, shown, storage, third, vault
from cluster.node import is_ready, kubectl
from cluster.region import hosts
from cluster.wait import Failed, until

# The codes of checks that pass only if gateways see every server of a region and all its
# connections.
SEEN = {"BROK-011", "BROK-019", "BROK-021", "BROK-022"}


class Year:
    """Each step is a method, which returns a note for the table."""

    def __init__(self, node, signer, eu, us):
        self.node, self.signer, self.eu, self.us = node, signer, eu, us

    def steps(self):
        """Yields the name and the method of each step, and whether it may lose messages in flight."""
        yield "nothing happens", self.rest, False
        yield "gateways restarted", self.restart_gateways, False
        yield "brokers restarted", self.restart_brokers, False
        ap = third.ThirdRegion([self.eu, self.us])
        yield "third region added", lambda: ap.add(self.signer.authority), False
        yield "third region removed", ap.remove, False
        yield "URIs instead of peers", lambda: previous.use_uris([self.eu, self.us]), False
        yield "URIs: upgraded from the previous chart", lambda: previous.upgrade(self.eu), False
        yield "URIs: converted to peers", lambda: previous.convert([self.eu, self.us]), False
        yield "gateways evicted", self.evict, False
        yield "invalid value, rolled back", self.bad_value, False
        yield "scaled out and in", self.scale, False
        yield "policy changed", self.change_policy, False
        yield "node drained", self.drain_node, False
        yield "certificates renewed, old ones expired", self.renew, False
        yield "certificate for Choria's broker", self.enrol, False
        yield "gateway killed", self.kill, True
        yield "gateway frozen", self.freeze, True
        yield "persistence turned on", lambda: storage.turn_on([self.eu, self.us]), False
        yield "persistence: all pods deleted at once", lambda: storage.delete_all_pods([self.eu, self.us]), True
        yield "certificates from Vault instead", self.use_vault, False
        if "NATS_CHART" in os.environ:
            yield "a third region, on NATS' chart", self.join, False

    def rest(self):
        time.sleep(10)

    def restart_gateways(self):
        for region in (self.eu, self.us):
            region.kubectl("rollout", "restart", "statefulset/antiphon")
            region.settle()

    def restart_brokers(self):
        for region in (self.eu, self.us):
            region.kubectl("rollout", "restart", "statefulset/antiphon-broker")
            region.settle()

    def evict(self):
        """Evicts both gateways at once. The disruption budget allows only one eviction."""
        told = [self.evicted(f"antiphon-{one}") for one in range(2)]
        if told != [True, False]:
            raise Failed(f"allowed evictions: {told}, expected [True, False]")
        until("the other gateway may be evicted", lambda: self.evicted("antiphon-1"))
        self.eu.settle()
        return "the second had to wait"

    def evicted(self, pod):
        asked = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": "eu"}}
        place = f"/api/v1/namespaces/eu/pods/{pod}/eviction"
        done = kubectl("create", "--raw", place, "-f", "-", text=json.dumps(asked), check=False)
        if done.returncode != 0 and "disruption budget" not in done.stderr:
            raise Failed(done.stderr)
        return done.returncode == 0

    def bad_value(self):
        """Sets an invalid value. The gateway that gets it refuses to start, and the others keep
        running."""
        self.eu.upgrade("--set", "config.link.retries=3")
        until(
            "the new gateway reports the invalid key",
            lambda: "retries" in self.eu.kubectl("logs", "antiphon-1", check=False).stdout,
        )
        until("its pod fails", lambda: restarts(self.eu.pods()["antiphon-1"]))
        self.eu.helm("rollback", "antiphon")
        self.eu.settle()

    def scale(self):
        """Scales for good, then for a while, with the chart and by hand. For a while, no other
        gateway restarts."""
        self.eu.upgrade("--set", "replicas=3")
        self.eu.settle()
        self.eu.upgrade()
        self.eu.settle()
        before = uids(self.eu)["antiphon-0"]
        for running, step in (
            (1, lambda: self.eu.upgrade("--set", "stopped=1")),
            (2, self.eu.upgrade),
            (1, lambda: self.eu.kubectl("scale", "statefulset", "antiphon", "--replicas=1")),
            (2, lambda: self.eu.upgrade("--force-conflicts")),
        ):
            step()
            until("the number of gateways is correct", lambda running=running: len(uids(self.eu)) == running)
            self.eu.settle()
        if uids(self.eu)["antiphon-0"] != before:
            raise Failed("the remaining gateway was replaced")

    def change_policy(self):
        policy = self.eu.values.with_name("policy.toml")
        policy.write_text('[[export]]\nname = "shell-stays-here"\nagents = ["shell"]\neffect = "deny"\n')
        self.eu.upgrade("--set-file", f"policy={policy}")
        self.eu.settle("antiphon")
        for gateway in range(2):
            if "shell-stays-here" not in self.eu.antiphon(gateway, "policy", "show").stdout:
                raise Failed(f"gateway {gateway} has the old policy")
        return "in force in all pods"

    def drain_node(self):
        """Drains the only node. The evicted pods cannot start again before the node is open, and
        the disruption budgets keep the others."""
        only = ("--pod-selector=app.kubernetes.io/name=antiphon", "--delete-emptydir-data", "--timeout=45s")
        kubectl("drain", "node", *only, check=False)
        left = [
            sum(map(is_ready, region.pods(kind).values()))
            for region in (self.eu, self.us)
            for kind in ("gateway", "broker")
        ]
        kubectl("uncordon", "node")
        for region in (self.eu, self.us):
            region.settle()
        if left != [1, 2, 1, 2]:
            raise Failed(f"remaining gateways and brokers of eu and us: {left}, expected [1, 2, 1, 2]")
        return "one gateway and two brokers of each region stayed"

    def renew(self):
        """Replaces the certificates with short-lived ones, then with new ones. Waits until the
        short-lived ones have expired."""
        lasts = datetime.timedelta(minutes=4)
        self.signer.renew(lasts)
        ended = time.monotonic() + lasts.total_seconds()
        until("short certificates are used", lambda: all(life < lasts for life in self.lives()))
        self.signer.renew()
        until("new certificates are used", lambda: all(life > lasts for life in self.lives()))
        time.sleep(max(0, ended - time.monotonic()))

    def enrol(self):
        """Requests a certificate as Choria's own broker does: with the chart's account, without kind or usages."""
        key = ec.generate_private_key(ec.SECP256R1())
        names = x509.SubjectAlternativeName([x509.DNSName("broker-0.broker-ss")])
        asked = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).add_extension(names, False)
        text = asked.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
        spec = {"issuerRef": {"name": "choria-ca"}, "request": base64.b64encode(text).decode()}
        request = {
            "apiVersion": "cert-manager.io/v1",
            "kind": "CertificateRequest",
            "metadata": {"name": "broker-0"},
            "spec": spec,
        }
        account = functools.partial(self.eu.kubectl, "--as=system:serviceaccount:eu:choria-csraccess")
        account("create", "-f", "-", text=json.dumps(request))
        look = ("get", "certificaterequest", "broker-0", "-o", "jsonpath={.status.certificate}")
        until("the request is signed", lambda: account(*look).stdout)
        account("delete", "certificaterequest", "broker-0")
        if account("get", "secrets", check=False).returncode == 0:
            raise Failed("the account can read secrets")

    def lives(self):
        """Yields the remaining lifetime of the certificates that gateways and brokers present."""
        for region in (self.eu, self.us):
            for address in region.addresses("gateway"):
                yield shown.life(address, 7440)
            for address in region.addresses("broker"):
                yield shown.life(address, 4222)

    def kill(self):
        return self.replace(signal.SIGKILL)

    def freeze(self):
        return self.replace(signal.SIGSTOP)

    def replace(self, number):
        """Sends a gateway a signal that it cannot handle, and waits until it is replaced."""
        name = "antiphon-0"
        before = restarts(self.eu.pods()[name])
        self.node.signal(self.eu.pods()[name], number)
        took = until("the gateway is replaced", lambda: restarts(self.eu.pods()[name]) > before)
        ready = took + until("the gateway takes messages again", lambda: is_ready(self.eu.pods()[name]))
        self.eu.settle()
        return f"replaced after {took:.0f} s, ready after {ready:.0f} s"

    def use_vault(self):
        """Lets the gateways of us get their certificates from Vault. Their brokers keep the secret
        that cert-manager made."""
        role, secret = vault.Vault(self.signer.authority, self.us.values.parent).set_up("us")
        self.us.kubectl("create", "secret", "generic", "gateway-approle", f"--from-literal=secret-id={secret}")
        asked = {"enabled": True, "address": vault.ADDRESS, "roleId": role, "role": "antiphon-gateway-us"}
        asked["ca"] = {"secret": "antiphon-broker-tls"}
        self.us.change(
            certManagerIssuer="",
            identity={"vault": {**asked, "secret": {"name": "gateway-approle"}}},
            broker={**self.us.settings["broker"], "tls": {"serverSecret": "antiphon-broker-tls"}},
        )
        self.us.settle()

    def join(self):
        """Adds a region on NATS' chart, and runs `helm test` there."""
        nats.install(os.environ["NATS_CHART"])
        for region in (self.eu, self.us):
            region.change(peers=region.settings["peers"] | {"ap": hosts("ap")})
            region.settle()
        ap = nats.Region("ap", "eu", self.eu.package, self.eu.values.parent)
        ap.prepare(self.signer.authority)
        ap.install()
        ap.settle("antiphon")
        ap.wait_for_nodes()
        ap.helm("test", "antiphon")
        until(
            "the checks of the brokers succeed",
            lambda: passed_in("ap", ap.antiphon(0, "check", "-o", "json", check=False).stdout) >= SEEN,
        )


def passed_in(region: str, document: str) -> set[str]:
    """Returns the codes of the checks that found no fault, and lack only other regions than this one."""
    return {
        check["code"]
        for check in json.loads(document or "{}").get("checks", [])
        if check["state"] == "good"
        or ("(the rest: " in check["result"] and not re.search(rf"\b{region}\b", check["not_checked"]))
    }


def uids(region):
    """Returns the UIDs of the gateways' pods. They distinguish a pod from its successor of the same
    name."""
    return {name: pod["metadata"]["uid"] for name, pod in region.pods().items()}


def restarts(pod):
    return sum(one["restartCount"] for one in pod["status"].get("containerStatuses", []))
