/** What a client trusts: the policy for the present nodes, the convictions, the key of each ledger, and its newest checkpoint. */

import { type Bytes, fromBase64, toBase64 } from './bytes.js'
import { Convictions } from './convictions.js'
import { TrailErasures } from './erasures.js'
import { caught, isUnmetPolicy, QuorateError } from './error.js'
import { Relay } from './relay.js'
import { RestoreState } from './restore.js'
import { Rotations } from './rotation.js'
import type { Checkpoint, Entry, Epoch, MembershipFile, Page, Policy } from './types.js'
import { type Call, type Question, Verifier } from './verifier.js'

export interface Options {
  /** The contents of a policy file, or of several of one cluster. Everything rests on it: do not take it from a node. */
  policy: Bytes | Bytes[]
  /** The console of a node, such as `https://ledger.example/console/`. Without it, only receipts can be verified. */
  relay?: string | URL
  /** The secret in the address that `quorate console` prints, if that is the relay. */
  secret?: string
  /** How old the signatures under an answer about the present may be, by this device's clock. Default: 300. */
  maxAgeSeconds?: number
  /** Keeps the convictions, and the newest checkpoints, which later responses must continue; `localStorage` will do. Default: memory. */
  storage?: { getItem(name: string): string | null; setItem(name: string, note: string): void }
  /** Is told of every answer that fails verification, also if another replica then gives a good one. */
  onLie?: (error: QuorateError) => void
}

const SYSTEM = '_system'
/** How often the cluster is asked whether nodes were replaced. */
const EPOCHS_MS = 60_000
/** The proof of a change is there a moment after the first notes that only the new nodes have signed. */
const EPOCH_PROOF_MS = 1000
/** How long a replica may take to list evidence, or to send other cosignatures for a checkpoint. */
const PROBE_MS = 2000
/** The pause between requests for cosignatures that replace a convicted node's. */
const COSIGNATURE_MS = 100

/** What a replica proves about the nodes. `evidence` is not verified yet. */
interface Members {
  epochs: Epoch[]
  blockKeys: Record<string, string>
  evidence: string[]
  /** Its contents are in base64. */
  membership: { name: string; contents: string } | null
}

export class Session {
  readonly given: Policy
  readonly convictions: Convictions
  readonly restore = new RestoreState(this)
  readonly rotations = new Rotations(this)
  epochs: Epoch[] = []
  membership: MembershipFile | null = null
  private polledAt = performance.now()
  private followed: { done: Promise<unknown>; at: number } | undefined
  private readonly registered = new Map<string, Uint8Array>()
  private readonly storage: NonNullable<Options['storage']>
  private readonly connection: Relay | undefined

  constructor(
    readonly verifier: Verifier,
    private readonly options: Options,
  ) {
    this.given = verifier.offline({ ask: 'policy' }, ...[options.policy ?? []].flat())
    this.connection = options.relay ? new Relay(options.relay, options.secret, options.onLie) : undefined
    const notes = new Map<string, string>()
    this.storage = options.storage ?? {
      getItem: (name) => notes.get(name) ?? null,
      setItem: (name, note) => notes.set(name, note),
    }
    this.convictions = new Convictions(verifier, this.storage, this.given.fingerprint)
  }

  get relay(): Relay {
    if (!this.connection) throw new QuorateError('unavailable', 'no relay is set, so the ledger cannot be queried')
    return this.connection
  }

  /** The policy for the newest set of nodes that is proven. */
  get current(): Policy {
    return this.epochs.at(-1)?.policy ?? this.given
  }

  /** Follows changes of the nodes and convictions. If nobody answers, the policy stays, and the read that comes next says what is wrong. */
  async follow(maxAge = EPOCHS_MS, timeout?: number): Promise<void> {
    if (!this.followed || performance.now() - this.followed.at >= maxAge) {
      const done = Promise.resolve(this.connection?.any((call) => this.followAt(call), timeout).catch(caught))
      this.followed = { done, at: performance.now() }
    }
    if (performance.now() - this.polledAt >= Math.max(maxAge, PROBE_MS)) {
      this.polledAt = performance.now()
      // In the background, so that a silent replica delays no read.
      this.pollEvidence().catch(() => {})
    }
    await this.followed.done
  }

  private async followAt(call: Call): Promise<void> {
    const question = { ask: 'epochs', policy: this.given.text, ledger: SYSTEM }
    const members = await this.verifier.online<Members | null>(question, call)
    // A policy that cannot follow changes still has the keys to verify evidence against cosigners.
    if (!members) return this.evidenceAt(call)
    if (members.epochs.length > this.epochs.length) {
      this.epochs = members.epochs
      this.convictions.blockKeys = members.blockKeys
      this.membership = members.membership && { ...members.membership, contents: fromBase64(members.membership.contents) }
    }
    this.convictions.add(this.current, members.evidence)
  }

  private async evidenceAt(call: Call): Promise<void> {
    const listed = await this.verifier.online<string[]>({ ask: 'listedEvidence' }, call)
    this.convictions.add(this.current, listed)
  }

