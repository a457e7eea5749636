/** The result for several files: a summary, then the cards of each file, worst first. */

import { type Child, h, name, table } from './dom.js'
import { card, type Tone } from './parts.js'

/** A file, and the cards that say what is known about it. */
export interface Checked {
  file: string
  outcome: Outcome
  /** The first one states the outcome. */
  cards: HTMLElement[]
}

/** Worst first. The tone is that of a summary whose worst outcome it is. */
const OUTCOMES = {
  refused: 'bad',
  'invalid receipt': 'bad',
  'not vouched for': 'warn',
  unchecked: 'plain',
  'unchecked receipt': 'plain',
  exempt: 'warn',
  trusted: 'good',
  'trusted by receipt': 'unexamined',
  'genuine receipt': 'plain',
} satisfies Record<string, Tone>

export type Outcome = keyof typeof OUTCOMES

const rankOf = ({ outcome }: Checked) => Object.keys(OUTCOMES).indexOf(outcome)

export function summarize(checked: Checked[]): Child {
  const sorted = [...checked].sort((one, other) => rankOf(one) - rankOf(other))
  const cards = sorted.map(({ cards }) => cards)
  const [worst, second] = sorted
  if (!worst || !second) return cards
  const rows = sorted.map(({ file, cards: [first] }) => [
    name(file),
    h('span', { class: `pill wraps ${first?.classList[2]}` }, first?.querySelector('h2')?.textContent),
  ])
  return [card(OUTCOMES[worst.outcome], title(sorted), table('Summary', ['File', 'Result'], rows).element), cards]
}

function title(checked: Checked[]): string {
  const count = (...outcomes: Outcome[]) => checked.filter(({ outcome }) => outcomes.includes(outcome)).length
  const receipts = count('invalid receipt', 'unchecked receipt', 'genuine receipt')
  const files = checked.length - receipts
  const refused = count('refused', 'not vouched for')
  const some = (number: number, [one, many]: [string, string], total = '') =>
    number > 0 && `${number} ${total}${number === 1 ? one : many}`
  const ofFiles = `of ${files} ${files === 1 ? 'file' : 'files'} `
  const ofReceipts = files === 0 ? `of ${receipts} receipts ` : ''
  const [receipt, many] = files === 0 ? ['', ''] : ['receipt ', 'receipts ']
  const trusted =
    files > 0 && refused + count('unchecked') === 0 && (files === 1 ? '1 file is trusted' : `All ${files} files are trusted`)
  const clauses = [
    some(refused, ['is not trusted', 'are not trusted'], ofFiles),
    some(count('unchecked'), ['could not be checked', 'could not be checked'], ofFiles),
    trusted && `${trusted}${count('trusted by receipt') > 0 ? ', by receipt' : ''}`,
    some(count('exempt'), ['passes only by an exception', 'pass only by an exception']),
    some(count('invalid receipt'), [`${receipt}does not verify`, `${many}do not verify`], ofReceipts),
    some(count('unchecked receipt'), [`${receipt}could not be checked`, `${many}could not be checked`], ofReceipts),
  ]
  return clauses.filter(Boolean).join('; ') || `All ${receipts} receipts are genuine`
}
