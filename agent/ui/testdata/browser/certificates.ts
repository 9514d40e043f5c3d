// These tests cover the page with certificates and the states of hosts.
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import type { Route } from 'playwright-core'
import { go, inspect, page, region, row, shows, test } from './browser.js'
import { first, healthy } from './cluster.js'

test('the certificates are listed, and each host has its state', async () => {
  const values = {
    'certs/admin': { cert: await readFile('admin.pem', 'utf8') },
    'tenants/customer': { hosts: ['customer.example.org'] },
    // The backend is no ACME server, and nothing listens at the port of the resolver.
    'config/acme': {
      hosts: ['shop.example.com', 'tenants'],
      directory: healthy,
      checkHosts: { resolver: '127.0.0.1:1' },
    },
  }
  await first.set(values)
  await go('Certificates')
  await shows(row('gateway/certs/admin'), /localhost.*dashboardvalid/)
  await shows(row('shop.example.com'), /^shop.example.comlistedfailed.+/)
  await row('shop.example.com').locator('[data-title="Next attempt"] time').waitFor()
  await shows(row('customer.example.org'), 'tenantwaiting for DNS')
  await shows(page.locator('.heading'), '1 certificate · 2 hosts: 1 failed, 1 waiting for DNS')
  await inspect('certificates')
  const then = Object.keys(values).map((key) => ({ delete: { key: `gateway/${key}` } }))
  await first.call('POST', '/v1/txn?wait=all&timeout=3m', { then })
  await go('History', 'Certificates') // sooner than the next update
  await shows(region('Hosts for ACME'), 'No host gets its certificate by ACME')
})

test('many hosts are paged and filtered, and those with problems come first', async () => {
  const inDays = (days: number): string => new Date(Date.now() + days * 86_400_000).toISOString()
  const reason = '<img src=x> is not HTML'
  const hosts = Array.from({ length: 5000 }, (_, i) => ({ host: `h${i}.test`, origin: 'tenant', state: 'served' }))
  const certificates = [60, 5, -1].map((days) => ({
    name: `days${days}`,
    hosts: [...'abcdef'].map((letter) => `${letter}.test`),
    layer: 'acme',
    notBefore: inDays(days - 90),
    notAfter: inDays(days),
  }))
  const json = { certificates, hosts: [...hosts, { host: 'z.test', origin: 'announced', state: 'failed', reason }] }
  await page.route(/v1\/certs/, (route: Route) => route.fulfill({ json }))
  await go('History', 'Certificates')
  const rows = region('Hosts for ACME').locator('tbody tr')
  await shows(page.locator('.heading'), '5,001 hosts: 1 failed, 5,000 served')
  assert.equal(await rows.count(), 50)
  assert.equal(await rows.first().textContent(), `z.testannouncedfailed${reason}`)
  const validities = await region('All certificates').locator('.badge').allTextContents()
  assert.deepEqual(validities, ['expired', 'expiring', 'valid'])
  await row('days60').getByText('and 2 more').press('Enter')
  assert.match(await row('days60').innerText(), /e.test, f.test/)
  await page.getByLabel('Filter hosts').fill('H4999 served')
  assert.deepEqual(await rows.allTextContents(), ['h4999.testtenantserved'])
  await go('Overview')
  await page.unrouteAll({ behavior: 'ignoreErrors' })
})
