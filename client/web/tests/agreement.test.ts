/** The package, the console and the command line state the same status for the same artifacts. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { type CheckOptions, Client, type Ledger, useWasm } from '../src/index.js'
import { choose, follow, inspect, says, saysInDetail, statusOf, stopAfterTests, visit } from './browser.js'
import { read, sh, startCluster, startConsole, stop, withKey, write } from './machine.js'

const hash = (contents: string) => createHash('sha256').update(contents).digest('hex')
/** Each artifact is a file that contains its own name. */
const file = (name: string) => write(name, name) && name
const npm = (name: string) => ({ name, purl: `pkg:npm/${name}@1.0.0` })
const part = (name: string) => ({ name, hashes: [{ alg: 'SHA-256', content: hash(name) }] })
const bom = (components: object[]) => ({ bomFormat: 'CycloneDX', specVersion: '1.5', components })
const notarize = (name: string, ...components: object[]) =>
  `quorate notarize ${file(name)} --sbom ${write(`${name}.cdx.json`, JSON.stringify(bom(components)))}`
const record = (name: string, Status: string, fields = {}) =>
  JSON.stringify({ Name: file(name), Kind: 'file', Size: name.length, Hash: hash(name), Status, ...fields })

const [node] = await startCluster([], [1])
const [ci, vendor, logs] = ['ci', 'vendor', 'logs'].map((name) => withKey(`${name}.key`))
sh(`quorate access add ci --role builder --ledger default --sign --out ci.key
  quorate access add vendor --role builder --ledger default --out vendor.key
  quorate access add logs --role writer --ledger default --out logs.key
  quorate access grant anonymous --role reader --ledger default
  ${ci} ${notarize('clean', npm('fine'))}; ${vendor} quorate notarize clean
  ${ci} quorate notarize ${file('leaked')}; quorate untrust leaked --reason 'contains a password'
  ${vendor} ${notarize('library', npm('evil'))}; ${ci} ${notarize('app', part('library'))}
  quorate untrust 'pkg:npm/evil@<2.0.0' --advisory ACME-1 --reason backdoor
  ${ci} ${notarize('outdated', npm('old'))}; quorate unsupport pkg:npm/old@1.0.0
  ${logs} quorate put ${hash('forged')} '${record('forged', 'trusted')}' --receipt forged.tlog-proof
  ${ci} quorate put ${hash('unmarked')} '${record('unmarked', 'trusted')}' --receipt unmarked.tlog-proof`)
useWasm(readFileSync('dist/quorate.wasm'))
/** A visitor, who has no role on `_system`, and whose policy does not list it. */
const connect = (relay = node.url, directory = 'c') =>
  Client.create({ policy: read(`${directory}/client/default.policy`), relay })
const client = await connect()
const url = await startConsole()
stopAfterTests()

const EXPECTED = {
  clean: 'trusted',
  leaked: 'untrusted',
  library: 'untrusted',
  app: 'untrusted',
  'pkg:npm/evil@1.0.0': 'untrusted',
  outdated: 'unsupported',
  forged: 'unknown',
  unmarked: 'trusted',
  [file('never')]: 'unknown',
}
const FILES = Object.keys(EXPECTED).filter((name) => !name.startsWith('pkg:'))

type Stated = { status: string; refusals?: { rule: string; reason: string; next: string }[] }
const essence = ({ status, refusals = [] }: Stated) => [status, refusals.map(({ rule, reason, next }) => [rule, reason, next])]

/** Asks both, requires the same status and refusals, and returns the status. */
async function agreed(ledger: Ledger, artifact: string, options: CheckOptions = {}, flags = ''): Promise<string> {
  const isPackage = artifact.startsWith('pkg:')
  const { status, gate } = await ledger.check(isPackage ? artifact : new Blob([artifact]), options)
  const output = sh(
    `quorate authenticate ${isPackage ? artifact : `hash:${hash(artifact)}`} -l ${ledger.name} ${flags} -o json || true`,
  )
  assert.deepEqual(essence({ status, ...gate }), essence(JSON.parse(output).artifacts[0]), artifact)
  assert.equal(gate.passes, status === 'trusted', artifact)
  return status
}

