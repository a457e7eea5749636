/** Reasons to refuse an artifact that its key's current value does not show: components, documents, amendments and retractions. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { Client, recordOf, useWasm } from '../src/index.js'
import { choose, follow, go, inspect, paste, says, saysInDetail, stopAfterTests, text, verifyOffline, visit } from './browser.js'
import { read, sh, startCluster, startConsole, withKey, write } from './machine.js'

const RETRACTIONS = '_privileged/notary/retractions'
const MARKUP = '<img src=x onerror=alert(1)>'
const hash = (contents: string, algorithm = 'sha256') => createHash(algorithm).update(contents).digest('hex')
const bom = (...names: string[]) => ({
  bomFormat: 'CycloneDX',
  specVersion: '1.5',
  components: names.map((name) => ({ name, version: '1.0.0', purl: `pkg:npm/${name}@1.0.0` })),
})

/** Each artifact is a file that contains its own name. */
const file = (name: string) => write(name, name) && name
const sbom = (...names: string[]) => write(`${names[0]}.cdx.json`, JSON.stringify(bom(...names)))

const notarize = (name: string): unknown => sh(`quorate notarize ${file(name)}`)
/** Such a record does not store the other digests of its file. */
const putTrusted = (name: string) => put(name, 'trusted')

function attest(name: string, algorithm: string, component: string, record = notarize): string {
  const subject = [{ name, digest: { [algorithm]: hash(name, algorithm) } }]
  const statement = { _type: 'https://in-toto.io/Statement/v1', subject, predicateType: 'https://cyclonedx.org/bom' }
  const document = JSON.stringify({ ...statement, predicate: bom(component) })
  record(name)
  sh(`quorate attest ${write(`${name}.intoto.json`, document)}`)
  return hash(document)
}

/** Runs a command that writes, and returns the log index of its transaction. */
const indexOf = (command: string) => Number(JSON.parse(sh(`${command} -o json`)).index)

/** Writes a record without a seal, as an earlier release does. Returns the log index. */
function put(name: string, Status: string, options = ''): number {
  const record = JSON.stringify({ Name: file(name), Kind: 'file', Size: name.length, Hash: hash(name), Status })
  return indexOf(`quorate put ${hash(name)} '${record}' ${options}`)
}

/** `quorate put` has no option for an amendment, but the encoding of this attribute ends with the mark. */
const AMENDMENT = String.raw`--attr $'mark=\x78\x01'`

/** Unlike `quorate retract`, this leaves the retracted value in its key. */
const retract = (index: number) => indexOf(`quorate put ${RETRACTIONS} '{"transactions":[[${index},${index}]],"facts":[]}'`)

write('default-gate.toml', 'mode = "enforce"')
await startCluster()
sh(`quorate access add ci --role builder --ledger default --out ci.key
  ${withKey('ci.key')} quorate notarize ${file('attached')} --sbom ${sbom('bad', 'fine')}
  quorate notarize attached ${file('clean')} --sbom ${sbom('fine')}
  quorate notarize ${file('outdated')} --sbom ${sbom('old')}
  quorate untrust pkg:npm/bad@1.0.0 --reason 'backdoor ${MARKUP}'; quorate unsupport pkg:npm/old@1.0.0`)
const url = await startConsole()
const [relay, secret] = url.split('#secret=')
useWasm(readFileSync('dist/quorate.wasm'))
const policy = ['default', '_system'].map((name) => read(`c/client/${name}.policy`))
const ledger = (await Client.create({ policy, relay, secret })).ledger()
stopAfterTests()

/** Checks a file, and compares the card's colour with `tone` and with the decision of the command line's gate. */
async function shows(page: Page, name: string, tone: string, words: RegExp): Promise<void> {
  await choose(page, name)
  await saysInDetail(page, words)
  assert.equal(await page.locator('#results .verdict').getAttribute('class'), `card verdict ${tone}`)
  const decision = sh(`quorate authenticate ${name} --gate default-gate.toml 2>&1 && echo allowed || true`)
  assert.match(decision, tone === 'good' ? /^allowed$/m : /fails the rule "(?:components|untrusted|unknown)"/)
}

test('an untrusted component of an earlier SBOM is shown with its reason, and no view is green', () =>
  visit(url, async (page) => {
    await shows(page, 'clean', 'good', /^Trusted\n/)
    await shows(page, 'attached', 'bad', /^Untrusted: .*Its component \S*bad.* is untrusted.*backdoor <img/s)
    await says(page, /Rule\s+components\s+Path\s+SBOM from ci > \S*bad.*Next\s+Use a build without it/s)
    assert.doesNotMatch(await text(page, '#results'), /\btrusted/i)
    assert.equal(await page.getByRole('button', { name: 'Save the SBOM' }).count(), 2)
    assert.equal(await page.locator('img').count(), 0)
    await inspect(page, 'component')
    await follow(page, 'Check the component')
    await says(page, /^Untrusted: backdoor .*\s+operator recorded/, '#results')
    await choose(page, 'clean', 'attached')
    await says(page, /^1 of 2 files.*attached\s+Untrusted: backdoor .*\s+clean\s+Trusted/s, '#results')
    for (const view of ['search?name=attached', 'browse', `key?key=${hash('attached')}`]) {
      await go(page, view)
      await says(page, /attached\s+untrusted\s+trusted|record says trusted attached/)
      assert.equal(await page.locator('#view .good').count(), 0, view)
    }
  }))

test('an unsupported component is a warning', () =>
  visit(url, (page) => shows(page, 'outdated', 'warn', /^Unsupported: .*Its component \S*old.* is unsupported/s)))

