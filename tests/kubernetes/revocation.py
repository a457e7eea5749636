"""Scenarios in which an administrator takes away access that `spec.access` still asks for."""

import json

from cluster import Cluster, condition
from commands import attempt, refused, run, until
from documents import install_operator

ADMIN = {"name": "admin", "grants": [{"role": "administrator"}]}
READER, WRITER = ({"role": role, "ledger": "default"} for role in ["reader", "writer"])


def revoked(world):
    install_operator(world)
    leaver = {"name": "leaver", "grants": [READER]}
    cluster = Cluster(world, "ledger").create(members=1, access={"principals": [ADMIN, leaver]}).ready()

    def specify(*grants, others=(), **access):
        return cluster.change(access={"principals": [ADMIN, {"name": "app", "grants": grants}, *others], **access})

    def administrator(*words):
        return run("quorate", *words, env=cluster.settings("admin"))

    def revoke_writer():
        administrator("access", "revoke", "app", "--role=writer", "--ledger=default")
        assert "quorate access grant" in cluster.says("principal app: role writer on default")
        assert condition(cluster.get("quorateclusters/ledger"), "Ready")["reason"] == "AccessRevoked"
        refused("app ", "quorate", "put", "a", "b", env=cluster.settings())

    specify(READER, WRITER, others=[leaver]).ready().quorate("put", "a", "b")
    revoke_writer()
    yield "a revoked role stays revoked, and the status says so"

    old = [cluster.settings(name) for name in ["app", "leaver"]]
    cluster.kubectl("delete", "secret", "ledger-key-app")
    cluster.kubectl("delete", "configmap", "ledger-access")
    specify(READER, WRITER).says("role writer on default")
    for variables in old:
        until("the key is refused", lambda it=variables: "revoked" in attempt("quorate", "get", "a", env=it).stderr)
    specify(READER, WRITER, {"role": "writer", "ledger": "other"}).change(ledgers=["other"]).says("role writer on default")
    cluster.quorate("put", "-l", "other", "a", "b")
    refused("app ", "quorate", "put", "a", "b", env=cluster.settings())
    yield "meanwhile keys are revoked, and other roles are granted"

    specify(READER).ready()
    specify(READER, WRITER, others=[leaver]).ready().quorate("put", "a", "c")
    run("quorate", "get", "a", env=cluster.settings("leaver"))
    revoke_writer()
    administrator("access", "grant", "app", "--role=writer", "--ledger=default")
    cluster.ready().quorate("put", "a", "d")
    yield "adding it to the spec again grants it, and so does the command"

    administrator("trail", "create", "events")
    specify(READER, {"role": "writer", "ledger": "events"}).ready()
    administrator("access", "revoke", "app", "--role=writer", "--ledger=events.trail.*")
    cluster.says("role writer on events.trail.*")
    listed = json.loads(administrator("access", "list", "-o", "json"))
    assert "events.trail.*" not in str(listed) and "'events'" in str(listed)
    yield "a role that follows from one on a trail stays revoked too"

    specify(READER, open=True).ready()
    until("the operator has seen it open", lambda: '"was_opened":true' in cluster.get("configmaps/ledger-access")["data"]["seen.json"])
    administrator("access", "close", "--yes")
    cluster.says("has enabled access control")
    specify(READER, open=False).ready()
    yield "access control that an administrator has enabled stays enabled"
    cluster.delete()
