// These tests compare the pages for a certificate from an ACME server, and for an instance from DNS, with what clients get.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after } from 'node:test'
import { connect } from 'node:tls'
import { inspect, page, region, row, shows, test } from './browser.js'
import { Agent, cleanUp } from './nodes.js'

after(cleanUp)

const { HTTP = '', HTTPS = '', ACME, ACME_CA, RESOLVER = '', BACKEND = '' } = process.env
const flags = ['--http', HTTP, '--https', HTTPS, '--admin', '127.0.0.1:0', '--discovery-dns', RESOLVER]
const node = await new Agent('sources', flags).ready()
const open = (path: string): Promise<unknown> => page.goto(`http://${node.listeners.admin}/ui/#/${path}`)

test('a host is served with the certificate that the page lists', async () => {
  const host = 'shop.example.com'
  await node.set({ 'secrets/acme': { value: ACME_CA }, 'config/acme': { hosts: [host], directory: ACME, ca: 'secret:acme' } })
  await open('certificates')
  await shows(region('Hosts for ACME').locator('tbody tr'), /shop.example.com.*served/)
  const client = connect({ host: '127.0.0.1', port: Number(HTTPS.split(':')[1]), servername: host, rejectUnauthorized: false })
  await once(client, 'secureConnect')
  const { issuer, subjectaltname } = client.getPeerCertificate()
  client.destroy()
  assert.equal(subjectaltname, `DNS:${host}`)
  await shows(region('All certificates').locator('tbody tr'), new RegExp(`ACME${host}.*${issuer.CN}.*valid`))
})

test('a discovered instance is listed with its source, and gets the requests', async () => {
  await node.set({
    'clusters/search': { discover: { dns: { srv: '_http._tcp.search.example.com' } } },
    'routes/search': { path: '/search', cluster: 'search' },
  })
  await open('clusters/search')
  await shows(page.locator('.heading'), '_http._tcp.search.example.com')
  await shows(row(new URL(BACKEND).port), 'Drain it in its source')
  assert.equal(await node.get('/search'), '200 discovered')
  await shows(row(new URL(BACKEND).port), 'healthy')
  await inspect('discovered instances')
})
