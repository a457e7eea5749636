/** `quorate-liar` stands in for node 1 of a cluster of `quorate dev`, with its keys. The browser has to catch it. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { choose, comesToSay, go, inspect, leaving, press, save, says, stopAfterTests, text, visit } from './browser.js'
import { sh, start, startConsole, write } from './machine.js'

const dev = JSON.parse((await start('quorate dev --dir c -o json', /^\{\n.*\n\}\n/ms)).found)
const [first, ...honest]: string[] = dev.endpoints
write('app', 'an artifact')
const hash = sh('sha256sum app').slice(0, 64)
const { index } = JSON.parse(sh('quorate put other 1 -o json'))
sh('quorate put a 1; quorate put z 1; quorate notarize app')
stopAfterTests()

/** The liar starts while the artifact is trusted, which is then withdrawn. Gives its address. */
async function liar(lie: string, keys = [1]): Promise<string> {
  sh('quorate notarize app --retrust')
  const configs = keys.map((node) => `--config c/node-${node}/quorate.toml`).join(' ')
  const { found } = await start(
    `quorate-liar clients --lie ${lie} ${configs} --upstream ${first?.slice(8)} --key ${hash}`,
    /127\S+(?=\n)/,
  )
  sh('quorate untrust app')
  return found
}

const through = (address: string, others = honest) => startConsole(`--endpoints ${[`https://${address}`, ...others]}`)

test('`quorate dev` prints the address of its console', () =>
  visit(dev.console, async (page) => {
    await choose(page, 'app')
    await says(page, /^Trusted/, '#results')
  }))

const check = [`check?sha256=${hash}`, /\nUntrusted\n/] as const
const LIES: Record<string, readonly [view: string, truth: RegExp]> = {
  none: check,
  'forged-root': check,
  'replayed-cosignatures': check,
  'withheld-cosignatures': check,
  'another-key': check,
  'stale-value': check,
  'false-absence': check,
  'false-erased': check,
  'wrong-leaf': ['search', /app\s+untrusted/],
  'hidden-key': ['browse', /6 keys, and there are no others/],
  'omitted-revision': [`key?key=${hash}`, /writes, none left out/],
  'swapped-receipt': [`transaction?index=${index}`, /other\s+1/],
}

for (const [lie, [view, truth]] of Object.entries(LIES)) {
  test(`${lie}: whoever lies is named, and the truth is shown`, async () => {
    const address = await liar(lie)
    await visit(await through(address), async (page) => {
      await go(page, view)
      await says(page, truth)
      const named = (await page.locator('#lies .bad h2').allInnerTexts()).map((title) => title.replace(/.*\(/, '('))
      assert.deepEqual(named, lie === 'none' ? [] : [`(${address}) returned a false response`])
    })
  })
}

test('a history with an omitted write gives no verdict', async () =>
  visit(await through(await liar('omitted-revision'), []), async (page) => {
    await choose(page, 'app')
    await says(page, /^Verification failed/, '#results')
  }))

test('with only a liar to ask, there is no verdict', async () =>
  visit(await through(await liar('stale-value'), []), async (page) => {
    await choose(page, 'app')
    await says(page, /^Verification failed/, '#results')
    assert.equal(await page.locator('#lies h2').evaluate((title) => getComputedStyle(title).color), 'rgb(179, 35, 26)')
    await inspect(page, 'lie')
  }))

test('another root stands out among the replicas, with evidence', async () =>
  visit(await through(await liar('forged-root')), async (page) => {
    await go(page, 'cluster')
    await comesToSay(page, /The replicas disagree.*Node 1\s+different.*Node 2\s+same root.*Node 3\s+same root/s)
    await press(page, 'Pause')
    await inspect(page, 'disagreement')
    await save(page, 'Save the evidence')
    assert.match(sh('quorate evidence verify evidence.json'), /node\/1/)
  }))

test('a replica that begins to lie turns an open page red', async () => {
  const address = await liar('forged-root')
  await visit(await through(address), async (page) => {
    await page.route(
      (url) => url.searchParams.get('replica') === `https://${address}`,
      (route) => route.abort(),
    )
    await go(page, 'cluster')
    await comesToSay(page, /of 3 replicas agree|All 3 replicas agree/)
    await page.unrouteAll()
    await comesToSay(page, /returned a false response.*The replicas disagree/s)
  })
})

test('a quorum that forges a root contradicts the checkpoint that the browser has kept', async () => {
  const address = await liar('forged-root', [1, 2])
  await visit(await through(address), async (page) => {
    await page.route(
      (url) => url.searchParams.get('replica') === `https://${address}`,
      (route) => route.abort(),
    )
    await go(page, check[0])
    await says(page, check[1])
    assert.equal(await text(page, '#lies'), '')
    await page.unrouteAll()
    await leaving(page, () => page.reload())
    await says(page, /contradict each other.*Save the evidence/s, '#lies')
  })
})

test('a relay that repeats a true answer from before the trust was withdrawn is caught', () =>
  visit(dev.console, async (page) => {
    sh('quorate notarize app --retrust')
    const [old] = await Promise.all([page.waitForResponse(/\/Get\?/), choose(page, 'app')])
    const body = await old.body()
    await says(page, /^Trusted/, '#results')
    sh('quorate untrust app')
    await choose(page, 'app')
    await says(page, /^Untrusted/, '#results')
    await page.route(/\/Get\?/, (route) => route.fulfill({ body }))
    await choose(page, 'app')
    await says(page, /^Verification failed/, '#results')
  }))
