/** A folder to work in, and processes on the loopback address. Both end with the tests. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** Only so that nothing hangs: no test judges speed. */
export const LIMIT_MS = 120_000

export const binary = process.env.QUORATE_BIN as string
const folder = mkdtempSync(join(tmpdir(), 'quorate-web-'))
const running: ChildProcess[] = []

const env: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(QUORATE|GIT)_/.test(name))),
  PATH: `${dirname(binary)}:${process.env.PATH}`,
  QUORATE_CONFIG: join(folder, 'contexts.toml'),
  QUORATE_TRUST_DIR: join(folder, 'trust'),
  XDG_CACHE_HOME: join(folder, 'cache'),
  QUORATE_TIMEOUT: '60s',
}

process.on('exit', () => {
  for (const child of running) child.kill()
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
})

export const path = (name: string) => join(folder, name)
export const read = (name: string) => readFileSync(path(name), 'utf8')

export function write(name: string, content: string | Uint8Array): string {
  mkdirSync(dirname(path(name)), { recursive: true })
  writeFileSync(path(name), content)
  return path(name)
}

/** Runs commands as a user types them. Gives what they print; if they are to fail, the error too. */
export function sh(commands: string, code = 0): string {
  const ran = spawnSync('bash', ['-ec', commands], { cwd: folder, env, encoding: 'utf8', timeout: 3 * LIMIT_MS })
  assert.equal(ran.status, code, `${commands}\n${ran.stdout}${ran.stderr}`)
  return code === 0 ? ran.stdout : ran.stdout + ran.stderr
}

export async function until<T>(probe: () => T | Promise<T>, what: () => string): Promise<NonNullable<T>> {
  for (const end = Date.now() + LIMIT_MS; Date.now() < end; await sleep(50)) {
    const found = await probe()
    if (found) return found
  }
  assert.fail(what())
}

/** Leaves a command running, once it has printed something that matches. */
export async function start(command: string, ready: RegExp) {
  const child = spawn('bash', ['-c', `exec ${command}`], { cwd: folder, env })
  running.push(child)
  let said = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (bytes) => {
      said += bytes
    })
  const probe = () => {
    assert.equal(child.exitCode, null, `${command}: ${said}`)
    return ready.exec(said)?.[0]
  }
  return { child, found: await until(probe, () => `${command}: ${said}`) }
}

export async function stop(children = running): Promise<void> {
  const alive = children.filter((child) => child.exitCode === null && child.signalCode === null)
  await Promise.all(alive.map((child) => child.kill() && once(child, 'exit')))
}

export const startConsole = async (options = '') => (await start(`quorate console ${options}`, /http:\S+(?=\n)/)).found

/** Below the ports that the system takes for outgoing connections. */
let nextPort = randomInt(10_000, 30_000)

export async function freePort(): Promise<number> {
  const port = nextPort++
  const server = createServer().listen(port, '127.0.0.1')
  if (!(await once(server, 'listening').catch(() => null))) return freePort()
  await once(server.close(), 'close')
  return port
}

/** A cluster with access control in `out`, whose nodes serve the page. Commands are those of its operator from now on. */
export async function startCluster(
  consoleSettings: string[] = [],
  ids = [1, 2, 3],
  out = 'c',
  create = 'init --name ledger.example/prod',
) {
  const nodes = []
  for (const id of ids) nodes.push({ id, ports: [await freePort(), await freePort(), await freePort()] })
  const named = nodes.map(({ id, ports }) => `--node ${id}=127.0.0.1:${ports.join(':')}`)
  sh(`quorate ${create} --out ${out} --listen 127.0.0.1 ${named.join(' ')}`)
  Object.assign(env, {
    QUORATE_ENDPOINTS: nodes.map(({ ports }) => `https://127.0.0.1:${ports[0]}`).join(),
    QUORATE_POLICY: `${out}/client/default.policy,${out}/client/_system.policy`,
    QUORATE_CACERT: `${out}/client/authority.crt`,
    QUORATE_CERT: `${out}/operator/operator.crt`,
    QUORATE_CERT_KEY: `${out}/operator/operator.key`,
  })
  const started = nodes.map(async ({ id, ports }) => {
    const config = path(`${out}/node-${id}/quorate.toml`)
    appendFileSync(config, `\n[console]\nlisten = "127.0.0.1:0"\n${consoleSettings[id - 1] ?? ''}\n`)
    const { child, found } = await start(`quorate server --until-stdin-closes --config ${config}`, /http:\S+\/console\//)
    await until(
      async () => (await fetch(`http://127.0.0.1:${ports[2]}/readyz`).catch(() => null))?.ok,
      () => `node ${id} is not ready`,
    )
    return { child, url: found }
  })
  type Node = Awaited<(typeof started)[number]>
  return (await Promise.all(started)) as [Node, Node, Node]
}

/** Returns the address of the new node's console. */
export async function addNode(id: number): Promise<string> {
  const ports = [await freePort(), await freePort(), await freePort()]
  sh(`quorate member invite --authority c/authority --host 127.0.0.1:${ports.join(':')} --out invitation
    quorate join --invite invitation --dir node-${id}; sed -i 's/0[.]0[.]0[.]0/127.0.0.1/' node-${id}/quorate.toml`)
  appendFileSync(path(`node-${id}/quorate.toml`), '\n[console]\nlisten = "127.0.0.1:0"\n')
  const { found } = await start(`quorate server --until-stdin-closes --config node-${id}/quorate.toml`, /http:\S+\/console\//)
  sh(`quorate member add ${id} --promote`)
  env.QUORATE_ENDPOINTS += `,https://127.0.0.1:${ports[0]}`
  return found
}

/** Before a command that is run with this API key. */
export const withKey = (file: string) => `env -u QUORATE_CERT -u QUORATE_CERT_KEY QUORATE_API_KEY_FILE=${file}`
