// These tests make changes on one node, and check the effect on another.
import assert from 'node:assert/strict'
import { press, dialog, dismiss, go, inspect, page, region, result, row, shows, test } from './browser.js'
import { first, healthy, stopTraffic, third } from './cluster.js'
import { eventually } from './nodes.js'

const serves = (path: string, response: RegExp) => eventually(async () => assert.match(await third.get(path), response))
const statusRoute = (body: string) => ({ path: '/status', respond: { body } })

async function review(value: string): Promise<void> {
  await dialog.getByLabel('Value').fill(value)
  await press('Review')
}

async function confirm(name: string, receipt = /Revision \d+ is live on/): Promise<void> {
  await dialog.getByRole('button', { name }).press('Enter')
  await shows(result, receipt)
  await dismiss()
}

test(
  'an edit is checked, reviewed and served',
  async () => {
    stopTraffic()
    await go('Routes', 'status')
    await press('Edit')
    await review('path: /status\nbakends: []')
    await shows(dialog.getByRole('alert'), /Line 2.*bakends/)
    await inspect('editor')
    await review(JSON.stringify(statusRoute('<b>closed</b>')))
    await shows(dialog.locator('ins'), '<b>closed</b>')
    assert.equal(await first.get('/status'), '200 open')
    await dialog.getByLabel('Reason').fill('Close the shop')
    await confirm('Save')
    await serves('/status', /closed/)
  },
  /status of 422/,
)

test(
  'an edit does not overwrite the change of someone else',
  async () => {
    await press('Edit')
    await review(JSON.stringify(statusRoute('mine')))
    await shows(dialog.locator('ins'), 'mine')
    await first.set({ 'routes/status': statusRoute('theirs') })
    await press('Save')
    await shows(dialog.getByRole('alert'), 'Someone else')
    await page.keyboard.press('Escape')
    await serves('/status', /theirs/)
  },
  /status of 412/,
)

test(
  'a rollback writes only what its preview has shown',
  async () => {
    await page.getByRole('main').getByRole('link', { name: 'History' }).press('Enter')
    await shows(region('Revisions'), 'Close the shop')
    await page.getByRole('button', { name: 'Add a status page' }).press('Enter')
    await press('Roll back to this revision')
    await shows(dialog.locator('del'), 'theirs')
    await first.set({ 'routes/status': statusRoute('newer') })
    await press('Roll back')
    await shows(dialog.getByRole('alert'), 'Someone else')
    await press('Cancel')
    await press('Roll back to this revision')
    await shows(dialog, /changes 1 key.*newer/)
    await inspect('rollback')
    await confirm('Roll back')
    await serves('/status', /^200 open/)
  },
  /status of 412/,
)

test('a route is created and deleted', async () => {
  await go('Routes')
  await press('New route')
  await dialog.getByLabel('Id', { exact: true }).fill('Status')
  await press('Review')
  await shows(dialog.getByRole('alert'), 'exists already')
  await dialog.getByLabel('Id', { exact: true }).fill('fresh')
  await review('{"path": "/fresh", "respond": {"body": "fresh"}, "x-build": 9007199254740993}')
  await shows(dialog.locator('ins'), '9007199254740993')
  await confirm('Save')
  await serves('/fresh', /^200 fresh/)
  await go('fresh')
  await press('Delete')
  await confirm('Delete')
  await serves('/fresh', /^404/)
})

