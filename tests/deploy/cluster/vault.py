"""A Vault in the cluster, set up by `deploy/vault/setup` with the CA that the fabric already
trusts."""

import os
import subprocess

import yaml
from chart import ROOT
from cryptography.hazmat.primitives import serialization

from cluster.node import create_namespace, kubectl
from cluster.region import hosts
from cluster.wait import PATIENCE_SECONDS, until

IMAGE, TOKEN = "registry.example.net/vault:2", "root"
HOST = "vault.vault.svc.cluster.local"
ADDRESS = f"https://{HOST}:8200"
PROGRAM = os.environ["VAULT"]
# Development mode starts unsealed. The additional listener is like one in production.
LISTENER = """listener "tcp" {
  address = "0.0.0.0:8200"
  tls_cert_file = "/etc/vault/tls.crt"
  tls_key_file = "/etc/vault/tls.key"
}
"""
COMMAND = ["/usr/bin/vault", "server", "-dev", "-dev-no-store-token", f"-dev-root-token-id={TOKEN}"]
COMMAND += ["-dev-listen-address=127.0.0.1:8300", "-config=/etc/vault/vault.hcl"]


class Vault:
    def __init__(self, authority, folder):
        self.authority = authority
        trust = folder / "vault-ca.crt"
        trust.write_text(authority.pem)
        self.environment = {
            **os.environ,
            "VAULT_ADDR": ADDRESS,
            "VAULT_TOKEN": TOKEN,
            "VAULT_CACERT": str(trust),
            "VAULT": PROGRAM,
        }
        files = {**authority.secret({"dnsNames": [HOST], "usages": ["server auth"]}), "vault.hcl": LISTENER}
        create_namespace("vault")
        kubectl("apply", "-f", "-", text=yaml.safe_dump_all(objects(files)))
        # The kubelet's probe comes first, because repeated starts of Vault's large program would take
        # the CPU time that the server needs.
        kubectl("-n", "vault", "wait", "--for=condition=Ready", "pod/vault", f"--timeout={PATIENCE_SECONDS}s")
        until("Vault answers", lambda: self.vault("status", check=False).returncode == 0)

    def set_up(self, region):
        """Sets up the PKI, and an AppRole for the gateways of a region. Returns its role id and a
        secret id."""
        form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        bundle = self.authority.pem + self.authority.key.private_bytes(*form).decode()
        self.vault("secrets", "enable", "-max-lease-ttl=24h", "pki")
        self.vault("write", "pki/config/ca", "pem_bundle=-", text=bundle)
        named = f"{region}:{','.join(hosts(region))}"
        self.run(
            ROOT / "deploy/vault/setup", "--fabric", "choria", "--region", named, "--ttl", "1h", "--max-ttl", "12h"
        )
        role = f"auth/approle/role/antiphon-gateway-{region}"
        role_id = self.vault("read", "-field=role_id", f"{role}/role-id").stdout
        return role_id, self.vault("write", "-f", "-field=secret_id", f"{role}/secret-id").stdout

    def vault(self, *arguments, **more):
        return self.run(PROGRAM, *arguments, **more)

    def run(self, *command, text=None, check=True):
        done = subprocess.run(command, input=text, env=self.environment, capture_output=True, text=True)
        if check and done.returncode != 0:
            raise RuntimeError(f"{' '.join(map(str, command[:3]))}: {done.stderr}{done.stdout}")
        return done


def objects(files):
    metadata = {"name": "vault", "namespace": "vault", "labels": {"app": "vault"}}
    container = {
        "name": "vault",
        "image": IMAGE,
        "command": COMMAND,
        "resources": {"requests": {"cpu": "250m"}},
        "readinessProbe": {
            "httpGet": {"scheme": "HTTPS", "port": 8200, "path": "/v1/sys/health"},
            "periodSeconds": 2,
            "timeoutSeconds": 10,
        },
        "volumeMounts": [{"name": "files", "mountPath": "/etc/vault"}],
    }
    spec = {"containers": [container], "volumes": [{"name": "files", "secret": {"secretName": "vault"}}]}
    return [
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": files},
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata,
            "spec": {"selector": {"app": "vault"}, "ports": [{"port": 8200}]},
        },
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec},
    ]
