// Prints the npm package's status of each file, one per line. client/python/tests/agreement.py runs it.
// Usage: node ask.mjs RELAY POLICY FILE...
import { readFile } from 'node:fs/promises'
import { Client } from '../../client/web/dist/node.js'

const [relay, policy, ...files] = process.argv.slice(2)
const client = await Client.create({ relay, policy: await readFile(policy) })
for (const file of files) {
  const { status } = await client.ledger('default').check(new Blob([await readFile(file)]))
  console.log(status)
}
