"""Nodes send spans that show the stages of a call and nothing of its content. Usage: traces.py QUORATE RECEIVER NEW_FOLDER"""

import json
import signal
import subprocess
import sys

from cluster import Cluster, until

TRACE, UNSAMPLED, PARENT = "1a" * 16, "2b" * 16, "3c" * 8


def spans(cluster):
    batches = [json.loads(line) for line in cluster.log("receiver").split("\n")[1:-1]]
    return [span for batch in batches for node in batch["resourceSpans"] for scope in node["scopeSpans"] for span in scope["spans"]]


def call(cluster, traceparent):
    """Asks node 1, as any gRPC client would, for a ledger that there is not: the error names it."""
    files = cluster.folder / "cluster/client"
    subprocess.run(["curl", "-sS", "--noproxy", "*", "--http2", "--cacert", files / "authority.crt", "--cert", files / "client.crt",
                    "--key", files / "client.key", "-H", "content-type: application/grpc", "-H", f"traceparent: {traceparent}",
                    "-H", "tracestate: vendor=secret", "--data-binary", "@-", f"{cluster.clients[1]}/quorate.v1.Ledger/GetCheckpoint"],
                   input=b"\0\0\0\0\x08\x0a\x06secret", check=True)


def check(found):
    [write] = [span for span in found if span["name"] == "Commit" and '"OK"' in json.dumps(span)][:1]
    stages = [span for span in found if span.get("parentSpanId") == write["spanId"]]
    assert [stage["name"] for stage in stages] == ["block", "commit", "apply", "certify"], stages
    start, end = "startTimeUnixNano", "endTimeUnixNano"
    times = [write[start], *(stage[at] for stage in stages for at in (start, end)), write[end]]
    assert times == sorted(times, key=int) and times[0] != times[-1], times
    assert {"Get", "barrier"} <= {span["name"] for span in found}
    [continued] = [span for span in found if span.get("parentSpanId") == PARENT]
    assert continued["traceId"] == TRACE and "NOT_FOUND" in json.dumps(continued), continued
    assert UNSAMPLED not in json.dumps(found) and "secret" not in json.dumps(found)
    attributes = {attribute["key"] for span in found for attribute in span.get("attributes", [])}
    assert attributes == {"rpc.system.name", "rpc.method", "rpc.response.status_code"}, attributes


def stop(nodes):
    for node in nodes.values():
        node.terminate()
    assert [node.wait(300) for node in nodes.values()] == [0, 0, 0]


def main(quorate, program, folder):
    with Cluster(quorate, folder) as cluster:
        address = cluster.address()
        receiver = cluster.start("receiver", program, address)
        until("the receiver", lambda: "listening" not in cluster.log("receiver"))
        endpoint = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}"}
        # So late that only a node that stops sends them.
        nodes = cluster.start_nodes(**endpoint, OTEL_BSP_SCHEDULE_DELAY="3600000")
        assert "traces are sent to" in cluster.log("node-1"), "the binary lacks the feature otel"
        cluster.run("put", "secret-key", "secret-value")
        cluster.run("get", "secret-key")
        for traceparent in (f"00-{TRACE}-{PARENT}-01", f"00-{UNSAMPLED}-{PARENT}-00", "secret nonsense"):
            call(cluster, traceparent)
        stop(nodes)
        check(spans(cluster))
        assert '"service.name","value":{"stringValue":"quorate"}' in cluster.log("receiver")
        print(f"{len(spans(cluster))} spans arrived, with the stages of a write and without its content")

        receiver.send_signal(signal.SIGSTOP)
        nodes = cluster.start_nodes(**endpoint, OTEL_BSP_MAX_QUEUE_SIZE="4")
        for _ in range(10):
            cluster.run("put", "key", "value")
        stop(nodes)
        assert any("dropped" in cluster.log(f"node-{node}") for node in nodes)
        print("beside a receiver that hangs, nodes serve, say that they drop spans, and stop")

        for wrong in ({"OTEL_EXPORTER_OTLP_ENDPOINT": address}, endpoint | {"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}):
            assert cluster.start_node(1, **wrong).wait(300) == 2 and "traces cannot be sent" in cluster.log("node-1")


if __name__ == "__main__":
    main(*sys.argv[1:])
