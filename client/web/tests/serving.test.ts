/** Who gets what from a node's port, from `quorate console`, from an exported page, and with the npm package. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import { choose, comesToSay, follow, go, inspect, leaving, press, says, stopAfterTests, text, visit } from './browser.js'
import { path, read, sh, start, startCluster, startConsole, withKey, write } from './machine.js'

const server = createServer(async ({ url = '' }, response) => {
  const file = await readFile(path(`site${new URL(url, site).pathname}`)).catch(() => null)
  response.writeHead(file ? 200 : 404, { 'content-type': url.endsWith('.js') ? 'text/javascript' : 'text/html' }).end(file)
})
await once(server.listen(0, '127.0.0.1').unref(), 'listening')
const site: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const [node, forAll, plain] = await startCluster([
  `allow_origins = ["${site}"]\nhosts = ["ledger.example"]`,
  'allow_origins = ["*"]\npolicy = ["../client/default.policy"]',
])
for (const name of ['app.tar.gz', 'old']) write(name, name)
const [hash, old] = ['app.tar.gz', 'old'].map((file) => sh(`sha256sum ${file}`).slice(0, 64)) as [string, string]
sh(`quorate put salary 100; quorate ledger create packages; quorate access grant anonymous --role reader --ledger packages
  quorate access add alice --role reader --ledger default --out alice.key
  quorate access add ci --role notary --ledger packages --out ci.key
  ${withKey('ci.key')} quorate notarize app.tar.gz old -l packages --receipt-dir receipts; quorate untrust old -l packages
  cp receipts/${hash}.tlog-proof app.tlog-proof; cp c/client/_system.policy .; quorate policy export -l packages --out packages.policy
  mkdir site; cp *.policy site`)
stopAfterTests()

/** The blocks of a page of the manual, for this cluster. */
function examples(page: string, language: string): string[] {
  const blocks = readFileSync(`../../docs/${page}`, 'utf8').split(`\`\`\`${language}\n`).slice(1)
  assert(blocks.length > 0)
  return blocks.map((block) => block.slice(0, block.indexOf('```')).replaceAll('https://ledger.example/console/', node.url))
}

async function status(base: string, to: string, headers: Record<string, string> = {}, body?: string): Promise<number> {
  const [response] = await once(
    request(new URL(to, base), { method: body === undefined ? 'GET' : 'POST', headers, agent: false }).end(body),
    'response',
  )
  return response.resume().statusCode
}

test('a node shows what is public, says that it has to be believed, and asks for no key', () =>
  visit(new URL(plain.url).origin, async (page) => {
    await says(page, /Node 3 served this page, so the results depend on trusting that node/, '#source')
    await choose(page, 'app.tar.gz')
    await says(page, /^Trusted.*ledger packages/s, '#results')
    await follow(page, 'Cluster')
    await comesToSay(page, /All 3 replicas agree/)
    // The node's own certificate would open `_system`.
    for (const ledger of ['default', '_system']) {
      await go(page, `browse?ledger=${ledger}`)
      await says(page, /You may not read this/)
    }
    await inspect(page, 'denied')
    await follow(page, 'Trust')
    assert.equal(await page.locator('[type=password]').count(), 0)
    await inspect(page, 'trust-node')
  }))

test('a node relays only reads, to its replicas, for the sites and names that it was told', async () => {
  const [{ endpoint }] = await (await fetch(`${node.url}relay`)).json()
  const call = (name: string, body = '', to = endpoint) => status(node.url, `relay/${name}?replica=${to}`, {}, body)
  assert.equal(await call('Status'), 200)
  for (const name of ['Commit', 'Login', 'ChangeAccess']) assert.equal(await call(name), 400)
  assert.equal(await call('Status', '', site), 400)
  assert.equal(await call('Get', 'no message'), 400)
  assert.equal(await call('Get', 'x'.repeat((256 << 10) + 1)), 413)
  assert.equal(await status(node.url, 'session', {}, ''), 403)
  for (const headers of [{ origin: site }, { host: 'ledger.example' }] as Record<string, string>[]) {
    assert.deepEqual([await status(node.url, 'relay', headers), await status(plain.url, 'relay', headers)], [200, 403])
  }
  assert.match((await (await fetch(`${forAll.url}config.json`)).json()).policy, /^log \S+\/default\+/m)
  const wrong = `QUORATE_CONSOLE__ALLOW_ORIGINS='["downloads.example"]' quorate server --config c/node-1/quorate.toml`
  assert.match(sh(wrong, 2), /console.allow_origins: "downloads.example" is not an origin/)
})

