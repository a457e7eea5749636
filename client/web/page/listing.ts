/** A table that grows by a page at a time. */

import { type ErrorKind, QuorateError } from '../src/index.js'
import { button, type Child, fill, h, row, table } from './dom.js'
import { failure } from './parts.js'

export const PAGE_SIZE = 50
/** Another attempt would fail in the same way. */
const FINAL: ErrorKind[] = ['denied', 'input', 'not found', 'policy', 'rotated']

interface Listing<P extends { items: unknown[] }> {
  label: string
  columns: string[]
  cells(item: P['items'][number]): Child[]
  /** What is proven so far. */
  summary(shown: number, page: P): Child
  /** Replaces the card that reports a failure. */
  failed?(error: unknown): Child
}

/** @param open Starts at the first page. After a failure the table is read again, so that it still shows one state of the ledger. */
export function listing<P extends { items: unknown[]; last: boolean }>(
  open: () => AsyncIterator<P, void>,
  signal: AbortSignal,
  how: Listing<P>,
) {
  const rows = table(how.label, how.columns)
  const summary = h('div', { role: 'status', class: 'summary', tabindex: '-1' }, 'Verifying…')
  const more = button('Show more', () => void load())
  const place = h('div', { class: 'stack' }, rows.element, row(summary, more))
  let pages: AsyncIterator<P, void> | undefined
  let [shown, wanted] = [0, 0]
  async function load() {
    const hadFocus = document.activeElement === more
    more.hidden = true
    place.setAttribute('aria-busy', 'true')
    if (pages || wanted === 0) wanted = shown + PAGE_SIZE
    let last = false
    try {
      if (!pages) [pages, shown] = [open(), 0]
      while (shown < wanted && !last && !signal.aborted) {
        const page = (await pages.next()).value as P
        if (shown === 0) rows.clear()
        for (const item of page.items) rows.add(how.cells(item))
        shown += page.items.length
        last = page.last
        fill(summary, how.summary(shown, page))
      }
    } catch (error) {
      pages = undefined
      last = error instanceof QuorateError && FINAL.includes(error.kind)
      fill(summary, (how.failed ?? failure)(error))
    }
    fill(more, pages ? 'Show more' : 'Try again').hidden = last
    place.removeAttribute('aria-busy')
    if (hadFocus) (more.hidden ? summary : more).focus({ preventScroll: true })
  }
  void load()
  return place
}
