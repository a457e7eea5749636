/** The reads of one ledger. */

import { type Bytes, toBase64 } from './bytes.js'
import { type Comparison, compare } from './compare.js'
import { QuorateError } from './error.js'
import { type Judgement, judge, keyOf } from './judge.js'
import { type ArtifactRecord, recordOf, type Status } from './record.js'
import { type Hits, type Query, Search } from './search.js'
import type { Session } from './session.js'
import type { Entry, Page, Proof, Revision, Transaction } from './types.js'
import { sha256, Verifier } from './verifier.js'

/** What a ledger says about an artifact now. */
export interface Verdict extends Proof {
  sha256: string
  status: Status
  /** The other identity of the artifact that decided the status. The fields below and the proof are then about that one. */
  withdrawnAs: string | null
  record: ArtifactRecord | null
  entry: Entry
  /** Who wrote it, and when; `null` if nobody ever did. */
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

export class Ledger {
  /** Use `Client.ledger`. */
  constructor(
    private readonly session: Session,
    readonly name: string,
  ) {}

  /** Checks a file, which is hashed here and sent nowhere, a SHA-256 or a package URL. Only the status `trusted` means yes. */
  async check(artifact: Blob | string): Promise<Verdict> {
    await Verifier.create()
    const identity = typeof artifact === 'string' ? parseIdentity(artifact) : `hash:${await sha256(artifact)}`
    if (!identity) throw new QuorateError('input', 'this is not a SHA-256: expected 64 hex digits, or a package URL')
    const hash = keyOf(identity)
    const own = await this.get(hash)
    const [{ status, withdrawal }] = (await judge(this.session, this.name, [identity], new Map([[hash, own.entry]]))) as [
      Judgement,
    ]
    const read = withdrawal ? await this.get(withdrawal.slot) : own
    const { entry } = read
    const transaction = entry.index === null ? null : (await this.transaction(entry.index, { values: false })).transaction
    return { ...read, sha256: hash, status, withdrawnAs: withdrawal?.identity ?? null, record: recordOf(entry), transaction }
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

  compareReplicas(): Promise<Comparison> {
    return compare(this.session, this.name)
  }
}
