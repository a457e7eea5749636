/** Says what is proven about an artifact, or by a receipt. */

import { toText } from '../src/bytes.js'
import { RANGES } from '../src/incidents.js'
import { type ArtifactRecord, type Receipt, recordOf, type Verdict } from '../src/index.js'
import { abbreviate, advisoryTable } from './causes.js'
import { link } from './context.js'
import { type Child, code, facts, h, muted, name, p, table } from './dom.js'
import {
  author,
  capital,
  card,
  count,
  keyLink,
  operations,
  proofOf,
  recordTone,
  signers,
  TONES,
  type Tone,
  time,
  transactionLink,
  valueCell,
} from './parts.js'
import { refusalList } from './refusals.js'

const lead = (...children: Child[]) => h('p', { class: 'lead' }, children)

function recordFacts(record: ArtifactRecord | null): [string, Child][] {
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

export const headline = ({ status }: Verdict): [Tone, title: string] => [TONES[status], capital(status)]

export function verdictCard(ledger: string, verdict: Verdict, subject: Child, caveat?: Child): HTMLElement {
  const { sha256, record, entry, transaction, checkpoint } = verdict
  const byRange = isByRange(verdict)
  const isIgnored = !byRange && transaction && transaction.index !== entry.index
  const key = toText(entry.key)
  return card(
    ...headline(verdict),
    lead(
      (isIndirect(verdict) ? indirectStatement : byRange ? rangeStatement : statement)(verdict, subject, ledger),
      `: proven by the signatures of ${signers(checkpoint)}.`,
    ),
    refusalList(ledger, verdict),
    isIgnored &&
      muted(
        'The newest write, ',
        transactionLink(ledger, entry.index),
        ', does not count: it was retracted, its author may not approve artifacts, or it is not a deliberate lift.',
      ),
    caveat && muted(caveat),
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
  )
}

const THEN = 'A receipt proves what was true then: trust may have been withdrawn since.'

const shownIn = (receipt: Receipt) => receipt.transaction?.operations ?? receipt.entries

export function receiptCard(receipt: Receipt, canAsk: boolean): HTMLElement {
  const { ledger, transaction, entries, checkpoint } = receipt
  const records = shownIn(receipt).flatMap((shown) => recordOf(shown) ?? [])
  const [only] = records.length === 1 && canAsk ? records : []
  const what = transaction
    ? [`Transaction ${transaction.index} was committed to the ledger `, name(ledger), ' on ', time(transaction.time)]
    : ['This is a part of what the ledger ', name(ledger), ' held on ', time(checkpoint.time)]
  const rows = entries.map(({ key, value, state }) => [keyLink(ledger, key), valueCell(key, value, state)])
  // Not green: that it is genuine says nothing about any file.
  return card(
    'plain',
    'Genuine receipt',
    lead(what, `: proven by the signatures of ${signers(receipt.anchor ?? checkpoint)}.`),
    transaction
      ? [facts(['Author', author(transaction)]), operations(ledger, transaction)]
      : table('Keys', ['Key', 'Value'], rows).element,
    muted(
      THEN,
      ' Drop a file together with its receipt to see whether they belong together. ',
      only && link(ledger, 'check', { sha256: only.sha256 }, 'Check its status now'),
    ),
    proofOf(receipt, 'receipt'),
  )
}

/** What the newest of these receipts that is about a file says of it. They were verified with its hash as the key. */
export function matchCard(receipts: Receipt[], sha256: string, subject: Child): HTMLElement {
  const about = (receipt: Receipt) =>
    shownIn(receipt).find((one) => toText(one.key) === sha256 && ('state' in one || one.value || one.kind === 'delete'))
  const place = (receipt: Receipt) => receipt.transaction?.index ?? receipt.checkpoint.size - 1
  const [receipt] = receipts.filter(about).sort((a, b) => place(b) - place(a))
  const shown = receipt && about(receipt)
  if (!shown) {
    return card(
      'bad',
      'Not the file of this receipt',
      p('No receipt here is about ', subject, '. It was changed, or the receipt is another file’s.'),
      facts(['SHA-256', code(sha256)]),
    )
  }
  const { ledger, transaction, checkpoint } = receipt
  const record = recordOf(shown)
  // A value that the receipt shows is always assessed, so the key is otherwise absent or deleted.
  const { status, reason } = receipt.recorded ?? { status: 'unknown', reason: '' }
  return card(
    recordTone(status),
    `${capital(status)}, by its receipt`,
    lead(
      'On ',
      time(transaction?.time ?? checkpoint.time),
      ', ',
      subject,
      status === 'unknown' ? ' had no record that counts' : ` had a record that is ${status}`,
      ' in the ledger ',
      name(ledger),
      reason && ` (${reason})`,
      `: proven by the signatures of ${signers(receipt.anchor ?? checkpoint)}.`,
    ),
    muted(THEN, ' It shows the record only, and says nothing about the artifact’s components.'),
    facts(['SHA-256', code(sha256)], ...recordFacts(record), ['Author', transaction && author(transaction)]),
    proofOf(receipt, sha256.slice(0, 12), record ? `hash:${sha256}` : `--key ${sha256}`),
  )
}
