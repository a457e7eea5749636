/** Untrusts, advisories and exceptions: their lists, what they affect, and how they explain a verdict. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import {
  choose,
  follow,
  go,
  inspect,
  leaving,
  paste,
  press,
  says,
  saysInDetail,
  stopAfterTests,
  text,
  tones,
  verifyOffline,
  visit,
} from './browser.js'
import { sh, startCluster, startConsole, until, write } from './machine.js'

const MARKUP = '<img src=x onerror=alert(1)>'
const hash = (contents: string) => createHash('sha256').update(contents).digest('hex')
const rangeKey = (name: string) => `notary/range/${hash(`quorate name v1\nnpm/${name}`)}`

/** The command that notarizes a file whose SBOM has a chain of npm packages, each of which depends on the next. */
function notarize(name: string, ...chain: string[]): string {
  const components = chain.map((one) => ({ 'bom-ref': one, name: one.split('@')[0], purl: `pkg:npm/${one}` }))
  const dependencies = chain.map((one, at) => ({ ref: one, dependsOn: chain.slice(at + 1, at + 2) }))
  write(name, name)
  write(`${name}.json`, JSON.stringify({ bomFormat: 'CycloneDX', specVersion: '1.5', components, dependencies }))
  return `quorate notarize ${name} --sbom ${name}.json`
}

const malware = (number: number) => ({
  id: `MAL-2026-${number}`,
  aliases: [`GHSA-evil-${number}`],
  modified: '2026-01-01T00:00:00Z',
  summary: `Malicious code in evil${number}`,
  affected: [{ package: { ecosystem: 'npm', name: `evil${number}` }, versions: ['1.0.0'] }],
})

const [node] = await startCluster([], [1])
write('feed.jsonl', Array.from({ length: 60 }, (_, number) => JSON.stringify(malware(number))).join('\n'))
write('bare', 'bare')
sh(`${notarize('shop', 'web@3.0.0', 'log@1.1.0')}; ${notarize('batch', 'log@1.0.0')}; ${notarize('fixed', 'log@1.2.0', 'pad@1.0.0')}
  quorate notarize bare; quorate access grant anonymous --role reader --ledger default
  quorate untrust 'pkg:npm/log@>=1.0.0|<1.2.0' --advisory ACME-1 --reason 'backdoor ${MARKUP}'
  quorate untrust 'pkg:npm/log@<0.5.0' --advisory ACME-2; quorate advisory withdraw ACME-2 --reason mistake
  quorate untrust pkg:npm/pad@1.0.0 --reason stolen; quorate advisory import feed.jsonl
  quorate advisory exempt ACME-1 batch --expires-in 1d --reason 'never called ${MARKUP}'`)
const url = await startConsole()
stopAfterTests()

async function find(page: Page, subject: string): Promise<void> {
  await page.getByLabel('Advisory id').fill(subject)
  await leaving(page, () => press(page, 'Find'))
}

test('the lists come in pages, and lead to what an untrust or an advisory affects', () =>
  visit(url, async (page) => {
    await follow(page, 'Incidents')
    await says(page, /pad@1.0.0\s+untrusted\s+stolen.*1 record: proven.*50 ranges so far, from 61 package names/s)
    await press(page, 'Show more')
    await says(page, /62 ranges, and there are no others/)
    await says(page, /ACME-2\s+pkg:npm\/log@<0.5.0\s+lifted/)
    await follow(page, 'pkg:npm/pad@1.0.0')
    await says(page, /1 artifact affected, 1 stopped.*fixed.*Untrusted\s+pkg:npm\/pad/s)
    await find(page, 'ACME-1')
    await says(page, /backdoor <img.*2 artifacts affected, 1 stopped.*3 SBOMs.*1 artifact without an SBOM.*did not verify/s)
    await says(
      page,
      /batch\s+\S+log@1.0.0\s+Trusted.*exempt until.*never called <img.*shop\s+\S+web@3.0.0 → \S+log@1.1.0\s+Untrusted/s,
    )
    assert.equal(await page.locator('img').count(), 0)
    await find(page, 'pkg:npm/LOG')
    await says(page, /ACME-2.*ACME-1.*2 ranges, and there are no others.*2 artifacts affected.*In 1 artifact/s)
    await inspect(page, 'impact')
    await find(page, 'pkg:npm/log@>=')
    await says(page, /Affected artifacts\s+This cannot be used/)
  }))

test('ranges are listed from the newest, and by their IDs within one import', () =>
  visit(url, async (page) => {
    await follow(page, 'Incidents')
    await press(page, 'Show more')
    await text(page)
    const imported = Array.from({ length: 60 }, (_, number) => malware(number).id)
    assert.deepEqual(await page.locator('[data-label=Advisory] a').allInnerTexts(), [...imported, 'ACME-2', 'ACME-1'])
  }))

