"""Runs the tests of deploy/: `make test-deploy`. The last line of its output is 'N passed, N
failed'."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import address
import chart
import dependency
import fabric
import memory
import page
import peers
import persistence
import pod
import readme
import yaml
from chart import CHART, ROOT

HERE = Path(__file__).parent
ANTIPHON = Path(os.environ.get("ANTIPHON", ROOT / "target/debug/antiphon"))
counts = {"passed": 0, "failed": 0}


def check(what, problems):
    """Counts one test, and prints its problems."""
    try:
        problems = list(problems)
    except Exception as error:  # a test that breaks has failed, and the others still run
        problems = [f"{type(error).__name__}: {error}"]
    counts["failed" if problems else "passed"] += 1
    for problem in problems:
        print(f"FAILED {what}: {problem}", flush=True)


def value_sets(folder):
    return sorted((HERE / folder).glob("*.yaml"))


def rendered_sets(authority):
    """Renders every value set, and checks every rendered object."""
    for values in value_sets("values"):
        name = values.stem
        check(f"{name} passes helm lint", lint(values))
        try:
            objects = chart.render(values)
        except chart.Refused as error:
            check(f"{name} renders", [error])
            continue
        for what, problems in chart.CHECKS.items():
            check(f"{name} {what}", problems(objects))
        check(f"{name} opens metrics only to the named sources", chart.metrics_problems(objects, values))
        check(f"{name} has complete notes", notes_problems(values, objects))
        check(f"{name} has configurations that pass config check", config_problems(objects, authority))


def lint(values):
    try:
        chart.helm("lint", "--strict", "--quiet", CHART, "-f", values)
    except chart.Refused as error:
        yield error


def notes_problems(values, objects):
    """Checks the notes that Helm prints. They name each endpoint, or the command that shows it,
    where clients connect, what to run next, and the secrets that the chart does not create. Their
    lists have no gaps."""
    notes = chart.helm("install", "antiphon", CHART, "-n", chart.NAMESPACE, "-f", values, "--dry-run=client")
    notes = notes.split("\nNOTES:\n")[1]
    for place in chart.places(objects):
        told = "get services" if place.startswith("address.pending:") else place.replace("[", "").replace("]", "")
        if told not in notes.replace("[", "").replace("]", ""):
            yield f"{told} is not in {notes}"
    wanted = ["kubectl -n choria rollout status statefulset/", "helm -n choria test antiphon"]
    wanted += [secret for _, secret in chart.needed_secrets(objects)]
    wanted += [
        f"{name}.{chart.NAMESPACE}.svc" for name in chart.of_kind(objects, "Service") if name.endswith("-clients")
    ]
    [gateway] = chart.gateways(objects).values()
    if "/" not in gateway["spec"]["template"]["spec"]["containers"][0]["image"]:
        wanted.append("names no registry")
    yield from (f"{one!r} is not in {notes}" for one in wanted if one not in notes)
    for gap in (", ,", "[,", "<no value>", "%!"):
        if gap in notes:
            yield f"{gap!r} is in {notes}"


def config_problems(objects, authority):
    """Runs `antiphon config check` on each gateway's file, in the folders that its pod mounts."""
    for name, workload in chart.gateways(objects).items():
        template = workload["spec"]["template"]["spec"]
        config = chart.of_kind(objects, "ConfigMap")[name]["data"]
        region = config[f"{name}-0.toml"].split('\nregion = "')[1].split('"')[0]
        made = pod.secrets(objects, authority, region)
        with tempfile.TemporaryDirectory() as folder:
            places = pod.lay_out(template, template["containers"][0], objects, authority, made, folder)
            files = [places["config"] / f"{name}-{one}.toml" for one in range(workload["spec"]["replicas"])]
            done = subprocess.run([ANTIPHON, "config", "check", *files], capture_output=True, text=True)
            if done.returncode != 0:
                yield done.stderr or done.stdout


def refused_sets():
    """Checks that invalid values are refused. The first line of each file has a part of the
    expected message."""
    for values in value_sets("refused"):
        expected = values.read_text().splitlines()[0].removeprefix("# says: ")
        try:
            chart.render(values)
            told = None
        except chart.Refused as error:
            told = str(error)
        missing = told is None or expected not in told
        check(f"{values.stem} is refused", [f"{expected!r} is not in {told!r}"] if missing else [])


def documents():
    check("README.md matches the schema", readme.problems(CHART))
    check("upgrades in the manual wait for ready pods", page.upgrade_problems())
    check("values.yaml has the schema's defaults", default_problems())
    check("the package contains rules and dashboard", package_problems())
    for values in sorted((ROOT / "deploy/helm").glob("*-values.yaml")):
        check(f"{values.name} is YAML", [] if isinstance(yaml.safe_load(values.read_text()), dict) else ["not a map"])


