"""OTLP logs, from the OpenTelemetry SDK and from its generated message types."""

import gzip
import json
import os
import signal

import pytest
from google.protobuf.json_format import ParseDict
from google.rpc.status_pb2 import Status
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.logs import SeverityNumber
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest, ExportLogsServiceResponse
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.resources import Resource

from shell import Cluster, Workspace, eventually, http
from signing import b64

JSON, PROTOBUF = "application/json", "application/x-protobuf"


class Receiver:
    def __init__(self, work, options=""):
        self.work, self.url = work, work.gateway(f"--api {options}").url + "/v1/logs"
        key = work.read(work.principal("writer", "--prefix events/app/")).decode().strip()
        self.headers = {"Authorization": f"Bearer {key}", "Quorate-Ledger": work.ledger, "Quorate-Stream": "app"}

    def post(self, body, media_type=JSON, status=200, headers=None):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = self.headers | {"Content-Type": media_type} | (headers or {})
        response = http("POST", self.url, data=body, headers=headers)
        assert response.status_code == status, response.content
        assert response.headers["Content-Type"] == media_type
        return response

    def events(self):
        return [json.loads(line) for line in self.work.run("quorate events --stream app --raw").stdout.splitlines()]


@pytest.fixture
def logs(work):
    return Receiver(work, "--max-body-bytes 5000000")


def request(*records):
    return {"resourceLogs": [{"scopeLogs": [{"logRecords": list(records)}]}]}


def protobuf(message):
    return ParseDict(message, ExportLogsServiceRequest()).SerializeToString()


def pairs(**values):
    return [{"key": key, "value": value} for key, value in values.items()]


def test_both_encodings_give_the_same_object(logs):
    record = {
        "timeUnixNano": "1700000000000000001",
        "observedTimeUnixNano": 1700000001000000000,
        "severityNumber": 14,
        "eventName": "login",
        "body": {"kvlistValue": {"values": pairs(list={"arrayValue": {"values": [{"boolValue": False}, {}]}})}},
        "attributes": pairs(
            big={"intValue": "-9223372036854775808"},
            zero={"intValue": 0},
            real={"doubleValue": 0.5},
            nan={"doubleValue": "NaN"},
            raw={"bytesValue": "/w=="},
            text={"stringValue": 'é"\n'},
        ),
        "droppedAttributesCount": 2,
        "flags": 1,
    }
    scope = {"name": "auth", "version": "1", "attributes": pairs(a={"stringValue": ""})}
    resource = {"attributes": pairs(host={"stringValue": "h"})}
    message = {"resourceLogs": [{"resource": resource, "scopeLogs": [{"scope": scope, "logRecords": [record]}]}]}
    record |= {"traceId": b64(b"\xab" * 16), "spanId": b64(b"\xcd" * 8)}
    assert logs.post(gzip.compress(protobuf(message)), PROTOBUF, headers={"Content-Encoding": "gzip"}).content == b""
    record |= {"traceId": "AB" * 16, "spanId": "cd" * 8, "severityText": None, "future": [1]}
    record["body"] = {"future": {"a": 1}} | record["body"]
    partial = logs.post(message).json()["partialSuccess"]
    assert partial["rejectedLogRecords"] == "0"
    assert partial["errorMessage"].endswith("ignored: AnyValue.future, LogRecord.future")

    expected = {
        "time": "2023-11-14T22:13:20.000000001Z",
        "observed_time": "2023-11-14T22:13:21.000000000Z",
        "severity": "WARN",
        "severity_number": 14,
        "event_name": "login",
        "body": {"list": [False, None]},
        "attributes": {"big": -(2**63), "zero": 0, "real": 0.5, "nan": "NaN", "raw": "/w==", "text": 'é"\n'},
        "dropped_attributes": 2,
        "resource": {"host": "h"},
        "scope": {"name": "auth", "version": "1", "attributes": {"a": ""}},
        "trace_id": "ab" * 16,
        "span_id": "cd" * 8,
        "flags": 1,
    }
    assert logs.events() == [expected, expected]


