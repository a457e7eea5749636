/**
 * Reads the attestations, SBOMs and Sigstore entries that a ledger stores about an artifact.
 *
 * The reads are proven, but any writer of the ledger can write these keys. So a document is returned only if it has the hash
 * under which it is listed and is about the artifact. No signature is verified here.
 */

import { fromBase64, toHex, toText } from '../src/bytes.js'
import { type ArtifactRecord, type Entry, type Ledger, QuorateError, recordOf, type StoredFile, sha256 } from '../src/index.js'
import { commitOf } from '../src/record.js'
import { Verifier } from '../src/verifier.js'

const PART = 512 << 10
const MAX_SIZE = 256 << 20

export const FORMATS = { statement: 'bare statement', dsse: 'DSSE envelope', bundle: 'Sigstore bundle' }

/** What the writer claims about an attestation. */
export interface Attestation extends StoredFile {
  format: keyof typeof FORMATS
  predicateType: string
  /** As DER. */
  keys: Uint8Array[]
}

export interface LogEntry {
  body: Uint8Array
  /** As DER. */
  signers: { kind: 'key' | 'certificate'; bytes: Uint8Array }[]
}

/** `quorate attest` also stores UTF-16, which PowerShell writes. JSON begins with a byte order mark or an ASCII character. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff || second === 0) return 'utf-16le'
  return first === 0xfe || first === 0 ? 'utf-16be' : 'utf-8'
}

function parseJson(bytes: Uint8Array | null): unknown {
  try {
    return bytes && JSON.parse(new TextDecoder(encodingOf(bytes)).decode(bytes))
  } catch {
    return null
  }
}

/** DSSE allows both base64 alphabets. */
function decode(text: unknown): Uint8Array | null {
  try {
    return typeof text === 'string' ? fromBase64(text.replaceAll('-', '+').replaceAll('_', '/')) : null
  } catch {
    return null
  }
}

const member = (json: unknown, ...path: string[]) =>
  path.reduce((parent, name) => (parent as Record<string, unknown> | null)?.[name], json)
const elements = (json: unknown): unknown[] => (Array.isArray(json) ? json : [])
const mismatch = (message: string) => new QuorateError('unverified', message)

/** The SHA-256 of a short value. `sha256` would start a WebAssembly instance for each cell of a table. */
export function digestOf(...parts: Uint8Array[]): string {
  return Verifier.shared().offline({ ask: 'digest' }, ...parts)
}

function stored(sha256: unknown, size: unknown): StoredFile | null {
  if (typeof sha256 !== 'string' || !/^[0-9a-f]{64}$/.test(sha256)) return null
  return typeof size === 'number' && Number.isInteger(size) && size > 0 && size <= MAX_SIZE ? { sha256, size } : null
}

/** Attestations name a commit by its ID and an image by its manifest, and neither is the key of the record. */
export function otherDigests(entry: Entry): { kind: string; digest: string }[] {
  const record = recordOf(entry)
  return Object.entries({ commit: commitOf(entry), manifest: record?.metadata['image.manifest'] }).flatMap(([kind, text]) => {
    const digest = typeof text === 'string' && /^(?:sha256:)?([0-9a-f]{40}|[0-9a-f]{64})$/.exec(text.toLowerCase())?.[1]
    return digest && digest !== record?.sha256 ? [{ kind, digest }] : []
  })
}

export function parseSbom({ metadata }: ArtifactRecord): StoredFile | null {
  const size = metadata['sbom.size']
  return typeof size === 'string' ? stored(metadata['sbom.sha256'], Number(size)) : null
}

export function parseAttestation(sha256: string, value: Uint8Array | null): Attestation | null {
  const json = parseJson(value)
  const [size, format, predicateType, listed] = ['size', 'format', 'predicate_type', 'keys'].map((name) => member(json, name))
  const file = stored(sha256, size)
  if (!file || typeof predicateType !== 'string' || !Array.isArray(listed)) return null
  if (format !== 'statement' && format !== 'dsse' && format !== 'bundle') return null
  const keys = listed.map(decode)
  return keys.every((key) => key !== null) ? { ...file, format, predicateType, keys } : null
}

