/** The SBOM, attestations and Sigstore entries of an artifact, and the console that a gateway serves. */

import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync, sign } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import { choose, comesToSay, follow, inspect, paste, press, says, saysInDetail, stopAfterTests, text, visit } from './browser.js'
import { freePort, read, sh, start, startCluster, startConsole, until, withKey, write } from './machine.js'

const MARKUP = '<img src=x onerror=alert(1)>'
const SLSA = 'https://slsa.dev/provenance/v1'
const hash = (bytes: string | Buffer) => createHash('sha256').update(bytes).digest('hex')
const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const der = publicKey.export({ type: 'spki', format: 'der' })
const signature = (message: string) => sign('sha256', Buffer.from(message), privateKey).toString('base64')

function statement(files: string[], predicateType = SLSA, predicate = {}) {
  const subject = files.map((name) => ({ name, digest: { sha256: hash(name) } }))
  return { _type: 'https://in-toto.io/Statement/v1', subject, predicateType, predicate }
}

function envelope(signed: object) {
  const [payloadType, payload] = ['application/vnd.in-toto+json', JSON.stringify(signed)]
  const sig = signature(`DSSEv1 ${payloadType.length} ${payloadType} ${payload.length} ${payload}`)
  return { payloadType, payload: btoa(payload), signatures: [{ sig }] }
}

const SBOM = { bomFormat: 'CycloneDX', specVersion: '1.5', components: [{ name: 'lib', purl: 'pkg:npm/lib@1.0.0' }] }
const DOCUMENTS = {
  // It is stored in two parts.
  'bare.json': statement(['app', 'unrecorded'], 'https://openvex.dev/ns/v0.2.0', { note: 'ë'.repeat(270_000) }),
  'dsse.json': envelope(statement(['app'])),
  'bundle.json': {
    mediaType: 'application/vnd.dev.sigstore.bundle.v0.3+json',
    verificationMaterial: { publicKey: { hint: '' } },
    dsseEnvelope: envelope(statement(['app'], 'https://cyclonedx.org/bom', SBOM)),
  },
  'sbom.json': SBOM,
}
// The white space would not survive parsing and serialising.
for (const [file, json] of Object.entries(DOCUMENTS)) write(file, `${JSON.stringify(json, null, 3)}\r\n`)
for (const name of ['app', 'unrecorded', 'damaged']) write(name, name)
write('signer.pub', publicKey.export({ type: 'spki', format: 'pem' }))

await startCluster()
const listen = `127.0.0.1:${await freePort()}`
const gateway = `http://${listen}`
sh(`quorate notarize app --sbom sbom.json; quorate attest bare.json; quorate attest dsse.json bundle.json --key signer.pub
  quorate sigstore create --url ${gateway} --out log; quorate sigstore allow release --key signer.pub
  quorate access add gateway --role notary --ledger sigstore --out gateway.key
  quorate access grant anonymous --role reader --ledger default`)
await start(`${withKey('gateway.key')} quorate gateway --listen ${listen} --console --sigstore-key log/log.key`, /http:/)
await until(
  async () => (await fetch(`${gateway}/readyz`).catch(() => null))?.ok,
  () => 'the gateway is not ready',
)
const logged = await logSignature('app')
const url = await startConsole()
stopAfterTests()

/** Submits what `cosign sign-blob` does, and returns the entry's canonical body. */
async function logSignature(contents: string): Promise<string> {
  const verifier = { publicKey: { rawBytes: der.toString('base64') }, keyDetails: 'PKIX_ECDSA_P256_SHA_256' }
  const digest = Buffer.from(hash(contents), 'hex').toString('base64')
  const response = await fetch(`${gateway}/api/v2/log/entries`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ hashedRekordRequestV002: { digest, signature: { content: signature(contents), verifier } } }),
  })
  const body = await response.text()
  assert(response.ok, body)
  return atob(JSON.parse(body).canonicalizedBody)
}

const rowWith = (page: Page, hasText: string) => page.locator('.documents tr', { hasText })

async function saves(button: Locator, expected: string | Buffer): Promise<void> {
  const [download] = await Promise.all([button.page().waitForEvent('download'), button.click()])
  assert.equal(hash(readFileSync(await download.path())), hash(expected))
}

test('everything about an artifact is listed, and saved byte for byte', () =>
  visit(url, async (page) => {
    await choose(page, 'app')
    await saysInDetail(page, /^Trusted.*\n3 attestations listed.*\n1 entry listed.*quorate inspect/s, '#results')
    for (const [label, keys, contents] of [
      ['bare statement', 'none', read('bare.json')],
      ['DSSE envelope', hash(der), read('dsse.json')],
      ['Sigstore bundle', hash(der), read('bundle.json')],
      ['Entry 0', hash(der), logged],
    ] as const) {
      assert.equal(await rowWith(page, label).locator('[data-label="Keys, as recorded"]').innerText(), keys)
      await saves(rowWith(page, label).getByRole('button'), contents)
    }
    await saves(page.getByRole('button', { name: 'Save the SBOM' }), read('sbom.json'))
    await inspect(page, 'documents')
    await choose(page, 'unrecorded')
    await saysInDetail(page, /^Unknown.*openvex.*\n1 attestation listed.*\n0 entries listed/s, '#results')
  }))

