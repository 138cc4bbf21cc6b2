#!/usr/bin/env python3
"""Prints a CycloneDX SBOM of the `torii` binary for TARGET, based on `cargo metadata` and Cargo.lock.

Usage: deploy/package/sbom.py TARGET > torii.cdx.json
"""

import json
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ROOT_PACKAGE = "torii-cli"


def purl(package):
    return f"pkg:cargo/{package['name']}@{package['version']}"


def main():
    target = sys.argv[1]
    command = ["cargo", "metadata", "--format-version=1", "--locked", f"--filter-platform={target}"]
    metadata = json.loads(subprocess.run(command, cwd=ROOT, check=True, capture_output=True).stdout)
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    lock = (ROOT / "Cargo.lock").read_text()
    checksums = dict(
        ((name, version), digest)
        for name, version, digest in re.findall(
            r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"', lock
        )
    )

    # Include normal and build dependencies, but not dev-dependencies.
    root = next(id for id, package in packages.items() if package["name"] == ROOT_PACKAGE)
    dependencies, pending = {}, [root]
    while pending:
        id = pending.pop()
        if id in dependencies:
            continue
        dependencies[id] = sorted(
            {
                dep["pkg"]
                for dep in nodes[id]["deps"]
                if any(kind["kind"] in (None, "build") for kind in dep["dep_kinds"])
            }
        )
        pending.extend(dependencies[id])

    def component(id):
        package = packages[id]
        entry = {
            "type": "application" if id == root else "library",
            "bom-ref": purl(package),
            "name": "torii" if id == root else package["name"],
            "version": package["version"],
            "purl": purl(package),
        }
        if package["license"]:
            entry["licenses"] = [{"expression": package["license"].replace("/", " OR ")}]
        digest = checksums.get((package["name"], package["version"]))
        if digest:
            entry["hashes"] = [{"alg": "SHA-256", "content": digest}]
        return entry

    ids = sorted(dependencies, key=lambda id: (packages[id]["name"], packages[id]["version"]))
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "component": component(root),
            "properties": [{"name": "target", "value": target}],
        },
        "components": [component(id) for id in ids if id != root],
        "dependencies": [
            {"ref": purl(packages[id]), "dependsOn": [purl(packages[dependency]) for dependency in dependencies[id]]}
            for id in ids
        ],
    }
    json.dump(document, sys.stdout, indent=1)
    print()


if __name__ == "__main__":
    main()