def default_problems():
    schema = json.loads((CHART / "values.schema.json").read_text())
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    for path, value in readme.leaves(schema):
        found = values
        for part in path.split("."):
            found = found[part]
        if found != value.get("default"):
            yield f"{path} is {found!r}, the schema has {value.get('default')!r}"


def stopped_problems():
    """Checks that `stopped` changes only the number of pods."""
    values = HERE / "values/load-balancer-names.yaml"
    before, after = chart.render(values), chart.render(values, "--set", "stopped=1")
    spec = chart.of_kind(after, "StatefulSet")["antiphon"]["spec"]
    if spec["replicas"] != 2:
        yield f"{spec['replicas']} of 3 gateways run"
    spec["replicas"] = 3
    if before != after:
        yield "more than the number of pods changes"


def region_list_problems(authority: pod.Authority) -> Iterator[str]:
    """Checks that gateways accept the signers and the list, and that a new list restarts no pod."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)

        def region(*words: str) -> str:
            command = [ANTIPHON, "region", *words]
            # The command records the signers in the user's configuration folder.
            environment = {**os.environ, "XDG_CONFIG_HOME": name}
            return subprocess.check_output(command, cwd=folder, env=environment, text=True, stdin=subprocess.DEVNULL)

        certificate = pod.secrets([], authority, "eu")["gateway-certificates"]["tls.crt"]
        (folder / "ca.pem").write_text(authority.pem)
        (folder / "eu.pem").write_text(certificate)
        signers = json.dumps([{"keys": [region("key", "operator.key").strip()], "required": 1}])
        request = region("request", "--ca", "ca.pem", "--certificate", "eu.pem", "--gateway", "eu-0=a.example.net")
        (folder / "eu.request").write_text(request)
        (folder / "list").write_text(region("init", "eu.request", "--key", "operator.key"))
        values = HERE / "values/existing-secret.yaml"
        options = ["--set-json", f"regionList.signers={signers}", "--set-file", f"regionList.content={folder}/list"]
        before = chart.render(values, *options)
        yield from config_problems(before, authority)
        for more, refuses in (
            ([], True),
            (["--set=config.regions.unlisted=allow"], False),
            (["--set=identity.names.us={us.example.net}"], False),
        ):
            files = chart.of_kind(chart.render(values, *options, *more), "ConfigMap")["antiphon"]["data"]
            if ('\nunlisted = "refuse"' in files["antiphon-0.toml"]) != refuses:
                yield f"with {more}, unlisted regions are {'admitted' if refuses else 'refused'}"
        region("update", "eu", "--gateway", "eu-1=b.example.net", "--list", "list", "--key", "operator.key")
        after = chart.render(values, *options)
        if chart.of_kind(after, "ConfigMap")["antiphon-regions"]["data"]["list"] != (folder / "list").read_text():
            yield "the list in the ConfigMap differs from the file"
        if chart.gateways(before) != chart.gateways(after):
            yield "a new list changes the pods"


def policy_problems():
    values = HERE / "values/existing-secret.yaml"
    before, after = (chart.render(values, f"--set=policy={text}") for text in ("# one", "# two"))
    if chart.gateways(before) == chart.gateways(after):
        yield "the pods stay the same"


def package_problems():
    """Checks that a packed chart contains the files to which links in its folder lead."""
    with tempfile.TemporaryDirectory() as folder:
        chart.helm("package", CHART, "--destination", folder)
        packed = next(Path(folder).glob("*.tgz"))
        subprocess.run(["tar", "-xzf", packed, "-C", folder], check=True)
        for name in ("files/antiphon.rules.yaml", "dashboards/antiphon.json"):
            if (Path(folder) / "antiphon" / name).read_text() != (CHART / name).read_text():
                yield f"{name} differs"


def main():
    authority = pod.Authority()
    rendered_sets(authority)
    refused_sets()
    documents()
    for what, problems in (*peers.tests(), *memory.tests()):
        check(what, problems)
    for what, problems in dependency.TESTS.items():
        check(what, problems())
    check("stopping a gateway restarts no other", stopped_problems())
    check("a new policy restarts the gateways", policy_problems())
    check("persistence gives each pod a claim", persistence.claim_problems())
    check("the notes warn of an audit log that would not last", persistence.warning_problems())
    check("the notes name what a lone gateway loses at a restart", persistence.loss_problems())
    check("a list of regions reaches the gateways", region_list_problems(authority))
    for what, problems in address.TESTS.items():
        check(what, problems(ANTIPHON))
    for what, problems in fabric.tests(ANTIPHON):
        check(what, problems)
    print(f"{counts['passed']} passed, {counts['failed']} failed")
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
