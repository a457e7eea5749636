"""The routine tasks of docs/operations/{members,keys,hardening,retention}.md and docs/sigstore.md."""

import contextlib
import shutil
import signal
from datetime import UTC, datetime

from second_year.checks import gateway_serves_the_log_and_the_api
from second_year.machines import destroy, install, metric, wait


def work_with_cosignatures_of(new, work, random):
    """Stops another node, so that each receipt needs the new one, and each service learns its address at once."""
    resting = random.choice([node for node in work.site.nodes if node is not new])
    resting.stop()
    work.do_round()
    gateway_serves_the_log_and_the_api(work)
    resting.start()
    resting.wait_ready()
    work.services.catch_up()


def replace_every_node(work, random):
    site, admin = work.site, work.site.admin
    # At least one node has failed before it is replaced, and at least one is still running.
    failures = random.sample([True, False, random.random() < 0.5], 3)
    for old, has_failed in zip(random.sample(site.nodes, 3), failures, strict=True):
        new = site.node(max(node.number for node in site.nodes) + 1)
        if has_failed:
            destroy(old)
        invitation = f"invitation-{new.number}"
        admin.sh(f"quorate member invite --authority cluster/authority --host {new.host} --out {invitation}")
        work.outsider.sh(f"quorate join --invite {admin.dir / invitation} --dir {new.directory}")
        new.start()
        admin.sh(f"quorate member add {new.number} && quorate member replace {old.number} --by {new.number}")
        if not has_failed:
            destroy(old)
        new.wait_ready()
        site.nodes[site.nodes.index(old)] = new
        site.announce_endpoints()
        work_with_cosignatures_of(new, work, random)


@contextlib.contextmanager
def reloading(node):
    """Makes the node use the TLS files that the block has changed, for both its server and its peer certificate."""
    taken = r'quorate_certificate_reloads_total{certificate="\w+",result="taken"}'
    before = metric(node.http, taken)
    yield
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: metric(node.http, taken) >= before + 2)


def renew_operator_certificate(admin, authority):
    admin.sh(f"quorate certificates renew --authority {authority} --within 1000 cluster/operator")
    previous = "--cert cluster/operator/previous.crt --cert-key cluster/operator/previous.key"
    admin.sh(f"quorate hardening add-key cluster/operator/operator.crt {previous}")
    admin.sh("quorate access revoke operator --certificate cluster/operator/previous.crt")
    assert "revoked" in admin.sh(f"quorate access list {previous}", code=1)
    admin.sh("rm cluster/operator/previous.*")


def rotate_the_authority(work, random):
    site, admin = work.site, work.site.admin

    def certificate_dates():
        upkeep = [replica["upkeep"] for replica in admin.json("quorate status")["replicas"]]
        return {it[field] for it in upkeep for field in ("server_certificate_ends", "peer_certificate_ends")}

    admin.sh("quorate init --name year.example/authority-2 --node 1=localhost --out new")
    admin.sh("cat cluster/authority/authority.crt new/authority/authority.crt > both.crt")
    install(admin.dir / "both.crt", site.public / "authority.crt")
    for node in site.nodes:
        with reloading(node):
            install(admin.dir / "both.crt", node.directory / "tls/authority.crt")

    old_dates = certificate_dates()
    for node in site.nodes:
        with reloading(node):
            admin.sh(f"quorate certificates renew --authority new/authority --within 1000 {node.directory}")
    renew_operator_certificate(admin, "new/authority")
    wait(lambda: certificate_dates().isdisjoint(old_dates))

    admin.sh("mv cluster/authority retired-authority && mv new/authority cluster/ && rm -r new")
    for directory in (site.public, *(node.directory / "tls" for node in site.nodes)):
        install(admin.dir / "cluster/authority/authority.crt", directory / "authority.crt")
    for node in random.sample(site.nodes, 3):
        node.stop()
        node.start()
        node.wait_ready()
    retired = admin.run("quorate checkpoint --cacert retired-authority/authority.crt --timeout 1s", code=None)
    assert retired.returncode != 0, "the nodes still present certificates of the old CA"
    work.services.public_reader.subscribe()


def rotate_api_keys(work):
    site = work.site
    for name, shell in site.clients.items():
        old_id = site.key_ids[name]
        shutil.copy(shell.dir / "api.key", shell.dir / "revoked.key")
        site.issue_key(name)
        site.admin.sh(f"quorate access revoke {name} --key {old_id}")
    assert "revoked" in work.app.sh("quorate checkpoint --api-key-file revoked.key", code=1)


def rotate_operator_certificate(work):
    renew_operator_certificate(work.site.admin, "cluster/authority")


def rotate_recovery_key(work):
    admin, key = work.site.admin, "--cert {0}/recovery.crt --cert-key {0}/recovery.key".format
    admin.sh(f"quorate hardening rotate-recovery-key --recovery-dir recovery-2 {key('cluster/recovery')}")
    admin.sh(f"quorate access list {key('recovery-2')}")
    admin.sh(f"quorate access list {key('cluster/recovery')}", code=1)


def rotate_signer(work):
    admin, old = work.site.admin, work.release_key
    work.release_key = "release-next"
    admin.sh(f"quorate sigstore rotate release --key {work.new_cosign_key(work.release_key)}")
    admin.sh(f"quorate sigstore untrust --key {work.ci.dir}/{old}.pub --since 0s")
    late = work.artifact("signed-with-the-retired-key")
    assert "untrusted" in work.sign_blob(late, old, code=1)
    work.refused[late] = "unknown"


def rotate_log_key(work):
    gateway = work.services.gateway
    work.site.admin.sh(f"quorate sigstore rotate-log --out {gateway.files}")
    gateway.wait_until_signing()


def rotate_every_key(work, random):
    rotations = [rotate_api_keys, rotate_operator_certificate, rotate_recovery_key, rotate_signer, rotate_log_key]
    for rotate in random.sample(rotations, len(rotations)):
        rotate(work)


def run_retention(work, _random):
    """Erases every line so far, and must spare those that are appended after the cut-off."""
    cut_off, due = datetime.now(UTC).isoformat(), len(work.lines)
    work.append_lines(2)
    command = f"quorate erase --prefix events/ --older-than {cut_off} --i-understand default --max 1000"
    assert int(work.eraser.json(command)["erased"]) == due - work.erased_lines
    work.erased_lines = due
