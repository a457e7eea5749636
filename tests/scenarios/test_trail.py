"""`quorate trail`, and the roles on a trail. An empty ledger can be dropped at once, so these tests never wait."""

import shutil
from pathlib import Path

from shell import Cluster, Workspace


def trail(work, command, options="", code=0):
    return work.json(f"quorate trail {command} {work.ledger} {options}", code)


def roles(work, name):
    principals = work.json("quorate access list")["principals"]
    grants = [grant for principal in principals if principal["name"] == name for grant in principal["grants"]]
    return {f"{grant['role']} {grant['ledger']}".replace(work.ledger, "T") for grant in grants}


def problems(work, options="", code=10):
    ledgers = trail(work, "verify", options, code)["ledgers"]
    return [(ledger["name"], problem["kind"]) for ledger in ledgers for problem in ledger["problems"]]


def test_a_revocation_reaches_every_ledger_and_stays(work):
    name, early = work.ledger, work.principal("writer")
    created = trail(work, "create")
    assert created["created_ledgers"] == [f"{name}.trail"]
    assert [grant["role"] for grant in created["grants"] if grant["principal"] == early] == ["writer", "reader"]
    assert not trail(work, "create")["changed"]
    late = work.principal("writer")
    assert roles(work, early) == roles(work, late) == {"writer T", "writer T.trail.*", "reader T.trail"}
    trail(work, "rotate")

    work.sh(f"quorate append one --api-key-file {early}; quorate access revoke {early} --role writer")
    work.sh(f"quorate access revoke {late} --role writer --ledger '{name}.trail.*'")
    trail(work, "rotate")
    assert not trail(work, "create")["changed"]
    assert (roles(work, early), roles(work, late)) == (set(), {"writer T", "reader T.trail"})
    work.sh(f"quorate append two --api-key-file {early}", 1)
    assert "cannot be thawed" in work.sh(f"quorate ledger thaw {name}", 1)


def test_a_rotation_is_refused_rather_than_shutting_a_writer_out(work):
    trail(work, "create")
    writer = work.principal("writer")
    work.sh(f"quorate access revoke {writer} --role reader --ledger {work.ledger}.trail")
    assert f"for {writer}" in work.sh(f"quorate trail rotate {work.ledger}", 1)
    trail(work, "create")
    work.sh(f"quorate ledger freeze {work.ledger} --reason incident")
    assert "incident" in work.sh(f"quorate trail rotate {work.ledger}", 5)


def test_other_ledgers_are_not_taken_over(work):
    name = work.ledger
    work.sh(f"quorate trail rotate {name}", 4)
    work.sh(f"quorate ledger create {name}.trail; quorate put --ledger {name}.trail secret 1")
    assert "already holds data" in work.sh(f"quorate trail create {name}", 2)
    assert roles(work, work.principal("writer")) == {"writer T"}
    work.sh("echo a > artifact; quorate notarize artifact")
    assert "verdicts do not follow" in work.sh(f"quorate trail create {name}", 1)


def test_interrupted_and_concurrent_rotations_end_as_one(work):
    name = work.ledger
    trail(work, "create")
    work.sh(f"quorate ledger freeze {name} --reason 'rotated to {name}.trail.000002'")
    assert trail(work, "maintain", "--every 1d --dry-run")["completed"] == [name]
    resumed = trail(work, "rotate")
    assert (resumed["completed"], resumed["rotated"]) == ([name], None)

    work.sh(f"quorate ledger create {name}.trail.000003; quorate put --ledger {name}.trail.000003 taken 1")
    rotations = [work.start(f"quorate trail rotate {name}") for _ in range(2)]
    assert [rotation.wait() for rotation in rotations] == [0, 0]
    assert trail(work, "show")["ledgers"][2]["name"] == f"{name}.trail.000004"
    assert problems(work, code=0) == []
    assert "nothing to do" in work.sh(f"quorate trail maintain {name} --every 1d")


def test_a_failed_archive_does_not_block_rotation_and_damage_is_found(work):
    name = work.ledger
    trail(work, "create")
    work.write("occupied", b"")
    failed = trail(work, "maintain", "--every 1ms --keep 0s --archive-to occupied", 1)
    assert (failed["rotated"], failed["failures"][0]["step"]) == (name, "archive")

    options = "--every 1d --keep 0s --archive-to archives"
    assert trail(work, "maintain", f"{options} --dry-run")["dropped"] and not (work.dir / "archives").exists()
    [dropped] = trail(work, "maintain", options)["dropped"]
    assert problems(work, code=0) == []

    archive = Path(dropped["archive"])
    shutil.copytree(archive.parent, work.dir / "copy")
    work.sh(f"truncate --size=-9 {archive / name}/leaves.jsonl")
    assert problems(work) == [(name, "altered")]
    shutil.rmtree(archive)
    assert problems(work) == [(name, "missing")]
    assert problems(work, "--archive copy", 0) == problems(work, "--since 0s", 0) == []


def test_signature_requirements_cover_the_whole_trail(tmp_path):
    with Cluster(tmp_path, 1, "--hardened") as cluster, Workspace(cluster, tmp_path) as work:
        name = work.ledger
        work.sh(f"quorate access close --yes; quorate hardening require-signatures {name}")
        signer = work.principal("writer")
        # A P-384 key cannot sign writes.
        work.sh(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -noenc -subj /CN=a -keyout a.key -out a.crt"
        )
        work.sh("quorate access add plain --role writer --ledger '*' --certificate a.crt --unsigned")
        assert trail(work, "create")["signed_ledgers"] == [f"{name}.trail.*", f"{name}.trail"]
        trail(work, "rotate")
        work.sh(f"quorate append signed --api-key-file {signer}")
        assert "only signed writes" in work.sh("quorate append unsigned --cert a.crt --cert-key a.key", 1)
        assert work.json(f"quorate hardening require-signatures {name} --undo")["signed_ledgers"] == []
        assert len(work.json(f"quorate hardening require-signatures {name}")["signed_ledgers"]) == 3


def test_a_reader_that_is_denied_the_registry_does_not_take_the_first_ledger_for_the_trail(work):
    """Nodes deny `_system` to anonymous callers, as a lying node could to anyone."""
    dev = work.cluster.dev
    # Beside their originals, the policies would bring a client certificate with them.
    policies = ",".join(shutil.copy(policy, work.dir) for policy in dev["policies"])
    work.sh("quorate policy export --out own.policy")
    connection = f"--endpoints {','.join(dev['endpoints'])} --cacert {dev['cacert']} --policy own.policy,{policies}"
    events = f'env -i PATH="$PATH" HOME={work.dir}/public quorate events --raw --ledger {work.ledger} {connection}'
    trail(work, "create")
    work.sh("quorate access grant anonymous --role reader; quorate append one")
    try:
        assert work.run(events).stdout == "one\n"
        trail(work, "rotate")
        work.sh("quorate append two")
        assert "not allowed" in work.sh(events, 1)
    finally:
        work.sh("quorate access revoke anonymous --role reader")
