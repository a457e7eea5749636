"""The registries from which the guest pulls: one that needs a login, and one with the same images that does not."""

import json
import socket
from pathlib import Path

from addresses import HOST
from commands import run, start, until

PRIVATE, PUBLIC = "registry.example", "registry.example:5000"
USER, PASSWORD, BCRYPT = "ci", "secret", "$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Registry:
    def __init__(self, work: Path) -> None:
        self.work = work
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=registry",
            "-CA", work / "ca.crt", "-CAkey", work / "ca.key", "-addext", f"subjectAltName=DNS:{PRIVATE}",
            "-addext", "basicConstraints=CA:FALSE", "-keyout", work / "registry.key", "-out", work / "registry.crt")
        (work / "htpasswd").write_text(f"{USER}:{BCRYPT}\n")
        self.serve(443, auth={"htpasswd": {"realm": "test", "path": str(work / "htpasswd")}})
        self.serve(5000)

    def serve(self, port: int, **settings: object) -> None:
        tls = {"certificate": str(self.work / "registry.crt"), "key": str(self.work / "registry.key")}
        storage = {"filesystem": {"rootdirectory": str(self.work / "registry")}}
        path = self.work / f"registry-{port}.json"
        path.write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": f"{HOST}:{port}", "tls": tls}} | settings))
        start(self.work / "logs" / path.stem, "docker-registry", "serve", path)
        until("the registry listens", lambda: is_listening(port))

    def push(self, image: str, name: str) -> str:
        """Returns the digest."""
        run("buildah", "push", "--digestfile", self.work / "digest", image, f"docker://{PUBLIC}/{name}")
        return (self.work / "digest").read_text()

    def push_sleeper(self, name: str) -> str:
        """Pushes a new image that only waits, and returns its digest."""
        container = run("buildah", "from", "--pull-never", "localhost/quorate-base").strip()
        run("buildah", "config", "--user=65532", '--entrypoint=["/bin/sleep", "infinity"]', container)
        return self.push(run("buildah", "commit", "--quiet", "--rm", container).strip(), name)

    def create_pull_secret(self, namespace: str) -> None:
        run("kubectl", "-n", namespace, "create", "secret", "docker-registry", "registry",
            f"--docker-server={PRIVATE}", f"--docker-username={USER}", f"--docker-password={PASSWORD}")
