/** `<quorate-badge>`: what the ledger says about a SHA-256, verified in the visitor's browser. See docs/reference/web.md. */

import { Client, QuorateError, type Status, type Verdict } from './index.js'

export type BadgeState = Status | 'checking' | 'unverified' | 'error'

const LOOKS: Record<BadgeState, [words: string, colour: string]> = {
  checking: ['checking…', '#59636e'],
  trusted: ['✓ trusted', '#16703c'],
  untrusted: ['✕ untrusted', '#b42318'],
  invalid: ['✕ invalid', '#b42318'],
  unverified: ['✕ proof failed', '#b42318'],
  other_author: ['✕ other author', '#b42318'],
  unsupported: ['unsupported', '#8a5a00'],
  unknown: ['unknown', '#8a5a00'],
  error: ['not checked', '#59636e'],
}

// Not a style element, which a strict content security policy would refuse.
const style = new CSSStyleSheet()
style.replaceSync(`:host { display: inline-flex; vertical-align: middle; border-radius: .3em; overflow: hidden; font: 600 .75rem/1.7 system-ui, sans-serif }
  :host([hidden]) { display: none } span { padding: 0 .6em; color: #fff; background: #24292f; white-space: nowrap }`)

/** The badges of a page share their clients. */
const clients = new Map<string, Promise<Client>>()

async function connect(relay: string, policies: string): Promise<Client> {
  const files = policies.split(/\s+/).map(async (url) => {
    const response = await fetch(url)
    if (!response.ok) throw new QuorateError('policy', `the policy ${url} cannot be loaded: status ${response.status}`)
    return new Uint8Array(await response.arrayBuffer())
  })
  return Client.create({ relay, policy: await Promise.all(files) })
}

function explain({ gate, transaction, checkpoint }: Verdict): string {
  const [refusal] = gate.refusals
  const what = refusal
    ? `Refused: ${refusal.reason}. Next: ${refusal.next}`
    : `Recorded as trusted by ${transaction?.author ?? 'an unknown author'} on ${transaction?.time.toLocaleDateString()}`
  return `${what}. This browser verified ${checkpoint.cosigners.length} signatures of ${checkpoint.origin}.`
}

export class QuorateBadge extends HTMLElement {
  static observedAttributes = ['sha256', 'relay', 'policy', 'ledger', 'author', 'signed-by']
  private readonly label = document.createElement('span')
  /** Counts the changes, so that the answer about an earlier hash is not shown. */
  private turn = 0

  constructor() {
    super()
    const root = this.attachShadow({ mode: 'open' })
    root.adoptedStyleSheets = [style]
    this.label.setAttribute('role', 'status')
    root.append(Object.assign(document.createElement('span'), { textContent: 'quorate' }), this.label)
  }

  connectedCallback(): void {
    void this.update()
  }

  attributeChangedCallback(): void {
    if (this.isConnected) void this.update()
  }

  private async update(): Promise<void> {
    const turn = ++this.turn
    this.show('checking', '')
    // Attributes are set one by one.
    await Promise.resolve()
    if (turn !== this.turn) return
    const [state, why] = await this.check().catch(
      (error: QuorateError) => [error.kind === 'unverified' ? 'unverified' : 'error', error.message] as const,
    )
    if (turn === this.turn) this.show(state, why)
  }

  private async check(): Promise<[BadgeState, string]> {
    const [relay, policy, hash] = ['relay', 'policy', 'sha256'].map((name) => this.getAttribute(name)?.trim())
    if (!relay || !policy || !hash) throw new QuorateError('input', 'a badge needs the attributes relay, policy and sha256')
    const name = `${relay} ${policy}`
    const client = clients.get(name) ?? connect(relay, policy)
    clients.set(name, client)
    client.catch(() => clients.delete(name))
    // An attribute that a template left empty allows nobody.
    const [authors, signedBy] = ['author', 'signed-by'].map((name) =>
      this.getAttribute(name)
        ?.split(/[\s,]+/)
        .filter(Boolean),
    )
    const ledger = (await client).ledger(this.getAttribute('ledger') ?? undefined)
    const verdict = await ledger.check(hash, { authors, signedBy })
    return [verdict.status, explain(verdict)]
  }

  private show(state: BadgeState, why: string): void {
    const [words, colour] = LOOKS[state]
    this.label.textContent = words
    this.label.style.background = colour
    this.label.title = why
    this.setAttribute('state', state)
  }
}

if (!customElements.get('quorate-badge')) customElements.define('quorate-badge', QuorateBadge)

declare global {
  interface HTMLElementTagNameMap {
    'quorate-badge': QuorateBadge
  }
}
