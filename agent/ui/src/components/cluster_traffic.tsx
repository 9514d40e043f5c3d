// Nodes count requests by route, so this file adds up the routes of a cluster.
import { h, type Child } from '../lib/dom'
import { names, percent } from '../lib/format'
import { getLive, live } from '../live'
import { noTraffic, routeHistories, Series } from '../series'
import type { PastTraffic, Route, RouteTraffic, Stats, Traffic } from '../types'
import { Card, Hosts, Link } from './basics'
import { Metrics, trafficMetrics } from './metrics'
import { Table, trafficColumns } from './table'

interface User extends Route {
  /** The share of its requests that the cluster receives, from 0 to 1. */
  share: number
}

/** Returns undefined if the route doesn't use the cluster. */
function shareOf(r: Route, cluster: string): number | undefined {
  if (r.hidden) return undefined
  if (!r.target.startsWith('split ')) {
    const hasBackends = r.id === cluster && !r.target.includes(' ')
    return hasBackends || r.target === `cluster ${cluster}` ? 1 : undefined
  }
  const parts = r.target.slice('split '.length).split(',').map((part) => part.split(' '))
  const total = parts.reduce((sum, [, weight]) => sum + Number(weight), 0)
  const own = parts.find(([id]) => id === cluster)
  return own && Number(own[1]) / (total || 1)
}

const shares = ['refusedShare', 'abandonedShare', 'failedShare', 'share2xx', 'share3xx', 'share4xx'] as const

/** Percentiles can't be added, so the latency is that of the slowest route. */
function sum(routes: User[], trafficOf: (id: string) => Traffic | undefined): Traffic {
  const total = { ...noTraffic }
  for (const { id, share } of routes) {
    const t = trafficOf(id)
    if (!t || share === 0) continue
    const rate = share * t.requestsPerSecond
    total.requestsPerSecond += rate
    total.errorsPerSecond += share * t.errorsPerSecond
    total.p50Ms = Math.max(total.p50Ms, t.p50Ms)
    total.p99Ms = Math.max(total.p99Ms, t.p99Ms)
    for (const name of shares) total[name] = (total[name] ?? 0) + rate * (t[name] ?? 0)
  }
  for (const name of shares) total[name] = (total[name] ?? 0) / (total.requestsPerSecond || 1)
  return total
}

export class ClusterTraffic {
  private routes?: User[]
  private traffic = new Map<string, RouteTraffic>()
  /** It waits here until the routes are loaded. */
  private history?: Map<string, PastTraffic[]>
  private series = new Series()
  private metrics = new Metrics(this.series, trafficMetrics)
  private table = new Table<User>({
    columns: [
      { title: 'Route', cell: (r: User): Child => [<Link section="routes" id={r.id} />, r.share < 1 && <small>sends {percent(r.share)} here</small>] },
      {
        title: 'Path and host',
        cell: (r: User): Child => [<code><Hosts text={r.path} /></code>, <small><Hosts text={names(r.hosts) || 'any host'} /></small>],
      },
      ...trafficColumns((r: User) => this.traffic.get(r.id)),
    ],
    key: (r: User): string => r.id,
    empty: 'No route forwards to this cluster.',
  })

  constructor(private cluster: string) {}

  async load(signal: AbortSignal): Promise<void> {
    const { routes } = await getLive<{ routes: Route[] }>(['routes'], signal)
    this.routes = routes.flatMap((r) => {
      const share = shareOf(r, this.cluster)
      return share === undefined ? [] : { ...r, share }
    })
    if (live.stats && this.series.samples.length === 0) this.onStats(live.stats)
    await this.metrics.load(signal)
  }

  onStats(stats: Stats): void {
    this.traffic = new Map(stats.routes.map((r) => [r.id, r]))
    if (stats.routeHistory) this.history = routeHistories(stats)
    const { routes, history } = this
    if (!routes) return
    // Only the busiest routes have a history. Without that of another active one, the chart would show a false rise.
    if (history && routes.every((r) => history.has(r.id) || !this.traffic.has(r.id))) {
      const [longest = []] = routes.map((r) => history.get(r.id) ?? []).toSorted((a, b) => b.length - a.length)
      this.series.setHistory(longest.map((point, i) => ({ ...point, ...sum(routes, (id) => history.get(id)?.at(i - longest.length)) })))
    }
    this.history = undefined
    this.series.add(sum(routes, (id) => this.traffic.get(id)))
  }

  charts(): Child {
    const active = this.routes?.filter((r) => this.traffic.has(r.id)) ?? []
    return (
      <div>
        {this.metrics.view()}
        {active.length > 1 && <small>The latency is that of the slowest route.</small>}
        {active.some((r) => r.share < 1) && <small>A split counts by its weights. Its errors and latency include those of its other clusters.</small>}
      </div>
    )
  }

  routesCard(): Child {
    return <Card title="Routes">{this.table.view(this.routes)}</Card>
  }
}
