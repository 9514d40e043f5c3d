// These tests break six healthy sites, most in ways that leave no failing route. Each site has its own node, and all break
// together, because an outage is reported only after 30 seconds.
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { get } from 'node:https'
import { after } from 'node:test'
import { firstScreenNames, inspect, namesNothing, page, press, region, result, shows, test } from './browser.js'
import { Agent, atEnd, cleanUp, eventually, listen } from './nodes.js'

after(cleanUp)

const ca = await readFile('ca.pem')
const backend = (status: number): Promise<string> => listen(createServer((_, response) => response.writeHead(status).end()))
const [working, empty] = [await backend(200), await backend(404)]

const setCertificate = async (node: Agent, file: string): Promise<void> => node.set({ 'certs/site': { cert: await readFile(file, 'utf8') } })
const deploy = (node: Agent, address: string): Promise<void> => node.set({ 'routes/shop': { path: '/shop', backends: [address] } })
const open = (node: Agent): Promise<unknown> => page.goto(`http://${node.listeners.admin}/ui/`)

/** Starts a node, with clients that keep coming. */
async function site(name: string, setUp: (node: Agent) => Promise<unknown> = (node) => deploy(node, working)): Promise<Agent> {
  const node = await new Agent(name, ['--http', '127.0.0.1:0', '--https', '127.0.0.1:0', '--admin', '127.0.0.1:0']).ready()
  node.token = await node.createToken('access', { name: 'deploy', role: 'admin' })
  await setCertificate(node, 'admin.pem')
  await setUp(node)
  const options = { ca, agent: false, headers: { host: 'localhost' } }
  const timer = setInterval(() => get(`https://${node.listeners.https}/shop`, options, (r) => r.resume()).on('error', () => {}), 250)
  atEnd(() => clearInterval(timer))
  return node
}

let announcement: { destroy(): void } | undefined

async function announce(node: Agent): Promise<void> {
  announcement = await node.announce({ routeId: 'shop', instanceId: 'shop-1', path: '/shop', address: working })
}

let sick = false
const checked = await listen(createServer(({ url }, response) => response.writeHead(sick ? (url === '/health' ? 404 : 503) : 200).end()))

const deployCluster = (node: Agent, health?: object): Promise<void> =>
  node.set({
    'routes/shop': { path: '/shop', cluster: 'store' },
    'clusters/store': {
      destinations: { a: checked },
      health,
      resilience: { circuitBreaker: { failureThreshold: 2, minimumThroughput: 2, sampling: '1h', breakDuration: '1h' } },
    },
  })

const sites = await Promise.all([site('certificate'), site('deleted'), site('crashed', announce), site('deployed'), site('blocked'), site('failing', deployCluster)])
const [certificate, deleted, crashed, deployed, blocked, failing] = sites

test('the sites have no problems until they break', async () => {
  for (const node of sites) {
    await open(node)
    await shows(region('Requests/s'), '2xx')
    await namesNothing()
  }
  for (const node of sites) {
    await eventually(async () => {
      const { history = [] } = await node.call<{ history?: { share2xx?: number }[] }>('GET', '/v1/stats?history=1')
      assert.ok(history.filter((point) => point.share2xx).length >= 2)
    })
  }
  await setCertificate(certificate, 'other.pem')
  await deleted.call('DELETE', '/v1/kv/gateway/routes/shop?timeout=3m')
  sick = true
  // On a slow machine, checks of the healthy backend would time out, so they begin only now.
  await deployCluster(failing, { active: { path: '/health', interval: '10s', timeout: '10s' } })
  announcement?.destroy()
  await deploy(deployed, empty)
  await blocked.call('POST', '/v1/blocks?timeout=3m', { clients: ['0.0.0.0/0'], confirm: true })
})

function outageTest(name: string, node: Agent, cause: RegExp): void {
  test(name, async () => {
    await open(node)
    await firstScreenNames(node.name, new RegExp(`^critical.*for \\d+ .*${cause.source}`))
    await eventually(async () => assert.equal(await region('Needs attention').locator('li', { hasText: 'are not served' }).count(), 1))
    await shows(region('Needs attention'), 'host localhost')
    await shows(region('Not served').locator('strong'), node === certificate ? '–' : '100%')
  })
}

outageTest('a wrong certificate', certificate, /handshake.*certs\/site.*token:deploy/)
outageTest('a deleted route', deleted, /no_route.*routes\/shop.*token:deploy/)
outageTest('a crashed service', crashed, /no_(route|healthy_destination)/)
outageTest('a block of everybody', blocked, /client_blocked.*blocks.*token:deploy/)
outageTest('a deployment that answers only 404', deployed, /status 404.*routes\/shop.*token:deploy/)

test('an outage links to its change, and ends when clients are served', async () => {
  await inspect('outage')
  await region('Needs attention').locator('a[href*="history"]').first().press('Enter')
  await shows(page.locator('ins'), empty)
  await deploy(deployed, working)
  await open(deployed)
  await namesNothing()
})

test('a failing backend is one entry, with the deepest cause and folded parts', async () => {
  await open(failing)
  await firstScreenNames('merged', /^criticalClients of.*not servedThe health check of \S+ gets 404.*for \d+ \w+, .*Route shop is failing.*breaker of store/)
  await eventually(async () => assert.equal(await region('Needs attention').locator('li', { hasText: /shop|store/ }).count(), 1))
  const part = page.getByRole('link', { name: /circuit breaker of store/ })
  assert.equal(await part.isVisible(), false)
  await region('Needs attention').locator('summary').press('Enter')
  await page.waitForResponse(/v1\/stats/) // a refresh must not fold them again
  await part.waitFor()
  await inspect('merged')
})

test('the page of its cluster has the traffic, the routes and why the breaker is open', async () => {
  await page.getByRole('link', { name: /circuit breaker of store/ }).press('Enter')
  await shows(page.locator('.notice'), /circuit breaker is open on failing: .*failed/)
  await shows(region('Routes').locator('tr'), /^shop.*100%/)
  await shows(region('Requests/s'), '5xx')
  await shows(region('Not served').locator('strong'), '100%')
  await shows(region('Latency p99').locator('strong'), /\d/)
  if (process.env.GRAPEVINE_SITUATIONS) await page.screenshot({ path: `${process.env.GRAPEVINE_SITUATIONS}/cluster.png`, fullPage: true })
  await inspect('failing cluster')
})

test('an intended outage is dismissed', async () => {
  await open(deleted)
  await press('Dismiss as intended')
  await press('Dismiss on all nodes')
  await shows(result, /Dismissed.*route:shop/)
  await namesNothing()
})
