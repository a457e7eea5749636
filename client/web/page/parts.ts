/** What several views show alike. */

import { toHex, toText } from '../src/bytes.js'
import {
  type Checkpoint,
  type ErrorKind,
  type Proof,
  QuorateError,
  type Replica,
  recordOf,
  type Status,
  type Transaction,
} from '../src/index.js'
import { link, SINGLE_LEDGER } from './context.js'
import { button, type Child, code, facts, fill, h, muted, name, p, row, saveButton, table } from './dom.js'
import { exact } from './exact.js'

export type Tone = 'good' | 'bad' | 'warn' | 'plain' | 'unexamined'

export const TONES: Record<Status, Tone> = {
  trusted: 'good',
  untrusted: 'bad',
  invalid: 'bad',
  unsupported: 'warn',
  unknown: 'warn',
  other_author: 'warn',
}

/** What one record says is never green: only a check decides whether the artifact is trusted. */
export const recordTone = (status: Status): Tone => (status === 'trusted' ? 'unexamined' : TONES[status])

/** How much of a value is shown: in a table, and on its own. */
const SHOWN = { cell: 120, block: 64 << 10 }

export const number = (value: number) => value.toLocaleString('en', { maximumFractionDigits: 1 })
export const count = (value: number, one: string, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`
export const list = (words: string[]) => new Intl.ListFormat('en-GB').format(words)
export const capital = (text: string) => text.replace(/^(?!https?:)./, (first) => first.toUpperCase())
export const pill = (tone: Tone, text: string) => h('span', { class: `pill ${tone}` }, text)
export const replicaName = ({ node }: Replica) => (node ? `Node ${node}` : 'A replica')
export const hostOf = ({ endpoint }: Replica) => endpoint.replace(/^https?:\/\//, '')

/** The cluster's own ledgers come last. */
export const byLedgerName = (a: string, b: string) => Number(a[0] === '_') - Number(b[0] === '_') || a.localeCompare(b)

export function time(date: Date | null): Child {
  const iso = date?.toJSON()
  return iso ? h('time', { datetime: iso }, `${iso.slice(0, 19).replace('T', ' ')} UTC`) : 'an unknown time'
}

export function card(tone: Tone, title: Child, ...body: Child[]): HTMLElement {
  return h('section', { class: `card verdict ${tone}` }, h('h2', {}, h('span', {}, title)), body)
}

const FAILURES: Record<ErrorKind, [Tone, title: string, advice?: string]> = {
  unverified: ['bad', 'Verification failed', 'Do not rely on it. It was forged or damaged, or your policy is out of date.'],
  policy: ['warn', 'The policy does not match', 'You can choose another policy under Trust.'],
  stale: ['warn', 'The response is too old'],
  denied: ['plain', 'You may not read this', 'Choose another ledger, or see under Trust how to sign in.'],
  rotated: ['plain', 'This is a rotated trail', 'Choose a later ledger of the trail, or show its first ledger alone.'],
  'not found': ['plain', 'Not found'],
  input: ['warn', 'This cannot be used'],
  unavailable: ['plain', 'No response', 'Nothing is proven either way. Try again in a moment.'],
}

export const lead = (...children: Child[]) => h('p', { class: 'lead' }, children)
/** What the reader should do. */
export const advice = (...children: Child[]) => h('p', { class: 'advice' }, children)

const UNKNOWN_SIGNERS: (typeof FAILURES)[ErrorKind] = [
  'warn',
  'Not verified: unknown signers',
  'If nodes were replaced, ask the sender for the membership file, and choose it together with the receipt. A forgery can look the same, so keep your policy, and do not rely on the receipt until it verifies.',
]

/** A message in the style of the command line, as a sentence. */
export const sentence = (message: string) => p(`${capital(message)}.`.split('`').map((part, at) => (at % 2 ? code(part) : part)))

export function reason(error: unknown): HTMLElement {
  // The nodes' advice after it is about the command line's variables.
  return error instanceof QuorateError ? sentence(error.message.replace(/; give an API key.*/s, '')) : p(String(error))
}

export const failure = (error: unknown) => notChecked(error, null)

/** @param file What was to be checked, if it has a name. */
export function notChecked(error: unknown, file: Child): HTMLElement {
  const named = file && lead(file, ' could not be checked.')
  if (!(error instanceof QuorateError)) return card('plain', 'This did not work', named, reason(error))
  const [tone, title, next] = error.unknownSigners.length > 0 ? UNKNOWN_SIGNERS : FAILURES[error.kind]
  const showFirst = error.kind === 'rotated' && button('Show the first ledger', () => dispatchEvent(new Event(SINGLE_LEDGER)))
  return card(tone, title, named, reason(error), next && muted(next), showFirst)
}

/** A place that shows the result of some work when it is there, or why there is none. */
export function later(
  work: Promise<Child>,
  waiting: Child = 'Verifying…',
  failed: (error: unknown) => Child = failure,
): HTMLElement {
  const place = h('div', { class: 'stack', 'aria-busy': 'true' }, muted(waiting))
  void work.catch(failed).then((result) => fill(place, result).removeAttribute('aria-busy'))
  return place
}

/** Who signed a checkpoint: "nodes 1 and 2", and witnesses by their names. */
export function signers({ origin, cosigners }: Checkpoint): string {
  const prefix = `${origin.slice(0, origin.lastIndexOf('/'))}/node/`
  const names = cosigners.map((cosigner) => cosigner.name)
  const nodes = names.filter((one) => one.startsWith(prefix)).map((one) => one.slice(prefix.length))
  const all = list([...nodes, ...names.filter((one) => !one.startsWith(prefix))])
  return nodes.length > 0 ? `${nodes.length > 1 ? 'nodes' : 'node'} ${all}` : all || 'the log’s key alone'
}

export function author({ author, signedBy, declaredUnsigned }: Transaction): Child {
  if (!author) return 'Not shown'
  return [
    name(author),
    signedBy ? [', signed with the key ', code(signedBy)] : ', as the leader reported; the author did not sign',
    declaredUnsigned ? ' (declared unsigned)' : '',
  ]
}

/** @param about The arguments by which `quorate verify` is told what the receipt must be about. Safe in a shell. */
export function proofOf(
  { checkpoint, receipt, policy, membership, anchor }: Proof & { anchor?: Checkpoint | null },
  stem: string,
  about = '',
): Child {
  const [file, policyFile] = [`${stem}.tlog-proof`, `${checkpoint.origin.split('/').at(-1)}.policy`]
  const command = `quorate verify ${about && `${about} `}--receipt ${file} --policy ${policyFile}`
  const signatures = (anchor ?? checkpoint).cosigners.map((cosigner) => h('div', {}, `${cosigner.name}, `, time(cosigner.time)))
  return [
    receipt && [
      row(
        saveButton('Save the proof', file, receipt),
        saveButton('Save the policy', policyFile, policy),
        // The relay's file has no anchors, and would take the name of the one that this receipt needs.
        membership && !anchor && saveButton('Save the membership file', membership.name, membership.contents),
      ),
      membership &&
        !anchor &&
        muted('Nodes were replaced. Send the membership file with the proof, so that an earlier policy verifies it.'),
      muted(`With the proof${anchor ? ', its membership file' : ''} and the policy, this verifies it offline:`),
      h(
        'pre',
        { class: 'command' },
        command.split(/( )/).map((word) => (word === ' ' ? word : h('span', {}, word))),
      ),
    ],
    facts(
      ['Ledger', checkpoint.origin],
      ['Size', number(checkpoint.size)],
      ['Root', code(checkpoint.root)],
      [anchor ? 'Extended by a checkpoint of' : 'Signed by', signatures],
    ),
  ]
}

export const keyCode = (key: Uint8Array) => h('code', { class: 'key' }, exact(key))

export function keyLink(ledger: string, key: Uint8Array, label?: Child): HTMLElement {
  const text = toText(key)
  label ??=
    text && /^[0-9a-f]{64}$/.test(text) ? h('code', { title: text }, `${text.slice(0, 16)}…${text.slice(-8)}`) : keyCode(key)
  return link(ledger, 'key', text === null ? { hex: toHex(key) } : { key: text }, label)
}

export const transactionLink = (ledger: string, index: number | null) =>
  index !== null && link(ledger, 'transaction', { index: `${index}` }, `#${index}`)

/** @param otherwise Why there is no value. */
export function valueCell(key: Uint8Array, value: Uint8Array | null, otherwise: string): Child {
  const record = recordOf({ key, value })
  if (record) return [pill(recordTone(record.status), `record says ${record.status}`), ' ', name(record.name)]
  return value?.length ? code(exact(value, SHOWN.cell)) : pill('plain', value ? 'empty' : otherwise)
}

export const valueBlock = (value: Uint8Array) => value.length > 0 && h('pre', {}, exact(value, SHOWN.block))

export function operations(ledger: string, transaction: Transaction): HTMLElement {
  const without = { put: 'not shown', delete: 'deleted', erase: 'erased' }
  const rows = transaction.operations.map(({ kind, key, value, revision }) => [
    keyLink(ledger, key),
    valueCell(key, value, without[kind]),
    number(revision),
  ])
  return table('Operations', ['Key', 'Value', 'Revision'], rows).element
}
