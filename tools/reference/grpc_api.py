"""The gRPC reference, from the descriptors and comments that protoc extracts from the public .proto files."""

import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from google.protobuf import descriptor_pb2 as pb
from markup import inline, paragraphs, table

PACKAGE = "quorate.v1"
# These files come first, in this order.
ORDER = ["ledger.proto", "proof.proto"]

# A location in a file is a path of field numbers and indexes (SourceCodeInfo in descriptor.proto).
Location = tuple[int, ...]
FILE, MESSAGE = pb.FileDescriptorProto, pb.DescriptorProto


def compile_files(root: Path) -> list[pb.FileDescriptorProto]:
    paths = sorted(root.joinpath(*PACKAGE.split(".")).glob("*.proto"))
    with tempfile.NamedTemporaryFile() as output:
        protoc = [sys.executable, "-m", "grpc_tools.protoc", "--include_source_info", f"--descriptor_set_out={output.name}"]
        if subprocess.run([*protoc, f"--proto_path={root}", *paths], check=False).returncode != 0:
            raise SystemExit("reference: the .proto files do not compile")
        files = pb.FileDescriptorSet.FromString(Path(output.name).read_bytes()).file
    rank = {name: index for index, name in enumerate(ORDER)}
    return sorted(files, key=lambda file: (rank.get(Path(file.name).name, len(ORDER)), file.name))


def type_link(full_name: str) -> str:
    name = full_name.removeprefix(f".{PACKAGE}.")
    return f"`{name[1:]}`" if name == full_name else f"[`{name}`](#{name.lower().replace('.', '')})"


def field_type(field: pb.FieldDescriptorProto) -> str:
    scalar = pb.FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
    label = "repeated " if field.label == field.LABEL_REPEATED else "optional " if field.proto3_optional else ""
    return label + (type_link(field.type_name) if field.type_name else f"`{scalar}`")


class File:
    """Renders the definitions of one file."""

    def __init__(self, descriptor: pb.FileDescriptorProto) -> None:
        self.descriptor = descriptor
        self.comments: defaultdict[Location, str] = defaultdict(str)
        for location in descriptor.source_code_info.location:
            comment = location.leading_comments + location.trailing_comments
            self.comments[tuple(location.path)] += re.sub(r"(?m)^ ", "", comment)

    def render(self) -> Iterator[str]:
        file = self.descriptor
        yield f"## {Path(file.name).name}"
        yield f"Source: [{file.name}](../../proto/proto/{file.name})"
        yield from paragraphs(self.comments[(FILE.SYNTAX_FIELD_NUMBER,)])
        for index, service in enumerate(file.service):
            yield from self.service(service, (FILE.SERVICE_FIELD_NUMBER, index))
        for index, message in enumerate(file.message_type):
            yield from self.message(message, (FILE.MESSAGE_TYPE_FIELD_NUMBER, index), "")
        for index, enum in enumerate(file.enum_type):
            yield from self.enum(enum, (FILE.ENUM_TYPE_FIELD_NUMBER, index), "")

    def service(self, service: pb.ServiceDescriptorProto, at: Location) -> Iterator[str]:
        yield f"### Service {service.name}"
        yield from paragraphs(self.comments[at])
        rows = []
        for index, method in enumerate(service.method):
            request = ("stream " if method.client_streaming else "") + type_link(method.input_type)
            response = ("stream " if method.server_streaming else "") + type_link(method.output_type)
            comment = self.comments[(*at, service.METHOD_FIELD_NUMBER, index)]
            rows.append([f"`{method.name}`", inline(comment), f"{request} → {response}"])
        yield table(["Method", "Description", "Request → response"], rows)

    def message(self, message: pb.DescriptorProto, at: Location, scope: str) -> Iterator[str]:
        yield f"### {scope}{message.name}"
        yield from paragraphs(self.comments[at])
        rows = []
        oneofs: dict[int, list[str]] = {}
        for index, field in enumerate(message.field):
            comment = self.comments[(*at, MESSAGE.FIELD_FIELD_NUMBER, index)]
            rows.append([f"`{field.name}` = {field.number}", field_type(field), inline(comment)])
            # protoc represents an `optional` field as a oneof with one member.
            if field.HasField("oneof_index") and not field.proto3_optional:
                oneofs.setdefault(field.oneof_index, []).append(f"`{field.name}`")
        yield table(["Field", "Type", "Description"], rows) or "This message has no fields."
        for index, members in oneofs.items():
            comment = self.comments[(*at, MESSAGE.ONEOF_DECL_FIELD_NUMBER, index)]
            yield f"The oneof `{message.oneof_decl[index].name}` contains {', '.join(members)}. {inline(comment)}".rstrip()
        for index, nested in enumerate(message.nested_type):
            yield from self.message(nested, (*at, MESSAGE.NESTED_TYPE_FIELD_NUMBER, index), f"{scope}{message.name}.")
        for index, enum in enumerate(message.enum_type):
            yield from self.enum(enum, (*at, MESSAGE.ENUM_TYPE_FIELD_NUMBER, index), f"{scope}{message.name}.")

    def enum(self, enum: pb.EnumDescriptorProto, at: Location, scope: str) -> Iterator[str]:
        yield f"### {scope}{enum.name}"
        yield from paragraphs(self.comments[at])
        rows = (
            [f"`{value.name}` = {value.number}", inline(self.comments[(*at, enum.VALUE_FIELD_NUMBER, index)])]
            for index, value in enumerate(enum.value)
        )
        yield table(["Value", "Description"], rows)


def page(root: Path) -> Iterator[str]:
    files = compile_files(root)
    services = [f"[`{one.name}`](#service-{one.name.lower()})" for file in files for one in file.service]
    yield "# gRPC reference"
    yield (
        f"Every node serves the package `{PACKAGE}` on its client port, with the services {' and '.join(services)}.\n"
        "For examples, see [the guide for applications](../programs.md). The byte strings in proofs are specified in\n"
        "[Formats](formats.md)."
    )
    for file in files:
        yield from File(file).render()
