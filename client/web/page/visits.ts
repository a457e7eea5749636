/** Keeps the views that the reader has left, so that going back shows the same results. */

import { Aging } from './age.js'
import type { Child } from './dom.js'

const KEPT = 10

interface Visit {
  aging: Aging
  ended: AbortController
}

/** By the ID in the state of their history entries, least recently shown first. */
const visits = new Map<number, Visit>()

function end(id: number): void {
  visits.get(id)?.ended.abort()
  visits.delete(id)
}

/** Returns the view of the current history entry. `create` is called unless that view is kept. */
export function visit(create: (aging: Aging, signal: AbortSignal) => Child): HTMLElement {
  // Nobody waits for unfinished work any more.
  for (const [id, { aging }] of visits) if (aging.element.querySelector('[aria-busy]')) end(id)
  const id: number = visits.has(history.state) ? history.state : Math.random()
  history.replaceState(id, '')
  let shown = visits.get(id)
  if (!shown) {
    const ended = new AbortController()
    shown = { aging: new Aging(ended.signal), ended }
    shown.aging.fill(create(shown.aging, ended.signal))
  }
  visits.delete(id)
  visits.set(id, shown)
  for (const oldest of [...visits.keys()].slice(0, -KEPT)) end(oldest)
  shown.aging.update()
  return shown.aging.element
}
