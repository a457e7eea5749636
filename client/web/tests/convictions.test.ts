/** A convicted node's key no longer counts. Until the last test, the cluster knows nothing, and the tests add the evidence. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { Client, type Options, useWasm } from '../src/index.js'
import { comesToSay, go, inspect, leaving, press, save, says, stopAfterTests, text, visit } from './browser.js'
import { equivocation, note, ofNotes } from './evidence.js'
import { read, sh, start, startConsole, until, write } from './machine.js'

useWasm(readFileSync('dist/quorate.wasm'))

const dev = JSON.parse((await start('quorate dev --dir c -o json', /^\{\n.*\n\}\n/ms)).found)
const honest: string[] = dev.endpoints
sh('quorate put k v')

async function liar(lie: string, keys: number[]): Promise<string> {
  const configs = keys.map((node) => `--config c/node-${node}/quorate.toml`).join(' ')
  const command = `quorate-liar clients --lie ${lie} ${configs} --upstream ${honest[0]?.slice(8)} --key k`
  return `https://${(await start(command, /127\S+(?=\n)/)).found}`
}

/** It signs true checkpoints with the keys of nodes 2 and 3 only. */
const signedByTwo = await liar('removed-cosigner', [2, 3])
const forger = await liar('forged-root', [3])
const [relay, secret] = (await startConsole(`--endpoints ${[signedByTwo, forger, ...honest]}`)).split('#secret=')
const policies: string[] = dev.policies.map((file: string) => readFileSync(file, 'utf8'))
const connect = (options: Partial<Options> = {}) => Client.create({ policy: policies, relay, secret, ...options })
const { policy } = await connect()
const fork = ofNotes('fork', note(policy, 1, 3), note(policy, 2, 3))
stopAfterTests()

const get = async (options?: Partial<Options>) => (await connect(options)).ledger().get('k')
const NOT_COUNTED = { kind: 'unverified', message: /the policy is not met.*at least 2.*convicted.*\/node\/3$/ }

function newStorage() {
  const items = new Map<string, string>()
  return {
    items,
    getItem: (name: string) => items.get(name) ?? null,
    setItem: (name: string, text: string) => items.set(name, text),
  }
}

/** The field `evidence` of a `ListEpochsResponse`. Protobuf merges it into the message that it is appended to. */
function evidenceField(evidence: string): Buffer {
  const bytes = Buffer.from(evidence)
  return Buffer.concat([Buffer.from([0x42, (bytes.length & 0x7f) | 0x80, bytes.length >> 7]), bytes])
}

/** Controls which replicas the relay names, and what evidence they list. The test may change the result. */
function intercept(t: TestContext, evidence: string[]) {
  const network = { replicas: [signedByTwo], evidence, hiding: [] as string[], unreadable: [] as string[] }
  const original = fetch
  t.mock.method(globalThis, 'fetch', async (url: URL, request: RequestInit) => {
    const [call, replica] = [url.pathname.split('/').at(-1), url.searchParams.get('replica') ?? '']
    if (call === 'relay') return Response.json(network.replicas.map((endpoint) => ({ endpoint })))
    if (call === 'Get' && network.unreadable.includes(replica)) return new Response('', { status: 503 })
    const response = await original(url, request)
    if (call !== 'ListEpochs' || !response.ok || network.hiding.includes(replica)) return response
    return new Response(Buffer.concat([Buffer.from(await response.arrayBuffer()), ...network.evidence.map(evidenceField)]))
  })
  return network
}

test('a convicted key no longer counts, also in a later client that is not told again', async (t) => {
  const [network, storage] = [intercept(t, []), newStorage()]
  // The storage holds only checkpoints, as it does after an earlier release.
  await get({ storage })
  network.evidence = [fork]
  await assert.rejects(get({ storage }), NOT_COUNTED)
  network.evidence = []
  await assert.rejects(get({ storage }), NOT_COUNTED)
  await get()
})

test('a leader that signed two blocks is convicted by its proven block key', async (t) => {
  intercept(t, [equivocation(3)])
  await assert.rejects(get(), NOT_COUNTED)
})

test('a policy without `_system` receives convictions too', async (t) => {
  intercept(t, [fork])
  await assert.rejects(get({ policy: policies.filter((text) => !text.includes('/_system+')) }), NOT_COUNTED)
})

test('a conviction holds if it cannot be stored', async (t) => {
  intercept(t, [fork])
  await assert.rejects(get({ storage: { getItem: () => null, setItem: () => assert.fail('the storage is full') } }), NOT_COUNTED)
})