  /** Asks all replicas for evidence. The one that the client usually asks may be the culprit. */
  private async pollEvidence(): Promise<void> {
    const replicas = await this.relay.replicas()
    await Promise.allSettled(replicas.map((replica) => this.evidenceAt(this.relay.to(replica, PROBE_MS))))
  }

  /** The policy file for a ledger. Its key is read from `_system`, with proof, if the policy does not list it. */
  async policyFor(ledger: string, policy = this.current): Promise<string> {
    if (policy.ledgers.includes(ledger)) return policy.text
    const missing = `the policy does not list the ledger ${ledger}`
    if (!policy.ledgers.includes(SYSTEM) || !this.connection) {
      throw new QuorateError('policy', `${missing}: add the one that \`quorate policy export\` prints for it`)
    }
    let document = this.registered.get(ledger)
    if (!document) {
      const read = await this.read<{ entry: Entry }>(SYSTEM, { ask: 'get', keys: [toBase64(`ledgers/${ledger}`)] }).catch(caught)
      if (read instanceof QuorateError) {
        throw read.kind === 'denied' ? new QuorateError('denied', `${missing}, and you may not look it up`) : read
      }
      if (!read.entry.value) throw new QuorateError('not found', `the cluster has no ledger ${ledger}`)
      document = read.entry.value
      this.registered.set(ledger, document)
    }
    return this.verifier.offline({ ask: 'ledgerPolicy', policy: policy.text, ledger }, document)
  }

  /** A verified read at any replica. */
  async read<T>(ledger: string, question: Question, verifier = this.verifier) {
    await this.follow()
    // Before a replica is chosen, which would be blamed for a failure.
    await this.policyFor(ledger)
    return this.relay.any(async (call) => {
      const before = this.current.fingerprint
      try {
        return await this.attempt<T>(ledger, question, verifier, call)
      } catch (error) {
        // An honest answer fails like this if nodes were replaced since the last look.
        const { kind, evidence } = caught(error)
        if (evidence || (kind !== 'unverified' && kind !== 'input')) throw error
        if (isUnmetPolicy(caught(error))) await new Promise((done) => setTimeout(done, EPOCH_PROOF_MS))
        const refusal = await this.followAt(call).catch(caught)
        if (refusal instanceof QuorateError && refusal.kind === 'policy') throw refusal
        if (this.current.fingerprint === before) throw error
        return this.attempt<T>(ledger, question, verifier, call)
      }
    })
  }

  /** The pages of a scan or a history. */
  async *pages<T>(ledger: string, ask: string, key: Bytes, limit: number): AsyncGenerator<Page<T>, void> {
    const verifier = await Verifier.create()
    for (let last = false; !last;) {
      const page = await this.read<Page<T>>(ledger, { ask, keys: [toBase64(key)], limit }, verifier)
      last = page.last
      yield page
    }
  }

  /** A verified read at one replica. */
  async attempt<T>(ledger: string, question: Question, verifier: Verifier, call: Call) {
    const policy = await this.policyFor(ledger)
    // What a weaker policy has accepted must not bind a stronger one.
    const name = `quorate checkpoint ${this.given.fingerprint} ${ledger}`
    const stored = () => this.storage.getItem(name) ?? ''
    const trusted = stored()
    const maxAge = this.options.maxAgeSeconds ?? 300
    const convicted = this.convictions.among(this.current)
    const result = await verifier
      .online<T & { checkpoint: Checkpoint }>(
        { ...question, policy, ledger, trusted, maxAge, convicted },
        this.withOtherCosigners(new TrailErasures(this, ledger, call).call, convicted),
      )
      .catch((error) => {
        const { evidence } = caught(error)
        if (evidence) this.convictions.add(this.current, [evidence])
        throw error
      })
    // If another read has stored one meanwhile, nothing proves that this one continues it.
    if (stored() === trusted && result.checkpoint.size >= Number(trusted.split('\n')[1] ?? 0)) {
      this.storage.setItem(name, result.checkpoint.note)
    }
    return { ...result, policy, membership: this.membership }
  }

  /**
   * A read calls `GetCheckpoint` only to replace a convicted node's cosignature. Any replica may have the missing one, so these
   * calls go to each in turn, and a failure counts as an empty response.
   */
  private withOtherCosigners(call: Call, convicted: number[]): Call {
    let turn = 0
    const slow = new Set<string>()
    return async (name, request) => {
      if (name !== 'GetCheckpoint') return call(name, request)
      const all = await this.relay.replicas()
      const usable = all.filter(({ endpoint, node }) => !slow.has(endpoint) && !convicted.includes(node ?? 0))
      const replica = usable[turn % usable.length]
      if (!replica) return new Uint8Array()
      if (turn++ > 0) await new Promise((done) => setTimeout(done, COSIGNATURE_MS))
      const asked = performance.now()
      const response = await this.relay.to(replica, PROBE_MS)(name, request).catch(caught)
      if (!(response instanceof QuorateError)) return response
      // A replica that is only behind refuses at once, and is worth asking again.
      if (performance.now() - asked > PROBE_MS / 2) slow.add(replica.endpoint)
      return new Uint8Array()
    }
  }

  /** What any replica says. Not verified. */
  unverified<T>(question: Question): Promise<T> {
    return this.relay.any((call) => this.verifier.online<T>(question, call))
  }
}
