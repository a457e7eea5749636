"""Signatures and checksums of repository metadata, as gpg, apt-ftparchive and createrepo_c write them."""

import shutil
import tempfile
from collections.abc import Iterator

import pytest

from harness import free_port
from package_managers import Apt, Dnf
from shell import Workspace, eventually, http, require

UNVERIFIED = 10
PAST = "--faked-system-time 20200101T000000!"


@pytest.fixture
def gpg(work: Workspace) -> Iterator[str]:
    """The command for a private home directory. Its keys ours and other are exported as NAME.asc and NAME.gpg."""
    for tool in ["gpg", "gpg-agent", "gpgv"]:
        require(tool)
    # The path of the agent's socket must be short.
    with tempfile.TemporaryDirectory() as home:
        command = f"gpg --homedir {home} --batch --yes --quiet --passphrase ''"
        try:
            for name in ["ours", "other"]:
                work.sh(f"""{command} {PAST} --quick-generate-key {name} ed25519 sign never
                    {command} --export {name} >{name}.gpg; {command} --armor --export {name} >{name}.asc""")
            yield command
        finally:
            work.sh(f"gpgconf --homedir {home} --kill gpg-agent")


def test_an_apt_repository_needs_a_valid_signature_and_every_digest_follows_from_it(work: Workspace, gpg: str) -> None:
    apt = Apt(work)
    apt.build("app")
    source, _ = apt.publish()
    suite = apt.dir / "ours/dists/stable"
    release, inline, index = suite / "Release", suite / "InRelease", suite / "main/binary-all/Packages.xz"

    def sign(options: str = "-u ours") -> None:
        work.sh(f"{gpg} {options} --clearsign -o {inline} {release}")

    def refused(keyring: str = "ours.gpg", place: str = source) -> str:
        return work.sh(f"quorate notarize {place} --keyring {keyring}", UNVERIFIED)

    work.sh(f"quorate notarize {source}")
    assert "neither InRelease nor Release.gpg" in refused()
    work.sh(f"{gpg} -u ours --armor --detach-sign -o {release}.gpg {release}")
    assert work.json(f"quorate notarize {source} --keyring ours.gpg")["warnings"] == []
    original = release.read_text()
    release.write_text(f"{original}Label: changed\n")
    assert "does not match the contents" in refused()
    assert "--keyring" in work.sh(f"quorate notarize {source}", 2)
    work.sh(f"quorate notarize {source} --no-signature-check")

    # A distribution signs with several keys, and its key files have a description and several blocks.
    sign("-u other -u ours")
    work.write("keys", (b"pub ed25519\n" + work.read("other.asc") + work.read("ours.asc")).replace(b"\n", b"\r\n"))
    work.sh(f"quorate notarize {source}/main/binary-all --keyring ours.asc")
    assert "lists no SHA-256" in refused(place=f"{source}/contrib")
    assert "no signature of its own" in refused(place=f"apt://{index}")
    sign()
    work.sh(f"quorate notarize {source} --keyring keys")
    assert "not in the keyring" in refused("other.asc")
    signed = inline.read_text()
    for changed in [f"{original}\n{signed}", f"{signed}\n{original}", signed.replace("changed", "edited"), original]:
        inline.write_text(changed)
        refused()
    sign("-u ours --digest-algo SHA1")
    assert "weak digest" in refused()

    work.sh(f"""{gpg} {PAST} --quick-generate-key old ed25519 sign 1d; {gpg} --export old >old.gpg
        sed 's/^:-/-/' $(grep -l ' other$' {gpg.split()[2]}/openpgp-revocs.d/*) >revocation""")
    sign(f"{PAST} -u old")
    assert "key has expired" in refused("old.gpg")
    sign("-u other")
    work.sh(f"{gpg} --import revocation; {gpg} --export other >revoked.gpg")
    assert "is revoked" in refused("other.gpg --keyring revoked.gpg")

    release.write_text(f"Valid-Until: Wed, 01 Jan 2020 00:00:00 UTC\n{original}")
    sign()
    assert "expired on Wed, 01 Jan 2020" in refused()
    release.write_text(f"Suite: unstable\n{original}")
    sign()
    assert 'the suite "unstable"' in refused()
    release.write_text("Suite: stable\n")
    sign()
    assert "lists no SHA-256" in refused()
    release.write_text(original)
    sign()
    index.write_bytes(index.read_bytes() + bytes(4))
    assert "SHA-256 is not" in work.sh(f"quorate notarize {source} --keyring ours.gpg", 1)

    assert "no OpenPGP public key" in work.sh(f"quorate notarize {source} --keyring {release}", 2)
    assert "none is named" in work.sh(f"quorate notarize {release} --keyring ours.gpg", 2)
    without_gpgv = f"q=$(command -v quorate); PATH=/nonexistent $q notarize {source} --keyring ours.gpg"
    assert "cannot run gpgv" in work.sh(without_gpgv, 2)


def test_an_apt_repository_with_only_sha512_is_downloaded(work: Workspace) -> None:
    apt, port = Apt(work), free_port()
    file = apt.build("app")
    only = "--no-md5 --no-sha1 --no-sha256"
    work.sh(f"""cd {apt.dir}/ours; mkdir -p dists/stable/main/binary-all
        apt-ftparchive {only} packages pool >dists/stable/main/binary-all/Packages
        apt-ftparchive {only} release dists/stable >Release; mv Release dists/stable; ! grep -r SHA256 dists""")
    work.start(f"python3 -m http.server {port} --bind 127.0.0.1 --directory {apt.dir}/ours")
    eventually(lambda: http("GET", f"http://127.0.0.1:{port}").ok)
    notarize = f"quorate notarize apt://http://127.0.0.1:{port}/dists/stable"
    apt.use_source(f"http://127.0.0.1:{port}")
    apt.configure(("*", ""))
    apt.install("app", refused=True)
    work.sh(notarize)
    apt.install("app")

    content = file.read_bytes()
    for changed, problem in [(content[::-1], "SHA-512 is not"), (content + b"x", "larger than")]:
        file.write_bytes(changed)
        assert problem in work.sh(notarize, 1)
    file.unlink()
    assert "does not exist" in work.sh(notarize, 1)


def test_a_signed_yum_repository_with_only_sha512(work: Workspace, gpg: str) -> None:
    dnf = Dnf(work)
    file = dnf.build("app")
    repository = dnf.dir / "ours"
    repomd = repository / "repodata/repomd.xml"
    work.sh(f"createrepo_c --no-database --checksum sha512 {repository}")
    notarize = f"quorate notarize yum://{repository} --keyring ours.asc"
    assert "repomd.xml.asc cannot be verified" in work.sh(notarize, UNVERIFIED)
    work.sh(f"{gpg} -u ours --armor --detach-sign {repomd}; {notarize}; quorate authenticate {file}")

    shutil.copy(repomd, next(repomd.parent.glob("*-primary.xml*")))
    assert "SHA-512 is not" in work.sh(notarize, 1)
    repomd.write_text(f"{repomd.read_text()}\n")
    assert "does not match the contents" in work.sh(notarize, UNVERIFIED)
