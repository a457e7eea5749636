/** Lists the untrusts and advisories of a ledger, and finds those of one id or package. */

import type { RangePage, RangeQuery } from '../src/index.js'
import { abbreviate, impactLink, statedReason } from './causes.js'
import { type Context, go, link } from './context.js'
import { type Child, code, field, form, h, heading, muted, name, p, submit, VERBATIM } from './dom.js'
import { listing, PAGE_SIZE } from './listing.js'
import { card, count, pill, signers, TONES, transactionLink } from './parts.js'

const UNSORTED = ' The list is too long to sort as a whole, so newer entries may follow.'

export function incidents(context: Context): Child {
  const { ledger, config } = context
  return [
    heading(
      'Untrusts and advisories',
      'Open one to see what it affects. The newest come first, and your browser verifies both lists.',
    ),
    subjectForm(context, ''),
    config.source === 'user' && muted(link(ledger.name, 'impact', {}, 'List every affected artifact')),
    h('h2', {}, 'Artifacts and single versions'),
    withdrawals(context),
    h('h2', {}, 'Advisories and version ranges'),
    ranges(context, {}),
  ]
}

export const subjectForm = ({ ledger }: Context, value: string) =>
  form(
    ({ subject = '' }) => go(ledger.name, 'impact', { subject: subject.trim() }),
    field('Advisory id, package URL or hash', h('input', { name: 'subject', value, required: true, ...VERBATIM })),
    submit('Find'),
  )

function withdrawals({ ledger, signal }: Context): HTMLElement {
  return listing(() => ledger.withdrawals(), signal, {
    label: 'Untrusts',
    columns: ['Artifact', 'Recorded as', 'Reason', 'Transaction'],
    cells: ({ identity, name, status, reason, index }) => [
      impactLink(ledger.name, identity, name || identity),
      pill(TONES[status], status),
      statedReason(reason),
      transactionLink(ledger.name, index),
    ],
    summary: (shown, { last, isSorted, checkpoint }) => [
      `${count(shown, 'record')}${last ? '' : ' so far'}: proven by ${signers(checkpoint)}.${isSorted ? '' : UNSORTED} `,
      last && ['Those of earlier releases are listed only after ', code('quorate notary migrate'), '.'],
    ],
  })
}

/** One key can hold thousands of ranges, which are then shown a part at a time. */
async function* rowsOf(pages: AsyncIterable<RangePage>) {
  for await (const page of pages) {
    const rows = [...page.skipped, ...page.items]
    do {
      const items = rows.splice(0, PAGE_SIZE)
      yield { ...page, items, last: page.last && rows.length === 0 }
    } while (rows.length > 0)
  }
}

export function ranges({ ledger, signal, params }: Context, query: RangeQuery): HTMLElement {
  const searchAll = link(ledger.name, 'impact', { ...Object.fromEntries(params), exhaustive: 'true' }, 'Search all packages')
  return listing(() => rowsOf(ledger.ranges(query)), signal, {
    label: 'Version ranges',
    columns: ['Advisory', 'Versions', 'Status', 'Transaction'],
    cells: (row) => {
      const written = transactionLink(ledger.name, row.index)
      if ('slot' in row) {
        const value = link(ledger.name, 'key', { key: row.slot }, 'A value that is retracted or unreadable')
        return [value, 'Unless it is retracted, its packages are invalid.', pill('warn', 'not read'), written]
      }
      const lifted = row.liftedAt !== null && [pill('plain', 'lifted'), ' ', transactionLink(ledger.name, row.liftedAt)]
      const advisory = [impactLink(ledger.name, row.advisory), statedReason(row.reason)]
      const status = row.excludes ? pill('plain', 'outside the range') : pill(TONES[row.status], row.status)
      return [advisory, code(abbreviate(row.range)), lifted || status, written]
    },
    summary: (shown, { last, searched, isExhaustive, isSorted, checkpoint }) => {
      const [found, proven] = [count(shown, 'range'), `proven by ${signers(checkpoint)}.`]
      const order = isSorted || query.advisory ? '' : UNSORTED
      if (!last) return `${found} so far, from ${count(searched, 'package name')}: ${proven}${order}`
      if (shown === 0 && query.advisory) return noSuchAdvisory(query.advisory, proven)
      if (isExhaustive) return `${found}, and there are no others: ${proven}`
      return [
        `${found} in the advisory’s index: ${proven} The index lacks aliases, and ranges that were added without the right to lift. `,
        searchAll,
      ]
    },
  })
}

/** Neither a mistyped ID nor a bare package name may look like something that affects nothing. */
const noSuchAdvisory = (id: string, proven: string) =>
  card(
    'warn',
    'This ledger has no such advisory',
    p(
      'No range has the ID or alias ',
      name(abbreviate(id)),
      `: ${proven} That does not mean that your artifacts are unaffected.`,
    ),
    p('Check the ID, or import the advisory. To find a package, write it as ', code('pkg:TYPE/NAME'), '.'),
  )
