/** Runs the reads that a verdict needs. The evaluation is in quorate.wasm (`wasm/src/decisions.rs`). */

import { toBase64 } from './bytes.js'
import type { Source } from './source.js'
import type { Cause, Checkpoint, Entry, GateDecision, Proof, RangePage, Status, StoredFile, Withdrawal } from './types.js'
import { type Question, Verifier } from './verifier.js'

/** All that counts for one artifact. */
export interface Examination {
  status: Status
  reason: string
  withdrawnAs: string | null
  advisory: string | null
  /** The key that decided the status, its latest write that counts, and the record if that write is one. */
  basis: {
    slot: string
    index: number | null
    value: Uint8Array | null
    /** The record confers trust and has no mark, so only its transaction shows that its author could approve. */
    needsAuthority: boolean
  }
  causes: Cause[]
  gate: GateDecision
  sboms: StoredFile[]
}

/** Browsers queue further requests to one host, and their timeouts would run in that queue. */
const READS_AT_ONCE = 6

/** The key of the record for `hash:HEX` or a package URL. */
export const keyOf = (identity: string): string => Verifier.shared().offline({ ask: 'key', identities: [identity] })

/** The reads for one decision. Their results stay in an instance of the verifier, so no key is read twice. */
export class Lookup {
  /** The checkpoint of the latest read that a conclusion needed. */
  checkpoint: Checkpoint | undefined

  private constructor(
    private readonly source: Source,
    private readonly verifier: Verifier,
  ) {}

  static async create(source: Source): Promise<Lookup> {
    return new Lookup(source, await Verifier.create())
  }

  /** Reads a key with a receipt. A later verdict is based on the same state of that key. */
  get(key: string): Promise<Proof & { entry: Entry }> {
    return this.source.read<Proof & { entry: Entry }>({ ask: 'lookupGet', keys: [toBase64(key)] }, this.verifier)
  }

  /** The status of each identity under the default policy. */
  statuses(identities: string[]): Promise<Status[]> {
    return this.evaluate({ ask: 'statuses', identities })
  }

  examine(identity: string, wanted: Pick<Question, 'otherDigests' | 'authors' | 'signedBy'>): Promise<Examination> {
    return this.evaluate({ ...wanted, ask: 'examine', identities: [identity] })
  }

  /** The version ranges under some keys, or of one package. With only an advisory, those that its index leads to. */
  ranges(wanted: Pick<Question, 'rangeKeys' | 'identities' | 'advisory'>): Promise<Pick<RangePage, 'items' | 'skipped'>> {
    return this.conclude({ ask: 'ranges', ...wanted })
  }

  /** Those of the identities whose own record is withdrawn. */
  withdrawals(identities: string[]): Promise<Withdrawal[]> {
    return this.conclude({ ask: 'withdrawals', identities })
  }

  private async evaluate<T>(question: Question): Promise<T> {
    return this.conclude({ ...question, isRestoreSettled: await this.source.session.restore.isSettled() })
  }

  private async conclude<T>(question: Question): Promise<T> {
    for (;;) {
      const step = this.verifier.offline<{ found: T } | { reads: number[] }>(question)
      if ('found' in step) return step.found
      await Promise.all(Array.from({ length: READS_AT_ONCE }, () => this.drain(step.reads)))
    }
  }

  /** Completes reads from a queue that other callers share. */
  private async drain(queue: number[]): Promise<void> {
    try {
      for (let index = queue.pop(); index !== undefined;) {
        const read = await this.source.read<{ last: boolean }>({ ask: 'lookupRead', index }, this.verifier)
        this.checkpoint = read.checkpoint
        if (read.last) index = queue.pop()
      }
    } finally {
      // After a failure there is no verdict, so the others need not continue.
      queue.length = 0
    }
  }
}