export function parseLogIndex(value: Uint8Array | null): number | null {
  const text = (value && toText(value)) ?? ''
  return /^\d{1,15}$/.test(text) ? Number(text) : null
}

export async function fetchFile(ledger: Ledger, prefix: string, file: StoredFile, signal: AbortSignal): Promise<Blob> {
  const parts: Blob[] = []
  while (parts.length * PART < file.size) {
    signal.throwIfAborted()
    const { value, state } = (await ledger.get(`${prefix}/${file.sha256}/${parts.length}`)).entry
    if (!value) throw mismatch(`part ${parts.length} of the document is missing (${state})`)
    if (value.length > PART) throw mismatch(`part ${parts.length} of the document is too long`)
    parts.push(new Blob([value as BlobPart]))
  }
  const whole = new Blob(parts)
  if ((await sha256(whole)) !== file.sha256) throw mismatch('the stored document does not have the listed SHA-256')
  return whole
}

export async function fetchAttestation(ledger: Ledger, subject: string, listed: Attestation, signal: AbortSignal): Promise<Blob> {
  const file = await fetchFile(ledger, 'attestation-document', listed, signal)
  const json = parseJson(new Uint8Array(await file.arrayBuffer()))
  const fields = Object.entries({ statement: 'subject', dsse: 'payload', bundle: 'verificationMaterial' })
  const [format, second] = fields.filter(([, field]) => member(json, field) !== undefined).map(([format]) => format)
  // With the fields of two formats, another tool could read a statement other than the one checked here.
  if (!format || second) throw mismatch('the document is not one statement, envelope or bundle')
  const envelope = format === 'bundle' ? member(json, 'dsseEnvelope') : json
  const statement = format === 'statement' ? json : parseJson(decode(member(envelope, 'payload')))
  const algorithms = subject.length === 64 ? ['sha256'] : ['gitCommit', 'sha1']
  const digests = elements(member(statement, 'subject')).flatMap((one) => algorithms.map((name) => member(one, 'digest', name)))
  if (!digests.some((digest) => typeof digest === 'string' && digest.toLowerCase() === subject)) {
    throw mismatch('the document does not name this artifact as a subject')
  }
  const predicateType = member(statement, 'predicateType') ?? member(statement, 'predicate_type')
  if (format !== listed.format || predicateType !== listed.predicateType) {
    throw mismatch('the document does not have the listed format and predicate type')
  }
  return file
}

export async function fetchLogEntry(log: Ledger, digest: string, leafHash: string, index: number): Promise<LogEntry> {
  const { value: body, state } = (await log.get(`sigstore/entry/${index.toString(16).padStart(16, '0')}`)).entry
  if (!body) throw mismatch(`the entry is missing (${state})`)
  if (digestOf(Uint8Array.of(0), body) !== leafHash) throw mismatch('the entry does not have the listed leaf hash')
  const spec = member(parseJson(body), 'spec')
  const [hashed, dsse] = [member(spec, 'hashedRekordV002'), member(spec, 'dsseV002')]
  const signed = decode(hashed ? member(hashed, 'data', 'digest') : member(dsse, 'payloadHash', 'digest'))
  if (!signed || toHex(signed) !== digest) throw mismatch('the entry is not about this artifact')
  const signatures = hashed ? [member(hashed, 'signature')] : elements(member(dsse, 'signatures'))
  const signers = signatures.flatMap((signature): LogEntry['signers'] => {
    const key = decode(member(signature, 'verifier', 'publicKey', 'rawBytes'))
    const bytes = key ?? decode(member(signature, 'verifier', 'x509Certificate', 'rawBytes'))
    return bytes ? [{ kind: key ? 'key' : 'certificate', bytes }] : []
  })
  return { body, signers }
}
