/** Shows the untrusts, advisories and exceptions that apply to an artifact. Any writer chooses their texts. */

import type { Cause } from '../src/index.js'
import { link } from './context.js'
import { type Child, code, h, muted, name, table } from './dom.js'
import { number, pill, TONES, time, transactionLink } from './parts.js'

/** A feed can list thousands of versions in one range, and an SBOM thousands of covered components. */
const SHOWN = { characters: 200, reason: 500, causes: 20 }

export const abbreviate = (text: string, most = SHOWN.characters) => (text.length > most ? `${text.slice(0, most)}…` : text)

export const statedReason = (reason: string) => reason && h('div', {}, name(abbreviate(reason, SHOWN.reason)))

export const impactLink = (ledger: string, subject: string, label = subject) =>
  link(ledger, 'impact', { subject }, name(abbreviate(label)))

/** A package URL or `hash:HEX`. The key of a package would miss the ranges that cover it, unless it has a record. */
export const checkLink = (ledger: string, identity: string, label: Child) =>
  link(ledger, 'check', identity.startsWith('pkg:') ? { package: identity } : { sha256: identity.replace(/^hash:/, '') }, label)

export function effect(ledger: string, { status, exception }: Cause): Child {
  if (!exception) return pill(TONES[status], status)
  const { expires, reason, index } = exception
  return [pill('warn', 'exempt'), ' until ', time(expires), ', ', transactionLink(ledger, index), statedReason(reason)]
}

export function covered({ component, identity, doubt }: Cause): Child {
  return [
    code(abbreviate(component ?? identity)),
    component !== null && component !== identity && [' as ', code(abbreviate(identity))],
    doubt !== null && muted(`It counts as covered, because ${doubt}.`),
  ]
}

export function advisoryTable(ledger: string, causes: Cause[]): Child {
  // Exceptions come first, because nothing else on the card mentions them.
  const all = causes.filter(({ advisory }) => advisory !== null).sort((a, b) => Number(!a.exception) - Number(!b.exception))
  const rows = all
    .slice(0, SHOWN.causes)
    .map((cause) => [
      [impactLink(ledger, cause.advisory ?? ''), statedReason(cause.reason)],
      [covered(cause), muted('in ', code(abbreviate(cause.range ?? '')))],
      effect(ledger, cause),
    ])
  return [
    rows.length > 0 && table('Advisories', ['Advisory', 'Covers', 'Effect'], rows).element,
    all.length > rows.length && muted(`${number(all.length - rows.length)} more are listed by `, code('quorate explain'), '.'),
  ]
}
