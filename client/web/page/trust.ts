/** What the answers rest on: where the page came from, the policy, and who is reading. */

import { Client, QuorateError } from '../src/index.js'
import { type App, isGateway, OWN_POLICY, policyStorage } from './context.js'
import {
  button,
  type Child,
  code,
  facts,
  field,
  fill,
  form,
  h,
  heading,
  muted,
  name,
  p,
  row,
  saveButton,
  submit,
  VERBATIM,
} from './dom.js'
import { count, later, list } from './parts.js'

/** One more than a policy may have, so that the verifier says that it is too long. */
const POLICY_BYTES = (32 << 20) + 1

/** For the top of every view. */
export function source({ config, hasOwnPolicy }: App): string {
  if (isGateway(config)) return 'A gateway served this page, so the results depend on trusting that gateway.'
  if (config.source === 'node') return `Node ${config.node} served this page, so the results depend on trusting that node.`
  const from = config.source === 'user' ? 'your own machine' : location.host || 'a file'
  const policy = hasOwnPolicy ? 'the policy that you chose' : config.source === 'user' ? 'your policy' : 'its owner’s policy'
  return `This page came from ${from} and verifies the nodes with ${policy}.`
}

/** A card with actions, after each of which the page starts anew. */
function section(title: string, body: (act: (work: () => Promise<unknown>) => void) => Child): HTMLElement {
  const outcome = h('div', { 'aria-live': 'polite' })
  const act = (work: () => Promise<unknown>) =>
    fill(
      outcome,
      later(
        work().then(() => void location.reload()),
        'One moment…',
      ),
    )
  return h('section', { class: 'card' }, h('h2', {}, title), body(act), outcome)
}

export function trust(app: App): Child {
  const server = isGateway(app.config) ? 'gateway' : 'node'
  const warning = p(
    `A compromised ${server} could serve a modified page, whatever the policy. To avoid trusting any ${server}, run `,
    code('quorate console'),
    ' on your machine, or get this page from the ledger’s owner.',
  )
  return [
    heading('Trust', 'Results are only as trustworthy as this page and its policy.'),
    app.config.source === 'node' && h('section', { class: 'card' }, h('h2', {}, 'This page'), warning),
    policy(app),
    app.relay && signIn(app),
  ]
}

async function keepPolicy(files: File[]): Promise<void> {
  if (!policyStorage) throw new QuorateError('input', 'this browser blocks storage for the page: allow site data for it')
  const policy = await Promise.all(files.map(async (file) => new Uint8Array(await file.slice(0, POLICY_BYTES).arrayBuffer())))
  policyStorage.setItem(OWN_POLICY, (await Client.create({ policy })).policy.text)
}

function policy({ client: { policy }, config, hasOwnPolicy }: App): HTMLElement {
  const node = isGateway(config) ? 'A gateway' : `Node ${config.node}`
  const from = { node, user: 'The command line', file: 'The page’s owner' }[config.source]
  return section('Policy', (act) => {
    const input = h('input', { type: 'file', multiple: true, hidden: true })
    input.addEventListener('change', () => act(() => keepPolicy([...(input.files ?? [])])))
    return [
      facts(
        ['Given by', hasOwnPolicy ? 'You' : from],
        ['Cluster', policy.cluster],
        ['Ledgers', list(policy.ledgers)],
        ['Nodes', list(policy.nodes.map(String))],
        ['Quorum', count(policy.threshold, 'signature')],
        ['Fingerprint', code(policy.fingerprint)],
      ),
      h('details', {}, h('summary', {}, 'The whole policy'), h('pre', {}, policy.text)),
      row(
        input,
        button('Use my own policy…', () => input.click()),
        hasOwnPolicy && button('Forget my policy', () => act(async () => policyStorage?.removeItem(OWN_POLICY))),
        saveButton('Save the policy', 'quorate.policy', policy.text),
      ),
    ]
  })
}

function signIn({ config, relay }: App): HTMLElement {
  const { source, principal } = config
  return section('Sign in', (act) => {
    if (source !== 'user') {
      return [
        p(
          `You can see public data only. This page never asks for a key, because a ${isGateway(config) ? 'gateway' : 'node'} that received it could impersonate you. To read more, sign in on your own machine:`,
        ),
        h('pre', {}, 'quorate login\nquorate console'),
      ]
    }
    const send = (secret = '') => act(async () => relay?.fetch('session', secret))
    const isOut = principal === 'anonymous'
    return [
      p(
        isOut
          ? 'You are signed out, and see what is public.'
          : principal
            ? ['You are signed in as ', name(principal), '.']
            : 'You read with the permissions of the command that serves this page.',
      ),
      form(
        ({ secret }) => send(secret),
        field('API key, or OpenID Connect token', h('input', { name: 'secret', type: 'password', required: true, ...VERBATIM })),
        submit('Sign in'),
        !isOut && button('Sign out', () => send()),
      ),
      muted('A key never leaves this machine, and is forgotten when the command ends.'),
    ]
  })
}
