/** Says what is proven about an artifact: the verdict, why, and what to do. Everything else is behind one disclosure. */

import { toText } from '../src/bytes.js'
import { RANGES } from '../src/incidents.js'
import type { ArtifactRecord, Cause, Verdict } from '../src/index.js'
import { abbreviate, advisoryTable } from './causes.js'
import { type Child, code, disclosure, facts, h, muted, name, p } from './dom.js'
import {
  advice,
  author,
  capital,
  card,
  count,
  keyLink,
  lead,
  proofOf,
  signers,
  TONES,
  type Tone,
  time,
  transactionLink,
} from './parts.js'
import { refusalList } from './refusals.js'

/** How much of what a writer chose is shown outside the details. */
const SHOWN = { headline: 80, refusal: 300 }

export function recordFacts(record: ArtifactRecord | null): [string, Child][] {
  if (!record) return []
  const size = typeof record.size === 'number' ? count(record.size, 'byte') : record.size
  const metadata = Object.entries(record.metadata).map(([key, value]) =>
    h('div', {}, code(`${key} = ${typeof value === 'string' ? value : JSON.stringify(value)}`)),
  )
  return [
    ['Recorded as', [name(record.name), ` (${record.kind}, ${size})`]],
    ['Claimed signer', record.claimedSigner],
    ['Attributes', metadata.length > 0 && metadata],
  ]
}

/** The verdict rests on a key that lists version ranges, so later writes of that key change nothing. */
const isByRange = ({ entry }: Verdict) => toText(entry.key)?.startsWith(RANGES) ?? false

/** The status follows from more than the artifact's own records: from a component, a document, or the state of the cluster. */
const isIndirect = ({
  gate: {
    refusals: [first],
  },
}: Verdict) => !!first && !['untrusted', 'unsupported', 'unknown'].includes(first.rule)

function indirectStatement({ status, record, transaction }: Verdict, named: Child, ledger: string): Child {
  const who = transaction?.author ? name(transaction.author) : 'somebody'
  const although = record &&
    transaction &&
    record.status !== status && [', although ', who, ' wrote a record of it on ', time(transaction.time)]
  return ['The status of ', named, ' in the ledger ', name(ledger), ` is ${status}`, although]
}

function rangeStatement({ status, reason, advisory, transaction }: Verdict, named: Child, ledger: string): Child {
  const place = ['the ledger ', name(ledger)]
  if (advisory === null || !transaction) return ['The status of ', named, ' in ', place, ` is ${status} (${reason})`]
  const who = transaction.author ? name(transaction.author) : 'Somebody'
  const stated = [who, ' recorded the advisory ', name(abbreviate(advisory)), ' in ', place, ' on ', time(transaction.time)]
  return [stated, ', and it still marks ', named, ` as ${status}`]
}

function statement({ status, reason, withdrawnAs, record, entry, transaction }: Verdict, named: Child, ledger: string): Child {
  const place = ['the ledger ', name(ledger)]
  const subject = withdrawnAs ? [named, ', under the identity ', code(withdrawnAs), ','] : named
  if (entry.index === null) return ['Nobody has ever recorded ', subject, ' in ', place]
  if (!transaction)
    return [
      'No record of ',
      subject,
      ' in ',
      place,
      ' counts, because each was retracted or its author may not approve artifacts',
    ]
  const isCurrent = transaction.index === entry.index
  // The entry does not show why: it is a write that does not count, or a retraction cannot be read.
  if (record ? record.status !== status : !isCurrent) return ['The status of ', named, ' in ', place, ` is ${status} (${reason})`]
  if (!record && entry.state !== 'present') {
    const removed = entry.state === 'expired' ? ' has expired' : ` was ${entry.state}`
    return ['The record of ', subject, ' in ', place, removed, status !== 'unknown' && ', which does not lift an untrust']
  }
  const who = transaction.author ? name(transaction.author) : 'Somebody'
  const did =
    status === 'invalid' ? [' wrote something that is not a record for ', subject] : [' recorded ', subject, ` as ${status}`]
  return [who, did, ' in ', place, ' on ', time(transaction.time), ', and that still stands']
}

