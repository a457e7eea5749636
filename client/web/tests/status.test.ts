/** The page for a publisher's customers, on a web server that has only static files. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { basename } from 'node:path'
import { after, test } from 'node:test'
import type { Page } from 'playwright-core'
import { choose, inspect, says, stopAfterTests, text, visit } from './browser.js'
import { path, read, sh, startCluster, write } from './machine.js'

await startCluster()
for (const version of ['1.0', '1.1']) write(`shop-${version}.tgz`, `shop ${version}`)
write('altered.tgz', 'something else')
sh(`for version in 1.0 1.1; do
    quorate notarize shop-$version.tgz --release shop@$version; quorate release approve shop@$version shop-$version.tgz
  done
  quorate release publish shop --to site; cp site/shop.status earlier.status
  quorate console --out site/index.html --trust site/shop.trust
  quorate release withdraw shop@1.0 --public-reason '<b>Upgrade</b> to 1.1'
  quorate release publish shop --to site; cp site/shop.status later.status`)

const server = createServer((request, response) => {
  const file = path(`site/${basename(request.url ?? '')}`)
  if (existsSync(file)) response.setHeader('content-type', 'text/html').end(readFileSync(file))
  else response.writeHead(404).end()
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/index.html`
stopAfterTests()
after(() => server.close())

async function check(page: Page, status: string, ...files: string[]): Promise<string> {
  write('site/shop.status', status)
  await choose(page, ...files)
  return text(page, '#results')
}

test('each file is published, withdrawn or unknown, and the worst comes first', () =>
  visit(url, async (page) => {
    const said = await check(page, read('later.status'), 'shop-1.1.tgz', 'altered.tgz', 'shop-1.0.tgz')
    assert.match(said, /^Withdrawn.*shop@1\.0.*<b>Upgrade<\/b> to 1\.1.*Unknown.*altered\.tgz.*Published.*shop@1\.1/s)
    await inspect(page, 'status')
  }))

test('an earlier status is refused once a later one was seen, also after a reload', () =>
  visit(url, async (page) => {
    assert.match(await check(page, read('earlier.status'), 'shop-1.0.tgz'), /^Published/)
    assert.match(await check(page, read('later.status'), 'shop-1.0.tgz'), /^Withdrawn/)
    await page.reload()
    assert.match(await check(page, read('earlier.status'), 'shop-1.0.tgz'), /^The status was refused.*already seen a later/s)
  }))

test('a status that is not certified, has expired or is missing proves nothing', () =>
  visit(url, async (page) => {
    const status = read('later.status')
    const uncertified = status.replace(/^— \S+\/node\/.*\n/gm, '')
    assert.match(await check(page, uncertified, 'shop-1.1.tgz'), /^The status was refused.*not certified/s)
    await page.clock.setFixedTime(Date.now() + 2 * 3_600_000)
    assert.match(await check(page, status, 'shop-1.1.tgz'), /^The status was refused.*expired/s)
    sh('rm site/shop.status')
    await choose(page, 'shop-1.1.tgz')
    await says(page, /^Could not be checked.*404/s, '#results')
  }))
