"""Volumes as directories: claims on one machine or in one zone, and Secrets and ConfigMaps laid out as the kubelet does it."""

import base64
import contextlib
import os
import pathlib
import re
import shutil
import stat
import tempfile

from addresses import HOST
from control_plane import path_of

ZONE = "topology.kubernetes.io/zone"
# For each storage class, the label of the machines that can attach a volume.
TOPOLOGY = {"local": "kubernetes.io/hostname", "zonal": ZONE}
STORAGE_CLASSES = [{
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
    "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": str(name == "local").lower()}},
    "provisioner": "test.example/directories", "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True,
} for name in TOPOLOGY]


class Missing(Exception):
    """A Pod needs something that is not there yet."""


def provision(api, work, claim, nodes):
    """Makes the volume of a claim where the scheduler chose, and lets it grow."""
    meta, size, kind = claim["metadata"], claim["spec"]["resources"]["requests"], claim["spec"].get("storageClassName")
    disk = work / "disks" / meta["uid"]
    node = nodes.named(meta.get("annotations", {}).get("volume.kubernetes.io/selected-node"))
    if node and kind in TOPOLOGY and not disk.exists():
        (disk / "lost+found").mkdir(mode=0o700, parents=True)
        here = {"matchExpressions": [{"key": TOPOLOGY[kind], "operator": "In", "values": [node["metadata"]["labels"][TOPOLOGY[kind]]]}]}
        source = {"local": {"path": str(disk)}} if kind == "local" else {"csi": {"driver": "test.example", "volumeHandle": disk.name}}
        api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": disk.name}, "spec": source | {
            "capacity": size, "accessModes": claim["spec"]["accessModes"], "storageClassName": kind,
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
            "claimRef": {key: meta[key] for key in ["namespace", "name", "uid"]},
        }})
    elif claim["status"].get("capacity", size) != size:
        api.call("PATCH", f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}", {"spec": {"capacity": size}})
        api.call("PATCH", path_of("persistentvolumeclaims", claim) + "/status", {"status": {"capacity": size}})


def entries(api, pod, kind, source):
    """The contents of the Secret or ConfigMap that `source` names."""
    name = source.get("secretName") or source["name"]
    found = api.call("GET", path_of(f"{kind.lower()}s", pod, name)) or {}
    if not found and not source.get("optional"):
        raise Missing(f'{kind.lower()} "{name}" not found')
    decode = base64.b64decode if kind == "secret" else str.encode
    binary = {key: base64.b64decode(value) for key, value in found.get("binaryData", {}).items()}
    return binary | {key: decode(value) for key, value in found.get("data", {}).items()}


def field(pod, reference):
    """A value of the downward API."""
    part, name, key = re.fullmatch(r"(\w+)\.(\w+)(?:\['(.+)'\])?", reference["fieldPath"]).groups()
    if part == "status":
        # The lists podIPs and hostIPs are separated by commas, and have one entry in a cluster of one address family.
        return {"podIP": pod.address, "hostIP": HOST}[name.removesuffix("s")]
    if name not in ["labels", "annotations"]:
        return pod.object[part][name]
    values = pod.object[part].get(name, {})
    return values.get(key, "") if key else "\n".join(f'{key}="{value}"' for key, value in sorted(values.items()))


def give_to_group(root, group):
    """What the kubelet does for fsGroup."""
    for directory, _, files in os.walk(root):
        for path, bits in [(directory, 0o2770), *[(os.path.join(directory, name), 0o660) for name in files]]:
            # A running container may delete a file meanwhile.
            with contextlib.suppress(FileNotFoundError):
                os.lchown(path, -1, group)
                if not os.path.islink(path):
                    os.chmod(path, stat.S_IMODE(os.stat(path).st_mode) | bits)


