/** Chromium. Every visit also checks that no request leaves the page's origin, and that no script fails. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after } from 'node:test'
import axe from 'axe-core'
import { chromium, type Page } from 'playwright-core'
import { LIMIT_MS, path, sh, stop, until } from './machine.js'

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ['--disable-gpu', '--disable-quic'] })

/** To be called when the cluster is ready, just before the tests. */
export const stopAfterTests = () => after(() => Promise.all([browser.close(), stop()]))

const DESK = { width: 1200, height: 800 }
export const PHONE = { width: 360, height: 740 }

/** @param relay Another origin that the page may connect to. */
export async function visit(url: string, use: (page: Page) => Promise<unknown>, relay = url): Promise<void> {
  const context = await browser.newContext({ viewport: DESK })
  context.setDefaultTimeout(LIMIT_MS)
  const origins = [url, relay].map((one) => new URL(one).origin)
  const problems: string[] = []
  context.on('request', (request) => origins.includes(new URL(request.url()).origin) || problems.push(request.url()))
  context.on('weberror', (error) => problems.push(String(error.error())))
  context.on('console', (message) => /Content Security Policy/.test(message.text()) && problems.push(message.text()))
  try {
    const page = await context.newPage()
    await page.goto(url)
    await page.locator('h1').waitFor()
    await use(page)
    assert.deepEqual(problems, [])
  } finally {
    await context.close()
  }
}

/** The text of a part of the page, once nothing is being verified. */
export async function text(page: Page, part = '#view'): Promise<string> {
  await until(
    async () => (await page.locator('[aria-busy]').count()) === 0,
    () => 'the page stays busy',
  )
  return page.locator(part).innerText()
}

export const says = async (page: Page, words: RegExp, part?: string) => assert.match(await text(page, part), words)

/** For what changes by itself. */
export async function comesToSay(page: Page, words: RegExp): Promise<void> {
  let last = ''
  const probe = async () => {
    last = await page.locator('body').innerText()
    return words.test(last)
  }
  await until(probe, () => `${words} is not in:\n${last}`)
}

/** Does something that leads to another view, and waits for that. */
export async function leaving(page: Page, action: () => Promise<unknown>): Promise<void> {
  await page.locator('h1').evaluate((title) => title.setAttribute('data-old', ''))
  await action()
  await page.locator('h1:not([data-old])').waitFor()
}

export const go = (page: Page, view: string) => leaving(page, () => page.evaluate((hash) => location.assign(hash), `#/${view}`))
export const follow = (page: Page, name: string | RegExp) => leaving(page, () => page.getByRole('link', { name }).first().click())
export const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
export const choose = (page: Page, ...files: string[]) => page.locator('[type=file]').setInputFiles(files.map(path))

export async function paste(page: Page, pasted: string): Promise<void> {
  await page.getByLabel('Or paste').fill(pasted)
  await press(page, 'Check')
}

/** Opens the disclosure of every result, once nothing is being verified. */
export async function expand(page: Page): Promise<void> {
  await text(page, 'body')
  for (const details of await page.locator('details.proof').all()) {
    if ((await details.getAttribute('open')) === null) await details.locator('summary').click()
    await details.locator('.stack > *').first().waitFor()
  }
}

/** Like `says`, for results with their details. */
export async function saysInDetail(page: Page, words: RegExp, part = '#results'): Promise<void> {
  await expand(page)
  await says(page, words, part)
}

/** The status in the headline of the only result. */
export const statusOf = async (page: Page) => /^\w+/.exec(await text(page, '#results h2'))?.[0].toLowerCase()

/** The colour of each element as the reader sees it, by the name of its tone. */
export function tones(page: Page, selector: string): Promise<string[]> {
  return page.locator(selector).evaluateAll((all) =>
    all.map((element) => {
      const style = getComputedStyle(element)
      const isTone = (tone: string) => style.getPropertyValue(`--${tone}`) === style.getPropertyValue('--tone')
      return ['good', 'bad', 'warn'].find(isTone) ?? 'grey'
    }),
  )
}

export async function save(page: Page, button: string): Promise<void> {
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, button)])
  await download.saveAs(path(download.suggestedFilename()))
}

/** Saves proof and policy, and runs the command that the page shows. */
export async function verifyOffline(page: Page, code = 0): Promise<string> {
  await expand(page)
  await save(page, 'Save the proof')
  await save(page, 'Save the policy')
  return sh(await text(page, '.command'), code)
}

/** On a phone in the dark and on a desk in the light: nothing is wider than the screen, and axe finds no barrier. */
export async function inspect(page: Page, name: string): Promise<void> {
  await expand(page)
  await text(page, 'body')
  await page.evaluate(axe.source)
  for (const [size, colorScheme] of [
    [PHONE, 'dark'],
    [DESK, 'light'],
  ] as const) {
    await page.setViewportSize(size)
    await page.emulateMedia({ colorScheme })
    const pictures = process.env.QUORATE_PICTURES
    if (pictures) await page.screenshot({ path: join(pictures, `${name}-${size.width}.png`), fullPage: true, caret: 'initial' })
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width, `the width of ${name}`)
    const { violations } = await page.evaluate<axe.AxeResults>('axe.run({ preload: false })')
    assert.deepEqual(
      violations.map(({ id, nodes }) => `${name}: ${id}: ${nodes[0]?.html}`),
      [],
    )
  }
}
