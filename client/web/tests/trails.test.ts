/** The name of a rotated trail does not silently stand for its first ledger. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type * as Package from '../src/index.js'
import { comesToSay, press, stopAfterTests, visit } from './browser.js'
import { read, sh, startCluster, startConsole, until } from './machine.js'

const { Client }: typeof Package = await import(pathToFileURL('dist/index.js').href)

const [node] = await startCluster([], [1])
sh('quorate put k first; quorate trail create default; quorate access grant anonymous --role reader --ledger default')
const [relay, secret] = (await startConsole()).split('#secret=')
const own = read('c/client/default.policy')
const both = [own, read('c/client/_system.policy')]
stopAfterTests()

test('running clients notice a rotation, with a proof or without one', async () => {
  const clients = await Promise.all([
    Client.create({ policy: both, relay, secret }),
    Client.create({ policy: both, relay: node.url }),
    Client.create({ policy: own, relay: node.url }),
  ])
  sh('quorate ledger freeze default --reason maintenance')
  for (const client of clients) assert.equal((await client.ledger().get('k')).entry.state, 'present')
  sh('quorate ledger thaw default; quorate trail rotate default')
  for (const client of clients) {
    const ledger = client.ledger()
    await until(
      async () => (await ledger.get('k').catch((error) => error)).kind === 'rotated',
      () => 'the rotation is not noticed',
    )
    const refused = { kind: 'rotated' }
    await assert.rejects(ledger.check('0'.repeat(64)), refused)
    await assert.rejects(ledger.transaction(1000), refused)
    for (const pages of [ledger.scan(), ledger.history('k'), ledger.search({}), ledger.ranges(), ledger.withdrawals()]) {
      await assert.rejects(pages.next(), refused)
    }
    assert.equal((await client.ledger('default', { singleLedger: true }).get('k')).entry.state, 'present')
  }
})

test('the page shows the first ledger only on request', () =>
  visit(`${node.url}#/browse?ledger=default`, async (page) => {
    await comesToSay(page, /This is a rotated trail/)
    await press(page, 'Show the first ledger')
    await comesToSay(page, /only the first ledger of a trail/)
    await page.getByRole('link', { name: 'k', exact: true }).waitFor()
  }))
