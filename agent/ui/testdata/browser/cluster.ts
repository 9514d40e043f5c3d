// This file starts three nodes with the routes, backends and traffic of a small shop.
import assert from 'node:assert/strict'
import { createServer, request } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { page } from './browser.js'
import { Agent, atEnd, eventually, listen } from './nodes.js'

const start = (name: string, ...flags: string[]) =>
  new Agent(name, ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', ...flags]).ready()

function backend(typicalMs: number, status = 200): Promise<string> {
  return listen(
    createServer(async (_, response) => {
      await setTimeout(typicalMs * (0.5 + Math.random() ** 4 * 3))
      response.writeHead(status).end('backend')
    }),
  )
}

// The ordinary run has one voter, so that a busy machine can't cause an election in the middle of a write.
const voters = process.env.GRAPEVINE_LONG || process.env.GRAPEVINE_SCREENSHOTS ? 3 : 1

export const first = await start('node-1', '--listener', 'backoffice=http://127.0.0.1:0')
const join = await first.createToken('tokens', { role: voters > 1 ? 'voter' : 'edge' })
export const [second, third] = await Promise.all([start('node-2', '--join', join), start('node-3', '--join', join)])
export const nodes = [first, second, third]
await eventually(async () =>
  assert.equal((await first.call<{ cluster: { voters: number } }>('GET', '/v1/status')).cluster.voters, voters),
)
first.token = await first.createToken('access', { name: 'deploy', role: 'admin' })

export const [healthy, broken] = [await backend(8), await backend(1, 503)]
const health = { active: { path: '/health', interval: '1s', unhealthyAfter: 2 } }
const resilience = {
  circuitBreaker: { failureThreshold: 2, minimumThroughput: 2, sampling: '1h', breakDuration: '1h' },
}
const catalog = { path: '/catalog/{**rest}', cluster: 'catalog' }

await first.set(
  {
    'clusters/catalog': { destinations: { a: healthy, b: await backend(8), c: broken }, health },
    'routes/catalog': catalog,
  },
  'Add the catalog',
)
await first.set({ 'routes/search': { path: '/search', backends: [await backend(30)] } }, 'Add the search')
await first.set(
  {
    'clusters/reviews': { destinations: { a: broken }, resilience },
    'routes/reviews': { path: '/reviews/{id}', cluster: 'reviews' },
  },
  'Add reviews',
)
await first.set({ 'routes/status': { path: '/status', respond: { body: 'open' } } }, 'Add a status page')
await first.set(
  { 'routes/www': { hosts: ['www.example.com'], path: '/{**rest}', redirect: { to: 'https://example.com/' } } },
  'Redirect www',
)
await first.set({ 'routes/catalog-old': { ...catalog, order: 10 } }, 'Keep the old catalog route')
await first.set(
  { 'routes/search': { path: '/search/{**query}', methods: ['GET'], backends: [await backend(30)] } },
  'Move the search to its new backend',
)
await first.set(
  {
    'policies/partners': { by: 'caller', limit: 600, quota: { limit: 100_000 } },
    'routes/prices': { path: '/prices', backends: [healthy], credentials: { apiKey: {} }, limits: { rate: 'partners' }, cache: {} },
    'routes/ledger': { path: '/books', listeners: ['backoffice'], backends: [healthy] },
  },
  'Add the prices and the ledger',
)
await first.set(
  { 'requirements/members': { clusters: ['orders'], authenticatedBy: ['consumer:*'], mode: 'observe' } },
  'See who orders without a key',
)
await first.set({ 'clusters/orders': { health, resilience: { circuitBreaker: 'on' } } }, 'Check the health of orders')
for (const [i, node] of nodes.entries()) {
  await node.announce({
    routeId: 'orders',
    instanceId: `orders-${i + 1}`,
    path: '/orders/{**rest}',
    address: await backend(15),
    version: '2.4.1',
  })
}

/** Changes the response of the route offer. params make that a canary or an unconfirmed change. */
export async function tryRoute(respond: object, params: Record<string, string>): Promise<void> {
  const then = [{ put: { key: 'gateway/routes/offer', value: { path: '/offer', respond } } }]
  await first.call('POST', `/v1/txn?${new URLSearchParams({ ...params, timeout: '3m' })}`, { then })
}

/** Starts a manual canary on the third node. That is refused while the node is too busy to respond. */
export const startCanary = (respond: object, message: string): Promise<void> =>
  eventually(() => tryRoute(respond, { canary: third.name, manual: '1', canaryTimeout: '5h', message }))

const traffic = new AbortController()
export const stopTraffic = (): void => traffic.abort()
atEnd(stopTraffic)

async function sendRequests(node: Agent, path: string, pauseMs: number): Promise<void> {
  while (!traffic.signal.aborted) {
    await node.get(path).catch(() => {}) // the tests kill nodes
    await setTimeout(pauseMs * (1.3 + Math.sin(Date.now() / 6000 + pauseMs) / 2))
  }
}

const slowdown = process.env.GRAPEVINE_SCREENSHOTS ? 1 : 20
for (const node of nodes) {
  for (const [path, pauseMs] of Object.entries({ '/catalog/1': 20, '/orders/1': 40, '/search': 70, '/status': 300 })) {
    void sendRequests(node, path, pauseMs * slowdown)
  }
}
void sendRequests(first, '/favicon.ico', 100 * slowdown)
// Only one node sees that this cluster fails.
void sendRequests(second, '/reviews/1', 500)

/**
 * Starts a reverse proxy that serves a node's API below a path, and returns the URL of the dashboard. The proxy gives
 * writes more time, because the machine may be busy.
 */
async function behindProxy(node: Agent): Promise<string> {
  const prefix = '/tools/gateway'
  const proxy = createServer((incoming, response) => {
    const { method, headers, url = '' } = incoming
    if (!url.startsWith(prefix)) return void response.writeHead(404).end()
    const target = new URL(url.slice(prefix.length), `http://${node.listeners.admin}`)
    if (method !== 'GET' && !target.searchParams.has('timeout')) target.searchParams.set('timeout', '3m')
    const outgoing = request(target, { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    )
    incoming.pipe(outgoing).on('error', () => response.destroy())
  })
  return `${await listen(proxy)}${prefix}/ui`
}

export const dashboard = await behindProxy(first)

// A file of tests can't wait for this itself, because the tests of later files would then run first.
await page.goto(dashboard)
