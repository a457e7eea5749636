/** The result for several files: a summary, then the cards of each file, worst first. */

import { type Child, name, table } from './dom.js'
import { card, pill, type Tone } from './parts.js'

/** A file, and the cards that say what is known about it. */
export interface Checked {
  file: string
  cards: HTMLElement[]
}

/** A plain card reports a check that did not complete. An unexamined one is a receipt, which counts only on its own. */
const WORST_FIRST: Tone[] = ['bad', 'warn', 'plain', 'good', 'unexamined']

const rankOf = (card: HTMLElement) => WORST_FIRST.findIndex((tone) => card.classList.contains(tone))

/** @param byReceipts No cluster was asked, so the result is only what the receipts say. */
export function summarize(checked: Checked[], byReceipts: boolean): Child {
  const files = checked
    .map(({ file, cards }) => {
      const worst = cards.reduce((one, other) => (rankOf(other) < rankOf(one) ? other : one))
      return { file, cards, rank: rankOf(worst), result: worst.querySelector('h2')?.textContent ?? '' }
    })
    .sort((one, other) => one.rank - other.rank)
  const cards = files.map(({ cards }) => cards)
  if (files.length < 2) return cards
  const toneOf = (rank = 0) => WORST_FIRST[rank] ?? 'bad'
  const failed = files.filter(({ rank }) => rank < WORST_FIRST.indexOf('good')).length
  const title = failed
    ? `${failed} of ${files.length} files ${failed === 1 ? 'is' : 'are'} not trusted`
    : `All ${files.length} files are trusted${byReceipts ? ', by their receipts' : ''}`
  const rows = files.map(({ file, rank, result }) => [name(file), pill(toneOf(rank), result)])
  return [card(toneOf(files[0]?.rank), title, table('Summary', ['File', 'Result'], rows).element), cards]
}
