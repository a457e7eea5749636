/** Runs quorate.wasm, which checks every hash and every signature. `wasm/src/exports.rs` is the other side. */

import { type Bytes, fromBase64, toBytes } from './bytes.js'
import { type ErrorKind, QuorateError } from './error.js'

/** As in `wasm/src/exchange.rs`. */
export interface Question {
  ask: string
  policy?: string
  ledger?: string
  trusted?: string
  convicted?: number[]
  blockKeys?: Record<string, string>
  now?: number
  maxAge?: number
  keys?: string[]
  index?: number
  limit?: number
  values?: boolean
  identities?: string[]
  otherDigests?: string[]
  isRestoreSettled?: boolean
  authors?: string[]
  signedBy?: string[]
  rangeKeys?: string[]
  advisory?: string
}

/** Makes a call at one replica. */
export type Call = (call: string, request: Uint8Array<ArrayBuffer>) => Promise<Uint8Array>

type Step<T> = { result: T } | { call: string; request: string }
type Failure = { kind: ErrorKind; message: string; evidence?: string | null; unknownSigners?: string[] }

interface Exports {
  memory: WebAssembly.Memory
  input(length: number): number
  run(): number
  output(): number
}

/** How much of a file is in memory while it is hashed. */
const CHUNK = 4 << 20

let compiled: Promise<WebAssembly.Module> | undefined
let supplied: BufferSource | undefined
let shared: Verifier | undefined

/** Takes quorate.wasm from these bytes. Without it, the file beside this script is loaded at the first use. */
export function useWasm(bytes: BufferSource): void {
  supplied = bytes
  compiled = WebAssembly.compile(bytes)
}

async function load(): Promise<WebAssembly.Module> {
  const url = new URL('./quorate.wasm', import.meta.url)
  try {
    if (url.protocol === 'file:') {
      // In a variable, so that bundlers for browsers do not look for it.
      const files = 'node:fs/promises'
      return await WebAssembly.compile(await (await import(/* webpackIgnore: true */ /* @vite-ignore */ files)).readFile(url))
    }
    const response = await fetch(url)
    if (!response.ok) throw new Error(`status ${response.status}`)
    return await WebAssembly.compile(await response.arrayBuffer())
  } catch (error) {
    compiled = undefined
    throw new QuorateError('unavailable', `the verifier cannot be loaded from ${url}: ${error}`)
  }
}

/** Blocks while it loads. Only an application that calls `recordOf` before it creates a client needs this. */
function loadSync(): WebAssembly.Module {
  if (supplied) return new WebAssembly.Module(supplied)
  const url = new URL('./quorate.wasm', import.meta.url)
  try {
    if (url.protocol === 'file:') {
      return new WebAssembly.Module(Reflect.get(globalThis, 'process').getBuiltinModule('node:fs').readFileSync(url))
    }
    const request = new XMLHttpRequest()
    request.open('GET', url, false)
    // A synchronous request can only return text. In this encoding, the low byte of each character is the original byte.
    request.overrideMimeType('text/plain; charset=x-user-defined')
    request.send()
    return new WebAssembly.Module(Uint8Array.from(request.responseText, (character) => character.charCodeAt(0)))
  } catch (error) {
    throw new QuorateError(
      'unavailable',
      `the verifier cannot be loaded from ${url}: ${error}; call Client.create or useWasm first`,
    )
  }
}

function revive(name: string, value: unknown): unknown {
  if ((name === 'key' || name === 'value') && typeof value === 'string') return fromBase64(value)
  return (name === 'time' || name === 'expires') && typeof value === 'number' ? new Date(value) : value
}

/** An instance of the module. It remembers one listing, one lookup and one hash, and nothing else. */
export class Verifier {
  private readonly wasm: Exports

  private constructor(instance: WebAssembly.Instance) {
    this.wasm = instance.exports as unknown as Exports
  }

  static async create(): Promise<Verifier> {
    compiled ??= load()
    const module = await compiled
    shared ??= new Verifier(await WebAssembly.instantiate(module))
    return new Verifier(await WebAssembly.instantiate(module))
  }

  /** The instance for synchronous callers, whose questions leave no state behind. */
  static shared(): Verifier {
    shared ??= new Verifier(new WebAssembly.Instance(loadSync()))
    return shared
  }

  /** Answers a question about files. */
  offline<T>(question: Question, ...files: Bytes[]): T {
    return (this.step(question, files) as { result: T }).result
  }

  /** Answers a question with the calls that it takes. */
  async online<T>(question: Question, call: Call): Promise<T> {
    const answers: Uint8Array[] = []
    for (;;) {
      const step = this.step<T>({ ...question, now: Math.floor(Date.now() / 1000) }, answers)
      if ('result' in step) return step.result
      answers.push(await call(step.call, fromBase64(step.request)))
    }
  }

  private step<T>(question: Question, inputs: Bytes[]): Step<T> {
    // The buffer is looked up after each call: it is replaced when the memory grows.
    const view = (at: number, length: number) => new Uint8Array(this.wasm.memory.buffer, at >>> 0, length)
    for (const bytes of [JSON.stringify(question), ...inputs].map(toBytes)) {
      view(this.wasm.input(bytes.length), bytes.length).set(bytes)
    }
    const length = this.wasm.run()
    const reply: Step<T> | Failure = JSON.parse(new TextDecoder().decode(view(this.wasm.output(), length)), revive)
    if (!('kind' in reply)) return reply
    const { kind, message, evidence, unknownSigners = [] } = reply
    throw Object.assign(new QuorateError(kind, message, evidence), { unknownSigners })
  }
}

/**
 * The SHA-256 of a file of any size, in hex digits. Browsers' own needs the whole file in memory, and a page from https.
 * @param progress Is told which part is done, from 0 to 1. It may throw to stop.
 */
export const sha256 = (file: Blob, progress?: Progress) => feed<string>('hash', file, progress)

/** The SHA-256 of a file, followed by the other digests by which an attestation can name it. */
export const digestsOf = (file: Blob, progress?: Progress) => feed<[string, ...string[]]>('hashes', file, progress)

type Progress = (done: number) => void

async function feed<T>(ask: string, file: Blob, progress?: Progress): Promise<T> {
  const verifier = await Verifier.create()
  for (let at = 0; at < file.size; at += CHUNK) {
    progress?.(at / file.size)
    verifier.offline({ ask }, new Uint8Array(await file.slice(at, at + CHUNK).arrayBuffer()))
  }
  return verifier.offline({ ask })
}
