/**
 * Proves that values which a response leaves out were erased through their trail (docs/reference/formats.md, section 9). `wasm/src/trails.rs`
 * asks for it, and decides which stand-in matches which value.
 */

import { type Bytes, fromBase64, toBase64, toBytes } from './bytes.js'
import { caught, QuorateError } from './error.js'
import type { Session } from './session.js'
import type { Entry, Page, Revision } from './types.js'
import { type Call, Verifier } from './verifier.js'

const SYSTEM = '_system'
/** Browsers queue further requests to one host, and their timeouts would run in that queue. */
const READS_AT_ONCE = 6

/** A key of the control ledger in base64, and the transaction that erased one of its revisions. */
interface Erased {
  key: string
  erasedBy: number
}

/** Reads at the replica that left the values out. An honest one has the proof, and a false proof is its own fault. */
export class TrailErasures {
  constructor(
    private readonly session: Session,
    private readonly ledger: string,
    private readonly replica: Call,
  ) {}

  /** Answers the verifier's request for stand-ins, and passes its other calls on. */
  readonly call: Call = async (name, request) => {
    if (name !== 'erasedStandIns') return this.replica(name, request)
    const { control, prefixes }: { control: string; prefixes: string[] } = JSON.parse(new TextDecoder().decode(request))
    const found = await this.find(control, prefixes.map(fromBase64)).catch(caught)
    if (!(found instanceof QuorateError)) return toBytes(JSON.stringify(found))
    if (found.kind !== 'unverified') {
      found.message = `a value is reported as erased through its trail, but the proof cannot be read: ${found.message}`
    }
    throw found
  }

  /** The erased keys under each prefix; none if the ledger was not rotated. */
  private async find(control: string, prefixes: Uint8Array[]): Promise<Erased[][]> {
    if (!(await this.isRotated(control))) return []
    await this.session.policyFor(control).catch(elsewhere)
    const found: Erased[][] = []
    const queue = [...prefixes.entries()]
    const drain = async () => {
      try {
        const verifier = await Verifier.create()
        for (let next = queue.pop(); next; next = queue.pop()) found[next[0]] = await this.erasedUnder(verifier, control, next[1])
      } finally {
        // After a failure there is no result, so the others need not continue.
        queue.length = 0
      }
    }
    await Promise.all(prefixes.slice(0, READS_AT_ONCE).map(drain))
    return found
  }

  private async isRotated(control: string): Promise<boolean> {
    const { session, ledger } = this
    const verifier = await Verifier.create()
    const freezes = await this.all<Revision>(verifier, SYSTEM, 'history', `frozen/${ledger}`).catch(caught)
    if (!(freezes instanceof QuorateError)) {
      return freezes.some(({ value }) => verifier.offline<boolean>({ ask: 'isRotation', ledger }, value ?? ''))
    }
    // A client that cannot read `_system` still detects a withheld value if the replicas say that the ledger was not rotated.
    if ((freezes.kind === 'denied' || freezes.kind === 'policy') && control === `${ledger}.trail`) {
      if (!(await session.rotations.check(ledger).catch(caught))) return false
    }
    throw freezes
  }

  private async erasedUnder(verifier: Verifier, control: string, prefix: Uint8Array): Promise<Erased[]> {
    const erased: Erased[] = []
    for (const entry of await this.all<Entry>(verifier, control, 'scan', prefix)) {
      // A later write of a stand-in does not undo its erasure.
      const writes = entry.state === 'erased' ? [entry] : await this.all<Revision>(verifier, control, 'history', entry.key)
      const erasedBy = writes.find((write) => write.erasedBy !== null)?.erasedBy
      if (erasedBy) erased.push({ key: toBase64(entry.key), erasedBy })
    }
    return erased
  }

  private async all<T>(verifier: Verifier, ledger: string, ask: string, key: Bytes): Promise<T[]> {
    const items: T[] = []
    for (let last = false; !last;) {
      const page = await this.session.attempt<Page<T>>(ledger, { ask, keys: [toBase64(key)], limit: 100 }, verifier, this.replica)
      items.push(...page.items)
      last = page.last
    }
    return items
  }
}

/** A false response of any replica was already reported, and must not be held against this one. */
function elsewhere(error: unknown): never {
  const { kind, message } = caught(error)
  throw new QuorateError(kind === 'unverified' ? 'unavailable' : kind, message)
}
