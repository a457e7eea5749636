/** The value that `quorate notarize` writes under an artifact's SHA-256. The crate `quorate-notary` interprets it. */

import type { Entry } from './types.js'
import { Verifier } from './verifier.js'

export interface ArtifactRecord {
  sha256: string
  name: string
  kind: string
  /** In bytes, or in words. */
  size: number | string
  status: 'trusted' | 'untrusted' | 'unsupported'
  /** Whatever the writer claims. */
  claimedSigner: string
  metadata: Record<string, unknown>
}

/** `unknown`: it is proven that there is no record. `invalid`: something else stands in its place; do not trust it. */
export type Status = ArtifactRecord['status'] | 'unknown' | 'invalid'

/** The result of `wasm/src/records.rs`. */
interface Assessment {
  status: Status
  fields: Omit<ArtifactRecord, 'metadata'> | null
  /** The commit id that the writer claims. */
  commit: string | null
  /** The record's metadata as JSON, with sorted keys. */
  metadata: string | null
}

type Stored = Pick<Entry, 'key' | 'value'>

/** Interprets one value alone. `Lookup` has the status over all identities of an artifact. */
export function assess({ key, value }: Stored): Assessment {
  return Verifier.shared().offline({ ask: 'record' }, key, ...(value ? [value] : []))
}

/** `null` unless the value is a record about the artifact that the key names. */
export function recordOf({ key, value }: Stored): ArtifactRecord | null {
  if (!value) return null
  const { fields, metadata } = assess({ key, value })
  if (!fields) return null
  try {
    // Decoded here to keep the order of its keys.
    return { ...fields, metadata: JSON.parse(new TextDecoder().decode(value)).Metadata ?? {} }
  } catch {
    // Python writes `NaN`, which the verifier accepts and `JSON.parse` does not.
    return { ...fields, metadata: JSON.parse(metadata ?? '{}') }
  }
}
