// This file shows the requests that clusters have got: those of one cluster by route, and those of one route by cluster.
import { h, type Child } from '../lib/dom'
import { names, percent } from '../lib/format'
import { getLive, live } from '../live'
import { Series } from '../series'
import type { Route, Stats, Use, UseTraffic } from '../types'
import { Card, Hosts, Link } from './basics'
import { Metrics, trafficMetrics } from './metrics'
import { Table, trafficColumns } from './table'

interface Row extends Use {
  /** It is absent without recent requests. */
  traffic?: UseTraffic
}

const kindNames = { client: '', cache: 'without cache hits', mirror: 'mirrored copies', auth: 'authentication requests' }
const kindNote = (u: Use): Child => kindNames[u.kind] && <small>{kindNames[u.kind]}</small>
const servesClients = (u: Use): boolean => u.kind === 'client' || u.kind === 'cache'
const key = (u: Use): string => `${u.route} ${u.cluster} ${u.kind}`
const isSplit = (r: Route): boolean => r.target.startsWith('split ')

/** Returns the clusters that a route's configuration names, with their weights in a split. */
function clustersOf(r: Route): Map<string, string | undefined> {
  if (r.hidden || r.state === 'disabled') return new Map()
  const [kind, ...words] = r.target.split(' ')
  if (words.length === 0) return new Map([[r.id, undefined]]) // its own backends
  if (kind !== 'split' && kind !== 'cluster') return new Map()
  const parts = words.join(' ').split(',').map((part) => part.split(' '))
  return new Map(parts.map(([id = '', weight]) => [id, weight]))
}

/** Returns the measured uses, and the configured ones that are idle. Their order doesn't change with the traffic. */
function rowsWith(configured: Use[]): Row[] {
  const measured = live.stats?.byCluster?.uses ?? []
  const active = new Set(measured.filter(servesClients).map((u) => key({ ...u, kind: 'client' })))
  const rows: Row[] = [...measured.map((u) => ({ ...u, traffic: u })), ...configured.filter((u) => !active.has(key(u)))]
  return rows.sort((a, b) => key(a).localeCompare(key(b)))
}

function missingNotice(): Child {
  const missing = live.stats?.byCluster?.missing
  return missing && <p class="notice">{`The figures by cluster lack the requests of ${names(missing)}, which did not answer.`}</p>
}

export class ClusterTraffic {
  private routes?: Map<string, Route>
  private configured: Use[] = []
  private series = new Series()
  private metrics = new Metrics(this.series, trafficMetrics)
  private table = new Table<Row>({
    columns: [
      { title: 'Route', cell: (u: Row): Child => [<Link section="routes" id={u.route} />, kindNote(u)] },
      { title: 'Path and host', cell: (u: Row): Child => this.pathOf(u.route) },
      ...trafficColumns((u: Row) => u.traffic),
    ],
    key,
    empty: 'No route forwards to this cluster.',
  })

  constructor(private cluster: string) {}

  async load(signal: AbortSignal): Promise<void> {
    const { cluster } = this
    const { routes } = await getLive<{ routes: Route[] }>(['routes'], signal)
    this.routes = new Map(routes.filter((r) => !r.hidden).map((r) => [r.id, r]))
    this.configured = routes.filter((r) => clustersOf(r).has(cluster)).map((r): Use => ({ route: r.id, cluster, kind: 'client' }))
    await this.metrics.load(signal)
  }

  onStats({ byCluster, nodes }: Stats): void {
    if (!byCluster) return
    if (byCluster.history) this.series.setHistory(byCluster.history, nodes)
    this.series.add(byCluster.total)
  }

  charts(): Child {
    const whose = live.stats?.byCluster?.ownRoutes && <p class="muted">These figures count only the requests of your routes.</p>
    return [missingNotice(), whose, this.metrics.view()]
  }

  routesCard(): Child {
    return <Card title="Routes">{this.table.view(this.routes && rowsWith(this.configured))}</Card>
  }

  private pathOf(id: string): Child {
    const r = this.routes?.get(id)
    return r && [<code><Hosts text={r.path} /></code>, <small><Hosts text={names(r.hosts) || 'any host'} /></small>]
  }
}

/** Returns which part of the requests that a route has sent for its clients went to one cluster. */
function shareOf(u: Row): number | undefined {
  if (!u.traffic || !servesClients(u) || live.stats?.byCluster?.otherOwners) return undefined
  const all = live.stats?.byCluster?.uses.filter(servesClients) ?? []
  return u.traffic.requestsPerSecond / all.reduce((sum, each) => sum + each.requestsPerSecond, 0)
}

function shareCell(u: Row): Child {
  const share = shareOf(u)
  return share === undefined ? <span class="muted">–</span> : percent(share)
}

/** Compares the clusters of a route that has several. */
export class RouteClusters {
  private weights = new Map<string, string | undefined>()
  private table = new Table<Row>({
    columns: [
      { title: 'Cluster', cell: (u: Row): Child => [<Link section="clusters" id={u.cluster} />, this.weightOf(u), kindNote(u)] },
      { title: 'Share', value: (u: Row): number => shareOf(u) ?? -1, cell: shareCell },
      ...trafficColumns((u: Row) => u.traffic).filter(({ title }) => title !== 'p50'), // a phone has room for four figures
    ],
    key,
    empty: 'This route has no clusters.',
  })

  view(route: Route | undefined): Child {
    if (!route) return undefined
    this.weights = clustersOf(route)
    const rows = rowsWith([...this.weights.keys()].map((cluster): Use => ({ route: route.id, cluster, kind: 'client' })))
    if (rows.length < 2 && !isSplit(route)) return undefined
    const hidden = live.stats?.byCluster?.otherOwners && <p class="muted">Some requests go to clusters of other owners, so their figures and the shares are not shown.</p>
    return [missingNotice(), hidden, <Card title="Traffic by cluster">{this.table.view(rows)}</Card>]
  }

  private weightOf(u: Use): Child {
    const weight = servesClients(u) && this.weights.get(u.cluster)
    return weight && <small>weight {weight}</small>
  }
}
