/** The value that `quorate notarize` writes under an artifact's SHA-256. The crate `quorate-verdict` interprets it. */

import type { Entry } from './types.js'
import { Verifier } from './verifier.js'

export interface ArtifactRecord {
  sha256: string
  name: string
  kind: string
  /** In bytes, or in words. */
  size: number | string
  /** What this record says, whoever wrote it. `Ledger.check` states the status of the artifact. */
  status: 'trusted' | 'untrusted' | 'unsupported'
  /** Whatever the writer claims. */
  claimedSigner: string
  metadata: Record<string, unknown>
}

/** The result of `wasm/src/records.rs`. */
interface Parsed {
  fields: Omit<ArtifactRecord, 'metadata'>
  /** The commit id that the writer claims. */
  commit: string | null
  /** The record's metadata as JSON, with sorted keys. */
  metadata: string
}

type Stored = Pick<Entry, 'key' | 'value'>

const parse = ({ key, value }: Stored): Parsed | null => value && Verifier.shared().offline({ ask: 'record' }, key, value)

/** The commit id that the writer of a record claims. */
export const commitOf = (stored: Stored): string | null => parse(stored)?.commit ?? null

/** Parses one value, and decides nothing. `null` unless the value is a record about the artifact that the key names. */
export function recordOf({ key, value }: Stored): ArtifactRecord | null {
  const parsed = parse({ key, value })
  if (!parsed || !value) return null
  const { fields, metadata } = parsed
  try {
    // Decoded here to keep the order of its keys.
    return { ...fields, metadata: JSON.parse(new TextDecoder().decode(value)).Metadata ?? {} }
  } catch {
    // Python writes `NaN`, which the verifier accepts and `JSON.parse` does not.
    return { ...fields, metadata: JSON.parse(metadata) }
  }
}
