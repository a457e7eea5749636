/**
 * Shows what an advisory, a package or a digest affects. No proof covers a search through all SBOMs, so `quorate console` makes it
 * in its verified copy of the ledger. The page treats the result as a list of suspects, and checks each one itself.
 */

import { toHex, toText } from '../src/bytes.js'
import type { Cause, Ledger, Verdict } from '../src/index.js'
import { keyOf } from '../src/judge.js'
import { parseIdentity } from '../src/ledger.js'
import type { Relay } from '../src/relay.js'
import { abbreviate, checkLink, covered, effect, impactLink } from './causes.js'
import type { Context } from './context.js'
import { type Child, code, fill, h, heading, muted, name, p } from './dom.js'
import { ranges, subjectForm } from './incidents.js'
import { listing } from './listing.js'
import { capital, card, count, later, number, pill, reason, TONES } from './parts.js'

/** The parts of `Impact` in `records/sql` that the page uses. Not verified. */
interface Report {
  artifacts: Affected[]
  unreadable: { name: string | null; digest: string; problem: string }[]
  searched: string
  without_sbom: string
  awaits_acceptance: boolean
}

interface Affected {
  name: string | null
  digest: string
  stopped: boolean
  findings: { component: string | null; path: string[]; causes: Reported[] }[]
}

type Reported = { advisory: string | null; index: string | null }

/** As in `gateway/src/console/impact.rs`. */
type Reply = { impact: Report; size: number } | { copied: number; size: number } | { unknown_advisory: string }

const CHECKS_AT_ONCE = 5
/** How many findings of one artifact, and how many unreadable documents, are shown. */
const SHOWN = 10

