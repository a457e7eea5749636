/** A value of a rotated ledger counts as erased only if the trail's control ledger proves it. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type * as Package from '../src/index.js'
import { comesToSay, go, press, says, stopAfterTests, text, visit } from './browser.js'
import { read, sh, startCluster, startConsole, write } from './machine.js'

const { Client }: typeof Package = await import(pathToFileURL('dist/index.js').href)

const [node] = await startCluster([], [1])
write('app', 'an artifact')
const hash = sh('sha256sum app').slice(0, 64)
sh(`quorate put gone secret; quorate put kept public; quorate trail create default; quorate notarize app
  quorate access grant anonymous --role reader --ledger default`)
const [relay, secret] = (await startConsole()).split('#secret=')
const own = read('c/client/default.policy')
const both = [own, read('c/client/_system.policy')]
stopAfterTests()

const erase = (key: string, ledger = 'default') =>
  sh(`quorate erase ${key} --ledger ${ledger} --revision 1 --i-understand ${key}`)
const firstLedger = async (options: Package.Options) => (await Client.create(options)).ledger('default', { singleLedger: true })
const firstPage = async <T>(pages: AsyncGenerator<Package.Page<T>, void>) => (await pages.next()).value?.items ?? []

/** The fields of a Protocol Buffers message that has only numbers and byte strings, each with its encoding. */
function* fieldsOf(message: Buffer) {
  let at = 0
  const varint = (): number =>
    message.readUInt8(at++) < 128 ? message.readUInt8(at - 1) : message.readUInt8(at - 1) - 128 + 128 * varint()
  while (at < message.length) {
    const [start, tag, number] = [at, varint(), varint()]
    const body = message.subarray(at, tag & 7 ? at + number : at)
    at += body.length
    yield { tag, body, encoded: message.subarray(start, at) }
  }
}

const toVarint = (number: number): number[] => (number < 128 ? [number] : [(number % 128) + 128, ...toVarint(number >> 7)])

/** Replaces the field at a path of field numbers with other encoded fields, which come last so that they take precedence. */
function replace(message: Buffer, [number, ...rest]: number[], by: Buffer): Buffer {
  const fields = [...fieldsOf(message)].map(({ tag, body, encoded }) => {
    if (tag >> 3 !== number || !body.includes('public')) return encoded
    const inner = replace(body, rest, by)
    return rest.length > 0 ? Buffer.from([tag, ...toVarint(inner.length), ...inner]) : Buffer.of()
  })
  return Buffer.concat(rest.length === 0 && message.includes('public') ? [...fields, by] : fields)
}

/** Has the node report the value of `kept` as erased through the trail, which no client may accept. */
async function refusesWithheld(t: TestContext, options: Package.Options): Promise<void> {
  const stateErased = Buffer.of(8 << 3, 5)
  const lies: Record<string, (response: Buffer) => Buffer> = {
    Get: (response) => replace(response, [3, 4], stateErased),
    Scan: (response) => replace(response, [4, 4], stateErased),
    History: (response) => replace(response, [4, 4, 4], Buffer.of()),
  }
  const original = fetch
  const mock = t.mock.method(globalThis, 'fetch', async (url: URL, request: RequestInit) => {
    const [response, lie] = [await original(url, request), lies[url.pathname.replace(/.*\//, '')]]
    return lie && response.ok ? new Response(new Uint8Array(lie(Buffer.from(await response.arrayBuffer())))) : response
  })
  const ledger = await firstLedger(options)
  for (const read of [() => ledger.get('kept'), () => ledger.scan().next(), () => ledger.history('kept').next()]) {
    await assert.rejects(read, { kind: 'unverified', message: /nothing proves that it was erased/ })
  }
  mock.mock.restore()
}

test('a value that is withheld before a rotation is a lie, with or without access to _system', async (t) => {
  await refusesWithheld(t, { policy: both, relay, secret })
  await refusesWithheld(t, { policy: both, relay: node.url })
  await refusesWithheld(t, { policy: own, relay: node.url })
})

test('every read proves an erasure through the trail', async () => {
  sh('quorate trail rotate default --ignore-notary-records')
  erase('gone')
  erase(hash)
  const client = await Client.create({ policy: both, relay, secret, onLie: assert.fail })
  const ledger = client.ledger('default', { singleLedger: true })
  const [standIn] = await firstPage(client.ledger('default.trail').scan('trail/erased/gone/'))
  assert(standIn?.erasedBy && !standIn.erasedInTrail)
  const isErased = (found?: Package.Entry | Package.Revision) =>
    assert.deepEqual([found?.value, found?.erasedBy, found?.erasedInTrail], [null, standIn.erasedBy, true])
  const { entry, receipt } = await ledger.get('gone')
  assert.deepEqual([entry.state, receipt], ['erased', null])
  isErased(entry)
  isErased((await firstPage(ledger.scan())).find(({ key }) => Buffer.from(key).toString() === 'gone'))
  isErased((await firstPage(ledger.history('gone')))[0])
  const verdict = await ledger.check(hash)
  assert.equal(verdict.status, 'untrusted')
  assert.match(verdict.reason, /erased after the ledger was rotated/)

  for (const command of ['put KEY again', 'delete KEY']) {
    sh(`quorate ${command.replace('KEY', Buffer.from(standIn.key).toString())} --ledger default.trail`)
    isErased((await ledger.get('gone')).entry)
  }
})

test('the erased stand-in of another value proves nothing', async (t) => {
  const { index } = (await (await firstLedger({ policy: both, relay, secret })).get('kept')).entry
  const standIn = `trail/erased/kept/default/${index}/0/${'0'.repeat(64)}`
  sh(`quorate put ${standIn} '' --ledger default.trail`)
  erase(standIn, 'default.trail')
  await refusesWithheld(t, { policy: both, relay, secret })
})

test('a client that cannot read the proof accuses no node', async () => {
  const ledger = await firstLedger({ policy: own, relay: node.url, onLie: assert.fail })
  await assert.rejects(ledger.get('gone'), { kind: 'policy', message: /the proof cannot be read/ })
})

test('the page shows the value as erased', () =>
  visit(`${relay}#secret=${secret}`, async (page) => {
    await go(page, 'browse?ledger=default')
    await press(page, 'Show the first ledger')
    await comesToSay(page, /gone\s+erased/)
    await go(page, 'key?ledger=default&key=gone')
    await says(page, /erased\s+Proven by.*History.*erased\s+1/s)
    assert.equal(await text(page, '#lies'), '')
  }))
