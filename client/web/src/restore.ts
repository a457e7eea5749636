/** Finds out whether a restore of the cluster awaits acceptance. Until an administrator accepts it, no artifact passes. */

import { caught, QuorateError } from './error.js'
import type { Session } from './session.js'

/** How long the other replicas have to prove an acceptance, once one has proven that the restore was pending. */
const ACCEPTANCE_MS = 1000
/** After a change of members, the first signatures of the new nodes arrive a moment later. */
const RETRY_MS = 500

const pause = (ms: number) => new Promise((done) => setTimeout(done, ms))

export class RestoreState {
  /** Only a pending restore can change, so any other result is kept. */
  private isFinal = false

  constructor(private readonly session: Session) {}

  /** Whether the cluster was never restored, or its restore is accepted. It throws unless a replica proves the result. */
  async isSettled(): Promise<boolean> {
    if (this.isFinal) return true
    await this.session.follow()
    let result = await this.survey()
    if (result instanceof QuorateError) {
      await pause(RETRY_MS)
      await this.session.follow(0)
      result = await this.survey()
    }
    // A denial carries no proof, and a relay could forge it, so it never counts as the absence of a restore.
    if (result instanceof QuorateError) {
      const why = 'the artifact could not be checked, because no node proves whether the cluster was restored'
      throw new QuorateError('unavailable', `${why}: ${result.message}`)
    }
    this.isFinal ||= result
    return result
  }

  /** Asks every replica, because one that is behind proves a pending restore that the others know to be accepted. */
  private async survey(): Promise<boolean | QuorateError> {
    const { relay, verifier, current, convictions } = this.session
    const question = { ask: 'restore', policy: current.text, ledger: '_system', convicted: convictions.among(current) }
    const replicas = await relay.replicas()
    let outcome: false | QuorateError = new QuorateError('unavailable', 'the relay knows no replica')
    return new Promise((decide, fail) => {
      const asked = replicas.map(async (replica) => {
        const result = await verifier.online<boolean>(question, relay.to(replica)).catch(caught)
        if (result === true) return decide(true)
        if (result === false) void pause(ACCEPTANCE_MS).then(() => decide(false))
        if (outcome !== false) outcome = result
      })
      Promise.all(asked).then(() => decide(outcome), fail)
    })
  }
}
