/** The value that `quorate notarize` writes under an artifact's SHA-256. The crate `quorate-notary` interprets it. */

import { type Bytes, toText } from './bytes.js'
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
  /** The key of a second record about a trusted commit. The Python package writes both, and either can withdraw the trust. */
  link: string | null
  /** Whether this entry, if it is such a second record, counts in the place of the first. */
  overrules: boolean
}

type Stored = Pick<Entry, 'key' | 'value'>

export function assess({ key, value, index = null }: Stored & Partial<Pick<Entry, 'index'>>): Assessment {
  return Verifier.shared().offline({ ask: 'record', written: index !== null }, key, ...(value ? [wellFormed(value)] : []))
}

/** `null` unless the value is a record about the artifact that the key names. */
export function recordOf({ key, value }: Stored): ArtifactRecord | null {
  if (!value) return null
  const { fields } = assess({ key, value })
  // The metadata is decoded here, because Rust would sort its keys.
  return fields && { ...fields, metadata: JSON.parse(new TextDecoder().decode(value)).Metadata ?? {} }
}

/** Replaces unpaired surrogates, which Rust rejects. `immudb_wrapper` writes them for file names that are not UTF-8. */
function wellFormed(value: Uint8Array): Bytes {
  const escapes = /\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|(\\ud[89a-f][\da-f]{2})|\\./g
  return toText(value)?.replace(escapes, (sequence, unpaired) => (unpaired ? '\ufffd' : sequence)) ?? value
}
