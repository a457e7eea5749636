"""Nodes send spans that show the stages of a call and nothing of its content. Usage: traces.py QUORATE RECEIVER NEW_FOLDER"""

import json
import signal
import subprocess
import sys

from servers import free_address, new_cluster, until

TRACE, UNSAMPLED, PARENT = "1a" * 16, "2b" * 16, "3c" * 8


def spans(receiver):
    batches = [json.loads(line) for line in receiver.log().split("\n")[1:-1]]
    return [span for batch in batches for node in batch["resourceSpans"] for scope in node["scopeSpans"] for span in scope["spans"]]


def call(cluster, traceparent):
    """Asks node 1, as any gRPC client would, for a ledger that there is not: the error names it."""
    files = cluster.home / "cluster/client"
    subprocess.run(["curl", "-sS", "--noproxy", "*", "--http2", "--cacert", files / "authority.crt", "--cert", files / "client.crt",
                    "--key", files / "client.key", "-H", "content-type: application/grpc", "-H", f"traceparent: {traceparent}",
                    "-H", "tracestate: vendor=secret", "--data-binary", "@-", f"{cluster.nodes[1].endpoint}/quorate.v1.Ledger/GetCheckpoint"],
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


def start(cluster, **variables):
    for node in cluster.nodes.values():
        node.environment = cluster.environment | variables
    cluster.start()


def stop(cluster):
    for node in cluster.nodes.values():
        node.process.terminate()
    assert [node.wait() for node in cluster.nodes.values()] == [0, 0, 0]


def main(quorate, program, folder):
    with new_cluster(quorate, folder) as cluster:
        address = free_address()
        receiver = cluster.spawn("receiver", program, address)
        until("the receiver", lambda: "listening" not in receiver.log())
        endpoint = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}"}
        # So late that only a node that stops sends them.
        start(cluster, **endpoint, OTEL_BSP_SCHEDULE_DELAY="3600000")
        assert "traces are sent to" in cluster.nodes[1].log(), "the binary lacks the feature otel"
        cluster.run("put", "secret-key", "secret-value")
        cluster.run("get", "secret-key")
        for traceparent in (f"00-{TRACE}-{PARENT}-01", f"00-{UNSAMPLED}-{PARENT}-00", "secret nonsense"):
            call(cluster, traceparent)
        stop(cluster)
        check(spans(receiver))
        assert '"service.name","value":{"stringValue":"quorate"}' in receiver.log()
        print(f"{len(spans(receiver))} spans arrived, with the stages of a write and without its content")

        receiver.process.send_signal(signal.SIGSTOP)
        start(cluster, **endpoint, OTEL_BSP_MAX_QUEUE_SIZE="4")
        for _ in range(10):
            cluster.run("put", "key", "value")
        stop(cluster)
        assert any("dropped" in node.log() for node in cluster.nodes.values())
        print("beside a receiver that hangs, nodes serve, say that they drop spans, and stop")

        for wrong in ({"OTEL_EXPORTER_OTLP_ENDPOINT": address}, endpoint | {"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}):
            node = cluster.spawn("wrong", *cluster.nodes[1].command, **wrong)
            assert node.wait() == 2 and "traces cannot be sent" in node.log()


if __name__ == "__main__":
    main(*sys.argv[1:])
