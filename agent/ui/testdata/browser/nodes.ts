// This file starts agents, and calls their API over the unix socket.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { request, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'

/** Time limit in milliseconds for events that normally happen at once. */
export const patience = 180_000

/** Repeats attempt until it doesn't throw. */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  for (const deadline = Date.now() + patience; ; await setTimeout(50)) {
    try {
      return await attempt()
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
  }
}

const cleanups: (() => unknown)[] = []

export const atEnd = (cleanup: () => unknown): void => void cleanups.unshift(cleanup)

export async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups) await cleanup()
}

/** Starts a server on a free port, and returns its URL. */
export async function listen(server: Server): Promise<string> {
  server.keepAliveTimeout = 0 // a request could fail if an idle connection is closed at the same moment
  await once(server.listen(0, '127.0.0.1'), 'listening')
  atEnd(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

export class Agent {
  listeners = { http: '', https: '', admin: '', backoffice: '' }
  /** The token for calls. Its name is the author in the history. */
  token = ''
  private process: ChildProcess
  private exited: Promise<unknown>

  constructor(
    readonly name: string,
    flags: string[],
  ) {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('AGENT_')))
    const args = ['run', '--node', name, '--data-dir', name, '--gossip', '127.0.0.1:0', ...flags]
    this.process = spawn(process.env.PROGRAM ?? 'agent', args, { env, stdio: 'ignore' })
    this.exited = once(this.process, 'exit')
    process.on('exit', () => this.process.kill('SIGKILL'))
    atEnd(() => this.kill())
  }

  async ready(): Promise<this> {
    await eventually(() => this.call('GET', '/ready'))
    this.listeners = (await this.call<Pick<Agent, 'listeners'>>('GET', '/v1/status')).listeners
    return this
  }

  async kill(): Promise<void> {
    this.process.kill('SIGKILL')
    await this.exited
  }

  private async send(method: string, path: string, body?: object): Promise<IncomingMessage> {
    const headers = this.token ? { Authorization: `Bearer ${this.token}` } : {}
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ socketPath: `${this.name}/agent.sock`, agent: false, method, path, headers }, resolve)
        .on('error', reject)
        .end(JSON.stringify(body))
    })
    if (Number(response.statusCode) >= 300) throw new Error(`${this.name}: ${method} ${path}: ${await text(response)}`)
    return response
  }

  async call<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse(await text(await this.send(method, path, body))) as T
  }

  /** Writes keys below gateway/ in one revision. */
  async set(values: Record<string, object | string>, message = 'test'): Promise<void> {
    const then = Object.entries(values).map(([key, value]) => ({ put: { key: `gateway/${key}`, value } }))
    await this.call('POST', `/v1/txn?wait=all&timeout=3m&message=${encodeURIComponent(message)}`, { then })
  }

  async createToken(kind: 'tokens' | 'access', body: object): Promise<string> {
    return (await this.call<{ token: string }>('POST', `/v1/${kind}?timeout=3m`, body)).token
  }

  /** The instance stays announced until the agent ends, or the returned stream is destroyed. */
  async announce(instance: object): Promise<IncomingMessage> {
    const events = await this.send('POST', '/v1/announce', instance)
    return events.resume()
  }

  /** Sends a request to the gateway, and returns the status and the body. */
  async get(path: string): Promise<string> {
    const response = await fetch(`http://${this.listeners.http}${path}`, { redirect: 'manual' })
    return `${response.status} ${await response.text()}`
  }
}