/** Replaces the responses of the relay to one call. */
function intercept(t: TestContext, call: string, change: (body: Buffer, request: Buffer) => Response): void {
  const original = fetch
  t.mock.method(globalThis, 'fetch', async (url: URL, request: RequestInit) => {
    const response = await original(url, request)
    if (!url.pathname.endsWith(`/${call}`)) return response
    return change(Buffer.from(await response.arrayBuffer()), Buffer.from(request.body as Uint8Array))
  })
}

test('the package and the command line agree', async () => {
  for (const [artifact, status] of Object.entries(EXPECTED))
    assert.equal(await agreed(client.ledger(), artifact), status, artifact)
  assert.match((await client.ledger().check(hash('leaked'))).reason, /contains a password/)
})

test('a search states the same statuses', async () => {
  const found: Record<string, string> = {}
  for await (const { items } of client.ledger().search({})) for (const { record, status } of items) found[record.name] = status
  const recorded = FILES.filter((name) => name !== 'never')
  assert.deepEqual(
    recorded.map((name) => found[name]),
    recorded.map((name) => EXPECTED[name]),
  )
})

test('any approval meets a required author or key, as on the command line', async () => {
  const { signedBy } = (await client.ledger().check(hash('app'))).transaction ?? {}
  assert(signedBy)
  const other = 'a'.repeat(64)
  for (const [options, flags, status] of [
    [{ authors: ['ci'] }, '--author ci', 'trusted'],
    [{ authors: ['vendor'] }, '--author vendor', 'trusted'],
    [{ authors: ['logs'] }, '--author logs', 'other_author'],
    [{ signedBy: [signedBy] }, `--signed-by ${signedBy}`, 'trusted'],
    [{ signedBy: [other] }, `--signed-by ${other}`, 'other_author'],
  ] as [CheckOptions, string, string][]) {
    assert.equal(await agreed(client.ledger(), 'clean', options, flags), status, flags)
  }
  await assert.rejects(client.ledger().check(hash('clean'), { signedBy: ['ci'] }), { kind: 'input' })
})

test('the console agrees, and shows the advisory, the path and the next step of a nested refusal', () =>
  visit(url, async (page) => {
    for (const name of FILES) {
      await choose(page, name)
      assert.equal(await statusOf(page), EXPECTED[name], name)
    }
    await choose(page, 'app')
    const path = 'SBOM from ci > library > SBOM from vendor > pkg:npm/evil@1.0.0'
    await saysInDetail(page, new RegExp(`backdoor.*Advisory\\s+ACME-1\\s+Path\\s+${path}\\s+Next\\s+Use a build without it`, 's'))
    await inspect(page, 'nested')
    await follow(page, 'Check the component')
    await says(page, /^Untrusted: .*\s+operator recorded the advisory ACME-1/, '#results')
    await choose(page, 'forged', 'forged.tlog-proof')
    await says(page, /^Unknown.*may not approve.*Unknown, by its receipt.*no role that may approve/s, '#results')
  }))

test('a receipt confers trust only if the author of its record could approve', async () => {
  const offline = await Client.create({ policy: read('c/client/default.policy') })
  sh(`quorate get ${hash('unmarked')} --receipt state.tlog-proof`)
  for (const [name, receipt, status] of [
    ['unmarked', 'unmarked.tlog-proof', 'trusted'],
    ['unmarked', 'state.tlog-proof', 'unknown'],
    ['forged', 'forged.tlog-proof', 'unknown'],
  ] as const) {
    assert.equal((await offline.verifyReceipt(read(receipt), hash(name))).recorded?.status, status, receipt)
    assert.match(sh(`quorate verify ${name} --receipt ${receipt}`, status === 'trusted' ? 0 : 4), new RegExp(`: ${status}`))
  }
})

test('a replica that withholds the metadata of a transaction has failed, and the record does not count', async (t) => {
  const { entry } = await client.ledger().get(hash('forged'))
  assert.equal((await client.ledger().transaction(entry.index ?? 0)).transaction.author, 'logs')
  // Protobuf merges this into the response: an empty `meta` and `meta_salt` in its `transaction`.
  const withoutMeta = Buffer.from([0x12, 4, 0x2a, 0, 0x32, 0])
  intercept(t, 'GetTransaction', (body) => new Response(Buffer.concat([body, withoutMeta])))
  await assert.rejects(client.ledger().check(hash('forged')), { kind: 'unverified', message: /metadata/ })
})