test(
  'a change that opens protected requests is written only when it is accepted',
  async () => {
    const backends = [healthy]
    await first.set({
      'routes/office': { path: '/office/{**rest}', backends },
      'routes/office-admin': { path: '/office/admin/{**rest}', backends, ipAllowList: ['10.0.0.0/8'] },
    })
    await go('Routes')
    await press('New route')
    await dialog.getByLabel('Id', { exact: true }).fill('office-export')
    await review(JSON.stringify({ path: '/office/admin/export', backends, ipAllowList: ['10.0.0.0/8', '127.0.0.0/8'] }))
    await shows(dialog.getByRole('alert'), /office-export: bypasses the restrictions of route "office-admin"/)
    await inspect('opening')
    await press('Save')
    await dialog.locator('input:invalid').waitFor()
    assert.match(await first.get('/office/admin/export'), /^403/)
    await dialog.getByLabel('Open these requests').press('Space')
    await confirm('Save')
    await serves('/office/admin/export', /^200/)

    await go('office-admin')
    await press('Delete')
    await shows(dialog.getByRole('alert'), /routes\/office: now serves .* of route "office-admin"/)
    await dialog.getByLabel('Open these requests').press('Space')
    await confirm('Delete')
    await serves('/office/admin/users', /^200/)
    await first.call('POST', '/v1/txn?wait=all&timeout=3m', {
      then: ['office', 'office-export'].map((id) => ({ delete: { key: `gateway/routes/${id}` } })),
    })
  },
  /status of 422/,
)

test('a maintenance begins and ends', async () => {
  await go('Clusters', 'search')
  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('New index')
  await dialog.getByLabel('Ends after').fill('5h')
  await confirm('Start maintenance')
  await shows(page.locator('.notice'), /cluster search: New index.*ends in 5 hours/)
  await serves('/search', /^503.*New index/s)
  await go('Routes')
  await page.getByLabel('URL', { exact: true }).fill('/search')
  await press('Explain')
  await shows(page.getByRole('region', { name: 'Explain a URL' }), /responds with 503 maintenance.*maintenance off search/s)
  await go('Clusters', 'search')
  await press('End maintenance')
  await confirm('End maintenance', /has ended on/)
  await serves('/search', /^200/)

  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('Restart')
  await dialog.getByLabel('Hold requests for').fill('5m')
  await dialog.getByLabel('Hold at most').fill('1')
  await eventually(async () => {
    await serves('/search', /^200/)
    const { byCluster } = await third.call<{ byCluster: { uses: unknown[] } }>('GET', '/v1/stats?cluster=search')
    assert.notEqual(byCluster.uses.length, 0)
  })
  await dialog.getByRole('button', { name: 'Start maintenance' }).press('Enter')
  await shows(dialog, /use --max-held \d+.*Nothing has started yet/s)
  await confirm('Start maintenance')
  await shows(page.locator('.notice'), /Requests wait for up to 5m\. Waiting on this node: \d/)
  await press('End maintenance')
  await confirm('End maintenance', /has ended on/)
  await serves('/search', /^200/)
})

test('a maintenance is planned and canceled', async () => {
  await go('Clusters', 'search')
  await press('Start maintenance')
  await dialog.getByLabel('Reason').fill('New disk')
  await dialog.getByLabel('Begins at').fill(new Date(Date.now() + 48 * 3600_000).toISOString().slice(0, 16))
  await confirm('Start maintenance')
  await shows(page.locator('.notice'), /Planned maintenance of cluster search: New disk.*Planned by/)
  await serves('/search', /^200/)
  await press('Cancel maintenance')
  await confirm('Cancel maintenance')
  const { maintenance } = await third.call<{ maintenance: unknown[] }>('GET', '/v1/maintenance')
  assert.deepEqual(maintenance, [])
})

test('an instance and a configured destination are drained', async () => {
  const draining = (cluster: string, want: number) =>
    eventually(async () => {
      const { destinations } = await third.call<{ destinations: { status?: string }[] }>(
        'GET',
        `/v1/clusters/${cluster}`,
      )
      assert.equal(destinations.filter((d) => d.status === 'draining').length, want)
    })
  await go('Clusters', 'orders')
  await press('Drain orders-2')
  await confirm('Drain', /orders-2 is drained on/)
  await draining('orders', 1)
  await press('Undrain orders-2')
  await confirm('Undrain', /gets requests again/)
  await draining('orders', 0)
  await go('Clusters', 'catalog')
  await press(`Drain ${healthy}`)
  await confirm('Save')
  await shows(row(healthy), 'draining')
  await draining('catalog', 1)
})
