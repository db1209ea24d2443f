"""Joins the archives of `make image` into one image for several architectures, as a folder with OCI's layout.

python3 deploy/release/image_index.py NEW-FOLDER ARCHIVE...
"""

import hashlib
import json
import sys
import tarfile
from pathlib import Path

INDEX = "application/vnd.oci.image.index.v1+json"


def add_blob(folder: Path, media_type: str, content: bytes) -> dict[str, object]:
    """Stores content under its digest, and returns its descriptor."""
    digest = hashlib.sha256(content).hexdigest()
    (folder / "blobs/sha256" / digest).write_bytes(content)
    return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}


def read(archive: tarfile.TarFile, name: str) -> bytes:
    file = archive.extractfile(name)
    if file is None:
        sys.exit(f"{archive.name!r}: {name} is not a file")
    return file.read()


def add_image(folder: Path, archive: tarfile.TarFile) -> dict[str, object]:
    """Copies the image of an archive, and returns the descriptor of its manifest with its platform."""

    def blob(descriptor: dict[str, str]) -> bytes:
        return read(archive, "blobs/" + descriptor["digest"].replace(":", "/"))

    [descriptor] = json.loads(read(archive, "index.json"))["manifests"]
    manifest = json.loads(blob(descriptor))
    for part in [manifest["config"], *manifest["layers"]]:
        add_blob(folder, part["mediaType"], blob(part))
    config = json.loads(blob(manifest["config"]))
    platform = {"architecture": config["architecture"], "os": config["os"]}
    return {**add_blob(folder, descriptor["mediaType"], blob(descriptor)), "platform": platform}


def index_of(manifests: list[dict[str, object]]) -> bytes:
    return json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}).encode()


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    folder = Path(sys.argv[1])
    (folder / "blobs/sha256").mkdir(parents=True)
    images = []
    for path in sys.argv[2:]:
        with tarfile.open(path) as archive:
            images.append(add_image(folder, archive))
    (folder / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))
    # The layout's own index lists separate images, so that of the architectures is its only entry.
    (folder / "index.json").write_bytes(index_of([add_blob(folder, INDEX, index_of(images))]))


if __name__ == "__main__":
    main()