test('an attestation of one of many components counts, whether the index is listed or is too large for that', async (t) => {
  const names = Array.from({ length: 10 }, (_, number) => `part-${number}`)
  const attest = (subjects: string[]) => {
    const subject = subjects.map((name) => ({ name, digest: { sha256: hash(name) } }))
    const statement = { _type: 'https://in-toto.io/Statement/v1', subject, predicateType: 'https://cyclonedx.org/bom' }
    sh(`quorate attest ${write('attestation.json', JSON.stringify({ ...statement, predicate: bom([npm('evil')]) }))}`)
  }
  sh(notarize('bundle', ...names.map(part)))
  assert.equal(await agreed(client.ledger(), 'bundle'), 'trusted')
  attest(['part-7'])
  let scans = 0
  intercept(t, 'Scan', (body) => {
    scans++
    return new Response(new Uint8Array(body))
  })
  assert.equal(await agreed(client.ledger(), 'bundle'), 'untrusted')
  assert(scans < names.length, `${scans} scans`)
  attest(Array.from({ length: 400 }, (_, number) => `unrelated-${number}`))
  scans = 0
  assert.equal(await agreed(client.ledger(), 'bundle'), 'untrusted')
  assert(scans > names.length, `${scans} scans`)
})

test('in a ledger that is not indexed, an untrust without alias entries is found, or the migration is named', async () => {
  const image = record('image', 'untrusted', { Kind: 'image', Metadata: { 'image.manifest': `sha256:${hash('manifest')}` } })
  sh(`quorate ledger create early; quorate access grant anonymous --role reader --ledger early
    quorate policy export -l early --out early.policy; export QUORATE_LEDGER=early
    quorate put ${hash('manifest')} '${record('manifest', 'trusted')}'; quorate put ${hash('plain')} '${record('plain', 'trusted')}'
    quorate put ${hash('image')} '${image}'`)
  const early = (await Client.create({ policy: read('early.policy'), relay: node.url })).ledger('early')
  assert.deepEqual([await agreed(early, 'manifest'), await agreed(early, 'plain')], ['untrusted', 'trusted'])
  // More keys than one of the scanned ranges may have.
  write('rows.csv', `id\n${Array.from({ length: 2600 }, (_, number) => number).join('\n')}\n`)
  sh('quorate import csv rows.csv --key id --prefix a0/ -l early')
  assert.equal(await agreed(early, 'plain'), 'unknown')
  const [refusal] = (await early.check(hash('plain'))).gate.refusals
  assert.deepEqual([refusal?.rule, refusal?.next.includes('quorate notary migrate')], ['migration', true])
  sh('quorate notary migrate -l early')
  assert.deepEqual([await agreed(early, 'manifest'), await agreed(early, 'plain')], ['untrusted', 'trusted'])
})

test('nothing is checked unless a node proves whether the cluster was restored', async (t) => {
  intercept(t, 'GetMany', (body, request) =>
    request.includes('_system') ? new Response('denied', { status: 403 }) : new Response(new Uint8Array(body)),
  )
  await assert.rejects((await connect()).ledger().check(hash('clean')), { kind: 'unavailable', message: /could not be checked/ })
})

test('nothing passes between a restore and its acceptance', async () => {
  sh('quorate backup create --out backup')
  await stop([node.child])
  const [restored] = await startCluster(
    [],
    [1],
    'restored',
    'backup restore backup --policy c/client/default.policy,c/client/_system.policy',
  )
  sh('quorate access grant anonymous --role reader --ledger default')
  const ledger = (await connect(restored.url, 'restored')).ledger()
  assert.deepEqual([await agreed(ledger, 'clean'), await agreed(ledger, 'app')], ['unknown', 'untrusted'])
  await visit(restored.url, async (page) => {
    await choose(page, 'clean')
    await saysInDetail(page, /^Unknown.*The cluster was restored.*quorate backup accept/s, '#results')
  })
  sh('quorate backup accept --reason reconciled')
  assert.equal(await agreed(ledger, 'clean'), 'trusted')
})
