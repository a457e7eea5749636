/** Search for notarized artifacts. */

import { type Context, go, link } from './context.js'
import { type Child, field, form, h, heading, name, submit, VERBATIM } from './dom.js'
import { listing } from './listing.js'
import { count, pill, TONES, time } from './parts.js'

const DAY_MS = 86_400_000

export function search({ ledger, params, signal }: Context): Child {
  const given = (name: string) => params.get(name)?.trim() ?? ''
  const input = (name: string, type = 'text') => h('input', { name, type, value: given(name), ...VERBATIM })
  const day = (name: string, after = 0) => (given(name) ? new Date(Date.parse(given(name)) + after) : undefined)
  const query = { name: given('name'), author: given('author'), since: day('from'), until: day('to', DAY_MS) }
  return [
    heading(
      'Search artifacts',
      'Each result and its current status are proven. Open a result to see why it is refused. A search cannot prove that no result is missing.',
    ),
    form(
      (values) => go(ledger.name, 'search', values),
      field('Name contains', input('name')),
      field('Author', input('author')),
      field('From (UTC)', input('from', 'date')),
      field('To (UTC)', input('to', 'date')),
      submit('Search'),
    ),
    listing(() => ledger.search(query), signal, {
      label: 'Records',
      columns: ['Name', 'Status now', 'Recorded as', 'Author', 'Time'],
      cells: ({ record, status, transaction }) => [
        link(ledger.name, 'check', { sha256: record.sha256 }, name(record.name || record.sha256)),
        pill(TONES[status], status),
        pill('plain', record.status),
        [transaction.author ?? 'not shown', transaction.signedBy && h('small', {}, ' (signed)')],
        time(transaction.time),
      ],
      summary: (shown, { last, remaining }) =>
        last
          ? `${count(shown, 'record')} found.`
          : `${count(shown, 'record')} so far; ${count(remaining, 'older entry', 'older entries')} of the log to go.`,
    }),
  ]
}
