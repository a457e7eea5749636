/** Says what a receipt proves, on its own or about a file, or why it proves nothing. */

import { toText } from '../src/bytes.js'
import { QuorateError, type Receipt, recordOf } from '../src/index.js'
import { link } from './context.js'
import { type Child, code, disclosure, facts, muted, name, table } from './dom.js'
import {
  advice,
  author,
  capital,
  card,
  keyLink,
  lead,
  notChecked,
  operations,
  proofOf,
  reason,
  recordTone,
  signers,
  time,
  valueCell,
} from './parts.js'
import type { Checked } from './summary.js'
import { recordFacts } from './verdict.js'

const THEN = 'A receipt proves what was true then: trust may have been withdrawn since.'

const shownIn = (receipt: Receipt) => receipt.transaction?.operations ?? receipt.entries

export function receiptCard(receipt: Receipt, file: Child, canAsk: boolean): HTMLElement {
  const { ledger, transaction, entries, checkpoint } = receipt
  const records = shownIn(receipt).flatMap((shown) => recordOf(shown) ?? [])
  const [only] = records.length === 1 && canAsk ? records : []
  const what = transaction
    ? [
        file,
        ` shows that transaction ${transaction.index} was committed to the ledger `,
        name(ledger),
        ' on ',
        time(transaction.time),
      ]
    : [file, ' shows a part of what the ledger ', name(ledger), ' held on ', time(checkpoint.time)]
  const rows = entries.map(({ key, value, state }) => [keyLink(ledger, key), valueCell(key, value, state)])
  // Not green: that it is genuine says nothing about any file.
  return card(
    'plain',
    'Genuine receipt',
    lead(what, `: proven by the signatures of ${signers(receipt.anchor ?? checkpoint)}.`),
    muted(
      THEN,
      ' Drop a file together with its receipt to see whether they belong together. ',
      only && link(ledger, 'check', { sha256: only.sha256 }, 'Check its status now'),
    ),
    disclosure('Details and proof', () => [
      transaction
        ? [facts(['Author', author(transaction)]), operations(ledger, transaction)]
        : table('Keys', ['Key', 'Value'], rows).element,
      proofOf(receipt, 'receipt'),
    ]),
  )
}

/** A change anywhere in a receipt, also in its first line or its ledger's name, leads here. */
export function refusedReceipt(error: unknown, file: Child): Omit<Checked, 'file'> {
  if (!(error instanceof QuorateError) || error.kind === 'unavailable' || error.unknownSigners.length > 0)
    return { outcome: 'unchecked receipt', cards: [notChecked(error, file)] }
  const isUnlisted = error.kind === 'policy' || error.kind === 'denied'
  const why = isUnlisted
    ? ' was altered, or belongs to a ledger that this page cannot verify.'
    : ' was forged, altered or damaged.'
  const next = advice(
    'Do not rely on it. Ask the publisher for it again',
    isUnlisted && ', or choose another policy under Trust',
    '.',
  )
  return { outcome: 'invalid receipt', cards: [card('bad', 'Verification failed', lead(file, why), reason(error), next)] }
}

export const strayReceipt = (file: Child) =>
  card(
    'bad',
    'Not the file of this receipt',
    lead(file, ' is about none of the files that you chose. Its file was changed, or it is the receipt of another file.'),
    advice('Do not use the file that came with it. Download it again, or ask its publisher.'),
  )

const shownAbout = (receipt: Receipt, sha256: string) =>
  shownIn(receipt).find((one) => toText(one.key) === sha256 && ('state' in one || one.value || one.kind === 'delete'))

/** The newest of these receipts that is about a file. They were verified with its hash as the key. */
export function newestAbout(receipts: Receipt[], sha256: string): Receipt | undefined {
  const place = (receipt: Receipt) => receipt.transaction?.index ?? receipt.checkpoint.size - 1
  return receipts.filter((receipt) => shownAbout(receipt, sha256)).sort((a, b) => place(b) - place(a))[0]
}

/** What a receipt from `newestAbout` says of its file. */
export function matchCard(receipt: Receipt, sha256: string, subject: Child): HTMLElement {
  const { ledger, transaction, checkpoint } = receipt
  const shown = shownAbout(receipt, sha256)
  const record = shown ? recordOf(shown) : null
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
    status !== 'trusted' && advice('Do not use it. Ask its publisher.'),
    disclosure('Details and proof', () => [
      facts(['SHA-256', code(sha256)], ...recordFacts(record), ['Author', transaction && author(transaction)]),
      proofOf(receipt, sha256.slice(0, 12), record ? `hash:${sha256}` : `--key ${sha256}`),
    ]),
  )
}
