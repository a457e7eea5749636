/** Every replica's checkpoint, side by side at one size. The relay can withhold one, but cannot sign for a replica. */

import { caught, QuorateError } from './error.js'
import type { Session } from './session.js'
import type { Epoch, Policy, Replica, ReplicaStatus } from './types.js'
import type { Question } from './verifier.js'

export interface ReplicaView extends Replica {
  /**
   * `agrees`: it has signed the root that a majority has. `unsigned`: it shows a root without its own signature, or one that no
   * majority has signed. `different`: another root, or an answer that fails verification. The signature of a convicted node
   * does not count, so such a node never `agrees`.
   */
  standing: 'agrees' | 'unsigned' | 'behind' | 'different' | 'silent'
  status: ReplicaStatus | null
  /** With the nodes whose signatures under it are verified. */
  checkpoint: { size: number; root: string; signers: number[]; note: string } | null
  error: QuorateError | null
  /** The verified evidence that convicts this node, as a file for `quorate evidence verify`. */
  conviction: string | null
}

export interface Comparison {
  /** The largest size that a majority has reached. */
  size: number
  replicas: ReplicaView[]
  /** How many nodes of the policy agree. */
  agreeing: number
  /** For the present nodes. */
  policy: Policy
  epochs: Epoch[]
}

/** A silent replica holds the picture up for so long. */
const TIMEOUT_MS = 4000
/** Replicas sign in batches: a checkpoint that a majority has signed gets the other signatures a moment later. */
const SIGNING_MS = 250

export async function compare(session: Session, ledger: string): Promise<Comparison> {
  await session.follow(TIMEOUT_MS, TIMEOUT_MS)
  const { relay, current: policy, epochs } = session
  const replicas = (await relay.replicas(TIMEOUT_MS)).map(
    (replica): ReplicaView => ({ ...replica, standing: 'silent', status: null, checkpoint: null, error: null, conviction: null }),
  )
  const ask = <T>(view: ReplicaView, question: Question) =>
    session.verifier.online<T>({ ...question, ledger, policy: policy.text }, relay.to(view, TIMEOUT_MS)).catch((error) => {
      view.error = relay.blame(view, caught(error))
      if (view.error.kind === 'unverified') view.standing = 'different'
      return null
    })
  await Promise.all(
    replicas.map(async (view) => {
      view.status = await ask(view, { ask: 'status' })
      view.node ??= view.status?.node ?? null
      if (view.status) view.checkpoint = await ask(view, { ask: 'signedRoot' })
    }),
  )
  const refusal = replicas.find((view) => view.error && ['denied', 'policy', 'input', 'not found'].includes(view.error.kind))
  if (refusal && !replicas.some((view) => view.checkpoint)) throw refusal.error

  const majority = Math.floor(policy.nodes.length / 2) + 1
  const sizes = replicas.flatMap((view) => view.checkpoint?.size ?? []).sort((a, b) => b - a)
  const size = sizes[majority - 1] ?? sizes.at(-1) ?? 0
  await Promise.all(
    replicas.map(async (view) => {
      const newest = view.checkpoint
      if (!newest || (newest.size === size && newest.signers.includes(view.node ?? 0))) return
      await new Promise((done) => setTimeout(done, SIGNING_MS))
      view.checkpoint = await ask(view, { ask: 'signedRoot', index: size })
      if (!view.checkpoint && view.standing !== 'different' && newest.size < size)
        Object.assign(view, { checkpoint: newest, error: null })
    }),
  )
  judge(session, replicas, size, majority)

  for (const node of policy.nodes.filter((node) => !replicas.some((view) => view.node === node))) {
    const error = new QuorateError('unavailable', 'the relay does not know its address')
    replicas.push({ endpoint: '', node, standing: 'silent', status: null, checkpoint: null, error, conviction: null })
  }
  for (const view of replicas) view.conviction = view.node ? session.convictions.against(view.node) : null
  replicas.sort((a, b) => (a.node ?? Infinity) - (b.node ?? Infinity))
  const agreeing = new Set(replicas.filter((view) => view.standing === 'agrees').map((view) => view.node)).size
  return { size, replicas, agreeing, policy, epochs }
}

function judge(session: Session, replicas: ReplicaView[], size: number, majority: number): void {
  const shown = replicas.flatMap(({ checkpoint }) => (checkpoint?.size === size ? checkpoint : []))
  const signersOf = (root: string) => new Set(shown.flatMap((other) => (other.root === root ? other.signers : [])))
  for (const view of replicas) {
    if (!view.checkpoint) continue
    const { root, note } = view.checkpoint
    const signers = signersOf(root)
    // If majorities have signed both roots, nobody can tell which is right. A fork remains one after a conviction.
    const rival = shown.find((other) => other.root !== root && signersOf(other.root).size >= Math.min(majority, signers.size))
    if (view.checkpoint.size < size) {
      view.standing = 'behind'
    } else if (rival) {
      const evidence = session.verifier.offline<string | null>(
        { ask: 'evidence', policy: session.current.text },
        note,
        rival.note,
      )
      if (evidence) session.convictions.add(session.current, [evidence])
      view.standing = 'different'
      view.error = session.relay.blame(
        view,
        new QuorateError('unverified', `its root at size ${size} is not the one that others signed`, evidence),
      )
    } else {
      view.standing = 'unsigned'
    }
  }
  // In a second pass, because the first can convict a signer.
  const convicted = session.convictions.among(session.current)
  for (const view of replicas) {
    if (!view.checkpoint || view.standing !== 'unsigned') continue
    const counted = [...signersOf(view.checkpoint.root)].filter((node) => !convicted.includes(node))
    if (counted.length >= majority && counted.includes(view.node ?? 0)) view.standing = 'agrees'
  }
}
