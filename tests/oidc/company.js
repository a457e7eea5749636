// The services that docs/operations/deployment.md expects of a company, behind one HTTPS port: https://sso.example and
// https://ci.example, which are each a provider.js, and https://s3.example. A member of the group `security` confirms every login.
// Usage: node company.js CERTIFICATE KEY OBJECT_STORE_BINARY. Once it listens, it prints the bucket and its credentials.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import { createInterface } from 'node:readline'
import { buffer } from 'node:stream/consumers'

const [certificate, key, objectStore] = process.argv.slice(2)

async function start(command, args, env = {}) {
  const child = spawn(command, args, { env: { ...process.env, ...env }, stdio: ['pipe', 'pipe', 'inherit'] })
  const [line] = await once(createInterface({ input: child.stdout }), 'line')
  const [url, ...rest] = line.split(' ')
  return { input: child.stdin, url, rest }
}

const provider = (host) => start(process.execPath, ['provider.js'], { ISSUER: `https://${host}` })
const services = {
  'sso.example': await provider('sso.example'),
  'ci.example': await provider('ci.example'),
  's3.example': await start(objectStore, []),
}
services['sso.example'].input.write('groups person security\n')

const server = createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, async (incoming, outgoing) => {
  const service = services[incoming.headers.host]
  const headers = { ...incoming.headers, 'x-forwarded-proto': 'https' }
  const [response] = await once(incoming.pipe(request(service.url + incoming.url, { method: incoming.method, headers })), 'response')
  const body = await buffer(response)
  if (incoming.url === '/device/auth') service.input.write(`confirm person ${JSON.parse(body).user_code}\n`)
  outgoing.writeHead(response.statusCode, response.headers).end(body)
})
server.listen(443, () => console.log(...services['s3.example'].rest))
