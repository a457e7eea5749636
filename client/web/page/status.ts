/** The page for a publisher's customers: checks downloads against the status that is hosted beside it. */

import { QuorateError, sha256 } from '../src/index.js'
import { Verifier } from '../src/verifier.js'
import { Aging } from './age.js'
import { type StatusConfig, storage } from './context.js'
import { byId, type Child, fill, h, heading, muted, name, p } from './dom.js'
import { dropZone } from './drop.js'
import { card, later, reason, time } from './parts.js'

const TIMEOUT_MS = 30_000

interface Answer {
  status: 'published' | 'withdrawn' | 'unknown'
  release: string | null
  reason: string | null
}

/** From `wasm/src/releases.rs`. */
interface Verified {
  seen: string
  time: Date
  expires: Date
  answers: Answer[]
}

const WORST_FIRST: Answer['status'][] = ['withdrawn', 'unknown', 'published']

export function startStatus(config: StatusConfig): void {
  const results = h('div', { class: 'stack', id: 'results', 'aria-live': 'polite' })
  const aging = new Aging()
  const check = (files: File[]) => checkFiles(config, files).finally(() => aging.renew())
  document.title = `Check a download of ${config.product}`
  fill(byId('source'), `This page came from ${location.host || 'a file'}, so the results depend on trusting its source.`)
  fill(
    byId('view'),
    heading(['Check a download of ', name(config.product)], 'See whether its publisher still vouches for it.'),
    dropZone((files) => fill(results, later(check(files), 'Checking…', notChecked))),
    aging.fill(results),
  )
}

async function checkFiles(config: StatusConfig, files: File[]): Promise<Child> {
  const digests: string[] = []
  for (const file of files) digests.push(await sha256(file))
  const verified = await verify(config, digests)
  const rankOf = ({ answer }: { answer: Answer }) => WORST_FIRST.indexOf(answer.status)
  const checked = verified.answers.map((answer, at) => ({ answer, file: name(files[at]?.name ?? '') }))
  return [
    checked.sort((one, other) => rankOf(one) - rankOf(other)).map(({ answer, file }) => answerCard(answer, file)),
    muted('The status was issued at ', time(verified.time), ', and expires at ', time(verified.expires), '.'),
  ]
}

/** Gives no answer unless the status has been remembered, because a server could otherwise replay an earlier one. */
async function verify({ product, series, trust }: StatusConfig, identities: string[]): Promise<Verified> {
  if (!storage) throw new QuorateError('input', 'this browser does not let the page remember the latest status')
  const [verifier, file] = await Promise.all([Verifier.create(), download(`${product}.status`)])
  const key = `quorate status ${series}`
  const question = { ask: 'releaseStatus', identities, now: Math.ceil(Date.now() / 1000), trusted: storage.getItem(key) ?? '' }
  const verified = verifier.offline<Verified>(question, trust, file)
  storage.setItem(key, verified.seen)
  return verified
}

async function download(file: string): Promise<Uint8Array> {
  try {
    const response = await fetch(encodeURIComponent(file), { cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS) })
    if (!response.ok) throw new Error(`the server responded with ${response.status}`)
    return new Uint8Array(await response.arrayBuffer())
  } catch (error) {
    throw new QuorateError('unavailable', `cannot load ${file}: ${(error as Error).message}`)
  }
}

function answerCard({ status, release, reason }: Answer, file: Child): HTMLElement {
  // Not the name alone: anybody can give one published file the name of another.
  const belongs = ['The contents of ', file, ' belong to ', name(release ?? '')]
  if (status === 'published') return card('good', 'Published', p(belongs, ', for which the publisher vouches.'))
  if (status === 'withdrawn')
    return card('bad', 'Withdrawn', p(belongs, ', which was withdrawn. Do not use it.'), reason && p('Reason: ', name(reason)))
  return card(
    'warn',
    'Unknown',
    p('The publisher does not vouch for the contents of ', file, '. Do not use it. Download it again, or ask the publisher.'),
  )
}

function notChecked(error: unknown): HTMLElement {
  const isRefused = error instanceof QuorateError && error.kind === 'unverified'
  return card(
    isRefused ? 'bad' : 'plain',
    isRefused ? 'The status was refused' : 'Could not be checked',
    reason(error),
    muted('Nothing is proven about your files. Check this device’s clock and try again, or ask the publisher.'),
  )
}
