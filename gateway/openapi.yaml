openapi: 3.0.3
info:
  title: Quorate JSON API
  version: "1"
  description: |
    The gateway executes each request with the caller's API key, and verifies the cluster's proofs before it responds.
    Callers trust the gateway. Indexes, sizes and revisions are strings of digits. Responses may gain new fields.
    An optional field that is null is unset, and so is an empty query parameter.
  license: {name: Apache-2.0}
servers:
  - url: /v1
security:
  - apiKey: []
  - {}
paths:
  /ledgers/{ledger}/keys:
    parameters:
      - $ref: "#/components/parameters/ledger"
    get:
      operationId: scan
      summary: List keys and their values
      description: All pages show the ledger as of one log index. A page can be short or empty without being the last.
      parameters:
        - {name: prefix, in: query, description: Percent-encoded bytes., schema: {type: string}}
        - {name: reverse, in: query, schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/at"
        - $ref: "#/components/parameters/singleLedger"
        - name: cursor
          in: query
          description: The next_cursor of the previous page. Repeat the other parameters.
          schema: {type: string, pattern: '^([0-9]{1,18}\.([0-9a-fA-F]{2})+)?$'}
      responses:
        "200": {$ref: "#/components/responses/Page"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/keys/{key}:
    parameters:
      - $ref: "#/components/parameters/ledger"
      - $ref: "#/components/parameters/key"
    get:
      operationId: get
      summary: Read a key
      description: A key without a value gives status 404, with the reason never_written, deleted, expired or erased.
      parameters:
        - $ref: "#/components/parameters/at"
        - $ref: "#/components/parameters/singleLedger"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
      responses:
        "200":
          description: The value.
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Item"}}}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: head
      summary: Read the ETag of a key without its value
      parameters:
        - $ref: "#/components/parameters/at"
        - $ref: "#/components/parameters/singleLedger"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
      responses:
        "200":
          description: The key has a value.
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {description: The status that GET would have.}
    put:
      operationId: put
      summary: Write a key
      parameters:
        - $ref: "#/components/parameters/idempotencyKey"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            example: {value: hello}
            schema:
              type: object
              additionalProperties: false
              required: [value]
              properties:
                value: {$ref: "#/components/schemas/Value"}
                content_type: {type: string, nullable: true}
                attributes: {$ref: "#/components/schemas/Attributes"}
                expires_at: {type: string, format: date-time, nullable: true}
      responses:
        "200": {$ref: "#/components/responses/Committed"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: delete
      summary: Delete a key, keeping its history
      parameters:
        - $ref: "#/components/parameters/idempotencyKey"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
      responses:
        "200": {$ref: "#/components/responses/Committed"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/history/{key}:
    get:
      operationId: history
      summary: List the writes of a key, newest first
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/at"
        - $ref: "#/components/parameters/singleLedger"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200": {$ref: "#/components/responses/Page"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/transactions:
    post:
      operationId: commit
      summary: Write up to 4,096 keys atomically
      description: If a precondition fails, the status is 409 and nothing is written.
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            example: {writes: [{put: {key: greeting, value: hello}}], preconditions: [{absent: greeting}]}
            schema:
              type: object
              additionalProperties: false
              required: [writes]
              properties:
                writes: {type: array, minItems: 1, items: {$ref: "#/components/schemas/Write"}}
                preconditions: {type: array, nullable: true, items: {$ref: "#/components/schemas/Precondition"}}
      responses:
        "200": {$ref: "#/components/responses/Committed"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/transactions/{index}:
    get:
      operationId: getTransaction
      summary: Read a transaction
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/singleLedger"
      responses:
        "200":
          description: The transaction.
          content:
            application/json:
              schema:
                type: object
                required: [index, time, author, writes]
                properties:
                  index: {$ref: "#/components/schemas/Decimal"}
                  time: {type: string, format: date-time}
                  author: {type: string, nullable: true}
                  writes: {type: array, items: {$ref: "#/components/schemas/Item"}}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/receipts/{index}:
    get:
      operationId: getReceipt
      summary: Fetch the receipt of a transaction
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/index"
        - $ref: "#/components/parameters/singleLedger"
      responses:
        "200":
          description: A file that `quorate verify` checks offline, without trusting the gateway.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/notarize:
    post:
      operationId: notarize
      summary: Record up to 500 artifacts as trusted
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [artifacts]
              properties:
                artifacts: {$ref: "#/components/schemas/Artifacts"}
                signer: {type: string, nullable: true, description: A claim that is recorded and not verified.}
                metadata: {type: object, nullable: true, additionalProperties: {type: string}}
                reason: {type: string, nullable: true, description: Why the status is given. It is stored in each record.}
                retrust: {type: boolean, nullable: true, description: Lifts an untrust deliberately.}
      responses:
        "200": {$ref: "#/components/responses/Recorded"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/untrust:
    post:
      operationId: untrust
      summary: Record up to 500 artifacts or version ranges as untrusted
      description: |
        A package URL can have a version range in place of its version, such as `pkg:npm/demo@>=1.0.0|<1.2.0`. A malformed range has
        status 400.
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [artifacts]
              properties:
                artifacts: {$ref: "#/components/schemas/Artifacts"}
                signer: {type: string, nullable: true, description: A claim that is recorded and not verified.}
                metadata: {type: object, nullable: true, additionalProperties: {type: string}}
                reason: {type: string, nullable: true, description: Why the status is given. It is stored in each record.}
                advisory:
                  description: The id under which the packages are untrusted. Without it, each range gets an id that begins with RANGE-.
                  type: string
                  nullable: true
                  pattern: "^([A-Za-z0-9][A-Za-z0-9_.:/-]{0,127})?$"
      responses:
        "200": {$ref: "#/components/responses/Recorded"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/authenticate:
    post:
      operationId: authenticate
      summary: Check whether up to 20,000 artifacts are trusted
      parameters:
        - $ref: "#/components/parameters/ledger"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [artifacts]
              properties:
                artifacts: {$ref: "#/components/schemas/Artifacts"}
                signer: {type: string, nullable: true, description: "A principal that must have approved each artifact, like author."}
                author: {type: string, nullable: true, description: A principal that must have approved each artifact.}
                signed_by:
                  description: The IDs of keys, one of which must have signed an approval of each artifact.
                  type: array
                  nullable: true
                  items: {type: string, pattern: "^[0-9a-fA-F]{64}$"}
                components: {type: boolean, nullable: true, description: "Requires an SBOM and a record of each component, and lists the components."}
                allow_unknown_components: {type: boolean, nullable: true}
                allow_unsupported_components: {type: boolean, nullable: true}
      responses:
        "200":
          description: The check ran. Use the artifacts only if `passed` is true.
          content:
            application/json:
              schema:
                type: object
                required: [passed, verdict, artifacts, checkpoint]
                properties:
                  ledger: {type: string}
                  passed: {type: boolean}
                  trusted: {type: boolean, description: Whether every artifact and listed component is trusted. Some can pass without that.}
                  not_trusted: {$ref: "#/components/schemas/Decimal"}
                  demanded_signer: {type: string, nullable: true}
                  demanded_author: {type: string, nullable: true}
                  verified: {type: boolean}
                  verdict: {type: string, enum: [passed, unsupported, unknown, untrusted]}
                  artifacts: {type: array, items: {$ref: "#/components/schemas/ArtifactStatus"}}
                  checkpoint: {$ref: "#/components/schemas/Checkpoint"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/gate:
    post:
      operationId: gate
      summary: Evaluate a gate policy for up to 20,000 artifacts
      description: If the policy cannot be evaluated, the response is an error, also in report mode. No earlier result is reused.
      parameters:
        - $ref: "#/components/parameters/ledger"
      requestBody:
        required: true
        content:
          application/json:
            example: {artifacts: [{id: "pkg:pypi/demo@1.0"}], policy: 'components = "require"'}
            schema:
              type: object
              additionalProperties: false
              required: [artifacts, policy]
              properties:
                artifacts: {$ref: "#/components/schemas/Artifacts"}
                policy:
                  description: The text of a gate policy file, up to 64 KiB. If it names a ledger, that must be the one in the path.
                  type: string
                  minLength: 1
      responses:
        "200":
          description: The policy was evaluated. Use the artifacts only if `allowed` is true.
          content:
            application/json:
              schema:
                type: object
                required: [allowed, artifacts, checkpoints]
                properties:
                  allowed: {type: boolean}
                  break_glass: {type: string, nullable: true, description: Always null here.}
                  artifacts: {type: array, items: {$ref: "#/components/schemas/Decision"}}
                  checkpoints: {type: array, items: {$ref: "#/components/schemas/Checkpoint"}}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/impact:
    post:
      operationId: impact
      summary: List the artifacts and releases that packages, digests or advisories affect
      description: The result is the document `impact` of `quorate impact`, whose nested objects docs/reference/documents.md describes.
      parameters:
        - $ref: "#/components/parameters/ledger"
      requestBody:
        required: true
        content:
          application/json:
            example: {subjects: ["pkg:pypi/demo@1.0"]}
            schema:
              type: object
              additionalProperties: false
              properties:
                subjects:
                  description: Package URLs, ranges, digests or advisories. Without any, everything that is withdrawn.
                  type: array
                  items: {type: string, minLength: 1}
                  maxItems: 100
                  nullable: true
                product: {description: Limits the result to a product or a release., type: string, minLength: 1, nullable: true}
      responses:
        "200":
          description: The result is complete as of the checkpoint, except for the unreadable documents.
          content:
            application/json:
              schema:
                type: object
                required: [ledger, artifacts, unreadable, searched, without_sbom, awaits_acceptance, checkpoint]
                properties:
                  ledger: {type: string}
                  artifacts: {type: array, items: {type: object}}
                  releases: {type: array, items: {type: object}}
                  unreadable: {type: array, items: {type: object}}
                  searched: {type: string}
                  without_sbom: {type: string}
                  awaits_acceptance: {type: boolean}
                  warnings: {type: array, items: {type: string}}
                  checkpoint: {$ref: "#/components/schemas/Checkpoint"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/explain:
    post:
      operationId: explain
      summary: Explain why up to 20 artifacts are allowed or refused
      description: The result is the document `explanation` of `quorate explain`, whose nested objects docs/reference/documents.md describes.
      parameters:
        - $ref: "#/components/parameters/ledger"
      requestBody:
        required: true
        content:
          application/json:
            example: {artifacts: [{id: "pkg:pypi/demo@1.0"}]}
            schema:
              type: object
              additionalProperties: false
              required: [artifacts]
              properties:
                artifacts: {$ref: "#/components/schemas/Artifacts"}
                policy:
                  description: As for the operation gate. Without it, the default policy applies.
                  type: string
                  minLength: 1
                  nullable: true
      responses:
        "200":
          description: The artifacts were explained, whether or not they are allowed.
          content:
            application/json:
              schema:
                type: object
                required: [ledger, allowed, artifacts, checkpoint]
                properties:
                  ledger: {type: string}
                  gate: {type: string, nullable: true, description: Always null here.}
                  allowed: {type: boolean}
                  artifacts: {type: array, items: {$ref: "#/components/schemas/Explained"}}
                  checkpoint: {$ref: "#/components/schemas/Checkpoint"}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/signatures/{query}:
    get:
      operationId: searchSignatures
      summary: Search the Sigstore log in this ledger, newest first
      parameters:
        - $ref: "#/components/parameters/ledger"
        - name: query
          in: path
          required: true
          description: digest:HEX, key:ID or identity:NAME.
          schema: {type: string, pattern: "^(digest:([0-9a-fA-F]{32}){2,4}$|key:[0-9a-fA-F]{64}$|identity:)"}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200":
          description: A page of entries.
          content:
            application/json:
              schema:
                type: object
                required: [entries, next_cursor]
                properties:
                  entries: {type: array, items: {$ref: "#/components/schemas/LogEntry"}}
                  next_cursor: {type: string, nullable: true}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/attestations:
    post:
      operationId: storeAttestations
      summary: Verify and store up to 100 in-toto attestations
      description: If one of them fails verification, nothing is stored. Repeating the request writes nothing.
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/log"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [document]
              properties:
                document: {$ref: "#/components/schemas/Value"}
                keys:
                  description: Public keys in PEM, one of which must have signed each attestation. By default, the registered keys are tried.
                  type: array
                  nullable: true
                  maxItems: 16
                  items: {type: string}
      responses:
        "200":
          description: The attestations are certified.
          content:
            application/json:
              schema:
                type: object
                required: [attestations, warnings]
                properties:
                  attestations: {type: array, items: {$ref: "#/components/schemas/Attestation"}}
                  warnings: {type: array, items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/attestations/{subject}:
    get:
      operationId: listAttestations
      summary: List all attestations of an artifact, oldest first
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/subject"
        - $ref: "#/components/parameters/log"
      responses:
        "200":
          description: The list is proven complete, and each attestation has been verified again.
          content:
            application/json:
              schema:
                type: object
                required: [attestations, invalid, warnings]
                properties:
                  attestations: {type: array, items: {$ref: "#/components/schemas/Attestation"}}
                  invalid: {type: array, items: {$ref: "#/components/schemas/InvalidAttestation"}}
                  warnings: {type: array, items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /ledgers/{ledger}/attestations/{subject}/{sha256}:
    get:
      operationId: getAttestation
      summary: Fetch the document of an attestation
      parameters:
        - $ref: "#/components/parameters/ledger"
        - $ref: "#/components/parameters/subject"
        - {name: sha256, in: path, required: true, schema: {type: string, pattern: "^[0-9a-fA-F]{64}$"}}
        - $ref: "#/components/parameters/log"
      responses:
        "200":
          description: The stored bytes of an in-toto statement, a DSSE envelope or a Sigstore bundle.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /logs:
    post:
      operationId: exportLogs
      summary: Append OpenTelemetry log records as events
      description: |
        OTLP/HTTP, whose specification defines the messages. The body can be compressed with gzip. The response is encoded like the
        request, and has status 200 only when the records are certified. A repeated request is stored again, unless it has an
        Idempotency-Key.
      externalDocs: {url: "https://opentelemetry.io/docs/specs/otlp/#otlphttp"}
      parameters:
        - {name: Quorate-Ledger, in: header, schema: {type: string, default: default}, example: default}
        - {name: Quorate-Stream, in: header, schema: {type: string, default: default}, example: app}
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            example: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: hello}}]}]}]}
            schema: {type: object, description: An ExportLogsServiceRequest.}
          application/x-protobuf:
            schema: {type: string, format: binary, description: An ExportLogsServiceRequest.}
      responses:
        "200":
          description: An ExportLogsServiceResponse. All records are certified, except those that partialSuccess counts.
          content:
            application/json:
              schema:
                type: object
                properties:
                  partialSuccess:
                    type: object
                    required: [rejectedLogRecords, errorMessage]
                    properties:
                      rejectedLogRecords: {$ref: "#/components/schemas/Decimal"}
                      errorMessage: {type: string}
            application/x-protobuf: {}
        default:
          description: A google.rpc.Status, or problem details if the request has neither media type. Retry 429, 502, 503 and 504.
          content:
            application/json:
              schema: {type: object, required: [message], properties: {message: {type: string}}}
            application/x-protobuf: {}
            application/problem+json: {}
components:
  securitySchemes:
    apiKey: {type: http, scheme: bearer, description: An API key that is not a signing key. Without one the caller is anonymous.}
  parameters:
    ledger:
      name: ledger
      in: path
      required: true
      example: default
      schema: {type: string, pattern: "^([a-z0-9][a-z0-9._-]{0,63}|_system|_audit)$"}
    key:
      name: key
      in: path
      required: true
      description: 1 to 1,024 percent-encoded bytes. Slashes need no encoding.
      example: greeting
      schema: {type: string, minLength: 1}
    index:
      name: index
      in: path
      required: true
      description: A log index, or an RFC 3339 time for the last transaction at or before it.
      example: "0"
      schema: {type: string, anyOf: [{pattern: "^[0-9]{1,18}$"}, {format: date-time}]}
    at:
      name: at
      in: query
      description: Reads as of this log index or RFC 3339 commit time.
      schema: {type: string, anyOf: [{pattern: "^[0-9]{0,18}$"}, {format: date-time}]}
    singleLedger:
      name: single_ledger
      in: query
      description: Reads the first ledger of a rotated trail, whose name is otherwise refused with the reason trail_rotated.
      schema: {type: boolean, default: false}
    cursor: {name: cursor, in: query, description: The next_cursor of the previous page., schema: {type: string, pattern: "^[0-9]{0,18}$"}}
    limit: {name: limit, in: query, description: 0 means the default., schema: {type: integer, minimum: 0, maximum: 1000, default: 100}}
    subject:
      name: subject
      in: path
      required: true
      description: The digest of the artifact, such as sha256:HEX, sha512:HEX or gitCommit:HEX.
      schema: {type: string, pattern: "^[A-Za-z0-9]+:[0-9a-fA-F]{40,128}$"}
    log:
      name: log
      in: query
      description: The ledger that holds the signers and the Sigstore log. Without it, the ledger sigstore is used if it has any.
      schema: {type: string, pattern: "^([a-z0-9][a-z0-9._-]{0,63}|_system|_audit)?$"}
    ifMatch:
      name: If-Match
      in: header
      description: The request has status 412 and no effect unless the key has a value with one of these ETags. * matches any value.
      example: "*"
      schema: {type: string}
    ifNoneMatch:
      name: If-None-Match
      in: header
      description: If the key has a value with one of these ETags, a read has status 304 and a write 412. * matches any value.
      example: '"1-5d41402a"'
      schema: {type: string}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: For ten minutes, repeating the request with this key returns the first result, at any gateway.
      schema: {type: string, pattern: "^[!-~]{1,64}$"}
  headers:
    ETag: {description: Identifies the value of a key. It is opaque., schema: {type: string}}
  responses:
    NotModified:
      description: The value has one of the ETags in If-None-Match.
      headers: {ETag: {$ref: "#/components/headers/ETag"}}
    Problem:
      description: An error, as RFC 9457 describes.
      content:
        application/problem+json:
          schema:
            type: object
            required: [title, status, reason, detail]
            properties:
              title: {type: string}
              status: {type: integer}
              reason: {type: string, description: A stable name for the cause.}
              detail: {type: string}
              field: {type: string, description: "The parameter, header or path in the body that caused it, such as writes[1].put.value."}
    Page:
      description: A page. It is the last one if next_cursor is null.
      content:
        application/json:
          schema:
            type: object
            required: [items, next_cursor, checkpoint]
            properties:
              items: {type: array, items: {$ref: "#/components/schemas/Item"}}
              next_cursor: {type: string, nullable: true}
              checkpoint: {$ref: "#/components/schemas/Checkpoint"}
    Committed:
      description: The transaction is certified. Only the response to PUT has an ETag.
      headers: {ETag: {$ref: "#/components/headers/ETag"}}
      content:
        application/json:
          schema:
            type: object
            required: [index, time, revisions, replayed, checkpoint]
            properties:
              index: {$ref: "#/components/schemas/Decimal"}
              time: {type: string, format: date-time}
              revisions: {type: array, items: {$ref: "#/components/schemas/Decimal"}}
              replayed: {type: boolean, description: Whether an earlier attempt had committed it.}
              checkpoint: {$ref: "#/components/schemas/Checkpoint"}
    Recorded:
      description: The records are certified.
      content:
        application/json:
          schema:
            type: object
            required: [artifacts, ranges, warnings, replayed, checkpoint]
            properties:
              artifacts: {type: array, items: {$ref: "#/components/schemas/ArtifactStatus"}}
              ranges:
                description: The version ranges that were untrusted, each with the id of its advisory.
                type: array
                items:
                  type: object
                  required: [advisory, range]
                  properties:
                    advisory: {type: string}
                    range: {type: string}
                    lift: {type: string, description: The command that lifts it.}
              ledger: {type: string}
              status: {type: string, enum: [trusted, untrusted]}
              distinct: {$ref: "#/components/schemas/Decimal"}
              transactions: {$ref: "#/components/schemas/Decimal"}
              size: {$ref: "#/components/schemas/Decimal"}
              warnings: {type: array, items: {type: string}}
              replayed: {type: boolean, description: Whether this is the result of an earlier attempt. The status may have changed since.}
              checkpoint: {$ref: "#/components/schemas/Checkpoint"}
  schemas:
    Decimal: {type: string, pattern: "^[0-9]{1,18}$"}
    Base64:
      type: string
      pattern: "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{4}|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=|[A-Za-z0-9+/][AQgw]==)$"
    Key:
      description: 1 to 1,024 bytes.
      oneOf:
        - {type: string, minLength: 1}
        - {type: object, additionalProperties: false, required: [utf8], properties: {utf8: {type: string, minLength: 1}}}
        - {type: object, additionalProperties: false, required: [base64], properties: {base64: {$ref: "#/components/schemas/Base64"}}}
    Value:
      description: Text or bytes. The value of a key has up to 4 MiB, unless the cluster has another limit.
      oneOf:
        - {type: string}
        - {type: object, additionalProperties: false, required: [utf8], properties: {utf8: {type: string}}}
        - type: object
          additionalProperties: false
          required: [base64]
          properties:
            base64: {anyOf: [{$ref: "#/components/schemas/Base64"}, {type: string, maxLength: 0}]}
    Bytes:
      description: Has utf8 if the bytes are valid UTF-8, and base64 otherwise.
      type: object
      nullable: true
      properties:
        utf8: {type: string}
        base64: {type: string, format: byte}
    Attributes:
      type: array
      nullable: true
      items:
        type: object
        additionalProperties: false
        required: [name, value]
        properties:
          name: {type: string}
          value: {type: string}
    Write:
      type: object
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
      properties:
        delete: {$ref: "#/components/schemas/Key"}
        put:
          type: object
          additionalProperties: false
          required: [key, value]
          properties:
            key: {$ref: "#/components/schemas/Key"}
            value: {$ref: "#/components/schemas/Value"}
            content_type: {type: string, nullable: true}
            attributes: {$ref: "#/components/schemas/Attributes"}
            expires_at: {type: string, format: date-time, nullable: true}
    Precondition:
      type: object
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
      properties:
        exists: {$ref: "#/components/schemas/Key"}
        absent: {$ref: "#/components/schemas/Key"}
        revision_equals:
          description: Revision 0 means that the key was never written.
          type: object
          additionalProperties: false
          required: [key, revision]
          properties:
            key: {$ref: "#/components/schemas/Key"}
            revision: {$ref: "#/components/schemas/Decimal"}
        not_modified_after:
          type: object
          additionalProperties: false
          required: [key, index]
          properties:
            key: {$ref: "#/components/schemas/Key"}
            index: {$ref: "#/components/schemas/Decimal"}
    Item:
      type: object
      required: [key, state, value, content_type, attributes, index, revision, expires_at]
      properties:
        key: {$ref: "#/components/schemas/Bytes"}
        state: {type: string, enum: [written, deleted, erased]}
        value: {$ref: "#/components/schemas/Bytes"}
        content_type: {type: string, nullable: true}
        attributes: {$ref: "#/components/schemas/Attributes"}
        index: {$ref: "#/components/schemas/Decimal"}
        revision: {$ref: "#/components/schemas/Decimal"}
        expires_at: {type: string, nullable: true}
        time: {type: string, format: date-time, nullable: true, description: Only in a history.}
        checkpoint: {$ref: "#/components/schemas/Checkpoint"}
    Checkpoint:
      description: The certified checkpoint against which the gateway verified the result.
      type: object
      required: [origin, size, log_root]
      properties:
        origin: {type: string}
        size: {$ref: "#/components/schemas/Decimal"}
        log_root: {type: string}
        cosigners:
          type: array
          items: {type: object, required: [name, time], properties: {name: {type: string}, time: {type: string, format: date-time}}}
    Artifacts:
      type: array
      minItems: 1
      items:
        type: object
        additionalProperties: false
        required: [id]
        properties:
          id:
            description: sha256:HEX, or a package URL. For untrust, its version can be a range.
            type: string
            pattern: "^(sha256:[0-9a-fA-F]{64}|pkg:[a-z][a-z0-9.-]*/[A-Za-z0-9][!-~]*)$"
            example: pkg:pypi/demo@1.0
          name: {type: string, nullable: true, description: The name under which a digest is recorded. A package is named by its URL.}
    ArtifactStatus:
      type: object
      required: [name, sha256, status, index]
      properties:
        name: {type: string}
        sha256: {type: string}
        status: {type: string, enum: [trusted, untrusted, unsupported, unknown, invalid, other_author, no_sbom]}
        index: {type: string, nullable: true, description: The transaction that wrote the deciding record or range.}
        revision: {type: string, nullable: true}
        artifact: {type: string, description: 'The kind of artifact, such as hash, package or component.'}
        claimed_signer: {type: string, nullable: true, description: The unverified signer name in the record.}
        receipt: {type: string, nullable: true, description: Always null here.}
        recorded_as: {type: string, description: The name in the record if it differs.}
        withdrawn_as: {type: string, description: Another identity whose record decided the status.}
        advisory: {type: string, nullable: true, description: The id of the advisory whose version range decided the status.}
        reason: {type: string}
        component_of: {type: string, nullable: true}
        concerns: {type: array, items: {$ref: "#/components/schemas/Concern"}, description: Only in the result of authenticate.}
        refusals: {$ref: "#/components/schemas/Refusals"}
    Concern:
      description: An untrusted component, or an SBOM or attestation that cannot be read. The artifact is refused for it.
      type: object
      required: [component, sha256, status, description]
      properties:
        component: {type: string, nullable: true, description: The name of the component; null for a document.}
        sha256: {type: string, nullable: true, description: The key of the record that untrusts the component.}
        advisory: {type: string, nullable: true, description: The id of the advisory whose version range covers the component.}
        status: {type: string, enum: [untrusted, invalid]}
        description: {type: string}
    Decision:
      type: object
      required: [name, sha256, ledger, allowed, mode, refusals]
      properties:
        name: {type: string}
        sha256: {type: string}
        ledger: {type: string}
        status: {type: string, description: The status that authenticate would report under this policy.}
        allowed: {type: boolean, description: Always true in report mode.}
        mode: {type: string, enum: [enforce, report]}
        reused: {type: boolean, description: Always false here.}
        refusals: {$ref: "#/components/schemas/Refusals"}
    Explained:
      type: object
      required: [name, sha256, status, allowed, identities, approvals, documents, withdrawals, refusals]
      properties:
        name: {type: string}
        sha256: {type: string}
        status: {type: string}
        allowed: {type: boolean}
        identities: {type: array, items: {type: string}}
        approvals: {type: array, items: {type: object}, description: 'The transactions of its trusted records, newest first.'}
        documents: {type: array, items: {type: object}, description: Its SBOMs and attestations.}
        withdrawals: {type: array, items: {type: object}, description: 'Who withdrew it or a component, why, and how to lift that.'}
        advisories: {type: array, items: {type: object}, description: 'The advisories that cover it or a component, with any exception.'}
        refusals: {$ref: "#/components/schemas/Refusals"}
    Refusals:
      description: The rules that the artifact breaks, the most severe first.
      type: array
      items:
        type: object
        required: [rule, artifact, reason, next, verdict]
        properties:
          rule: {type: string, description: '"untrusted", or a key of the policy.'}
          artifact: {type: string}
          reason: {type: string}
          next: {type: string, description: What to do about it.}
          verdict: {type: string, enum: [unsupported, unknown, untrusted]}
          advisory: {type: string, description: The id of the advisory whose version range is the cause.}
    LogEntry:
      type: object
      required: [entry, index, time, type, digest, signers]
      properties:
        entry: {type: string, description: The index in the Sigstore log.}
        index: {type: string, description: The ledger transaction that appended it.}
        time: {type: string, format: date-time}
        type: {type: string, enum: [hashedrekord, dsse]}
        digest: {type: string}
        signers: {type: array, items: {$ref: "#/components/schemas/Signer"}}
    Signer:
      description: The names in a certificate are proven only if the status is registered.
      type: object
      required: [key_id, identity, issuer, status, names]
      properties:
        key_id: {type: string}
        identity: {type: string, nullable: true}
        issuer: {type: string, nullable: true}
        source_repository: {type: string, nullable: true}
        source_ref: {type: string, nullable: true}
        status:
          description: For an attestation, it is unknown if the caller may not read the ledger that holds the signers.
          type: string
          enum: [registered, unregistered, untrusted, unknown]
        names: {type: array, items: {type: string}}
    Attestation:
      type: object
      required: [sha256, format, predicate_type, subjects, signers, log_entry, signed_at]
      properties:
        sha256: {type: string, description: The SHA-256 of the stored document.}
        format: {type: string, enum: [statement, dsse, bundle]}
        predicate_type: {type: string}
        subjects: {type: array, items: {type: string}, description: Digests in hex.}
        signers: {type: array, items: {$ref: "#/components/schemas/Signer"}, description: Empty if the document is unsigned.}
        log_entry: {type: string, nullable: true, description: The index in this cluster's Sigstore log.}
        signed_at: {type: string, format: date-time, nullable: true, description: The time that a trusted root proves.}
    InvalidAttestation:
      description: An attestation that was stored, but is missing or fails verification now. By default, a gate refuses the artifact for it.
      type: object
      required: [key, index, reason]
      properties:
        key: {type: string}
        index: {$ref: "#/components/schemas/Decimal"}
        reason: {type: string}
