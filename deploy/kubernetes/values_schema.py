#!/usr/bin/env python3
"""Prints chart/values.schema.json, which makes Helm refuse unknown keys and wrong types. chart/values.yaml describes the values.

The value `cluster` is the specification of a QuorateCluster, so its part, and those that share its types, come from that definition.
"""

import json
from pathlib import Path
from typing import Any

import yaml

Schema = dict[str, Any]

DEFINITIONS = Path(__file__).resolve().parent / "chart/crds/quorate.yaml"
# These mean the same in a resource definition and in JSON Schema.
KEYWORDS = {"type", "enum", "pattern", "minimum", "maximum", "minLength", "maxLength", "minItems"}

SWITCH = {"type": "boolean"}
TEXT = {"type": "string"}
COUNT = {"type": ["integer", "string"], "minimum": 0, "pattern": "^[0-9]+$"}
# Never a number: YAML reads 1.10 as 1.1.
TAG = {"type": "string", "pattern": r"^(\w[\w.-]{0,127}(@sha256:[0-9a-f]{64})?)?$"}
NAMESPACE = {"type": "string", "pattern": "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"}
NAME = {"type": "string", "minLength": 1}


def fields(*required: str, **properties: Schema) -> Schema:
    """In Helm, null removes a value. A switch must not be null, and is required if it has a default, which null would remove."""
    for name, field in properties.items():
        if name not in required and field.get("type") in ["string", "array", "object"] and "enum" not in field:
            properties[name] = field | {"type": [field["type"], "null"]}
    schema = {"type": "object", "additionalProperties": False, "properties": properties}
    return schema | ({"required": list(required)} if required else {})


def array(items: Schema) -> Schema:
    return {"type": "array", "items": items}


def mapping(values: Schema) -> Schema:
    return {"type": "object", "additionalProperties": values}


def convert(source: Schema) -> Schema:
    """The API server may drop an unknown field without an error, so every object with fields is closed here."""
    schema = {keyword: value for keyword, value in source.items() if keyword in KEYWORDS}
    if source.get("x-kubernetes-int-or-string"):
        # A quantity, such as 0.5 processors.
        schema["type"] = ["string", "number"]
    if "properties" in source:
        schema |= fields(*source.get("required", []), **{name: convert(field) for name, field in source["properties"].items()})
    for keyword in ["items", "additionalProperties"]:
        if keyword in source:
            schema[keyword] = convert(source[keyword])
    return schema | {"type": ["integer", "null"]} if source.get("nullable") and schema["type"] == "integer" else schema


def specification() -> dict[str, Schema]:
    (definition,) = (it for it in yaml.safe_load_all(DEFINITIONS.read_text()) if it["spec"]["names"]["kind"] == "QuorateCluster")
    spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    return dict(convert(spec)["properties"])


def values() -> Schema:
    spec = specification()
    shared = {name: spec[name] for name in ["pods", "resources", "imagePullSecrets"]}
    shared |= {name: spec["placement"]["properties"][name] for name in ["nodeSelector", "tolerations"]}
    reference = {name: {"$ref": f"#/definitions/{name}"} for name in shared}
    placed = {name: reference[name] for name in ["pods", "resources", "nodeSelector", "tolerations"]}
    arguments, objects = array({"type": ["string", "integer"]}), array({"type": "object"})

    # A StatefulSet needs no origin, and the version has a default.
    cluster = spec | {name: reference[name] for name in spec.keys() & reference.keys()}
    cluster |= {"origin": spec["origin"] | {"pattern": f"^$|{spec['origin']['pattern']}"}, "version": TAG, "members": COUNT}
    cluster["storage"]["properties"]["size"] = {"type": ["string", "number"]}
    gateway = spec["gateway"]["properties"] | {"replicas": COUNT, "args": arguments, "resources": reference["resources"]}
    operator = fields(
        "install",
        "allNamespaces",
        "image",
        install=SWITCH,
        allNamespaces=SWITCH,
        image=NAME,
        version=TAG,
        imagePullSecrets=reference["imagePullSecrets"],
        replicas=COUNT,
        **placed,
    )
    admission = fields(
        "enabled",
        enabled=SWITCH,
        replicas=COUNT,
        gates=mapping(TEXT),
        apiKeySecretName=TEXT,
        endpoints=array(NAME),
        clientConfigMapName=TEXT,
        exemptNamespaces=array(NAMESPACE),
        pullSecrets=mapping(array(NAME)) | {"propertyNames": NAMESPACE},
        pullSecretNamespaces=array(NAMESPACE),
        tokenSecretName=TEXT,
        listingTokenSecretName=TEXT,
        tlsSecretName=TEXT,
        caBundle=TEXT,
        webhookAnnotations=mapping(TEXT),
        args=arguments,
        env=objects,
        volumes=objects,
        volumeMounts=objects,
        **placed,
    )
    capture = fields(
        "enabled",
        enabled=SWITCH,
        url={"type": "string", "pattern": "^$|^postgres(ql)?://"},
        passwordSecretName=TEXT,
        ledger=NAME,
        apiKeySecretName=TEXT,
        tables=array(NAME),
        appendOnly=array(NAME),
        exclude=array(NAME),
        alterTables=SWITCH,
        **placed,
    )
    chart = fields(
        "mode",
        "cluster",
        "operator",
        mode={"enum": ["operator", "statefulset", "none"]},
        cluster=fields("image", "members", "storage", **cluster),
        gateway=fields("enabled", **gateway | {"enabled": SWITCH, "tlsSecretName": TEXT}),
        operator=operator,
        admission=admission,
        capture=capture,
        monitoring=monitoring(),
        enabled=SWITCH | {"description": "The condition of a parent chart."},
        strictValues=SWITCH | {"description": "It has no effect, because values are always checked."},
        **{"global": {"type": "object", "description": "Set by a parent chart."}},
    )
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "description": "Written by deploy/kubernetes/values_schema.py. Change that instead.",
        **chart,
        "patternProperties": {"^(x-|[._])": {"description": "A place for YAML anchors."}},
        "definitions": shared,
    }


def monitoring() -> Schema:
    key = fields("name", "key", name=NAME, key=NAME, optional=SWITCH)
    source = fields(secret=key, configMap=key)
    # As in a PodMonitor, but verification cannot be switched off.
    tls = fields(ca=source, cert=source, keySecret=key, serverName=NAME, minVersion=NAME, maxVersion=NAME)
    interval = {"type": "string", "pattern": "^([0-9]+m)?([0-9]+s)?$"}
    return fields(
        labels=mapping(TEXT),
        podMonitor=fields("enabled", enabled=SWITCH, interval=interval, tlsConfig=tls),
        prometheusRule=fields("enabled", enabled=SWITCH, backupMaxAgeHours={"type": "integer", "minimum": 1}, manualUrl=TEXT),
    )


if __name__ == "__main__":
    print(json.dumps(values(), indent=2))
