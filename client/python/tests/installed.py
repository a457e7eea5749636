"""The main job of the package, with nothing else installed. ``client/python/check-install`` runs it."""

import os
import sys
import tempfile
from pathlib import Path

import quorate
from quorate.notary import ImmudbWrapper

from tests.harness import Cluster


def main() -> None:
    place = Path(quorate.__file__).parent
    assert place.is_relative_to(sys.prefix), place
    assert (place / "py.typed").exists()
    with tempfile.TemporaryDirectory() as folder, Cluster(Path(folder) / "cluster") as cluster:
        cluster.use_api_key()
        os.environ.update(cluster.variables())
        wrapper, package = ImmudbWrapper(username="ci"), Path(folder) / "app.deb"
        package.write_bytes(b"a package")
        written = wrapper.notarize_file(package)
        assert written["verified"]
        assert wrapper.authenticate_file(package) == written
        package.write_bytes(b"another package")
        assert wrapper.authenticate_file(package) == {"error": "it was never notarized"}
    print(f"{place}: a file was notarized and authenticated, a changed one refused")  # noqa: T201


if __name__ == "__main__":
    main()
