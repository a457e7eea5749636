/** Makes evidence with the key files of the cluster in `c/` (docs/reference/formats.md, section 4). */

import assert from 'node:assert/strict'
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto'
import type { Policy } from '../src/index.js'
import { read } from './machine.js'

const PKCS8_PREFIX = '302e020100300506032b657004220420'

function keyOf(node: number, file: string): KeyObject {
  const seed = read(`c/node-${node}/keys/${file}`).trim()
  return createPrivateKey({ key: Buffer.from(PKCS8_PREFIX + seed, 'hex'), format: 'der', type: 'pkcs8' })
}

const u64 = (value: number) => Buffer.from(value.toString(16).padStart(16, '0'), 'hex')
const file = (kind: string, parts: object) =>
  JSON.stringify({ version: 1, kind, notes: [], blocks: [], root: null, consistency: [], ...parts })

/** A made-up checkpoint under the name of `node`, cosigned with the key of `signer`. */
export function note(policy: Policy, root: number, node: number, signer = node): string {
  const body = `${policy.cluster}/default\n1000\n${Buffer.alloc(32, root).toString('base64')}\n`
  const id = new RegExp(`/node/${node}\\+(\\w{8})\\+`).exec(policy.text)?.[1]
  assert(id)
  const signature = sign(null, Buffer.from(`cosignature/v1\ntime 1\n${body}`), keyOf(signer, 'cosigner.key'))
  const line = Buffer.concat([Buffer.from(id, 'hex'), u64(1), signature]).toString('base64')
  return `${body}\n— ${policy.cluster}/node/${node} ${line}\n`
}

export const ofNotes = (kind: 'fork' | 'disagreement', ...notes: string[]) => file(kind, { notes })

/** Two blocks that a node has signed for the same term and height. */
export function equivocation(node: number): string {
  const key = keyOf(node, 'block.key')
  const cluster = /^id = "(\w{32})"/m.exec(read(`c/node-${node}/cluster.toml`))?.[1]
  assert(cluster)
  const blocks = [1, 2].map((fill) => {
    const [previous, body] = [Buffer.alloc(32), Buffer.alloc(32, fill)]
    const header = [Buffer.from('quorate-block/v1\n'), Buffer.from(cluster, 'hex'), u64(1), u64(1), previous, body]
    return {
      cluster,
      term: '1',
      height: '1',
      previous: previous.toString('base64'),
      body_hash: body.toString('base64'),
      proposer: createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32).toString('base64'),
      signature: sign(null, createHash('sha256').update(Buffer.concat(header)).digest(), key).toString('base64'),
    }
  })
  return file('equivocation', { blocks })
}
