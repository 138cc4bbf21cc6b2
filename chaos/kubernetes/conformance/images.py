"""Builds the backend images that the suite's manifests name, and imports them into a node."""

import hashlib
import io
import json
import platform
import re
import subprocess
import tarfile


def import_images(cluster, source, programs):
    """Imports one image per entry of `programs`, a map from image name to binary, with all tags used in `source`."""
    manifests = "".join(path.read_text() for path in source.glob("**/*.yaml"))
    for name, program in programs.items():
        archive = cluster.dir / f"{name}.tar"
        write_image(archive, program, sorted(set(re.findall(rf"image: (\S+/{name}:\S+)", manifests))))
        cluster.node.ctr("images", "import", archive)
        archive.unlink()


def write_image(path, program, tags):
    """Writes an archive in the format of `docker save`, whose only layer has the program and its shared libraries."""
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", program], capture_output=True, text=True).stdout)
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as files:
        files.add(program, "program")
        for library in libraries:
            files.add(library)
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "os": "linux",
        "config": {"Entrypoint": ["/program"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": tags, "Layers": ["layer.tar"]}]
    contents = {
        "layer.tar": layer.getvalue(),
        "config.json": json.dumps(config).encode(),
        "manifest.json": json.dumps(manifest).encode(),
    }
    with tarfile.open(path, "w") as archive:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