test('`quorate console` serves nobody without its secret, and no other site', async () => {
  const [url = '', secret] = (await startConsole()).split('#secret=')
  const authorization = `Bearer ${secret}`
  assert.equal(await status(url, 'relay', { authorization }), 200)
  for (const [to, body] of [['config.json'], ['relay'], ['relay/Status', ''], ['session', '']] as const) {
    const callers: Record<string, string>[] = [
      {},
      { authorization: `${authorization}0` },
      { authorization, origin: site },
      { authorization, host: 'other.example' },
    ]
    assert.deepEqual(await Promise.all(callers.map((headers) => status(url, to, headers, body))), [401, 401, 403, 403], to)
  }
  await visit(url, async (page) => {
    await says(page, /open the whole address/)
    await leaving(page, () => page.goto(`${url}#secret=${secret}`))
    await says(page, /Check an artifact/)
    assert.equal(page.url(), url)
  })
})

async function signIn(page: Page, secret: string): Promise<void> {
  await page.getByLabel('API key').fill(secret)
  await press(page, 'Sign in')
}

async function readsSalary(page: Page, words: RegExp): Promise<void> {
  await go(page, 'browse')
  await says(page, words)
  await follow(page, 'Trust')
}

test('signing out, and in with a key or a token of a real provider', async () => {
  sh(`cp -r '${process.cwd()}/../../tests/oidc' .; cd oidc; npm ci --no-audit --no-fund --prefer-offline`)
  const provider = (await start('node oidc/provider.js', /http:\/\/127\S+(?=\n)/)).found
  sh(`quorate access issuer add sso --url ${provider} --name sso:app --claim repository=team/app
    quorate access grant sso:app --role reader --ledger default`)
  const { audience } = JSON.parse(sh('quorate access issuer list -o json')).issuers[0]
  await visit(await startConsole(), async (page) => {
    await readsSalary(page, /salary\s+100/)
    await inspect(page, 'trust')
    await signIn(page, 'a password')
    await says(page, /not an API key/)
    const asked = await fetch(`${provider}/actions?audience=${audience}`, { headers: { authorization: 'Bearer job' } })
    const token = (await asked.json()).value
    for (const [secret, who] of [
      [token, /signed in as sso:app/],
      [read('alice.key').trim(), /signed in as alice/],
    ]) {
      await leaving(page, () => press(page, 'Sign out'))
      await readsSalary(page, /You may not read this/)
      await leaving(page, () => signIn(page, secret))
      await says(page, who)
      await readsSalary(page, /salary\s+100/)
    }
    await signIn(page, token)
    await says(page, /used before/)
  })
})

test('the reader’s own policy counts in place of the node’s', () =>
  visit(node.url, async (page) => {
    sh('quorate init --name other.example/x --out other --node 1=127.0.0.1 --node 2=127.0.0.2 --node 3=127.0.0.3')
    write(
      'all.policy',
      read('packages.policy')
        .replace(/^(group \S+) 2/m, '$1 all')
        .replaceAll('\n', '\r\n'),
    )
    await follow(page, 'Trust')
    await choose(page, 'old')
    await says(page, /Policy line 1/)
    await leaving(page, () => choose(page, 'other/client/default.policy'))
    await follow(page, 'Check')
    await choose(page, 'app.tlog-proof')
    await says(page, /a ledger that this page cannot verify.*the policy is for other.example.*under Trust/s)
    await follow(page, 'Trust')
    await leaving(page, () => choose(page, 'all.policy'))
    await says(page, /Given by\s+You.*3 signatures/s)
    await go(page, `check?sha256=${hash}`)
    await says(page, /Trusted.*nodes 1, 2 and 3/s)
    await follow(page, 'Trust')
    await leaving(page, () => press(page, 'Forget my policy'))
    await says(page, /Given by\s+Node 1/)
  }))

test('an exported page works on the owner’s site, as a file, and without any cluster', async () => {
  sh(`${examples('console.md', 'sh @owner').join('')} cp verify.html site`)
  const trusted = async (page: Page) => {
    await says(page, /its owner’s policy/, '#source')
    await choose(page, 'app.tar.gz')
    await says(page, /^Trusted/, '#results')
  }
  await visit(`${site}/verify.html`, trusted, node.url)
  await visit(
    `file://${path('verify.html')}`,
    async (page) => {
      await choose(page, 'app.tar.gz')
      await says(page, /does not allow this site/)
    },
    node.url,
  )
  sh(`quorate console --out file.html --policy packages.policy --relay ${forAll.url}
    quorate console --out offline.html --ledger packages`)
  await visit(`file://${path('file.html')}`, trusted, forAll.url)
  await visit(`file://${path('offline.html')}`, async (page) => {
    await choose(page, 'app.tar.gz', 'app.tlog-proof')
    await says(page, /^Trusted, by its receipt/, '#results')
    assert.equal(await page.locator('#results .good').count(), 0)
  })
})

