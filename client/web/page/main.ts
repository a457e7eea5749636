/** Starts the page, and shows the view that its address names. */

import { fromBase64, toText } from '../src/bytes.js'
import { isUnmetPolicy, needsConvicted } from '../src/error.js'
import { Client, type QuorateError, useWasm } from '../src/index.js'
import { Relay } from '../src/relay.js'
import { browse, key, transaction } from './browse.js'
import { check } from './check.js'
import { cluster } from './cluster.js'
import {
  type App,
  address,
  askAgain,
  type Config,
  type Context,
  go,
  isGateway,
  link,
  OWN_POLICY,
  policyStorage,
  SINGLE_LEDGER,
  type StatusConfig,
  storage,
} from './context.js'
import { byId, type Child, code, fill, h, heading, muted, row, saveButton } from './dom.js'
import { impact } from './impact.js'
import { incidents } from './incidents.js'
import { byLedgerName, capital, card, hostOf, replicaName, sentence } from './parts.js'
import { search } from './search.js'
import { startStatus } from './status.js'
import { source, trust } from './trust.js'
import { visit } from './visits.js'

const VIEWS = new Map<string, (context: Context) => Child>(
  Object.entries({ check, incidents, impact, browse, key, transaction, search, cluster, trust }),
)
/** The section of each view that has none of its own. */
const SECTIONS: Record<string, string> = { impact: 'incidents', key: 'browse', transaction: 'browse' }
const SECRET = 'quorate secret'
/** The view of a link that was opened before the browser had the secret. */
const TARGET = 'quorate target'
const LEDGERS_MS = 5000

/** Takes the secret of `quorate console` out of the address, so that links can be passed on. */
function takeSecret(): string | undefined {
  const given = /^#secret=(\w+)/.exec(location.hash)?.[1]
  if (given) {
    storage?.setItem(SECRET, given)
    history.replaceState(null, '', location.pathname + (storage?.getItem(TARGET) ?? ''))
    storage?.removeItem(TARGET)
  }
  return given ?? storage?.getItem(SECRET) ?? undefined
}

const lies = new Map<string, { element: HTMLElement; hasEvidence: boolean }>()

/** Names a replica whose answer failed. It stays there whatever the reader does next. */
function showLie(error: QuorateError, config: Config): void {
  const { replica, message, evidence } = error
  const known = replica && lies.get(replica.endpoint)
  if (!replica || (known && (known.hasEvidence || !evidence))) return
  // An honest replica may not know of the conviction yet, or may have no other signatures.
  if (needsConvicted(error)) return
  const relayed =
    config.source !== 'user' && ` The ${isGateway(config) ? 'gateway' : 'node'} that relayed it may have changed it on the way.`
  const element = card(
    'bad',
    `${replicaName(replica)} (${hostOf(replica)}) returned a false response`,
    sentence(message),
    muted(
      'The response was rejected. Report this to the cluster’s administrator.',
      !evidence && relayed,
      isUnmetPolicy(error) && ' If nodes were replaced, your policy may be out of date.',
    ),
    evidence && [
      row(saveButton('Save the evidence', 'evidence.json', evidence)),
      muted(code('quorate evidence verify evidence.json'), ' shows whose keys signed it.'),
    ],
  )
  known?.element.remove()
  byId('lies').append(element)
  lies.set(replica.endpoint, { element, hasEvidence: !!evidence })
}

async function open(): Promise<void> {
  const inFile = document.getElementById('config')?.textContent
  const secret = inFile ? undefined : takeSecret()
  const config: Config | StatusConfig = JSON.parse(inFile ?? toText(await new Relay('.', secret).fetch('config.json')) ?? '')
  if (config.wasm) useWasm(fromBase64(config.wasm))
  if (config.source === 'status') return startStatus(config)
  const relay = inFile ? (config.relay ?? undefined) : '.'
  const own = policyStorage?.getItem(OWN_POLICY)
  const client = await Client.create({
    policy: own ?? config.policy,
    relay,
    secret,
    storage,
    onLie: (error) => showLie(error, config),
  })
  start({ config, client, relay: relay ? new Relay(relay, secret) : undefined, hasOwnPolicy: !!own })
}

