/** Decides whether a trusted artifact may be shown in green. The console and the badge share this. */

import type { Verdict } from './ledger.js'

export type Objection = 'untrusted-component' | 'unreadable-document' | 'unsupported-component'

/** The most severe reason not to use an artifact although its status is `trusted`. `null` for any other status. */
export function objectionTo({ status, concerns, gate }: Verdict): Objection | null {
  if (status !== 'trusted') return null
  if (concerns.some(({ component }) => component !== null)) return 'untrusted-component'
  if (concerns.length > 0) return 'unreadable-document'
  // The default policy has no other rule that a trusted artifact can break.
  return gate.passes ? null : 'unsupported-component'
}