test('the npm package has types, and the manual’s example works in Node.js', () => {
  write('package.json', '{"type": "module"}')
  for (const name of ['example.js', 'typed.ts']) write(name, examples('web.md', 'js').join(''))
  sh(`npm pack '${process.cwd()}'; npm install --offline --no-audit ./quorate-web-*.tgz
    tsc --noEmit --strict --skipLibCheck --module nodenext --types node --typeRoots '${process.cwd()}/node_modules/@types' typed.ts`)
  assert.equal(sh('node example.js'), 'trusted ci true\ntrusted\n')
})

test('recordOf works in a browser before a client is created', () => {
  sh(`cp -r '${process.cwd()}/dist' site/package`)
  write('site/empty.html', '<h1>Empty</h1>')
  return visit(`${site}/empty.html`, async (page) => {
    const name = await page.evaluate(async (script) => {
      const [key, value] = ['k', '{"Name":"app","Kind":"file","Size":3,"Hash":"k"}'].map((text) => new TextEncoder().encode(text))
      return (await import(script)).recordOf({ key, value }).name
    }, `${site}/package/index.js`)
    assert.equal(name, 'app')
  })
})

test('the manual’s badge says "trusted" only of what is', () => {
  sh(`cp -r '${process.cwd()}/dist' site/quorate`)
  write('affected', 'affected')
  write('sbom.json', JSON.stringify({ bomFormat: 'CycloneDX', components: [{ name: 'lib', purl: 'pkg:npm/lib@1.0.0' }] }))
  sh(`${withKey('ci.key')} quorate notarize affected --sbom sbom.json -l packages; quorate untrust pkg:npm/lib@1.0.0 -l packages`)
  const affected = sh('sha256sum affected').slice(0, 64)
  const badge = examples('web.md', 'html')
    .join('')
    .replace(/sha256="\w+"/, `sha256="${hash}"`)
  write('site/index.html', `<!doctype html><html lang="en"><title>Downloads</title><main><h1>Downloads</h1>${badge}</main>`)
  return visit(
    `${site}/index.html`,
    async (page) => {
      const state = async (attributes: Record<string, string>) => {
        await page.locator('quorate-badge').evaluate((badge, all) => {
          for (const one of all) badge.setAttribute(...one)
        }, Object.entries(attributes))
        return page.locator('quorate-badge[state]:not([state=checking])').getAttribute('state')
      }
      assert.equal(await state({}), 'trusted')
      assert.equal(await text(page, '[role=status]'), '✓ trusted')
      await inspect(page, 'badge')
      assert.equal(await state({ sha256: affected }), 'untrusted')
      assert.match(
        (await page.locator('[role=status]').getAttribute('title')) ?? '',
        /^Refused: its component .*lib.* is untrusted.*path: SBOM from ci > .*Next: /,
      )
      assert.equal(await state({ sha256: hash }), 'trusted')
      assert.equal(await state({ author: 'alice' }), 'other_author')
      assert.equal(await state({ author: 'alice ci' }), 'trusted')
      assert.equal(await state({ author: 'alice ci', 'signed-by': '' }), 'other_author')
      assert.equal(await state({ sha256: old }), 'untrusted')
      assert.equal(await state({ sha256: '0'.repeat(64) }), 'unknown')
      assert.equal(await state({ sha256: 'none' }), 'error')
      await page.route(/\/Get\?/, async (route) => {
        const response = await route.fetch()
        const body = Buffer.from((await response.body()).toString('latin1').replace('"untrusted"', '  "trusted"'), 'latin1')
        await route.fulfill({ response, body })
      })
      assert.equal(await state({ sha256: old }), 'unverified')
    },
    node.url,
  )
})

test('the checks of a visit find planted faults', async () => {
  write('site/faulty.html', `<!doctype html><h1>Faulty</h1><img src="${node.url}planted">`)
  await assert.rejects(
    visit(`${site}/faulty.html`, async (page) => {
      await assert.rejects(inspect(page, 'faulty'), /image-alt/)
      await page.evaluate('document.body.style.width = "2000px"')
      await assert.rejects(inspect(page, 'faulty'), /the width/)
    }),
    /console\/planted/,
  )
})