function route({ config, client }: App) {
  const [, named = '', query] = /^#\/(\w+)\??(.*)/.exec(location.hash) ?? []
  const params = new URLSearchParams(query)
  const listed = client.policy.ledgers.filter((name) => !name.startsWith('_'))
  const ledger = params.get('ledger') ?? config.ledger ?? (listed.includes('default') ? 'default' : (listed[0] ?? 'default'))
  const view = VIEWS.has(named) ? named : 'check'
  return { view, section: SECTIONS[view] ?? view, ledger, params }
}

/** Gives a function that brings it up to date with the address. */
function ledgerChoice(app: App): () => void {
  let names = app.client.policy.ledgers
  const select = h('select', { id: 'ledgers' })
  select.addEventListener('change', () => {
    const { view, section, params } = route(app)
    go(select.value, section, view === section ? Object.fromEntries(params) : {})
  })
  const update = () => {
    const { ledger } = route(app)
    const all = [...new Set([...names, ledger])].sort(byLedgerName)
    // New options would close the menu under the reader's hand.
    if (all.join() === Array.from(select.options, ({ value }) => value).join() && select.value === ledger) return
    fill(
      select,
      all.map((name) => h('option', { selected: name === ledger }, name)),
    )
  }
  const refresh = async () => {
    const all = document.hidden ? null : await app.client.ledgers().catch(() => null)
    names = all?.map((one) => one.name) ?? names
    update()
    setTimeout(refresh, LEDGERS_MS)
  }
  if (app.relay) {
    fill(byId('ledger'), h('label', { for: 'ledgers' }, 'Ledger'), select)
    void refresh()
  }
  return update
}

function start(app: App): void {
  const updateChoice = ledgerChoice(app)
  const singleLedgers = new Set<string>()
  const show = () => {
    const { view, section, ledger, params } = route(app)
    const sections = app.relay ? ['check', 'incidents', 'browse', 'search', 'cluster', 'trust'] : ['check', 'trust']
    document.title = `${capital(view)} · Quorate`
    fill(
      byId('sections'),
      sections.map((one) => h('a', { href: address(ledger, one), 'aria-current': one === section && 'page' }, capital(one))),
    )
    fill(byId('source'), source(app), ' ', link(ledger, 'trust', {}, 'Details')).className =
      app.config.source === 'node' ? 'warn' : 'plain'
    const singleLedger = singleLedgers.has(ledger)
    fill(
      byId('view'),
      singleLedger &&
        h('p', { class: 'muted' }, 'This is only the first ledger of a trail. It lacks everything that came later.'),
      visit((aging, signal) =>
        VIEWS.get(view)?.({ ...app, ledger: app.client.ledger(ledger, { singleLedger }), params, aging, signal }),
      ),
    )
    updateChoice()
  }
  show()
  performance.mark('ready')
  addEventListener(SINGLE_LEDGER, () => {
    singleLedgers.add(route(app).ledger)
    askAgain()
  })
  addEventListener('hashchange', () => {
    if (location.hash.startsWith('#secret=')) return
    show()
    // A screen reader says where the reader is now; but arrow keys go on choosing ledgers.
    if (document.activeElement?.id !== 'ledgers') document.querySelector('h1')?.focus({ preventScroll: true })
    scrollTo(0, 0)
  })
}

// The address of a new `quorate console` on the same port differs only after the `#`, which loads nothing.
addEventListener('hashchange', () => location.hash.startsWith('#secret=') && location.reload())
open().catch((error: QuorateError) => {
  if (error.kind === 'denied' && location.hash.startsWith('#/')) storage?.setItem(TARGET, location.hash)
  fill(byId('view'), heading('The page cannot start'), sentence(error.message))
})
