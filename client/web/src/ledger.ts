/** The reads of one ledger. */

import { type Bytes, toBase64, toBytes } from './bytes.js'
import { type Comparison, compare } from './compare.js'
import { QuorateError } from './error.js'
import { listRanges, listWithdrawals, type RangeQuery } from './incidents.js'
import { keyOf, Lookup } from './judge.js'
import { type ArtifactRecord, recordOf } from './record.js'
import { type Hits, type Query, Search } from './search.js'
import type { Source } from './source.js'
import type {
  Cause,
  Entry,
  GateDecision,
  Page,
  Proof,
  RangePage,
  Revision,
  Status,
  StoredFile,
  Transaction,
  Withdrawal,
} from './types.js'
import { digestsOf } from './verifier.js'

/** What a ledger says about an artifact now. */
export interface Verdict extends Proof {
  sha256: string
  /** Only `trusted` permits its use. It takes account of components at every depth. */
  status: Status
  /** Explains the status; may be empty. It quotes the ledger. */
  reason: string
  /** Every untrust and advisory that applies to it or to one of its components, including those from which it is exempt. */
  causes: Cause[]
  gate: GateDecision
  /** The attached SBOMs that count, oldest first. */
  sboms: StoredFile[]
  /** The other identity under which the artifact itself is withdrawn. The fields below and the proof are then about that one. */
  withdrawnAs: string | null
  /** The id of the advisory that decided the status. If it covers the artifact itself, `transaction` stated that range. */
  advisory: string | null
  /** The record that counts. Its own `status` is only what it says. */
  record: ArtifactRecord | null
  /** What the key holds now. That may be a write that does not count, because it is retracted or may not confer trust or lift. */
  entry: Entry
  /** The latest write that counts; `null` if there is none. */
  transaction: Transaction | null
}

/** What a check requires beyond the default policy, and what else is known about the artifact. */
export interface CheckOptions {
  /** One of these principals must have approved it. */
  authors?: string[]
  /** One of the keys with these IDs must have signed an approval. */
  signedBy?: string[]
  /** Its SHA-1, SHA-384 or SHA-512 in hex, so that attestations about those count too. They are computed for a file. */
  otherDigests?: string[]
}

/** A SHA-256 as tools print it: alone, after `sha256:`, or before a file's name. `null` if the text is anything else. */
export function parseHash(text: string): string | null {
  const found = /^(?:(?:\S+@)?sha256:|hash:|\\|SHA2?-?256 ?\(.*\) ?= )?([0-9a-f]{64})(?:[ \t].*)?$/i.exec(text.trim())
  return found?.[1]?.toLowerCase() ?? null
}

/** A package URL, or `hash:HEX` for what `parseHash` accepts. */
export function parseIdentity(text: string): string | null {
  if (/^pkg:\S+$/i.test(text.trim())) return text.trim()
  const hash = parseHash(text)
  return hash && `hash:${hash}`
}

function parseOtherDigest(text: string): string {
  if (/^(?:[0-9a-f]{40}|[0-9a-f]{96}|[0-9a-f]{128})$/i.test(text)) return text.toLowerCase()
  throw new QuorateError('input', 'otherDigests: expected a SHA-1, SHA-384 or SHA-512 in hex digits')
}

export class Ledger {
  readonly name: string

  /** Use `Client.ledger`. */
  constructor(private readonly source: Source) {
    this.name = source.name
  }

  /** Checks a file, which is hashed here and sent nowhere, a SHA-256 or a package URL. Use it only if the status is `trusted`. */
  async check(artifact: Blob | string, { authors, signedBy, otherDigests = [] }: CheckOptions = {}): Promise<Verdict> {
    const lookup = await Lookup.create(this.source)
    const [named, ...computed] = typeof artifact === 'string' ? [artifact] : await digestsOf(artifact)
    const identity = parseIdentity(named)
    if (!identity) throw new QuorateError('input', 'this is not a SHA-256: expected 64 hex digits, or a package URL')
    const digests = [...otherDigests.map(parseOtherDigest), ...computed]
    const hash = keyOf(identity)
    const own = await lookup.get(hash)
    const { basis, ...found } = await lookup.examine(identity, { authors, signedBy, otherDigests: digests })
    const { entry, ...current } = basis.slot === hash ? own : await this.get(basis.slot)
    // If the receipt of the current value would show another status, that of the deciding transaction replaces it.
    const suffices = basis.index === entry.index && !basis.needsAuthority
    const { transaction, ...past } =
      basis.index === null
        ? { ...current, receipt: null, transaction: null }
        : await this.transaction(basis.index, { values: !suffices })
    const record = recordOf({ key: toBytes(basis.slot), value: basis.value })
    return { ...(suffices ? current : past), ...found, sha256: hash, record, entry, transaction }
  }

  /** What a key holds now, or the proof that it holds nothing. */
  get(key: Bytes): Promise<Proof & { entry: Entry }> {
    return this.source.read<Proof & { entry: Entry }>({ ask: 'get', keys: [toBase64(key)] })
  }

  async transaction(index: number, { values = true } = {}): Promise<Proof & { transaction: Transaction }> {
    if (!Number.isSafeInteger(index) || index < 0) throw new QuorateError('input', 'a log index is a whole number from 0')
    return this.source.read<Proof & { transaction: Transaction }>({ ask: 'transaction', index, values })
  }

  /** All keys with a prefix that were ever written, in order. Every page shows the ledger as the first one does. */
  async *scan(prefix: Bytes = '', pageSize = 100): AsyncGenerator<Page<Entry>, void> {
    for await (const page of this.source.pages<Entry>('scan', prefix, pageSize)) {
      // Keys that were first written after the first page are part of the proof.
      yield { ...page, items: page.items.filter((entry) => entry.state !== 'never written') }
    }
  }

  /** All writes of a key, newest first. */
  history(key: Bytes, pageSize = 100): AsyncGenerator<Page<Revision>, void> {
    return this.source.pages('history', key, pageSize)
  }

  /** Records of artifacts, newest first. It reads the log, so give times if that is long. */
  async *search(query: Query): AsyncGenerator<Hits, void> {
    // Any key will do: the answer has a size that includes every acknowledged write.
    const { checkpoint } = await this.get('0'.repeat(64))
    yield* new Search(this.source, query).run(checkpoint.size)
  }

  /** The version ranges of advisories, including those that are lifted, newest first. */
  ranges(query: RangeQuery = {}): AsyncGenerator<RangePage, void> {
    return listRanges(this.source, query)
  }

  /** The artifacts and package versions that are untrusted or unsupported by their own record, newest first. */
  withdrawals(): AsyncGenerator<Page<Withdrawal> & Pick<RangePage, 'isSorted'>, void> {
    return listWithdrawals(this.source)
  }

  compareReplicas(): Promise<Comparison> {
    return compare(this.source.session, this.name)
  }
}
