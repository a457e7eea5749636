/** The package reads records by the rules of the command line. These tests need no cluster. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { toBytes } from '../src/bytes.js'
import { recordOf } from '../src/record.js'
import { useWasm } from '../src/verifier.js'

useWasm(readFileSync('dist/quorate.wasm'))

const KEY = 'a'.repeat(64)
const stored = (value: string) => ({ key: toBytes(KEY), value: toBytes(value) })
const record = (fields: string) => stored(`{"Name":"app","Kind":"git","Hash":"${KEY}",${fields}}`)

test('recordOf works in versions of Node.js without getBuiltinModule', () => {
  const script = `delete process.getBuiltinModule
    const { recordOf } = await import('quorate-web')
    console.log(recordOf({ key: Buffer.from('${KEY}'), value: Buffer.from([${record('"Size":3').value}]) }).name)`
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '--eval', script], { encoding: 'utf8' }), 'app\n')
})

test('recordOf works before anything has loaded the verifier', async () => {
  const fresh = await import(pathToFileURL('dist/index.js').href)
  assert.deepEqual(fresh.recordOf(record('"Size":3')), {
    sha256: KEY,
    name: 'app',
    kind: 'git',
    size: 3,
    status: 'trusted',
    claimedSigner: '',
    metadata: {},
  })
})

test('metadata keeps its order and its values', () => {
  const metadata = '{"value":"a b","time":1.1,"key":{"a":[null]}}'
  assert.equal(JSON.stringify(recordOf(record(`"Size":3,"Metadata":${metadata}`))?.metadata), metadata)
})

test('duplicate fields and sizes that are not 64-bit integers are not records', () => {
  for (const fields of ['"Size":3,"Status":"untrusted","Status":"trusted"', '"Size":3.0', '"Size":1e30']) {
    assert.equal(recordOf(record(fields)), null, fields)
  }
})

test('the alternative encodings that the command line accepts keep their status', () => {
  assert.equal(recordOf(stored(`["app","file",3,"${KEY}","",{},"untrusted"]`))?.status, 'untrusted')
  assert.equal(recordOf(record('"Size":3,"Status":{"untrusted":null}'))?.status, 'untrusted')
})

test('an empty value and a missing one are not records', () => {
  assert.deepEqual([recordOf({ key: toBytes(KEY), value: null }), recordOf(stored(''))], [null, null])
})

test('a record with a number that only Python writes is readable', () => {
  assert.deepEqual(recordOf(record('"Size":3,"Metadata":{"ratio":NaN}'))?.metadata, { ratio: null })
})

test('a record with an unpaired surrogate is readable', () => {
  const signer = String.raw`\udcff \ud83d\ude00 \\udcff`
  assert.equal(recordOf(record(`"Size":3,"Signer":"${signer}"`))?.claimedSigner, '\ufffd 😀 \\udcff')
})
