/** What a reader is told about files and receipts, and what survives a failure or a step back. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import {
  choose,
  comesToSay,
  expand,
  follow,
  go,
  leaving,
  PHONE,
  press,
  says,
  stopAfterTests,
  text,
  tones,
  visit,
} from './browser.js'
import { read, sh, startCluster, startConsole, write } from './machine.js'

await startCluster([], [1])
for (const name of ['one', 'two', 'bad', 'exempt']) write(name, name)
write('altered/one', 'one, altered')
write(
  'sbom.json',
  JSON.stringify({ bomFormat: 'CycloneDX', specVersion: '1.5', components: [{ name: 'log', purl: 'pkg:npm/log@1.0.0' }] }),
)
write('rows.csv', `id\n${Array.from({ length: 120 }, (_, n) => 1000 + n).join('\n')}\n`)
sh(`for name in one two; do quorate notarize $name --receipt-dir receipts; mv receipts/*.tlog-proof $name.tlog-proof; done
  quorate notarize bad; quorate untrust bad --reason 'contains a backdoor'; quorate notarize exempt --sbom sbom.json
  quorate untrust 'pkg:npm/log@<2.0.0' --advisory ACME-1; quorate advisory exempt ACME-1 exempt --expires-in 1d --reason 'never called'
  quorate ledger create bytes; quorate import csv rows.csv --key id --prefix row/ -l bytes
  quorate put fffe01 1 --key-as hex -l bytes; quorate put 0xfffe01 1 -l bytes; quorate put 'hex ff fe 01' 1 -l bytes
  quorate put a 1 -l bytes; quorate put 'a ' 1 -l bytes; quorate put 'a␣' 1 -l bytes`)
const receipt = read('one.tlog-proof')
write('damaged.tlog-proof', receipt.slice(0, 200))
const url = await startConsole()
stopAfterTests()

const summary = async (page: Page) => (await text(page, '#results .verdict >> nth=0')).replace(/\s+/g, ' ')

test('an altered file is not to be used, and nothing suggests recording it', () =>
  visit(url, async (page) => {
    await choose(page, 'altered/one')
    await says(page, /^Unknown.*Do not use it. Download it again, or ask its publisher/s, '#results')
    await expand(page)
    assert.doesNotMatch(await text(page), /notarize/)
  }))

test('the headline and the summary state the reason or the exception', () =>
  visit(url, async (page) => {
    await choose(page, 'bad')
    assert.equal(await text(page, '#results h2'), 'Untrusted: contains a backdoor')
    await choose(page, 'exempt')
    await says(page, /^Trusted by an exception to ACME-1 until \d.*never called/s, '#results')
    await choose(page, 'one', 'exempt')
    assert.match(
      await summary(page),
      /^All 2 files are trusted; 1 passes only by an exception .*exempt Trusted by an exception to ACME-1/,
    )
    await choose(page, 'one', 'bad')
    assert.match(await summary(page), /^1 of 2 files is not trusted .*bad Untrusted: contains a backdoor one Trusted$/)
  }))

test('a result fits the screen of a phone, with its proof behind one disclosure', () =>
  visit(url, async (page) => {
    await page.setViewportSize(PHONE)
    for (const name of ['one', 'bad', 'exempt', 'altered/one']) {
      await choose(page, name)
      assert.doesNotMatch(await text(page, '#results'), /SHA-256|Save the proof/)
      const box = await page.locator('#results .verdict').boundingBox()
      assert(box && box.y >= 0 && box.y + box.height <= PHONE.height, `${name}: ${JSON.stringify(box)}`)
      await expand(page)
      await says(page, /SHA-256.*Save the proof/s, '#results')
      assert.equal(await page.locator('#results details').count(), 1)
    }
  }))

test('each file has its own result, whatever becomes of the network or a receipt', () =>
  visit(url, async (page) => {
    await choose(page, 'one', 'two', 'one.tlog-proof')
    assert.match(await summary(page), /^All 2 files are trusted File Result one Trusted two Trusted$/)
    await choose(page, 'one', 'two', 'damaged.tlog-proof')
    assert.match(
      await summary(page),
      /^All 2 files are trusted; 1 receipt does not verify .*damaged.tlog-proof Verification failed one Trusted two/,
    )
    await page.context().setOffline(true)
    await choose(page, 'one', 'two')
    assert.match(await summary(page), /^2 of 2 files could not be checked File/)
    await says(page, /one could not be checked.*two could not be checked/s)
    assert.deepEqual(await tones(page, '#results .verdict'), ['grey', 'grey', 'grey'])
  }))

test('each receipt is named, and an altered one is red and comes first', () =>
  visit(url, async (page) => {
    const alterations = {
      'index.tlog-proof': receipt.replace(/index (\d+)/, (_, index) => `index ${Number(index) + 1}`),
      'first-line.txt': receipt.replace('c2sp', 'c3sp'),
      'ledger.tlog-proof': receipt.replace('/default\n', '/defaulx\n'),
      'cluster.tlog-proof': receipt.replace('\nledger.example/prod/', '\nledger.example/prox/'),
    }
    for (const [name, altered] of Object.entries(alterations)) {
      assert.notEqual(altered, receipt)
      write(name, altered)
      await choose(page, 'two.tlog-proof', name)
      const cards = `^1 of 2 receipts does not verify.*\nVerification failed\\s+${name} was.*\nGenuine receipt\\s+two.tlog-proof shows`
      await says(page, new RegExp(cards, 's'), '#results')
      assert.deepEqual(await tones(page, '#results .verdict'), ['bad', 'bad', 'grey'], name)
    }
  }))

test('keys that differ look different', () =>
  visit(url, async (page) => {
    await go(page, 'browse?ledger=bytes')
    await press(page, 'Show more')
    await press(page, 'Show more')
    await says(page, /126 keys/)
    const keys = page.locator('[data-label=Key] code', { hasNotText: 'row/' })
    const shown = await keys.evaluateAll((all) => all.map((key) => key.innerHTML.replace(/<span.*?>(.*?)<.span>/g, '[$1]')))
    assert.deepEqual(shown, ['0xfffe01', 'a', 'a[␣]', 'a␣', 'hex ff fe 01', '[hex] ff fe 01'])
    assert.notEqual(
      await page
        .locator('.escape')
        .first()
        .evaluate((mark) => getComputedStyle(mark).borderTopWidth),
      '0px',
    )
  }))

test('a page that fails to load can be tried again', () =>
  visit(url, async (page) => {
    await go(page, 'browse?ledger=bytes&prefix=row/')
    await says(page, /The first 50 keys/)
    await page.context().setOffline(true)
    await press(page, 'Show more')
    await says(page, /row\/1049.*No response/s)
    await page.context().setOffline(false)
    await press(page, 'Try again')
    await says(page, /The first 100 keys, none left out/)
    assert.equal(await page.locator('tbody tr').count(), 100)
  }))

test('results are still there after a step back, and turn grey when they are old', () =>
  visit(url, async (page) => {
    await choose(page, 'one', 'bad')
    await expand(page)
    const results = await text(page, '#results')
    await follow(page, 'History')
    await says(page, /none left out/)
    await page.goBack()
    await page.locator('#results').waitFor()
    assert.equal(await text(page, '#results'), results)
    await page.clock.setFixedTime(Date.now() + 600_000)
    await comesToSay(page, /This result is 10 minutes old/)
    assert.deepEqual(await tones(page, '#results .verdict'), ['grey', 'grey', 'grey'])
  }))

test('a link that is opened before the secret is known leads to its target', () =>
  visit(url.replace(/#.*/, '#/key?key=a&ledger=bytes'), async (page) => {
    await says(page, /open the whole address/)
    await leaving(page, () => page.goto(url))
    await says(page, /A key of the ledger bytes/)
  }))

test('a new ledger appears in the menu', () =>
  visit(url, async (page) => {
    await page.locator('option', { hasText: 'bytes' }).waitFor({ state: 'attached' })
    sh('quorate ledger create later')
    await page.locator('option', { hasText: 'later' }).waitFor({ state: 'attached' })
  }))

test('the tabs stay apart on a phone with large text', () =>
  visit(url, async (page) => {
    await page.setViewportSize(PHONE)
    const boxes = await page.locator('#sections a').evaluateAll((tabs) => {
      document.documentElement.style.fontSize = '200%'
      return tabs.map((tab) => tab.getBoundingClientRect().toJSON())
    })
    for (const [at, box] of boxes.entries()) {
      const next = boxes[at + 1]
      assert(box.right <= PHONE.width && (!next || next.top >= box.bottom || next.left - box.right >= 8), JSON.stringify(boxes))
    }
  }))