test('an attested SBOM counts under every digest of a file', () =>
  visit(url, async (page) => {
    for (const algorithm of ['sha256', 'sha1', 'sha384', 'sha512']) {
      attest(`by-${algorithm}`, algorithm, 'bad', putTrusted)
      await shows(page, `by-${algorithm}`, 'bad', /^Untrusted: .*Its component/s)
    }
    await paste(page, hash('by-sha256'))
    await says(page, /^Untrusted: .*Its component/s, '#results')
    await page.evaluate(() => Object.defineProperty(crypto, 'subtle', { value: undefined }))
    await choose(page, 'by-sha512')
    await says(page, /^Untrusted: .*contents of by-sha512/s, '#results')
  }))

test('a deleted attestation is an unreadable document until the command on the card retracts it', () =>
  visit(url, async (page) => {
    const document = attest('lost', 'sha256', 'fine')
    sh(`quorate delete attestation/${hash('lost')}/${document}`)
    await shows(page, 'lost', 'bad', /^Invalid\n.*The attestation \w+ was deleted.*quorate retract/s)
    await inspect(page, 'unreadable')
    sh(/quorate retract hash:\w+ --document \w+/.exec(await text(page))?.[0] ?? 'false')
    await shows(page, 'lost', 'good', /^Trusted/)
  }))

test('an amendment does not lift an untrust that has no seal, and the proof is that of the untrust', () =>
  visit(url, async (page) => {
    const untrust = put('amended', 'untrusted')
    const amendment = put('amended', 'trusted', AMENDMENT)
    const words = `^Untrusted.* as untrusted.*newest write, #${amendment}, does not count.*Transaction\\s+#${untrust} `
    await shows(page, 'amended', 'bad', new RegExp(words, 's'))
    assert.match(await verifyOffline(page, 4), /: untrusted/)
    const { record, entry, transaction } = await ledger.check(hash('amended'))
    assert.deepEqual([record?.status, transaction?.index, recordOf(entry)?.status], ['untrusted', untrust, 'trusted'])
    sh(`quorate delete ${hash('amended')}`)
    put('amended', 'trusted', AMENDMENT)
    await shows(page, 'amended', 'bad', /^Untrusted.*its record is deleted, which does not lift an untrust/s)
    const unmarked = put('amended', 'trusted')
    await shows(page, 'amended', 'bad', new RegExp(`^Untrusted.*newest write, #${unmarked}, does not count`, 's'))
    sh('quorate notarize amended --retrust')
    await shows(page, 'amended', 'good', /^Trusted/)
  }))

test('retracted writes do not count', () =>
  visit(url, async (page) => {
    const retraction = retract(put('planted', 'trusted'))
    await shows(page, 'planted', 'warn', /^Unknown\s+No record of .* counts/)
    assert.doesNotMatch(await text(page), /Save the proof|Recorded as/)
    retract(retraction)
    await shows(page, 'planted', 'good', /^Trusted/)
    // The record has no mark, so only a receipt of its transaction shows that its author could approve.
    assert.match(await verifyOffline(page), /: trusted/)
    sh(`quorate retract --transaction ${put('repaired', 'trusted')}`)
    await shows(page, 'repaired', 'warn', /^Unknown\s+No record of .* counts/)
    const untrust = put('lifted', 'untrusted')
    sh('quorate notarize lifted --retrust')
    retract(JSON.parse(sh(`quorate get ${hash('lifted')} -o json`)).index)
    await shows(page, 'lifted', 'bad', new RegExp(`^Untrusted.*Transaction\\s+#${untrust} `, 's'))
    await go(page, 'search?name=lifted')
    await says(page, /lifted\s+untrusted\s+trusted/)
  }))

test('an unreadable retraction makes a trusted artifact invalid', () =>
  visit(url, async (page) => {
    const index = indexOf(`quorate put ${RETRACTIONS} junk`)
    try {
      await shows(page, 'clean', 'bad', new RegExp(`^Invalid.*the retraction at index ${index} cannot be read`, 's'))
    } finally {
      retract(index)
    }
  }))

test('the package states the refusal with its component, path and next step', async () => {
  const { status, reason, record, gate } = await ledger.check(new Blob(['attached']))
  assert.deepEqual([status, record?.status, gate.passes], ['untrusted', 'trusted', false])
  assert.deepEqual(gate.refusals, [
    {
      rule: 'components',
      reason,
      next: `use a build without it; \`quorate explain hash:${hash('attached')}\` shows why`,
      advisory: null,
      component: 'pkg:npm/bad@1.0.0',
      path: 'SBOM from ci > pkg:npm/bad@1.0.0',
    },
  ])
  assert(reason.includes(`backdoor ${MARKUP}`), reason)
})

test('an attestation under another digest counts if the record or the caller names that digest', async () => {
  attest('stored', 'sha512', 'bad')
  assert.equal((await ledger.check(hash('stored'))).status, 'untrusted')
  attest('given', 'sha512', 'bad', putTrusted)
  const passes = async (otherDigests: string[]) => (await ledger.check(hash('given'), { otherDigests })).gate.passes
  assert.deepEqual([await passes([]), await passes([hash('given', 'sha512').toUpperCase()])], [true, false])
  await assert.rejects(passes(['none']), { kind: 'input' })
})

test('an SBOM in several parts, with more components than one request can name, is read to its end', async () => {
  const names = Array.from({ length: 300 }, (_, number) => `part-${number}`)
  write('large.json', JSON.stringify({ comment: 'x'.repeat(600_000), ...bom(...names, 'bad') }))
  sh(`quorate notarize ${file('large')} --sbom large.json`)
  const { gate } = await ledger.check(hash('large'))
  assert.deepEqual(
    gate.refusals.map(({ component }) => component),
    ['pkg:npm/bad@1.0.0'],
  )
})
