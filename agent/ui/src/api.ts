// This file calls the agent's API, and keeps the token.
import type { Entry, Fault, Finding, Problem } from './types'

export type Query = Record<string, string | number | undefined>

export interface CallOptions {
  query?: Query
  body?: string
  headers?: Record<string, string>
  signal?: AbortSignal
}

export class ApiError extends Error {
  constructor(
    message: string,
    readonly status: number,
    readonly faults: Fault[] = [],
    /** What a refused write would open. */
    readonly findings: Finding[] = [],
  ) {
    super(message)
  }
}

/** The error of a write that the node may have executed. */
export class UnknownOutcome extends Error {}

/** This is longer than the time limits of the API, so it only ends calls to a node that hangs. */
const timeoutMs = 45_000

// The key contains the path, because a reverse proxy may serve several clusters on one origin.
const tokenKey = `grapevine.token:${location.pathname}`

export const token = (): string => sessionStorage.getItem(tokenKey) ?? ''

export function setToken(value: string): void {
  sessionStorage.setItem(tokenKey, value)
  beginSession()
}

// The browser's history keeps the addresses that an earlier token has visited, and they can name its routes. So each entry
// has the number of its session as its state.
const sessionKey = `grapevine.session:${location.pathname}`
const session = (): number => Number(sessionStorage.getItem(sessionKey))

function beginSession(): void {
  sessionStorage.setItem(sessionKey, String(session() + 1))
  history.replaceState(session(), '')
}

/** Makes the present entry of the browser's history one of this session. That of an earlier session loses its fragment. */
export function adoptAddress(): void {
  const isEarlier = history.state !== null && history.state !== session()
  history.replaceState(session(), '', isEarlier ? location.pathname : location.href)
}

/** Whether the page holds data from the API. */
let hasRead = false

/** Removes all that the page has read. Only a reload does that reliably. The fragment goes too, because it can name a route. */
export function forgetData(): void {
  document.documentElement.hidden = true
  beginSession()
  history.replaceState(session(), '', location.pathname)
  location.reload()
}

// The browser can restore a page from its cache after the session has ended in a later one.
addEventListener('pageshow', (event) => event.persisted && location.reload())

/** Calls a path below /v1/, and returns the response's document. */
export async function call<T>(method: string, path: string[], options: CallOptions = {}): Promise<T> {
  const response = await send(method, path, options)
  const { status } = response
  // A token that is no longer valid gets 401. A client certificate gets 403, even for the status.
  const sessionHasEnded = status === 401 || (status === 403 && path[0] === 'status' && !options.query?.node)
  if (sessionHasEnded && hasRead) forgetData()
  const body = await response.text().then(parse).catch(() => undefined) // a proxy's page, or a part of a document
  options.signal?.throwIfAborted()
  if (response.ok && body) {
    hasRead = true
    return body as T
  }
  const problem = body as Problem | undefined
  const writes = isWrite(method, options.query)
  if (problem?.nothingWritten === undefined) {
    const text = `The response has the status ${status}, and is incomplete or not from the API.`
    throw writes && (response.ok || status >= 500) ? new UnknownOutcome(text) : new ApiError(text, status)
  }
  if (writes && !problem.nothingWritten) throw new UnknownOutcome(problem.detail)
  throw new ApiError(problem.detail, status, problem.faults, problem.findings)
}

const isWrite = (method: string, query: Query = {}): boolean => method !== 'GET' && !query.dryRun

export const get = <T>(path: string[], query: Query = {}, signal?: AbortSignal) =>
  call<T>('GET', path, { query, signal })

/** Returns the entry of a key, or undefined if the key does not exist. */
export async function getEntry(key: string, signal?: AbortSignal): Promise<Entry | undefined> {
  const { entries } = await get<{ entries?: Entry[] }>(['kv'], { prefix: key }, signal)
  return entries?.find((entry) => entry.key === key)
}

async function send(
  method: string,
  path: string[],
  { query = {}, body, headers, signal }: CallOptions,
): Promise<Response> {
  if (path.includes('..') || path.includes('.')) throw new Error('An id can’t be "." or "..".')
  const url = new URL(`../v1/${path.map(encodeURIComponent).join('/')}`, location.href)
  for (const [name, value] of Object.entries(query)) {
    if (value) url.searchParams.set(name, String(value))
  }
  const all = new Headers({ 'Content-Type': 'application/json', ...headers })
  if (token()) all.set('Authorization', `Bearer ${token()}`)
  const timeout = AbortSignal.timeout(timeoutMs)
  try {
    return await fetch(url, {
      method,
      body,
      headers: all,
      cache: 'no-store',
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    })
  } catch (cause) {
    if (isWrite(method, query)) throw new UnknownOutcome('The node does not answer.', { cause })
    throw new Error('The node does not answer.', { cause })
  }
}

/** Parses JSON. Long numbers keep their digits if the browser supports that, so that an edit doesn't round them. */
function parse(text: string): unknown {
  const { rawJSON } = JSON as { rawJSON?: (source: string) => unknown }
  if (!rawJSON || !/\d{16}/.test(text)) return JSON.parse(text)
  return JSON.parse(text, (_, value: unknown, context?: { source: string }) =>
    context && Number.isInteger(value) && !Number.isSafeInteger(value) ? rawJSON(context.source) : value,
  )
}