class Volumes:
    """Those of one Pod."""

    def __init__(self, pod):
        self.pod, self.api, self.group = pod, pod.kubelet.api, pod.security.get("fsGroup")
        self.paths, self.projected, self.disks, self.token = {}, {}, [], None

    def update(self):
        """Sets up every volume that it can. Like the kubelet, it keeps the old files of a Secret that has been deleted."""
        problems = []
        for volume in self.pod.object["spec"].get("volumes", []):
            ((kind, source),) = [item for item in volume.items() if item[0] != "name"]
            try:
                self.set_up(volume["name"], kind, source)
            except Missing as missing:
                problems.append(f'MountVolume.SetUp failed for volume "{volume["name"]}" : {missing}')
        if problems:
            raise Missing(problems[0])

    def set_up(self, name, kind, source):
        if kind == "persistentVolumeClaim":
            self.paths[name] = self.paths.get(name) or self.attach(source)
            return
        if name not in self.paths:
            self.paths[name] = self.pod.folder / "volumes" / name
            self.paths[name].mkdir(parents=True)
            self.paths[name].chmod(0o777)
            if self.group is not None:
                give_to_group(self.paths[name], self.group)
        if kind != "emptyDir" and (files := self.files(kind, source, source["defaultMode"])) != self.projected.get(name):
            self.project(self.paths[name], files)
            self.projected[name] = files

    def attach(self, source):
        claim = self.api.call("GET", path_of("persistentvolumeclaims", self.pod.object, source["claimName"]))
        if not claim or "volumeName" not in claim["spec"]:
            raise Missing(f"the claim {source['claimName']} is not bound")
        disk = self.pod.kubelet.work / "disks" / claim["spec"]["volumeName"]
        with self.pod.kubelet.attaching:
            users = [pod for pod in self.pod.kubelet.workers if disk in pod.volumes.disks and pod.machine != self.pod.machine]
            if users and "ReadWriteMany" not in claim["spec"]["accessModes"]:
                raise Missing(f"Multi-Attach error: the volume is still attached to {users[0].machine}")
            self.disks.append(disk)
        is_matching = disk.stat().st_gid == self.group and disk.stat().st_mode & 0o2770 == 0o2770
        if self.group is not None and not (is_matching and self.pod.security.get("fsGroupChangePolicy") == "OnRootMismatch"):
            give_to_group(disk, self.group)
        return disk

    def apply_group(self):
        """Applies fsGroup to the claims again, as a restarted kubelet or a CSI driver may do under a running Pod."""
        assert self.group is not None and self.disks, "this Pod has no fsGroup, or no claim"
        for disk in self.disks:
            give_to_group(disk, self.group)

    def source(self, name, sub_path):
        """What a container mounts. Links are resolved now, so a subPath stays with the present version of a Secret."""
        path = self.paths[name] / sub_path
        if not path.exists():
            path.mkdir(parents=True)
            path.chmod(stat.S_IMODE(self.paths[name].stat().st_mode))
        return path.resolve()

    def files(self, kind, source, mode):
        """The content and the mode of each path."""
        if kind == "projected":
            parts = [self.files(*one, mode) for part in source["sources"] for one in part.items()]
            return {path: file for part in parts for path, file in part.items()}
        if kind == "downwardAPI":
            return {item["path"]: (field(self.pod, item["fieldRef"]).encode(), item.get("mode", mode)) for item in source["items"]}
        if kind == "serviceAccountToken":
            account = path_of("serviceaccounts", self.pod.object, self.pod.object["spec"]["serviceAccountName"])
            request = {"expirationSeconds": 86400, "audiences": [source["audience"]] if "audience" in source else []}
            self.token = self.token or self.api.call("POST", f"{account}/token", {"spec": request}, absent=(403, 404))
            if not self.token:
                raise Missing("failed to fetch token")
            return {source["path"]: (self.token["status"]["token"].encode(), mode)}
        assert kind in ["secret", "configMap"], f"the test cluster has no volumes of the kind {kind}"
        data = entries(self.api, self.pod.object, kind, source)
        items = source.get("items") or [{"key": key, "path": key} for key in data]
        if (absent := [item["key"] for item in items if item["key"] not in data]) and not source.get("optional"):
            raise Missing(f"references non-existent {kind} key: {absent[0]}")
        return {item["path"]: (data[item["key"]], item.get("mode", mode)) for item in items if item["key"] in data}

    def project(self, directory, files):
        """The kubelet's atomic writer: root owns the files, one link switches to the new version, and the old one is deleted."""
        data = directory / "..data"
        old = data.resolve() if data.exists() else None
        version = pathlib.Path(tempfile.mkdtemp(prefix="..", dir=directory))
        version.chmod(0o755)
        for path, (content, mode) in files.items():
            (version / path).parent.mkdir(parents=True, exist_ok=True)
            (version / path).write_bytes(content)
            (version / path).chmod(mode | (0 if self.group is None else 0o440))
            os.chown(version / path, 0, self.group or 0)
            if self.pod.kubelet.has_private_files:
                (version / path).chmod(0o400)
                os.chown(version / path, self.pod.security["runAsUser"], -1)
        (directory / "..next").symlink_to(version.name)
        (directory / "..next").rename(data)
        for name in set(os.listdir(version)) - set(os.listdir(directory)):
            (directory / name).symlink_to(f"..data/{name}")
        if old:
            for name in set(os.listdir(old)) - set(os.listdir(version)):
                if (directory / name).is_symlink():
                    (directory / name).unlink()
            shutil.rmtree(old)
