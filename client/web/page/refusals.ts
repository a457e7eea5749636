/** Shows why an artifact is refused, in the words of `quorate authenticate`, and what to do next. */

import type { Refusal, Verdict } from '../src/index.js'
import { abbreviate, checkLink, impactLink } from './causes.js'
import { type Child, code, facts, h, muted, p } from './dom.js'
import { capital, number, sentence } from './parts.js'

/** An SBOM can list thousands of untrusted components. */
const SHOWN = { refusals: 20, path: 2000 }

function describe(ledger: string, { rule, reason, next, advisory, component, path }: Refusal): Child {
  const suffix = `; path: ${path}`
  return [
    p(
      `${capital(path && reason.endsWith(suffix) ? reason.slice(0, -suffix.length) : reason)}.`,
      component && [' ', checkLink(ledger, component, 'Check the component')],
    ),
    facts(
      ['Rule', code(rule)],
      ['Advisory', advisory && impactLink(ledger, advisory)],
      ['Path', path && abbreviate(path, SHOWN.path)],
      // The step for an unknown artifact is meant for its builder.
      ['Next', rule !== 'unknown' && sentence(next)],
    ),
  ]
}

export function refusalList(ledger: string, { sha256, gate: { refusals } }: Verdict): Child {
  const shown = refusals.slice(0, SHOWN.refusals).map((refusal) => h('li', {}, describe(ledger, refusal)))
  const hidden = refusals.length - shown.length
  return [
    shown.length > 0 && h('ul', { class: 'refusals', 'aria-label': 'Refusals' }, shown),
    hidden > 0 && muted(`${number(hidden)} more are listed by `, code(`quorate explain hash:${sha256}`), '.'),
  ]
}
