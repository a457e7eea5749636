/** Shows what an artifact's SBOMs and attestations hold against it, and what a gate would decide. */

import type { Concern, GateDecision, Verdict } from '../src/index.js'
import { checkLink } from './causes.js'
import { type Child, code, h, muted, name, p } from './dom.js'
import { capital, list, number, sentence } from './parts.js'

/** An SBOM can list thousands of untrusted components. */
const SHOWN = 20

function describe(ledger: string, { description, statedReason, sha256, advisory, withdrawnAs }: Concern): Child {
  const identity = (advisory && withdrawnAs) ?? sha256
  return p(
    `${capital(description)}.`,
    statedReason && [' Stated reason: ', name(statedReason), '.'],
    identity && [' ', checkLink(ledger, identity, 'Check the component')],
  )
}

export function concernList(ledger: string, { sha256, concerns, gate }: Verdict): Child {
  // An unsupported component is not a concern, but the gate refuses it.
  const described = new Set(concerns.map(({ description }) => description))
  const others = gate.refusals.filter(({ rule, reason }) => rule === 'components' && !described.has(reason))
  const items = [...concerns.map((concern) => describe(ledger, concern)), ...others.map(({ reason }) => p(`${capital(reason)}.`))]
  if (items.length === 0) return null
  const shown = items.slice(0, SHOWN).map((item) => h('li', {}, item))
  return [
    h('ul', { class: 'concerns', 'aria-label': 'Concerns' }, shown),
    items.length > SHOWN &&
      muted(`${number(items.length - SHOWN)} more are listed by `, code(`quorate explain hash:${sha256}`), '.'),
  ]
}

export function gateDecision({ passes, refusals }: GateDecision): Child {
  if (passes) return 'Allows it'
  const rules = [...new Set(refusals.map(({ rule }) => `“${rule}”`))]
  const steps = [...new Set(refusals.map(({ next }) => next))]
  return [p(`Refuses it by the ${rules.length > 1 ? 'rules' : 'rule'} ${list(rules)}.`), steps.slice(0, SHOWN).map(sentence)]
}
