"""Stores each line of its input, then shows what keys hold, and an error. It follows the leader when that fails.

Usage: example.py AUTHORITY_CRT HOST:PORT...

It does not sign its writes. With access control, CLIENT_CERT and CLIENT_KEY name the files of a certificate that is declared unsigned.
"""
import itertools, os, sys, time, uuid

import grpc
from grpc_status import rpc_status
from quorate.v1 import ledger_pb2 as api, proof_pb2 as proof
from quorate.v1.ledger_pb2_grpc import LedgerStub

FILES = (sys.argv[1], os.getenv("CLIENT_KEY"), os.getenv("CLIENT_CERT"))
TLS = grpc.ssl_channel_credentials(*(open(path, "rb").read() if path else None for path in FILES))
OPTIONS = [("grpc.max_receive_message_length", 64 << 20)]  # answers may exceed the default, 4 MiB
ENDPOINTS = itertools.cycle(sys.argv[2:])
AGAIN = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.RESOURCE_EXHAUSTED,
         grpc.StatusCode.INTERNAL)

nodes = {}
target = next(ENDPOINTS)


def detail(error):
    """The ErrorDetail of a failed call; an empty one if the error does not come from a node."""
    why = proof.ErrorDetail()
    status = rpc_status.from_call(error)
    for part in status.details if status else ():
        part.Unpack(why)
    return why


def call(name, request, seconds=30):
    """Sends a request until it is answered or refused for good, and remembers which node answers."""
    global target
    end = time.monotonic() + seconds
    while True:
        if target not in nodes:
            nodes[target] = LedgerStub(grpc.secure_channel(target, TLS, OPTIONS))
        try:
            return getattr(nodes[target], name)(request, timeout=3)
        except grpc.RpcError as error:
            why = detail(error)
            if time.monotonic() > end or (error.code() not in AGAIN and why.reason != "not_leader"):
                raise
            target = why.leader_address or next(ENDPOINTS)
            time.sleep(0.1)


def commit(*writes):
    """Commits a transaction once, however often it has to be sent."""
    request = api.CommitRequest(
        ledger="default", writes=writes,
        idempotency_key=uuid.uuid4().bytes,        # the same for every attempt
        not_after=int((time.time() + 60) * 1e6))   # microseconds
    return call("Commit", request).transaction


def put(key, value, **more):
    return api.Write(put=api.Put(key=key.encode(), value=value.encode(), **more))


for number, line in enumerate(sys.stdin, 1):
    written = commit(put(f"line/{number}", line.strip()))
    print(f"line/{number} is at log index {written.index}", flush=True)

commit(put("gone", "soon"), put("old", "news", expires_at=1))
commit(api.Write(delete=api.Delete(key=b"gone")))
for key in ("line/1", "gone", "old", "other"):
    answer = call("Get", api.GetRequest(ledger="default", key=key.encode()))
    state = answer.item.state if answer.HasField("item") else proof.KEY_STATE_NEVER_WRITTEN
    print(key, proof.KeyState.Name(state), f"revision {answer.item.revision}", answer.item.content.value.decode())

try:
    commit(put("", "a key must not be empty"))
except grpc.RpcError as error:
    why = detail(error)
    print(why.reason, why.field, "nothing was done" if why.no_effect else "outcome unknown")
