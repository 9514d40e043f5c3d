// These tests visit each page, and change no route.
import assert from 'node:assert/strict'
import { dialog, dismiss, press, go, inspect, page, region, result, row, screenshot, shows, test } from './browser.js'
import { broken, first, nodes } from './cluster.js'
import { eventually } from './nodes.js'

test('the overview shows all nodes, and failures that only another node sees', async () => {
  for (const { name } of nodes)
    await shows(page.getByRole('article', { name }), /Req\/s[0.]*[1-9].*Certificate expires in/)
  for (const name of ['Requests/s', 'Not served', 'Latency p99', 'Open connections'])
    await shows(region(name).locator('strong'), /[1-9]/)
  await shows(region('Needs attention').locator('li'), /circuit breaker of reviews is open.*on node-2/)
  await inspect('overview')
})

test('the charts have axes and status classes, and describe the change under the pointer', async () => {
  const requests = region('Requests/s')
  await shows(requests, /2xx [\d.]+4xx [\d.]+5xx [\d.]+/)
  await shows(region('Not served').locator('.values'), /^\d+0%\d+%0$/)
  await first.set({ 'clusters/spare': { destinations: { a: broken } } }, 'Add a spare cluster')
  await eventually(async () => {
    await requests.scrollIntoViewIfNeeded()
    const box = await requests.locator('.mark').first().boundingBox()
    assert.ok(box)
    await page.mouse.move(box.x + box.width / 2, box.y + box.height / 2)
    assert.match(await page.locator('.caption').innerText(), /^At [\d:]+ revision \d+ by token:deploy \(Add a spare/)
  })
  assert.equal(await page.locator('.cursor').count(), 4)
  await page.mouse.move(0, 0)
  await shows(page.locator('.caption'), 'Dashed lines')
  await screenshot('problems', 'light')
})

test('the routes have their state and traffic, and a URL is explained', async () => {
  await go('Routes')
  await shows(row('catalog-old'), 'shadowedroute "catalog" gets all its requests')
  await shows(row('/orders/'), 'announced')
  await shows(row('/reviews/'), '100%')
  await page.getByLabel('URL', { exact: true }).fill('https://example.com/catalog/42')
  await press('Explain')
  await shows(region('Explain a URL'), 'Cluster catalog gets GET /catalog/42')
  await screenshot('routes', 'dark')
  await inspect('routes')
  await press('Not served')
  await shows(row('').first(), 'reviews')
  await press('Not served')
  await page.getByLabel('Health').selectOption('failing')
  await shows(row('').first(), /^reviews.*failing100% of the requests fail with circuit_open/)
  await page.getByLabel('Health').selectOption('')
})

test('the routes show their features, listeners and policies', async () => {
  await shows(row('/prices'), 'API key · limit partners · cache')
  await shows(region('Listeners').locator('tr'), /backoffice127.0.0.1:\d+1 route$/)
  await shows(region('Policies').locator('tr'), 'partnersby caller600 in 1mon each node100,000 in a month1 route')
  await page.getByLabel('URL', { exact: true }).fill(`http://${first.listeners.backoffice}/books`)
  await press('Explain')
  await shows(region('Explain a URL'), /Cluster ledger gets.*Listener: backoffice/)
  await page.getByLabel('Listener', { exact: true }).selectOption('http')
  await press('Explain')
  await shows(region('Explain a URL'), /404.*Listener: http.*Nearest route: ledger.*is not backoffice/)
})

test('a requirement is listed, and its route says what it would refuse', async () => {
  await shows(region('Requirements').locator('tr'), /^membersobserveorders$/)
  await shows(row('/orders/'), /a requirement would refuse 100%requirement members/)
})

test('a busy route has its past when its page opens', async () => {
  await eventually(async () => assert.match(JSON.stringify(await first.call('GET', '/v1/stats?history=1&routes=1')), /"search":\[/))
  await go('search')
  await shows(region('Requests/s').locator('strong'), /\d/)
  assert.match((await region('Requests/s').locator('.line').getAttribute('d')) ?? '', /L/)
  await go('Routes')
})

test('the cache is purged', async () => {
  await press('Purge cache')
  await dialog.getByLabel('What to remove').selectOption('route')
  await dialog.getByLabel('URL, tag or route').fill('prices')
  await inspect('purge')
  const sent = page.waitForRequest(/v1\/cache\/purge/)
  await dialog.getByRole('button', { name: 'Purge' }).press('Enter')
  assert.equal((await sent).postData(), '{"route":"prices"}')
  await shows(result, 'The responses are purged on')
  await dismiss()
})

test('the keyboard filters and opens a route, and an update keeps the focus', async () => {
  await page.keyboard.press('/')
  await page.keyboard.type('sea')
  await page.waitForResponse(/v1\/stats/)
  await page.keyboard.type('rch')
  assert.equal(await page.getByRole('searchbox').inputValue(), 'search')
  assert.equal(await region('All routes').locator('tbody tr').count(), 1)
  for (let i = 0; i < 5; i++) await page.keyboard.press('Tab') // four columns can be sorted
  await page.keyboard.press('Enter')
  await shows(region('Configuration'), '"path": "/search/{**query}"')
  await inspect('route')
  await go('Routes')
  await page.getByRole('searchbox').clear()
})

test('a route shows its recent failures on all nodes', async () => {
  await go('Routes')
  await row('/reviews/').getByRole('link').first().press('Enter')
  await shows(region('Recent failures'), /node-2GET \/reviews\/1.*503 circuit_open.*127.0.0.1/)
  await inspect('failures')
})

test('the events have a page', async () => {
  await go('Events')
  await shows(row('breaker.opened'), /open.*the circuit breaker of cluster reviews is open/)
  await inspect('events')
})

test('the clusters show the view of each node', async () => {
  await go('Clusters')
  await shows(row('catalog'), /\d of 3 failing/)
  await shows(row('reviews'), 'open on 1 node')
  await inspect('clusters')
  await go('reviews')
  await shows(region('Circuit breaker'), 'closed node-1, node-3open node-2')
  await go('Clusters', 'search')
  await shows(region('Destinations'), 'answering node-1, node-2, node-3')
  await go('Clusters', 'catalog')
  await shows(row(broken), /(unhealthy|ejected) node-/)
  await shows(row(broken), `${broken}c`) // its name
  await go('Clusters', 'orders')
  await shows(region('Destinations').locator('tr'), /orders-3 · version 2\.4\.1 · at node-3.*healthy node-1/)
  await shows(region('Circuit breaker'), 'node-1')
  await screenshot('cluster', 'light')
  await inspect('cluster')
})

test('the history shows who changed what', async () => {
  await go('History')
  await page.getByRole('button', { name: /Move the search.*token:deploy/ }).press('Enter')
  await shows(page.locator('del'), '"/search"')
  await shows(page.locator('ins'), '"/search/{**query}"')
  assert.equal(await page.locator('ins, del').filter({ hasText: 'backends' }).count(), 0)
  await screenshot('history', 'light')
  await inspect('history')
})
