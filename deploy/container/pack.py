"""Packs the files of the container image as one file, without a container tool.

    python3 deploy/container/pack.py FOLDER ARCHIVE NAME:TAG      (best by `make image`)

The archive has the layout of OCI images, and the manifest that older versions of Docker read. So `docker load`,
`podman load` and `skopeo copy oci-archive:ARCHIVE …` accept it. Equal files give an equal archive.
"""

import gzip
import hashlib
import io
import json
import os
import platform
import subprocess
import sys
import tarfile
from pathlib import Path
from time import gmtime, strftime

CONFIG = {
    "User": "65532:65532",
    "Entrypoint": ["/usr/bin/antiphon"],
    "Cmd": ["gateway", "run", "--config", "/etc/antiphon/gateway.toml"],
}
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


class Archive:
    """A tar archive whose entries all have the same owner and time."""

    def __init__(self, time: int) -> None:
        self.time = time
        self.bytes = io.BytesIO()
        self.tar = tarfile.TarFile(fileobj=self.bytes, mode="w", format=tarfile.PAX_FORMAT)

    def add(self, entry: tarfile.TarInfo, content: bytes = b"") -> None:
        entry.mtime, entry.uid, entry.gid, entry.uname, entry.gname = self.time, 0, 0, "", ""
        entry.size = len(content)
        self.tar.addfile(entry, io.BytesIO(content))

    def add_blob(self, content: bytes) -> str:
        """Adds content under its digest, and returns the digest."""
        digest = hashlib.sha256(content).hexdigest()
        self.add(tarfile.TarInfo(f"blobs/sha256/{digest}"), content)
        return digest

    def close(self) -> bytes:
        self.tar.close()
        return self.bytes.getvalue()


def layer(folder: Path, time: int) -> bytes:
    archive = Archive(time)
    for path in sorted(folder.rglob("*")):
        entry = archive.tar.gettarinfo(path, str(path.relative_to(folder)))
        archive.add(entry, path.read_bytes() if entry.isreg() else b"")
    return archive.close()


def full_name(name: str) -> str:
    """Returns the name of an image with its registry, as Docker completes it."""
    registry, slash, _ = name.partition("/")
    if not slash:
        return f"docker.io/library/{name}"
    return name if registry == "localhost" or "." in registry or ":" in registry else f"docker.io/{name}"


def image(files: bytes, name: str, config: dict[str, object], time: int, level: int = 9, machine: str = "") -> bytes:
    """Returns the archive of an image whose only layer is the tar archive `files`.

    `level` is that of gzip. `machine` is the architecture of its programs, if it is not that of this machine.
    """
    description = {
        "created": strftime("%Y-%m-%dT%H:%M:%SZ", gmtime(time)),
        "architecture": ARCHITECTURES[machine or platform.machine()],
        "os": "linux",
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(files).hexdigest()}"]},
    }
    archive = Archive(time)

    def blob(kind: str, content: bytes) -> dict[str, object]:
        digest = archive.add_blob(content)
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    def add_json(path: str, value: object) -> None:
        archive.add(tarfile.TarInfo(path), json.dumps(value).encode())

    layer_blob = blob("layer.v1.tar+gzip", gzip.compress(files, level, mtime=0))
    config_blob = blob("config.v1+json", json.dumps(description).encode())
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config_blob,
        "layers": [layer_blob],
    }
    manifest_blob = blob("manifest.v1+json", json.dumps(manifest).encode())
    # containerd, and Docker with containerd's store, find an image only by its full name.
    manifest_blob["annotations"] = {
        "io.containerd.image.name": full_name(name),
        "org.opencontainers.image.ref.name": name.rpartition(":")[2],
    }
    add_json("oci-layout", {"imageLayoutVersion": "1.0.0"})
    add_json("index.json", {"schemaVersion": 2, "manifests": [manifest_blob]})
    paths = [str(part["digest"]).replace("sha256:", "blobs/sha256/") for part in (config_blob, layer_blob)]
    add_json("manifest.json", [{"Config": paths[0], "RepoTags": [name], "Layers": paths[1:]}])
    return archive.close()


def main() -> None:
    # A colon before the last slash is that of the registry's port.
    if len(sys.argv) != 4 or ":" not in sys.argv[3].rpartition("/")[2]:
        sys.exit("usage: python3 deploy/container/pack.py FOLDER ARCHIVE NAME:TAG")
    folder, archive, name = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
    if not (folder / "usr/bin/antiphon").is_file():
        sys.exit(f"{folder} does not contain usr/bin/antiphon: use make image")
    archive.parent.mkdir(parents=True, exist_ok=True)
    time = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))
    script = Path(__file__).resolve().parents[1] / "package/machine"
    machine = subprocess.check_output([script, folder / "usr/bin/antiphon"], text=True).strip()
    archive.write_bytes(image(layer(folder, time), name, CONFIG, time, machine=machine))
    print(archive)


if __name__ == "__main__":
    main()
