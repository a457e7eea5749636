// An identity provider on this machine: oidc-provider, with a client for each job and two for people: `quorate`, and
// `strict`, which needs the secret `made-up` and PKCE. It prints its URL, and then
// one line for each line on standard input:
//
//   <job> <audience> [<algorithm>]   a token, which it gets from itself as the job would
//   groups <person> [<group>...]     sets the groups of a person
//   confirm <person> <user code>     confirms a device code, in place of the person's browser
//   hold                             waits until a refresh token has been replaced, and withholds the response
//   release                          sends that response
//
// A job of `team/app` can also ask for a token as on GitHub Actions: `GET /actions?…&audience=<audience>` with the bearer `job`.
import { createHash, generateKeyPairSync } from 'node:crypto'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import Provider from 'oidc-provider'

const jobs = ['team/app', 'team/other']
const groups = new Map()
const keys = [
  ['ec', { namedCurve: 'P-256' }],
  ['ec', { namedCurve: 'P-384' }],
  ['rsa', { modulusLength: 2048 }],
  ['ed25519', {}],
].map(([type, options]) => generateKeyPairSync(type, options).privateKey.export({ format: 'jwk' }))
const server = createServer()
await new Promise((listening) => server.listen(0, '127.0.0.1', listening))
const url = `http://127.0.0.1:${server.address().port}`

const provider = new Provider(process.env.ISSUER ?? url, {
  clients: [
    ...jobs.map((job) => ({
      client_id: job,
      client_secret: 'secret',
      token_endpoint_auth_method: 'client_secret_post',
      grant_types: ['client_credentials'],
    })),
    {
      client_id: 'quorate',
      token_endpoint_auth_method: 'none',
      grant_types: ['urn:ietf:params:oauth:grant-type:device_code', 'refresh_token'],
    },
    {
      client_id: 'strict',
      client_secret: 'made-up',
      token_endpoint_auth_method: 'client_secret_post',
      grant_types: ['urn:ietf:params:oauth:grant-type:device_code', 'refresh_token'],
    },
  ].map((client) => ({ ...client, redirect_uris: [], response_types: [] })),
  // ID tokens are short-lived, so that a test sees several renewals.
  ttl: { ClientCredentials: 300, IdToken: 8, AccessToken: 300, DeviceCode: 300, Grant: 300, RefreshToken: 300 },
  jwks: { keys },
  claims: { email: ['email'], groups: ['groups'] },
  conformIdTokenClaims: false,
  rotateRefreshToken: true,
  findAccount: (_, id) => ({
    accountId: id,
    claims: () => ({ sub: id, email: `${id}@corp.example`, groups: groups.get(id) }),
  }),
  features: {
    clientCredentials: { enabled: true },
    deviceFlow: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: {
      enabled: true,
      // The resource is `urn:<algorithm>:<audience>`, with the audience in hex digits because it may have no "#".
      getResourceServerInfo: (_, resource) => ({
        scope: '',
        audience: Buffer.from(resource.split(':')[2], 'hex').toString(),
        accessTokenTTL: 300,
        accessTokenFormat: 'jwt',
        jwt: { sign: { alg: resource.split(':')[1] } },
      }),
    },
  },
  extraTokenClaims: (_, token) => ({ repository: token.clientId, ref: 'refs/heads/main' }),
})

// oidc-provider ignores PKCE in the device flow, so this enforces it as Keycloak does.
let challenge
provider.use(async (ctx, next) => {
  await next()
  if (ctx.oidc?.client?.clientId !== 'strict' || ctx.status !== 200) return
  const { code_challenge, code_challenge_method, device_code, code_verifier = '' } = ctx.oidc.body
  const refuse = (error) => Object.assign(ctx, { status: 400, body: { error } })
  if (ctx.oidc.route === 'device_authorization') {
    challenge = code_challenge
    if (code_challenge_method !== 'S256') refuse('invalid_request')
  }
  if (device_code && createHash('sha256').update(code_verifier).digest('base64url') !== challenge) refuse('invalid_grant')
})

let onRefresh, release
provider.use(async (ctx, next) => {
  await next()
  if (!onRefresh || ctx.oidc?.body?.grant_type !== 'refresh_token') return
  onRefresh()
  onRefresh = undefined
  await new Promise((resolve) => (release = resolve))
})

async function token(job, audience, algorithm = 'ES256') {
  const body = new URLSearchParams({
    grant_type: 'client_credentials',
    client_id: job,
    client_secret: 'secret',
    resource: `urn:${algorithm}:${Buffer.from(audience).toString('hex')}`,
  })
  const answer = await fetch(`${url}/token`, { method: 'POST', body })
  return (await answer.json()).access_token
}

async function confirm(accountId, userCode) {
  const code = await provider.DeviceCode.findByUserCode(userCode.replace('-', ''))
  const grant = new provider.Grant({ accountId, clientId: code.clientId })
  grant.addOIDCScope(code.params.scope)
  await Object.assign(code, { accountId, scope: code.params.scope, grantId: await grant.save() }).save()
}

// With the variable ISSUER, it runs behind the proxy of company.js.
provider.proxy = 'ISSUER' in process.env
const serve = provider.callback()
let hasFailed = false
server.on('request', async (request, response) => {
  const asked = new URL(request.url, url)
  if (asked.pathname !== '/actions') return serve(request, response)
  const known = request.headers.authorization === 'Bearer job'
  // GitHub's token service fails now and then, so this one fails once if the URL asks for that.
  if (known && asked.searchParams.has('flaky') && !hasFailed) {
    hasFailed = true
    return response.writeHead(503).end()
  }
  response.writeHead(known ? 200 : 401, { 'content-type': 'application/json' })
  response.end(known ? JSON.stringify({ value: await token('team/app', asked.searchParams.get('audience')) }) : '{}')
})
console.log(url)

for await (const line of createInterface({ input: process.stdin })) {
  const [first, ...rest] = line.split(' ')
  if (first === 'groups') groups.set(rest[0], rest.slice(1))
  if (first === 'confirm') await confirm(...rest)
  if (first === 'hold') await new Promise((resolve) => (onRefresh = resolve))
  if (first === 'release') release()
  console.log(jobs.includes(first) ? await token(first, ...rest) : 'done')
}
process.exit(0)
