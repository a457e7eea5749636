/** The first day's policy of one public ledger, after the cluster's only node has been replaced. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type * as Package from '../src/index.js'
import { choose, save, says, saysInDetail, stopAfterTests, text, visit } from './browser.js'
import { addNode, path, read, sh, startCluster, stop, write } from './machine.js'

const { Client }: typeof Package = await import(pathToFileURL('dist/index.js').href)

const [first] = await startCluster([], [1])
write('app', 'app')
const hash = sh('sha256sum app').slice(0, 64)
sh(`quorate access grant anonymous --role reader --ledger default; quorate console --out first.html --policy c/client/default.policy
  mkdir old; quorate put k old --receipt old/k.tlog-proof`)
const policy = read('c/client/default.policy')
const notes = new Map<string, string>()
const storage = { getItem: (name: string) => notes.get(name) ?? null, setItem: notes.set.bind(notes) }
const before = await (await Client.create({ policy, relay: first.url, storage })).ledger().get('k')
const relay = await addNode(2)
sh('quorate member remove 1')
await stop([first.child])
sh(`quorate notarize app --receipt-dir new; quorate policy export --follow --out current.policy; quorate policy membership old
  quorate console --out current.html --policy current.policy`)
const receipt = `new/${hash}.tlog-proof`
const name = readdirSync(path('new')).find((file) => file.endsWith('.membership')) as string
stopAfterTests()

test('a public reader follows the change, and gets the membership file with each proof', async () => {
  assert.equal(before.membership, null)
  const lies: unknown[] = []
  const client = await Client.create({ policy, relay, storage, onLie: (lie) => lies.push(lie) })
  const verdict = await client.ledger().check(hash)
  assert.deepEqual([verdict.status, verdict.membership?.name, lies], ['trusted', name, []])
  assert(verdict.membership && verdict.receipt)
  write(`saved/${name}`, verdict.membership.contents)
  write('saved/app.tlog-proof', verdict.receipt)
  sh('quorate verify app --receipt saved/app.tlog-proof --policy c/client/default.policy')
  await (await Client.create({ policy, relay })).verifyReceipt(read(receipt))
})

test('offline, the membership file verifies a receipt, and unknown signers are not an alteration', async () => {
  const client = await Client.create({ policy })
  const membership = readFileSync(path(`new/${name}`))
  const verified = await client.verifyReceipt(read(receipt), hash, { membership })
  assert.equal(verified.anchor, null)
  const unknownSigners = [`${client.policy.cluster}/node/2`]
  await assert.rejects(client.verifyReceipt(read(receipt)), { kind: 'unverified', unknownSigners })
  const damaged = { membership: membership.subarray(0, 50) }
  await assert.rejects(client.verifyReceipt(read(receipt), hash, damaged), { unknownSigners, message: /not a membership file/ })
  const altered = read(receipt).replace(/index (\d+)/, (_, index) => `index ${Number(index) - 1}`)
  for (const given of [{}, { membership }]) {
    await assert.rejects(client.verifyReceipt(altered, hash, given), { kind: 'unverified', unknownSigners: [] })
  }
})

test('an exported page takes the membership file together with a receipt', async () => {
  await visit(pathToFileURL(path('first.html')).href, async (page) => {
    await choose(page, 'app', receipt)
    await says(page, /could not be checked.*Not verified: unknown signers.*node\/2/s, '#results')
    await choose(page, 'app', receipt, `new/${name}`)
    await says(page, /^Trusted, by its receipt.*signatures of node 2\./s, '#results')
  })
  await visit(pathToFileURL(path('current.html')).href, async (page) => {
    await choose(page, 'old/k.tlog-proof', `old/${name}`)
    await saysInDetail(page, /^Genuine receipt.*signatures of node 2\..*its membership file/s, '#results')
  })
})

test('the console saves the membership file with a proof', () =>
  visit(relay, async (page) => {
    await choose(page, 'app')
    await saysInDetail(page, /^Trusted/, '#results')
    await save(page, 'Save the proof')
    await save(page, 'Save the membership file')
    sh((await text(page, '.command')).replace(/--policy \S+/, '--policy c/client/default.policy'))
  }))
