/** Look around: ledgers, keys, a key's history, a transaction. */

import { toBytes, toHex, toText } from '../src/bytes.js'
import { caught } from '../src/error.js'
import { address, type Context, go, link } from './context.js'
import { type Child, disclosure, facts, field, form, h, heading, muted, name, row, saveButton, submit, VERBATIM } from './dom.js'
import { listing, PAGE_SIZE } from './listing.js'
import {
  author,
  byLedgerName,
  count,
  keyCode,
  keyLink,
  later,
  number,
  operations,
  pill,
  proofOf,
  signers,
  time,
  transactionLink,
  valueBlock,
  valueCell,
} from './parts.js'

async function ledgers({ client, ledger }: Context): Promise<Child> {
  // If this is refused, so are the keys, and the reason is shown there.
  const all = await client.ledgers().catch(() => [])
  const tiles = all
    .sort((a, b) => byLedgerName(a.name, b.name))
    .map((one) =>
      h(
        'a',
        { href: address(one.name, 'browse'), 'aria-current': one.name === ledger.name && 'true' },
        name(one.name),
        h('small', {}, `size ${number(one.size)}${one.frozen ? ', frozen' : ''}`),
      ),
    )
  return h('nav', { class: 'tiles', 'aria-label': 'Ledgers' }, tiles)
}

export function browse(context: Context): Child {
  const { ledger, params, signal } = context
  const prefix = params.get('prefix') ?? ''
  return [
    heading(
      'Browse',
      'Keys and values are proven. A value shows one record only, and not the status of its artifact. The list of ledgers is what a node reports.',
    ),
    later(ledgers(context), ''),
    h(
      'div',
      { class: 'forms' },
      form(
        (values) => go(ledger.name, 'browse', values),
        field('Keys that begin with', h('input', { name: 'prefix', value: prefix, ...VERBATIM })),
        submit('List'),
      ),
      form(
        (values) => go(ledger.name, 'transaction', values),
        field('Transaction number', h('input', { name: 'index', type: 'number', min: '0', required: true })),
        h('button', {}, 'Open'),
      ),
    ),
    listing(() => ledger.scan(prefix, PAGE_SIZE), signal, {
      label: 'Keys',
      columns: ['Key', 'Value', 'Revision', 'Transaction'],
      cells: ({ key, value, state, revision, index }) => [
        keyLink(ledger.name, key),
        valueCell(key, value, state),
        number(revision ?? 0),
        transactionLink(ledger.name, index),
      ],
      summary: (shown, { last, checkpoint }) =>
        `${last ? `${count(shown, 'key')}, and there are no others` : `The first ${count(shown, 'key')}, none left out`}: proven by ${signers(checkpoint)}.`,
    }),
  ]
}

export function key({ ledger, params, signal }: Context): Child {
  const digits = params.get('hex')?.match(/[0-9a-f]{2}/gi)
  const key = digits ? Uint8Array.from(digits, (byte) => Number.parseInt(byte, 16)) : toBytes(params.get('key') ?? '')
  const text = toText(key) ?? ''
  const isPlain = !digits && /^\w[\w./:@-]*$/.test(text)
  const isRecord = /^[0-9a-f]{64}$/.test(text)
  const present = ledger.get(key).then(({ entry: { value, state }, ...proof }) => [
    h(
      'section',
      { class: 'card' },
      h('h2', {}, 'Value'),
      value
        ? [
            valueBlock(value),
            row(
              h('span', { class: 'summary' }, `${count(value.length, 'byte')}, proven by ${signers(proof.checkpoint)}.`),
              saveButton('Save the value', 'value', value),
            ),
          ]
        : muted(pill('plain', state), ` Proven by ${signers(proof.checkpoint)}.`),
      isRecord &&
        muted(
          'One value does not decide the status of an artifact. ',
          link(ledger.name, 'check', { sha256: text }, 'Check its status now'),
        ),
      disclosure('Proof', () => proofOf(proof, 'key', isPlain ? `--key ${text}` : `--key ${toHex(key)} --key-as hex`)),
    ),
    h('h2', {}, 'History'),
    listing(() => ledger.history(key, PAGE_SIZE), signal, {
      label: 'History',
      columns: ['Value', 'Revision', 'Written', 'Transaction'],
      cells: (write) => [
        valueCell(key, write.value, write.erasedBy === null ? 'deleted' : 'erased'),
        number(write.revision),
        time(write.time),
        transactionLink(ledger.name, write.index),
      ],
      summary: (shown, { last, checkpoint }) =>
        `${last ? '' : 'The newest '}${count(shown, 'write')}, none left out: proven by ${signers(checkpoint)}.`,
    }),
  ])
  return [heading(key.length > 0 ? keyCode(key) : 'Key', 'A key of the ledger ', name(ledger.name)), later(present)]
}

export function transaction({ ledger, params }: Context): Child {
  const index = Number(params.get('index') ?? Number.NaN)
  const read = ledger.transaction(index).catch((error) => {
    // Auditors may see everything but the values.
    if (caught(error).kind !== 'denied') throw error
    return ledger.transaction(index, { values: false })
  })
  const shown = read.then(({ transaction, ...proof }) => [
    h(
      'section',
      { class: 'card' },
      facts(['Committed', time(transaction.time)], ['Author', author(transaction)], ['Proven by', signers(proof.checkpoint)]),
      disclosure('Proof', () => proofOf(proof, `transaction-${index}`)),
    ),
    h('h2', {}, count(transaction.operations.length, 'operation')),
    operations(ledger.name, transaction),
  ])
  return [
    heading(Number.isNaN(index) ? 'Transaction' : `Transaction ${index}`, 'In the ledger ', name(ledger.name)),
    later(shown),
  ]
}
