/** Takes the manual's screenshots. `client/web/screenshots` runs this file; `client/web/check` only lints it. */

import { resolve } from 'node:path'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { choose, comesToSay, follow, go, says, stopAfterTests, visit } from './browser.js'
import { sh, start, startCluster, startConsole, stop, withKey, write } from './machine.js'

const FILES = ['gateway-2.4.1.tar.gz', 'gateway-2.4.0.tar.gz', 'gateway_2.4.1_amd64.deb']
const WIDTH = 960

await startCluster()
for (const name of FILES) write(name, name.repeat(150_000))
sh(`quorate access add release-ci --role notary --ledger default --sign --out release-ci.key
  quorate access add security --role notary --ledger default --sign --out security.key
  ${withKey('release-ci.key')} quorate notarize gateway-2.4.0* --attr build=4698
  ${withKey('release-ci.key')} quorate notarize gateway?2.4.1* --attr build=4711
  ${withKey('security.key')} quorate untrust gateway-2.4.0* --reason 'vulnerable dependency'`)
const LOG = 'pkg:maven/org.example/logging'
const SERVICES = {
  'billing-1.8.0.jar': [`${LOG}@2.9.0`],
  'shop-5.2.0.jar': ['pkg:maven/org.example/web@6.1.0', `${LOG}@2.4.1`],
}
for (const [name, chain] of Object.entries(SERVICES)) {
  const components = chain.map((purl) => ({ 'bom-ref': purl, name: purl, purl }))
  const dependencies = chain.map((ref, at) => ({ ref, dependsOn: chain.slice(at + 1) }))
  write('sbom.json', JSON.stringify({ bomFormat: 'CycloneDX', specVersion: '1.5', components, dependencies }))
  write(name, name)
  sh(`${withKey('release-ci.key')} quorate notarize ${name} --sbom sbom.json`)
}
sh(`quorate untrust '${LOG}@>=2.0|<2.15' --advisory ACME-2027-1 --reason 'remote code execution'
  quorate advisory exempt ACME-2027-1 billing-1.8.0.jar --expires-in 14d --reason 'logs no user input'`)
const url = await startConsole()
stopAfterTests()

/** Saves the top `height` pixels of the page. */
async function capture(page: Page, name: string, height: number): Promise<void> {
  await page.setViewportSize({ width: WIDTH, height })
  await page.evaluate(() => scrollTo(0, 0))
  await page.screenshot({ path: resolve(`../../docs/images/${name}.png`) })
}

test('console-check.png: three files, one of them untrusted', () =>
  visit(url, async (page) => {
    await choose(page, ...FILES)
    await says(page, /^1 of 3 files.*Untrusted.*Trusted.*Trusted/s, '#results')
    await capture(page, 'console-check', 990)
  }))

test('console-impact.png: an advisory that stops one artifact, while another is exempt', () =>
  visit(url, async (page) => {
    await go(page, 'impact?subject=ACME-2027-1')
    await says(page, /2 artifacts affected, 1 stopped/)
    await capture(page, 'console-impact', 1080)
  }))

test('console-cluster.png: three healthy nodes', () =>
  visit(url, async (page) => {
    await follow(page, 'Cluster')
    const writer = await start(`sh -c 'while quorate put deployed/gateway 2.4.1; do sleep 0.2; done'`, /certified/)
    await comesToSay(page, /All 3 replicas agree.*Rate\s+(?!0 )[\d.]+ entries/s)
    await capture(page, 'console-cluster', 786)
    await stop([writer.child])
  }))
