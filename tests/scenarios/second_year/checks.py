"""What must hold after every maintenance task."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from second_year.machines import wait


def run_all(shell, commands):
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(shell.sh, commands))


def receipts_verify_offline(work):
    """The outsider has no endpoints, and no policy but the one from the first day of each receipt's cluster."""
    run_all(
        work.outsider, [f"quorate verify --receipt {it.file} --policy {it.policy} {it.subject}" for it in work.receipts]
    )


def bundles_verify_in_cosign(work):
    verify = f"{work.cosign} verify-blob --trusted-root {work.services.gateway.files}/trusted_root.json"
    keys = work.ci.dir
    run_all(
        work.outsider, [f"{verify} {it} --bundle {it}.json --key {keys}/{key}.pub" for it, key in work.bundles.items()]
    )


def gate_passes_only_what_is_trusted(work):
    decisions = work.services.gate.decide([*work.trusted, *work.refused])
    for artifact in work.trusted:
        assert decisions[artifact] == (True, set()), f"the gate refuses {artifact.name}: {decisions[artifact]}"
    for artifact, rule in work.refused.items():
        allowed, rules = decisions[artifact]
        assert not allowed, f"the gate passes {artifact.name}"
        assert rule in rules, f"the gate refuses {artifact.name} for {rules}, and not as {rule}"


def gateway_serves_the_log_and_the_api(work):
    gateway = work.services.gateway
    checkpoint = gateway.checkpoint()
    assert checkpoint.status_code == 200, checkpoint.text
    assert int(checkpoint.text.splitlines()[1]) == work.log_size, checkpoint.text
    for key, value in work.values.items():
        response = gateway.get(key, work.app)
        assert response.status_code == 200 and value in response.text, response.text


def client_reads_nothing_erased(work):
    for key, value in work.erased_values.items():
        item = work.app.json(f"quorate get {key}", code=None)
        assert item["state"] == "erased" and value not in str(item), f"the client reads the erased {key}: {item}"
    expected = [None] * work.erased_lines + work.lines[work.erased_lines :]
    assert work.events() == expected, f"the stream differs from the file: {work.events()} and {expected}"


def misplaced(work, content):
    """The erased values that a copy holds, and the others that it lacks. The latter show that the search works."""
    erased = [*work.erased_values.values(), *work.lines[: work.erased_lines]]
    kept = [*work.values.values(), *work.lines[work.erased_lines :]]
    return [f"holds {it}" for it in erased if it.encode() in content] + [
        f"lacks {it}" for it in kept if it.encode() not in content
    ]


def mirror_holds_nothing_erased(work):
    mirror = work.services.mirror
    # The mirror postpones the rewriting of its file while another process, such as this test, reads it.
    mirror.wait(lambda: not misplaced(work, mirror.content()))
    mirror.shell.sh("quorate mirror sqlite:mirror.db --verify")


def decrypted_files(backup):
    """Reads every file, whether or not the manifest names it. Returns None if an update removed one meanwhile."""
    stored, decrypted = b"", b""
    for file in backup.dir.rglob("*"):
        try:
            content = file.read_bytes()
        except IsADirectoryError:
            continue
        except FileNotFoundError:
            return None
        stored += content
        if content.startswith(b"age-encryption.org/"):
            decrypted += subprocess.run(["age", "-d", "-i", backup.identity], input=content, capture_output=True).stdout
    return stored, decrypted


def backup_holds_nothing_erased(work):
    backup, policies = work.services.backup, work.site.first_day
    stored, decrypted = wait(lambda: decrypted_files(backup))
    assert not any(value.encode() in stored for value in work.values.values()), "the backup is not encrypted"
    assert not (found := misplaced(work, stored + decrypted)), f"the backup {found}"
    policy = f"{policies}/default.policy,{policies}/_system.policy"
    work.outsider.sh(f"quorate backup verify {backup.dir} --identity {backup.identity} --policy {policy}")


def check_everything(work):
    receipts_verify_offline(work)
    bundles_verify_in_cosign(work)
    gate_passes_only_what_is_trusted(work)
    gateway_serves_the_log_and_the_api(work)
    client_reads_nothing_erased(work)
    work.services.catch_up()
    mirror_holds_nothing_erased(work)
    backup_holds_nothing_erased(work)
