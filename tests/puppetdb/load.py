"""Sends the facts and catalogs of an inventory file to a PuppetDB, as Puppet does: load.py URL FILE

Adds a node that was deactivated. No source may name it.
"""

import json
import sys
import urllib.parse
import urllib.request
from datetime import UTC, datetime


def now():
    return datetime.now(UTC).isoformat()


def command(url, name, version, certname, payload):
    parameters = {
        "certname": certname,
        "command": name,
        "version": version,
        "producer-timestamp": now(),
        "secondsToWaitForCompletion": 60,
    }
    address = f"{url}/pdb/cmd/v1?{urllib.parse.urlencode(parameters)}"
    request = urllib.request.Request(address, json.dumps(payload).encode())
    request.add_header("content-type", "application/json")
    with urllib.request.urlopen(request) as answer:
        result = json.load(answer)
    if result.get("timed_out") or result.get("error"):
        sys.exit(f"{certname}: {name}: {result}")


def resource(kind, title, tags=()):
    return {
        "type": kind,
        "title": title,
        "exported": False,
        "file": None,
        "line": None,
        "tags": [kind.lower(), *tags],
        "parameters": {},
    }


def capitalised(name):
    return "::".join(part.capitalize() for part in name.split("::"))


def catalog(node):
    resources = [resource("Class", capitalised(name)) for name in node["classes"]]
    resources.append(resource("Class", "main"))
    for agent in node["agents"]:
        tag = f"mcollective_agent_{agent}_server"
        resources.append(resource("File", f"/opt/agents/{agent}.rb", [tag]))
    return {
        "certname": node["name"],
        "version": "1",
        "environment": "production",
        "transaction_uuid": None,
        "catalog_uuid": None,
        "code_id": None,
        "job_id": None,
        "producer": "puppet",
        "producer_timestamp": now(),
        "resources": resources,
        "edges": [],
    }


def facts(node):
    values = node["facts"] | {"mcollective": {"server": {"collectives": node["collectives"]}}}
    return {
        "certname": node["name"],
        "environment": "production",
        "producer": "puppet",
        "producer_timestamp": now(),
        "values": values,
    }


def main(url, file):
    with open(file) as text:
        nodes = json.load(text)["nodes"]
    old = nodes[0] | {"name": "old.eu.example.net"}
    for node in [*nodes, old]:
        name = node["name"]
        command(url, "replace_facts", 5, name, facts(node))
        command(url, "replace_catalog", 9, name, catalog(node))
    reason = {"certname": old["name"], "producer_timestamp": now()}
    command(url, "deactivate_node", 3, old["name"], reason)


main(*sys.argv[1:])
