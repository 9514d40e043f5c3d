// These tests compare what pages say with what clients get. They have their own nodes, because they freeze and restart them.
import assert from 'node:assert/strict'
import { dialog, go, inspect, page, press, region, result, row, shows, test } from './browser.js'
import { dashboard, healthy } from './cluster.js'
import { Agent, eventually } from './nodes.js'

const start = (name: string, ...flags: string[]) =>
  new Agent(name, ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', ...flags]).ready()

let node: Agent
let later: Agent

async function open(agent: Agent, path: string): Promise<void> {
  await page.goto('about:blank')
  await page.goto(`http://${agent.listeners.admin}/ui/#/${path}`)
}

const remove = (key: string) => node.call('DELETE', `/v1/kv/gateway/${key}?timeout=3m`)
const serves = (path: string, response: RegExp) => eventually(async () => assert.match(await node.get(path), response))
const responding = (path: string, body: string) => ({ path, respond: { body } })
const explained = region('Explain a URL')
const revisions = region('Revisions')

async function explain(url: string): Promise<void> {
  await page.getByLabel('URL', { exact: true }).fill(url)
  await press('Explain')
}

async function undo(reason: string): Promise<void> {
  await revisions.getByRole('button', { name: reason }).press('Enter')
  await press('Undo this change')
}

test('a disabled route is listed and named', async () => {
  node = await start('early')
  await node.set({ 'routes/blog': { ...responding('/news', 'news'), enabled: false } })
  await open(node, 'routes')
  await shows(row('blog'), 'disabled')
  await explain('/news')
  await shows(explained, /404.*Route blog is disabled/)
  await serves('/news', /^404/)
})

test('a URL needs no scheme, and may be that of a WebSocket', async () => {
  await node.set({ 'routes/cart': { hosts: ['127.0.0.1'], path: '/cart/{id}', backends: [healthy] } })
  await explain(`${node.listeners.http}/cart/1`)
  await shows(explained, 'Cluster cart gets GET /cart/1')
  await explain(`ws://${node.listeners.http}/cart/2`)
  await shows(explained, 'Cluster cart gets GET /cart/2')
  await serves('/cart/2', /^200 backend/)
})

test('an explanation follows the deletion of its route', async () => {
  await remove('routes/cart')
  await shows(explained, 'responds with 404')
  await serves('/cart/2', /^404/)
})

test('the history finds a deleted route by its id', async () => {
  await go('History')
  await page.getByRole('searchbox').fill('Cart')
  await press('Filter')
  await eventually(async () => assert.equal(await revisions.locator('li').count(), 2))
  await shows(page.locator('.diff caption'), 'gateway/routes/cart delete')
})

test('an undo keeps later changes', async () => {
  await node.set({ 'routes/shop': responding('/shop', 'good') }, 'Open the shop')
  await node.set({ 'routes/shop': responding('/shop', 'bad'), 'secrets/s': { value: 'x' } }, 'Break the shop')
  await node.set({ 'routes/help': responding('/help', 'help') }, 'Add help')
  await open(node, 'history')
  await undo('Break the shop')
  await shows(dialog, /changes 1 key.*stay as they are: gateway\/secrets\/s/)
  await press('Undo')
  await shows(result, /is live on/)
  await serves('/shop', /^200 good/)
  await serves('/help', /^200 help/)
})

test(
  'an undo is refused if its key has changed since',
  async () => {
    await node.set({ 'routes/help': responding('/help', 'better') })
    await undo('Add help')
    await shows(result, 'a later one has changed gateway/routes/help')
    await serves('/help', /^200 better/)
  },
  /status of 412/,
)

test(
  'an undo that opens requests must be accepted',
  async () => {
    const office = { path: '/office', backends: [healthy] }
    await node.set({ 'routes/office': office })
    await node.set({ 'routes/office': { ...office, ipAllowList: ['10.0.0.0/8'] } }, 'Close the office')
    await open(node, 'history')
    await undo('Close the office')
    await shows(dialog.getByRole('alert'), /past an access rule.*ipAllowList/)
    await serves('/office', /^403/)
    await dialog.getByLabel('Open these requests').press('Space')
    await press('Undo')
    await serves('/office', /^200/)
  },
  /status of 422/,
)

test('a node that joined later says where its history begins', async () => {
  later = await start('later', '--join', await node.createToken('tokens', { role: 'edge' }))
  await open(later, 'history')
  await shows(revisions, /history begins after revision [1-9]/)
  assert.doesNotMatch(await revisions.innerText(), /No revision has/)
  await eventually(async () => assert.equal(await later.get('/shop'), '200 good'))
})

test('the history hides the records of a canary', async () => {
  const then = [{ put: { key: 'gateway/routes/shop', value: responding('/shop', 'new') } }]
  await eventually(() => node.call('POST', '/v1/txn?canary=later&manual=1&timeout=3m', { then }))
  await node.call('POST', '/v1/canary/promote?timeout=3m')
  await open(node, 'history')
  await shows(page.locator('ins'), '"new"')
  assert.doesNotMatch(await page.getByRole('main').innerText(), /gateway\/canary|cluster\/outcomes|canary on later/)
  await serves('/shop', /^200 new/)
})

test(
  'a service whose instances all drain is not green, and has a page after its stop',
  async () => {
    await node.set({ 'config/announce': { linger: '1s' } })
    const lease = await node.announce({ routeId: 'pay', instanceId: 'pay-1', path: '/pay', address: healthy })
    await serves('/pay', /^200/)
    await node.call('POST', '/v1/instances/pay/pay-1/drain?timeout=3m')
    await serves('/pay', /^503/)
    await open(node, 'routes')
    await shows(row('/pay'), 'stopped')
    await go('Clusters')
    await shows(row('pay'), 'all draining')
    assert.equal(await row('pay').locator('.good').count(), 0)

    lease.destroy()
    await serves('/pay', /^404/)
    await open(node, 'clusters')
    await shows(row('pay'), 'stopped')
    await go('pay')
    await shows(region('Destinations'), 'This service is stopped')
    await press('Start maintenance')
    await dialog.getByLabel('Reason').fill('A new ledger')
    await dialog.getByRole('button', { name: 'Start maintenance' }).press('Enter')
    await serves('/pay', /^503.*A new ledger/s)
  },
  /status of 404/,
)

test(
  'a page says that the token may not read it',
  async () => {
    const team = { name: 'search', role: 'read', prefixes: ['gateway/routes/search-*'], hosts: ['search.test'] }
    const token = await node.createToken('access', team)
    await page.evaluate((value: string) => sessionStorage.setItem(`grapevine.token:${location.pathname}`, value), token)
    await open(node, 'events')
    await shows(region('Recent events'), 'Your token may not read this')
    await shows(page.getByRole('banner'), 'Live')
    const headers = { Authorization: `Bearer ${token}` }
    assert.equal((await fetch(`http://${node.listeners.admin}/v1/events`, { headers })).status, 403)
    await page.evaluate(() => sessionStorage.clear())
    await page.goto('about:blank')
  },
  /status of 403/,
)

test('the page of a frozen node is marked wherever the reader is', async () => {
  await open(node, '')
  await shows(region('Nodes'), 'up to date')
  const { pid } = await node.call<{ pid: number }>('GET', '/v1/status')
  process.kill(pid, 'SIGSTOP')
  await shows(page.getByRole('banner'), 'Outdated')
  await assert.rejects(fetch(`http://${node.listeners.http}/shop`, { signal: AbortSignal.timeout(100) }))
  assert.doesNotMatch(await region('Nodes').innerText(), /up to date/)
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight))
  const box = await page.getByRole('alert').boundingBox()
  assert.ok(box && box.y >= 0 && (await page.evaluate(() => scrollY)) > 100, 'the warning has scrolled away')
  await inspect('outdated')
  await go('Routes')
  assert.match(await page.getByRole('banner').innerText(), /Outdated/)
  process.kill(pid, 'SIGCONT')
  await shows(page.getByRole('banner'), 'Live')
  await serves('/shop', /^200/)
})

test('the charts mark the time that a restarted node has forgotten', async () => {
  const stats = () => node.call<{ history?: object[]; nodes: { uptimeMs?: number }[] }>('GET', '/v1/stats?history=1')
  await eventually(async () => assert.ok(Number((await stats()).history?.length) >= 2))
  await later.kill()
  later = await start('later')
  await eventually(async () => {
    const [early = 0, restarted = Infinity] = (await stats()).nodes.map((n) => n.uptimeMs)
    assert.ok(early - restarted >= 20_000)
  })
  await open(node, '')
  await shows(page.getByRole('main'), 'The shaded time lacks any requests that later got')
  await region('Requests/s').locator('.gap').waitFor()
  await page.goto(dashboard)
  await Promise.all([node.kill(), later.kill()])
})
