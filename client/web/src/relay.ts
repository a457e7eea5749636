/** The way to the replicas: the console port of a node, or `quorate console`. Nothing that comes through it is believed. */

import { toText } from './bytes.js'
import { caught, type ErrorKind, KINDS, QuorateError } from './error.js'
import type { Replica } from './types.js'
import type { Call } from './verifier.js'

const KIND_OF_STATUS: Record<number, ErrorKind> = { 400: 'input', 401: 'denied', 403: 'denied', 404: 'not found', 413: 'input' }
const TIMEOUT_MS = 40_000
/** How long the list of replicas is used. */
const REPLICAS_MS = 10_000

export class Relay {
  private readonly base: URL
  private listed: { replicas: Promise<Replica[]>; at: number } | undefined
  /** The endpoint whose answer was last accepted. */
  private preferred = ''

  constructor(
    url: string | URL,
    private readonly secret?: string,
    private readonly onLie?: (error: QuorateError) => void,
  ) {
    try {
      this.base = new URL(url, globalThis.location?.href)
    } catch {
      throw new QuorateError('input', 'relay: expected an address such as https://ledger.example/console/')
    }
    this.base.pathname = this.base.pathname.replace(/^\/$/, '/console').replace(/\/?$/, '/')
  }

  async fetch(path: string, body?: BodyInit, timeout = TIMEOUT_MS): Promise<Uint8Array> {
    const unreachable = (error: Error) => {
      const why = error.name === 'TypeError' ? 'cannot be reached, or does not allow this site' : 'did not respond in time'
      throw new QuorateError('unavailable', `${this.base.origin} ${why}`)
    }
    const response = await fetch(new URL(path, this.base), {
      method: body === undefined ? 'GET' : 'POST',
      body,
      headers: this.secret ? { authorization: `Bearer ${this.secret}` } : {},
      redirect: 'error',
      signal: AbortSignal.timeout(timeout),
    }).catch(unreachable)
    const bytes = new Uint8Array(await response.arrayBuffer().catch(unreachable))
    if (response.ok) return bytes
    const said = toText(bytes)?.trim().slice(0, 500) || `status ${response.status}`
    throw new QuorateError(KIND_OF_STATUS[response.status] ?? 'unavailable', said)
  }

  replicas(timeout?: number): Promise<Replica[]> {
    if (!this.listed || performance.now() - this.listed.at > REPLICAS_MS) {
      const replicas = this.fetch('relay', undefined, timeout).then((bytes) => this.parseReplicas(bytes))
      replicas.catch(() => {
        this.listed = undefined
      })
      this.listed = { replicas, at: performance.now() }
    }
    return this.listed.replicas
  }

  private parseReplicas(bytes: Uint8Array): Replica[] {
    try {
      const listed: Replica[] = JSON.parse(toText(bytes) ?? '')
      return listed.map((one) => ({ endpoint: String(one.endpoint), node: Number(one.node) || null }))
    } catch {
      throw new QuorateError('unavailable', `${this.base} is not the console of a Quorate node`)
    }
  }

  to(replica: Replica, timeout?: number): Call {
    return (call, request) => this.fetch(`relay/${call}?replica=${encodeURIComponent(replica.endpoint)}`, request, timeout)
  }

  /** Notes whose answer an error is about, and tells of it if that failed verification. */
  blame(replica: Replica, error: QuorateError): QuorateError {
    error.replica = replica
    if (error.kind === 'unverified') this.onLie?.(error)
    return error
  }

  /** Tries one replica after the other. Refusals carry no proof, so they do not end it either. */
  async any<T>(attempt: (call: Call) => Promise<T>, timeout?: number): Promise<T> {
    const rank = (replica: Replica) => Number(replica.endpoint !== this.preferred)
    const errors: QuorateError[] = []
    for (const replica of [...(await this.replicas(timeout))].sort((a, b) => rank(a) - rank(b))) {
      try {
        const result = await attempt(this.to(replica, timeout))
        this.preferred = replica.endpoint
        return result
      } catch (error) {
        errors.push(this.blame(replica, caught(error)))
      }
    }
    errors.sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
    throw errors[0] ?? new QuorateError('unavailable', 'the relay knows no replica')
  }
}
