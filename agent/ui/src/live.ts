// This file polls the data that all pages share. It sends no requests while the browser tab is hidden.
import { ApiError, get, type Query } from './api'
import type { Child } from './lib/dom'
import { names } from './lib/format'
import { Poller } from './lib/poller'
import { Series } from './series'
import type { Maintenance, Member, Stats, Status } from './types'

export interface Page {
  title: string
  /** The parameters for /v1/stats. Without them, the page asks no other node for statistics. */
  statsQuery?: Query
  /** Receives each response of /v1/stats. */
  onStats?(stats: Stats): void
  /** Loads the page's own data. changed is true at first, and after the configuration has changed. */
  load?(signal: AbortSignal, changed: boolean): Promise<void>
  view(): Child
}

interface Live {
  page?: Page
  status?: Status
  stats?: Stats
  /** The node to ask about routes and clusters. It is set only if the dashboard's own node runs no gateway. */
  gatewayNode?: string
  /** The name of gatewayNode. */
  gatewayName?: string
  /** How far the node's clock is ahead of the browser's. */
  clockAheadMs: number
}

export const live: Live = { clockAheadMs: 0 }
export const totals = new Series()

/** Identifies the configuration that the page has loaded. */
let loadedVersion = ''

export const activeMaintenances = (): Maintenance[] => live.status?.maintenance?.filter((m) => m.state === 'on') ?? []
export const plannedMaintenances = (): Maintenance[] => live.status?.maintenance?.filter((m) => m.state === 'planned') ?? []

/** Reports whether the token has hosts or paths. The API then shows only what the team owns. */
export const isTeam = (): boolean => Boolean(live.status?.team)

/** Describes the nodes that the statistics include. */
export function measuredNodes(): string {
  const silent = live.stats?.nodes.filter((n) => n.problem && !n.noGateway).map((n) => n.node) ?? []
  return silent.length > 0 ? `all nodes except ${names(silent)}` : 'all nodes'
}

/** Reads from the live table of a gateway. */
export const getLive = <T>(path: string[], signal?: AbortSignal) => get<T>(path, { node: live.gatewayNode }, signal)

/** Returns the words for the node that getLive asks. */
export const askedNode = (): string => (live.gatewayName ? `node ${live.gatewayName}` : 'this node')

async function loadStatus(signal: AbortSignal): Promise<Status> {
  const status = await get<Status>(['status'], {}, signal)
  if (status.table.builtAt) return status
  const { members } = await get<{ members: Member[] }>(['members'], {}, signal)
  const gateway = (state: Member['status']) => members.find((m) => m.status === state && !m.noGateway)
  const asked = gateway('alive') ?? gateway('suspect')
  live.gatewayNode = asked?.id
  live.gatewayName = asked?.node
  const { table, maintenance, services, listeners, closedListeners } = await getLive<Status>(['status'], signal)
  return { ...status, table, maintenance, services, listeners, closedListeners }
}

async function loadPage(signal: AbortSignal): Promise<void> {
  live.status = await loadStatus(signal)
  const version = [live.status.rev, live.status.table.builtAt, activeMaintenances().length].join()
  await live.page?.load?.(signal, version !== loadedVersion)
  loadedVersion = version
}

async function loadStats(signal: AbortSignal): Promise<void> {
  if (!live.page?.statsQuery) return
  const history = Number(totals.hasGap || !live.stats)
  live.stats = await get<Stats>(['stats'], { ...live.page.statsQuery, history }, signal)
  live.clockAheadMs = Date.parse(live.stats.at) - Date.now()
  if (live.stats.history) totals.setHistory(live.stats.history, live.stats.nodes)
  totals.add(live.stats, live.stats.connections)
  live.page.onStats?.(live.stats)
}

// The statistics have their own poller, because a slow node can delay them for up to six seconds.
const pollers = [new Poller(loadPage, 5000), new Poller(loadStats, 8000)]

export const pollError = (): unknown => pollers.find((poller) => poller.error)?.error

export const isDenied = (error: unknown): boolean => error instanceof ApiError && error.status === 403

export const isWrongInput = (error: unknown): boolean => error instanceof ApiError && error.status === 400

/** Reports whether the page may show an earlier state. A refusal of the token or of the input is a current answer. */
export const isOutdated = (): boolean => pollers.some(({ error }) => error && !isDenied(error) && !isWrongInput(error))

export const needsToken = (): boolean => pollers.some(({ error }) => error instanceof ApiError && error.status === 401)

export const stopPolling = (): void => pollers.forEach((poller) => poller.stop())

/** Loads all data again at once. */
export function refresh(): void {
  loadedVersion = ''
  stopPolling()
  for (const poller of pollers) {
    // A refusal may belong to another page or token. A silent node stays so until it answers.
    if (poller.error instanceof ApiError && poller.error.status < 500) poller.error = undefined
    if (!document.hidden) void poller.start()
  }
}

export function showPage(page: Page): void {
  live.page = page
  live.stats = undefined
  refresh()
}
