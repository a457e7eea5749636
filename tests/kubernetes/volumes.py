"""Volumes as folders: claims on the disk of one machine, and Secrets and ConfigMaps laid out as the kubelet does it."""

import base64, os, shutil, tempfile

from commands import run
from control_plane import path_of

STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
    "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": "test.example/folders", "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True,
}


class Missing(Exception):
    """A Pod needs something that is not there yet."""


def disk_of(work, claim):
    return work / "disks" / claim["metadata"]["uid"]


def provision(api, work, claim):
    """Makes the volume of a claim on the machine that the scheduler chose, and lets it grow."""
    meta, size, disk = claim["metadata"], claim["spec"]["resources"]["requests"], disk_of(work, claim)
    machine = meta.get("annotations", {}).get("volume.kubernetes.io/selected-node")
    if machine and not disk.exists():
        (disk / "lost+found").mkdir(mode=0o700, parents=True)
        here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}]}
        api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": meta["uid"]}, "spec": {
            "capacity": size, "accessModes": claim["spec"]["accessModes"], "storageClassName": "local",
            "local": {"path": str(disk)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
            "claimRef": {key: meta[key] for key in ["namespace", "name", "uid"]},
        }})
    elif claim["status"].get("capacity", size) != size:
        api.call("PATCH", f"/api/v1/persistentvolumes/{meta['uid']}", {"spec": {"capacity": size}})
        api.call("PATCH", path_of("persistentvolumeclaims", claim) + "/status", {"status": {"capacity": size}})


def entries(api, pod, kind, source):
    """The contents of the Secret or ConfigMap that `source` names."""
    name = source.get("secretName") or source["name"]
    found = api.call("GET", path_of(f"{kind.lower()}s", pod, name))
    if not found and not source.get("optional"):
        raise Missing(f'{kind} "{name}" not found')
    decode = base64.b64decode if kind == "secret" else str.encode
    return {key: decode(value) for key, value in (found or {}).get("data", {}).items()}


def field(pod, reference):
    part, name = reference["fieldPath"].split(".")
    return pod[part][name]


class Volumes:
    """Those of one Pod."""

    def __init__(self, api, work, folder, pod):
        self.api, self.work, self.folder, self.pod = api, work, folder, pod
        self.security = pod["spec"]["securityContext"]
        self.paths, self.projected, self.token = {}, {}, None

    def update(self):
        for volume in self.pod["spec"].get("volumes", []):
            name = volume["name"]
            ((kind, source),) = [item for item in volume.items() if item[0] != "name"]
            if kind == "persistentVolumeClaim":
                self.paths[name] = self.paths.get(name) or self.attach(source)
                continue
            self.paths[name] = self.folder / name
            self.paths[name].mkdir(exist_ok=True)
            if kind == "emptyDir":
                self.paths[name].chmod(0o777)
            elif (files := self.files(kind, source)) != self.projected.get(name):
                self.project(self.paths[name], files, source["defaultMode"])
                self.projected[name] = files

    def attach(self, source):
        disk = disk_of(self.work, self.api.call("GET", path_of("persistentvolumeclaims", self.pod, source["claimName"])))
        group = self.security.get("fsGroup")
        if group and (disk.stat().st_gid != group or self.security.get("fsGroupChangePolicy") != "OnRootMismatch"):
            run("chgrp", "-R", group, disk)
            run("chmod", "-R", "g+rwX", disk)
            run("find", disk, "-type", "d", "-exec", "chmod", "g+s", "{}", "+")
        return disk

    def files(self, kind, source):
        if kind == "projected":
            parts = [self.files(*one) for part in source["sources"] for one in part.items()]
            return {path: content for part in parts for path, content in part.items()}
        if kind == "downwardAPI":
            return {item["path"]: field(self.pod, item["fieldRef"]).encode() for item in source["items"]}
        if kind == "serviceAccountToken":
            account = path_of("serviceaccounts", self.pod, self.pod["spec"]["serviceAccountName"])
            self.token = self.token or self.api.call("POST", f"{account}/token", {"spec": {"expirationSeconds": 86400}})
            return {source["path"]: self.token["status"]["token"].encode()}
        data = entries(self.api, self.pod, kind, source)
        if "items" not in source:
            return data
        return {item["path"]: data[item["key"]] for item in source["items"] if item["key"] in data or not source.get("optional")}

    def project(self, folder, files, mode):
        """Root owns the files, and one link switches from all old ones to all new ones."""
        version = folder / tempfile.mkdtemp(prefix="..", dir=folder)
        version.chmod(0o755)
        for path, content in files.items():
            (version / path).parent.mkdir(parents=True, exist_ok=True)
            (version / path).write_bytes(content)
            (version / path).chmod(mode | (0o440 if "fsGroup" in self.security else 0))
            shutil.chown(version / path, 0, self.security.get("fsGroup", 0))
        (folder / "..next").symlink_to(version.name)
        (folder / "..next").rename(folder / "..data")
        for name in set(os.listdir(version)) - set(os.listdir(folder)):
            (folder / name).symlink_to(f"..data/{name}")