test('commits and images are found by their other digests, also in a UTF-16 statement with protobuf field names', () => {
  const [commit, unrecorded, manifest] = ['a'.repeat(40), 'b'.repeat(40), hash('manifest')]
  const subject = [{ gitCommit: commit }, { sha1: unrecorded }, { sha256: manifest.toUpperCase() }].map((digest) => ({ digest }))
  const json = JSON.stringify({ type: 'https://in-toto.io/Statement/v1', subject, predicate_type: SLSA })
  const document = Buffer.from(`\ufeff${json}`, 'utf16le')
  const put = (Kind: string, Metadata: object) =>
    `quorate put ${hash(Kind)} '${JSON.stringify({ Name: Kind, Kind, Size: 1, Hash: hash(Kind), Metadata })}'`
  const image = { 'image.manifest': `sha256:${manifest}`, 'sbom.sha256': [] }
  write('windows.json', document)
  sh(
    `quorate attest windows.json; ${put('git', { 'git.commit': commit })}; ${put('image', image)}; quorate untrust hash:${manifest}`,
  )
  return visit(url, async (page) => {
    for (const [pasted, words] of [
      [commit, /^Trusted.*Attestations of the commit/s],
      [unrecorded, /^No record found.*\n1 attestation listed/s],
      [hash('image'), /^Untrusted.*under the identity.*Attestations of the manifest.*sbom.size are malformed/s],
    ] as const) {
      await paste(page, pasted)
      await saysInDetail(page, words, '#results')
      await saves(rowWith(page, SLSA).getByRole('button'), document)
    }
  })
})

test('with several files, only the lists that are opened are read', () =>
  visit(url, async (page) => {
    await choose(page, 'app', 'unrecorded')
    await says(page, /^1 of 2 files/, '#results')
    assert.equal(await page.locator('.documents table').count(), 0)
    let scans = 0
    page.on('request', (request) => request.url().includes('/Scan?') && scans++)
    await page.locator('#results summary').first().click()
    await rowWith(page, 'openvex').waitFor()
    await says(page, /0 entries listed/)
    assert.equal(scans, 2)
  }))

test('a gateway’s page names the gateway, and says that the log is not public', () =>
  visit(`${gateway}/console/`, async (page) => {
    await says(page, /^A gateway served this page/, '#source')
    await choose(page, 'app')
    await saysInDetail(page, /^Trusted.*\n3 attestations listed.*You may not read the ledger sigstore/s, '#results')
    await saves(rowWith(page, 'DSSE envelope').getByRole('button'), read('dsse.json'))
    await follow(page, 'Trust')
    await says(page, /A compromised gateway.*Given by\s+A gateway.*public data only/s)
    assert.equal(await page.locator('[type=password]').count(), 0)
  }))

/** Writes index values and documents that `quorate attest` never would. Returns each row's label and why it is refused. */
function plantAttestations(): [label: string, why: RegExp][] {
  const about = (type: string) => statement(['damaged'], type)
  const claim = { size: 1, format: 'statement', predicate_type: SLSA, keys: [] }
  const list = (id: string, value: unknown) => sh(`quorate put attestation/${hash('damaged')}/${id} '${JSON.stringify(value)}'`)
  const malformed = [null, { ...claim, size: 2 ** 40 }, { ...claim, keys: ['!'] }, { ...claim, predicate_type: {} }]
  for (const [at, value] of malformed.entries()) list(hash(`${at}`), value)
  const cases: [string, RegExp, document: object, stored?: string | null][] = [
    [MARKUP, /does not name this artifact/, statement(['app'], MARKUP)],
    ['urn:beside', /not one statement, envelope or bundle/, { ...about('urn:beside'), ...envelope(statement(['app'])) }],
    ['urn:retyped', /listed format and predicate type/, about(SLSA)],
    ['urn:changed', /listed SHA-256/, about('urn:changed'), `${JSON.stringify(about('urn:changed'))} `],
    ['urn:absent', /Part 0 of the document is missing/, about('urn:absent'), null],
  ]
  return cases.map(([label, why, json, stored]) => {
    const document = JSON.stringify(json)
    list(hash(document), { ...claim, size: document.length, predicate_type: label })
    if (stored !== null) sh(`quorate put attestation-document/${hash(document)}/0 '${stored ?? document}'`)
    return [label, why]
  })
}

test('false and malformed values are marked, are never saved, and count as unreadable documents', () => {
  const refused = plantAttestations()
  const putIndex = `quorate put -l sigstore sigstore/digest/${hash('damaged')}`
  sh(`quorate notarize damaged --sbom sbom.json; quorate put sbom/${hash(read('sbom.json'))}/0 changed
    ${putIndex}/${hash(`\0${logged}`)} 0; ${putIndex}/x 0; ${putIndex}/y 26; ${putIndex}/z '${MARKUP}'`)
  return visit(url, async (page) => {
    let downloads = 0
    page.on('download', () => downloads++)
    await choose(page, 'damaged')
    await saysInDetail(
      page,
      /not about this artifact.*listed leaf hash.*is missing.*malformed/s,
      '[aria-label="Sigstore entries"]',
    )
    assert.equal(await rowWith(page, 'malformed').count(), 5)
    assert.equal(await page.locator('td button').count(), refused.length)
    for (const [label, why] of refused) {
      await rowWith(page, label).getByRole('button').click()
      await says(page, why, `tr:has-text("${label}")`)
    }
    await press(page, 'Save the SBOM')
    await says(page, /Save the SBOM\s+Not saved\s+The stored document/)
    await inspect(page, 'documents-damaged')
    assert.deepEqual([await text(page, '#results h2'), await text(page, '#lies')], ['Invalid', ''])
    assert.deepEqual([downloads, await page.locator('img').count()], [0, 0])
    await choose(page, 'app', 'unrecorded')
    await says(page, /^2 of 2 files/, '#results')
    await page.route(/\/Scan\?/, (route) => route.abort())
    await page.locator('#results summary').first().click()
    await comesToSay(page, /Attestations\s+Not read.*Sigstore log\s+Not read/s)
    await choose(page, 'app')
    await says(page, /^No response/, '#results')
  })
})
