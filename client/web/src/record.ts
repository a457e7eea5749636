/** The value that `quorate notarize` writes under an artifact's SHA-256 (`cli/src/artifact/record.rs`). */

import { toText } from './bytes.js'
import type { Entry } from './types.js'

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

/** `null` unless the value is a record about the artifact that the key names. */
export function recordOf({ key, value }: Pick<Entry, 'key' | 'value'>): ArtifactRecord | null {
  try {
    const { Name, Kind, Size, Hash, Signer = '', Metadata = {}, Status = 'trusted' } = JSON.parse((value && toText(value)) ?? '')
    const isRecord =
      [Name, Kind, Hash, Signer].every((field) => typeof field === 'string') &&
      (typeof Size === 'string' || (Number.isInteger(Size) && Size >= 0)) &&
      Object.getPrototypeOf(Metadata) === Object.prototype &&
      ['trusted', 'untrusted', 'unsupported'].includes(Status) &&
      Hash === toText(key)
    return isRecord
      ? { sha256: Hash, name: Name, kind: Kind, size: Size, status: Status, claimedSigner: Signer, metadata: Metadata }
      : null
  } catch {
    return null
  }
}

export const statusOf = (entry: Entry): Status => recordOf(entry)?.status ?? (entry.value ? 'invalid' : 'unknown')

/** The key of a second record about a trusted commit. The Python package writes both, and either can withdraw the trust. */
export function linkOf(entry: Entry): string | null {
  const record = recordOf(entry)
  const link = record?.status === 'trusted' && record.kind === 'git' && record.metadata['git.record']
  return typeof link === 'string' && /^[0-9a-f]{64}$/.test(link) ? link : null
}

/** Whether such a second record counts in the place of the first. */
export const overrules = (linked: Entry) => linked.index !== null && statusOf(linked) !== 'trusted'
