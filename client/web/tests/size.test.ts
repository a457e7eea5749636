/** What the first visit costs. The time is reported, not judged. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect, stopAfterTests, visit } from './browser.js'
import { start } from './machine.js'

const { found: url } = await start('quorate dev --dir c', /http:\S+#secret=\w+(?=\n)/)
stopAfterTests()

test('the first page has less than 580 kB', (t) =>
  visit(url, async (page) => {
    const loaded: PerformanceResourceTiming[] = JSON.parse(await page.evaluate(() => JSON.stringify(performance.getEntries())))
    const sum = (field: 'transferSize' | 'decodedBodySize') => loaded.reduce((sum, one) => sum + (one[field] ?? 0), 0)
    const ready = loaded.find((one) => one.name === 'ready')?.startTime
    t.diagnostic(`${sum('transferSize')} bytes sent, ${sum('decodedBodySize')} unpacked, ready after ${ready?.toFixed()} ms`)
    assert(loaded.some((one) => one.name.endsWith('.wasm')) && sum('transferSize') < 580_000)
    await inspect(page, 'start')
  }))