def test_large_requests_keep_their_order_and_report_what_is_left_out(logs):
    records = [{"body": {"intValue": number}} for number in range(4200)]
    huge = {"body": {"stringValue": "x" * (4 << 20)}}
    response = logs.post(protobuf(request(*records[:9], huge, *records[9:])), PROTOBUF)
    assert ExportLogsServiceResponse.FromString(response.content).partial_success.rejected_log_records == 1
    half_a_pair = {"body": {"stringValue": "cut \ud83d"}}
    assert logs.post(request(huge, half_a_pair)).json()["partialSuccess"]["rejectedLogRecords"] == "1"
    *numbers, cut = (event["body"] for event in logs.events())
    assert numbers == list(range(4200)) and cut.startswith("cut \ufffd")


def test_a_retry_at_another_gateway_stores_nothing_twice(work, logs):
    precise = request({"timeUnixNano": "1700000000123456789", "body": {"intValue": 1}})
    coarse = request({"timeUnixNano": "1700000000123000000", "body": {"intValue": 2}})
    assert logs.post(precise).json() == logs.post(coarse).json() == {}
    logs.url = work.gateway("--api").url + "/v1/logs"
    assert "not stored again" in logs.post(precise).json()["partialSuccess"]["errorMessage"]
    assert logs.post(coarse).json() == {}
    assert [event["body"] for event in logs.events()] == [1, 2, 2]


def test_refused_requests_store_nothing(work, logs):
    good = request({"body": {"stringValue": "a"}})
    for status, headers, words in [
        (401, {"Authorization": None}, "unauthenticated"),
        (403, {"Quorate-Stream": "other"}, "not_permitted"),
    ]:
        assert words in logs.post(good, JSON, status, headers).json()["message"]
    for body, status, words in [(b"\x0a\x05", 400, "OTLP"), (b"\x0a\x00" * 1_000_001, 413, "smaller batches")]:
        assert words in Status.FromString(logs.post(body, PROTOBUF, status).content).message
    logs.post(b"", PROTOBUF)
    assert logs.events() == []


def test_the_exporter_writes_through_a_leader_kill(tmp_path, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with Cluster(tmp_path) as cluster, Workspace(cluster, tmp_path) as work:
        work.sh("quorate access close --yes")
        logs = Receiver(work)
        exporter = OTLPLogExporter(endpoint=logs.url, headers=logs.headers, timeout=60, compression=Compression.Gzip)
        provider = LoggerProvider(resource=Resource({"service.name": "shop"}))
        batching = {"schedule_delay_millis": 5, "max_export_batch_size": 50, "max_queue_size": 2000}
        provider.add_log_record_processor(BatchLogRecordProcessor(exporter, **batching))
        leader = work.json("quorate member list")["leader"]
        pids = {node["id"]: node["pid"] for node in cluster.dev["nodes"]}
        logger = provider.get_logger("orders")
        for number in range(2000):
            logger.emit(body=number, severity_number=SeverityNumber.INFO)
            if number == 1000:
                # The first batches are committed, and the exporter is still sending the others.
                eventually(lambda: 'interface="otlp"' in http("GET", logs.url.replace("v1/logs", "metrics")).text)
                os.kill(pids.pop(leader), signal.SIGKILL)
        assert provider.force_flush(120_000)
        provider.shutdown()
        events = logs.events()
        assert [event["body"] for event in events] == list(range(2000))
        assert (events[0]["resource"], events[0]["scope"]) == ({"service.name": "shop"}, {"name": "orders"})

        # Without a majority, nothing is acknowledged.
        logs.url, survivors = work.gateway("--api --timeout 500ms").url + "/v1/logs", " ".join(map(str, pids.values()))
        work.sh(f"kill -STOP {survivors}")
        try:
            assert logs.post(request({}), status=503).headers["Retry-After"] == "1"
        finally:
            work.sh(f"kill -CONT {survivors}")
