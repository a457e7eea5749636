/** The Cluster view while nodes and the network fail. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { comesToSay, follow, inspect, press, stopAfterTests, tones, visit } from './browser.js'
import { startCluster, startConsole, stop } from './machine.js'

const nodes = await startCluster()
const url = await startConsole()
stopAfterTests()

const OLD = /This result is \d+ seconds old/

async function watch(page: Page): Promise<void> {
  await follow(page, 'Cluster')
  await comesToSay(page, /All 3 replicas agree/)
}

async function turnsGrey(page: Page): Promise<void> {
  await comesToSay(page, OLD)
  assert.deepEqual(new Set(await tones(page, '.verdict, .replica .pill')), new Set(['grey']))
}

test('a paused or hidden result turns grey, and is renewed afterwards', () =>
  visit(url, async (page) => {
    await watch(page)
    await press(page, 'Pause')
    await turnsGrey(page)
    await press(page, 'Resume')
    await page.locator('.old').waitFor({ state: 'detached' })
    await page.evaluate(() => Object.defineProperty(document, 'hidden', { value: true }))
    await turnsGrey(page)
  }))

test('the green goes when a proxy drops traffic without closing', async (t) => {
  const target = new URL(url)
  const sockets: Socket[] = []
  let isDropping = false
  const proxy = createServer((near) => {
    const far = connect(Number(target.port), target.hostname)
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.push(from)
      from.on('data', (bytes) => isDropping || to.write(bytes)).on('error', () => {})
      from.on('close', () => isDropping || to.destroy())
    }
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    proxy.close()
  })
  await visit(url.replace(target.port, `${(proxy.address() as AddressInfo).port}`), async (page) => {
    await watch(page)
    isDropping = true
    await comesToSay(page, /This result is \d seconds old|No response|No majority/)
    assert(!(await tones(page, '.verdict, .replica .pill')).includes('good'))
    await comesToSay(page, /did not respond in time/)
  })
})

test('the loss of one node is a warning, and that of a majority is red', () =>
  visit(url, async (page) => {
    await watch(page)
    const leader = Number((await page.locator('.replica', { hasText: 'Leader' }).locator('h2').innerText()).at(-1))
    const followers = nodes.filter((_, at) => at + 1 !== leader).map(({ child }) => child)
    await stop(followers.slice(0, 1))
    await comesToSay(page, /2 of 3 replicas agree/)
    assert.deepEqual(await tones(page, '.verdict'), ['warn'])
    await stop(followers)
    await comesToSay(page, /No majority: 1 of 3 replicas can be reached\s+Reads and writes fail.*without a majority/s)
    assert.deepEqual(await tones(page, '.verdict'), ['bad'])
    assert(!(await tones(page, '.replica .pill')).includes('good'))
    assert.equal(await page.locator('.replica strong').count(), 0)
    await inspect(page, 'no-majority')
  }))
