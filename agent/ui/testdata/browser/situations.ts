// These tests stage bad situations on three nodes. The first screen must name each, and none while all is well.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { rm, statfs, symlink, writeFile } from 'node:fs/promises'
import { createServer, type RequestListener } from 'node:http'
import { after } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { firstScreenNames, go, namesNothing, page, region, shows, test } from './browser.js'
import { cleanUp, eventually, listen } from './nodes.js'
import { cutConnections, startRelayed } from './relay.js'

after(cleanUp)

await symlink(process.env.SMALL_DISK ?? '', 'gw-3')
const voter = await startRelayed('gw-1')
const join = await voter.createToken('tokens', { role: 'edge' })
const [viewed, third] = await Promise.all([startRelayed('gw-2', '--join', join), startRelayed('gw-3', '--join', join)])
const backend = (serve: RequestListener): Promise<string> => listen(createServer(serve))
const working = await backend(({ url }, response) => {
  if (url !== '/shop/endless') response.writeHead(url === '/shop/missing' ? 404 : 200).end()
})
const hanging = await backend(() => {})

/** Sends requests to all nodes until the returned function is called. patience returns when a client gives up. */
function sendRequests(path: (n: number) => string, patience: (n: number) => number, key = 'right'): () => void {
  let n = 0
  const timer = setInterval(() => {
    const node = [voter, viewed, third][++n % 3]
    const options = { headers: { 'X-API-Key': key }, signal: AbortSignal.timeout(patience(n)) }
    fetch(`http://${node?.listeners.http}${path(n)}`, options)
      .then((response) => response.text())
      .catch(() => {})
  }, 100)
  return () => clearInterval(timer.unref())
}

const patient = (): number => 600_000

async function remove(keys: string[]): Promise<void> {
  await voter.call('POST', '/v1/txn?wait=all&timeout=3m', { then: keys.map((key) => ({ delete: { key: `gateway/${key}` } })) })
}

/** Adds a test in which the route with a name gets requests. Each begins and ends with its own keys. */
function routeTest(name: string, route: object, keys: Record<string, object>, problem: RegExp, patience = patient, key?: string): void {
  test(name, async () => {
    const values = { ...keys, [`routes/${name}`]: { path: `/${name}`, ...route } }
    await voter.set(values)
    const stop = sendRequests(() => `/${name}`, patience, key)
    await firstScreenNames(name, problem).finally(stop)
    await remove(Object.keys(values))
  })
}

await voter.set({
  'routes/shop': { path: '/shop/{page}', backends: [working], timeout: '10m' },
  'consumers/ann': { keys: [createHash('sha256').update('right').digest('hex')], routes: ['*'] },
})
const pageOf = (n: number): string => ['endless', 'missing', 'missing'][n % 20] ?? 'cart'
const stopShop = sendRequests(
  (n) => (n % 20 === 5 ? '/no/route' : `/shop/${pageOf(n)}`),
  (n) => (pageOf(n) === 'endless' ? 300 : patient()),
)
after(stopShop)

test('healthy traffic is no problem, and the charts begin before the page was opened', async () => {
  await eventually(async () => assert.ok((await viewed.call<{ history?: [] }>('GET', '/v1/stats?history=1')).history?.length))
  // A page may load for longer than the first step of the history. The history grows with each attempt.
  await eventually(async () => {
    await page.goto(`http://${viewed.listeners.admin}/ui/`)
    const since = await region('Requests/s').locator('.times span').first().innerText()
    const lastHour = await page.evaluate(() =>
      Array.from({ length: 3600 }, (_, i) => new Date(performance.timeOrigin - (i + 1) * 1000).toTimeString().slice(0, 8)),
    )
    assert.ok(lastHour.includes(since), `the chart begins at ${since}, and the page was opened a second after ${lastHour[0]}`)
  })
  await shows(region('Not served'), /abandoned/)
  await namesNothing()
})

