/** See the cluster: the replicas side by side, again and again. */

import type { Comparison, ReplicaView } from '../src/index.js'
import type { Context } from './context.js'
import { button, type Child, facts, fill, h, heading, muted, name, p, row, saveButton, table } from './dom.js'
import { capital, card, count, failure, hostOf, list, number, pill, replicaName, sentence, type Tone, time } from './parts.js'

const EVERY_MS = 2000
/** A little more than a comparison takes if a replica is silent. */
const CURRENT_MS = 6000

const STANDINGS: Record<ReplicaView['standing'], [Tone, string]> = {
  agrees: ['good', 'same root'],
  unsigned: ['warn', 'not signed yet'],
  behind: ['warn', 'behind'],
  different: ['bad', 'different'],
  silent: ['plain', 'no answer'],
}

const CONVICTED: [Tone, string] = ['bad', 'convicted']
const ALONE: [Tone, string] = ['warn', 'without a majority']

type Sample = Comparison & { at: number }

export function cluster({ client, ledger, aging, signal }: Context): Child {
  const summary = h('div', { role: 'status', 'aria-busy': 'true' }, muted('Asking every replica…'))
  const details = h('div', { class: 'stack' })
  const updated = h('span', { class: 'summary' })
  let isPaused = false
  const pause = button('Pause', () => {
    isPaused = !isPaused
    fill(pause, isPaused ? 'Resume' : 'Pause')
  })
  let before: Sample | undefined
  async function refresh() {
    let said: HTMLElement
    try {
      const now = { ...(await ledger.compareReplicas()), at: performance.now() }
      if (isPaused) return
      said = verdict(now)
      fill(
        details,
        h(
          'div',
          { class: 'replicas' },
          now.replicas.map((view) => replica(view, ledger.name, now, before)),
        ),
        muted('Roots, signatures, convictions and epochs are verified. The rest is what each node reports.'),
        epochs(now),
      )
      before = now
    } catch (error) {
      said = failure(error)
      fill(details)
    }
    // A screen reader speaks at every change.
    if (said.textContent !== summary.textContent) fill(summary, said).removeAttribute('aria-busy')
    fill(updated, 'Updated ', time(new Date()))
    aging.renew(CURRENT_MS)
  }
  void (async () => {
    while (!signal.aborted) {
      const interval = new Promise((done) => setTimeout(done, EVERY_MS))
      const isWatched = summary.isConnected || summary.hasAttribute('aria-busy')
      if (isWatched && !isPaused && !document.hidden) await refresh()
      await interval
    }
  })()
  return [
    heading('Cluster', 'The ledger ', name(ledger.name), ` on each replica of ${client.policy.cluster}`),
    summary,
    row(updated, pause),
    details,
  ]
}

const responding = ({ replicas, policy }: Comparison) =>
  policy.nodes.filter((node) => replicas.some((view) => view.node === node && view.status)).length

const hasMajority = (comparison: Comparison) => responding(comparison) > comparison.policy.nodes.length / 2

function verdict(comparison: Comparison): HTMLElement {
  const { replicas, agreeing, policy } = comparison
  const different = replicas.filter((view) => view.standing === 'different').map(replicaName)
  if (different.length > 0)
    return card('bad', 'The replicas disagree', p(`${list(different)} did not show the root that the others signed.`))
  const all = policy.nodes.length
  if (!hasMajority(comparison)) {
    return card(
      'bad',
      `No majority: ${responding(comparison)} of ${count(all, 'replica')} can be reached`,
      p('Reads and writes fail until a majority is back. Start the silent nodes, or check this page’s connection to them.'),
    )
  }
  if (agreeing === 0)
    return card('warn', 'No agreement can be shown', p('No replica shows a root that it has signed with a majority.'))
  const title = agreeing < all ? `${agreeing} of ${all} replicas agree` : all > 1 ? `All ${all} replicas agree` : 'One replica'
  return card(agreeing === all ? 'good' : 'warn', title, p('Each of them has signed the same root with its own key.'))
}

/** For the eye only. Each stripe depends on the whole root, so that one other bit changes all of them. */
function stripes(root: string): HTMLElement {
  const stripe = (divisor: bigint) => {
    const element = h('i', {})
    element.style.background = `oklch(0.72 0.11 ${(BigInt(`0x${root}`) % divisor) * 47n})`
    return element
  }
  return h('div', { class: 'stripes', 'aria-hidden': 'true' }, [353n, 359n, 367n, 373n, 379n, 383n, 389n, 397n].map(stripe))
}

function replica(view: ReplicaView, ledger: string, now: Sample, before?: Sample): HTMLElement {
  const { status, checkpoint, error, conviction } = view
  const isAlone = !!status && !hasMajority(now)
  const special = conviction ? CONVICTED : isAlone && ALONE
  const [tone, standing] = (view.standing !== 'different' && special) || STANDINGS[view.standing]
  const role = status?.role === 'leader' && (isAlone ? 'Former leader' : h('strong', {}, 'Leader'))
  const sizeAt = (one?: ReplicaView) => one?.status?.ledgers.find((other) => other.name === ledger)?.size
  const [size, earlier] = [sizeAt(view), sizeAt(before?.replicas.find((other) => other.endpoint === view.endpoint))]
  const rate =
    before && size !== undefined && earlier !== undefined && (Math.max(0, size - earlier) * 1000) / (now.at - before.at)
  const committed = Math.max(...now.replicas.map((other) => other.status?.committed ?? 0))
  const problem = error?.message || status?.problem
  return h(
    'section',
    { class: `card replica ${tone}` },
    h('div', {}, row(h('h2', {}, replicaName(view)), pill(tone, standing)), muted(hostOf(view))),
    checkpoint &&
      h(
        'div',
        {},
        stripes(checkpoint.root),
        h(
          'small',
          {},
          `Root at size ${number(checkpoint.size)} `,
          h('code', { title: checkpoint.root }, `${checkpoint.root.slice(0, 16)}…`),
        ),
      ),
    status &&
      facts(
        ['Role', [role || capital(status.role), `, term ${status.term}`]],
        ['Size', size !== undefined && number(size)],
        ['Lag', count(Math.max(0, committed - status.applied), 'block')],
        ['Rate', typeof rate === 'number' ? `${number(rate)} entries/s` : '…'],
        ['Evidence', status.evidenceFiles > 0 ? pill('bad', `${count(status.evidenceFiles, 'file')} kept`) : 'None kept'],
        ['Version', status.version],
      ),
    problem && sentence(problem),
    conviction && [
      p('Its own signatures prove that it lied, so its key no longer counts.'),
      row(saveButton('Save the conviction', `conviction-node-${view.node}.json`, conviction)),
    ],
  )
}

function epochs({ epochs }: Comparison): Child {
  const rows = epochs.map(({ epoch, policy }, at) => [
    [`Epoch ${epoch} `, at === epochs.length - 1 && pill('plain', 'in force')],
    list(policy.nodes.map(String)),
    count(policy.threshold, 'signature'),
  ])
  return [
    h('h2', {}, 'Who may sign'),
    rows.length > 0
      ? table('Epochs', ['Epoch', 'Nodes', 'Quorum'], rows.reverse()).element
      : muted('The nodes that the policy names. No membership change is proven under this policy.'),
  ]
}
