"""Implements pod volumes as directories. Secrets and ConfigMaps are written at pod start and refreshed periodically."""

import base64
import os
import threading

from api import ApiError


class VolumeSourceMissing(Exception):
    """A required Secret or ConfigMap does not exist yet."""


def prepare_volumes(pod):
    """Creates the pod's volumes and returns their directories by volume name."""
    directories = {}
    for volume in pod.spec.get("volumes", []):
        claim = volume.get("persistentVolumeClaim")
        if claim:
            # A persistent volume outlives the pod.
            directory = pod.node.dir / "claims" / pod.meta["namespace"] / claim["claimName"]
        else:
            directory = pod.dir / "volumes" / volume["name"]
        directory.mkdir(parents=True, exist_ok=True)
        if claim or "emptyDir" in volume:
            group = pod.spec.get("securityContext", {}).get("fsGroup", -1)
            os.chown(directory, -1, group)
            os.chmod(directory, 0o2775 if claim else 0o1777)
        else:
            write_files(pod, volume, directory)
            threading.Thread(target=refresh_files, args=(pod, volume, directory), daemon=True).start()
        directories[volume["name"]] = directory
    return directories


def refresh_files(pod, volume, directory):
    while not pod.terminating.wait(2):
        try:
            write_files(pod, volume, directory)
        except (VolumeSourceMissing, OSError, ApiError):
            pass


def write_files(pod, volume, directory):
    for source in volume.get("projected", {}).get("sources", [volume]):
        for name, content in source_files(pod, source).items():
            path = directory / name
            if not path.exists() or path.read_bytes() != content:
                temp_path = directory / f"..{name}"
                temp_path.write_bytes(content)
                temp_path.rename(path)


def source_files(pod, source):
    namespace = pod.meta["namespace"]
    if "secret" in source:
        spec = source["secret"]
        secret = get_source(pod, "secrets", spec, spec.get("secretName") or spec.get("name"))
        return project_items(spec, {name: base64.b64decode(data) for name, data in secret.get("data", {}).items()})
    if "configMap" in source:
        spec = source["configMap"]
        return project_items(
            spec,
            {
                name: text.encode()
                for name, text in get_source(pod, "configmaps", spec, spec["name"]).get("data", {}).items()
            },
        )
    if "serviceAccountToken" in source:
        account = pod.spec["serviceAccountName"]
        reference = {"apiVersion": "v1", "kind": "Pod", "name": pod.meta["name"], "uid": pod.meta["uid"]}
        request = {"spec": {"audiences": [], "expirationSeconds": 3607, "boundObjectRef": reference}}
        if not hasattr(pod, "token"):
            path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
            pod.token = pod.node.api.request("POST", path, request)["status"]["token"]
        return {source["serviceAccountToken"]["path"]: pod.token.encode()}
    if "downwardAPI" in source:
        return {
            item["path"]: pod.field(item["fieldRef"]["fieldPath"]).encode() for item in source["downwardAPI"]["items"]
        }
    raise ValueError(f"unsupported volume type: {source}")


def project_items(spec, content):
    """Maps keys to file names according to the volume's `items`. Without `items`, returns all keys."""
    return {item["path"]: content[item["key"]] for item in spec["items"]} if "items" in spec else content


def get_source(pod, kind, spec, name):
    resource = pod.node.api.get(f"/api/v1/namespaces/{pod.meta['namespace']}/{kind}/{name}")
    if resource is None and not spec.get("optional"):
        raise VolumeSourceMissing(f"{kind} {name}")
    return resource or {}
