/** Lists the untrusts and advisories of a ledger, and finds those of one id or package. */

import type { RangePage, RangeQuery } from '../src/index.js'
import { abbreviate, impactLink, statedReason } from './causes.js'
import { type Context, go, link } from './context.js'
import { type Child, code, field, form, h, heading, muted, submit, VERBATIM } from './dom.js'
import { count, listing, PAGE_SIZE, pill, signers, TONES, transactionLink } from './parts.js'

export function incidents(context: Context): Child {
  const { ledger, config } = context
  return [
    heading('Untrusts and advisories', 'Open one to see what it affects. Your browser verifies both lists.'),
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
  return listing(ledger.withdrawals(), signal, {
    label: 'Untrusts',
    columns: ['Artifact', 'Recorded as', 'Reason', 'Transaction'],
    cells: ({ identity, name, status, reason, index }) => [
      impactLink(ledger.name, identity, name || identity),
      pill(TONES[status], status),
      statedReason(reason),
      transactionLink(ledger.name, index),
    ],
    summary: (shown, { last, checkpoint }) => [
      `${count(shown, 'record')}${last ? '' : ' so far'}: proven by ${signers(checkpoint)}. `,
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
  return listing(rowsOf(ledger.ranges(query)), signal, {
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
      return [advisory, code(abbreviate(row.range)), lifted || pill(TONES[row.status], row.status), written]
    },
    summary: (shown, { last, searched, checkpoint }) => {
      const [found, proven] = [count(shown, 'range'), `proven by ${signers(checkpoint)}.`]
      if (!last) return `${found} so far, from ${count(searched, 'package name')}: ${proven}`
      // Otherwise a bare package name would look like a package that has no advisory.
      const hint = shown === 0 &&
        query.advisory && ['This was read as an advisory id: write a package as ', code('pkg:TYPE/NAME'), '. ']
      if (!query.advisory || query.exhaustive) return [hint, `${found}, and there are no others: ${proven}`]
      return [
        hint,
        `${found} in the advisory’s index: ${proven} The index lacks ranges that were added without the right to lift. `,
        searchAll,
      ]
    },
  })
}
