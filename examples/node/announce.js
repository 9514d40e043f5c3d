// Keeps an instance announced to a Grapevine agent. Node 18 or later, no dependencies.
//
//   const announcement = announce({ routeId: 'warehouse', path: '/warehouse/{**catch-all}', address: 'http://10.0.0.5:8080' })
//   ...
//   await announcement.drain()  // before the process ends
//   announcement.close()
'use strict'

const http = require('node:http')
const https = require('node:https')

// A live agent sends something every 10 s, and every 2 s to an instance with a tunnel.
const SILENCE = 30_000 // ms
const TUNNEL_SILENCE = 10_000

// send sends a request, and returns the response.
function send(request, body) {
  return new Promise((resolve, reject) => {
    request.on('response', resolve)
    request.on('error', reject)
    request.end(body === undefined ? undefined : JSON.stringify(body))
  })
}

function placeOf(agent) {
  if (agent.startsWith('unix://')) return { socketPath: agent.slice('unix://'.length), host: 'agent' }
  const { hostname, port } = new URL(agent)
  return { host: hostname, port }
}

async function textOf(response) {
  let text = ''
  for await (const chunk of response) text += chunk
  return text
}

class Refused extends Error {}

// announce returns an Announcement, which tries until the agent takes it. onEnd is called with an error if the agent
// refuses it at first, an administrator removes it, or another connection takes its place. token is sent with each request.
// tls has options of tls.connect for an https agent, such as ca, cert and key.
function announce(instance, options = {}) {
  const announcement = new Announcement(instance, options)
  announcement.run()
  return announcement
}

class Announcement {
  constructor(instance, { agent = process.env.AGENT_ADDR || 'unix:///run/grapevine/agent.sock', token, tls, onEvent = () => {}, onEnd = () => {} }) {
    const startedAt = new Date().toISOString() // lets the agent recognize a delayed request of this process
    Object.assign(this, { instance: { startedAt, ...instance }, agent, token, tls, onEvent, onEnd, lease: null, known: false, accepted: false, closed: false })
  }

  // open begins a request to the agent, on a new connection.
  open(method, path, headers = { 'Content-Type': 'application/json' }) {
    if (this.token) headers = { ...headers, Authorization: `Bearer ${this.token}` }
    const client = this.agent.startsWith('https://') ? https : http
    const request = client.request({ ...this.tls, ...placeOf(this.agent), method, path, headers, agent: false })
    const silence = this.instance.tunnel ? TUNNEL_SILENCE : SILENCE
    return request.setTimeout(silence, () => request.destroy(new Error(`nothing was heard for ${silence} ms`)))
  }

  async run() {
    for (let pause = 100; !this.closed; ) {
      try {
        await this.hold()
      } catch (error) {
        if (error instanceof Refused) return this.onEnd(error)
        if (!this.closed) this.onEvent({ event: 'lost', reason: error.message })
      }
      if (this.closed) return
      pause = this.lease ? 100 : Math.min(2 * pause, 3000)
      this.lease = null
      await new Promise((resolve) => setTimeout(resolve, pause / 2 + (Math.random() * pause) / 2))
    }
  }

  // hold announces the instance, and handles events until the connection ends.
  async hold() {
    this.request = this.open('POST', '/v1/announce')
    this.request.on('socket', (socket) => socket.on('connect', () => (this.known = true)))
    const response = await send(this.request, this.instance)
    if (response.statusCode !== 200) {
      const text = await textOf(response)
      if (response.statusCode >= 500 || response.statusCode === 429) throw new Error(text)
      this.known = false
      throw this.accepted ? new Error(text) : new Refused(text) // what was allowed once may be allowed again
    }
    let rest = ''
    for await (const chunk of response.setEncoding('utf8')) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() // the start of a line that continues in the next chunk
      for (const line of lines) this.take(JSON.parse(line))
    }
  }

  take(event) {
    if (event.event === 'accepted') {
      this.instance.instanceId = event.instanceId // the same one after a restart of the agent
      this.lease = event.lease
      this.accepted = true
    }
    if (event.event !== 'alive') this.onEvent(event)
    if (event.event === 'withdrawn' && event.retry) return
    if (!this.closed && (event.event === 'superseded' || event.event === 'withdrawn')) {
      throw new Refused(`${event.event}: ${event.reason}`)
    }
  }

  // drain resolves when the gateways send no more requests, and have none in progress and no open connection, or after
  // the timeout in ms, which writes and downloads prolong. The value is the response of the agent.
  async drain(timeout = 5000) {
    if (!this.known) return { confirmed: 0, of: 0, stragglers: [] } // no agent has the instance
    this.instance.status = 'draining' // in case the agent restarts now
    for (let end = Date.now() + timeout; ; ) {
      try {
        const path = `/v1/announce/${this.lease}/drain?timeout=${Math.max(1, end - Date.now())}ms`
        const response = await send(this.open('POST', path))
        const text = await textOf(response)
        if (response.statusCode !== 200) throw new Error(text)
        const answer = JSON.parse(text)
        if (!answer.stragglers.some((s) => s.busy)) return answer
        end = Date.now() + 2000
      } catch (error) {
        if (Date.now() >= end) throw error
        await new Promise((resolve) => setTimeout(resolve, 100)) // until the agent is back
      }
    }
  }

  // close ends the connection, which withdraws the instance.
  close() {
    this.closed = true
    this.request?.destroy()
  }
}

module.exports = { announce }
