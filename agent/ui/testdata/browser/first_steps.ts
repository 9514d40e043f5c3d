// These tests take a new node to a healthy cluster, with what its first page offers.
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { after } from 'node:test'
import { dialog, go, inspect, namesNothing, page, press, region, result, row, screenshot, shows, test } from './browser.js'
import { Agent, atEnd, cleanUp, eventually, listen } from './nodes.js'

after(cleanUp)

const backend = (ms: number): Promise<string> => listen(createServer((_, response) => void setTimeout(() => response.end('ok'), ms)))
await writeFile('site.yaml', `clusters: {catalog: {destinations: {a: "${await backend(8)}"}}}`)
const start = (name: string, ...flags: string[]): Promise<Agent> =>
  new Agent(name, ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', '--config', 'site.yaml', ...flags]).ready()
const first = await start('node-1')
const confirm = (name: string): Promise<void> => dialog.getByRole('button', { name, exact: true }).press('Enter')

test('a new node shows the four uses, with commands to copy', async () => {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await page.goto(`http://${first.listeners.admin}/ui/`)
  await shows(page.locator('.first-steps[open]'), /Add a route.*Join more nodes.*can’t reach.*agent announce.*Start maintenance/)
  if (process.env.GRAPEVINE_SITUATIONS) await page.screenshot({ path: `${process.env.GRAPEVINE_SITUATIONS}/new.png`, fullPage: true })
  await inspect('first steps')
  await press('Copy agent token join')
  await shows(result, 'copied')
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), 'agent token join')
})

test('the focus moves between the buttons of a maintenance', async () => {
  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('Moving')
  await confirm('Start maintenance')
  await shows(page.locator('main button:focus'), 'End maintenance')
  await page.keyboard.press('Enter')
  await confirm('End maintenance')
  await shows(page.locator('main button:focus'), 'Start maintenance')
})

test('the form adds a route', async () => {
  await page.getByLabel('Name').fill('search')
  await page.getByLabel('Path', { exact: true }).fill('/search')
  await page.getByLabel('Backend').fill('ftp://127.0.0.1')
  await press('Review the route')
  await shows(result, 'backends')
  await page.getByLabel('Backend').fill(await backend(30))
  await press('Review the route')
  await confirm('Save')
  await page.getByLabel('Backend').waitFor({ state: 'hidden' })
  await page.getByText('Get started').press('Enter')
  await shows(page.locator('.first-steps[open]'), /agent token join.*agent announce/)
  await page.getByText('Get started').press('Enter')
  assert.equal(await first.get('/search'), '200 ok')
}, /status of 4\d\d/)

test('the clusters of a route, a service and a file are edited, and keep their destinations', async () => {
  await first.announce({ routeId: 'orders', instanceId: 'orders-1', path: '/orders', address: await backend(15) })
  await first.set({ 'routes/catalog': { path: '/catalog', cluster: 'catalog' } })
  for (const id of ['search', 'orders', 'catalog']) {
    await go('Clusters', id)
    await press('Edit')
    await dialog.getByLabel('Value').fill('resilience: {circuitBreaker: on}')
    await confirm('Review')
    await confirm('Save')
    await region('Circuit breaker').waitFor()
    assert.equal(await first.get(`/${id}`), '200 ok')
  }
}, /status of 404/)

test('a split shows its shares', async () => {
  await first.set({ 'routes/shop': { path: '/shop', split: [{ cluster: 'catalog', weight: 4 }, { cluster: 'orders', weight: 1 }] } })
  await go('Routes')
  await shows(row('/shop'), '80% to catalog20% to orders')
})

test('joined nodes serve all requests', async () => {
  const join = await first.createToken('tokens', { role: 'voter' })
  const nodes = [first, ...(await Promise.all(['node-2', 'node-3'].map((name) => start(name, '--join', join))))]
  await go('Overview')
  await shows(page.locator('.heading'), '3 of 3 nodes alive')
  const slowdown = process.env.GRAPEVINE_SCREENSHOTS ? 1 : 10
  for (const node of nodes) {
    for (const [path, pauseMs] of Object.entries({ '/catalog': 80, '/orders': 150, '/search': 250, '/shop': 400 })) {
      await eventually(async () => assert.equal(await node.get(path), '200 ok'))
      const timer = setInterval(() => void node.get(path).catch(() => {}), pauseMs * slowdown)
      atEnd(() => clearInterval(timer))
    }
  }
  await shows(region('Not served').locator('strong'), /^0%$/)
  await namesNothing()
  await screenshot('overview', 'light')
})
