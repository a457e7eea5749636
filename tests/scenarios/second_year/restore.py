"""The loss of the whole cluster, as in docs/operations/{backup,restore,auditor}.md and docs/sql.md."""

import re
import shutil

import pytest

from harness import is_ready
from second_year import checks
from second_year.machines import destroy
from second_year.maintenance import rotate_log_key


def update_spare_copies(services):
    """An auditor and a mirror that run only on demand, and so see nothing of what is lost."""
    services.mirror.shell.sh("quorate mirror sqlite:spare.db --once")
    return services.auditor.shell.sh("quorate audit --dir spare --all-ledgers --once")


def write_what_will_be_lost(work):
    work.do_round()
    work.site.admin.sh("quorate sigstore untrust --key contractor")
    work.refuse(work.contracted, "approvals")
    checks.gate_passes_only_what_is_trusted(work)
    work.services.catch_up()


def destroy_the_cluster(work):
    for node in work.site.nodes:
        destroy(node)
    # The continuous backup gets no chance to finish an update.
    work.services.backup.process.kill()
    work.services.backup.process.wait()
    for service in work.services.processes:
        if service is not work.services.backup:
            service.stop()
    shutil.rmtree(work.site.admin.dir / "cluster")


def restore_from(work, source):
    """Returns the restored size of the ledger `default`."""
    site = work.site
    site.nodes = [site.node(number, node.ports) for number, node in enumerate(site.nodes, 1)]
    options = f"--identity {work.services.backup.identity} --policy {site.first_day}/default.policy"
    restored = site.admin.json(f"quorate backup restore {source} --out cluster {options} {site.node_options()}")
    site.start(restored["cluster"])
    for name in site.clients:
        site.issue_key(name)
    work.services.public_reader.subscribe()
    return next(int(it["size"]) for it in restored["ledgers"] if it["ledger"] == "default")


def check_before_the_acceptance(work, earlier):
    gate, gateway = work.services.gate, work.services.gateway
    for artifact, (allowed, rules) in gate.decide([*work.trusted, *work.refused]).items():
        assert not allowed and "restore" in rules, f"{artifact.name} is not held back: {rules}"
    decisions = gate.decide([earlier.signed, work.malware], "--break-glass restore")
    assert decisions[earlier.signed][0], "break-glass does not work"
    assert not decisions[work.malware][0], "break-glass overrides an untrust"
    assert "backup accept" in work.site.admin.sh("quorate doctor", code=None)

    gateway.start()
    gateway.wait(lambda: is_ready(gateway.address))
    response = gateway.checkpoint()
    assert response.status_code == 503 and "rotate-log" in response.text, response.text

    # The loss is real: an untrust is gone, and the check for erased values detects the one that is back.
    assert "was restored" in work.app.sh(f"quorate authenticate {earlier.recorded}", code=4)
    work.app.sh(f"quorate authenticate {earlier.recorded} --break-glass restore")
    with pytest.raises(AssertionError, match=f"reads the erased {earlier.person}"):
        checks.client_reads_nothing_erased(work)


def assert_names_range(output, lost):
    assert re.search(rf"log indexes {lost.start} to {lost.stop - 1}\b", output), f"{lost} is not named in: {output}"


def restart_the_readers(work, lost):
    services = work.services
    auditor, mirror = services.auditor, services.mirror
    assert "has all that was audited" in update_spare_copies(services)

    assert_names_range(output := auditor.shell.sh(f"{auditor.command()} --once", code=1), lost)
    auditor.start(re.search(r"--accept-loss [\w./]+", output)[0])
    assert_names_range(mirror.shell.sh(f"{mirror.command()} --once", code=10), lost)
    for file in mirror.files():
        file.unlink()
    mirror.start()


def destroy_and_restore(work, _random):
    site, services, admin = work.site, work.services, work.site.admin
    earlier = work.latest
    update_spare_copies(services)
    services.backup.shell.sh("quorate backup create --out nightly --recipients-file recipients")
    write_what_will_be_lost(work)
    old_size, continuous = site.size("default"), services.backup.dir
    old_policy = f"--old-policy {site.first_day}/default.policy"

    destroy_the_cluster(work)
    lost_round = work.lose_round()
    lost = range(restore_from(work, nightly := services.backup.shell.dir / "nightly"), old_size)
    check_before_the_acceptance(work, earlier)

    source = f"{continuous} --identity {services.backup.identity}"
    assert_names_range(admin.sh(f"quorate backup reconcile {source} {old_policy} --yes"), lost)
    assert services.gate.decide([earlier.signed])[earlier.signed] == (False, {"restore"})
    admin.sh("quorate backup accept --reason 'reconciled with the continuous backup'")
    rotate_log_key(work)
    # Erasures do not reach backups that are no longer updated.
    shutil.rmtree(nightly)
    shutil.rmtree(continuous)

    restart_the_readers(work, lost)
    services.backup.start()
    # The appender's position was restored too, so it appends the lost lines again.
    services.appender.start()
    work.app.sh(f"quorate verify --receipt {earlier.receipt.file} {old_policy}")
    output = work.app.sh(f"quorate verify --receipt {lost_round.receipt.file} {old_policy}", code=4)
    assert "is not in its history" in output