test('invalid evidence and a disagreement convict no node, and hide no valid evidence', async (t) => {
  const network = intercept(t, [])
  const disagreement = ofNotes('disagreement', note(policy, 1, 2), note(policy, 2, 3))
  write('disagreement.json', disagreement)
  assert.match(sh('quorate evidence verify disagreement.json || true'), /node\/2.*node\/3/s)
  const elsewhere = { ...policy, cluster: `other.${policy.cluster}` }
  const harmless = [
    'not JSON',
    disagreement,
    ofNotes('fork', note(policy, 1, 3), note(policy, 1, 3)),
    ofNotes('fork', note(policy, 1, 3), note(policy, 2, 3, 1)),
    ofNotes('fork', note(elsewhere, 1, 3), note(elsewhere, 2, 3)),
  ]
  for (const evidence of harmless) {
    const storage = newStorage()
    network.evidence = [evidence]
    assert.equal((await get({ storage })).checkpoint.cosigners.length, 2)
    const stored = new Set(Array.from(storage.items.keys(), (name) => name.split(' ')[1]))
    assert.deepEqual(stored, new Set(['checkpoint']), evidence)
  }
  network.evidence = ['not JSON', disagreement, fork]
  await assert.rejects(get(), NOT_COUNTED)
})

test('a receipt that needs the convicted key still verifies', async (t) => {
  const [network, storage] = [intercept(t, []), newStorage()]
  const { receipt } = await get()
  assert(receipt)
  network.evidence = [fork]
  const client = await connect({ storage })
  await assert.rejects(client.ledger().get('k'), NOT_COUNTED)
  for (const verifier of [client, await connect({ storage, relay: undefined })]) {
    assert.match((await verifier.verifyReceipt(receipt)).checkpoint.note, /\/node\/3 /)
  }
})

test('other replicas supply the cosignature that replaces the convicted one', async (t) => {
  Object.assign(intercept(t, [fork]), { replicas: [signedByTwo, ...honest], unreadable: honest })
  sh('quorate checkpoint --min-cosigners 3')
  const client = await connect({ onLie: assert.fail })
  const { checkpoint, receipt } = await client.ledger().get('k')
  assert.deepEqual(
    checkpoint.cosigners.map(({ name }) => name.at(-1)),
    ['1', '2'],
  )
  await client.verifyReceipt(receipt ?? '')
})

test('a replica cannot hide a conviction from a client that keeps running', async (t) => {
  const network = intercept(t, [fork])
  Object.assign(network, { replicas: [signedByTwo, ...honest], hiding: [signedByTwo] })
  const ledger = (await connect()).ledger()
  const countsNode3 = async () => (await ledger.get('k')).checkpoint.cosigners.some(({ name }) => name.endsWith('/3'))
  assert(await countsNode3())
  const now = performance.now.bind(performance)
  t.mock.method(performance, 'now', () => now() + 61_000)
  await until(
    async () => !(await countsNode3()),
    () => 'node 3 still counts',
  )
})

test('evidence that the client finds convicts too', async (t) => {
  const [network, storage] = [intercept(t, []), newStorage()]
  network.replicas = [forger, signedByTwo, ...honest]
  const { replicas, agreeing } = await (await connect({ storage })).ledger().compareReplicas()
  assert.deepEqual(new Set(replicas.filter((view) => view.conviction).map((view) => view.node)), new Set([3]))
  assert.equal(agreeing, 2)
  network.replicas = [signedByTwo]
  await assert.rejects(get({ storage }), NOT_COUNTED)
})

test('a fork that a read finds convicts its signers, and remains a fork', async (t) => {
  const quorum = await liar('forged-root', [2, 3])
  const [relay, secret] = (await startConsole(`--endpoints ${[signedByTwo, quorum]}`)).split('#secret=')
  const [network, storage] = [intercept(t, []), newStorage()]
  await get({ relay, secret, storage })
  network.replicas = [quorum]
  for (const _ of [1, 2]) await assert.rejects(get({ relay, secret, storage }), { kind: 'unverified', evidence: /"fork"/ })
  network.replicas = [signedByTwo]
  await assert.rejects(get({ relay, secret, storage }), NOT_COUNTED)
})

test('an open console shows a conviction that the cluster lists, and remembers it after a reload', async () => {
  write('fork.json', fork)
  await visit(dev.console, async (page) => {
    const convicted = /2 of 3 replicas agree.*Node 1\s+same root.*Node 2\s+same root.*Node 3\s+convicted/s
    await go(page, 'cluster')
    await comesToSay(page, /All 3 replicas agree/)
    sh('quorate evidence submit fork.json')
    await comesToSay(page, convicted)
    await page.route(/\/ListEpochs\?/, (route) => route.abort())
    await leaving(page, () => page.reload())
    await comesToSay(page, convicted)
    await press(page, 'Pause')
    await inspect(page, 'conviction')
    await save(page, 'Save the conviction')
    assert.deepEqual(JSON.parse(read('conviction-node-3.json')), JSON.parse(fork))
    await go(page, 'browse')
    await says(page, /k\s+v/)
    assert.equal(await text(page, '#lies'), '')
  })
})
