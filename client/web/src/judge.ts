/** Reads the keys that the rule of `quorate-notary` asks for. The rule itself runs in quorate.wasm (`wasm/src/records.rs`). */

import { toBase64 } from './bytes.js'
import type { Status } from './record.js'
import type { Session } from './session.js'
import type { Entry, Page, Revision } from './types.js'
import { type Stored, Verifier } from './verifier.js'

export interface Judgement {
  status: Status
  /** The other identity that decided the status, and the key under which that is recorded. */
  withdrawal: { identity: string; slot: string } | null
}

const KEYS_AT_ONCE = 200

/** The key of the record for `hash:HEX` or a package URL. */
export const keyOf = (identity: string): string => Verifier.shared().offline({ ask: 'key', identities: [identity] })

/**
 * Applies the rule to each identity.
 * @param known Entries that were already read and verified, by their keys.
 */
export async function judge(
  session: Session,
  ledger: string,
  identities: string[],
  known = new Map<string, Entry>(),
): Promise<Judgement[]> {
  const stored: Record<string, Stored> = {}
  for (const [key, entry] of known) stored[key] = await storedIn(session, ledger, entry)
  for (;;) {
    const step = Verifier.shared().offline<{ missing: string[]; judgements: Judgement[] }>({ ask: 'judge', identities, stored })
    if (step.missing.length === 0) return step.judgements
    const keys = step.missing.slice(0, KEYS_AT_ONCE)
    const { items } = await session.read<Page<Entry>>(ledger, { ask: 'getMany', keys: keys.map(toBase64) })
    for (const [at, key] of keys.entries()) stored[key] = await storedIn(session, ledger, items[at] as Entry)
  }
}

async function storedIn(session: Session, ledger: string, { key, state, value, revision }: Entry): Promise<Stored> {
  if (value) return { present: toBase64(value) }
  if (state === 'never written') return 'never'
  if (state === 'erased') return 'erased'
  for await (const { items } of session.pages<Revision>(ledger, 'history', key, 4)) {
    const last = items.find((write) => write.kind === 'put' && write.revision <= (revision ?? 0))
    if (last) return last.value ? { removed: toBase64(last.value) } : 'erased'
  }
  return 'never'
}