export function impact(context: Context): Child {
  const { ledger, params, config, relay } = context
  const subject = params.get('subject')?.trim() ?? ''
  const identity = parseIdentity(subject)
  const query = /^pkg:/i.test(subject) ? { package: subject } : subject && !identity && { advisory: subject }
  const isOneArtifact = identity && (identity.startsWith('hash:') || /[^/]@[\w.:+~%-]+(?:[?#]|$)/.test(identity))
  return [
    heading(subject ? ['Impact of ', code(abbreviate(subject))] : 'Every affected artifact', 'In the ledger ', name(ledger.name)),
    subjectForm(context, subject),
    isOneArtifact && muted(checkLink(ledger.name, identity, 'Check its own status')),
    query && [
      h('h2', {}, 'package' in query ? 'Advisories for this package' : 'Version ranges'),
      ranges(context, { ...query, exhaustive: params.has('exhaustive') }),
    ],
    h('h2', {}, 'Affected artifacts'),
    relay && config.source === 'user' ? affected(context, relay, identity ?? subject) : unavailable(),
  ]
}

const unavailable = () =>
  card(
    'plain',
    'Not available on this page',
    p(
      'Finding the affected artifacts takes a copy of the whole ledger, which a shared console does not keep. Run ',
      code('quorate console'),
      ' or ',
      code('quorate impact'),
      ' on your machine. You can still check any single artifact here.',
    ),
  )

function affected(context: Context, relay: Relay, subject: string): HTMLElement {
  const waiting = h('span', {}, 'Searching the local copy of the ledger…')
  // The same request continues the same search.
  const ticket = toHex(crypto.getRandomValues(new Uint8Array(8)))
  const request = JSON.stringify({ ledger: context.ledger.name, subject, ticket })
  const search = async () => {
    for (;;) {
      context.signal.throwIfAborted()
      const reply: Reply = JSON.parse(toText(await relay.fetch('impact', request)) ?? '')
      if ('impact' in reply) return report(context, reply.impact, reply.size)
      if ('unknown_advisory' in reply) return muted('Nothing was searched for, because the ledger has no such advisory.')
      if (reply.copied < reply.size)
        fill(waiting, `Copying the ledger: ${number(reply.copied)} of ${number(reply.size)} entries…`)
    }
  }
  return later(search(), waiting)
}

/** The report also lists what merely contains the subject. Without findings, a document of the artifact is unreadable. */
const isAffected = ({ findings }: Affected) => findings.length === 0 || findings.some(({ causes }) => causes.length > 0)

function report({ ledger, signal }: Context, impact: Report, size: number): Child {
  const { artifacts, unreadable, searched, without_sbom, awaits_acceptance } = impact
  const affected = artifacts.filter(isAffected)
  const stopped = affected.filter((one) => one.stopped).length
  const others = artifacts.length - affected.length
  const none = others > 0 ? 'No artifact is affected' : 'No artifact found'
  const unknown = Number(without_sbom)
  const problems = unreadable
    .slice(0, SHOWN)
    .map((one) => h('li', {}, checkLink(ledger.name, one.digest, name(one.name ?? one.digest)), ': ', one.problem))
  return [
    card(
      stopped > 0 ? 'bad' : unreadable.length > 0 || awaits_acceptance ? 'warn' : 'plain',
      affected.length > 0 ? `${count(affected.length, 'artifact')} affected, ${number(stopped)} stopped` : none,
      others > 0 && p(`In ${count(others, 'artifact')}, no untrust or advisory applies to it.`),
      p(
        code('quorate console'),
        ` searched ${count(Number(searched), 'SBOM')} in its verified copy of the ledger, at size ${number(size)}.`,
        unknown > 0 && ` Nothing is known about the contents of ${count(unknown, 'artifact')} without an SBOM.`,
      ),
      awaits_acceptance && p('The cluster was restored. Every artifact is refused until an administrator accepts that.'),
      problems.length > 0 && [
        p(`${count(unreadable.length, 'document')} could not be searched:`),
        h('ul', { class: 'refusals', 'aria-label': 'Unreadable documents' }, problems),
      ],
      muted(
        'This page did not verify these numbers, the names and paths, or that no artifact is missing. It verifies only what is under “Verified now”.',
      ),
    ),
    artifacts.length > 0 &&
      listing(() => checked(ledger, [...affected, ...artifacts.filter((one) => !isAffected(one))]), signal, {
        label: 'Affected artifacts',
        columns: ['Artifact', 'Path', 'Verified now'],
        cells: ({ artifact, result }) => [
          checkLink(ledger.name, identityOf(artifact), name(abbreviate(artifact.name ?? artifact.digest))),
          artifact.findings.length > 0 ? some(artifact.findings.map(pathOf)) : 'An unreadable document',
          result,
        ],
        summary: (shown) => `Showing ${number(shown)} of ${count(artifacts.length, 'artifact')}.`,
      }),
  ]
}

const some = (items: Child[]): Child => [
  items.slice(0, SHOWN).map((item) => h('div', {}, item)),
  items.length > SHOWN && muted(`and ${number(items.length - SHOWN)} more`),
]

const pathOf = ({ component, path }: Affected['findings'][number]): Child =>
  component === null ? 'The artifact itself' : [...path, component].map((step, at) => [at > 0 && ' → ', code(abbreviate(step))])

function identityOf({ name, digest }: Affected): string {
  const isPackage = name && /^pkg:[^/]+\/[^/@?#]|^pkg:[^/]+\/@/.test(name) && keyOf(name) === digest
  return isPackage ? name : digest
}

async function* checked(ledger: Ledger, artifacts: Affected[]) {
  const check = async (artifact: Affected) => ({ artifact, result: await verify(ledger, artifact) })
  for (let at = 0; at < artifacts.length; at += CHECKS_AT_ONCE) {
    const items = await Promise.all(artifacts.slice(at, at + CHECKS_AT_ONCE).map(check))
    yield { items, last: at + CHECKS_AT_ONCE >= artifacts.length }
  }
}

async function verify(ledger: Ledger, artifact: Affected): Promise<Child> {
  try {
    return confirm(ledger.name, await ledger.check(identityOf(artifact)), artifact)
  } catch (error) {
    return [pill('warn', 'Not verified'), reason(error)]
  }
}

/** The report only selects among the causes that the page has proven, so nothing in the result rests on it. */
function confirm(ledger: string, verdict: Verdict, { findings }: Affected): Child {
  const reported = findings.flatMap(({ causes }) => causes)
  const isSame = (cause: Cause, { advisory, index }: Reported) =>
    cause.advisory === advisory && (advisory !== null || `${cause.index}` === index)
  const proven = verdict.causes.filter((cause) => reported.some((one) => isSame(cause, one)))
  const isConfirmed = reported.every((one) => proven.some((cause) => isSame(cause, one)))
  const [tone, title] = [TONES[verdict.status], capital(verdict.status)]
  const describe = (cause: Cause) => [
    covered(cause),
    cause.advisory !== null && [', ', impactLink(ledger, cause.advisory)],
    cause.exception && [' ', effect(ledger, cause)],
  ]
  return [
    isConfirmed
      ? pill(tone, title)
      : [pill('warn', 'Not confirmed'), muted(`Its digest does not lead to every reported cause. Its status is “${title}”.`)],
    isConfirmed && findings.length > 0 && proven.length === 0 && verdict.status !== 'trusted' && muted('For another reason.'),
    some(proven.map(describe)),
  ]
}
