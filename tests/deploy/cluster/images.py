"""Writes images with the names that the chart uses. Each is an archive with one layer."""

import os
import re
import subprocess
import tarfile
from pathlib import Path

from pack import Archive, image

from cluster.node import KUBECTL, TOOLS

SHELL = ["sh", "cat", "md5sum", "sleep", "kill", "sed", "date"]


def write(path, name, files, **config):
    """Writes an image. `files` maps a path in the image to a file or folder, or to the target of a
    link."""
    layer = Archive(time=0)
    for folder in ("tmp", "etc", "run"):
        entry = tarfile.TarInfo(folder)
        entry.type, entry.mode = tarfile.DIRTYPE, 0o1777
        layer.add(entry)
    for place, source in files.items():
        if isinstance(source, str):
            entry = tarfile.TarInfo(place)
            entry.type, entry.linkname = tarfile.SYMTYPE, source
            layer.add(entry)
        else:
            layer.tar.add(source.resolve(), place, filter=owned_by_root)
    # Not compressed, because that would take minutes for Vault.
    path.write_bytes(image(layer.close(), name, {"Env": ["PATH=/usr/bin:/bin"], **config}, time=0, level=0))
    return path


def owned_by_root(entry):
    entry.uid = entry.gid = 0
    return entry


def program(path, place):
    """Returns the files for a program in an image: the program itself, its shared libraries, and
    the loader that starts it. A program may need a loader without using any library."""
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", path], capture_output=True, text=True).stdout)
    headers = subprocess.run(["readelf", "--program-headers", path], check=True, capture_output=True, text=True).stdout
    libraries += re.findall(r"program interpreter: (/[^]]+)", headers)
    return {place: Path(path), **{one.lstrip("/"): Path(one) for one in libraries}}


def shell():
    return {"bin/busybox": TOOLS / "bin/busybox", **{f"bin/{name}": "busybox" for name in SHELL}}


def all_of(folder, names):
    """Writes all images that the pods need. `names` are those of the gateway, the broker, the image
    with kubectl, and Vault."""
    gateway, broker, client, vault = names
    antiphon, nats, server = (os.environ[name] for name in ("IMAGE_ROOT", "NATS_SERVER", "VAULT"))
    return [
        write(folder / "pause.tar", "localhost/pause:1", shell(), Entrypoint=["/bin/sleep", "1000000000"]),
        write(
            folder / "antiphon.tar",
            gateway,
            {".": Path(antiphon)},
            Entrypoint=["/usr/bin/antiphon"],
            User="65532:65532",
        ),
        write(
            folder / "nats.tar", broker, {**program(nats, "usr/bin/nats-server"), **shell()}, Entrypoint=["nats-server"]
        ),
        write(folder / "kubectl.tar", client, {**program(KUBECTL, "usr/bin/kubectl"), **shell()}),
        write(folder / "vault.tar", vault, {**program(server, "usr/bin/vault"), **shell()}),
    ]
