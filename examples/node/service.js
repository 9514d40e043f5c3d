// A service that announces itself, and drains before it stops after SIGTERM.
//
//   LISTEN_HOST=10.0.0.5 node service.js 9002 [URL]
//
// ANNOUNCE_TOKEN is the token, if the agent requires one. AGENT_CA_FILE has the private CA of an https agent.
'use strict'

const fs = require('node:fs')
const http = require('node:http')
const { announce } = require('./announce.js')

const host = process.env.LISTEN_HOST || '127.0.0.1' // in a cluster, a private address of this host
const port = Number(process.argv[2] || 9002)
const address = process.argv[3] || `http://${host}:${port}` // URL at which the gateways reach the service

const server = http.createServer((request, response) => response.end(`hello from node: ${request.url}\n`))

// Listen first, then announce; drain first, then stop.
server.listen(port, host, () => {
  const announcement = announce(
    { routeId: 'warehouse', path: '/warehouse/{**catch-all}', pathRemovePrefix: '/warehouse', address },
    {
      token: process.env.ANNOUNCE_TOKEN,
      tls: process.env.AGENT_CA_FILE ? { ca: fs.readFileSync(process.env.AGENT_CA_FILE) } : {},
      onEvent: (event) => console.log(JSON.stringify(event)),
      onEnd: (error) => {
        console.error(error.message)
        process.exit(1)
      },
    },
  )
  const stop = async () => {
    try {
      console.log('drained', JSON.stringify(await announcement.drain(5000)))
    } catch (error) {
      console.error('drain:', error.message) // the agent is not available: stop anyway
    }
    announcement.close()
    server.close()
    server.closeIdleConnections()
  }
  process.once('SIGTERM', stop)
  process.once('SIGINT', stop)
})