const keyed = { backends: [working], credentials: { apiKey: {} } }
let flips = 0
const flapping = await backend((request, response) => response.writeHead(request.url === '/health' && flips++ % 6 < 3 ? 503 : 200).end())
const slow = await backend((_, response) => void setTimeout(1500).then(() => response.end()))

routeTest('hanging', { backends: [hanging] }, {}, /critical.*Route hanging is failing.*abandoned/, () => 300)
routeTest('refusing', { backends: ['http://127.0.0.1:1'] }, {}, /critical.*Route refusing is failing.*no_healthy_destination/)
routeTest('slow', { backends: [slow], timeout: '20s' }, {}, /Route slow is slow.*the median is/)
routeTest(
  'flapping',
  { cluster: 'flapping' },
  { 'clusters/flapping': { destinations: { a: working, b: flapping }, health: { active: { path: '/health', interval: '1s', unhealthyAfter: 1, healthyAfter: 1 } } } },
  /of flapping fails repeatedly/,
)
routeTest('keys', keyed, {}, /Route keys is refusing.*credentials_wrong/, patient, 'wrong')
routeTest('quota', { ...keyed, limits: { rate: 'one' } }, { 'policies/one': { by: 'caller', quota: { limit: 1 } } }, /Route quota is refusing.*quota_exceeded/)
routeTest(
  'queue',
  { cluster: 'queue' },
  { 'clusters/queue': { destinations: { a: hanging }, maxConnections: 1, queue: { size: 1 } } },
  /critical.*Route queue is failing.*queue_full/,
)

const erring = await backend((_, response) => response.writeHead(500).end())

test('a destination that answers only 500 is not green', async () => {
  await voter.set({ 'routes/erring': { path: '/erring', backends: [erring] } })
  for (let i = 0; i < 3; i++) await viewed.get('/erring')
  await go('Clusters', 'erring')
  await shows(region('Destinations'), 'failing gw-2its last 3 responses had a 5xx status')
  await go('Overview')
  await remove(['routes/erring'])
})

test('a certificate that can’t be renewed', async () => {
  await namesNothing()
  await voter.set({ 'config/acme': { hosts: ['shop.example.com'], directory: working } })
  await firstScreenNames('certificate', /Certificate problem.*shop.example.com/)
  await remove(['config/acme'])
})

test('the title of an alarm says what is wrong', async () => {
  await third.call('PUT', '/v1/maintenance?local=1')
  await firstScreenNames('alarm', /Local maintenance: gw-3/)
  await third.call('DELETE', '/v1/maintenance?local=1')
})

test('a full disk', async () => {
  const { bavail, bsize } = await statfs('gw-3')
  await writeFile('gw-3/filler', Buffer.alloc(bavail * bsize - (4 << 20)))
  await firstScreenNames('disk', /warning.*Disk full: gw-3/)
  await rm('gw-3/filler')
})

test('a blocked client is listed with its reason as text', async () => {
  await voter.call('POST', '/v1/blocks', { clients: ['203.0.113.7'], reason: '<b>scraping</b>' })
  await shows(region('Blocked clients'), /203\.0\.113\.7.*<b>scraping<\/b>/)
})

test('a node that is behind', async () => {
  cutConnections(true)
  const body = createHash('shake256', { outputLength: 8000 }).digest('hex') // too large for a packet
  await voter.call('PUT', '/v1/kv/gateway/routes/large?timeout=3m', { path: '/large', respond: { body } })
  await firstScreenNames('behind', /Node behind: .*gw-3/)
  cutConnections(false)
})

test('a dead node', async () => {
  await third.kill()
  await firstScreenNames('dead', /warning.*Node down: gw-3/)
})

test('a lost quorum, and then a node that reaches no other one', async () => {
  const worst = region('Needs attention').locator('li').first()
  const fourth = await startRelayed('gw-4', '--join', join) // while it runs, the viewed node is not cut off
  await shows(region('Nodes'), 'gw-4')
  await voter.kill()
  await firstScreenNames('quorum', /^criticalWrites have stopped/)
  await shows(worst, 'Writes have stopped')
  await fourth.kill()
  await shows(worst, 'This node reaches no other node')
})
