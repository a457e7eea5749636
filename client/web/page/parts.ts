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

export const PAGE_SIZE = 50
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
  return h('section', { class: `card verdict ${tone}` }, h('h2', {}, title), body)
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

export function failure(error: unknown): HTMLElement {
  if (!(error instanceof QuorateError)) return card('plain', 'This did not work', reason(error))
  const [tone, title, advice] = error.unknownSigners.length > 0 ? UNKNOWN_SIGNERS : FAILURES[error.kind]
  const showFirst = error.kind === 'rotated' && button('Show the first ledger', () => dispatchEvent(new Event(SINGLE_LEDGER)))
  return card(tone, title, reason(error), advice && muted(advice), showFirst)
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
): HTMLElement {
  const [file, policyFile] = [`${stem}.tlog-proof`, `${checkpoint.origin.split('/').at(-1)}.policy`]
  const command = `quorate verify ${about && `${about} `}--receipt ${file} --policy ${policyFile}`
  const signatures = (anchor ?? checkpoint).cosigners.map((cosigner) => h('div', {}, `${cosigner.name}, `, time(cosigner.time)))
  return h(
    'div',
    { class: 'proof' },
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
    h(
      'details',
      {},
      h('summary', {}, 'Checkpoint and signatures'),
      facts(
        ['Ledger', checkpoint.origin],
        ['Size', number(checkpoint.size)],
        ['Root', code(checkpoint.root)],
        [anchor ? 'Extended by a checkpoint of' : 'Signed by', signatures],
      ),
    ),
  )
}

export const keyText = (key: Uint8Array) => toText(key) ?? `0x${toHex(key)}`

export function keyLink(ledger: string, key: Uint8Array, label?: Child): HTMLElement {
  const text = toText(key)
  label ??=
    text && /^[0-9a-f]{64}$/.test(text)
      ? h('code', { title: text }, `${text.slice(0, 16)}…${text.slice(-8)}`)
      : code(keyText(key))
  return link(ledger, 'key', text === null ? { hex: toHex(key) } : { key: text }, label)
}

export const transactionLink = (ledger: string, index: number | null) =>
  index !== null && link(ledger, 'transaction', { index: `${index}` }, `#${index}`)

function shortened(value: Uint8Array, most: number): string {
  const text = toText(value)?.replaceAll('\r\n', '\n') ?? `0x${toHex(value.subarray(0, most))}`
  return text.length > most ? `${text.slice(0, most)}…` : text
}

/** @param otherwise Why there is no value. */
export function valueCell(key: Uint8Array, value: Uint8Array | null, otherwise: string): Child {
  const record = recordOf({ key, value })
  if (record) return [pill(recordTone(record.status), `record says ${record.status}`), ' ', name(record.name)]
  return value?.length ? code(shortened(value, SHOWN.cell)) : pill('plain', value ? 'empty' : otherwise)
}

export const valueBlock = (value: Uint8Array) => value.length > 0 && h('pre', {}, shortened(value, SHOWN.block))

export function operations(ledger: string, transaction: Transaction): HTMLElement {
  const without = { put: 'not shown', delete: 'deleted', erase: 'erased' }
  const rows = transaction.operations.map(({ kind, key, value, revision }) => [
    keyLink(ledger, key),
    valueCell(key, value, without[kind]),
    number(revision),
  ])
  return table('Operations', ['Key', 'Value', 'Revision'], rows).element
}

interface Listing<P extends { items: unknown[] }> {
  label: string
  columns: string[]
  cells(item: P['items'][number]): Child[]
  /** What is proven so far. */
  summary(shown: number, page: P): Child
  /** Replaces the card that reports a failure. */
  failed?(error: unknown): Child
}

/** A table that grows by a page at a time. */
export function listing<P extends { items: unknown[]; last: boolean }>(
  pages: AsyncIterator<P, void>,
  signal: AbortSignal,
  how: Listing<P>,
) {
  const rows = table(how.label, how.columns)
  const summary = h('div', { role: 'status', class: 'summary', tabindex: '-1' }, 'Verifying…')
  const more = button('Show more', () => void load())
  const place = h('div', { class: 'stack' }, rows.element, row(summary, more))
  let shown = 0
  async function load() {
    const hadFocus = document.activeElement === more
    more.hidden = true
    place.setAttribute('aria-busy', 'true')
    let last = false
    try {
      for (const wanted = shown + PAGE_SIZE; shown < wanted && !last && !signal.aborted;) {
        const page = (await pages.next()).value as P
        for (const item of page.items) rows.add(how.cells(item))
        shown += page.items.length
        last = page.last
        fill(summary, how.summary(shown, page))
      }
      more.hidden = last
    } catch (error) {
      fill(summary, (how.failed ?? failure)(error))
    }
    place.removeAttribute('aria-busy')
    if (hadFocus) (more.hidden ? summary : more).focus({ preventScroll: true })
  }
  void load()
  return place
}
