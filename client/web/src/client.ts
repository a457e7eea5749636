/** A client of one cluster. */

import { type Bytes, toBase64 } from './bytes.js'
import { caught, QuorateError } from './error.js'
import { Ledger } from './ledger.js'
import { type Options, Session } from './session.js'
import { Source } from './source.js'
import type { Policy, Receipt, ReplicaStatus } from './types.js'
import { Verifier } from './verifier.js'

export class Client {
  private constructor(private readonly session: Session) {}

  /** Loads the verifier and reads the policy. The cluster is not asked yet. */
  static async create(options: Options): Promise<Client> {
    return new Client(new Session(await Verifier.create(), options))
  }

  /** The policy that was given. */
  get policy(): Policy {
    return this.session.given
  }

  /**
   * If the name is that of a trail, reads fail with the kind `rotated` within a second of the first rotation.
   * @param singleLedger Reads this one ledger, even if it is the first of a rotated trail.
   */
  ledger(name = 'default', { singleLedger = false } = {}): Ledger {
    return new Ledger(new Source(this.session, name, singleLedger))
  }

  /** The ledgers that the caller is told of. Not verified: the public may not read the registry that would prove it. */
  async ledgers(): Promise<ReplicaStatus['ledgers']> {
    return (await this.session.unverified<ReplicaStatus>({ ask: 'status' })).ledgers
  }

  /**
   * Verifies a receipt. It proves what was true at its checkpoint, not what is true now. The relay is asked only if the policy
   * does not list its ledger, or if neither the policy nor `membership` names the nodes that signed it.
   * @param key The SHA-256 of an artifact, for `recorded`. Any key also narrows the `entries` of a receipt of state to what it
   *   proves about that key, including its absence.
   * @param membership The contents of one or more membership files, which prove without a relay that nodes were replaced.
   */
  async verifyReceipt(
    receipt: Bytes,
    key?: Bytes,
    { membership = [] }: { membership?: Uint8Array | Uint8Array[] } = {},
  ): Promise<Receipt> {
    const { session } = this
    const { cluster, ledger } = session.verifier.offline<{ cluster: string; ledger: string }>({ ask: 'origin' }, receipt)
    if (cluster !== this.policy.cluster) {
      throw new QuorateError('policy', `the receipt is for the cluster ${cluster}, but the policy is for ${this.policy.cluster}`)
    }
    const keys = key === undefined ? [] : [toBase64(key)]
    const policy = await session.policyFor(ledger, this.policy)
    const verify = (): Receipt => {
      const files = [session.membership?.contents ?? [], membership].flat()
      const verified = session.verifier.offline<Receipt>({ ask: 'receipt', policy, keys }, receipt, ...files)
      return { ...verified, ledger, membership: session.membership }
    }
    try {
      return verify()
    } catch (error) {
      if (caught(error).kind !== 'unverified') throw error
      await session.follow(0)
      return verify()
    }
  }
}
