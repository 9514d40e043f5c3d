// A service that listens on no port. It gets its requests through a tunnel: see docs/reference/service-protocol.md.
//
//   AGENT_ADDR=unix://grapevine-data/agent.sock node tunnel.js
//
// An agent on another host also requires a token in ANNOUNCE_TOKEN.
'use strict'

const http = require('node:http')
const http2 = require('node:http2')
const { Duplex } = require('node:stream')
const { announce } = require('./announce.js')

const hello = (request, response) => response.end(`hello from node: ${request.url}\n`)

// Neither server listens. The HTTP/1.1 server gets health checks, and WebSockets in its event 'upgrade'.
const servers = { h2c: http2.createServer(hello), 'http/1.1': http.createServer(hello) }

const announcement = announce(
  { routeId: 'billing', path: '/billing/{**rest}', tunnel: true },
  {
    token: process.env.ANNOUNCE_TOKEN,
    onEvent: (event) => (event.event === 'dial' ? dial(event) : console.log(JSON.stringify(event))),
    onEnd: (error) => {
      console.error(error.message)
      process.exit(1)
    },
  },
)

// dial opens the connection that a gateway has asked for, and serves it.
function dial({ id, protocol }) {
  const headers = { Connection: 'Upgrade', Upgrade: 'grapevine-tunnel/1' }
  const request = announcement.open('GET', `/v1/announce/${announcement.lease}/tunnel/${id}`, headers)
  request.on('upgrade', (_, socket, head) => {
    socket.setTimeout(0).setNoDelay().setKeepAlive(true, 15_000)
    socket.unshift(head) // the bytes that arrived together with the response
    // The wrapper hides TLS. The HTTP/2 server refuses a TLS socket whose handshake has not chosen h2.
    const wrap = socket.encrypted && protocol === 'h2c'
    servers[protocol].emit('connection', wrap ? Duplex.from({ readable: socket, writable: socket }) : socket)
  })
  request.on('response', (response) => console.error('dial: status', response.resume().statusCode))
  request.on('error', (error) => console.error('dial:', error.message))
  request.end()
}

async function stop() {
  await announcement.drain(5000).catch((error) => console.error('drain:', error.message))
  process.exit(0)
}
process.once('SIGTERM', stop)
process.once('SIGINT', stop)
