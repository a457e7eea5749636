/** Every view of `quorate console`, with an honest cluster. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { test } from 'node:test'
import {
  choose,
  comesToSay,
  follow,
  go,
  inspect,
  leaving,
  paste,
  press,
  says,
  saysInDetail,
  statusOf,
  stopAfterTests,
  text,
  verifyOffline,
  visit,
} from './browser.js'
import { addNode, read, sh, start, startCluster, startConsole, stop, withKey, write } from './machine.js'

const MARKUP = '<img src=x onerror=alert(1)>'
const nodes = await startCluster()
// More than two of the pieces in which files are hashed.
write('app-2.4.1.tar.gz', randomBytes(9 << 20))
for (const name of ['app-2.4.0.tar.gz', 'app-1.9.tar.gz', 'never', 'broken', MARKUP]) write(name, name)
for (let n = 0; n < 120; n++) write(`many/${n}`, `${n}`)
write('rows.csv', `id\n${Array.from({ length: 120 }, (_, n) => 1000 + n).join('\n')}\n`)
const hashOf = (file: string) => sh(`sha256sum ${file}`).slice(0, 64)
sh(`quorate access add release --role notary --ledger default --sign --out release.key
  ${withKey('release.key')} quorate notarize app-* --attr build=4711 --receipt-dir receipts
  quorate untrust app-2.4.0.tar.gz; quorate unsupport app-1.9.tar.gz
  quorate notarize '${MARKUP}'; quorate put '${MARKUP}' '${MARKUP}\u202e'; quorate put ${hashOf('broken')} '{}'
  git init -q repo; git -C repo -c user.name=Zoë -c user.email=z@example.org -c commit.gpgsign=false commit -q --allow-empty -m 'A start'
  quorate notarize git://repo@HEAD
  quorate put config/mode secret; quorate delete config/mode; quorate put config/mode strict
  quorate erase config/mode --revision 1 --i-understand config/mode
  quorate put ff00 binary --key-as hex
  quorate ledger create builds; quorate notarize many -l builds; quorate import csv rows.csv --key id --prefix row/ -l builds
  for n in $(seq 52); do quorate put counter $n -l builds; done`)
const receipt = `receipts/${hashOf('app-2.4.1.tar.gz')}.tlog-proof`
const url = await startConsole()
stopAfterTests()

test('a file is hashed in the browser, and each answer can be verified offline', () =>
  visit(url, async (page) => {
    let sent = 0
    page.on('request', (request) => {
      sent += request.postDataBuffer()?.length ?? 0
    })
    await choose(page, 'app-2.4.1.tar.gz')
    await saysInDetail(
      page,
      /^Trusted\s+release recorded the contents of app-2.4.1.tar.gz as trusted .* on \d.* signatures of nodes \d.*signed with the key/s,
      '#results',
    )
    assert(sent > 0 && sent < 10_000)
    assert.match(await verifyOffline(page), /: trusted/)
    await inspect(page, 'trusted')
    await choose(page, 'app-2.4.0.tar.gz')
    await saysInDetail(page, /^Untrusted\s+operator recorded.*signed with the key/s, '#results')
    assert.match(await verifyOffline(page, 4), /: untrusted/)
    await choose(page, 'never')
    await saysInDetail(page, /^Unknown\s+Nobody has ever.*reports no ledger sigstore/s, '#results')
    assert.match(await verifyOffline(page), /never written/)
  }))

test('several files begin with a summary, and the worst comes first', () =>
  visit(url, async (page) => {
    await choose(page, 'app-2.4.1.tar.gz', 'app-1.9.tar.gz', 'broken')
    await says(
      page,
      /^2 of 3 files are not trusted.*broken.*app-1.9.*app-2.4.1.*\nInvalid.*\nUnsupported.*\nTrusted/s,
      '#results',
    )
    await inspect(page, 'summary')
    await choose(page, 'app-2.4.1.tar.gz', MARKUP)
    await says(page, /^All 2 files are trusted/, '#results')
  }))

test('hashes and commits are taken as tools print them', () =>
  visit(url, async (page) => {
    const hash = hashOf('app-2.4.1.tar.gz')
    const commit = sh('git -C repo cat-file commit HEAD')
    for (const pasted of [
      ` ${hash.toUpperCase()}\n`,
      `sha256:${hash}`,
      sh('sha256sum app-2.4.1*'),
      sh('sha256sum --tag app-2.4.1*'),
      commit,
      commit.trim(),
      sh('git -C repo rev-parse HEAD'),
    ]) {
      await paste(page, pasted)
      await says(page, /^Trusted/, '#results')
    }
    await paste(page, 'a'.repeat(40))
    await says(page, /cannot prove that there is none/)
    for (const pasted of [hash.slice(1), `${hash}0`, sh('sha256sum app-*')]) {
      await paste(page, pasted)
      await says(page, /Expected one SHA-256/)
    }
  }))

test('a second record about a commit withdraws the trust of the first', () =>
  visit(url, async (page) => {
    const hash = 'c'.repeat(64)
    const record = {
      Name: 'linked',
      Kind: 'git',
      Size: '1 KB',
      Hash: hash,
      Metadata: { 'git.record': hashOf('app-2.4.0.tar.gz') },
    }
    sh(`quorate put ${hash} '${JSON.stringify(record)}'`)
    await paste(page, hash)
    await says(page, /^Untrusted/, '#results')
    await go(page, 'search?name=linked')
    await says(page, /linked\s+untrusted\s+trusted/)
  }))

test('the page gives the verdicts of the table that all interfaces share', () => {
  const table = sh(`quorate ledger create cases -q >&2; mkdir cases; cd cases
    export QUORATE_LEDGER=cases QUORATE_POLICY=../c/client/_system.policy QUORATE_CACERT=../$QUORATE_CACERT
    QUORATE_CERT=../$QUORATE_CERT QUORATE_CERT_KEY=../$QUORATE_CERT_KEY '${resolve('../../tests/verdicts/cases')}'`)
  const cases = table.split('\n').filter((line) => line && !line.includes('://'))
  assert(cases.length > 30, table)
  return visit(url, async (page) => {
    await go(page, 'check?ledger=cases')
    const found = []
    for (const artifact of cases.map((line) => line.split('\t')[1] as string)) {
      await (artifact.includes(':') ? paste(page, artifact) : choose(page, `cases/${artifact}`))
      found.push(`${await statusOf(page)}\t${artifact}`)
    }
    assert.deepEqual(found, cases)
    await choose(page, 'cases/wheel')
    await says(page, /wheel, under the identity pkg:pypi\/demo@1.0.0, as untrusted/, '#results')
    await inspect(page, 'alias')
    await choose(page, 'cases/deleted')
    await says(page, /was deleted, which does not lift an untrust/, '#results')
  })
})

test('a receipt is verified, also as Windows saves it, and matched with its file', () =>
  visit(url, async (page) => {
    await paste(page, read(receipt))
    await saysInDetail(page, /Genuine receipt.*app-2.4.1.tar.gz/s)
    await inspect(page, 'receipt')
    write('windows.txt', Buffer.from(`\ufeff${read(receipt).replaceAll('\n', '\r\n')}`, 'utf16le'))
    await choose(page, 'windows.txt', 'app-2.4.1.tar.gz')
    await says(page, /Trusted, by its receipt/)
    await choose(page, receipt, 'never')
    await says(page, /Not the file of this receipt/)
    await choose(page, `receipts/${hashOf('app-2.4.0.tar.gz')}.tlog-proof`, 'app-2.4.0.tar.gz')
    await says(page, /^Untrusted/, '#results')
    await paste(
      page,
      read(receipt).replace(/index (\d+)/, (_, index) => `index ${Number(index) + 1}`),
    )
    await says(page, /^Verification failed/, '#results')
  }))

test('markup in a dropped file’s name, in a key and in a value is text', () =>
  visit(url, async (page) => {
    const dataTransfer = await page.evaluateHandle((name) => {
      const transfer = new DataTransfer()
      transfer.items.add(new File([name], name))
      return transfer
    }, MARKUP)
    await page.dispatchEvent('.drop', 'drop', { dataTransfer })
    assert((await text(page)).includes(`contents of ${MARKUP} as trusted`))
    for (const view of ['search', 'browse', `key?key=${encodeURIComponent(MARKUP)}`]) {
      await go(page, view)
      assert((await text(page)).includes(view === 'search' ? MARKUP : `${MARKUP}\\u{202e}`), view)
      assert.equal(await page.locator('img').count(), 0)
    }
    assert.match(await verifyOffline(page), /present/)
    await assert.rejects(page.evaluate('document.body.innerHTML = "<b>"'), /TrustedHTML/)
  }))

test('from the keys to a history, and to a transaction', () =>
  visit(url, async (page) => {
    await follow(page, 'Browse')
    await inspect(page, 'browse')
    await follow(page, 'config/mode')
    await says(page, /strict\s+3.*deleted\s+2.*erased\s+1.*3 writes, none left out/s)
    await inspect(page, 'key')
    await follow(page, /^#\d/)
    await says(page, /operator.*Proven by\s+nodes.*config\/mode\s+strict/s)
    assert.match(await verifyOffline(page), /verified: transaction/)
    await inspect(page, 'transaction')
    await follow(page, 'Browse')
    await follow(page, 'hex ff 00')
    await says(page, /binary/)
    const wrong = {
      'transaction?index=99999': /Not found/,
      'transaction?index=x': /whole number/,
      'browse?ledger=none': /no ledger none/,
      key: /cannot be used/,
    }
    for (const [view, words] of Object.entries(wrong)) {
      await go(page, view)
      await says(page, words)
    }
    assert.equal(await text(page, '#lies'), '')
  }))

test('pages show one state while the ledger grows', () =>
  visit(url, async (page) => {
    await follow(page, 'Browse')
    await follow(page, 'builds')
    await page.getByLabel('Keys that begin with').fill('row/')
    await leaving(page, () => press(page, 'List'))
    await says(page, /The first 50 keys, none left out/)
    sh('quorate put row/1070 changed -l builds; quorate put row/2000 later -l builds')
    await press(page, 'Show more')
    await press(page, 'Show more')
    await says(page, /120 keys, and there are no others/)
    assert.doesNotMatch(await text(page), /changed|row\/2000/)
    await go(page, 'key?key=counter&ledger=builds')
    await says(page, /The newest 50 writes/)
    sh('quorate put counter later -l builds')
    await press(page, 'Show more')
    await says(page, /\n52 writes, none left out/)
  }))

test('a search by name, author and time shows the status as it is now', () =>
  visit(url, async (page) => {
    await follow(page, 'Search')
    await inspect(page, 'search')
    await page.getByLabel('Name contains').fill('APP-2.4.0')
    await page.getByLabel('Author').fill('release')
    await leaving(page, () => press(page, 'Search'))
    await says(
      page,
      /cannot prove that no result is missing.*app-2.4.0.tar.gz\s+untrusted\s+trusted\s+release.*\n1 record found/s,
    )
    const day = (await text(page, 'td time')).slice(0, 10)
    for (const [times, found] of [
      [`from=${day}&to=${day}`, 3],
      ['to=2001-01-01', 0],
      ['from=2999-01-01', 0],
    ]) {
      await go(page, `search?author=release&${times}`)
      await says(page, new RegExp(`\n${found} records found`))
    }
    await go(page, 'search?ledger=builds')
    await press(page, 'Show more')
    await press(page, 'Show more')
    await says(page, /120 records found/)
  }))

test('the keyboard is enough', () =>
  visit(url, async (page) => {
    const keys = async (...all: string[]) => {
      for (const key of all) await page.keyboard.press(key)
    }
    // Playwright starts to intercept file choosers in the background, and on a busy page a key press can overtake that.
    // The evaluations in `leaving` queue behind it.
    page.on('filechooser', () => {})
    await leaving(page, () => keys('Tab', 'Enter'))
    assert.equal(await text(page, ':focus'), 'Check an artifact')
    const [chooser] = await Promise.all([page.waitForEvent('filechooser'), keys('Tab', 'Space')])
    await chooser.setFiles(write('empty', ''))
    await says(page, /^Unknown.*contents of empty/s, '[aria-live]')
    await keys('Tab')
    await page.keyboard.insertText(hashOf('app-2.4.1.tar.gz'))
    await keys('Enter')
    await says(page, /^Trusted/, '[aria-live]')
  }))

test('signatures that are future-dated by the reader’s clock are refused', () =>
  visit(url, async (page) => {
    await page.clock.setFixedTime(Date.now() - 3_600_000)
    await choose(page, 'app-1.9.tar.gz')
    await says(page, /in the future.*clock/s)
    assert.equal(await text(page, '#lies'), '')
  }))

test('signatures that are old by the reader’s clock are refused', () =>
  visit(url, async (page) => {
    await page.clock.setFixedTime(Date.now() + 3_600_000)
    await choose(page, 'app-1.9.tar.gz')
    await says(page, /too old.*clock/s)
    assert.equal(await text(page, '#lies'), '')
  }))

test('the cluster is shown live, through the loss and the removal of a node', () =>
  visit(url, async (page) => {
    await follow(page, 'Cluster')
    await comesToSay(page, /All 3 replicas agree.*Leader.*entries\/s.*None kept.*Epoch 1 in force/s)
    const writer = await start(`sh -c 'while quorate put one more; do sleep 0.5; done'`, /certified/)
    await comesToSay(page, /Rate\s+(?!0 )[\d.]+ entries/)
    await stop([writer.child])
    await press(page, 'Pause')
    await inspect(page, 'cluster')
    await press(page, 'Resume')
    await stop([nodes[0].child])
    await comesToSay(page, /2 of 3 replicas agree.*Node 1\s+no answer/s)
    sh('quorate member remove 1')
    await comesToSay(page, /All 2 replicas agree.*Epoch 2 in force\s+2 and 3/s)
    await follow(page, 'Check')
    await choose(page, 'app-1.9.tar.gz')
    await says(page, /Unsupported.*nodes 2 and 3/s)
    assert.equal(await text(page, '#lies'), '')
  }))

test('an open page follows a change after which its policy is never met again', () =>
  visit(url, async (page) => {
    await choose(page, 'never')
    await says(page, /Unknown/)
    await addNode(4)
    sh('quorate member remove 2; quorate notarize never --receipt-dir receipts')
    await choose(page, 'never', `receipts/${hashOf('never')}.tlog-proof`)
    await says(page, /^Trusted.*of nodes 3 and 4\..*Trusted, by its receipt/s, '#results')
    assert.equal(await text(page, '#lies'), '')
  }))
