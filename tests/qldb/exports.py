"""Writes exports of QLDB journals into a folder, with Amazon's own libraries for Ion and its hash.

`published` has a block that QLDB itself wrote, from the examples in Amazon's package awscli. `text` and `binary` have one
made-up journal, whose digest is in `digest`; `fork` has another history of it, and `json` has it as JSON. `before`
and `after` continue each other, with a redaction and dropped tables; `rewritten` has the redacted block.
"""

import base64, datetime, functools, hashlib, importlib.util, json, pathlib, re, struct, sys

import ionhash  # noqa: F401  # gives values their method ion_hash
from amazon.ion import simpleion

OUT = pathlib.Path(sys.argv[1])
CAR = r'''{fine: 90.250, small: -5d-3, large: 12d3, big: 123456789012345678901234567890123456789012, ratio: 1.5e0,
    since: 2017-08-21T, at: 2020-01-02T03:04:05.060+01:00, 'the note': "é \"\n\x0b\x1b", tags: [unit::km, null.int, true, {{CwwO}}]}'''
# For each block: document, version, and data. None deletes it; a version of bob is redacted.
CHANGES = [[], [("car", 0, CAR), ("bob", 0, '{name: "Bob"}')], [("car", 1, "{fine: 0}")], [], [("bob", 1, None)],
           [("ann", 0, '{name: "Ann"}')], [("car", 2, "{fine: 7}")]]


def join(one, other):
    if not one or not other:
        return one or other
    return hashlib.sha256(b"".join(sorted([one, other], key=lambda each: struct.unpack("32b", each)[::-1]))).digest()


def root(hashes):
    while len(hashes) > 1:
        hashes = [functools.reduce(join, hashes[at:at + 2]) for at in range(0, len(hashes), 2)]
    return hashes[0] if hashes else b""


def hashed(text):
    value = simpleion.loads(text)
    return value, bytes(value.ion_hash("sha256"))


def revision(number, redacted, document, version, text):
    metadata, metadata_hash = hashed(f'{{id: "{document}", version: {version}, txTime: 2024-05-06T07:08:0{number}.120Z, txId: "tx{number}"}}')
    data, data_hash = hashed(text) if text else (None, b"")
    content = {} if not text else {"dataHash": data_hash} if document == redacted else {"data": data}
    return {"hash": join(data_hash, metadata_hash), **content, "metadata": metadata}


def journal(changes, statements={}, redacted="bob", notes={}):
    previous = b""
    for number, written in enumerate(changes):
        tables = {document: {"tableName": "Things", "tableId": "table2" if document == "new" else "table1"} for document, _, _ in written}
        info, info_hash = hashed(json.dumps({"statements": [{"statement": statements.get(number, f"statement {number}")}], "documents": tables}))
        internal = hashlib.sha256(b"%d" % number).digest()
        revisions = [revision(number, redacted, *each) for each in written] + [{"hash": internal}] * (number < 2)
        entries = [info_hash, root([each["hash"] for each in revisions]), internal]
        note, note_hash = hashed(notes[number]) if number in notes else (None, None)
        entries += [note_hash] if note else []
        block = {"blockAddress": {"strandId": "Strand", "sequenceNo": number}, "blockHash": join(root(entries), previous),
                 "entriesHash": root(entries), "previousBlockHash": previous, "entriesHashList": entries,
                 "transactionInfo": info, "revisions": revisions, **({"redactionInfo": note} if note else {})}
        previous = block["blockHash"]
        yield block


def write(name, content):
    (OUT / name).parent.mkdir(parents=True, exist_ok=True)
    (OUT / name).write_bytes(content if isinstance(content, bytes) else content.encode())


def export(folder, blocks, binary):
    keys = []
    for first, last in (0, 2), (3, 4), (5, 6):
        keys.append(f"{folder}/2024/05/06/07/Strand.{first}-{last}.ion")
        write(keys[-1], simpleion.dumps(blocks[first:last + 1], binary=binary, sequence_as_stream=True))
    write(f"{folder}/Export.Strand.completed.manifest", simpleion.dumps({"keys": keys}, binary=binary))


def down_converted(value):
    """What QLDB writes in JSON. The values of these journals need no more than this."""
    if hasattr(value, "items"):
        return {name: down_converted(each) for name, each in value.items()}
    if isinstance(value, list):
        return [down_converted(each) for each in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, datetime.datetime):
        return value.isoformat()
    return value if isinstance(value, (int, str)) else str(value)


def amended():
    """Block 2 redacts the first version of eve. Things is dropped in 3, created again in 4 and dropped in 5, and the first
    one is undropped in 6."""
    changes = [[("eve", 0, '{secret: 1}'), ("car", 0, "{fine: 0}")], [("eve", 1, "{secret: 0}")], [], [],
               [("new", 0, "{n: 1}")], [], [("eve", 2, None)]]
    statements = {3: "DROP TABLE Things", 5: 'drop table "Things"', 6: "UNDROP TABLE 'table1'"}
    notes = {2: '{revisions: [{blockAddress: {sequenceNo: 0}, tableId: "table1", documentId: "eve", version: 0}]}'}
    blocks = list(journal(changes, statements, None, notes))
    write("before/Strand.0-1.ion", simpleion.dumps(blocks[:2], binary=False, sequence_as_stream=True))
    for first, last in (2, 4), (5, 6):
        write(f"after/Strand.{first}-{last}.ion", simpleion.dumps(blocks[first:last + 1], binary=False, sequence_as_stream=True))
    rewritten = next(journal(changes, statements, "eve", notes))
    write("rewritten/Strand.0-0.ion", simpleion.dumps(rewritten, binary=False))


def published():
    examples = pathlib.Path(importlib.util.find_spec("awscli").origin).parent / "examples/qldb"
    texts = [json.loads(text) for text in re.findall(r'"IonText": (".*")', (examples / "get-block.rst").read_text())]
    text = next(text for text in texts if "blockHash" in text)
    block, proof = simpleion.loads(text), simpleion.loads(next(text for text in texts if text.startswith("[")))
    # This script joins hashes as QLDB did: the published proof leads to the published digest.
    digest = functools.reduce(join, map(bytes, proof), bytes(block["blockHash"]))
    assert base64.b64encode(digest).decode() in (examples / "get-digest.rst").read_text()
    write("published/Strand.100-100.ion", text)
    write("published-binary/Strand.100-100.ion", simpleion.dumps(block, binary=True))


published()
amended()
BLOCKS = list(journal(CHANGES))
export("text", BLOCKS, binary=False)
export("binary", BLOCKS, binary=True)
export("fork", list(journal([*CHANGES[:2], [("car", 1, "{fine: 1}")], *CHANGES[3:]])), binary=False)
write("json/Strand.0-6.json", "\n".join(json.dumps(down_converted(block)) for block in BLOCKS))
write("digest", base64.b64encode(root([block["blockHash"] for block in BLOCKS])))
write("car.ion", CAR)
