/** What a view works with, and how it links to others. The address holds all of a view's state, after the `#`. */

import type { Client, Ledger } from '../src/index.js'
import type { Relay } from '../src/relay.js'
import type { Aging } from './age.js'
import { type Child, h } from './dom.js'

/** From whoever serves the page (`gateway/src/console`). */
export interface Config {
  source: 'node' | 'user' | 'file'
  policy: string
  /** `null` if a gateway serves the page. */
  node?: number | null
  ledger?: string | null
  principal?: string | null
  relay?: string | null
  wasm?: string
}

/** From `quorate console --out FILE --trust FILE`. */
export interface StatusConfig {
  source: 'status'
  product: string
  /** Names the series of statuses whose latest one is remembered. */
  series: string
  trust: string
  wasm: string
}

export const isGateway = ({ source, node }: Config) => source === 'node' && typeof node !== 'number'

export interface App {
  config: Config
  client: Client
  /** Missing in a file that only verifies receipts. */
  relay: Relay | undefined
  hasOwnPolicy: boolean
}

export interface Context extends App {
  ledger: Ledger
  params: URLSearchParams
  aging: Aging
  /** Aborted when the reader can no longer return to this view. */
  signal: AbortSignal
}

/** The event with which the reader asks for the first ledger of the selected trail alone. */
export const SINGLE_LEDGER = 'single-ledger'

type Params = Record<string, string>

export function address(ledger: string, view: string, params: Params = {}): string {
  return `#/${view}?${new URLSearchParams(Object.entries({ ...params, ledger }).filter(([, value]) => value))}`
}

export const link = (ledger: string, view: string, params: Params, label: Child) =>
  h('a', { href: address(ledger, view, params) }, label)

/** Asks again if the address is the same. */
export function go(ledger: string, view: string, params: Params): void {
  const next = address(ledger, view, params)
  if (next === location.hash) askAgain()
  else location.hash = next
}

/** Shows the view of this address with new results. */
export function askAgain(): void {
  history.replaceState(null, '')
  dispatchEvent(new HashChangeEvent('hashchange'))
}

/** `undefined` where the browser forbids it. */
export const storage = (() => {
  try {
    return localStorage
  } catch {
    return undefined
  }
})()

/** All files on a disk share one `localStorage`, so any of them could plant a policy there: theirs is kept for one tab. */
export const policyStorage = storage && (location.protocol === 'file:' ? sessionStorage : storage)
export const OWN_POLICY = `quorate policy ${location.pathname}`