/** The cause whose exception ends first, if the artifact passes only because of exceptions. */
export const exceptionOf = ({ status, causes }: Verdict): Cause | undefined =>
  status === 'trusted'
    ? causes.filter(({ exception }) => exception).sort((a, b) => Number(a.exception?.expires) - Number(b.exception?.expires))[0]
    : undefined

const brief = (text: string) => name(abbreviate(text, SHOWN.headline))

function headline(verdict: Verdict): [Tone, title: Child] {
  const { status, causes } = verdict
  const exempt = exceptionOf(verdict)
  if (exempt?.exception)
    return ['warn', ['Trusted by an exception to ', brief(exempt.advisory ?? ''), ' until ', time(exempt.exception.expires)]]
  const { component, advisory, reason } = causes.find((cause) => cause.status === status && !cause.exception) ?? {}
  const why = [reason && brief(reason), advisory && brief(advisory), component && ['in ', brief(component)]].filter(Boolean)
  return [TONES[status], [capital(status), why.map((part, at) => [at ? ', ' : ': ', part])]]
}

function nextStep(verdict: Verdict): Child {
  const [first] = verdict.gate.refusals
  const exception = exceptionOf(verdict)?.exception
  if (exception)
    return advice(
      'An advisory applies to it. Replace it before the exception ends. Reason for the exception: ',
      brief(exception.reason),
    )
  if (!first) return null
  if (first.rule === 'restore') return advice('Do not use it yet. The ledger’s administrator must first accept a restore.')
  // A file that was tampered with is unknown too, so the reader is never told to record it.
  if (verdict.status === 'unknown') return advice('Do not use it. Download it again, or ask its publisher.')
  return advice('Do not use it. Use another version, or ask its publisher.')
}

export function verdictCard(
  ledger: string,
  verdict: Verdict,
  subject: Child,
  caveat: Child,
  documents: () => Child,
): HTMLElement {
  const [first] = verdict.gate.refusals
  return card(
    ...headline(verdict),
    lead(
      (isIndirect(verdict) ? indirectStatement : isByRange(verdict) ? rangeStatement : statement)(verdict, subject, ledger),
      `: proven by the signatures of ${signers(verdict.checkpoint)}.`,
    ),
    first && isIndirect(verdict) && p(`${capital(abbreviate(first.reason, SHOWN.refusal))}.`),
    caveat && muted(caveat),
    nextStep(verdict),
    disclosure('Details and proof', () => [details(ledger, verdict), documents()]),
  )
}

function details(ledger: string, verdict: Verdict): Child {
  const { sha256, record, entry, transaction, checkpoint } = verdict
  const byRange = isByRange(verdict)
  const isIgnored = !byRange && transaction && transaction.index !== entry.index
  const key = toText(entry.key)
  return [
    refusalList(ledger, verdict),
    isIgnored &&
      muted(
        'The newest write, ',
        transactionLink(ledger, entry.index),
        ', does not count: it was retracted, its author may not approve artifacts, or it is not a deliberate lift.',
      ),
    advisoryTable(ledger, verdict.causes),
    facts(
      ['SHA-256', code(sha256)],
      ...recordFacts(record),
      ['Author', transaction && author(transaction)],
      ['Transaction', transaction && [transactionLink(ledger, transaction.index), ' · ', keyLink(ledger, entry.key, 'History')]],
      ['As of', time(checkpoint.time)],
    ),
    isIndirect(verdict) && muted('The proof below covers only the artifact’s own record, and not the reason for this status.'),
    byRange && muted('The proof below covers only what was written to the key of the range, not that the range is in force.'),
    proofOf(verdict, sha256.slice(0, 12), record ? `hash:${key}` : `--key ${key}`),
  ]
}