test('an advisory is found in any letter case and by its alias, and a mistyped one is no all-clear', async () => {
  for (const address of [url, node.url]) {
    await visit(address, async (page) => {
      await follow(page, 'Incidents')
      await find(page, 'acme-1')
      await says(page, /ACME-1\s+backdoor.*1 range, and there are no others/s)
      if (address === url) await says(page, /2 artifacts affected/)
      await find(page, 'ghsa-EVIL-7')
      await says(page, /MAL-2026-7\s.*evil7.*1 range, and there are no others/s)
      await find(page, 'ACME-11')
      await says(page, /This ledger has no such advisory/)
      assert.doesNotMatch(await text(page), /No artifact/)
    })
  }
})

test('a fixed version is outside the range, and affects nothing', () =>
  visit(url, async (page) => {
    await go(page, 'impact?subject=pkg:npm/log@1.2.0')
    await says(
      page,
      /ACME-1.*outside the range.*No artifact is affected\s+In 1 artifact, no untrust or advisory applies.*For another reason/s,
    )
    assert.deepEqual(await tones(page, '[aria-label="Version ranges"] .pill, .verdict'), ['grey', 'grey', 'grey'])
    await find(page, 'pkg:npm/log@1.1.0')
    await says(page, /<1.2.0\s+untrusted.*1 artifact affected, 1 stopped/s)
  }))

test('a report that the ledger does not support is not confirmed', () =>
  visit(url, async (page) => {
    await page.route('**/console/impact', async (route) => {
      const response = await route.fetch()
      await route.fulfill({ response, body: (await response.text()).replaceAll(hash('shop'), hash('bare')) })
    })
    await go(page, 'impact?subject=ACME-1')
    await says(page, /shop.*Not confirmed/s)
  }))

test('a verdict names the advisory, with the proof of its range', () =>
  visit(url, async (page) => {
    await choose(page, 'shop')
    await saysInDetail(
      page,
      /^Untrusted.*Advisory\s+ACME-1\s+Path.*ACME-1\s+backdoor <img.*>=1.0.0\|<1.2.0\s+untrusted/s,
      '#results',
    )
    await follow(page, 'Check the component')
    await saysInDetail(
      page,
      /^Untrusted: backdoor .*, ACME-1\s+operator recorded the advisory ACME-1 .* marks this package as untrusted/s,
      '#results',
    )
    assert.doesNotMatch(await text(page), /does not count/)
    assert.match(await verifyOffline(page), /verified/)
    await inspect(page, 'advisory')
    await paste(page, 'pkg:npm/log@0.1.0')
    await says(page, /^Unknown/, '#results')
    sh(`quorate put ${rangeKey('broken')} junk`)
    await paste(page, 'pkg:npm/broken@1.0.0')
    await says(page, /^Invalid.*The status of this package .* cannot be read/s, '#results')
    await go(page, 'impact?subject=pkg:npm/broken')
    await says(page, /retracted or unreadable/)
  }))

test('an exception ends when it expires, also in an idle ledger', () =>
  visit(url, async (page) => {
    await choose(page, 'batch')
    await saysInDetail(page, /^Trusted.*ACME-1.*exempt until.*never called/s, '#results')
    sh('quorate advisory exempt ACME-1 batch --expires-in 1s --reason brief')
    const isRefused = async () => {
      await paste(page, hash('batch'))
      return (await text(page, '#results')).startsWith('Untrusted')
    }
    await until(isRefused, () => 'the exception does not end')
    assert.doesNotMatch(await text(page), /exception/)
  }))

test('a public page finds ranges, also outside the index, and says where to get their impact', () =>
  visit(node.url, async (page) => {
    const range = String.raw`{"advisory":"\u0058-1","package":"pkg:npm/hidden","versions":"vers:npm/*","status":"untrusted"}`
    sh(`quorate put ${rangeKey('hidden')} '[${range}]'`)
    await go(page, 'impact?subject=X-1')
    await says(page, /pkg:npm\/hidden.*1 range, and there are no others.*Not available on this page.*quorate impact/s)
    sh(`quorate untrust 'pkg:npm/indexed@<2.0.0' --advisory X-1`)
    await go(page, 'impact?subject=X-1&ledger=default')
    await says(page, /1 range in the advisory’s index/)
    await follow(page, 'Search all packages')
    await says(page, /2 ranges, and there are no others/)
    assert.equal((await fetch(`${node.url}impact`, { method: 'POST', body: '{}' })).status, 403)
  }))

test('the local copy does not answer a principal who may not read the ledger', () =>
  visit(url, async (page) => {
    // An auditor gets checkpoints and proofs, which is all that a copy needs to find that it is up to date.
    sh(`quorate ledger create private; quorate access grant anonymous --role auditor --ledger private
      quorate notarize shop --sbom shop.json -l private`)
    await go(page, 'impact?subject=pkg:npm/log&ledger=private')
    await says(page, /No artifact is affected\s+In 1 artifact/)
    await follow(page, 'Trust')
    await leaving(page, () => press(page, 'Sign out'))
    await go(page, 'impact?subject=pkg:npm/log&ledger=private')
    await says(page, /Affected artifacts\s+You may not read this/)
  }))
