/**
 * Finds out whether a ledger was rotated, so that the name of a trail never silently stands for its first ledger. `_system` proves
 * it. A client that cannot obtain that proof asks all replicas, and a majority decides.
 */

import { toBase64 } from './bytes.js'
import { caught, QuorateError } from './error.js'
import type { Session } from './session.js'
import type { Entry, ReplicaStatus, Revision } from './types.js'

const SYSTEM = '_system'
/** How long a read can miss a rotation. A check for every read would double the load on the nodes. */
const REUSE_MS = 1000
/** How long a client that was denied `_system` does not ask for it again. */
const DENIAL_MS = 60_000
/** How long the other replicas have to complete a majority, once one has responded. */
const MAJORITY_MS = 1000

export class Rotations {
  private readonly checks = new Map<string, { result: Promise<void>; until: number }>()
  private deniedUntil = 0

  constructor(private readonly session: Session) {}

  /** Rejects if the ledger is the first of a rotated trail. Reads that begin within a second share one check. */
  check(ledger: string): Promise<void> {
    const latest = this.checks.get(ledger)
    if (latest && performance.now() < latest.until) return latest.result
    const check = { until: performance.now() + REUSE_MS, result: Promise.resolve() }
    check.result = this.isRotated(ledger).then((isRotated) => {
      if (!isRotated) return
      throw new QuorateError('rotated', `${ledger} is a trail of several ledgers, and this reads only one`)
    })
    check.result.catch(() => {
      check.until = 0
    })
    this.checks.set(ledger, check)
    return check.result
  }

  private async isRotated(ledger: string): Promise<boolean> {
    const { session } = this
    const trail = session.verifier.offline<{ provable: boolean } | null>({ ask: 'trail', policy: session.current.text, ledger })
    if (!trail) return false
    if (trail.provable && performance.now() >= this.deniedUntil) {
      const proven = await this.prove(ledger).catch(caught)
      if (!(proven instanceof QuorateError)) return proven
      if (proven.kind !== 'denied') throw proven
      this.deniedUntil = performance.now() + DENIAL_MS
    }
    return this.poll(ledger)
  }

  private async prove(ledger: string): Promise<boolean> {
    const { session } = this
    const key = `frozen/${ledger}`
    const { entry } = await session.read<{ entry: Entry }>(SYSTEM, { ask: 'get', keys: [toBase64(key)] })
    if (entry.state === 'never written') return false
    const isRotation = ({ value }: Revision) => session.verifier.offline<boolean>({ ask: 'isRotation', ledger }, value ?? '')
    // A later thaw does not undo a rotation, so the whole history counts.
    for await (const { items } of session.pages<Revision>(SYSTEM, 'history', key, 100)) {
      if (items.some(isRotation)) return true
    }
    return false
  }

  private async poll(ledger: string): Promise<boolean> {
    const { relay, verifier, current } = this.session
    const replicas = await relay.replicas()
    const half = Math.max(current.nodes.length, replicas.length) / 2
    const votes = { rotated: 0, unrotated: 0 }
    let failure = new QuorateError('unavailable', 'the relay knows no replica')
    let timer: ReturnType<typeof setTimeout> | undefined
    await new Promise((decide, fail) => {
      const asked = replicas.map(async (replica) => {
        const status = await verifier.online<ReplicaStatus>({ ask: 'status' }, relay.to(replica)).catch(caught)
        if (status instanceof QuorateError) {
          failure = status
          return
        }
        // A status does not give the reason for a freeze, but a rotation always has a successor.
        const isFrozen = status.ledgers.some(({ name, frozen }) => name === ledger && frozen)
        const isRotated = isFrozen && status.ledgers.some(({ name }) => name.startsWith(`${ledger}.trail.`))
        if (++votes[isRotated ? 'rotated' : 'unrotated'] > half) decide(null)
        else timer ??= setTimeout(decide, MAJORITY_MS)
      })
      Promise.all(asked).then(decide, fail)
    })
    clearTimeout(timer)
    if (votes.rotated + votes.unrotated === 0) throw failure
    if (votes.rotated === 0 || votes.unrotated > half) return false
    if (votes.rotated > replicas.length / 2) return true
    throw new QuorateError('unavailable', `a node reports that ${ledger} was rotated, but no majority confirms or denies it`)
  }
}
