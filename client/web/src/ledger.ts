/** The reads of one ledger. */

import { type Bytes, toBase64, toBytes } from './bytes.js'
import { type Comparison, compare } from './compare.js'
import { QuorateError } from './error.js'
import { listRanges, listWithdrawals, type RangeQuery } from './incidents.js'
import { keyOf, Lookup, otherDigestsOf } from './judge.js'
import { type ArtifactRecord, recordOf, type Status } from './record.js'
import { type Hits, type Query, Search } from './search.js'
import type { Session } from './session.js'
import type {
  Cause,
  Concern,
  Entry,
  GateDecision,
  Page,
  Proof,
  RangePage,
  Revision,
  StoredFile,
  Transaction,
  Withdrawal,
} from './types.js'
import { sha256 } from './verifier.js'

/** What a ledger says about an artifact now. */
export interface Verdict extends Proof {
  sha256: string
  status: Status
  /** Explains the status; may be empty. It quotes the ledger. */
  reason: string
  /** The untrusted components and unreadable documents. They do not change the status. */
  concerns: Concern[]
  /** Every untrust and advisory that applies to it or to one of its components, including those from which it is exempt. */
  causes: Cause[]
  gate: GateDecision
  /** The attached SBOMs that count, oldest first. */
  sboms: StoredFile[]
  /** The other identity of the artifact that decided the status. The fields below and the proof are then about that one. */
  withdrawnAs: string | null
  /** The id of the advisory, if a version range decided the status. `transaction` then stated that range, and `record` is `null`. */
  advisory: string | null
  /** The record that counts. */
  record: ArtifactRecord | null
  /** What the key holds now. That may be a write that does not count: an amendment that lifts nothing, or a retracted one. */
  entry: Entry
  /** The latest write that counts; `null` if there is none. */
  transaction: Transaction | null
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
  /** Use `Client.ledger`. */
  constructor(
    private readonly session: Session,
    readonly name: string,
  ) {}

  /**
   * Checks a file, which is hashed here and sent nowhere, a SHA-256 or a package URL. Use the artifact only if `gate.passes`.
   * @param otherDigests The artifact's SHA-1, SHA-384 or SHA-512 in hex, so that attestations about those count too.
   */
  async check(artifact: Blob | string, { otherDigests = [] as string[] } = {}): Promise<Verdict> {
    const lookup = await Lookup.create(this.session, this.name)
    const identity = typeof artifact === 'string' ? parseIdentity(artifact) : `hash:${await sha256(artifact)}`
    if (!identity) throw new QuorateError('input', 'this is not a SHA-256: expected 64 hex digits, or a package URL')
    const digests = otherDigests.map(parseOtherDigest)
    if (typeof artifact !== 'string') digests.push(...(await otherDigestsOf(artifact)))
    const hash = keyOf(identity)
    const own = await lookup.get(hash)
    const { basis, ...found } = await lookup.examine(identity, digests)
    const { entry, ...current } = basis.slot === hash ? own : await this.get(basis.slot)
    // The receipt of a value that does not count would show another status, so that of the deciding transaction replaces it.
    const isCurrent = basis.index === entry.index
    const { transaction, ...past } =
      basis.index === null
        ? { ...current, receipt: null, transaction: null }
        : await this.transaction(basis.index, { values: !isCurrent })
    const record = recordOf({ key: toBytes(basis.slot), value: basis.value })
    return { ...(isCurrent ? current : past), ...found, sha256: hash, record, entry, transaction }
  }

  /** What a key holds now, or the proof that it holds nothing. */
  get(key: Bytes): Promise<Proof & { entry: Entry }> {
    return this.session.read<Proof & { entry: Entry }>(this.name, { ask: 'get', keys: [toBase64(key)] })
  }

  async transaction(index: number, { values = true } = {}): Promise<Proof & { transaction: Transaction }> {
    if (!Number.isSafeInteger(index) || index < 0) throw new QuorateError('input', 'a log index is a whole number from 0')
    return this.session.read<Proof & { transaction: Transaction }>(this.name, { ask: 'transaction', index, values })
  }

  /** All keys with a prefix that were ever written, in order. Every page shows the ledger as the first one does. */
  async *scan(prefix: Bytes = '', pageSize = 100): AsyncGenerator<Page<Entry>, void> {
    for await (const page of this.session.pages<Entry>(this.name, 'scan', prefix, pageSize)) {
      // Keys that were first written after the first page are part of the proof.
      yield { ...page, items: page.items.filter((entry) => entry.state !== 'never written') }
    }
  }

  /** All writes of a key, newest first. */
  history(key: Bytes, pageSize = 100): AsyncGenerator<Page<Revision>, void> {
    return this.session.pages(this.name, 'history', key, pageSize)
  }

  /** Records of artifacts, newest first. It reads the log, so give times if that is long. */
  async *search(query: Query): AsyncGenerator<Hits, void> {
    // Any key will do: the answer has a size that includes every acknowledged write.
    const { checkpoint } = await this.get('0'.repeat(64))
    yield* new Search(this.session, this.name, query).run(checkpoint.size)
  }

  /** The version ranges of advisories, including those that are lifted, in no particular order. */
  ranges(query: RangeQuery = {}): AsyncGenerator<RangePage, void> {
    return listRanges(this.session, this.name, query)
  }

  /** The artifacts and package versions that are untrusted or unsupported by their own record, in no particular order. */
  withdrawals(): AsyncGenerator<Page<Withdrawal>, void> {
    return listWithdrawals(this.session, this.name)
  }

  compareReplicas(): Promise<Comparison> {
    return compare(this.session, this.name)
  }
}
